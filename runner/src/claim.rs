//! What a worker holds of one cluster: its connection, its lease and its replica.

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_cluster::lease::AcquireMode;
use windlass_engine::journal::JournalId;
use windlass_engine::{Clock, OpenRun, Registry, RunId};

use crate::failure::{Failure, FailureClass};
use crate::fleet::FleetDrive;
use crate::locate::{ReachedCluster, no_context};
use crate::ownership::{self, Ownership};
use crate::reconnect::Reconnect;
use crate::replica::{ClusterReplication, Replicas};
use crate::runner::Runner;

pub(crate) struct ClusterClaim {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clock: Arc<dyn Clock>,
    /// `None` in a rehearsal, and while only the replica is updated.
    pub(crate) ownership: Option<Ownership>,
    pub(crate) replication: ClusterReplication,
    /// Set in place of a cluster, for a fleet's own run.
    pub(crate) fleet: Option<FleetDrive>,
}

impl ClusterClaim {
    /// Finds a cluster and takes its lease, waiting out an outage. `open` are its runs.
    pub(crate) async fn take(
        runner: &Runner,
        journal: JournalId,
        replicas: &Replicas,
        id: &str,
        open: &[OpenRun],
    ) -> Result<Self, Failure> {
        let first = runner.candidates(id).into_iter().next();
        let reconnect = Reconnect {
            runner,
            journal: &runner.view()?,
            open,
            settings: &first.ok_or_else(|| no_context(id))?.settings,
        };
        let reached = reconnect
            .retry(|| Box::pin(runner.reach(Some(id), runner.candidates(id))))
            .await;
        let ReachedCluster { cluster, access } = reached.map_err(|failure| {
            // The command's own kubeconfig was only a guess.
            let is_guess =
                failure.kind == FailureClass::Usage && runner.known_context(id).is_none();
            if is_guess { no_context(id) } else { failure }
        })?;
        cluster.check_identity(id).map_err(|_| no_context(id))?;
        let mode = AcquireMode::IfFree;
        let ownership = reconnect
            .retry(|| Box::pin(ownership::acquire(runner, &cluster, journal, &mode, &[])))
            .await?;
        let clock = access.settings.clock;
        Self::replicated(runner, replicas, cluster, clock, Some(ownership)).await
    }

    /// A fleet's run needs neither a connection nor a lease.
    pub(crate) fn of_fleet(fleet: FleetDrive) -> Self {
        Self {
            cluster: Arc::new(Cluster::absent()),
            clock: fleet.clock.clone(),
            ownership: None,
            replication: ClusterReplication::default(),
            fleet: Some(fleet),
        }
    }

    pub(crate) fn registry(&self) -> Registry {
        match &self.fleet {
            Some(fleet) => fleet.registry(),
            None => windlass_workflows::register(Registry::new(), &self.cluster),
        }
    }

    /// Attaches the replica. If that fails, the lease is released.
    pub(crate) async fn replicated(
        runner: &Runner,
        replicas: &Replicas,
        cluster: Arc<Cluster>,
        clock: Arc<dyn Clock>,
        ownership: Option<Ownership>,
    ) -> Result<Self, Failure> {
        match replicas.attach(&cluster, &clock).await {
            Ok(replication) => Ok(Self {
                cluster,
                clock,
                ownership,
                replication,
                fleet: None,
            }),
            Err(failure) => {
                if let Some(ownership) = ownership {
                    ownership.release(runner).await;
                }
                Err(failure)
            }
        }
    }

    /// The error for a run that another journal has adopted.
    pub(crate) fn refusal_to_drive(&self, run: RunId) -> Option<Failure> {
        self.ownership.as_ref()?.refusal_to_drive(run)
    }

    /// Flushes the replica first, because one in the cluster needs the lease. Returns a failure if
    /// the lease had been lost.
    pub(crate) async fn release(self, runner: &Runner) -> Option<Failure> {
        self.replication.finish(runner).await;
        let lost = self.ownership?.release(runner).await?;
        Some(ownership::lease_lost(&lost))
    }
}
