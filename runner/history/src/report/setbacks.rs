//! What went wrong although no step failed: hold-ups, lost windows, and reboots after a close.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::condition::recorded::delays_in;
use windlass_activities::recorder::ClusterChanges;
use windlass_activities::windows::{Calendar, MissedWindow};
use windlass_engine::view::{RunView, StepView};
use windlass_engine::{Event, Observation, Record, Timestamp};
use windlass_workflows::recorded::{is_freeze_timer, is_login_timer};

use crate::report::cause::rough;
use crate::report::cluster_history::{ClusterHistory, NodeUpdate};
use crate::report::rows::activities::activity_of;
use crate::report::rows::row::LONG;
use crate::report::rows::waits::Waits;
use crate::run::calendar::{calendar_in, calendar_standing};
use crate::run::plan_signal::plan_in;
use crate::run::recheck::blocked_for;
use crate::run::recorded::gate_title;

pub struct Setback {
    pub at: Timestamp,
    /// `None` while it lasts.
    pub until: Option<Timestamp>,
    /// `node`, `operator`, `step` or `run`.
    pub kind: &'static str,
    pub name: String,
    /// It follows the name. Unescaped.
    pub what: String,
    pub took: Option<Duration>,
}

impl Setback {
    /// In the order of time. `history` is that of the `records`.
    pub fn all(records: &[Record], history: &ClusterHistory) -> Vec<Self> {
        let Some(view) = RunView::fold(records) else {
            return Vec::new();
        };
        let first_calendar = calendar_in(&view.state.input.to_value());
        let calendar_at = |at: Timestamp| {
            let before = &records[..records.partition_point(|it| it.at <= at)];
            calendar_standing(before, first_calendar.clone()).accepted
        };
        let held = holds(history);
        let mut all = long_waits(records, &view, calendar_at);
        all.extend(view.steps.iter().filter_map(|step| in_step(step, &held)));
        all.extend(held);
        all.extend(standstills(records, &view, calendar_at));
        for node in &history.nodes {
            all.extend(late_reboot(node, view.state.started_at, calendar_at));
        }
        all.sort_by_key(|it| it.at);
        all
    }

    /// Whether this event alone shows one.
    pub fn is_in(event: &Event) -> bool {
        let changes =
            Observation::of(event).and_then(|it| it.read::<ClusterChanges>(ClusterChanges::KIND));
        changes.is_some_and(|it| !it.holds.is_empty())
            || matches!(event, Event::ActivityScheduled { activity, .. }
                if activity == MissedWindow::NAME.as_str())
    }

    fn of_run(record: &Record, what: String, until: Option<Timestamp>) -> Self {
        Self {
            at: record.at,
            until,
            kind: "run",
            name: format!("{:#}", record.run),
            what,
            took: None,
        }
    }

    fn of_step(step: &StepView, what: String, took: Option<Duration>) -> Self {
        Self {
            at: step.started_at,
            until: step.ended_at,
            kind: "step",
            name: step.command.to_string(),
            what,
            took,
        }
    }
}

impl fmt::Display for Setback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let took = self.took.map(|took| format!(" ({})", rough(took)));
        let took = took.unwrap_or_default();
        write!(f, "{} {}{took} {}", self.kind, self.name, self.what)
    }
}

fn holds(history: &ClusterHistory) -> Vec<Setback> {
    let mut all = Vec::new();
    for hop in &history.hops {
        all.extend(hop.operators.iter().map(|one| Setback {
            at: one.started.map_or(hop.started_at, |it| it.at),
            until: one.ended.map(|it| it.at).or(hop.completed_at),
            kind: "operator",
            name: one.operator.clone(),
            what: one.holds.join("\n"),
            took: one.took(),
        }));
    }
    for one in &history.nodes {
        all.extend(one.moments().next().map(|first| Setback {
            at: first.at,
            until: one.moments().last().filter(|_| one.is_done).map(|it| it.at),
            kind: "node",
            name: one.node.clone(),
            what: one.holds.join("\n"),
            took: one.took(),
        }));
    }
    all.retain(|it| !it.what.is_empty());
    all
}

/// A missed window, or the delays of a wait in which no node or operator was `held`.
fn in_step(step: &StepView, held: &[Setback]) -> Option<Setback> {
    if activity_of(step) == MissedWindow::NAME.as_str() {
        return Some(Setback::of_step(step, step.summary.clone(), None));
    }
    let end = step.ended_at?;
    let overlaps =
        |it: &Setback| it.at <= end && it.until.is_none_or(|until| until >= step.started_at);
    let output = step.output.as_ref()?.to_value();
    let delays: Vec<&str> = delays_in(output["evidence"].as_str()?).collect();
    (!delays.is_empty() && !held.iter().any(overlaps)).then(|| {
        let what = format!("{}\n{}", step.summary, delays.join("\n"));
        Setback::of_step(step, what, Some(end.since(step.started_at)))
    })
}

/// Those for a runner, at a gate that the plan did not have, or at the cost of a window.
fn long_waits(
    records: &[Record],
    view: &RunView,
    calendar_at: impl Fn(Timestamp) -> Option<Calendar>,
) -> Vec<Setback> {
    let waits = Waits::of(records);
    let mut planned = BTreeSet::<String>::new();
    let mut all = Vec::new();
    for record in records {
        let event = &record.event;
        if let Some(plan) = plan_in(event) {
            planned.extend(plan.gates());
        }
        let is_news = matches!(event, Event::GateOpened { gate, .. } if !planned.remove(gate));
        let step = event.asked().and_then(|it| view.step(it));
        if let Some(step) = step.filter(|it| is_news && !it.state.is_over())
            && let Event::GateOpened { gate, .. } = event
        {
            let what = format!("still waits for an answer at {}", gate_title(gate));
            all.push(Setback::of_step(step, what, None));
            continue;
        }
        let Some(waited) = waits.at(record) else {
            continue;
        };
        let Some(step) = step else {
            let what = format!("had no runner for up to {}", rough(waited));
            all.push(Setback::of_run(record, what, Some(record.at)));
            continue;
        };
        let what = if let Event::GateOpened { gate, .. } = event {
            format!("wait for an answer at {}", gate_title(gate))
        } else if let Event::TimerStarted { why: Some(why), .. } = event
            && (is_freeze_timer(why) || is_login_timer(&step.summary))
        {
            step.summary.clone()
        } else {
            continue;
        };
        let end = step.ended_at.unwrap_or(view.state.last_at);
        if let Some(cost) = cost(calendar_at(record.at), record.at, end, waited) {
            let what = what + &cost;
            all.push(Setback::of_step(step, what, Some(waited)));
        } else if is_news {
            all.push(Setback::of_step(step, what, Some(waited)));
        }
    }
    all
}

/// The pauses, and the waits for a preflight to pass, that cost a window.
fn standstills(
    records: &[Record],
    view: &RunView,
    calendar_at: impl Fn(Timestamp) -> Option<Calendar>,
) -> Vec<Setback> {
    let mut all: Vec<Setback> = Vec::new();
    for (index, record) in records.iter().enumerate() {
        let (what, until) = if let Event::RunPaused { by, reason } = &record.event {
            let mut later = records[index..].iter();
            let end = later.find(|it| matches!(it.event, Event::RunUnpaused { .. }));
            (format!("was paused by {by} ({reason})"), end.map(|it| it.at))
        } else if let Some(findings) = blocked_for(record, Duration::ZERO) {
            let step = record.event.asked().and_then(|it| view.step(it));
            (format!("was blocked ({findings})"), step.and_then(|it| it.ended_at))
        } else {
            continue;
        };
        let goes_on = |last: &&mut Setback| {
            last.what == what && last.until.is_none_or(|end| record.at.since(end) < LONG)
        };
        match all.last_mut().filter(goes_on) {
            Some(last) => last.until = until,
            None => all.push(Setback::of_run(record, what, until)),
        }
    }
    let with_cost = |mut one: Setback| {
        let end = one.until.unwrap_or(view.state.last_at);
        one.what += &cost(calendar_at(one.at), one.at, end, Duration::MAX)?;
        one.took = one.until.map(|end| end.since(one.at));
        Some(one)
    };
    all.into_iter().filter_map(with_cost).collect()
}

/// `, with a window open for 2 h`, unless that is little. The run was idle for `at_most` so long.
fn cost(
    calendar: Option<Calendar>,
    from: Timestamp,
    until: Timestamp,
    at_most: Duration,
) -> Option<String> {
    let calendar = calendar.filter(|it| !it.has_only_blackouts())?;
    let windows = calendar.windows_from(from).take_while(|it| it.begins < until);
    let lost = at_most.min(windows.map(|it| it.ends.min(until).since(it.begins.max(from))).sum());
    (lost >= LONG).then(|| format!(", with a window open for {}", rough(lost)))
}

fn late_reboot(
    node: &NodeUpdate,
    run_started_at: Timestamp,
    calendar_at: impl Fn(Timestamp) -> Option<Calendar>,
) -> Option<Setback> {
    let back = node.back.filter(|it| !it.is_seen && node.has_rebooted);
    let at = back.or(node.down).filter(|_| node.has_rebooted || !node.is_done)?.at;
    let calendar = calendar_at(at)?;
    let begun = calendar.windows_from(run_started_at).take_while(|it| it.begins <= at);
    let when = match begun.last() {
        Some(window) if at < window.ends => return None,
        Some(window) => format!("{} after the window closed", rough(at.since(window.ends))),
        None => "outside the windows".to_owned(),
    };
    let verb = if back.is_some() { "ended its reboot" } else { "went down" };
    Some(Setback {
        at,
        until: Some(at),
        kind: "node",
        name: node.node.clone(),
        what: format!("{verb} {when}"),
        took: None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_workflows::Plan;

    use super::*;
    use crate::report::cluster_history::Moment;
    use crate::report::scene::{minute, planned, records, step};
    use crate::report::test_events::{approved, gate};

    /// The window lasts from minute 40 to minute 60.
    fn lines(events: &[Value], nodes: Vec<NodeUpdate>) -> Vec<String> {
        let calendar = "{zone: UTC, slots: [{days: [thu], from: '00:40', until: '01:00'}]}";
        let input = json!({"windows": Calendar::parse(calendar).unwrap()});
        let history = ClusterHistory { nodes, ..ClusterHistory::default() };
        let all = Setback::all(&records("w", &input, events), &history);
        all.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_gate_is_a_setback_if_it_is_unplanned_or_costs_a_window() {
        let plan =
            Plan { steps: vec![planned("gate a", 0), planned("gate b", 0)], ..Plan::default() };
        let mut events =
            vec![json!({"SignalReceived": {"signal": "plan", "by": "ana", "payload": plan}})];
        for (command, name) in (0..).zip(["a", "b", "a"]) {
            events.extend([gate(command, name), approved(name)]);
        }
        events.push(step(3, "find-window-missed", &json!({})));
        let expected = [
            "step #1 (10 min) wait for an answer at gate b, with a window open for 10 min",
            "step #2 (10 min) wait for an answer at gate a",
            "step #3 find-window-missed",
        ];
        assert_eq!(lines(&events, Vec::new()), expected);
    }

    #[test]
    fn a_pause_in_a_window_and_an_open_gate_are_setbacks() {
        let pause = || json!({"RunPaused": {"by": "ben", "reason": "sale"}});
        let unpause = || json!({"RunUnpaused": {"by": "ben"}});
        let events = [pause(), unpause(), gate(0, "a"), pause(), unpause()];
        let expected = [
            "step #0 still waits for an answer at gate a",
            "run 01010101 (10 min) was paused by ben (sale), with a window open for 10 min",
        ];
        assert_eq!(lines(&events, Vec::new()), expected);
    }

    #[test]
    fn a_held_node_and_its_late_reboot_are_setbacks() {
        let at = |number| Some(Moment { at: minute(number), is_seen: false });
        let node = |name: &str, down, holds| NodeUpdate {
            node: name.to_owned(),
            started: at(41),
            down: at(down),
            back: at(down + 1),
            is_done: true,
            has_rebooted: true,
            holds,
            ..NodeUpdate::default()
        };
        let nodes =
            vec![node("a", 58, Vec::new()), node("b", 90, vec!["does not drain".to_owned()])];
        let expected = [
            "node b (50 min) does not drain",
            "node b ended its reboot 31 min after the window closed",
        ];
        assert_eq!(lines(&[], nodes), expected);
    }
}
