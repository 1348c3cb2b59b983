//! A history for one screen: decisions, disruptions, and all that did not go as planned.

use std::collections::{BTreeMap, BTreeSet};

use windlass_engine::view::{RunView, StepState};
use windlass_engine::{CommandId, Event, Record};

use crate::plan_in;
use crate::report::format;
use crate::report::key_steps::KeyStep;
use crate::report::logbook::Tone;
use crate::report::step_lines::StepLine;

/// A history of up to this many lines is shown whole.
const SCREEN: usize = 24;

/// Folds the routine lines, and returns the sentence that says so.
pub fn shorten(lines: &mut Vec<StepLine<'_>>, records: &[Record]) -> Option<String> {
    if lines.iter().flat_map(|it| it.text.lines()).count() <= SCREEN {
        return None;
    }
    let mut filter = LineFilter::of(records)?;
    let before = lines.len();
    lines.retain_mut(|line| filter.keep(line));
    let groups = lines.chunk_by(|one, next| is_repeat(one.record, next.record));
    *lines = groups.filter_map(merged).collect();
    let folded = before - lines.len();
    (folded > 0).then(|| {
        format!(
            "{} folded: checks, waits, routine changes, repeats and approved gates' texts; -v shows all",
            format::count(folded, "line")
        )
    })
}

struct LineFilter {
    view: RunView,
    key_steps: BTreeMap<CommandId, KeyStep>,
    /// The plan's gates that were not rejected, until they open. Any other gate has news.
    routine_gates: BTreeSet<String>,
}

impl LineFilter {
    fn of(records: &[Record]) -> Option<Self> {
        let view = RunView::fold(records)?;
        let mut routine_gates = BTreeSet::new();
        for record in records {
            if let Some(plan) = plan_in(&record.event) {
                routine_gates.extend(plan.gates());
            } else if let Event::GateRejected { gate, .. } = &record.event {
                routine_gates.remove(gate);
            }
        }
        let key_steps = KeyStep::all(&view, records).into_iter();
        Some(Self {
            key_steps: key_steps.map(|step| (step.command, step)).collect(),
            view,
            routine_gates,
        })
    }

    /// Whether the line stays. A kind of event that is not named here always does.
    fn keep(&mut self, line: &mut StepLine<'_>) -> bool {
        let event = &line.record.event;
        if line.until.is_none() || line.tone == Tone::Bad {
            true
        } else if let Event::ActivityScheduled { command, .. } = event {
            self.keep_step(*command, line)
        } else if let Event::GateOpened { command, gate, .. } = event {
            let is_routine = self.routine_gates.remove(gate);
            let state = self.view.step(*command).map(|step| &step.state);
            !is_routine || state != Some(&StepState::Done)
        } else if let Event::ChangeHeld { key, .. } = event {
            let pending = self.view.state.held.get(key);
            pending.is_some_and(|change| change.since <= line.record.at)
        } else {
            !matches!(
                event,
                Event::ChangeGivenBack { .. }
                    | Event::TimerStarted { .. }
                    | Event::SignalAwaited { .. }
                    | Event::ActivityStarted { .. }
            )
        }
    }

    fn keep_step(&self, command: CommandId, line: &mut StepLine<'_>) -> bool {
        let key = self.key_steps.get(&command);
        if line.tone != Tone::Good {
            return line.tone != Tone::Dim || key.is_some();
        }
        // Further lines say what held it up, or what a hook printed.
        let remarks = line.text.find('\n').map_or("", |at| &line.text[at..]);
        let Some(step) = key.filter(|step| step.count > 1 || remarks.is_empty()) else {
            return !remarks.is_empty();
        };
        let class = if step.is_irreversible {
            " [irreversible]"
        } else {
            ""
        };
        line.text = format!("{command} {}{class}{remarks}", step.describe());
        true
    }
}

/// The same failure of one step, or another gate of one approval in advance.
fn is_repeat(one: &Record, next: &Record) -> bool {
    match (&one.event, &next.event) {
        (
            Event::ActivityRetryScheduled { command, error, .. },
            Event::ActivityRetryScheduled {
                command: next_command,
                error: next_error,
                ..
            },
        ) => command == next_command && error.message == next_error.message,
        (
            Event::GateApproved {
                in_advance: true,
                by,
                reason,
                ..
            },
            Event::GateApproved {
                in_advance: true,
                by: next_by,
                reason: next_reason,
                ..
            },
        ) => by == next_by && reason == next_reason && next.at.since(one.at).as_secs() == 0,
        _ => false,
    }
}

/// The last line stands for its repeats. That of a failure has the number of the attempt.
fn merged<'a>(group: &[StepLine<'a>]) -> Option<StepLine<'a>> {
    let last = group.last()?;
    let gates: Vec<&str> = group.iter().filter_map(approved_gate).collect();
    let text = if let Event::GateApproved { by, reason, .. } = &last.record.event
        && gates.len() > 1
    {
        let reason = reason
            .as_ref()
            .map(|why| format!(": {why}"))
            .unwrap_or_default();
        format!(
            "{by} approved gates {} in advance{reason}",
            gates.join(", ")
        )
    } else {
        last.text.clone()
    };
    Some(StepLine { text, ..*last })
}

fn approved_gate<'a>(line: &StepLine<'a>) -> Option<&'a str> {
    let Event::GateApproved { gate, .. } = &line.record.event else {
        return None;
    };
    Some(gate)
}

#[cfg(test)]
mod tests {
    use windlass_engine::{Json, RunId, Timestamp};

    use super::*;

    #[test]
    fn a_note_of_windlass_is_never_folded() {
        let by = "windlass".to_owned();
        let started = Event::RunStarted {
            workflow: "cluster-update".to_owned(),
            revision: 1,
            build: String::new(),
            input: Json::of(&()).unwrap(),
            cluster: None,
            by: by.clone(),
        };
        let wait = |command| Event::SignalAwaited {
            command: CommandId(command),
            signal: "window".to_owned(),
            site: String::new(),
        };
        let text = "paused pool worker".to_owned();
        let mut events = vec![started, Event::NoteAdded { by, text }];
        events.extend((0..30).map(wait));
        let record = |(seq, event)| Record {
            global: seq,
            run: RunId::from_bytes([1; 16]),
            seq,
            at: Timestamp::from_micros(0),
            event,
        };
        let records: Vec<Record> = (1..).zip(events).map(record).collect();
        let line = |record| StepLine {
            record,
            until: Some(Timestamp::from_micros(0)),
            tone: Tone::Plain,
            text: "a line".to_owned(),
        };
        let mut lines = records.iter().map(line).collect();
        assert!(shorten(&mut lines, &records).is_some());
        let kept: Vec<u64> = lines.iter().map(|line| line.record.seq).collect();
        assert_eq!(kept, [1, 2]);
    }
}
