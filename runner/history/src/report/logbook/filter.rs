//! Chooses the lines of a logbook: those of one kind, or of one step.

use windlass_engine::{CommandId, Event};

use super::{HistoryLine, Tone};
use crate::run::recorded::{author, is_windlass};
use crate::run::told::Told;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogFilter {
    /// Failed attempts, and all else that went wrong.
    Failures,
    /// What people did: starts, answers, stops, takeovers, overrides and notes.
    People,
}

impl LogFilter {
    pub fn keeps(self, line: &HistoryLine<'_>) -> bool {
        let (event, tone) = (&line.record.event, line.tone);
        match self {
            Self::Failures => tone == Tone::Bad,
            Self::People => {
                // The runner reports the stops that people have put on the cluster.
                let is_persons = |by| !is_windlass(by) || Told::of(event).is_some();
                tone == Tone::Person && author(event).is_some_and(is_persons)
            }
        }
    }
}

/// The step that this event names.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others name no step")]
pub fn step_of(event: &Event) -> Option<CommandId> {
    match event {
        Event::ActivityScheduled { command, .. }
        | Event::ActivityStarted { command, .. }
        | Event::ActivityCompleted { command, .. }
        | Event::ActivityRetryScheduled { command, .. }
        | Event::ActivityFailed { command, .. }
        | Event::ActivityInDoubt { command, .. }
        | Event::ActivityProbed { command, .. }
        | Event::TimerStarted { command, .. }
        | Event::TimerFired { command }
        | Event::SignalAwaited { command, .. }
        | Event::GateOpened { command, .. }
        | Event::RetryRequested { command, .. }
        | Event::StepSkipped { command, .. }
        | Event::StepMarkedDone { command, .. }
        | Event::TimeoutChanged { command, .. }
        | Event::CommandCancelled { target: command, .. } => Some(*command),
        Event::RunParked { why } => why.command(),
        _ => None,
    }
}

/// The step that this event ends.
pub(crate) fn ended_step(event: &Event) -> Option<CommandId> {
    let (Event::ActivityCompleted { command, .. }
    | Event::ActivityFailed { command, .. }
    | Event::StepSkipped { command, .. }
    | Event::StepMarkedDone { command, .. }
    | Event::TimerFired { command }
    | Event::CommandCancelled { target: command, .. }) = event
    else {
        return None;
    };
    Some(*command)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_workflows::WINDOW_SIGNAL;
    use windlass_workflows::stops::STOPS_SIGNAL;

    use super::LogFilter::{Failures, People};
    use crate::report::logbook::Logbook;
    use crate::report::scene::{records, step};
    use crate::report::test_events::{gate, retry};

    #[test]
    fn each_filter_keeps_its_own_lines() {
        let signal = |name: &str, by: &str, payload: Value| {
            let fields = json!({"signal": name, "by": by, "payload": payload});
            json!({"SignalReceived": fields})
        };
        let note = |by: &str| json!({"NoteAdded": {"by": by, "text": "a note"}});
        let pause = |by: &str| json!({"RunPaused": {"by": by, "reason": "why"}});
        let adopted = json!({"RunAdopted": {"from": "a", "host": "b", "by": "ben"}});
        let freezes = json!({"lease": "l", "freezes": [{"by": "ben", "reason": "sale"}]});
        for (event, expected) in [
            (step(0, "read", &json!({})), None),
            (retry(0, 1, "busy", 11), Some(Failures)),
            (gate(0, "go"), None),
            (note("ben"), Some(People)),
            (note("windlass"), None),
            (pause("ben"), Some(People)),
            (pause("windlass repair"), None),
            (adopted, Some(People)),
            (signal(WINDOW_SIGNAL, "ben", json!({})), Some(People)),
            (signal(STOPS_SIGNAL, "windlass", freezes), Some(People)),
        ] {
            let record = records("w", &json!({}), &[event]).pop().unwrap();
            let line = Logbook::plain().line(&record).unwrap();
            let mut filters = [Failures, People].into_iter();
            let found = filters.find(|it| it.keeps(&line));
            assert_eq!(found, expected, "{}", line.text);
        }
    }
}
