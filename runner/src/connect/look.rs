//! Connections for a command that only looks at a cluster, and must answer without it too.
//!
//! Callers set no time limit of their own: the login takes as long as a person needs, and a read as
//! long as its bytes keep coming. Such a connection is shared, so no lease may be taken with it.

use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::Cluster;

use crate::connect::access::ClusterAccess;
use crate::connect::locate::no_context;
use crate::event::RunnerEvent;
use crate::runner::{Runner, RunnerFuture};

/// A healthy server answers in milliseconds.
const SILENCE_LIMIT: Duration = Duration::from_secs(3);

impl Runner {
    /// The cluster with this id.
    pub(crate) fn look_at<'a>(&'a self, id: &'a str) -> RunnerFuture<'a, Arc<Cluster>> {
        Box::pin(async move {
            let quiet = self.reporting_to(|_| {});
            let reached = quiet.reach_with(Some(id), self.candidates(id), Self::look_through);
            let cluster = reached.await?.cluster;
            cluster.check_identity(id).map_err(|_| no_context(id))?;
            Ok(cluster)
        })
    }

    /// The cluster that `access` leads to.
    pub fn look_through<'a>(&'a self, access: &'a ClusterAccess) -> RunnerFuture<'a, Arc<Cluster>> {
        Box::pin(async move {
            let mut access = access.clone();
            access.settings.silence_limit = Some(SILENCE_LIMIT);
            let is_unverified = self.is_unverified(&access);
            let cluster = self.recent.connect(self.simulated.clone(), access).await?;
            if is_unverified {
                self.report(RunnerEvent::ServerUnverified);
            }
            self.introduce_to(&cluster).await?;
            Ok(cluster)
        })
    }
}
