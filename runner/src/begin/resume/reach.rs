//! Finding the cluster of the runs to resume.

use windlass_cluster::Cluster;
use windlass_engine::OpenRun;

use super::Resumption;
use crate::connect::access::ClusterAccess;
use crate::connect::cluster::wrong_cluster;
use crate::connect::locate::ReachedCluster;
use crate::failure::Failure;

impl Resumption<'_> {
    /// `resume RUN --context NAME` tells all machines how to reach the run's cluster.
    pub(super) fn names_context(&self) -> bool {
        self.only.is_some() && self.access.named_context().is_some()
    }

    /// The known ways to a cluster that the user's own choice of a kubeconfig or context leaves.
    pub(super) fn candidates(&self, cluster: &str) -> Vec<ClusterAccess> {
        let own = self.access.connection().cloned().unwrap_or_default();
        let is_allowed = |access: &ClusterAccess| {
            let file = access.connection().and_then(|other| other.kubeconfig.as_ref());
            let is_own_file = own.kubeconfig.as_ref().is_none_or(|own| Some(own) == file);
            own.context.is_none() && (is_own_file || cluster == Cluster::NONE)
        };
        let mut candidates = self.runner.candidates(cluster);
        candidates.retain(is_allowed);
        candidates
    }

    /// The user's own access comes first, because its login may be newer.
    pub(super) async fn reach(&self, cluster: Option<&str>) -> Result<ReachedCluster, Failure> {
        let mut candidates = cluster.map_or_default(|id| self.candidates(id));
        let own = self.access.connection();
        candidates.retain(|other| own.is_none() || other.connection() != own);
        candidates.insert(0, self.access.clone());
        self.runner.reach(cluster, candidates).await
    }

    pub(super) fn runs_of(
        &self,
        cluster: &Cluster,
        open: &[OpenRun],
    ) -> Result<Vec<OpenRun>, Failure> {
        let mut runs = Vec::new();
        for run in open {
            if self.runner.belongs_to(
                cluster,
                run.run,
                run.cluster.as_deref(),
                self.only.is_some(),
            )? {
                runs.push(run.clone());
            }
        }
        if runs.is_empty() {
            return Err(wrong_cluster(format!("no open run belongs to cluster {}", cluster.id())));
        }
        Ok(runs)
    }
}
