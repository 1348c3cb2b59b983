//! Resuming watches, which keep their own logins.

use windlass_engine::OpenRun;
use windlass_history::run::kind::is_watch;

use super::{Resumed, Resumption};
use crate::event::RunnerEvent;
use crate::failure::Failure;

impl Resumption<'_> {
    /// Beside other runs, a watch would keep the command from returning for weeks.
    pub(super) fn leave_watches(&self, open: &mut Vec<OpenRun>) {
        if open.iter().all(is_watch) {
            return;
        }
        for OpenRun { run, .. } in open.extract_if(.., |run| is_watch(run)) {
            self.runner.report(RunnerEvent::RunSkipped(&Failure::usage(
                format!("run {run:#} skipped: it is a watch, and other runs are open"),
                "`windlass serve` continues them all",
            )));
        }
    }

    /// The watches that are meant. A named context becomes the login of its cluster's watch.
    pub(super) async fn select_watches(&self, open: &[OpenRun]) -> Result<Vec<OpenRun>, Failure> {
        if self.access.named_context().is_none() || open.iter().all(|run| run.cancelling) {
            return Ok(open.to_vec());
        }
        let cluster = self.runner.connect(self.access).await?;
        let watches = self.runs_of(&cluster, open)?;
        self.runner.remember_watch(&cluster, self.access)?;
        Ok(watches)
    }

    pub(super) async fn claim_watches(&self, open: &[OpenRun]) -> Result<Resumed, Failure> {
        let watches = self.select_watches(open).await?;
        let clusters = watches.iter().filter_map(|run| run.cluster.as_deref()).collect();
        self.claim_journal(&watches, &clusters).await
    }
}
