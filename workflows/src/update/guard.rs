//! The guard: the cluster itself refuses a worker's update that the run has not started.

use windlass_activities::openshift::guard::policy::{TICKETS, VERSION};
use windlass_activities::openshift::guard::{
    CloseHeldPools, FindGuardObstacle, GUARDED, GuardPools, HELD, LiftGuard, WatchGuard,
};
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_cluster::PoolName;
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::run::{Change, Rank, Reverted, Run};
use crate::steps::accounts::LIFTED_SIGNAL;
use crate::steps::pools::{KEPT_SOURCE, guard_outlasts_waves, hold_pool, is_guarded, pool_text};

const GATE: &str = "enforce-pause";

fn guard_key() -> String {
    format!("admission-policy/{TICKETS}")
}

/// Whether this is the key of the guard. Keys are persisted.
pub fn is_guard(key: &str) -> bool {
    key == guard_key()
}

/// The text of the change once a person has lifted the policy on nodes.
pub fn lifted_text(what: &str) -> String {
    with_removal(&format!("{what}; its other objects remain"))
}

fn with_removal(state: &str) -> String {
    revert_with_caveat(
        state,
        "remove them",
        "which lets unpaused pools roll",
        format!(
            "oc delete validatingadmissionpolicybinding,validatingadmissionpolicy {TICKETS} \
             {VERSION}; oc annotate mcp --all {HELD}- {GUARDED}-"
        ),
    )
}

/// The login that runs it may not be the one that has planned it.
pub(super) async fn set_up_guard_if_allowed(run: &Run, pools: Vec<PoolName>) -> WorkflowResult<()> {
    let Some(obstacle) = run.step(FindGuardObstacle {}).or_ask(GATE).await? else {
        return set_up_guard(run, pools).await;
    };
    let line = format!("the cluster did not enforce the pause: {obstacle}");
    if !run.evidence().contains(&line) {
        run.add_evidence(line);
    }
    Ok(())
}

/// It is not kept in force: deleting a policy is how a person overrides it.
pub(super) async fn set_up_guard(run: &Run, pools: Vec<PoolName>) -> WorkflowResult<()> {
    let text = with_removal(&format!(
        "admission policy {TICKETS} refuses every update of a worker that this run has not \
         started, also in an unpaused pool; {VERSION} refuses any other release"
    ));
    let key = guard_key();
    run.change(Change::new(&key, text, Rank::Guard), |run| async move {
        lift_guard(&run).await.map(|()| Reverted::Done)
    })?;
    let guard = GuardPools { pools, only_adds: false };
    run.step(guard).or_ask(GATE).await?;
    run.watch(LIFTED_SIGNAL, &WatchGuard {});
    Ok(())
}

/// Corrects the record once a person has lifted it. Use it only beside other work.
pub(super) async fn note_when_lifted(run: &Run) -> WorkflowResult<()> {
    run.more_unread(LIFTED_SIGNAL, 0).await;
    run.stop_keeping(LIFTED_SIGNAL);
    let what = run.unread(LIFTED_SIGNAL).pop().and_then(|it| it.to::<String>().ok());
    if let Some(what) = what.filter(|_| is_guarded(run)) {
        // A record keeps its first text.
        run.mark_reverted(guard_key());
        run.hold(guard_key(), lifted_text(&what), &())?;
        run.add_interference(what);
    }
    Ok(())
}

/// Adds a pool that the run has paused since.
pub(super) async fn guard_too(run: &Run, pool: &PoolName) -> WorkflowResult<()> {
    if is_guarded(run) {
        let guard = GuardPools { pools: vec![pool.clone()], only_adds: true };
        run.step(guard).or_ask(GATE).await?;
    }
    Ok(())
}

/// A pool that only the guard holds back is paused first, and goes on record.
async fn lift_guard(run: &Run) -> WorkflowResult<()> {
    if guard_outlasts_waves(run) {
        for key in run.pending(Rank::Wave) {
            match run.revert_one(&key).await {
                // The run's end tries that wave again, and reports it. Only an open source needs
                // the guard.
                Err(WorkflowError::Activity { .. }) if !key.starts_with(KEPT_SOURCE) => {}
                outcome => outcome?,
            }
        }
    }
    run.stop_keeping(LIFTED_SIGNAL);
    for pool in run.step(CloseHeldPools {}).await? {
        hold_pool(run, &pool.name, pool_text(&pool), false)?;
    }
    run.undo(LiftGuard {}).await.map(drop)
}
