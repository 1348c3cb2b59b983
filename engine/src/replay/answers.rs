//! Answers that arrive while the workflow is ahead of its history.
//!
//! In a run that is suspended or has no worker, the workflow reacts to events, but its commands
//! are not recorded. So the history can show a wait that the workflow has dropped, and an answer,
//! which has only a name, closes that one.

use std::borrow::Cow;
use std::panic::Location;

use crate::event::{Event, Record};
use crate::replay::shared::{EarlyDecision, ReplayState, SlotWait};
use crate::replay::{CommandKind, CommandOutcome, WorkflowCommand};
use crate::state::{OpenCommand, OpenRun};

/// The patch that marks a run in which that has happened. Earlier builds gave a decision to the next
/// gate of its name, and left the wait that it had passed open.
const ONE_ANSWER_ONE_WAIT: &str = "engine/one-answer-one-wait";

impl ReplayState {
    /// Whether this decides a gate that `state` shows, and that the workflow no longer awaits.
    pub(super) fn is_stale(&self, state: &OpenRun, event: &Event) -> bool {
        let (Event::GateApproved { gate: name, .. } | Event::GateRejected { gate: name, .. }) =
            event
        else {
            return false;
        };
        let shown =
            state.first_open(|it| matches!(it, OpenCommand::Gate { gate, .. } if gate == name));
        shown.is_some_and(|id| !self.awaits(id))
    }

    pub(super) fn decide(&mut self, gate: &str, outcome: CommandOutcome, is_stale: bool) {
        if is_stale && self.minds_answers() {
            return;
        }
        self.note_answer();
        if let Some(id) = self.first_waiting(|it| matches!(it, SlotWait::Gate(n) if n == gate)) {
            self.answer(id, outcome);
        } else {
            let decision = EarlyDecision { outcome, is_stale };
            self.early_decisions.insert(gate.to_owned(), decision);
        }
    }

    pub(super) fn take_early_decision(&mut self, gate: &str) -> Option<CommandOutcome> {
        self.forget_if_stale(gate);
        Some(self.early_decisions.remove(gate)?.outcome)
    }

    pub(crate) fn is_approved_in_advance(&mut self, gate: &str) -> bool {
        self.forget_if_stale(gate);
        let decision = self.early_decisions.get(gate);
        decision.is_some_and(|it| matches!(it.outcome, CommandOutcome::Approved { .. }))
    }

    fn forget_if_stale(&mut self, gate: &str) {
        if self.early_decisions.get(gate).is_some_and(|it| it.is_stale) && self.minds_answers() {
            self.early_decisions.remove(gate);
        }
    }

    /// Call this when a signal or a decision arrives.
    pub(super) fn note_answer(&mut self) {
        self.was_answered_ahead = self.was_answered_ahead || self.asked.iter().any(changes_waits);
    }

    /// Cancels each wait that the workflow has passed, and that would stay open in `state` once
    /// all commands are recorded. Call this after the workflow is polled.
    pub(super) fn close_passed_waits(&mut self, state: &OpenRun) {
        if !self.was_answered_ahead {
            return;
        }
        let mut state = Cow::Borrowed(state);
        for command in self.asked.iter().filter(|it| changes_waits(it)) {
            let record = Record {
                global: 0,
                run: state.run,
                seq: state.next_seq,
                at: self.now,
                event: command.to_event(),
            };
            state.to_mut().apply(&record);
        }
        for (&target, open) in &state.open {
            let is_named = matches!(open, OpenCommand::Gate { .. } | OpenCommand::Signal { .. });
            if is_named && !self.awaits(target) && self.minds_answers() {
                self.mark(CommandKind::Cancel { target }, Location::caller());
            }
        }
    }

    fn minds_answers(&mut self) -> bool {
        self.patched_onward(ONE_ANSWER_ONE_WAIT, Location::caller())
    }
}

fn changes_waits(command: &WorkflowCommand) -> bool {
    matches!(
        command.kind,
        CommandKind::Gate { .. } | CommandKind::Signal { .. } | CommandKind::Cancel { .. }
    )
}
