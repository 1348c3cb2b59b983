//! A worker whose runs only wait gives up their workflows and its registry, and replays them when
//! something happens. Nothing of this is recorded.

use std::sync::Arc;
use std::time::Duration;

use crate::ids::RunId;
use crate::state::{OpenCommand, OpenRun};
use crate::worker::{ActiveRun, Message, Worker, WorkerError};
use crate::workflow::Registry;

/// A shorter wait is not worth a replay.
const SHORTEST_WAIT: Duration = Duration::from_mins(10);

/// The owner's part in [`Worker::hibernating`].
pub trait Hibernation: Send + Sync {
    /// No code of an activity runs until the next [`wake`](Self::wake). Not called while a run
    /// [keeps](crate::WorkflowContext::keep) a change, since that stays watched.
    fn rest(&self);

    /// Returns a registry like the one that the worker began with.
    fn wake(&self) -> Registry;
}

pub(super) struct Sleeper {
    owner: Box<dyn Hibernation>,
    /// Empty while the worker is awake.
    runs: Vec<RunId>,
}

impl Worker {
    /// Frees the workflows and the registry while all runs wait for people, or for timers that are
    /// at least ten minutes away. A run whose history has changed by then is left to the next
    /// worker.
    #[must_use]
    pub fn hibernating(mut self, owner: impl Hibernation + 'static) -> Self {
        self.sleeper = Some(Sleeper { owner: Box::new(owner), runs: Vec::new() });
        self
    }

    pub(super) fn hibernate_if_idle(&mut self) {
        let Some(sleeper) = self.sleeper.as_mut().filter(|it| it.runs.is_empty()) else {
            return;
        };
        let is_far = |due: crate::time::Timestamp| due.since(self.now) >= SHORTEST_WAIT;
        let is_idle = self.after.is_empty()
            && self.mailbox.is_empty()
            && self.deadlines.next().is_none_or(is_far)
            && self.runs.values().all(|driven| driven.only_waits());
        if !is_idle {
            return;
        }
        for (run, driven) in &mut self.runs {
            if let Some(machine) = driven.machine.take() {
                driven.bare = Some(machine.state.clone());
                sleeper.runs.push(*run);
            }
        }
        if sleeper.runs.is_empty() {
            return;
        }
        let mut empty = Registry::new();
        empty.program = self.registry.program.clone();
        self.registry = Arc::new(empty);
        self.batch = Vec::new();
        if self.runs.values().all(|driven| driven.keepers.is_empty()) {
            sleeper.owner.rest();
        }
    }

    /// Wakes the worker, unless the message needs no workflow.
    pub(super) fn wake_for(&mut self, message: &Message) -> Result<(), WorkerError> {
        match message {
            Message::Offer(run) if self.runs.contains_key(run) => Ok(()),
            Message::AskProgress { .. }
            | Message::AskInFlight { .. }
            | Message::AskUndriven { .. }
            | Message::Looked
            | Message::Stop => Ok(()),
            Message::AttemptEnded { .. }
            | Message::Inquiry(_)
            | Message::OutcomeCheckEnded { .. }
            | Message::Progress { .. }
            | Message::Observed { .. }
            | Message::Request { .. }
            | Message::Offer(_)
            | Message::Advance(_) => self.wake(),
            #[cfg(feature = "embed")]
            Message::Call { .. } => self.wake(),
        }
    }

    pub(super) fn wake(&mut self) -> Result<(), WorkerError> {
        let Some(sleeper) = self.sleeper.as_mut().filter(|it| !it.runs.is_empty()) else {
            return Ok(());
        };
        let mut registry = sleeper.owner.wake();
        registry.program = self.registry.program.clone();
        self.registry = Arc::new(registry);
        for run in std::mem::take(&mut sleeper.runs) {
            self.replay_again(run)?;
        }
        // The journal may have taken long to answer.
        self.now = self.clock.now();
        Ok(())
    }

    fn replay_again(&mut self, run: RunId) -> Result<(), WorkerError> {
        let Some(next_seq) = self.state(run).map(|state| state.next_seq) else {
            return Ok(());
        };
        let loaded = self.replay_run(run, |_| true)?.and_then(Result::ok);
        match (loaded, self.runs.get_mut(&run)) {
            (Some(machine), Some(driven)) if machine.state.next_seq == next_seq => {
                (driven.machine, driven.bare) = (Some(Box::new(machine)), None);
            }
            (Some(_) | None, Some(_) | None) => {
                tracing::warn!(%run, "its history is not as this runner left it; letting it go");
                self.runs.remove(&run);
                self.deadlines.forget(run, |_| true);
            }
        }
        Ok(())
    }
}

impl ActiveRun {
    /// A suspended run may have commands that are not recorded yet.
    fn only_waits(&self) -> bool {
        let is_step = |command: &OpenCommand| matches!(command, OpenCommand::Activity(_));
        let waits = |state: &OpenRun| !state.is_suspended() && !state.open.values().any(is_step);
        self.attempts.is_empty() && (self.machine.is_none() || self.state().is_some_and(waits))
    }
}
