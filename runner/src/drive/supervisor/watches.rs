//! A watch has a worker of its own, and keeps only the process running that began with it.

use tokio::task::AbortHandle;
use windlass_engine::OpenRun;

use super::{HeldUnit, Supervisor, UnitNews, WorkUnit};

impl Supervisor {
    pub(super) fn claim_watch(&mut self, run: OpenRun) -> AbortHandle {
        let runner = self.setup.runner.clone();
        self.tasks.spawn(async move {
            let claim = Box::pin(runner.claim_watch(&run)).await;
            let held = claim.map(|claim| HeldUnit::Cluster(Box::new(claim)));
            Some((WorkUnit::Watch(run.run), UnitNews::Claimed(held)))
        })
    }

    /// Whether a watch keeps this process running.
    pub(super) fn is_watching(&self) -> bool {
        self.stays_for_watches && self.units.keys().any(WorkUnit::is_watch)
    }

    /// A command that was handed a watch does not stay for it.
    pub(super) fn stop_if_only_watches(&self) {
        if !self.stays_for_watches
            && !self.is_stopping
            && !self.units.is_empty()
            && self.units.keys().all(WorkUnit::is_watch)
        {
            self.group.handle().stop();
        }
    }
}
