//! A history for one screen: decisions, disruptions, and all that did not go as planned.

use std::collections::{BTreeMap, BTreeSet};

use windlass_engine::view::{RunView, StepState};
use windlass_engine::{ActivityError, CommandId, Event, Record, Timestamp};

use super::key_steps::key_steps;
use super::lines::FoldedHistory;
use super::row::{LONG, Row};
use crate::report::cause::rough;
use crate::report::format;
use crate::report::logbook::{HistoryLine, Logbook, Tone, because};
use crate::run::plan_signal::plan_in;

/// A history of up to this many lines is shown whole.
const SCREEN: usize = 24;

/// The lines without the routine ones, and the sentence that says how many those are.
pub fn short_history<'a>(
    logbook: &mut Logbook,
    records: &'a [Record],
) -> (Vec<HistoryLine<'a>>, Option<String>) {
    let Some(history) = FoldedHistory::of(records) else {
        return (Vec::new(), None);
    };
    let mut lines = history.lines(logbook);
    if lines.iter().flat_map(|it| it.text.lines()).count() <= SCREEN {
        return (lines, None);
    }
    let mut filter = LineFilter::of(&history);
    let before = lines.len();
    lines.retain_mut(|line| filter.keep(line));
    let groups = lines.chunk_by(is_repeat);
    let lines: Vec<_> = groups.filter_map(|group| filter.merged(group)).collect();
    let folded = before - lines.len();
    let retries = match filter.short_retries.len() {
        0 => String::new(),
        1 => " and a short retry".to_owned(),
        count => format!(" and {count} short retries"),
    };
    let note = format!(
        "{} folded: routine steps{retries}; -v shows all, --step N opens step #N",
        format::count(folded, "line")
    );
    (lines, (folded > 0).then_some(note))
}

/// The failed attempts, by their events, of each step that got over them within minutes.
fn short_retries(view: &RunView, records: &[Record]) -> BTreeSet<u64> {
    let mut failures: BTreeMap<CommandId, Vec<(&Record, &ActivityError, Timestamp)>> =
        BTreeMap::new();
    for record in records {
        if let Event::ActivityRetryScheduled { command, error, due_at, .. } = &record.event {
            let of_step = failures.entry(*command).or_default();
            of_step.push((record, error, *due_at));
        }
    }
    failures.retain(|command, failures| {
        let is_over = view.step(*command).is_some_and(|step| {
            step.decided.is_none() && matches!(step.state, StepState::Done | StepState::GivenUp)
        });
        let first = failures[0].0.at;
        is_over
            && failures.iter().all(|(_, error, due_at)| {
                error.code != ActivityError::TIMED_OUT && due_at.since(first) < LONG
            })
    });
    let short = failures.into_values().flatten();
    short.map(|(record, ..)| record.seq).collect()
}

struct LineFilter<'h> {
    history: &'h FoldedHistory<'h>,
    key_steps: BTreeMap<CommandId, Row>,
    /// The plan's gates that were not rejected, until they open. Any other gate has news.
    routine_gates: BTreeSet<String>,
    short_retries: BTreeSet<u64>,
}

impl<'h> LineFilter<'h> {
    fn of(history: &'h FoldedHistory<'h>) -> Self {
        let FoldedHistory { records, view, .. } = history;
        let mut routine_gates = BTreeSet::new();
        for record in *records {
            if let Some(plan) = plan_in(&record.event) {
                routine_gates.extend(plan.gates());
            } else if let Event::GateRejected { gate, .. } = &record.event {
                routine_gates.remove(gate);
            }
        }
        let key_steps = key_steps(view, &history.rows).into_iter();
        Self {
            history,
            key_steps: key_steps.map(|row| (row.first_step(), row)).collect(),
            routine_gates,
            short_retries: short_retries(view, records),
        }
    }

    /// Whether the line stays. A kind of event that is not named here always does.
    fn keep(&mut self, line: &mut HistoryLine<'_>) -> bool {
        let event = &line.record.event;
        if self.short_retries.contains(&line.record.seq) {
            false
        } else if line.until.is_none() || line.tone == Tone::Bad {
            true
        } else if let Event::ActivityScheduled { command, .. } = event {
            self.keep_step(*command, line)
        } else if let Event::GateOpened { command, gate, .. } = event {
            let is_routine = self.routine_gates.remove(gate);
            let state = self.history.view.step(*command).map(|step| &step.state);
            if !is_routine || state != Some(&StepState::Done) {
                return true;
            }
            let Some(waited) = self.history.waits.at(line.record).map(rough) else {
                return false;
            };
            let gate = crate::run::recorded::gate_title(gate);
            line.text = format!("{command} wait for an answer at {gate} ({waited})");
            true
        } else if let Event::ChangeHeld { key, .. } = event {
            let pending = self.history.view.state.held.get(key);
            pending.is_some_and(|change| change.since <= line.record.at)
        } else if is_wait(line) {
            self.history.waits.at(line.record).is_some()
        } else {
            !matches!(event, Event::ChangeGivenBack { .. } | Event::ActivityStarted { .. })
        }
    }

    /// A wait is named after its first step, and has the time of all.
    fn merged<'a>(&self, group: &[HistoryLine<'a>]) -> Option<HistoryLine<'a>> {
        let first = group.first()?;
        if !is_wait(first) {
            return last_of(group);
        }
        let step = self.history.view.step(first.record.event.asked()?)?;
        let waits = group.iter().filter_map(|it| self.history.waits.at(it.record));
        let waited = rough(waits.sum());
        Some(HistoryLine {
            until: group.last()?.until,
            tone: Tone::Plain,
            text: format!("{} {} ({waited})", step.command, step.summary),
            ..*first
        })
    }

    fn keep_step(&self, command: CommandId, line: &mut HistoryLine<'_>) -> bool {
        let key = self.key_steps.get(&command);
        if line.tone != Tone::Good {
            return line.tone != Tone::Dim || key.is_some();
        }
        // Further lines say what held it up, or what a hook printed.
        let remarks = line.text.find('\n').map_or("", |at| &line.text[at..]);
        let Some(step) = key.filter(|step| step.steps.len() > 1 || remarks.is_empty()) else {
            return !remarks.is_empty();
        };
        let class = if step.is_irreversible { " [irreversible]" } else { "" };
        line.text = format!("{command} {}{class}{remarks}", step.describe());
        true
    }
}

/// A timer, or a wait for a signal, that has ended.
fn is_wait(line: &HistoryLine<'_>) -> bool {
    line.until.is_some()
        && matches!(line.record.event, Event::TimerStarted { .. } | Event::SignalAwaited { .. })
}

/// The same failure of one step, a renewed timer, or another gate of one approval in advance.
fn is_repeat(one: &HistoryLine<'_>, next: &HistoryLine<'_>) -> bool {
    let has_ended = next.until.is_some();
    let one = one.record;
    let next = next.record;
    match (&one.event, &next.event) {
        (Event::TimerStarted { why, .. }, Event::TimerStarted { why: next_why, .. }) => {
            has_ended && why == next_why
        }
        (
            Event::ActivityRetryScheduled { command, error, .. },
            Event::ActivityRetryScheduled { command: next_command, error: next_error, .. },
        ) => command == next_command && error.message == next_error.message,
        (
            Event::GateApproved { in_advance: true, by, reason, .. },
            Event::GateApproved { in_advance: true, by: next_by, reason: next_reason, .. },
        ) => by == next_by && reason == next_reason && next.at.since(one.at).as_secs() == 0,
        _ => false,
    }
}

/// The last line stands for its repeats. That of a failure has the number of the attempt.
fn last_of<'a>(group: &[HistoryLine<'a>]) -> Option<HistoryLine<'a>> {
    let last = group.last()?;
    let gates: Vec<&str> = group.iter().filter_map(approved_gate).collect();
    let text = if let Event::GateApproved { by, reason, .. } = &last.record.event
        && gates.len() > 1
    {
        let (gates, reason) = (gates.join(", "), because(reason.as_ref()));
        format!("{by} approved gates {gates} in advance{reason}")
    } else {
        last.text.clone()
    };
    Some(HistoryLine { text, ..*last })
}

fn approved_gate<'a>(line: &HistoryLine<'a>) -> Option<&'a str> {
    let Event::GateApproved { gate, .. } = &line.record.event else {
        return None;
    };
    Some(gate)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_workflows::Plan;

    use super::*;
    use crate::report::rows::lines::step_lines;
    use crate::report::scene::{self, done, planned, step};
    use crate::report::test_events::{approved, gate, resumed, retry, timer};

    /// The lines that stay of these events, which begin at minute 10, and the last sentence.
    fn short(events: &[Value]) -> String {
        let routine = (100..130).map(|command| {
            json!({"ChangeGivenBack":
            {"command": command, "key": "k"}})
        });
        let events: Vec<Value> = events.iter().cloned().chain(routine).collect();
        let records = scene::records("w", &json!({}), &events);
        let (lines, folded) = short_history(&mut Logbook::plain(), &records);
        let lines = lines.into_iter().skip(1).map(|line| line.text);
        lines.chain([folded.unwrap()]).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn each_long_gap_has_a_line_with_its_cause() {
        let fired = |command: u32| json!({"TimerFired": {"command": command}});
        let plan = Plan { steps: vec![planned("gate go", 0)], ..Plan::default() };
        let freeze = "the freeze by ben (sale) to be lifted";
        let text = short(&[
            json!({"SignalReceived": {"signal": "plan", "by": "ana", "payload": plan}}),
            timer(0, "the window to reboot", 30),
            fired(0),
            gate(1, "go"),
            approved("go"),
            timer(2, freeze, 70),
            fired(2),
            timer(3, freeze, 1500),
            json!({"CommandCancelled": {"command": 4, "target": 3}}),
            resumed(),
        ]);
        let expected = "\n#0 wait for the window to reboot (10 min)\n\
            #1 wait for an answer at gate go (10 min)\n\
            ben approved gate go\n\
            #2 wait for the freeze by ben (sale) to be lifted (20 min)\n\
            running on bastion, pid 7, after waiting up to 10 min for a runner\n";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn only_retries_that_soon_succeeded_are_folded() {
        let mut timed_out = retry(0, 1, "the cause", 21);
        timed_out["ActivityRetryScheduled"]["error"]["code"] = json!(ActivityError::TIMED_OUT);
        let error = json!({"kind": "permanent", "code": "c", "message": "no"});
        let failed = json!({"ActivityFailed": {"command": 0, "attempt": 2, "error": error}});
        let succeeded = || Some(done(0, &json!({})));
        for (failure, end, is_folded) in [
            (retry(0, 1, "the cause", 21), succeeded(), true),
            (retry(0, 1, "the cause", 30), succeeded(), false),
            (timed_out, succeeded(), false),
            (retry(0, 1, "the cause", 21), Some(failed), false),
            (retry(0, 1, "the cause", 21), None, false),
        ] {
            let mut events = vec![step(0, "read", &json!({})), failure];
            events.extend(end);
            let text = short(&events);
            assert_eq!(text.contains("the cause"), !is_folded, "{text}");
            assert_eq!(text.contains("and a short retry"), is_folded, "{text}");
        }
    }

    #[test]
    fn the_starter_of_an_embedded_run_is_a_name() {
        let mut records = scene::records("w", &json!({}), &[]);
        if let Event::RunStarted { by, .. } = &mut records[0].event {
            *by = json!({"by": "reboots", "key": "tonight"}).to_string();
        }
        let lines = step_lines(&mut Logbook::plain(), &records);
        assert_eq!(lines[0].text, "reboots started w on cluster c1");
        assert_eq!(RunView::fold(&records).unwrap().by, "reboots");
    }

    #[test]
    fn a_note_of_windlass_is_never_folded() {
        let text = short(&[json!({"NoteAdded": {"by": "windlass", "text": "paused a pool"}})]);
        assert!(text.starts_with("windlass noted: paused a pool\n30 lines"), "{text}");
    }
}
