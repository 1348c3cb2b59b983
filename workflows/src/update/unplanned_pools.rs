//! The pools that an update pauses, although it expects no rollout of them: they had no nodes, or
//! did not exist, when it listed the pools.

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::openshift::pool::{FindPools, PoolState};
use windlass_cluster::PoolName;
use windlass_engine::WorkflowResult;

use super::enforce_pause::refuse_unpause;
use super::guard::guard_too;
use super::new_pools::KnownPools;
use crate::patch::Patch;
use crate::run::{Rank, Run};
use crate::steps::pools::{adopt_pool, can_be_paused, has_lost_pause, pause_pool, pool_key};

pub(super) struct UnplannedPools<'a> {
    run: &'a Run,
    /// The pools that an earlier run left paused.
    left_paused: &'a [PoolName],
    pub(super) known: KnownPools,
    /// Each as it was before its pause.
    paused: Mutex<Vec<PoolState>>,
}

impl<'a> UnplannedPools<'a> {
    pub(super) fn new(run: &'a Run, left_paused: &'a [PoolName]) -> Self {
        Self { run, left_paused, known: KnownPools::default(), paused: Mutex::default() }
    }

    /// Pauses every pool that the run does not hold yet. A hop does so after its hooks, which may
    /// take hours; a slot of operators with each of its checks.
    pub(super) async fn pause_all(&self) -> WorkflowResult<()> {
        let run = self.run;
        if !run.patched_onward(Patch::PoolsListedBeforeHops) {
            return Ok(());
        }
        self.pause(&run.step(FindPools {}).await?).await
    }

    /// Takes over the pools that were created during the run.
    pub(super) async fn pause_new(&self) -> WorkflowResult<()> {
        if !self.known.is_watching() {
            return Ok(());
        }
        let mut listed = self.run.step(FindPools {}).await?;
        listed.retain(|pool| self.known.lacks(pool));
        self.pause(&listed).await
    }

    async fn pause(&self, listed: &[PoolState]) -> WorkflowResult<()> {
        let run = self.run;
        let held = run.pending(Rank::Pool);
        for pool in listed {
            let is_taken = held.contains(&pool_key(&pool.name)) && !self.known.lacks(pool);
            let is_due = can_be_paused(pool) && !is_taken;
            if is_due && run.patched_onward(Patch::UnplannedPoolsArePaused) {
                let mut pool = pool.clone();
                pool.expect_new_target();
                let is_new = self.known.lacks(&pool) && pool.is_paused_by_us();
                if is_new || has_lost_pause(run, &pool, self.left_paused) {
                    // The worker or a lost step has paused it, maybe before it got its present target.
                    (pool.paused, pool.pause) = (false, None);
                    pool.target = pool.rolled_out.clone();
                }
                pause_pool(run, &pool, self.left_paused.contains(&pool.name)).await?;
                self.known.add(run, std::slice::from_ref(&pool));
                self.paused().push(pool.clone());
                refuse_unpause(run, &pool.name).await?;
                guard_too(run, &pool.name).await?;
            }
        }
        Ok(())
    }

    /// Takes over what an earlier run left paused, although it shows no pending update: a node may
    /// have joined it. Does not change the cluster.
    pub(super) fn adopt_left(&self, listed: &[PoolState]) -> WorkflowResult<()> {
        for pool in listed {
            let is_left = pool.paused && self.left_paused.contains(&pool.name);
            if is_left
                && !pool.waits_for_update()
                && self.run.patched_onward(Patch::UnplannedPoolsArePaused)
            {
                adopt_pool(self.run, pool)?;
                self.paused().push(pool.clone());
            }
        }
        Ok(())
    }

    /// The same for the pools without nodes. The guard would exempt them otherwise, and a node that
    /// joins one would depend on its pause alone.
    pub(super) fn adopt_left_empty(&self, listed: &[PoolState]) -> WorkflowResult<()> {
        for pool in listed.iter().filter(|pool| can_be_paused(pool) && pool.nodes == 0) {
            let is_left = self.left_paused.contains(&pool.name) || pool.is_paused_by_us();
            if pool.paused && is_left && self.run.patched_onward(Patch::LeftEmptyPools) {
                adopt_pool(self.run, pool)?;
                self.paused().push(PoolState {
                    paused: false,
                    pause: None,
                    target: pool.rolled_out.clone(),
                    ..pool.clone()
                });
            }
        }
        Ok(())
    }

    /// What the gate of such a pool must say, even if it was approved in advance.
    pub(super) fn news(&self, pool: &PoolName) -> Option<String> {
        let is_unplanned = self.paused().iter().any(|it| it.name == *pool);
        is_unplanned.then(|| format!("the plan showed no nodes to update in pool {pool}"))
    }

    /// In the order of their pauses.
    pub(super) fn get(&self, index: usize) -> Option<PoolState> {
        self.paused().get(index).cloned()
    }

    fn paused(&self) -> MutexGuard<'_, Vec<PoolState>> {
        self.paused.lock()
    }
}
