//! Connecting to a cluster, and which runs belong to it.

use std::sync::Arc;

use windlass_cluster::{Cluster, ConnectError};
use windlass_engine::{OpenRun, RunId};
use windlass_workflows::local_use_of;

use crate::connect::access::{ClusterAccess, ClusterEndpoint};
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
            let cluster = self
                .open_connection(access)
                .await?
                .allowing(access.plain_http.clone());
            // Without a journal directory we own nothing on any cluster.
            if let Ok(dir) = self.journal_dir() {
                if let Some(holder) = self.read_unblocked(ownership::existing_holder).await? {
                    cluster.introduce(holder);
                }
                cluster.keep_files_in(dir.join(COPIES));
            }
            Ok(Arc::new(cluster))
        })
    }

    async fn open_connection(&self, access: &ClusterAccess) -> Result<Cluster, ConnectError> {
        let settings = access.settings.clone();
        if let (Some(host), Some(connection)) = (&self.simulated, access.connection()) {
            return Cluster::from_client_of(connection, host.client(connection), settings).await;
        }
        match &access.endpoint {
            ClusterEndpoint::Client(client) => Cluster::from_client(client.clone(), settings).await,
            ClusterEndpoint::None => Ok(Cluster::none(settings)),
            ClusterEndpoint::Hub(hub, login) => {
                Cluster::connect_through(hub, login, settings).await
            }
            ClusterEndpoint::Kubeconfig(connection) => {
                let cluster = Cluster::connect_with(connection, settings).await?;
                if connection.is_unverified() {
                    self.report(RunnerEvent::ServerUnverified);
                }
                Ok(cluster)
            }
        }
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
            self.report(RunnerEvent::ProbeNotAllowed {
                run: run.run,
                cause: &cause,
            });
        } else if let Err(cause) = uses.check_transport(cluster.plain_http()) {
            self.report(RunnerEvent::HookNotAllowed {
                run: run.run,
                cause: &cause,
            });
        }
    }
}

pub(crate) fn wrong_cluster(message: String) -> Failure {
    Failure::usage(
        message,
        "choose the run's cluster with --context or --kubeconfig",
    )
}
