//! Pools are paused so that their nodes reboot only after an approval.

use std::sync::{Mutex, MutexGuard, PoisonError};

use windlass_activities::update::canary::Wave;
use windlass_activities::update::max_unavailable::{CHANGED, SetMaxUnavailable};
use windlass_activities::update::pool::{
    AwaitPool, FindPools, PausePool, PoolPause, PoolState, rollout_limit,
};
use windlass_activities::update::return_pool::{PoolReturned, ReturnPool};
use windlass_cluster::{PoolName, RenderedConfig};
use windlass_engine::WorkflowResult;

use super::enforce_pause::{allow_unpause, refuse_unpause};
use super::guard::{guard_too, is_guarded};
use super::health_checks::{Reboots, pause_health_checks};
use super::update::Update;
use crate::run::{Change, Rank, Reverted, Run};

/// The pool of the control plane.
const MASTER: &str = "master";

/// The name of the request that lets whole pools roll.
pub(crate) const UNPAUSE: &str = "unpause";

/// The patch for the pauses of [`UnplannedPools`].
const PAUSES_UNPLANNED: &str = "unplanned-pools-are-paused";

/// The pools that an update has paused, although it expects no rollout of them: they had no nodes,
/// or did not exist, when it listed the pools. Each is as it was before its pause.
#[derive(Default)]
pub(crate) struct UnplannedPools(Mutex<Vec<PoolState>>);

impl UnplannedPools {
    fn get(&self) -> MutexGuard<'_, Vec<PoolState>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What the gate of such a pool must say, even if it was approved in advance.
    pub(super) fn news(&self, pool: &PoolName) -> Option<String> {
        let is_unplanned = self.get().iter().any(|it| it.name == *pool);
        is_unplanned.then(|| format!("the plan showed no nodes to update in pool {pool}"))
    }
}

impl Update<'_> {
    /// Pauses every pool that the run does not hold yet. A hop does so after its hooks, which may
    /// take hours; a slot of operators with each of its checks.
    pub(super) async fn pause_other_pools(&self) -> WorkflowResult<()> {
        let run = self.run;
        if !run.patched_onward("pools-listed-before-hops") {
            return Ok(());
        }
        self.pause_unplanned(&run.step(FindPools {}).await?).await
    }

    /// Takes over the pools that were created during the run.
    pub(super) async fn pause_new_pools(&self) -> WorkflowResult<()> {
        if !self.known_pools.is_watching() {
            return Ok(());
        }
        let mut listed = self.run.step(FindPools {}).await?;
        listed.retain(|pool| self.known_pools.lacks(pool));
        self.pause_unplanned(&listed).await
    }

    async fn pause_unplanned(&self, listed: &[PoolState]) -> WorkflowResult<()> {
        let run = self.run;
        let held = run.pending(Rank::Pool);
        for pool in listed {
            let is_taken = held.contains(&pool_key(&pool.name)) && !self.known_pools.lacks(pool);
            let is_due = can_be_paused(pool) && !is_taken;
            if is_due && run.patched_onward(PAUSES_UNPLANNED) {
                let mut pool = pool.clone();
                pool.expect_new_target();
                if self.known_pools.lacks(&pool) && pool.is_paused_by_us() {
                    // The worker has paused it, maybe before it got its present target.
                    (pool.paused, pool.pause) = (false, None);
                    pool.target = pool.rolled_out.clone();
                }
                pause_pool(run, &pool, self.settings.left_paused.contains(&pool.name)).await?;
                self.known_pools.add(run, std::slice::from_ref(&pool));
                self.unplanned.get().push(pool.clone());
                refuse_unpause(run, &pool.name).await?;
                guard_too(run, &pool.name).await?;
            }
        }
        Ok(())
    }

    /// Takes over what an earlier run left paused, although it shows no pending update: a node may
    /// have joined it. Does not change the cluster.
    pub(super) fn adopt_other_pools(&self, listed: &[PoolState]) -> WorkflowResult<()> {
        for pool in listed {
            let is_left = pool.paused && self.settings.left_paused.contains(&pool.name);
            if is_left && !pool.waits_for_update() && self.run.patched_onward(PAUSES_UNPLANNED) {
                adopt_pool(self.run, pool)?;
                self.unplanned.get().push(pool.clone());
            }
        }
        Ok(())
    }

    /// Ends the pauses of [`UnplannedPools`]. One whose nodes would reboot has its gate and its
    /// rollout like any other. Returns those. No pool is held after that, so it lifts the guard.
    pub(crate) async fn unpause_other_pools(
        &self,
        waves: &[Wave],
    ) -> WorkflowResult<Vec<PoolState>> {
        let Self { run, settings, .. } = *self;
        Box::pin(self.pause_new_pools()).await?;
        let mut rolled_out = Vec::new();
        // The list can grow during a rollout.
        for index in 0.. {
            let Some(before) = self.unplanned.get().get(index).cloned() else {
                break;
            };
            let was_paused_by_others =
                before.paused && !settings.left_paused.contains(&before.name);
            if !was_paused_by_others && unpause_if_idle(run, &before).await? {
                continue;
            }
            let mut listed = settings.resized(run.step(FindPools {}).await?).into_iter();
            let pool = match listed.find(|now| now.name == before.name) {
                // Its status may not count a node yet that has just joined.
                Some(now) if now.nodes > 0 || !was_paused_by_others => PoolState {
                    nodes: now.nodes.max(1),
                    max_unavailable: now.max_unavailable,
                    ..before
                },
                Some(_) | None => {
                    run.settle(&pool_key(&before.name));
                    continue;
                }
            };
            if !settings.rounds {
                pause_health_checks(run, Reboots::Rolling).await?;
            }
            Box::pin(self.approve_and_unpause_pool(&pool, waves)).await?;
            rolled_out.push(pool);
        }
        run.revert(Rank::NewPools).await?;
        if !self.is_guard_a_freeze() {
            run.revert(Rank::Guard).await?;
        }
        Ok(rolled_out)
    }
}

/// False if its nodes would reboot. It then stays paused.
async fn unpause_if_idle(run: &Run, pool: &PoolState) -> WorkflowResult<bool> {
    let name = &pool.name;
    allow_unpause(run, name).await?;
    run.stop_keeping(&pool_key(name));
    let unpause = run.step(return_pool(run, name));
    if let PoolReturned::Owed { .. } = unpause.or_ask(format!("rollout-{name}")).await? {
        keep_paused(run, pool);
        refuse_unpause(run, name).await?;
        return Ok(false);
    }
    run.settle(&pool_key(name));
    Ok(true)
}

pub(super) fn return_pool(run: &Run, pool: &PoolName) -> ReturnPool {
    ReturnPool {
        pool: pool.clone(),
        is_guarded: is_guarded(run),
    }
}

/// Records that a pool is paused, or is about to be. On every ending it is unpaused, unless its
/// nodes would reboot or it was `found_paused`.
pub(crate) fn hold_pool(
    run: &Run,
    pool: &PoolName,
    text: String,
    found_paused: bool,
) -> WorkflowResult<()> {
    let change = Change::new(&pool_key(pool), text, Rank::Pool).with_prior(found_paused);
    let pool = pool.clone();
    run.change(change, move |run| async move {
        if found_paused && run.patched("found-paused-stays-paused") {
            run.settle(&pool_key(&pool));
            run.note(format!(
                "Pool {pool} is still paused, as it was before this run."
            ));
            return Ok(Reverted::Left);
        }
        Ok(match run.step(return_pool(&run, &pool)).await? {
            PoolReturned::Returned | PoolReturned::AlreadyReturned | PoolReturned::Gone => {
                Reverted::Done
            }
            PoolReturned::Owed { .. } => Reverted::Left,
        })
    })
}

/// Pauses a pool for an update, and keeps it paused.
pub(super) async fn pause_pool(run: &Run, pool: &PoolState, is_ours: bool) -> WorkflowResult<()> {
    hold_pool(run, &pool.name, pool_text(pool), pool.paused && !is_ours)?;
    if pool.is_resized {
        hold_size(run, &pool.name)?;
    }
    run.make_and_keep(pool_key(&pool.name), pause(pool)).await
}

/// Takes over a paused pool, also one that a person paused. Does not change the cluster.
pub(super) fn adopt_pool(run: &Run, pool: &PoolState) -> WorkflowResult<()> {
    hold_pool(run, &pool.name, pool_text(pool), false)?;
    keep_paused(run, pool);
    if pool.is_resized {
        hold_size(run, &pool.name)?;
    }
    Ok(())
}

/// Records that a pool's `maxUnavailable` is changed, by this run or by one that is lost.
pub(super) fn hold_size(run: &Run, pool: &PoolName) -> WorkflowResult<()> {
    let text = format!(
        "maxUnavailable of pool {pool} is changed. To put it back by hand: oc edit mcp/{pool}; \
         its annotation {CHANGED} has the earlier value"
    );
    let back = SetMaxUnavailable {
        pool: pool.clone(),
        value: None,
    };
    run.change_undone_by(
        Change::new(&size_key(pool), text, Rank::MaxUnavailable),
        back,
    )
}

pub(super) fn size_key(pool: &PoolName) -> String {
    format!("pool/{pool}/max-unavailable")
}

pub(super) fn keep_paused(run: &Run, pool: &PoolState) {
    run.keep(pool_key(&pool.name), &pause(pool));
}

fn pause(pool: &PoolState) -> PausePool {
    PausePool {
        pool: pool.name.clone(),
        even_required: false,
    }
}

/// These pools are unpaused, and roll until the request [`UNPAUSE`] is settled.
pub(crate) fn name_unpause(run: &Run, pools: &[&str]) {
    let text = format!(
        "the unpause of {}, whose nodes update at any hour. To hold those that are not chosen \
         yet: oc patch mcp {} --type=merge -p '{{\"spec\":{{\"paused\":true}}}}'",
        pools.join(", "),
        pools.join(" ")
    );
    run.name_request_at_end(UNPAUSE, text);
}

/// Waits until every node of a pool is back, with another configuration than `was`.
pub(crate) async fn await_pool(
    run: &Run,
    pool: &PoolState,
    was: Option<&RenderedConfig>,
    name: &str,
) -> WorkflowResult<()> {
    let wait = AwaitPool {
        pool: pool.name.clone(),
        was: was.cloned(),
        stall_seconds: None,
    };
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
fn can_be_paused(pool: &PoolState) -> bool {
    pool.name.as_str() != MASTER && !pool.required
}

/// Whether the only node is a control-plane node.
pub(super) fn is_single_node(pools: &[PoolState]) -> bool {
    let mut with_nodes = pools.iter().filter(|pool| pool.nodes > 0);
    with_nodes
        .next()
        .is_some_and(|pool| pool.name.as_str() == MASTER && pool.nodes == 1)
        && with_nodes.next().is_none()
}

pub(crate) fn pool_key(pool: &PoolName) -> String {
    format!("pool/{pool}/paused")
}

/// The pool that a pause key refers to. Keys are persisted, and other programs read them.
pub fn paused_pool(key: &str) -> Option<&str> {
    key.strip_prefix("pool/")?.strip_suffix("/paused")
}

pub(super) fn pool_text(pool: &PoolState) -> String {
    let PoolState { name, pause, .. } = pool;
    let found = match pause {
        Some(PoolPause { by, since }) => format!(
            " (by {by} since {})",
            since.to_datetime().format("%Y-%m-%d %H:%M UTC")
        ),
        None if pool.paused => " (since before this run)".to_owned(),
        None => String::new(),
    };
    format!(
        "pool {name} is paused{found}. To unpause it by hand, which reboots its nodes if an \
         update is waiting: oc patch mcp/{name} --type=merge -p \
         '{{\"spec\":{{\"paused\":false}}}}'"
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
        let changes: Vec<PoolName> = pools_to_pause(pools)
            .into_iter()
            .map(|pool| pool.name)
            .collect();
        assert_eq!(changes, ["infra".into(), "worker".into()]);
    }
}
