//! What a worker holds of one cluster: its connection, its lease and its replica.

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::journal::{JournalId, LockOwner};
use windlass_engine::{Clock, Hibernation, OpenRun, Registry, RunId};

use crate::connect::locate::{ReachedCluster, no_context};
use crate::connect::reconnect::Reconnect;
use crate::drive::make_safe::SafeWrite;
use crate::drive::open_pool::OpenPool;
use crate::drive::ownership::{self, Ownership};
use crate::drive::permit::StopPermit;
use crate::failure::{Failure, FailureClass};
use crate::fleet::{FleetDrive, OpenFleets};
use crate::replica::{ClusterReplication, Replicas};
use crate::runner::{Runner, RunnerFuture};
use crate::shared::{JournalMember, UnitClaim};

pub(crate) struct ClusterClaim {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clock: Arc<dyn Clock>,
    /// The claim in a shared journal.
    pub(crate) unit: Option<UnitClaim>,
    /// `None` in a rehearsal, without a cluster, and while only the replica is updated.
    pub(crate) ownership: Option<Ownership>,
    pub(crate) replication: ClusterReplication,
    /// Set in place of a cluster, for a fleet's own run.
    pub(crate) fleet: Option<FleetDrive>,
}

impl ClusterClaim {
    /// Finds a cluster and takes its lease, waiting out an outage. `open` are its runs. The inner
    /// error is the worker of a shared journal that has it.
    pub(crate) async fn take(
        runner: &Runner,
        journal: JournalId,
        member: Option<&JournalMember>,
        replicas: &Replicas,
        id: &str,
        open: &[OpenRun],
    ) -> Result<Result<Self, LockOwner>, Failure> {
        if let Some(member) = member
            && let Some(holder) = member.holder_of(id).await
        {
            if member.is_holder_cut_off(id) {
                let reached = runner.reach(Some(id), runner.candidates(id)).await;
                let is_reached = reached.is_ok_and(|it| it.cluster.check_identity(id).is_ok());
                member.set_reached(id, is_reached);
            }
            return Ok(Err(holder));
        }
        let first = runner.candidates(id).into_iter().next();
        let reconnect = Reconnect {
            runner,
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
        runner.refuse_own_cluster(&cluster).await?;
        runner.refuse_own_etcd(&cluster, &access).await?;
        let pools = OpenPool::of_runs(&cluster, open);
        // An attempt that fails drops its claim, so that another worker may try.
        let attempt = || -> RunnerFuture<'_, _> {
            Box::pin(async {
                let unit = match claim_unit(member, id).await? {
                    Ok(unit) => unit,
                    Err(holder) => return Ok(Err(holder)),
                };
                let lease =
                    ownership::acquire_under(runner, &cluster, journal, unit.as_ref(), &pools);
                let ownership = lease.await?;
                Ok(Ok((unit, ownership)))
            })
        };
        let (unit, ownership) = match reconnect.retry(attempt).await? {
            Ok(taken) => taken,
            Err(holder) => return Ok(Err(holder)),
        };
        let clock = access.settings.clock;
        let claim = Self::replicated(runner, replicas, cluster, clock, ownership).await?;
        Ok(Ok(claim.under(unit)))
    }

    #[must_use]
    pub(crate) fn under(self, unit: Option<UnitClaim>) -> Self {
        Self { unit, ..self }
    }

    /// A fleet's run needs neither a connection nor a lease.
    pub(crate) fn of_fleet(fleet: FleetDrive) -> Self {
        Self {
            cluster: Arc::new(Cluster::absent()),
            clock: fleet.clock.clone(),
            unit: None,
            ownership: None,
            replication: ClusterReplication::default(),
            fleet: Some(fleet),
        }
    }

    pub(crate) fn registry(&self, fleets: &OpenFleets) -> Registry {
        match &self.fleet {
            Some(fleet) => fleet.registry(),
            None => self.steps(fleets).registry(),
        }
    }

    pub(crate) fn steps(&self, fleets: &OpenFleets) -> ClusterSteps {
        let positions = self.ownership.as_ref().map(Ownership::positions);
        ClusterSteps {
            cluster: self.cluster.clone(),
            permit: StopPermit {
                fleets: fleets.clone(),
                cluster: self.cluster.id().to_string(),
                positions: positions.unwrap_or_default(),
            },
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
        let attached = match &ownership {
            Some(own) => {
                replicas
                    .attach_under(&cluster, &clock, &own.positions())
                    .await
            }
            None => replicas.attach(&cluster, &clock, false).await,
        };
        match attached {
            Ok(replication) => Ok(Self {
                cluster,
                clock,
                unit: None,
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

    pub(crate) fn take_safe_writes(&mut self) -> Vec<SafeWrite> {
        let ownership = self.ownership.as_mut();
        ownership
            .map(Ownership::take_safe_writes)
            .unwrap_or_default()
    }

    /// The error for a run that another journal has adopted.
    pub(crate) fn refusal_to_drive(&self, run: RunId) -> Option<Failure> {
        self.ownership.as_ref()?.refusal_to_drive(run)
    }

    /// Flushes the replica first, because one in the cluster needs the lease. Returns a failure if
    /// the lease had been lost.
    pub(crate) async fn release(self, runner: &Runner) -> Option<Failure> {
        self.replication.finish(runner).await;
        if let Some(fleet) = &self.fleet {
            runner.publish(fleet.run).await;
        }
        let lost = match self.ownership {
            Some(ownership) => ownership.release(runner).await,
            None => None,
        };
        if let Some(unit) = self.unit {
            if unit.is_lost() {
                return Some(ownership::claim_lost());
            }
            // Last, so that the next worker finds the lease free.
            unit.release().await;
        }
        lost.as_ref().map(ownership::lease_lost)
    }
}

/// What a cluster's worker runs its steps with. The connection rests when the worker does.
pub(crate) struct ClusterSteps {
    cluster: Arc<Cluster>,
    permit: StopPermit,
}

impl ClusterSteps {
    fn registry(&self) -> Registry {
        let stops = Registry::new().permit(self.permit.clone());
        windlass_workflows::register(stops, &self.cluster)
    }
}

impl Hibernation for ClusterSteps {
    fn rest(&self) {
        self.cluster.set_resting(true);
    }

    fn wake(&self) -> Registry {
        self.cluster.set_resting(false);
        self.registry()
    }
}

/// A folder needs no claim.
pub(crate) async fn claim_unit(
    member: Option<&JournalMember>,
    unit: &str,
) -> Result<Result<Option<UnitClaim>, LockOwner>, Failure> {
    let Some(member) = member else {
        return Ok(Ok(None));
    };
    match member.holder_of(unit).await {
        Some(holder) => Ok(Err(holder)),
        None => Ok(member.claim(unit).await?.map(Some)),
    }
}

pub(crate) fn claimed_by(unit: &str, holder: &LockOwner) -> Failure {
    Failure::new(
        FailureClass::Busy,
        format!("another runner of this journal drives {unit}: {holder}"),
        "`windlass list` shows its runs",
    )
}
