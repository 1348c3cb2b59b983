//! Holds back external changes until their records are replicated. Everything else continues.

use crate::activity::Effect;
use crate::ids::{CommandId, RunId};
use crate::replica::Barrier;
use crate::worker::progress::LastProgress;
use crate::worker::{PostCommit, Progress, Update, Worker};

impl Worker {
    /// Whether a post-commit action must also wait for the barrier. Nothing starts in a parked or
    /// paused run.
    pub(super) fn is_blocked(&self, after: &PostCommit) -> bool {
        let (Some(barrier), PostCommit::Attempt { run, command }) = (&self.options.barrier, after)
        else {
            return false;
        };
        let Some(state) = self.runs.get(run).and_then(|driven| driven.state()) else {
            return false;
        };
        let changes = state
            .activity(*command)
            .is_some_and(|activity| activity.class != Effect::Observe);
        changes && (state.is_suspended() || !barrier.allows(*run, state.next_seq - 1))
    }

    /// Reports to watchers what is held back and why.
    pub(super) fn report_blocked(&mut self) {
        let Some(why) = self
            .options
            .barrier
            .as_ref()
            .filter(|_| !self.after.is_empty())
            .map(Barrier::why)
        else {
            return;
        };
        let held_back: Vec<(RunId, CommandId)> =
            self.after.iter().filter_map(PostCommit::attempt).collect();
        for (run, command) in held_back {
            let Some(driven) = self.runs.get_mut(&run) else {
                continue;
            };
            if driven
                .progress
                .get(&command)
                .is_some_and(|known| known.text == why)
            {
                continue;
            }
            driven
                .progress
                .insert(command, LastProgress::new(why.clone(), None, self.now));
            let progress = Progress {
                run,
                command,
                text: why.clone(),
                at: self.now,
                details: None,
            };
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
