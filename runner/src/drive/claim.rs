//! What a worker holds of one cluster: its connection, its lease and its replica.

use std::sync::Arc;

use windlass_activities::openshift::recheck::RecheckTurns;
use windlass_cluster::Cluster;
use windlass_engine::control::Request;
use windlass_engine::journal::{JournalId, LockOwner};
use windlass_engine::{Clock, Hibernation, OpenRun, Registry, RunId};

use crate::connect::locate::{ReachedCluster, no_context};
use crate::connect::reconnect::Reconnect;
use crate::drive::make_safe::SafeWrite;
use crate::drive::ownership::{self, Ownership};
use crate::drive::permit::StopPermit;
use crate::failure::{Failure, FailureClass};
use crate::fleet::OpenFleets;
use crate::owner::{HistoryKeeper, LongerHistory, standing_refusal};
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
    /// `None` unless the replica is in the cluster.
    pub(crate) keeper: Option<HistoryKeeper>,
}

/// The one way to a cluster: its claim in a shared journal, then its lease, then its replica.
pub(crate) struct Claimant<'a> {
    pub(crate) runner: &'a Runner,
    pub(crate) journal: JournalId,
    pub(crate) member: Option<&'a JournalMember>,
    pub(crate) replicas: &'a Replicas,
}

pub(crate) enum ClaimAttempts<'a> {
    /// Under this claim, if the cluster is reserved already.
    One(Option<UnitClaim>),
    /// An attempt that fails drops its claim, so that another worker may try.
    ThroughOutage(&'a Reconnect<'a>),
}

/// The error is the worker of a shared journal that has it.
pub(crate) type UnlessTaken<T> = Result<T, LockOwner>;

pub(crate) enum Claimed {
    Held(Box<ClusterClaim>),
    /// Another worker of a shared journal has the cluster.
    Taken(LockOwner),
    /// The journal must import these first. The lease is not held.
    Behind(Vec<LongerHistory>),
}

/// The runs that other journals own, each with the reason to leave it.
pub(crate) type ForeignRuns = Vec<(RunId, Failure)>;

impl Claimant<'_> {
    /// Finds a cluster and takes it, waiting out an outage. `open` are its runs. If all of them are
    /// other journals', it leaves the lease to those.
    pub(crate) async fn find_and_take(
        &self,
        id: &str,
        open: &[OpenRun],
    ) -> Result<Result<Claimed, ForeignRuns>, Failure> {
        let runner = self.runner;
        if let Some(member) = self.member
            && let Some(holder) = member.holder_of(id).await
        {
            if member.is_holder_cut_off(id) {
                let reached = runner.reach(Some(id), runner.candidates(id)).await;
                let is_reached = reached.is_ok_and(|it| it.cluster.check_identity(id).is_ok());
                member.set_reached(id, is_reached);
            }
            return Ok(Ok(Claimed::Taken(holder)));
        }
        let first = runner.candidates(id).into_iter().next();
        let reconnect =
            Reconnect { runner, open, settings: &first.ok_or_else(|| no_context(id))?.settings };
        let reached =
            reconnect.retry(|| Box::pin(runner.reach(Some(id), runner.candidates(id)))).await;
        let ReachedCluster { cluster, access } = reached.map_err(|failure| {
            // The command's own kubeconfig was only a guess.
            let is_guess =
                failure.kind == FailureClass::Usage && runner.known_context(id).is_none();
            if is_guess { no_context(id) } else { failure }
        })?;
        cluster.check_identity(id).map_err(|_| no_context(id))?;
        if let Some(foreign) = self.old_copies(&cluster, open).await {
            return Ok(foreign);
        }
        runner.refuse_own_cluster(&cluster).await?;
        runner.refuse_own_etcd(&cluster, &access).await?;
        let attempts = ClaimAttempts::ThroughOutage(&reconnect);
        self.take(&cluster, &access.settings.clock, open, attempts).await.map(Ok)
    }

    /// What keeps this journal from needing the lease, which the runs' owner may hold.
    async fn old_copies(
        &self,
        cluster: &Arc<Cluster>,
        open: &[OpenRun],
    ) -> Option<Result<Claimed, ForeignRuns>> {
        if self.member.is_some() || cluster.is_none() {
            return None;
        }
        // Taking the lease reports one that can't be read.
        let lease = self.runner.read_lease(cluster).await.ok()?;
        let mut closed = Vec::new();
        let mut refusals = Vec::new();
        for state in open.iter().filter(|state| !lease.is_ours(state.run)) {
            let look = self.runner.look_on(cluster.clone(), state.run).await.ok()?;
            closed.extend(look.closed_history());
            refusals.extend(standing_refusal(&look.standing).map(|refusal| (state.run, refusal)));
        }
        if !closed.is_empty() {
            return Some(Ok(Claimed::Behind(closed)));
        }
        (refusals.len() == open.len()).then_some(Err(refusals))
    }

    /// Takes the cluster if its lease is free, and [takes up](Ownership::take_up) the `open` runs.
    pub(crate) async fn take(
        &self,
        cluster: &Arc<Cluster>,
        clock: &Arc<dyn Clock>,
        open: &[OpenRun],
        attempts: ClaimAttempts<'_>,
    ) -> Result<Claimed, Failure> {
        let leased = match attempts {
            ClaimAttempts::One(reserved) => self.lease(cluster, reserved).await?,
            ClaimAttempts::ThroughOutage(reconnect) => {
                reconnect.retry(|| self.lease(cluster, None)).await?
            }
        };
        let (unit, mut ownership) = match leased {
            Ok(leased) => leased,
            Err(holder) => return Ok(Claimed::Taken(holder)),
        };
        let runner = self.runner;
        let lease = ownership.as_ref().map(Ownership::reading);
        let lease = lease.filter(|_| self.member.is_none());
        let lost_events = async || match &lease {
            Some(lease) => Box::pin(runner.lost_events(cluster, lease)).await,
            None => Vec::new(),
        };
        // Before anything notices a restore, since the hold would fork the history.
        if lease.as_ref().is_some_and(|it| runner.is_behind(it, open)) {
            let lost = lost_events().await;
            if let Some(ownership) = ownership.take_if(|_| !lost.is_empty()) {
                ownership.release(runner).await;
                return Ok(Claimed::Behind(lost));
            }
        }
        if let Some(ownership) = &mut ownership {
            Box::pin(ownership.take_up(runner, cluster, open)).await;
        }
        match self.replicate(cluster, clock, unit, ownership).await {
            Ok(claim) => Ok(Claimed::Held(Box::new(claim))),
            Err(failure) if runner.restore.borrow().is_some() => Err(failure),
            // A replica refuses a journal that has lost only reads, which the lease does not show.
            Err(failure) => match lost_events().await {
                lost if lost.is_empty() => Err(failure),
                lost => Ok(Claimed::Behind(lost)),
            },
        }
    }

    fn lease<'a>(
        &'a self,
        cluster: &'a Arc<Cluster>,
        reserved: Option<UnitClaim>,
    ) -> RunnerFuture<'a, UnlessTaken<(Option<UnitClaim>, Option<Ownership>)>> {
        Box::pin(async move {
            let mut unit = reserved;
            if unit.is_none() {
                unit = match claim_unit(self.member, cluster.id().as_str()).await? {
                    Ok(unit) => unit,
                    Err(holder) => return Ok(Err(holder)),
                };
            }
            let Self { runner, journal, .. } = *self;
            let lease = ownership::acquire_under(runner, cluster, journal, unit.as_ref());
            let ownership = lease.await?;
            Ok(Ok((unit, ownership)))
        })
    }

    /// Attaches the replica. If that fails, the lease is released.
    pub(crate) async fn replicate(
        &self,
        cluster: &Arc<Cluster>,
        clock: &Arc<dyn Clock>,
        unit: Option<UnitClaim>,
        ownership: Option<Ownership>,
    ) -> Result<ClusterClaim, Failure> {
        let replicas = self.replicas;
        let attached = match &ownership {
            Some(own) => replicas.attach_under(cluster, clock, &own.positions()).await,
            None => replicas.attach(cluster, clock, false).await,
        };
        match attached {
            Ok(replication) => Ok(ClusterClaim {
                cluster: cluster.clone(),
                clock: clock.clone(),
                unit,
                keeper: (replication.is_in_cluster() && ownership.is_some())
                    .then(|| HistoryKeeper::new(self.runner, cluster, &self.journal.to_string())),
                ownership,
                replication,
            }),
            Err(failure) => {
                if let Some(ownership) = ownership {
                    ownership.release(self.runner).await;
                }
                Err(failure)
            }
        }
    }
}

impl ClusterClaim {
    pub(crate) fn steps(&self, fleets: &OpenFleets, turns: RecheckTurns) -> ClusterSteps {
        let positions = self.ownership.as_ref().map(Ownership::positions);
        ClusterSteps {
            cluster: self.cluster.clone(),
            turns,
            permit: StopPermit {
                fleets: fleets.clone(),
                cluster: self.cluster.id().to_string(),
                positions: positions.unwrap_or_default(),
                stops: self.ownership.as_ref().map(|own| own.stops.clone()),
                login: self.ownership.as_ref().map(|own| own.login.clone()),
            },
        }
    }

    pub(crate) fn take_safe_writes(&mut self) -> Vec<SafeWrite> {
        let ownership = self.ownership.as_mut();
        ownership.map_or_default(Ownership::take_safe_writes)
    }

    pub(crate) fn take_holds(&mut self) -> Vec<Request> {
        let ownership = self.ownership.as_mut();
        ownership.map_or_default(|own| std::mem::take(&mut own.holds))
    }

    /// The error for a run that another journal has adopted.
    pub(crate) fn refusal_to_drive(&self, runner: &Runner, run: RunId) -> Option<Failure> {
        self.ownership.as_ref()?.refusal_to_drive(runner, run)
    }

    /// Flushes the replica first, because one in the cluster needs the lease. Returns a failure if
    /// the lease had been lost.
    pub(crate) async fn release(self, runner: &Runner) -> Option<Failure> {
        if let Some(keeper) = self.keeper {
            keeper.finish().await;
        }
        self.replication.finish(runner).await;
        let lost = match self.ownership {
            Some(ownership) => ownership.release(runner).await,
            None => None,
        };
        // Last, so that the next worker finds the lease free.
        let claim_lost = release_unit(self.unit).await;
        claim_lost.or_else(|| lost.as_ref().map(ownership::lease_lost))
    }
}

/// What a cluster's worker runs its steps with. The connection rests when the worker does.
pub(crate) struct ClusterSteps {
    cluster: Arc<Cluster>,
    turns: RecheckTurns,
    permit: StopPermit,
}

impl ClusterSteps {
    pub(crate) fn registry(&self) -> Registry {
        let stops = Registry::new().permit(self.permit.clone());
        windlass_workflows::register_with_turns(stops, &self.cluster, &self.turns)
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
) -> Result<UnlessTaken<Option<UnitClaim>>, Failure> {
    let Some(member) = member else {
        return Ok(Ok(None));
    };
    match member.holder_of(unit).await {
        Some(holder) => Ok(Err(holder)),
        None => Ok(member.claim(unit).await?.map(Some)),
    }
}

/// Returns a failure if the claim had been lost.
pub(crate) async fn release_unit(unit: Option<UnitClaim>) -> Option<Failure> {
    let unit = unit?;
    if unit.is_lost() {
        return Some(ownership::claim_lost());
    }
    unit.release().await;
    None
}

pub(crate) fn claimed_by(unit: &str, holder: &LockOwner) -> Failure {
    Failure::new(
        FailureClass::Busy,
        format!("another runner of this journal drives {unit}: {holder}"),
        "`windlass list` shows its runs",
    )
}
