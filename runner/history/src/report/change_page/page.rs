//! The sections of the page, in order.

use windlass_cluster::Cluster;
use windlass_engine::view::RunView;
use windlass_engine::{Record, Timestamp};
use windlass_workflows::Plan;
use windlass_workflows::plan::SAFETY_FACT;

use super::actual::FoldedRun;
use super::causes::deviations;
use super::clock::PageClock;
use super::markdown::{PageWriter, code};
use super::nights::{PageNight, Stretch, planned_nights};
use super::outline::{RecordedOutline, RecordedPlan};
use super::{impact, outcome};
use crate::report::consent::PlanConsent;
use crate::report::essentials;
use crate::report::fleet_audit::fleet_history;
use crate::report::fleet_plan::strategy;
use crate::report::plan::warnings;
use crate::run::labels;
use crate::run::note::Note;
use crate::run::planned_gate::PlannedGate;

/// The labels of the facts that say what goes down.
const DOWN_FACTS: [&str; 5] = ["outage", "reboots", "pools", "node pool", "deletes"];

const FAILURE_FACT: &str = "on failure";

const WARNING_FACTS: [&str; 3] = ["risk", "not upgradeable", "support"];

/// The labels of the facts that are for the plan's author: its sources, and other ways to plan it.
const AUTHOR_FACTS: [&str; 7] =
    ["update graph", "dry run", SAFETY_FACT, "faster", "live", "offline", "recommended"];

/// A night's cell counts the work beyond these parts.
const NAMED: usize = 6;

/// What the page says before a run.
pub struct ChangePage<'a> {
    pub plan: &'a Plan,
    pub outline: &'a RecordedOutline,
    /// The ticket.
    pub reason: Option<&'a str>,
    /// The digest that starts the run: the plan's own, or that of its file or fleet.
    pub digest: &'a str,
    /// The gates that are approved in advance.
    pub approved: &'a [String],
    /// When the plan's file expires, if it has one.
    pub expires_at: Option<Timestamp>,
    /// What a reader must know first, beside the plan's blockers.
    pub cautions: &'a [String],
}

impl<'a> ChangePage<'a> {
    pub fn new(plan: &'a Plan, outline: &'a RecordedOutline, reason: Option<&'a str>) -> Self {
        Self {
            plan,
            outline,
            reason,
            digest: &plan.digest,
            approved: &[],
            expires_at: None,
            cautions: &[],
        }
    }

    pub fn markdown(&self) -> String {
        self.write(None).finish()
    }

    fn write(&self, run: Option<&FoldedRun<'_>>) -> PageWriter<'a> {
        let plan = self.plan;
        let clock = PageClock(plan.calendar.as_ref());
        let mut page = PageWriter::new(clock);
        self.write_head(&mut page, run.map(|run| run.view));
        page.section("Blocked: it can't start", &plan.blockers);
        page.section("Read first", self.cautions);
        let placed = [&DOWN_FACTS[..], &AUTHOR_FACTS, &WARNING_FACTS, &[FAILURE_FACT]].concat();
        page.section("Scope", &self.facts(|label| !placed.contains(&label)));
        self.write_nights(&mut page, run);

        page.heading("What goes down");
        let downtimes = impact::downtimes(plan);
        page.table(&["What", "Usual time, in all", "Allowed for, if slow"], &downtimes);
        let mut facts = self.facts(|label| DOWN_FACTS.contains(&label));
        if downtimes.is_empty() && facts.is_empty() {
            facts.push("The plan has no step that takes anything down.".to_owned());
        }
        page.list(&facts);

        page.heading("Points of no return");
        match &impact::points_of_no_return(plan, clock)[..] {
            [] => page.paragraph("The plan has no irreversible step."),
            rows => page.table(&["Planned for", "What can't be undone"], rows),
        }

        let own = impact::on_failure(plan).into_iter();
        let mut failure: Vec<String> =
            own.chain(impact::ON_ANY_FAILURE).map(String::from).collect();
        failure.extend(self.facts(|label| label == FAILURE_FACT));
        page.section("If it fails", &failure);

        let gates = impact::gates(plan, self.approved, clock);
        if let Some(run) = run {
            outcome::write_decisions(&mut page, run.records);
            outcome::write_remains(&mut page, run.records, run.view);
        } else if !gates.is_empty() {
            page.heading("Approvals during the run");
            page.table(&["Gate", "Asks at about", "What waits for it"], &gates);
        }
        page.section("On the machine that runs it", &plan.local);
        let facts = self.facts(|label| WARNING_FACTS.contains(&label));
        page.section("Warnings of the plan", &[facts, warnings(plan)].concat());
        page
    }

    fn write_head(&self, page: &mut PageWriter<'_>, run: Option<&RunView>) {
        let (plan, clock) = (self.plan, page.clock);
        let kind = run.map_or("plan", |_| "record");
        page.title(&format!("Change {kind}: {}", self.outline.title));
        let cluster = (plan.cluster != Cluster::NONE).then(|| code(&plan.cluster));
        let work = self.outline.summary.lines().next().unwrap_or_default();
        let calendar = plan.calendar.iter().flat_map(essentials::calendar);
        let calendar = calendar.map(|(label, entry)| match label {
            "window" => entry,
            label => format!("{label} on {entry}"),
        });
        let made_at = plan.steps.first().and_then(|step| step.expected_at);
        let dated = |at: Option<Timestamp>| at.map_or_default(|at| clock.dated(at));
        page.fields(&[
            ("Ticket", self.reason.unwrap_or("none was given with --reason").to_owned()),
            ("Cluster id", cluster.unwrap_or_default()),
            ("Work", work.to_owned()),
            ("Windows", calendar.collect::<Vec<_>>().join("; ")),
            ("Planned end", dated(plan.ends())),
            ("Result", run.map_or_default(|view| outcome::result(view, clock))),
            ("Run", run.map_or_default(|view| code(&view.state.run.to_string()))),
            ("Digest", code(self.digest)),
            ("Planned on", dated(made_at)),
            ("The plan file expires", dated(self.expires_at)),
            ("Time zone", clock.zone(made_at.unwrap_or_default())),
        ]);
    }

    fn write_nights(&self, page: &mut PageWriter<'_>, run: Option<&FoldedRun<'_>>) {
        let clock = page.clock;
        let mut nights = planned_nights(self.plan);
        if let Some(run) = run {
            run.add_to(&mut nights);
        }
        if nights.is_empty() {
            return;
        }
        let cell = |stretch: Option<&Stretch>| {
            let Some(Stretch { begins, ends, work }) = stretch else {
                return "nothing".to_owned();
            };
            let mut parts = work[..work.len().min(NAMED)].to_vec();
            parts.extend((work.len() > NAMED).then(|| format!("{} more", work.len() - NAMED)));
            format!("{}: {}", clock.span(*begins, *ends), parts.join("; "))
        };
        let row = |(number, night): (usize, &PageNight)| {
            let window = night.window.map(|it| clock.span(it.begins, it.ends));
            let mut window = window.unwrap_or_else(|| "none".to_owned());
            if let Some((open, planned)) = night.window.zip(night.planned.as_ref())
                && planned.ends > open.ends
            {
                let over = essentials::rounded(planned.ends.since(open.ends).as_secs());
                window.extend(["; planned to go on for ", &over, " after the close"]);
            }
            let mut row = vec![number.to_string(), window, cell(night.planned.as_ref())];
            row.extend(run.map(|_| cell(night.actual.as_ref())));
            row
        };
        let rows: Vec<_> = (1..).zip(&nights).map(row).collect();
        page.heading("Nights");
        page.table(&["Night", "Window", "Planned", "Actual"][..rows[0].len()], &rows);
        let Some(run) = run else {
            return page.paragraph(
                "The times are medians, for a run that starts now and never waits for an approval. \
                 So about one night in two takes longer, and the work may need a further window.",
            );
        };
        let deviations = deviations(self.plan, run, &nights);
        if !deviations.is_empty() {
            page.heading("Why it took longer");
        }
        for deviation in deviations {
            page.bold(&deviation.verdict);
            page.list(&deviation.causes);
        }
    }

    /// One line for each label.
    fn facts(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let groups = self.outline.facts.chunk_by(|one, next| one.0 == next.0);
        let line = |group: &[(String, String)]| {
            let texts: Vec<&str> = group.iter().map(|(_, text)| text.as_str()).collect();
            let mut line = format!("{}: {}", group[0].0, texts.join("; "));
            if let Some(first) = line.get_mut(..1) {
                first.make_ascii_uppercase();
            }
            line
        };
        groups.filter(|it| is_wanted(&it[0].0)).map(line).collect()
    }
}

/// The page of a recorded run: with the `notes` that it got after its end, or else as it was before
/// the run. `None` if the run has no plan of its own.
pub fn page_of_run(records: &[Record], notes: Option<&[Note]>) -> Option<String> {
    let RecordedPlan { plan, outline } = RecordedPlan::of(records)?;
    let view = RunView::fold(records)?;
    let digest = PlanConsent::of(records).digest;
    let before = ChangePage {
        digest: digest.as_deref().unwrap_or(&plan.digest),
        ..ChangePage::new(&plan, &outline, labels::reason(&view.state))
    };
    let Some(notes) = notes else {
        return Some(before.markdown());
    };
    let mut page = before.write(Some(&FoldedRun::of(records, &view)));
    outcome::write_notes(&mut page, notes);
    Some(page.finish())
}

/// Like [`page_of_run`], for a fleet's own run. The pages of its clusters follow it.
pub fn fleet_page(records: &[Record], notes: Option<&[Note]>) -> Option<String> {
    let input = fleet_history(records)?.progress.input;
    let view = RunView::fold(records)?;
    let clock = PageClock(None);
    let mut page = PageWriter::new(clock);
    let kind = notes.map_or("plan", |_| "record");
    page.title(&format!("Change {kind}: fleet {}", input.name));
    page.fields(&[
        ("Ticket", labels::reason(&view.state).unwrap_or_default().to_owned()),
        ("Strategy", strategy(&input).join("; ")),
        ("Result", notes.map_or_default(|_| outcome::result(&view, clock))),
        ("Digest", code(&input.digest)),
        ("Time zone", clock.zone(view.state.started_at)),
    ]);
    let members = input.members();
    let rows = members.map(|(wave, it)| vec![wave.name.clone(), PlannedGate::work_of(&input, it)]);
    page.table(&["Wave", "Planned"], &rows.collect::<Vec<_>>());
    if let Some(notes) = notes {
        outcome::write_decisions(&mut page, records);
        outcome::write_notes(&mut page, notes);
    }
    Some(page.finish())
}
