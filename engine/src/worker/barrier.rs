//! Holds back external changes until their records are replicated. Everything else continues.

use std::time::Duration;

use crate::Timestamp;
use crate::activity::Effect;
use crate::ids::{CommandId, RunId};
use crate::origin::CHILD;
use crate::replica::Barrier;
use crate::worker::check::{refusal_after_cancel, refusal_after_news};
use crate::worker::progress::LastProgress;
use crate::worker::{PostCommit, Progress, Update, Worker};

impl Worker {
    /// Whether a post-commit action must wait. No write starts in a parked or paused run, or ahead
    /// of the barrier. A revert does not wait for a replica that has failed, and an attempt that the
    /// check is sure to refuse waits for none: it would hold up a cancel or the close of a window.
    pub(super) fn is_blocked(&self, after: &PostCommit) -> bool {
        let PostCommit::Attempt { run, command } = after else {
            return false;
        };
        let Some(driven) = self.runs.get(run) else {
            return false;
        };
        let Some(state) = driven.state() else {
            return false;
        };
        let Some(step) = state.activity(*command) else {
            return false;
        };
        if step.class == Effect::Observe {
            return false;
        }
        let Some(barrier) = &self.options.barrier else {
            // The attempt of a child only looks after a run of its own.
            return driven.holds_back(*command) && step.name != CHILD;
        };
        if driven.holds_back(*command) {
            return true;
        }
        if barrier.allows(*run, state.next_seq - 1) {
            return false;
        }
        let policy = driven.policy(*command);
        let machine = driven.machine.as_ref();
        let is_cancelled = machine.is_some_and(|it| refusal_after_cancel(it, *command).is_some());
        let is_late = policy.latest_start().is_some_and(|latest| self.now > latest);
        let has_news = machine.is_some_and(|it| refusal_after_news(it, &policy).is_some());
        !(is_cancelled || is_late || has_news || policy.is_revert && barrier.has_failed())
    }

    /// When the next of the attempts that are held back will be too late.
    pub(super) fn next_late_attempt(&self) -> Option<Timestamp> {
        let held_back = self.after.iter().filter_map(PostCommit::attempt);
        held_back
            .filter_map(|(run, command)| self.runs.get(&run)?.policy(command).latest_start())
            .filter(|latest| *latest >= self.now)
            .min()
            .map(|latest| latest.plus(Duration::from_secs(1)))
    }

    /// Reports to watchers what is held back and why.
    pub(super) fn report_blocked(&mut self) {
        let Some(why) =
            self.options.barrier.as_ref().filter(|_| !self.after.is_empty()).map(Barrier::why)
        else {
            return;
        };
        let held_back: Vec<(RunId, CommandId)> =
            self.after.iter().filter_map(PostCommit::attempt).collect();
        for (run, command) in held_back {
            let Some(driven) = self.runs.get_mut(&run) else {
                continue;
            };
            if driven.progress.get(&command).is_some_and(|known| known.text == why) {
                continue;
            }
            driven.progress.insert(command, LastProgress::new(why.clone(), None, self.now));
            let progress =
                Progress { run, command, text: why.clone(), at: self.now, details: None };
            self.updates.send(Update::Progress(progress));
        }
    }
}

impl PostCommit {
    fn attempt(&self) -> Option<(RunId, CommandId)> {
        match self {
            Self::Attempt { run, command } => Some((*run, *command)),
            Self::OutcomeCheck { .. } | Self::Reply { .. } => None,
        }
    }
}

/// Waits for the barrier to advance; never completes if nothing is held back.
pub(super) async fn moved(barrier: Option<&mut Barrier>) {
    match barrier {
        Some(barrier) => barrier.changed().await,
        None => std::future::pending().await,
    }
}
