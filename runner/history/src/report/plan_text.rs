//! Renders a plan: overview, impact, steps and blockers.

mod short;

use std::fmt::Write as _;

use serde_json::{Value, json};
use windlass_activities::check::{LOCK, is_line_of};
use windlass_activities::operators::ForecastRow;
use windlass_activities::parse::in_natural_order;
use windlass_activities::text::recorded::{is_about_pool, without_command};
use windlass_engine::{Effect, RunId};
use windlass_workflows::plan::Outline;
use windlass_workflows::{PlacedStep, Plan, PlannedStep};

use crate::local_time;
use crate::report::format::{self, PushLine as _};
use crate::report::hints::Hints;
use crate::report::plan::{IRREVERSIBLE, WARNING, warnings};
use crate::report::printable::visible;
use crate::report::printed_command::{rights_note, with_working_edit};
use crate::report::rows::key_steps::without_digest;
use crate::report::wrap::wrap_after;
use crate::report::{calendar, essentials};
use crate::run::planned_gate::PlannedGate;

/// A longer summary pushes the class of every step off the screen.
const SUMMARY_WIDTH: usize = 110;

/// Output overflows on narrower screens.
const NARROWEST: usize = 60;

/// Larger pools show a node count instead of names.
const NODES_NAMED: usize = 6;

/// Steps this short count as instant.
const MOMENT_SECONDS: u64 = 60;

#[derive(Clone, Copy, Debug, Default)]
pub struct Layout {
    /// Terminal width; `None` without a terminal, so nothing is truncated or wrapped.
    pub width: Option<usize>,
    /// Only what a decision needs, for one screen.
    pub is_short: bool,
    /// With every step, its class and number, and everything that was resolved.
    pub in_full: bool,
    /// With the exact requests of each step, too.
    pub requests: bool,
    /// The open run that causes the checks to fail.
    pub open_run: Option<RunId>,
}

/// Completes the commands in a plan's advice. What the run itself does stays verbatim.
pub fn with_hints(plan: &Plan, hints: &Hints) -> Plan {
    let complete = |lines: &[String]| lines.iter().map(|line| hints.complete(line)).collect();
    let restores = plan.restores.iter().map(|it| with_working_edit(it));
    Plan {
        restores: complete(&restores.collect::<Vec<_>>()),
        blockers: complete(&plan.blockers),
        warnings: complete(&plan.warnings),
        ..plan.clone()
    }
}

/// The plan as shown for approval.
pub fn text(plan: &Plan, outline: &Outline, layout: Layout) -> String {
    let title = essentials::title(plan, outline);
    text_under(&title, &essentials::summary(outline), plan, outline, layout)
}

/// Like [`text`], with the title and the summary that a run has recorded.
pub(crate) fn text_under(
    title: &str,
    summary: &str,
    plan: &Plan,
    outline: &Outline,
    layout: Layout,
) -> String {
    let width = layout.width.map_or(usize::MAX, |width| width.max(NARROWEST));
    let mut text = format!("plan: {}\n", visible(title));
    summary.lines().for_each(|line| text.line(line));
    if layout.is_short {
        short::draw(&mut text, plan, outline, width);
    } else {
        draw_details(&mut text, plan, outline, layout, width);
    }
    let warnings = warnings(plan);
    let notes = warnings.len() + plan.blockers.len();
    if notes > 0 {
        text.push('\n');
    }
    let before_advice = text.len();
    draw_warnings(&mut text, &warnings, layout, width);
    draw_blockers(&mut text, plan, layout, width);
    if let Some(note) = rights_note(&plan.workflow, &text[before_advice..]) {
        add_wrapped(&mut text, "note: ", &note, width);
    }
    text
}

fn draw_details(text: &mut String, plan: &Plan, outline: &Outline, layout: Layout, width: usize) {
    text.push('\n');
    draw_facts(text, plan, outline, width);
    if layout.in_full {
        draw_resolved(text, plan);
    }
    draw_operators(text, &plan.operators, width);
    text.push_str("\nsteps\n");
    if layout.in_full || layout.requests {
        draw_every_step(text, plan, layout.requests);
    } else {
        draw_steps(text, plan, outline, layout.width);
    }
    draw_gates(text, plan);
    if let Some(windows) = windows(plan) {
        text.push('\n');
        text.push_str(&windows);
    }
    if !plan.restores.is_empty() {
        draw_temporary_changes(text, plan, layout);
    }
    if !plan.local.is_empty() {
        text.push_str("\non this machine\n");
        text.push_str(&essentials::local(&plan.local));
    }
    if !plan.reckoned_from.is_empty() {
        text.push_str("\nestimates\n");
        plan.reckoned_from.iter().for_each(|source| add_wrapped(text, "  ", source, width));
    }
}

/// When a person will be asked.
fn draw_gates(text: &mut String, plan: &Plan) {
    let gates = PlannedGate::in_steps(&plan.steps).into_iter();
    let timed: Vec<_> = gates.filter_map(|gate| Some((gate.name, gate.expected_at?))).collect();
    let Some(width) = timed.iter().map(|(name, _)| name.len()).max() else {
        return;
    };
    text.push_str("\ngates, if each is answered at once\n");
    for (name, at) in timed {
        text.line(format!("  {name:<width$}  at about {}", local_time::moment(at)));
    }
    text.line("  Once the run is open, `approve --ahead` answers one earlier.");
}

/// The forecast, and below it what restarts.
fn draw_operators(text: &mut String, rows: &[ForecastRow], width: usize) {
    let Some(first) = rows.first() else { return };
    let lines = [first.headings()].into_iter().chain(rows.iter().map(ForecastRow::cells));
    let printable = |cells: Vec<String>| cells.iter().map(|it| visible(it)).collect();
    let lines: Vec<Vec<String>> = lines.map(printable).collect();
    let widest = |column: usize| {
        let cells = lines.iter().filter_map(|line| line.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    text.push_str("\noperators\n");
    for line in &lines {
        let cells = line.iter().enumerate();
        let cells: Vec<String> =
            cells.map(|(at, cell)| format!("{cell:<0$}", widest(at))).collect();
        text.line(format!("  {}", cells.join("  ").trim_end()));
    }
    for row in rows {
        if let Some(restarts) = &row.restarts {
            add_wrapped(text, "  ", &format!("{} restarts {restarts}", row.title), width);
        }
    }
    if lines.iter().flatten().any(|cell| cell.starts_with('?')) {
        text.line("  ? is not known without that release's catalog (--catalog FILE)");
    }
}

fn draw_temporary_changes(text: &mut String, plan: &Plan, layout: Layout) {
    text.push_str("\ntemporary changes, reverted at the end\n");
    for change in &plan.restores {
        text.line(format!("  {}", if layout.in_full { change } else { without_command(change) }));
    }
    draw_early_end(text, plan);
}

fn draw_early_end(text: &mut String, plan: &Plan) {
    if plan.restores.iter().any(|change| is_about_pool(change)) {
        text.line("  If the run ends early, pools whose nodes would reboot stay paused.");
    }
}

fn draw_warnings(text: &mut String, warnings: &[String], layout: Layout, width: usize) {
    // Another worker's lock comes first, since it explains most of the rest. The open run's own
    // changes need no advice.
    let is_lock = |warning: &&String| is_line_of(LOCK, warning);
    let is_of_run =
        |warning: &&String| layout.open_run.is_some_and(|run| warning.contains(&run.to_string()));
    let (locks, others): (Vec<&String>, Vec<&String>) =
        warnings.iter().filter(|warning| !is_of_run(warning)).partition(is_lock);
    for warning in locks.into_iter().chain(others) {
        add_wrapped(text, WARNING, &local_time::local_times(warning), width);
    }
}

fn draw_blockers(text: &mut String, plan: &Plan, layout: Layout, width: usize) {
    match layout.open_run {
        Some(run) if !plan.blockers.is_empty() => {
            let fail = if plan.blockers.len() == 1 {
                "1 check fails".to_owned()
            } else {
                format!("{} checks fail", plan.blockers.len())
            };
            let note = format!("{fail} while run {run:#} is open; plan again when it has ended");
            add_wrapped(text, "blocks: ", &note, width);
        }
        Some(_) | None => {
            plan.blockers.iter().for_each(|blocker| {
                add_wrapped(text, "blocks: ", &local_time::local_times(blocker), width);
            });
        }
    }
}

/// The plan and outline as JSON.
pub fn value(plan: &Plan, outline: &Outline) -> Result<Value, serde_json::Error> {
    let mut value = crate::report::plan::object(plan)?;
    // The plan that is recorded with a run lacks it.
    value["outline"] = json!(outline);
    Ok(value)
}

/// The resolved facts, one label per kind.
fn draw_facts(text: &mut String, plan: &Plan, outline: &Outline, width: usize) {
    let canaries = outline.canaries.iter().map(|canary| {
        ("goes first", format!("{}: {}", canary.wave, sorted(&canary.nodes).join(", ")))
    });
    let calendar = plan.calendar.iter().flat_map(essentials::calendar);
    let digest = ("plan digest", plan.digest.clone());
    let mut facts: Vec<(&str, String)> = canaries.chain(calendar).collect();
    let resolved = outline.facts.iter();
    facts.splice(..0, resolved.map(|(label, fact)| (label.as_str(), fact.clone())));
    facts.push(digest);
    let label_width = facts.iter().map(|(label, _)| label.len()).max().unwrap_or(0);
    let mut last = "";
    for (label, fact) in &facts {
        let fact = &local_time::local_times(fact);
        let shown = if *label == last { "" } else { label };
        add_wrapped(text, &format!("  {shown:<label_width$}  "), fact, width);
        last = label;
    }
}

/// The facts, verbatim.
fn draw_resolved(text: &mut String, plan: &Plan) {
    text.push_str("\nresolved\n");
    for fact in &plan.facts {
        text.line(format!("  {fact}"));
    }
    for (pool, nodes) in &plan.nodes {
        text.line(format!("  nodes of {pool}: {}", names(nodes)));
    }
}

/// The plan's calendar: each window, and the steps that fall into it.
pub fn windows(plan: &Plan) -> Option<String> {
    let calendar = plan.calendar.as_ref()?;
    let begins = plan.steps.first().and_then(|step| step.expected_at);
    let begins = begins.unwrap_or_default();
    Some(calendar::text(calendar, begins, 1, &placed(plan)))
}

fn placed(plan: &Plan) -> Vec<calendar::Planned> {
    let planned = |placed: &PlacedStep| calendar::Planned {
        step: placed.step.clone(),
        placement: placed.placement,
    };
    plan.placements.iter().map(planned).collect()
}

fn names(nodes: &[String]) -> String {
    match sorted(nodes).as_slice() {
        [first, .., last] if nodes.len() > NODES_NAMED => {
            format!("{} nodes ({first} … {last})", nodes.len())
        }
        few => few.join(", "),
    }
}

fn sorted(nodes: &[String]) -> Vec<String> {
    let mut nodes = nodes.to_vec();
    in_natural_order(&mut nodes);
    nodes
}

/// One line per step that changes something, takes long or needs approval.
fn draw_steps(text: &mut String, plan: &Plan, outline: &Outline, width: Option<usize>) {
    let is_shown = |step: &PlannedStep| {
        step.class != Effect::Observe || step.is_gate() || step.p50_seconds > MOMENT_SECONDS
    };
    let indent = if outline.parts.is_empty() { 2 } else { 4 };
    let shown: Vec<(usize, String, String)> = plan
        .steps
        .iter()
        .enumerate()
        .filter(|(_, step)| is_shown(step))
        .map(|(place, step)| (place, without_digest(&step.summary), remark(step)))
        .collect();
    let longest = |of: fn(&(usize, String, String)) -> &str| {
        shown.iter().map(|row| of(row).chars().count()).max().unwrap_or(0)
    };
    let summaries = longest(|row| &row.1);
    let remarks = longest(|row| &row.2);
    let room = width.map_or(usize::MAX, |width| width.max(NARROWEST) - indent - remarks - 2);
    let summary_width = summaries.min(room);
    let mut parts = outline.parts.iter().peekable();
    for (place, summary, remark) in &shown {
        let mut title = None;
        while let Some(part) = parts.next_if(|part| part.first_step <= *place) {
            title = Some(&part.title);
        }
        if let Some(title) = title {
            text.line(format!("  {title}"));
        }
        let summary = format::one_line(summary, summary_width);
        text.line(format!("{:indent$}{summary:<summary_width$}  {remark}", "").trim_end());
    }
    let hidden = plan.steps.len() - shown.len();
    if hidden > 0 {
        text.line(format!(
            "  and {} in between; `plan -v` lists every step",
            format::count(hidden, "short check")
        ));
    }
}

/// Notes that a step is irreversible, needs approval, or how long it takes.
fn remark(step: &PlannedStep) -> String {
    let class = match step.class {
        _ if step.is_gate() => Some("approval".to_owned()),
        Effect::Irreversible | Effect::Once => Some(IRREVERSIBLE.to_owned()),
        Effect::Observe | Effect::Declare | Effect::Guarded => None,
    };
    let time = (step.p50_seconds > MOMENT_SECONDS)
        .then(|| format!("about {}", essentials::rounded(step.p50_seconds)));
    [class, time].into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn draw_every_step(text: &mut String, plan: &Plan, requests: bool) {
    let number_width = plan.steps.len().to_string().len();
    let summary_width = plan
        .steps
        .iter()
        .map(|step| step.summary.chars().count())
        .max()
        .unwrap_or(0)
        .min(SUMMARY_WIDTH);
    for (number, step) in (1..).zip(&plan.steps) {
        let class = match step.class {
            _ if step.is_gate() => "approval",
            Effect::Observe => "read-only",
            Effect::Declare => "idempotent",
            Effect::Guarded => "conditional",
            Effect::Once | Effect::Irreversible => IRREVERSIBLE,
        };
        let mut line =
            format!("  {number:>number_width$}  {:<summary_width$}  {class:<12}", step.summary);
        if step.p50_seconds > MOMENT_SECONDS {
            let [p50, p90] = [step.p50_seconds, step.p90_seconds].map(essentials::rounded);
            // Writing to a string can't fail.
            let _ = write!(line, "  about {p50} ({} {p90})", step.p90_label());
        }
        text.line(line.trim_end());
        for request in step.requests.iter().filter(|_| requests) {
            text.line(format!("  {:>number_width$}    {request}", ""));
        }
    }
}

/// Wraps a paragraph after `mark`, with a hanging indent.
pub fn add_wrapped(text: &mut String, mark: &str, paragraph: &str, width: usize) {
    for line in wrap_after(mark, paragraph, width) {
        text.line(line);
    }
}

#[cfg(test)]
mod tests {
    use windlass_activities::windows::{Calendar, Window};
    use windlass_engine::Timestamp;
    use windlass_workflows::plan::{Canary, ChangeOutline, PlanSection};

    use super::*;

    fn step(
        summary: &str,
        class: Effect,
        gate: Option<&str>,
        minutes: u64,
        request: Option<&str>,
    ) -> PlannedStep {
        PlannedStep {
            class,
            gate: gate.map(str::to_owned),
            requests: request.into_iter().map(str::to_owned).collect(),
            p50_seconds: minutes * 60,
            p90_seconds: minutes * 180,
            ..PlannedStep::from_summary(summary)
        }
    }

    fn at(text: &str) -> Timestamp {
        Timestamp::from(chrono::DateTime::parse_from_rfc3339(text).expect("a time").to_utc())
    }

    fn nodes() -> [(String, Vec<String>); 2] {
        [
            ("master".to_owned(), ["master-0", "master-1", "master-2"].map(str::to_owned).to_vec()),
            ("worker".to_owned(), (0..59).map(|number| format!("worker-{number}")).collect()),
        ]
    }

    fn plan() -> Plan {
        let calendar = Calendar::parse(
            "{zone: Europe/Berlin, slots: [{days: [sat], from: '22:00', until: '06:00'}]}",
        )
        .expect("good");
        let window =
            Window { begins: at("2026-12-05T21:00:00Z"), ends: at("2026-12-06T05:00:00.000Z") };
        let placement = windlass_activities::windows::Placement {
            begin_at: window.begins,
            window,
            latest_start: at("2026-12-06T03:00:00Z"),
        };
        let mut first = step(
            "pause pool worker",
            Effect::Declare,
            None,
            0,
            Some("PATCH /apis/x/worker merge {\"spec\":{\"paused\":true}}"),
        );
        first.expected_at = Some(at("2026-12-01T12:00:00.000Z"));
        Plan {
            workflow: "eus-update".to_owned(),
            cluster: "3874d70b".to_owned(),
            facts: vec!["from 4.16.21 (sha256:23)".to_owned(), "to 4.17.11 (sha256:59)".to_owned()],
            nodes: nodes().into(),
            steps: vec![
                first,
                step("wait until the control plane is at 4.17.11", Effect::Observe, None, 81, None),
                step(
                    "unpause pool worker: its nodes drain and reboot",
                    Effect::Irreversible,
                    Some("release-pool-worker"),
                    0,
                    None,
                ),
            ],
            calendar: Some(calendar),
            placements: vec![PlacedStep { step: "unpause pool worker".to_owned(), placement }],
            restores: vec!["pool worker is paused; by hand: oc patch mcp/worker …".to_owned()],
            warnings: vec!["cordons: node worker-7 is cordoned by someone".to_owned()],
            blockers: vec!["pools: pool worker is degraded".to_owned()],
            reckoned_from: vec!["control plane: as told on the command line".to_owned()],
            digest: "0123456789abcdef".to_owned(),
            ..Plan::default()
        }
    }

    fn outline() -> Outline {
        let at = |text: &str| {
            Timestamp::from(chrono::DateTime::parse_from_rfc3339(text).expect("a time").to_utc())
        };
        let part = |title: &str, first_step| PlanSection { title: title.to_owned(), first_step };
        Outline {
            changes: ChangeOutline::default(),
            commitments: Vec::new(),
            hosted_cluster: None,
            cluster_name: Some("harbour-k8l84".to_owned()),
            from: Some("4.16.21".to_owned()),
            updates: vec!["4.17.11".to_owned()],
            nodes_rebooted: 62,
            drains_every_node: false,
            approvals: 1,
            p50_seconds: 81 * 60,
            p90_seconds: 243 * 60,
            ends: Some(at("2026-12-06T00:21:00Z")),
            windows: 1,
            overrun_seconds: 0,
            paused_seconds: 26 * 3600,
            canaries: vec![Canary {
                wave: "canary".to_owned(),
                nodes: vec!["worker-0".to_owned()],
            }],
            ways: Vec::new(),
            facts: vec![
                ("releases".to_owned(), "4.16.21, then 4.17.11".to_owned()),
                ("pools".to_owned(), "master: 3 nodes, 1 at a time".to_owned()),
                ("pools".to_owned(), "worker: 59 nodes, 10% at a time".to_owned()),
            ],
            parts: vec![
                part("prepare", 0),
                part("control plane to 4.17.11", 1),
                part("pool worker", 2),
            ],
        }
    }

    #[test]
    fn a_plan_shows_what_is_approved() {
        let plan = plan();
        let outline = outline();
        let narrow = Layout { width: Some(80), ..Layout::default() };
        insta::assert_snapshot!("plan", text(&plan, &outline, narrow));
        let full = Layout { in_full: true, requests: true, ..Layout::default() };
        insta::assert_snapshot!("plan_with_requests", text(&plan, &outline, full));
    }

    #[test]
    fn the_short_plan_keeps_blockers_warnings_and_uses_of_this_machine() {
        let plan = Plan { local: vec!["run ./drain.sh".to_owned()], ..plan() };
        let layout = Layout { is_short: true, ..Layout::default() };
        let text = text(&plan, &outline(), layout);
        for part in
            ["blocks: pools: ", "warning: cordons: ", "run ./drain.sh", "reboot  IRREVERSIBLE"]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    /// Catches: a step takes two lines on a terminal, class and time wrapped under it.
    #[test]
    fn the_short_plan_has_the_warnings_that_no_digest_covers() {
        let mut plan = Plan {
            workflow: windlass_workflows::OVN_CENTRAL_REPLACE.to_owned(),
            warnings: vec!["the old member is removed first".to_owned()],
            ..plan()
        };
        plan.calendar.as_mut().expect("a calendar").zone = "EST".to_owned();
        let layout = Layout { is_short: true, ..Layout::default() };
        let text = text(&plan, &outline(), layout);
        for part in ["warning: EST has no daylight saving time", "--add-first"] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn every_step_has_one_line_on_a_terminal() {
        let mut plan = plan();
        let long = "wait until every node of pool workerpool-with-a-long-name is updated and back \
             on the cluster";
        plan.steps.push(step(long, Effect::Observe, None, 600, None));
        for width in [60, 80, 120] {
            let text = text(&plan, &outline(), Layout { width: Some(width), ..Layout::default() });
            let steps = text
                .split("\nsteps\n")
                .nth(1)
                .and_then(|rest| rest.split("\n\n").next())
                .expect("there are steps");
            assert!(steps.contains("about 10 h"), "{steps}");
            assert!(steps.lines().all(|line| line.chars().count() <= width), "{width}: {steps}");
        }
    }

    /// Catches: the advice to unpause pools that the open run has paused.
    #[test]
    fn no_manual_fix_is_advised_for_changes_of_the_open_run() {
        let run = RunId::from_bytes([0x8a; 16]);
        let text = text(&plan(), &outline(), Layout { open_run: Some(run), ..Layout::default() });
        assert!(
            text.contains("blocks: 1 check fails while run 8a8a8a8a is open")
                && !text.contains("degraded"),
            "{text}"
        );
    }

    #[test]
    fn json_has_times_in_both_formats() {
        let value = value(&plan(), &outline()).expect("it is JSON");
        let step = &value["steps"][0];
        assert_eq!(
            (&step["expected_at"], &step["expected_at_utc"]),
            (&json!(1_796_126_400_000_000_i64), &json!("2026-12-01T12:00:00.000Z"))
        );
        assert_eq!(
            value["placements"][0]["placement"]["window"]["ends_utc"],
            "2026-12-06T05:00:00.000Z"
        );
        assert_eq!(
            (&value["outline"]["nodes_rebooted"], &value["digest"]),
            (&json!(62), &json!("0123456789abcdef"))
        );
    }
}
