//! Where a run's idle time went: to a timer, a gate or a signal, or to the lack of a runner.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_engine::{CommandId, Event, Record, Timestamp};

use super::row::LONG;
use crate::report::cause::{is_shown, is_watch};
use crate::run::recheck::is_poll;
use crate::run::recorded::author;

/// The long waits of a history.
#[derive(Default)]
pub(crate) struct Waits {
    /// How long the run did nothing but wait for each step.
    steps: BTreeMap<CommandId, Duration>,
    /// By the event with which a runner took over. No history says when a runner died, so this
    /// counts from its last event.
    runners: BTreeMap<u64, Duration>,
}

impl Waits {
    pub(crate) fn of(records: &[Record]) -> Self {
        let mut waits = Self::default();
        let Some(mut view) = records.first().and_then(RunView::begin) else {
            return waits;
        };
        let mut unattended = Duration::ZERO;
        for (last, record) in records.iter().zip(&records[1..]) {
            let mut ready_at = last.at;
            if let Some(step) = awaited(&view) {
                ready_at = due_at(step).unwrap_or(record.at);
                ready_at = ready_at.min(record.at).max(last.at);
                *waits.steps.entry(step.command).or_default() += ready_at.since(last.at);
            }
            if !view.state.is_suspended() {
                unattended += record.at.since(ready_at);
            }
            if matches!(record.event, Event::RunResumed { .. }) {
                waits.runners.insert(record.seq, unattended);
            }
            if author(&record.event).is_none() {
                unattended = Duration::ZERO;
            }
            view.apply(record);
        }
        waits.steps.retain(|_, waited| *waited >= LONG);
        waits.runners.retain(|_, waited| *waited >= LONG);
        waits
    }

    /// For an event that starts a step, or resumes the run.
    pub(crate) fn at(&self, record: &Record) -> Option<Duration> {
        let of_step = record.event.asked().and_then(|step| self.steps.get(&step));
        of_step.or(self.runners.get(&record.seq)).copied()
    }
}

/// What holds the run up, unless it is at work. Timers also run beside a gate, or an inner wait.
fn awaited(view: &RunView) -> Option<&StepView> {
    let open = || view.current().filter(|it| is_shown(it) && !is_watch(it) && !is_poll(it));
    if open().any(|step| matches!(step.kind, StepKind::Activity { .. })) {
        return None;
    }
    open().max_by_key(|step| (matches!(step.kind, StepKind::Gate { .. }), step.command))
}

fn due_at(step: &StepView) -> Option<Timestamp> {
    match step.kind {
        StepKind::Timer { due_at } => Some(due_at),
        StepKind::Activity { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::report::scene::{done, records, step};
    use crate::report::test_events::{approved, gate, resumed, timer};

    /// Each event that has a wait, with its minutes. The start is event 1, at minute 0.
    fn waits(events: &[Value]) -> Vec<(u64, u64)> {
        let records = records("w", &json!({}), events);
        let waits = Waits::of(&records);
        let minutes = |it: &Record| Some((it.seq, waits.at(it)?.as_secs() / 60));
        records.iter().filter_map(minutes).collect()
    }

    #[test]
    fn idle_time_goes_to_its_cause() {
        let work = |command| step(command, "work", &json!({}));
        let note = || json!({"NoteAdded": {"by": "ben", "text": "a note"}});
        let fired = json!({"TimerFired": {"command": 0}});
        let paused = json!({"RunPaused": {"by": "ben", "reason": "why"}});
        let unpaused = json!({"RunUnpaused": {"by": "ben"}});
        let window = |minute| timer(0, "the window", minute);
        let deadline = timer(0, "the next deadline check", 900);
        for (events, expected) in [
            (vec![window(30), note(), fired], vec![(2, 20)]),
            (vec![gate(0, "go"), note(), approved("go")], vec![(2, 20)]),
            // A timer beside work holds nothing up.
            (vec![work(1), window(90), done(1, &json!({}))], vec![]),
            (vec![deadline, note(), note()], vec![]),
            (vec![work(0), note(), resumed()], vec![(4, 20)]),
            // No runner is missed before the timer is due, or under a pause.
            (vec![window(90), note(), resumed()], vec![(2, 20)]),
            (vec![window(20), note(), resumed()], vec![(2, 10), (4, 10)]),
            (vec![work(0), paused, unpaused, resumed()], vec![(5, 20)]),
        ] {
            assert_eq!(waits(&events), expected, "{events:?}");
        }
    }
}
