//! What holds a run up: one idea for `explain`, `status` and the live view.

use std::time::Duration;

use windlass_activities::condition::{Finding, PoolRollout, Severity, WaitReport};
use windlass_activities::update::admin_ack::UNKNOWN_UNTIL_HOP;
use windlass_activities::update::deadline::ReadDeadlines;
use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_engine::{Activity as _, Progress, Timestamp};
use windlass_workflows::{PlannedStep, WINDOW_SIGNAL};

use crate::output::format;

/// What is known of a run at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Situation<'a> {
    pub(crate) view: &'a RunView,
    /// What the attempts in flight reported last.
    pub(crate) progress: &'a [Progress],
    /// What the plan expects.
    pub(crate) planned: &'a [PlannedStep],
    pub(crate) now: Timestamp,
}

/// When a run is done, as far as its plan tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TimeRemaining {
    /// The plan says nothing.
    Unknown,
    /// After so long, in one of two cases.
    Left(Duration),
    /// A step takes longer than planned by so much, and nothing tells when it ends.
    Overdue(Duration),
}

/// A step is late once it takes longer than planned by a quarter, and by this much.
const TOLERANCE: Duration = Duration::from_secs(2 * 60);

/// Shorter steps have no pace.
const SHORT: u64 = 60;

/// A problem that lasts this long does not pass by itself: a pod that ends slowly has ended by then.
const LASTING: Duration = Duration::from_secs(10 * 60);

/// A wait that has reported the same for so long deserves a remark.
const QUIET: Duration = Duration::from_secs(5 * 60);

impl<'a> Situation<'a> {
    /// The open steps that a person cares about: what only watches deadlines beside the others is left out.
    pub(crate) fn steps(&self) -> Vec<&'a StepView> {
        let (watches, steps): (Vec<_>, Vec<_>) =
            self.view.current().filter(|step| is_shown(step)).partition(|step| is_watch(step));
        if steps.is_empty() { watches } else { steps }
    }

    /// When the deadlines are read again, if something else goes on.
    pub(crate) fn next_check(&self) -> Option<String> {
        let timer = self.view.current().find(|step| is_watch(step) && matches!(step.kind, StepKind::Timer { .. }))?;
        Some(format!("{} {}, {}", timer.command, timer.summary, self.pace(timer)))
    }

    /// What a step reported last.
    pub(crate) fn progress_of(&self, step: &StepView) -> Option<&'a Progress> {
        self.progress.iter().find(|progress| progress.command == step.command)
    }

    /// What a step reported last, finding by finding.
    pub(crate) fn report(&self, step: &StepView) -> WaitReport {
        self.progress_of(step).map(report).unwrap_or_default()
    }

    /// The gravest finding of all that holds the run up; none if it goes on as it should.
    pub(crate) fn cause(&self) -> Option<Finding> {
        let findings = self.steps().into_iter().flat_map(|step| self.report(step).findings);
        findings.filter(|finding| finding.severity <= Severity::Slow).min_by_key(|finding| finding.severity)
    }

    /// The cause in one line: `Stuck for 1 h 51 min: node worker-0 does not drain: …`.
    pub(crate) fn headline(&self) -> Option<String> {
        let cause = self.cause()?;
        let lasted = cause.since.map(|since| format!(" for {}", rough(self.now.since(since)))).unwrap_or_default();
        let how = if cause.severity == Severity::Problem { "Stuck" } else { "Delayed" };
        Some(format!("{how}{lasted}: {}", cause.text))
    }

    /// Everything else that is known of what is waited for, one finding a line, the gravest first.
    pub(crate) fn others(&self) -> Vec<String> {
        let cause = self.cause();
        let reports = self.steps().into_iter().map(|step| self.report(step));
        let lines = |report: WaitReport| {
            let left_out = (report.more > 0).then(|| format!("and {} more", report.more));
            let findings: Vec<Finding> =
                report.findings.iter().filter(|one| !is_in_table(one, &report.rollouts)).cloned().collect();
            let others = findings.into_iter().filter(|finding| Some(finding) != cause.as_ref());
            others.map(|finding| line(&finding, self.now)).chain(left_out).collect::<Vec<_>>()
        };
        reports.flat_map(lines).collect()
    }

    /// The pools that roll out.
    pub(crate) fn rollouts(&self) -> Vec<PoolRollout> {
        self.steps().into_iter().flat_map(|step| self.report(step).rollouts).collect()
    }

    /// For how long a step has reported nothing new, if that is worth a remark.
    pub(crate) fn quiet_for(&self, step: &StepView) -> Option<Duration> {
        let quiet = self.now.since(self.progress_of(step)?.at);
        (quiet >= QUIET).then_some(quiet)
    }

    /// What the plan expects of a step; nothing of one that takes a moment.
    fn expected(&self, step: &StepView) -> Option<&'a PlannedStep> {
        self.planned.iter().find(|planned| matches_planned(planned, &step.summary)).filter(|planned| planned.p50_seconds > SHORT)
    }

    /// By how much a step is late.
    pub(crate) fn overdue(&self, step: &StepView) -> Option<Duration> {
        let expected = Duration::from_secs(self.expected(step)?.p50_seconds);
        let late = self.now.since(step.started_at).saturating_sub(expected);
        (late > TOLERANCE.max(expected / 4)).then_some(late)
    }

    /// How long a step has taken, against its plan: `6 min of about 1 h 21 min`, `2 h, overdue by 39 min`.
    pub(crate) fn pace(&self, step: &StepView) -> String {
        if let StepKind::Timer { due_at } = step.kind {
            let left = due_at.since(self.now);
            return if left.is_zero() { "due".to_owned() } else { format!("in {}", rough(left)) };
        }
        let elapsed = rough(self.now.since(step.started_at));
        match (self.overdue(step), self.expected(step)) {
            (Some(late), _) => format!("{elapsed}, overdue by {}", rough(late)),
            (None, Some(planned)) => format!("{elapsed} of about {}", rough(Duration::from_secs(planned.p50_seconds))),
            (None, None) => elapsed,
        }
    }

    /// The planned steps behind the last one that has started.
    pub(crate) fn ahead(&self) -> &'a [PlannedStep] {
        let mut rest = self.planned;
        for step in &self.view.steps {
            if let Some(at) = rest.iter().position(|planned| matches_planned(planned, &step.summary)) {
                rest = &rest[at + 1..];
            }
        }
        rest
    }

    /// When the run is done.
    pub(crate) fn time_remaining(&self) -> TimeRemaining {
        if self.planned.is_empty() || self.view.status().is_end() {
            return TimeRemaining::Unknown;
        }
        if let Some(late) = self.steps().into_iter().filter_map(|step| self.overdue(step)).max() {
            return TimeRemaining::Overdue(late);
        }
        // Until the problem is solved, nothing tells when the run is done.
        if self.cause().is_some_and(|cause| cause.severity == Severity::Problem) {
            return TimeRemaining::Unknown;
        }
        let expected = |step: &StepView| Duration::from_secs(self.expected(step).map_or(0, |planned| planned.p50_seconds));
        let under_way = self.steps().into_iter().map(|step| expected(step).saturating_sub(self.now.since(step.started_at)));
        let ahead = self.ahead().iter().map(|planned| Duration::from_secs(planned.p50_seconds));
        TimeRemaining::Left(under_way.sum::<Duration>() + ahead.sum::<Duration>())
    }

    /// Why the run needs a person now, in words that stay the same while it does: a gate, a parked run, a lasting problem, or a step that
    /// takes longer than nine of ten do.
    pub(crate) fn needs_person(&self) -> Option<String> {
        let state = &self.view.state;
        if state.ended.is_some() || state.paused.is_some() {
            return None;
        }
        if let Some(why) = &state.parked {
            return Some(format!("parked: {}", crate::render::logbook::park_reason(why)));
        }
        if let Some(gate) = self.view.open_gates().next() {
            return Some(format!("waiting for approval at gate {}", gate.name));
        }
        self.trouble().map(|(_, why)| why)
    }

    /// The step that does not go on by itself, and why.
    pub(crate) fn trouble(&self) -> Option<(&'a StepView, String)> {
        let lasting = |finding: &Finding| {
            finding.severity == Severity::Problem && finding.since.is_some_and(|since| self.now.since(since) >= LASTING)
        };
        let stuck = |step: &'a StepView| Some((step, self.report(step).findings.into_iter().find(lasting)?));
        if let Some((step, finding)) = self.steps().into_iter().find_map(stuck) {
            return Some((step, format!("stuck: {}", finding.text)));
        }
        let is_late = |step: &&StepView| {
            let longest = self.expected(step).map(|planned| Duration::from_secs(planned.p90_seconds));
            longest.is_some_and(|longest| self.now.since(step.started_at) > longest)
        };
        let late = self.steps().into_iter().find(is_late)?;
        Some((late, format!("taking longer than its P90 estimate: {}", late.summary)))
    }
}

/// Whether a person needs to see what is waited for: an override of a window is only listened for.
pub(crate) fn is_shown(step: &StepView) -> bool {
    !matches!(&step.kind, StepKind::Signal { name } if name == WINDOW_SIGNAL)
}

/// Whether a step only watches deadlines, which holds nothing up.
fn is_watch(step: &StepView) -> bool {
    match &step.kind {
        StepKind::Activity { name, .. } => name == ReadDeadlines::NAME.as_str(),
        StepKind::Timer { .. } => step.summary.contains("deadline"),
        StepKind::Signal { .. } | StepKind::Gate { .. } => false,
    }
}

/// What a person acknowledges before a later hop is known only once the hop before is done.
const ACKNOWLEDGE: &str = "acknowledge ";

/// Whether a planned step is the step of a run: a plan is made by the workflow itself, so the words are the same.
pub(crate) fn matches_planned(planned: &PlannedStep, started: &str) -> bool {
    let unknown_then = planned.summary.ends_with(UNKNOWN_UNTIL_HOP) && started.starts_with(ACKNOWLEDGE);
    planned.summary == started || unknown_then
}

/// What was reported, as it is or read off the text: an older worker, and most activities, report only that.
pub(crate) fn report(progress: &Progress) -> WaitReport {
    let details: Option<WaitReport> = progress.details.as_ref().and_then(|details| details.to().ok());
    let lines = || progress.text.lines().map(|line| line.trim().trim_end_matches(';')).filter(|line| !line.is_empty());
    details
        .filter(|report| !report.findings.is_empty())
        .unwrap_or_else(|| WaitReport { findings: lines().map(finding).collect(), ..WaitReport::default() })
}

/// The marks of findings in a text.
const MARKS: [(Severity, &str); 3] = [(Severity::Problem, "!! "), (Severity::Slow, "slow: "), (Severity::Note, "note: ")];

fn finding(line: &str) -> Finding {
    let marked = MARKS.iter().find_map(|(severity, mark)| line.strip_prefix(mark).map(|text| (*severity, text)));
    let (severity, text) = marked.unwrap_or((Severity::Waiting, line));
    Finding { severity, text: text.to_owned(), since: None, look: None, remedy: None }
}

/// A finding with its mark: `!! node worker-0 does not drain: …`.
pub(crate) fn marked(finding: &Finding) -> String {
    let mark = MARKS.iter().find(|(severity, _)| *severity == finding.severity).map_or("", |(_, mark)| mark);
    format!("{mark}{}", finding.text)
}

/// A finding on a line: `!! node worker-0 does not drain: … (for 1 h 51 min)`.
pub(crate) fn line(finding: &Finding, now: Timestamp) -> String {
    let lasted = finding.since.map(|since| format!(" (for {})", rough(now.since(since)))).unwrap_or_default();
    format!("{}{lasted}", marked(finding))
}

/// Whether the table of nodes says the same.
pub(crate) fn is_in_table(finding: &Finding, rollouts: &[PoolRollout]) -> bool {
    let text = &finding.text;
    let of_nodes =
        ["node ", "pool "].iter().any(|subject| text.starts_with(subject)) || text.contains(" nodes wait for their turn");
    finding.severity == Severity::Waiting && !rollouts.is_empty() && of_nodes
}

/// A duration as far as it matters: seconds only below two minutes.
pub(crate) fn rough(length: Duration) -> String {
    let seconds = length.as_secs();
    format::duration(Duration::from_secs(if seconds < 120 { seconds } else { seconds - seconds % 60 }))
}

#[cfg(test)]
mod tests {
    use windlass_engine::{CommandId, Json, RunId};

    use super::*;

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
        let found = report(&progress("!! node a does not drain;\nslow: operator dns is degraded;\npool worker is moving", None));
        let seen: Vec<(Severity, &str)> = found.findings.iter().map(|one| (one.severity, one.text.as_str())).collect();
        let expect = [
            (Severity::Problem, "node a does not drain"),
            (Severity::Slow, "operator dns is degraded"),
            (Severity::Waiting, "pool worker is moving"),
        ];
        assert_eq!(seen, expect);
        // An activity that reports words alone has empty details.
        assert_eq!(report(&progress("reading", Some(&WaitReport::default()))).findings[0].text, "reading");
        assert_eq!(report(&progress("words", Some(&found))), found);
    }

    #[test]
    fn durations_lose_their_seconds_when_they_no_longer_matter() {
        let check = |seconds: u64, expect: &str| assert_eq!(rough(Duration::from_secs(seconds)), expect);
        check(45, "45 s");
        check(119, "1 min 59 s");
        check(125, "2 min");
        check(6671, "1 h 51 min");
    }
}
