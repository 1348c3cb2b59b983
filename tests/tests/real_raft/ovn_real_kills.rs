//! Member replacement on real Raft, with workers that die at every journal boundary. Skipped with a
//! notice if there are no database servers.
//!
//! Catches: after a crash, a step mistakes its own effect for an external change.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded single-crash cases by N; `WINDLASS_SEED=N` repeats one.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use futures::FutureExt as _;
use parking_lot::Mutex;
use windlass_engine::journal::{Journal, MemoryJournal};
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Before, CommandId, Event};
use windlass_sim::Rng;
use windlass_tests::real::{Case, LeavingMember, RealOvnHarness, try_first};
use windlass_tests::{DyingJournal, RunOutcome, seeds};

/// More workers than any run needs at one step each.
const MAX_WORKERS: u64 = 400;

/// An uninterrupted run makes fewer than about fifty appends.
const APPENDS: std::ops::Range<u64> = 1..50;

/// The member states that the guarantee covers.
const LEAVING: [LeavingMember; 4] = [
    LeavingMember::Follower,
    LeavingMember::NorthboundLeader,
    LeavingMember::LeaderOfBoth,
    LeavingMember::DeadLeader,
];

/// Drives a run to completion with successive workers, each on the journal it is given.
async fn by_many<J: Journal + 'static>(
    real: &RealOvnHarness,
    hook: Option<Arc<dyn AttemptHook>>,
    dying: impl Fn(u64) -> J,
) -> Result<u64> {
    for worker in 0..MAX_WORKERS {
        match real.drive(dying(worker), hook.clone()).await? {
            RunOutcome::Completed => return Ok(worker + 1),
            RunOutcome::Stuck(_) => {}
            other @ (RunOutcome::Failed(_)
            | RunOutcome::Parked(_)
            | RunOutcome::Held(_)
            | RunOutcome::AtGates(_)) => {
                bail!("{other:?}: {}", real.cluster.last_failure())
            }
        }
    }
    bail!("{MAX_WORKERS} workers did not come to the end: {:?}", real.cluster.ending())
}

/// The number of steps in the history.
fn steps(real: &RealOvnHarness) -> usize {
    real.cluster
        .history()
        .iter()
        .filter(|record| matches!(record.event, Event::ActivityScheduled { .. }))
        .count()
}

/// The worker dies after each append, with the resulting effect applied but unrecorded.
///
/// A resuming worker records the resume first, so every other worker advances one step and the rest
/// none.
async fn after_every_append(leaving: LeavingMember) -> Result<()> {
    let Some(real) = RealOvnHarness::start(leaving).await.context("the cluster")? else {
        return Ok(());
    };
    let dying = |worker: u64| DyingJournal::after(1 + worker % 2, &real.cluster.journal);
    let workers = by_many(&real, None, dying).await?;
    let steps = steps(&real);
    ensure!(workers >= 2 * steps as u64, "{workers} workers for {steps} steps");
    real.verify().await
}

/// At each step's first attempt, the journal starts rejecting appends and the effect does not
/// happen.
struct DieBefore {
    journal: MemoryJournal,
    met: Mutex<BTreeSet<CommandId>>,
}

impl AttemptHook for DieBefore {
    fn before(&self, info: &AttemptInfo) -> Before {
        if !self.met.lock().insert(info.attempt.command) {
            return Before::Proceed;
        }
        self.journal.fail_after(0);
        Before::Fail(ActivityError::unknown("crash", "the crash that was asked for"))
    }
}

/// The worker dies between each intent and its effect.
async fn before_every_effect(leaving: LeavingMember) -> Result<()> {
    let Some(real) = RealOvnHarness::start(leaving).await.context("the cluster")? else {
        return Ok(());
    };
    let hook = Arc::new(DieBefore { journal: real.cluster.journal.clone(), met: Mutex::default() });
    let workers = by_many(&real, Some(hook), |_| real.cluster.journal.reopen()).await?;
    let steps = steps(&real);
    ensure!(workers > steps as u64, "{workers} workers for {steps} steps");
    real.verify().await
}

/// The first four have each member and each kind of crash that the table has.
const CASES: [Case; 8] = [
    ("the leader of both, after every append", || {
        after_every_append(LeavingMember::LeaderOfBoth).boxed_local()
    }),
    ("a dead leader, after every append", || {
        after_every_append(LeavingMember::DeadLeader).boxed_local()
    }),
    ("a follower, before every effect", || {
        before_every_effect(LeavingMember::Follower).boxed_local()
    }),
    ("the leader of one, before every effect", || {
        before_every_effect(LeavingMember::NorthboundLeader).boxed_local()
    }),
    ("the leader of both, before every effect", || {
        before_every_effect(LeavingMember::LeaderOfBoth).boxed_local()
    }),
    ("a dead leader, before every effect", || {
        before_every_effect(LeavingMember::DeadLeader).boxed_local()
    }),
    ("a follower, after every append", || {
        after_every_append(LeavingMember::Follower).boxed_local()
    }),
    ("the leader of one, after every append", || {
        after_every_append(LeavingMember::NorthboundLeader).boxed_local()
    }),
];

#[test]
fn workers_that_die_at_every_boundary_kick_once() -> Result<()> {
    try_first(4, &CASES)
}

/// One crash at one boundary, then an undisturbed worker.
#[tokio::test]
async fn a_worker_that_dies_once_kicks_once() -> Result<()> {
    for seed in seeds(1) {
        let case = async {
            let mut rng = Rng::new(seed);
            let leaving = LEAVING[usize::try_from(rng.range(0..4))?];
            let Some(real) = RealOvnHarness::start(leaving).await.context("the cluster")? else {
                return Ok(());
            };
            let append = rng.range(APPENDS);
            let dying = |worker: u64| {
                let appends = if worker == 0 { append } else { u64::MAX };
                DyingJournal::after(appends, &real.cluster.journal)
            };
            by_many(&real, None, dying)
                .await
                .with_context(|| format!("{leaving:?}, append {append}"))?;
            real.verify().await
        };
        case.await.with_context(|| format!("WINDLASS_SEED={seed}"))?;
    }
    Ok(())
}
