//! Warns of an open run whose login lacks a right for its rounds, before a window is lost to that.

use std::time::Duration;

use tokio::time::timeout;
use windlass_cluster::Cluster;
use windlass_engine::OpenRun;
use windlass_workflows::roles;

use crate::event::RunnerEvent;
use crate::runner::{Runner, RunnerFuture};

/// The warning is not worth a longer wait for a cluster that does not answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

impl Runner {
    /// Asks with the context that the journal knows. It says nothing of a cluster that is out of
    /// reach, since `resume` asks again.
    pub fn check_rights<'a>(&'a self, run: &'a OpenRun) -> RunnerFuture<'a, ()> {
        Box::pin(async move {
            let Some(id) = run.cluster.as_deref() else {
                return Ok(());
            };
            if let Ok(Ok((cluster, _))) = timeout(ANSWER_LIMIT, self.reach_known(id)).await {
                self.warn_of_missing_rights(run, &cluster).await;
            } else {
                tracing::debug!(id, "the cluster is out of reach");
            }
            Ok(())
        })
    }

    /// Only a warning: the run may have no round left, or something to undo first.
    pub(crate) async fn warn_of_missing_rights(&self, run: &OpenRun, cluster: &Cluster) {
        let asked = Box::pin(roles::missing_for_rounds(cluster, &run.workflow));
        match timeout(ANSWER_LIMIT, asked).await {
            Ok(Ok(None)) => {}
            Ok(Ok(Some(cause))) => {
                self.report(RunnerEvent::RoundsNotAllowed { run: run.run, cause: &cause });
            }
            unknown => tracing::debug!(?unknown, "the login's rights could not be read"),
        }
    }
}
