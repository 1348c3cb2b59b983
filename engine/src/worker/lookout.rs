//! Holds a run whose work someone else has finished or undone.

use std::sync::Arc;

use futures::future::BoxFuture;

use crate::activity::Effect;
use crate::control::{Action, OVERTAKEN_CHECK, Request};
use crate::ids::{CommandId, RunId};
use crate::worker::{Worker, WorkerHandle};

pub(super) type FindOvertaking =
    Arc<dyn Fn(RunId) -> Option<BoxFuture<'static, Option<String>>> + Send + Sync>;

impl Worker {
    /// Calls `find` before each attempt, and before a [kept](crate::WorkflowContext::keep) change is
    /// restored. It returns a future if a check is due, which counts towards the attempt's timeout.
    /// If that yields a reason, nothing is restored, and [`OVERTAKEN_CHECK`] pauses the run, unless
    /// it is paused or cancelled already.
    #[must_use]
    pub fn holding_overtaken(
        mut self,
        find: impl Fn(RunId) -> Option<BoxFuture<'static, Option<String>>> + Send + Sync + 'static,
    ) -> Self {
        self.find_overtaking = Some(Arc::new(find));
        self
    }

    pub(super) fn lookout(&self, run: RunId) -> Option<Lookout> {
        Some(Lookout { find: self.find_overtaking.clone()?, run, worker: self.handle() })
    }

    /// What an overtaken run waits for may never come. An unpause starts the waits again.
    pub(super) fn abort_waits_if_overtaken(&mut self, run: RunId) {
        let Some(state) = self.state(run).filter(|state| state.is_overtaken()) else {
            return;
        };
        let mut waits: Vec<CommandId> = state.open.keys().copied().collect();
        waits.retain(|id| state.activity(*id).map(|it| it.class) == Some(Effect::Observe));
        for command in waits {
            self.give_up(run, command);
        }
    }
}

pub(super) struct Lookout {
    find: FindOvertaking,
    run: RunId,
    worker: WorkerHandle,
}

impl Lookout {
    /// `None` unless a check is due. The future yields whether the run is overtaken.
    pub(super) fn check(&self) -> Option<BoxFuture<'static, bool>> {
        let finding = (self.find)(self.run)?;
        let run = self.run;
        let worker = self.worker.clone();
        Some(Box::pin(async move {
            let Some(reason) = finding.await else {
                return false;
            };
            let hold = Request {
                run,
                by: OVERTAKEN_CHECK.to_owned(),
                reason: Some(reason),
                what: Action::Pause,
            };
            // A worker that is gone starts nothing.
            if let Ok(Err(refusal)) = worker.send(hold).await {
                tracing::debug!(%run, "the overtaken run is not held now: {refusal}");
            }
            true
        }))
    }
}
