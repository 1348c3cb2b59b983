//! Finds what blocks a run. Shared by `explain`, `status` and the live view.

use std::fmt;
use std::time::Duration;

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::condition::{Finding, PoolRollout, Severity, WaitReport};
use windlass_activities::hooks::is_hook_activity;
use windlass_activities::meaning::StepRole;
use windlass_activities::openshift::admin_ack::UNKNOWN_UNTIL_HOP;
use windlass_activities::openshift::estimate::MEASURED_HOP;
use windlass_activities::update::watch::FollowUpdate;
use windlass_cluster::lease::Stop;
use windlass_engine::view::{RunView, StepKind, StepState, StepView};
use windlass_engine::{ActivityError, FailureKind, Progress, Timestamp};
use windlass_workflows::fleet::CLUSTER_SIGNAL;
use windlass_workflows::plan::reworded_from;
use windlass_workflows::recorded::is_deadline_timer;
use windlass_workflows::{HOOK_SIGNAL, PlacedStep, PlannedStep, WINDOW_SIGNAL, options_of};

use crate::local_time::moment;
use crate::report::format;
use crate::report::rounds::is_early_rest;
use crate::report::wrap::two_lines;
use crate::run::cards::{has_role, plays, release_move};
use crate::run::kind::RunKind;
use crate::run::recheck::{is_health_wait, is_poll};
use crate::run::recorded::{is_about_whole_hop, is_renewed};

/// A run's state at one moment.
#[derive(Clone, Copy)]
pub struct Situation<'a> {
    pub view: &'a RunView,
    /// The latest progress of in-flight attempts.
    pub progress: &'a [Progress],
    pub planned: &'a [PlannedStep],
    pub placements: &'a [PlacedStep],
    pub stops: &'a [Stop],
    /// Whether a recheck has a finding against the next step.
    pub has_blocker: bool,
    pub now: Timestamp,
}

/// Why a step needs a person's attention.
pub enum StepTrouble {
    Stuck { finding: String },
    Overdue { summary: String },
}

impl fmt::Display for StepTrouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stuck { finding } => write!(f, "stuck: {finding}"),
            Self::Overdue { summary } => {
                write!(f, "taking longer than its P90 estimate: {summary}")
            }
        }
    }
}

/// Findings that a screen lists, unless it is `explain`.
pub const MOST_FINDINGS: usize = 8;

/// A step is late once it exceeds its estimate by both 25% and this much.
const TOLERANCE: Duration = Duration::from_mins(2);

/// Shorter steps are not compared with the plan.
const SHORT: u64 = 60;

/// A problem this old is not transient: even a slow pod has terminated by then.
const LASTING: Duration = Duration::from_mins(10);

/// The same for a silent node. The node controller takes a minute to notice it, and a person must
/// know within ten.
const SILENCE_LASTING: Duration = Duration::from_mins(7);

/// A PDB that can yield gets this long since the last movement. Storage rebalances, and databases
/// catch up, for half an hour after each node. The window's end has its own needs.
const YIELD_LASTING: Duration = Duration::from_hours(1);

/// A wait whose report is unchanged for this long gets a note.
const QUIET: Duration = Duration::from_mins(5);

impl<'a> Situation<'a> {
    /// The open steps worth showing; omits the background deadline watch.
    pub fn steps(&self) -> Vec<&'a StepView> {
        let (watches, mut steps): (Vec<_>, Vec<_>) =
            self.view.current().filter(|step| is_shown(step)).partition(|step| is_watch(step));
        // Beside a gate or a window's timer, the run waits for that.
        if steps.len() > 1 {
            steps.retain(|step| !is_poll(step));
        }
        if steps.is_empty() { watches } else { steps }
    }

    /// The next deadline check, if other work is in progress.
    pub fn next_check(&self) -> Option<String> {
        let timer = self
            .view
            .current()
            .find(|step| is_watch(step) && matches!(step.kind, StepKind::Timer { .. }))?;
        Some(format!("{} {}, {}", timer.command, timer.summary, self.pace(timer)))
    }

    /// A step's latest progress.
    pub fn progress_of(&self, step: &StepView) -> Option<&'a Progress> {
        self.progress.iter().find(|progress| progress.command == step.command)
    }

    /// A step's latest progress, as findings.
    pub fn report(&self, step: &StepView) -> WaitReport {
        self.progress_of(step).map_or_default(report)
    }

    /// The most severe finding that blocks the run; `None` if progress is normal.
    pub fn cause(&self) -> Option<Finding> {
        let findings = self.steps().into_iter().flat_map(|step| self.report(step).findings);
        findings
            .filter(|finding| finding.severity <= Severity::Slow)
            .min_by_key(|finding| finding.severity)
    }

    /// The cause in at most two lines: `Stuck for 1 h 51 min: node worker-0 does not drain: …`.
    pub fn headline(&self, width: Option<usize>) -> Option<String> {
        Some(two_lines(&self.whole_headline()?, width))
    }

    /// The cause in full, if the headline has no room for it.
    pub fn whole_cause(&self, width: Option<usize>) -> Option<String> {
        if self.headline(width)? == format::one_line(&self.whole_headline()?, usize::MAX) {
            return None;
        }
        Some(marked(&self.cause()?))
    }

    /// How a headline that was cut goes on. Long node names can push a PDB out of it.
    pub(crate) fn rest_of_headline(&self, width: Option<usize>) -> Option<String> {
        let headline = self.headline(width)?;
        let (shown, _) = headline.strip_suffix('…')?.rsplit_once(' ')?;
        let whole = format::one_line(&self.whole_headline()?, usize::MAX);
        Some(two_lines(&format!("…{}", whole.strip_prefix(shown)?), width))
    }

    fn whole_headline(&self) -> Option<String> {
        let cause = self.cause()?;
        let lasted =
            cause.since.map_or_default(|since| format!(" for {}", rough(self.now.since(since))));
        let how = if cause.severity == Severity::Problem { "Stuck" } else { "Delayed" };
        Some(format!("{how}{lasted}: {}", cause.text))
    }

    /// The remaining findings, one per line, most severe first.
    pub fn others(&self) -> Vec<String> {
        self.others_cut_at(None)
    }

    /// The same with texts of at most `length` characters, which keep their ages.
    pub(super) fn others_cut_at(&self, length: Option<usize>) -> Vec<String> {
        let cause = self.cause();
        let reports = self.steps().into_iter().map(|step| self.report(step));
        let lines = |report: WaitReport| {
            let left_out = (report.more > 0).then(|| format!("and {} more", report.more));
            let findings: Vec<Finding> = report
                .findings
                .iter()
                .filter(|one| !is_in_table(one, &report.rollouts))
                .cloned()
                .collect();
            let others = findings.into_iter().filter(|finding| Some(finding) != cause.as_ref());
            others
                .map(|mut finding| {
                    if let Some(length) = length {
                        finding.text = format::one_line(&finding.text, length);
                    }
                    line(&finding, self.now)
                })
                .chain(left_out)
                .collect::<Vec<_>>()
        };
        reports.flat_map(lines).collect()
    }

    /// The lines of [`Self::others`] that are only notes.
    pub(super) fn notes(&self) -> Vec<String> {
        let cause = self.cause();
        let findings = self.steps().into_iter().flat_map(|step| self.report(step).findings);
        findings
            .filter(|finding| finding.severity == Severity::Note && Some(finding) != cause.as_ref())
            .map(|finding| line(&finding, self.now))
            .collect()
    }

    /// The pools that are rolling out. Parallel waits each report all, and the newest counts.
    pub fn rollouts(&self) -> Vec<PoolRollout> {
        let steps = self.steps().into_iter();
        let mut reports: Vec<_> = steps.filter_map(|step| self.progress_of(step)).collect();
        reports.sort_by_key(|it| it.at);
        let mut rollouts = reports.into_iter().map(|it| report(it).rollouts);
        rollouts.rfind(|it| !it.is_empty()).unwrap_or_default()
    }

    /// How long a step has reported nothing new, if notable.
    pub fn quiet_for(&self, step: &StepView) -> Option<Duration> {
        if awaits_administrator(step) {
            return None;
        }
        let quiet = self.now.since(self.progress_of(step)?.at);
        (quiet >= QUIET).then_some(quiet)
    }

    /// Why the absence of a problem says little: the cluster is out of sight, or nothing moves.
    pub fn doubt(&self, step: &StepView) -> Option<String> {
        if let Some(why) = self.report(step).blindness() {
            return Some(format!("without a view of the cluster ({why})"));
        }
        let quiet = self.quiet_for(step)?;
        Some(format!("with nothing new for {}", rough(quiet)))
    }

    /// The step's plan entry; `None` for very short steps.
    pub fn expected(&self, step: &StepView) -> Option<&'a PlannedStep> {
        let summary = released_summary(step);
        self.planned
            .iter()
            .find(|planned| matches_planned(planned, &summary))
            .filter(|planned| planned.p50_seconds > SHORT)
    }

    /// The plan entry that a step can fall behind. A timer takes as long as the calendar says.
    fn estimate(&self, step: &StepView) -> Option<&'a PlannedStep> {
        let is_timer = matches!(step.kind, StepKind::Timer { .. });
        self.expected(step).filter(|_| !is_timer)
    }

    /// How long a step has taken, without its time behind PDBs that can yield. `None` while one of
    /// those holds it.
    fn own_time(&self, step: &StepView) -> Option<Duration> {
        let report = self.report(step);
        let delay = Duration::from_secs(report.budget_delay.seconds);
        let is_held = report.findings.iter().any(|it| it.may_yield);
        (!is_held).then(|| self.now.since(step.started_at).saturating_sub(delay))
    }

    /// By how much a step is late.
    pub fn overdue(&self, step: &StepView) -> Option<Duration> {
        let expected = Duration::from_secs(self.estimate(step)?.p50_seconds);
        let late = self.own_time(step)?.saturating_sub(expected);
        (late > TOLERANCE.max(expected / 4)).then_some(late)
    }

    /// How long a step has taken, against its plan: `6 min of about 1 h 21 min`,
    /// `2 h, overdue by 39 min`.
    pub fn pace(&self, step: &StepView) -> String {
        if is_renewed(step) {
            return format!("for {}", rough(self.now.since(step.started_at)));
        }
        if let StepKind::Timer { due_at } = step.kind {
            let left = due_at.since(self.now);
            return if left.is_zero() { "due".to_owned() } else { format!("in {}", rough(left)) };
        }
        let elapsed = rough(self.now.since(step.started_at));
        match (self.overdue(step), self.expected(step)) {
            (Some(late), _) => format!("{elapsed}, overdue by {}", rough(late)),
            // In a plan, one round stands for all of its pool.
            (None, Some(planned)) if !plays(step, StepRole::AwaitsRound) => {
                format!("{elapsed} of about {}", rough(Duration::from_secs(planned.p50_seconds)))
            }
            (None, _) => elapsed,
        }
    }

    /// The planned steps after the last one started.
    pub fn ahead(&self) -> &'a [PlannedStep] {
        let mut rest = self.planned;
        let steps = self.view.steps.iter();
        for step in steps.filter(|step| not_started(step).is_none() && !is_early_rest(step)) {
            let summary = released_summary(step);
            let is_it = |planned: &PlannedStep| matches_planned(planned, &summary);
            let is_repeat = self.planned[..self.planned.len() - rest.len()].iter().any(is_it);
            // A window's hooks run wherever the run is when that opens or closes.
            let reach = if is_hook(step) || plays(step, StepRole::AtEveryRest) {
                1
            } else if is_repeat {
                NEAR
            } else {
                rest.len()
            };
            if let Some(at) = rest.iter().take(reach).position(is_it) {
                rest = &rest[at + 1..];
            }
        }
        rest
    }

    /// The stuck step, and why.
    pub fn trouble(&self) -> Option<(&'a StepView, StepTrouble)> {
        // The finding calls a person at the right hour, and names the cause.
        if self.has_blocker && self.view.current().any(is_health_wait) {
            return None;
        }
        let stuck = |step: &'a StepView| {
            let reported = self.progress_of(step)?.at;
            let report = self.report(step);
            let yielded_at = report.budget_delay.yielded_at.unwrap_or_default();
            // What is older than the step may be just what the step before it has dealt with.
            // A watch deals with nothing.
            let lasting = |finding: &Finding| {
                let mut since = finding.since.unwrap_or(reported);
                if RunKind::of(&self.view.state) != RunKind::Watch {
                    since = since.max(step.started_at);
                }
                let limit = if finding.is_silent_node {
                    SILENCE_LASTING
                } else if finding.may_yield {
                    since = since.max(yielded_at);
                    YIELD_LASTING
                } else {
                    LASTING
                };
                finding.severity == Severity::Problem && self.now.since(since) >= limit
            };
            Some((step, report.findings.into_iter().find(lasting)?))
        };
        if let Some((step, finding)) = self.steps().into_iter().find_map(stuck) {
            return Some((step, StepTrouble::Stuck { finding: finding.text }));
        }
        if let Some(stall) = super::stall::in_outage(self) {
            return Some(stall);
        }
        let is_late = |step: &&StepView| {
            let longest =
                self.estimate(step).map(|planned| Duration::from_secs(planned.p90_seconds));
            // The first comparison spares most steps the parsing of their reports.
            longest.is_some_and(|longest| {
                let is_late = |time: Duration| time > longest && !self.is_usual_hop(step, time);
                is_late(self.now.since(step.started_at)) && self.own_time(step).is_some_and(is_late)
            })
        };
        let late = self.steps().into_iter().find(is_late)?;
        let mut findings = self.report(late).findings.into_iter();
        let summary = match findings.find(|it| it.severity == Severity::Slow) {
            Some(slow) => format!("{}: {}", late.summary, slow.text),
            None => late.summary.clone(),
        };
        Some((late, StepTrouble::Overdue { summary }))
    }

    /// Whether a hop has outlasted only the vendor's figure. That sizes its window, but healthy
    /// clusters often take longer, so it is no reason to call a person.
    fn is_usual_hop(&self, step: &StepView, elapsed: Duration) -> bool {
        let run = &self.view.state;
        elapsed.as_secs() <= MEASURED_HOP.p90_seconds
            && release_move(step).is_some_and(|it| it.pool.is_none())
            && options_of(&run.workflow, &run.input).is_some_and(|it| it.has_vendors_hop())
    }
}

/// Whether it is a watch's step in which the cluster does nothing until someone acts.
fn awaits_administrator(step: &StepView) -> bool {
    let StepKind::Activity { name, input, .. } = &step.kind else {
        return false;
    };
    name == FollowUpdate::NAME.as_str()
        && input.to::<FollowUpdate>().is_ok_and(|step| !step.last.stage.is_moving())
}

/// Whether to show the step. The listeners for overrides are hidden.
pub fn is_shown(step: &StepView) -> bool {
    let standing = [WINDOW_SIGNAL, CLUSTER_SIGNAL, HOOK_SIGNAL];
    !matches!(&step.kind, StepKind::Signal { name } if standing.contains(&name.as_str()))
}

/// Whether the worker refused to start a step: its decision had expired, or a cancel came first.
pub(crate) fn was_not_started(error: &ActivityError) -> bool {
    let is_stopped = error.code == ActivityError::STOPPED && error.kind == FailureKind::Permanent;
    is_stopped || error.code == ActivityError::EXPIRED
}

/// Why the worker did not start a step. That is no failure.
pub fn not_started(step: &StepView) -> Option<&str> {
    let error = step.error.as_ref()?;
    let is_refused = step.state == StepState::Failed && was_not_started(error);
    is_refused.then_some(error.message.as_str())
}

/// Whether a step only watches deadlines, which holds nothing up.
pub fn is_watch(step: &StepView) -> bool {
    match &step.kind {
        StepKind::Activity { name, .. } => has_role(name, StepRole::Background),
        StepKind::Timer { .. } => is_deadline_timer(&step.summary),
        StepKind::Signal { .. } | StepKind::Gate { .. } => false,
    }
}

/// Whether it is a timer of the deadline watch. No one waits for it, and to skip it helps nothing.
pub fn is_background_timer(step: &StepView) -> bool {
    matches!(step.kind, StepKind::Timer { .. }) && is_watch(step)
}

pub fn is_hook(step: &StepView) -> bool {
    matches!(&step.kind, StepKind::Activity { name, .. } if is_hook_activity(name))
}

/// The words that identify a step, also in a plan that an earlier release made.
pub fn released_summary(step: &StepView) -> String {
    if let StepKind::Activity { name, input, .. } = &step.kind
        && let Some(released) = reworded_from(name, input, &step.summary)
    {
        return released;
    }
    step.summary.clone()
}

/// A step that comes again, such as an operator's second edge, is not its twin after the next hop.
const NEAR: usize = 6;

/// A later hop's acknowledgements are only known after the previous hop.
pub(super) const ACKNOWLEDGE: &str = "acknowledge ";

/// Whether a planned step matches a run's step. The workflow makes its own plan, so the summaries
/// are equal, but for what only the run knows. `started` is the released summary.
pub fn matches_planned(planned: &PlannedStep, started: &str) -> bool {
    let planned = planned.released_summary();
    let unknown_then = planned.ends_with(UNKNOWN_UNTIL_HOP) && started.starts_with(ACKNOWLEDGE);
    let more = started.strip_prefix(planned);
    more.is_some_and(|more| more.is_empty() || more.starts_with(": ")) || unknown_then
}

/// The structured report, or one parsed from the text. Older workers and most activities report
/// only text.
pub fn report(progress: &Progress) -> WaitReport {
    let details: Option<WaitReport> =
        progress.details.as_ref().and_then(|details| details.to().ok());
    let lines = || {
        progress
            .text
            .lines()
            .map(|line| line.trim().trim_end_matches(';'))
            .filter(|line| !line.is_empty())
    };
    let details = details.unwrap_or_default();
    if !details.findings.is_empty() {
        return details;
    }
    WaitReport {
        findings: lines().map(finding).collect(),
        budget_delay: details.budget_delay,
        ..WaitReport::default()
    }
}

fn finding(line: &str) -> Finding {
    let (severity, text) = Severity::read(line);
    Finding {
        severity,
        text: text.to_owned(),
        since: None,
        look: None,
        remedy: None,
        is_silent_node: false,
        may_yield: false,
    }
}

/// A finding with its mark: `!! node worker-0 does not drain: …`.
pub fn marked(finding: &Finding) -> String {
    format!("{}{}", finding.severity.mark(), finding.text)
}

/// A finding on a line: `!! node worker-0 does not drain: … (for 1 h 51 min)`.
pub fn line(finding: &Finding, now: Timestamp) -> String {
    let lasted = match finding.since.map(|since| rough(now.since(since))) {
        Some(age) if is_about_whole_hop(&finding.text) => format!(" (the hop began {age} ago)"),
        Some(age) => format!(" (for {age})"),
        None => String::new(),
    };
    format!("{}{lasted}", marked(finding))
}

/// The first lines, and where to find the others.
pub(crate) fn abridged(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > MOST_FINDINGS {
        let more = lines.split_off(MOST_FINDINGS - 1).len();
        lines.push(format!("and {more} more, which `windlass explain` lists"));
    }
    lines
}

/// Whether the node table already shows the finding.
pub fn is_in_table(finding: &Finding, rollouts: &[PoolRollout]) -> bool {
    finding.severity == Severity::Waiting && !rollouts.is_empty() && finding.is_about_nodes()
}

/// ` since 2026-12-05 22:00 UTC (5 min)`. Empty if the start is not known.
pub(crate) fn lasted(since: Option<Timestamp>, now: Timestamp) -> String {
    let lasted = |at| format!(" since {} ({})", moment(at), rough(now.since(at)));
    since.map_or_default(lasted)
}

/// Formats a duration, with seconds only below two minutes.
pub fn rough(length: Duration) -> String {
    let seconds = length.as_secs();
    format::duration(Duration::from_secs(if seconds < 120 {
        seconds
    } else {
        seconds - seconds % 60
    }))
}

#[cfg(test)]
mod tests {
    use windlass_engine::{CommandId, Event, Json, Record, RunId};

    use super::*;
    use crate::report::logbook::Logbook;
    use crate::report::scene;

    #[test]
    fn health_checks_that_resume_early_skip_no_planned_step() {
        let resume = "resume-health-check";
        let planned = ["hop", "pool", resume, "check"].map(|it| scene::planned(it, 10));
        let input = serde_json::json!({});
        let left_after = |steps: &[&str]| {
            let events: Vec<_> =
                (0..).zip(steps).map(|(id, it)| scene::step(id, it, &input)).collect();
            let view = RunView::fold(&scene::records("eus-update", &input, &events)).unwrap();
            let situation = Situation {
                view: &view,
                progress: &[],
                planned: &planned,
                placements: &[],
                stops: &[],
                has_blocker: false,
                now: scene::minute(9),
            };
            situation.ahead().len()
        };
        assert_eq!(left_after(&[resume]), 4);
        assert_eq!(left_after(&["hop", resume]), 3);
        assert_eq!(left_after(&["hop", resume, "pool", resume]), 1);
    }

    #[test]
    fn a_round_is_not_measured_against_its_whole_pool() {
        let input = serde_json::json!({});
        for (activity, has_estimate) in [("await-hop", true), ("await-round", false)] {
            let events = [scene::step(0, activity, &input)];
            let view = RunView::fold(&scene::records("eus-update", &input, &events)).unwrap();
            let situation = Situation {
                view: &view,
                progress: &[],
                planned: &[scene::planned(activity, 120)],
                placements: &[],
                stops: &[],
                has_blocker: false,
                now: scene::minute(30),
            };
            let pace = situation.pace(&view.steps[0]);
            assert_eq!(pace.contains(" of about 2 h"), has_estimate, "{pace}");
        }
    }

    #[test]
    fn a_budget_that_can_yield_gets_an_hour_and_makes_no_step_overdue() {
        use serde_json::json;
        let drain = |may_yield| {
            json!([{"severity": "problem", "text": "node a does not drain",
                "since": scene::minute(10), "may_yield": may_yield}])
        };
        let moved = json!({"yielded_at": scene::minute(35)});
        // The step begins at minute 10, and its P90 is 20 minutes.
        for (details, first_trouble) in [
            (json!({}), 31),
            (json!({"findings": drain(false)}), 20),
            (json!({"findings": drain(true)}), 70),
            (json!({"findings": drain(true), "budget_delay": moved}), 95),
            (json!({"budget_delay": {"seconds": 25 * 60}}), 56),
        ] {
            let events = [scene::step(0, "wait", &json!({}))];
            let mut run = scene::model("eus-update", &json!({}), &events);
            run.planned = vec![scene::planned("wait", 10)];
            let report: WaitReport = serde_json::from_value(details).unwrap();
            run.on_progress(&progress("it waits", Some(&report)));
            let found = (10..200).find(|it| run.at(scene::minute(*it)).trouble().is_some());
            assert_eq!(found, Some(first_trouble), "{report:?}");
        }
    }

    fn progress(text: &str, details: Option<&WaitReport>) -> Progress {
        let details = details.map(|details| Json::of(details).unwrap());
        Progress {
            run: RunId::from_bytes([1; 16]),
            command: CommandId(0),
            text: text.to_owned(),
            at: Timestamp::from_micros(0),
            details,
        }
    }

    #[test]
    fn a_text_is_read_line_by_line_where_there_are_no_details() {
        let found = report(&progress(
            "!! node a does not drain;\nslow: operator dns is degraded;\npool worker is moving",
            None,
        ));
        let seen: Vec<(Severity, &str)> =
            found.findings.iter().map(|one| (one.severity, one.text.as_str())).collect();
        let expect = [
            (Severity::Problem, "node a does not drain"),
            (Severity::Slow, "operator dns is degraded"),
            (Severity::Waiting, "pool worker is moving"),
        ];
        assert_eq!(seen, expect);
        // An activity that reports only text has empty details.
        assert_eq!(
            report(&progress("reading", Some(&WaitReport::default()))).findings[0].text,
            "reading"
        );
        assert_eq!(report(&progress("words", Some(&found))), found);
    }

    #[test]
    fn the_age_of_a_hop_is_not_given_as_that_of_its_wait() {
        let found = Finding {
            since: Some(Timestamp::default()),
            ..finding("the update is under way: waiting on dns")
        };
        let line = line(&found, Timestamp::from_micros(180_000_000));
        assert!(line.ends_with("dns (the hop began 3 min ago)"), "{line}");
    }

    #[test]
    fn durations_lose_their_seconds_when_they_no_longer_matter() {
        let check =
            |seconds: u64, expect: &str| assert_eq!(rough(Duration::from_secs(seconds)), expect);
        check(45, "45 s");
        check(119, "1 min 59 s");
        check(125, "2 min");
        check(6671, "1 h 51 min");
    }

    #[test]
    fn a_wave_named_deadline_keeps_its_soak_in_history_and_status() {
        for (why, is_shown) in [
            ("the soak of canary wave deadline to end", true),
            ("the next deadline check", false),
            ("the next look at the deadlines", false),
        ] {
            let at = Timestamp::from_micros(0);
            let run: RunId = "01900000-0000-7000-8000-000000000001".parse().unwrap();
            let started = Event::RunStarted {
                workflow: "eus-update".to_owned(),
                revision: 2,
                build: String::new(),
                input: Json::null(),
                cluster: None,
                by: "ana".to_owned(),
            };
            let timer = Event::TimerStarted {
                command: CommandId(1),
                due_at: at.plus(Duration::from_mins(30)),
                site: String::new(),
                why: Some(why.to_owned()),
            };
            let records = [(1, started), (2, timer)].map(|(seq, event)| Record {
                global: seq,
                run,
                seq,
                at,
                event,
            });
            let history = Logbook::plain().lines(&records[1]);
            assert_eq!(history.contains(why), is_shown, "{why}");
            let view = RunView::fold(&records).unwrap();
            assert_eq!(is_watch(&view.steps[0]), !is_shown, "{why}");
        }
    }
}
