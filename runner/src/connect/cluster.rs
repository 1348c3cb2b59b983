//! Connecting to a cluster, and which runs belong to it.

use std::sync::Arc;

use windlass_cluster::{Cluster, Connection};
use windlass_engine::{OpenRun, RunId};
use windlass_workflows::local_use_of;

use crate::connect::access::ClusterAccess;
use crate::connect::open::open_connection;
use crate::drive::ownership;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::runner::{Runner, RunnerFuture};

/// Subdirectory of the journal for data that runs copied from clusters.
pub(crate) const COPIES: &str = "copies";

impl Runner {
    /// Connects without taking the lease, for reading.
    pub fn connect<'a>(&'a self, access: &'a ClusterAccess) -> RunnerFuture<'a, Arc<Cluster>> {
        Box::pin(async move {
            if let Some(failure) = self.recent.failed_login(&access.endpoint) {
                return Err(failure);
            }
            let cluster = open_connection(self.simulated.as_deref(), access).await?;
            if self.is_unverified(access) {
                self.report(RunnerEvent::ServerUnverified);
            }
            self.introduce_to(&cluster).await?;
            Ok(Arc::new(cluster))
        })
    }

    pub(super) fn is_unverified(&self, access: &ClusterAccess) -> bool {
        self.simulated.is_none() && access.connection().is_some_and(Connection::is_unverified)
    }

    /// Tells a connection which journal it works for.
    pub(super) async fn introduce_to(&self, cluster: &Cluster) -> Result<(), Failure> {
        // Without a journal directory we own nothing on any cluster.
        if let Ok(dir) = self.journal_dir() {
            if let Some(holder) = self.read_unblocked(ownership::existing_holder).await? {
                cluster.introduce(holder);
            }
            cluster.keep_files_in(dir.join(COPIES));
        }
        Ok(())
    }

    /// A run of another cluster is an error if the user named it, and is skipped otherwise.
    pub(crate) fn belongs_to(
        &self,
        cluster: &Cluster,
        run: RunId,
        bound_to: Option<&str>,
        is_named: bool,
    ) -> Result<bool, Failure> {
        let Some(bound_to) = bound_to else {
            return Ok(true);
        };
        match cluster.check_identity(bound_to) {
            Ok(()) => Ok(true),
            Err(error) if is_named => Err(error.into()),
            Err(_) => {
                self.report(RunnerEvent::RunOnOtherCluster {
                    run,
                    bound_to: &self.cluster_label(Some(bound_to)),
                    connected_to: &self.cluster_label(Some(cluster.id().as_str())),
                });
                Ok(false)
            }
        }
    }

    /// Only a warning: an open run may have no probe left, or be about to be cancelled.
    pub(crate) fn warn_of_plain_http(&self, run: &OpenRun, cluster: &Cluster) {
        let uses = local_use_of(&run.workflow, &run.input);
        if let Err(cause) = uses.check_probes(cluster.plain_http()) {
            self.report(RunnerEvent::ProbeNotAllowed { run: run.run, cause: &cause });
        } else if let Err(cause) = uses.check_transport(cluster.plain_http()) {
            self.report(RunnerEvent::HookNotAllowed { run: run.run, cause: &cause });
        }
    }
}

pub(crate) fn wrong_cluster(message: String) -> Failure {
    Failure::usage(message, "choose the run's cluster with --context or --kubeconfig")
}
