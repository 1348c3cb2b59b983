//! Cluster ownership: a worker acquires the lease before driving anything and releases it when
//! done.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::lease::{
    self, AcquireMode, Claim, Holder, LeaseError, LeaseGuard, Lost, ReleaseOutcome, RunPositions,
};
use windlass_engine::control::Request;
use windlass_engine::journal::JournalId;
use windlass_engine::{Clock as _, OpenRun, RunId, SystemClock, WorkerHandle};
use windlass_history::run::open_pool::{OpenPool, pool_in_doubt};
use windlass_history::run::overtaken::Expectation;

use crate::drive::login::LoginKeeper;
use crate::drive::lookout::Lookout;
use crate::drive::make_safe::{MakeSafe, SafeWrite};
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::host::identity::{current_user, hostname, machine_id};
use crate::owner::{LeaseReading, standing_of, standing_refusal};
use crate::restore::lacked_position;
use crate::runner::Runner;
use crate::shared::UnitClaim;
use crate::stops::StopKeeper;

/// A cluster that this process drives.
pub(crate) struct Ownership {
    held: LeaseGuard,
    journal: String,
    pub(crate) stops: StopKeeper,
    pub(crate) login: LoginKeeper,
    pub(crate) lookout: Lookout,
    /// The pauses of overtaken runs, until they are recorded.
    pub(crate) holds: Vec<Request>,
    /// The pools that it paused first, until they are recorded.
    safe_writes: Vec<SafeWrite>,
}

/// Bounds shutdown when the API server does not respond.
const RELEASE_LIMIT: Duration = Duration::from_secs(5);

/// Acquires the lease for this journal and claims adopted runs in the same write. Waits until no
/// other worker can be acting on the cluster.
pub(crate) async fn acquire(
    runner: &Runner,
    cluster: &Arc<Cluster>,
    journal: JournalId,
    taking: &AcquireMode,
    adopting: &[RunId],
) -> Result<Ownership, Failure> {
    let holder = holder(runner.journal_dir()?, journal)?;
    take(runner, cluster, holder, taking, adopting).await
}

/// Acquires the lease if it is free. Under a claim in a shared journal, it is also taken at once
/// from a worker with an earlier claim. That worker's writes are waited out all the same.
/// Without a cluster there is no lease.
pub(crate) async fn acquire_under(
    runner: &Runner,
    cluster: &Arc<Cluster>,
    journal: JournalId,
    claim: Option<&UnitClaim>,
) -> Result<Option<Ownership>, Failure> {
    if cluster.is_none() {
        return Ok(None);
    }
    let Some(claim) = claim else {
        let acquired = acquire(runner, cluster, journal, &AcquireMode::IfFree, &[]).await;
        return acquired.map(Some);
    };
    // Each claim is a holder of its own: an earlier one may have ended before its wait was over.
    let home = format!("{}.{}.{}", hostname(), std::process::id(), claim.revision());
    let id = cluster.id().as_str();
    let holder = Holder::with_claim(home, journal.to_string(), id, claim.revision());
    tokio::select! {
        biased;
        () = claim.lost() => Err(claim_lost()),
        taken = take(runner, cluster, holder, &AcquireMode::IfFree, &[]) => taken.map(Some),
    }
}

async fn take(
    runner: &Runner,
    cluster: &Arc<Cluster>,
    holder: Holder,
    taking: &AcquireMode,
    adopting: &[RunId],
) -> Result<Ownership, Failure> {
    runner.refuse_own_cluster(cluster).await?;
    let claim =
        Claim { holder, who: current_user(), pid: std::process::id(), held: runner.leases.clone() };
    let held = lease::take(cluster, &claim, taking, adopting, &|text| {
        runner.report(RunnerEvent::LeaseProgress(text));
    })
    .await?;
    let stops = StopKeeper::new(cluster, held.stops());
    // The first holder of a new lease puts back the stops of one that was deleted.
    if held.epoch() == 1 {
        let id = cluster.id().to_string();
        let last = runner.read_unblocked(move |runner| runner.last_word_on(&id));
        if let Some((run, word)) = last.await {
            stops.add(run, word);
        }
    }
    Ok(Ownership {
        held,
        journal: claim.holder.journal,
        stops,
        login: LoginKeeper::new(cluster),
        lookout: Lookout::new(runner, cluster),
        holds: Vec::new(),
        safe_writes: Vec::new(),
    })
}

/// Fails before any prompt if another worker drives the cluster.
pub(crate) async fn refuse_if_held(runner: &Runner, cluster: &Cluster) -> Result<(), Failure> {
    if cluster.is_none() {
        return Ok(());
    }
    let us = existing_holder(runner)?;
    Ok(lease::check_available(cluster, us.as_ref(), &|text| {
        runner.report(RunnerEvent::LeaseProgress(text));
    })
    .await?)
}

/// Our lease holder identity, if the journal was ever written.
pub(crate) fn existing_holder(runner: &Runner) -> Result<Option<Holder>, Failure> {
    if runner.is_shared() {
        let store = match runner.etcd() {
            Err(failure) if failure.kind == FailureClass::NotFound => None,
            store => store?,
        };
        let id = store.map(|store| store.journal_id()).transpose()?.flatten();
        // It only tells this journal's workers from others, and never holds the lease.
        return Ok(id.map(|id| Holder::with_claim(hostname(), id.to_string(), "", 0)));
    }
    let dir = runner.journal_dir()?;
    let id = JournalId::read(dir)?;
    id.map(|id| holder(dir, id)).transpose()
}

fn holder(dir: &Path, id: JournalId) -> Result<Holder, Failure> {
    static START: OnceLock<String> = OnceLock::new();
    let start = START.get_or_init(|| RunId::generate(SystemClock.now()).to_string()).clone();
    // A copy of the journal is another file, on another machine or on this one.
    let file = dir.join("journal.id");
    let place = std::fs::metadata(&file).map_err(|e| Failure::io("looking at", &file, &e))?.ino();
    // The machine id is confidential.
    let place = blake3::hash(format!("{}/{place}", machine_id()).as_bytes());
    let home = format!("{}.{}", hostname(), &place.to_hex()[..10]);
    Ok(Holder { home, journal: id.to_string(), start })
}

impl Ownership {
    /// Closes the pools that these runs have left open, and finds which runs are overtaken.
    pub(crate) async fn take_up(
        &mut self,
        runner: &Runner,
        cluster: &Arc<Cluster>,
        runs: &[OpenRun],
    ) {
        let make_safe = MakeSafe::on(runner, cluster);
        let lease = self.reading();
        for state in runs {
            let run = state.run;
            if state.ended.is_some()
                || state.cluster.as_deref() != Some(cluster.id().as_str())
                || !lease.is_ours(run)
            {
                continue;
            }
            // Also for an overtaken run: nothing else would close its round when the window ends.
            if let Some(pool) = pool_in_doubt(state) {
                let writes = make_safe.pause_pools(&[OpenPool { run, pool }]).await;
                self.safe_writes.extend(writes);
            }
            let history = self.lookout.history(run).await.unwrap_or_default();
            self.lookout.add(run, Expectation::of(&history));
            // A history that the lease shows to be outdated gets the hold of a restored journal.
            let on_lease = self.positions().on_lease(run);
            if on_lease.is_none_or(|it| lacked_position(&history, &it, false).is_none())
                && let Some(seen) = self.lookout.check(run, &make_safe.clock, &history).await
                && state.paused.is_none()
                && !state.cancelling
            {
                self.holds.push(seen.hold(run));
            }
        }
    }

    /// The number of times the lease was acquired.
    pub(crate) fn epoch(&self) -> u64 {
        self.held.epoch()
    }

    /// Whether the runner before this one stopped in an orderly way.
    pub(crate) fn was_released(&self) -> bool {
        self.held.was_released()
    }

    pub(crate) fn take_safe_writes(&mut self) -> Vec<SafeWrite> {
        std::mem::take(&mut self.safe_writes)
    }

    pub(crate) fn positions(&self) -> RunPositions {
        self.held.positions()
    }

    /// The lease as it was taken.
    pub(crate) fn reading(&self) -> LeaseReading {
        LeaseReading {
            record: Some(self.held.as_taken().clone()),
            journal: Some(self.journal.clone()),
            driver: None,
        }
    }

    /// The error for a run that is not this journal's to drive.
    pub(crate) fn refusal_to_drive(&self, runner: &Runner, run: RunId) -> Option<Failure> {
        let lease = Some(self.reading()).filter(|lease| !lease.is_ours(run))?;
        standing_refusal(&standing_of(run, &runner.readable(run), &lease, None))
    }

    /// Tells whether renewals are failing: the cluster is away, or the login has ended.
    pub(crate) fn is_cut_off(&self) -> impl Fn() -> bool + Send + Sync + use<> {
        let trouble = self.held.trouble();
        move || trouble.borrow().is_some()
    }

    /// Stops the worker as soon as the lease is lost, even if it is idle. Until then it reports
    /// when renewals begin to fail, and when they succeed again.
    pub(crate) fn watch(
        &self,
        worker: WorkerHandle,
        on_trouble: Box<dyn Fn(Option<String>) + Send>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let mut lost = self.held.lost();
        let mut trouble = self.held.trouble();
        async move {
            while lost.borrow_and_update().is_none() {
                tokio::select! {
                    Ok(()) = lost.changed() => {}
                    Ok(()) = trouble.changed() => on_trouble(trouble.borrow_and_update().clone()),
                    else => return,
                }
            }
            worker.stop();
        }
    }

    /// Releases the lease. If it was lost, returns who took it.
    pub(crate) async fn release(self, runner: &Runner) -> Option<Lost> {
        let is_lost = self.held.lost().borrow().is_some();
        let release = async {
            // A run may end faster than its cancel reaches the list.
            if !is_lost && let Err(error) = self.stops.publish().await {
                runner.report(RunnerEvent::JournalWarning(&format!(
                    "the cluster's list of stops lacks what was last decided here: {error}"
                )));
            }
            self.held.release().await
        };
        match tokio::time::timeout(RELEASE_LIMIT, release).await {
            Ok(Ok(ReleaseOutcome::Released)) => {}
            Ok(Ok(ReleaseOutcome::Lost(lost))) => return Some(lost),
            Ok(Ok(ReleaseOutcome::LeftToExpire)) => runner.report(RunnerEvent::LeaseKept),
            Ok(Err(error)) => {
                runner.report(RunnerEvent::LeaseNotReleased { cause: &error.to_string() });
            }
            Err(_) => runner.report(RunnerEvent::LeaseNotReleased { cause: "no answer" }),
        }
        None
    }
}

pub(crate) fn claim_lost() -> Failure {
    Failure::new(
        FailureClass::Busy,
        "this runner has lost its claim in etcd; it has stopped and changed nothing since",
        "`windlass list` shows whether another runner has taken over; if not, `windlass resume`",
    )
    .because(FailureCause::ClaimLost)
}

/// The error for losing the lease to another worker.
pub(crate) fn lease_lost(lost: &Lost) -> Failure {
    let message = format!("{lost}; this runner has stopped and changed nothing since");
    Failure::new(
        FailureClass::Busy,
        message,
        "wait until that runner is done, then `windlass resume`; runs that continued elsewhere \
         are skipped",
    )
}

impl From<LeaseError> for Failure {
    fn from(error: LeaseError) -> Self {
        let (kind, next) = match &error {
            LeaseError::Driven { .. } => (
                FailureClass::Busy,
                "wait until that runner is done; if its machine is lost, `windlass resume` offers to \
                 take over its run, and a script uses `windlass adopt --from cluster`",
            ),
            LeaseError::Lost(lost) => return lease_lost(lost),
            LeaseError::Forbidden { .. } => (
                FailureClass::Failed,
                "`windlass rbac` prints the permissions that this login needs",
            ),
            LeaseError::Call { .. } => {
                (FailureClass::Unavailable, "fix this and retry; nothing was changed")
            }
        };
        let failure = Self::new(kind, error.to_string(), next);
        if let LeaseError::Forbidden { .. } = error {
            return failure.because(FailureCause::PermissionMissing);
        }
        failure
    }
}
