//! Pools are paused so that their nodes reboot only after an approval.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::max_unavailable::{CHANGED, SetMaxUnavailable, TOO_MANY};
use windlass_activities::openshift::pause::BY_HAND;
use windlass_activities::openshift::pool::{
    AwaitPool, PausePool, PoolPause, PoolState, rollout_limit,
};
use windlass_activities::openshift::return_pool::{PoolReturned, ReturnPool};
use windlass_activities::text::recorded::{
    pool_state, revert_by_hand, revert_with_caveat, with_advice,
};
use windlass_cluster::{PoolName, RenderedConfig};
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::patch::Patch;
use crate::run::{Change, Rank, Reverted, Run};

/// The pool of the control plane.
const MASTER: &str = "master";

/// The name of the request that lets whole pools roll.
pub(crate) const UNPAUSE: &str = "unpause";

/// Whether the cluster itself refuses a worker's update that the run has not started.
pub(crate) fn is_guarded(run: &Run) -> bool {
    !run.pending(Rank::Guard).is_empty()
}

/// Starts the key of the step that pauses a wave's source again, with `--keep-paused`. It sorts
/// after the keys of the waves.
pub(crate) const KEPT_SOURCE: &str = "source/";

/// Whether pools open only to let the nodes of waves return. The guard allows such a move, so it
/// goes on holding them.
pub(crate) fn guard_outlasts_waves(run: &Run) -> bool {
    let keys = run.pending(Rank::Wave);
    keys.iter().any(|key| key.starts_with(KEPT_SOURCE))
        && run.patched_onward(Patch::GuardOutlastsWaves)
}

pub(crate) fn return_pool(run: &Run, pool: &PoolName) -> ReturnPool {
    ReturnPool {
        pool: pool.clone(),
        is_guarded: is_guarded(run) && !guard_outlasts_waves(run),
        own: run.own_pauses(pool),
    }
}

/// Unpauses a pool whose nodes have its target. It is `Owed` if they would reboot all the same. Also
/// returns whether the pool stays paused because that pause is someone else's.
pub(crate) async fn end_pause(run: &Run, pool: &PoolName) -> WorkflowResult<(PoolReturned, bool)> {
    let key = pool_key(pool);
    run.stop_keeping(&key);
    let step = return_pool(run, pool);
    let gate = format!("rollout-{pool}");
    let returned = run.step(step.clone()).or_ask(gate).await?;
    if matches!(returned, PoolReturned::Owed { .. }) {
        return Ok((returned, false));
    }
    let left = step.left_to_others(&returned);
    if let Some(what) = &left {
        run.report_left(what);
    }
    run.settle(&key);
    Ok((returned, left.is_some()))
}

/// Records that a pool is paused, or is about to be. On every ending it is unpaused, unless its
/// nodes would reboot, it was `found_paused`, or someone else has paused it since.
pub(crate) fn hold_pool(
    run: &Run,
    pool: &PoolName,
    text: String,
    found_paused: bool,
) -> WorkflowResult<()> {
    let change = Change::new(&pool_key(pool), text, Rank::Pool).with_prior(found_paused);
    let pool = pool.clone();
    run.change(change, move |run| async move {
        if found_paused && run.patched(Patch::FoundPausedStaysPaused) {
            run.settle(&pool_key(&pool));
            run.note(format!("Pool {pool} is still paused, as it was before this run."));
            return Ok(Reverted::Left);
        }
        Ok(match run.undo(return_pool(&run, &pool)).await? {
            PoolReturned::Returned
            | PoolReturned::AlreadyReturned
            | PoolReturned::HeldByOther { .. }
            | PoolReturned::Gone => Reverted::Done,
            PoolReturned::Owed { .. } => Reverted::Left,
        })
    })
}

/// Pauses a pool for its rounds, and keeps it paused.
pub(crate) async fn pause_pool(run: &Run, pool: &PoolState, is_ours: bool) -> WorkflowResult<()> {
    hold_pool(run, &pool.name, pool_text(pool), pool.paused && !is_ours)?;
    run.take_over_pause(&pool.name, pool.pause.as_ref());
    if pool.is_resized {
        hold_size(run, &pool.name)?;
    }
    let found = run.step(pause(pool)).await?.pool;
    // Someone has paused it since it was listed, so the end of the run must leave it paused.
    let is_foreign = found.pause.as_ref().is_some_and(|pause| !pause.is_ours());
    if !is_foreign {
        // It may have kept the record of an earlier run.
        run.take_over_pause(&pool.name, found.pause.as_ref());
    }
    if is_foreign && !pool.paused && run.patched_onward(Patch::ForeignPausesHold) {
        run.settle(&pool_key(&pool.name));
        hold_pool(run, &pool.name, pool_text(&found), true)?;
    }
    keep_paused(run, pool);
    Ok(())
}

/// Whether this update has paused the pool in a step that its replica lacked. The plan has the pools
/// that earlier runs have `left_paused`.
pub(crate) fn has_lost_pause(run: &Run, pool: &PoolState, left_paused: &[PoolName]) -> bool {
    pool.is_paused_by_us()
        && !left_paused.contains(&pool.name)
        && !run.pending(Rank::Pool).contains(&pool_key(&pool.name))
        && run.patched_onward(Patch::LostPoolPauses)
}

/// Takes over a paused pool, also one that a person paused. Does not change the cluster.
pub(crate) fn adopt_pool(run: &Run, pool: &PoolState) -> WorkflowResult<()> {
    hold_pool(run, &pool.name, pool_text(pool), false)?;
    run.take_over_pause(&pool.name, pool.pause.as_ref());
    keep_paused(run, pool);
    if pool.is_resized {
        hold_size(run, &pool.name)?;
    }
    Ok(())
}

/// The message of a step that has refused to start so many nodes.
pub(crate) fn size_refusal(failure: &WorkflowError) -> Option<String> {
    if let WorkflowError::Activity { error, .. } = failure
        && error.code == TOO_MANY
    {
        return Some(error.message.clone());
    }
    None
}

/// Records that a pool's `maxUnavailable` is changed, by this run or by one that is lost.
pub(crate) fn hold_size(run: &Run, pool: &PoolName) -> WorkflowResult<()> {
    let text = revert_by_hand(
        format!("maxUnavailable of pool {pool} is changed"),
        "put it back",
        format!("oc edit mcp/{pool}; its annotation {CHANGED} has the earlier value"),
    );
    let back = SetMaxUnavailable { pool: pool.clone(), value: None };
    run.change_undone_by(Change::new(&size_key(pool), text, Rank::MaxUnavailable), back)
}

/// Gives a pool a `maxUnavailable` for its rollout, and keeps others from raising it.
pub(crate) async fn resize_pool(run: &Run, pool: &PoolName, value: &str) -> WorkflowResult<()> {
    hold_size(run, pool)?;
    let resize = SetMaxUnavailable { pool: pool.clone(), value: Some(value.to_owned()) };
    let step = run.step(resize.clone());
    step.or_ask(format!("rollout-{pool}")).await?;
    run.keep(size_key(pool), &resize);
    Ok(())
}

pub(crate) fn size_key(pool: &PoolName) -> String {
    format!("pool/{pool}/max-unavailable")
}

pub(crate) fn keep_paused(run: &Run, pool: &PoolState) {
    run.keep(pool_key(&pool.name), &pause(pool));
}

/// Pauses a pool again that the run has let roll as a whole. Nodes that were chosen go on.
pub(crate) async fn close_pool(run: &Run, pool: &PoolState) -> WorkflowResult<()> {
    hold_pool(run, &pool.name, pool_text(pool), false)?;
    run.step(pause(pool)).reverts().await?;
    keep_paused(run, pool);
    run.settle_request(UNPAUSE);
    Ok(())
}

fn pause(pool: &PoolState) -> PausePool {
    PausePool { pool: pool.name.clone(), even_required: false }
}

/// These pools are unpaused, and roll until the request [`UNPAUSE`] is settled.
pub(crate) fn name_unpause(run: &Run, pools: &[&str]) {
    let text = with_advice(
        format!("the unpause of {}, whose nodes update at any hour", pools.join(", ")),
        format!(
            "hold those that are not chosen yet: oc patch mcp {} --type=merge -p \
             '{{\"spec\":{{\"paused\":true}}}}'",
            pools.join(" ")
        ),
    );
    run.name_request_at_end(UNPAUSE, |run| {
        if run.patched_onward(Patch::PauseAdviceHasManager) {
            format!("{text} {BY_HAND}")
        } else {
            text
        }
    });
}

/// Waits until every node of a pool is back, with another configuration than `was`.
pub(crate) async fn await_pool(
    run: &Run,
    pool: &PoolState,
    was: Option<&RenderedConfig>,
    name: &str,
) -> WorkflowResult<()> {
    let wait = AwaitPool::new(pool.name.clone(), was.cloned());
    let step = run.step(wait).timeout(rollout_limit(pool.nodes));
    step.or_ask(name).await.map(drop)
}

/// The pools that an update pauses and rolls out, in release order: smallest first, to limit the
/// impact of a bad release.
pub(crate) fn pools_to_pause(mut pools: Vec<PoolState>) -> Vec<PoolState> {
    pools.retain(|pool| can_be_paused(pool) && pool.nodes > 0);
    pools.sort_by(|a, b| (a.nodes, &a.name).cmp(&(b.nodes, &b.name)));
    pools
}

/// The others update with the control plane.
pub(crate) fn can_be_paused(pool: &PoolState) -> bool {
    pool.name.as_str() != MASTER && !pool.required
}

/// Whether the only node is a control-plane node.
pub(crate) fn is_single_node(pools: &[PoolState]) -> bool {
    let mut with_nodes = pools.iter().filter(|pool| pool.nodes > 0);
    with_nodes.next().is_some_and(|pool| pool.name.as_str() == MASTER && pool.nodes == 1)
        && with_nodes.next().is_none()
}

pub(crate) fn pool_key(pool: &PoolName) -> String {
    format!("pool/{pool}/paused")
}

/// The pool that a pause key refers to. Keys are persisted, and other programs read them.
pub fn paused_pool(key: &str) -> Option<&str> {
    key.strip_prefix("pool/")?.strip_suffix("/paused")
}

pub(crate) fn pool_text(pool: &PoolState) -> String {
    let PoolState { name, pause, .. } = pool;
    let found = match pause {
        Some(PoolPause { by, since }) => {
            format!(" (by {by} since {})", since.to_datetime().format("%Y-%m-%d %H:%M UTC"))
        }
        None if pool.paused => " (since before this run)".to_owned(),
        None => String::new(),
    };
    revert_with_caveat(
        pool_state(name, format!("is paused{found}")),
        "unpause it",
        "which reboots its nodes if an update is waiting",
        format!("oc patch mcp/{name} --type=merge -p '{{\"spec\":{{\"paused\":false}}}}'"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(name: &str, nodes: u32, required: bool) -> PoolState {
        let config = RenderedConfig::new(format!("rendered-{name}-1"));
        PoolState {
            name: name.into(),
            paused: false,
            target: config.clone(),
            rolled_out: config,
            nodes,
            max_unavailable: "1".to_owned(),
            required,
            pause: None,
            is_resized: false,
            updated: None,
        }
    }

    /// upstream: arbiter-required-for-upgrade
    #[test]
    fn pools_required_by_the_control_plane_are_not_paused() {
        let pools = vec![
            pool("arbiter", 1, true),
            // Recorded before pools had the required flag.
            pool("master", 2, false),
            pool("worker", 5, false),
            pool("infra", 3, false),
            pool("empty", 0, false),
        ];
        let changes: Vec<PoolName> =
            pools_to_pause(pools).into_iter().map(|pool| pool.name).collect();
        assert_eq!(changes, ["infra".into(), "worker".into()]);
    }
}
