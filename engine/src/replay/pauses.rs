//! What a workflow that heeds pauses knows of them, and which of its commands go on under one.

use std::collections::{BTreeSet, VecDeque};

use crate::context::Policy;
use crate::replay::{CommandKind, ReplayMachine, WorkflowCommand};
use crate::state::{OpenRun, Pause};

#[derive(Default)]
pub(crate) struct HeededPauses {
    pub(crate) heeds: Option<fn(&Pause) -> bool>,
    pub(crate) count: usize,
    is_paused: bool,
    /// The code that is being polled is inside `despite_pause`.
    pub(crate) is_on_way_to_rest: bool,
    /// The changes that such code has stopped keeping during this pause.
    released: BTreeSet<String>,
}

impl HeededPauses {
    /// Call this before the workflow is polled.
    pub(super) fn follow(&mut self, state: &OpenRun) {
        let Some(heeds) = self.heeds else {
            return;
        };
        let is_paused = state.paused.as_ref().is_some_and(heeds) && !state.awaits_recovery();
        if is_paused && !self.is_paused {
            self.count += 1;
            self.released.clear();
        }
        self.is_paused = is_paused;
    }

    pub(crate) fn is_paused_after(&self, seen: usize) -> bool {
        self.is_paused && self.count > seen
    }

    pub(crate) fn note_release(&mut self, key: &str) {
        if self.is_paused && self.is_on_way_to_rest {
            self.released.insert(key.to_owned());
        }
    }

    /// Whether the pause makes this step expire.
    pub(crate) fn expires(&self, policy: &Policy) -> bool {
        let seen = policy.seen_pauses;
        seen.is_some_and(|seen| self.is_paused_after(seen))
    }

    fn lets_through(&self, policy: &Policy) -> bool {
        policy.despite_pause || self.expires(policy)
    }
}

impl ReplayMachine {
    /// Whether only a heeded pause suspends the run.
    fn may_come_to_rest(&self) -> bool {
        self.state.parked.is_none() && self.shared.lock().pauses.is_paused
    }

    /// Whether a step has to wait because its run is paused or parked.
    pub(crate) fn holds_back(&self, policy: &Policy) -> bool {
        self.state.is_suspended()
            && !(self.may_come_to_rest() && self.shared.lock().pauses.lets_through(policy))
    }

    /// Whether the run is suspended, and has a step left on its way to rest.
    pub(crate) fn is_coming_to_rest(&self) -> bool {
        let mut open = self.state.open.keys();
        self.may_come_to_rest()
            && (self.commands_to_rest() > 0 || open.any(|id| !self.holds_back(&self.options(*id))))
    }

    /// Whether a suspended run has stopped keeping this change on its way to rest.
    pub(crate) fn has_released(&self, key: &str) -> bool {
        self.may_come_to_rest() && self.shared.lock().pauses.released.contains(key)
    }

    /// Takes the unrecorded commands that a suspended run may record.
    pub(crate) fn take_commands_to_rest(&mut self) -> VecDeque<WorkflowCommand> {
        let count = self.commands_to_rest();
        if let Some(shadow) = &self.shadow {
            shadow.shared.lock().asked.drain(..count);
        }
        self.shared.lock().asked.drain(..count).collect()
    }

    /// Commands are recorded in order, so those before one that goes on count too.
    fn commands_to_rest(&self) -> usize {
        if !self.may_come_to_rest() {
            return 0;
        }
        let shared = self.shared.lock();
        let last = shared.asked.iter().rposition(|command| {
            if let CommandKind::Activity(step) = &command.kind {
                shared.pauses.lets_through(&step.options)
            } else {
                command.is_on_way_to_rest
            }
        });
        last.map_or(0, |index| index + 1)
    }
}
