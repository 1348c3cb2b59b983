//! The checks in the middle of a rollout: before the next round, and before a pod's deletion. They
//! open no gate, since nodes may be under way.

use windlass_engine::{WorkflowError, WorkflowResult};

use super::pool_approval::Rollout;

impl Rollout<'_> {
    /// Why no further node may go down now. `reads_pool` adds new PDBs and other people's pauses.
    pub(super) async fn find_obstacle(&self, reads_pool: bool) -> WorkflowResult<Option<String>> {
        let name = self.clearance.name();
        if let Some(probe) = self.workers.safeguards.probe(name) {
            match probe.fail_when_exhausted().await {
                Err(WorkflowError::Activity { error, .. }) => {
                    return Ok(Some(format!("a probe fails: {}", error.message)));
                }
                passed => drop(passed?),
            }
        }
        if reads_pool && let Some((_, news)) = self.gate.find_new_hangs().await? {
            return Ok(Some(news.join("; ")));
        }
        let is_quiet = self.workers.run.alerts_allow_round(name).await?;
        let alerts = "an alert blocks the run, or the alerts can't be read";
        Ok((!is_quiet).then(|| alerts.to_owned()))
    }
}
