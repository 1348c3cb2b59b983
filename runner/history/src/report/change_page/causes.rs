//! Why a night went otherwise than planned.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_engine::{Event, Timestamp};
use windlass_workflows::Plan;

use super::actual::FoldedRun;
use super::nights::{PageNight, Stretch};
use crate::report::cause::{matches_planned, released_summary, rough};
use crate::report::format::{count, one_line};
use crate::report::logbook::{HistoryLine, LogFilter, Logbook};
use crate::report::rows::key_steps::without_digest;
use crate::report::rows::row::LONG;
use crate::report::setbacks::Setback;

/// A step that is later than this explains a part of a long night.
const SLOW: Duration = Duration::from_mins(5);

/// `history --failures` has the rest.
const SHOWN: usize = 8;

/// An operator's message has its cause first, and then hashes and counts.
const OPERATOR_MESSAGE: usize = 200;

/// How one night differed from its plan, and why.
pub(super) struct NightDeviation {
    /// `Night 2 ended 40 min later than planned.`
    pub(super) verdict: String,
    pub(super) causes: Vec<String>,
}

/// A setback belongs to the first night that was not over when it began.
pub(super) fn deviations(
    plan: &Plan,
    run: &FoldedRun<'_>,
    nights: &[PageNight],
) -> Vec<NightDeviation> {
    let mut setbacks = setbacks(run).into_iter().peekable();
    let mut all = Vec::new();
    for (number, night) in (1..).zip(nights) {
        let ended = night.actual.as_ref().map(|it| it.ends.plus(LONG));
        let over = ended.max(night.window.map(|it| it.ends));
        let is_own = |(at, _): &(Timestamp, String)| number == nights.len() || Some(*at) <= over;
        let mut causes = night.actual.as_ref().map_or_default(|it| slow_work(plan, run, it));
        causes.extend(std::iter::from_fn(|| setbacks.next_if(is_own)).map(|(_, text)| text));
        if causes.len() > SHOWN {
            let more = causes.split_off(SHOWN - 1).len();
            let id = run.view.state.run;
            causes.push(format!("{more} more: `windlass history {id:#} --failures`"));
        }
        let verdict = verdict(night, run.view.state.last_at);
        if verdict.is_some() || !causes.is_empty() {
            let verdict = verdict.unwrap_or_else(|| "had delays".to_owned());
            let verdict = format!("Night {number} {verdict}.");
            all.push(NightDeviation { verdict, causes });
        }
    }
    all
}

fn verdict(night: &PageNight, last_at: Timestamp) -> Option<String> {
    let Some(actual) = &night.actual else {
        let has_passed = night.window.is_some_and(|it| it.ends < last_at);
        return has_passed.then(|| "was not used".to_owned());
    };
    let mut parts = Vec::new();
    match (&night.planned, night.window) {
        (Some(planned), _) => {
            for (verb, late) in [
                ("began", actual.begins.since(planned.begins)),
                ("ended", actual.ends.since(planned.ends)),
            ] {
                if late >= LONG {
                    parts.push(format!("{verb} {} later than planned", rough(late)));
                }
            }
        }
        (None, Some(_)) => parts.push("was not in the plan".to_owned()),
        (None, None) => parts.push("was outside the windows".to_owned()),
    }
    let over = night.window.map(|it| actual.ends.since(it.ends));
    if let Some(over) = over.filter(|over| over.as_secs() >= 60) {
        parts.push(format!("went on for {} after the close", rough(over)));
    }
    (!parts.is_empty()).then(|| parts.join(", and "))
}

/// The steps and the pools that took longer than the plan had allowed for them.
fn slow_work(plan: &Plan, run: &FoldedRun<'_>, stretch: &Stretch) -> Vec<String> {
    let mut lines = Vec::new();
    let mut compare = |what: String, took: Duration, planned_seconds: u64| {
        let planned = Duration::from_secs(planned_seconds);
        if took >= planned + SLOW {
            let [took, planned] = [took, planned].map(rough);
            lines.push(format!("{what} took {took}; the plan had {planned}"));
        }
    };
    for work in run.work.iter().filter(|it| stretch.has(it.row.started_at)) {
        let summary = released_summary(work.step);
        let mut steps = plan.steps.iter().filter(|_| !work.row.is_rounds);
        if let Some(step) = steps.find(|step| matches_planned(step, &summary)) {
            let what = format!("the step \"{}\"", without_digest(&step.summary));
            compare(what, work.row.took(), step.p50_seconds);
        }
    }
    for (pool, mut nodes) in run.nodes_in(stretch) {
        // A reboot without a drain is no part of the rounds.
        nodes.retain(|node| node.started.is_some());
        let mut rounds = plan.steps.iter().filter(|step| step.is_in_rounds());
        let times = || nodes.iter().flat_map(|it| it.moments()).map(|it| it.at);
        if let Some(rounds) = rounds.find(|step| step.pool.as_deref() == Some(pool))
            && let Some((first, last)) = times().min().zip(times().max())
        {
            let seen = run.cluster.nodes.iter().filter(|it| it.pool.as_deref() == Some(pool));
            let seen: BTreeSet<&String> = seen.map(|it| &it.node).collect();
            let size = plan.nodes.get(pool).map_or(0, Vec::len).max(seen.len());
            let share = rounds.p50_seconds * nodes.len() as u64 / size as u64;
            let what = format!("{} of pool {pool}", count(nodes.len(), "node"));
            compare(what, last.since(first), share);
        }
    }
    lines
}

/// Hold-ups, waits for people, and steps that have failed for good, in the order of time.
fn setbacks(run: &FoldedRun<'_>) -> Vec<(Timestamp, String)> {
    let all = Setback::all(run.records, &run.cluster);
    let mut all: Vec<_> = all.iter().map(|it| (it.at, words(it))).collect();
    let mut logbook = Logbook::plain();
    for record in run.records {
        let is_halt =
            matches!(record.event, Event::RunParked { .. } | Event::ActivityFailed { .. });
        let line = logbook.line(record).filter(|_| is_halt);
        let is_failure = |line: &HistoryLine<'_>| LogFilter::Failures.keeps(line);
        all.extend(line.filter(is_failure).map(|line| (record.at, line.text)));
    }
    all.sort_by_key(|(at, _)| *at);
    all
}

fn words(one: &Setback) -> String {
    // A wait may name its length already, as the time that it has cost of a window.
    let took = one.took.map(rough).filter(|it| !one.what.ends_with(it));
    let took = took.map_or_default(|it| format!(" ({it})"));
    let width = if one.kind == "operator" { OPERATOR_MESSAGE } else { usize::MAX };
    let lines: Vec<String> = one.what.lines().map(|it| one_line(it, width)).collect();
    let what = lines.join("; ");
    match one.kind {
        "step" => format!("{what}{took}"),
        "run" => format!("the run {what}{took}"),
        kind => format!("{kind} {}{took} {what}", one.name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_message_of_an_operator_is_cut() {
        for (kind, is_cut) in [("operator", true), ("node", false)] {
            let text = words(&Setback {
                at: Timestamp::default(),
                until: None,
                kind,
                name: "a".to_owned(),
                what: format!("is degraded: {}\nwaits", "f".repeat(400)),
                took: Some(Duration::from_mins(37)),
            });
            assert!(text.starts_with(&format!("{kind} a (37 min) is degraded: f")));
            assert_eq!(text.ends_with("…; waits"), is_cut, "{text}");
        }
    }
}
