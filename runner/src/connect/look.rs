//! Connections for a command that only looks at a cluster, and must answer without it too.

use std::sync::Arc;

use windlass_cluster::Cluster;

use crate::connect::access::ClusterAccess;
use crate::inspect::elsewhere::within_limit;
use crate::runner::{Runner, RunnerFuture};

impl Runner {
    /// The cluster with this id.
    pub(crate) fn look_at<'a>(&'a self, id: &'a str) -> RunnerFuture<'a, Arc<Cluster>> {
        Box::pin(within_limit(self.connect_to(id)))
    }

    /// The cluster that `access` leads to.
    pub(crate) fn look_through<'a>(
        &'a self,
        access: &'a ClusterAccess,
    ) -> RunnerFuture<'a, Arc<Cluster>> {
        Box::pin(within_limit(self.connect(access)))
    }
}
