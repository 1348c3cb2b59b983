//! Pauses a pool as soon as it is created. Otherwise its nodes would update with the next hop.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{Cluster, PoolName, Query, Snapshot};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{LIST_POOLS, PATCH_POOL, Permission};
use windlass_common::undone;
use windlass_engine::{ActivityContext, ActivityError, Upkeep};
use windlass_openshift::guard::urgent::rolls_by_hand;
use windlass_openshift::guard::{GUARDED, mark_held, refuses};
use windlass_openshift::pause::{EMPTY_POOL, pause};
use windlass_openshift::pool::{ListPools, PoolState};

fn describe(pool: &str, is_empty: bool) -> String {
    if is_empty {
        format!("pool {pool} {EMPTY_POOL}")
    } else {
        format!("pool {pool} was created without a pause")
    }
}

/// A run keeps this, and takes the pools over when it next lists them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PauseNewPools {
    pub known: BTreeSet<PoolName>,
}

impl PauseNewPools {
    fn is_due(&self, pool: &MachineConfigPool) -> bool {
        !pool.spec.paused
            && !rolls_by_hand(pool)
            && !pool.is_required_for_upgrade()
            && !self.known.contains(&PoolName::new(pool.name()))
    }

    async fn due(&self, cluster: &Cluster) -> Result<Vec<MachineConfigPool>, ActivityError> {
        let mut pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        pools.retain(|pool| self.is_due(pool));
        Ok(pools)
    }
}

impl ClusterActivity for PauseNewPools {
    card!("pause-new-pools", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const UPKEEP: Upkeep = Upkeep::Always;
    type Output = ();

    fn summary(&self) -> String {
        "pause the pools that were created during the run".to_owned()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_POOLS, PATCH_POOL]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let is_guarded = pools.iter().any(|pool| pool.annotation(GUARDED).is_some());
        for pool in pools.iter().filter(|pool| self.is_due(pool)) {
            pause(&cx, pool).await?;
            if is_guarded {
                mark_held(cluster, pool, cx.attempt().run).await?;
            }
        }
        Ok(())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let due = self.due(cx.world()).await?;
        if due.is_empty() {
            return Ok(None);
        }
        // A pool's own count is 0 until its controller has seen it. The pause matters more than the
        // wording, so it does not wait for a list of nodes.
        let snapshots = cx.world().snapshots();
        let nodes = snapshots.borrow().nodes.clone();
        let is_empty = |pool: &MachineConfigPool| {
            !nodes.is_empty() && !nodes.values().any(|node| pool.selects(node))
        };
        let line = |pool: &MachineConfigPool| describe(pool.name(), is_empty(pool));
        Ok(Some(due.iter().map(line).collect::<Vec<_>>().join("; ")))
    }

    /// A new pool is no reason to stop. If its nodes have moved, that is reported by itself.
    async fn is_covered(&self, _: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        Ok(true)
    }

    async fn may_back_off(&self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        for pool in self.due(cx.world()).await? {
            if !refuses(cx.world(), &pool).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        let has_new = |snapshot: &Snapshot| snapshot.pools.values().any(|it| self.is_due(it));
        undone::await_sign(&cx, undone::AT_ONCE, &has_new).await;
    }
}

/// The watch that tells the run of those pools, so that their pauses go on record.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WatchNewPools {
    pub seen: BTreeSet<PoolName>,
}

impl ClusterActivity for WatchNewPools {
    card!("watch-new-pools", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const UPKEEP: Upkeep = Upkeep::Always;
    type Output = Option<PoolState>;

    fn summary(&self) -> String {
        "look for a new pool".to_owned()
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_POOLS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let pools = ListPools {}.run(cx).await?;
        Ok(pools.into_iter().find(|it| !self.seen.contains(&it.name)))
    }

    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        let has_new = |snapshot: &Snapshot| {
            let mut pools = snapshot.pools.values();
            pools.any(|it| !self.seen.contains(&PoolName::new(it.name())))
        };
        undone::await_sign(&cx, undone::AT_ONCE, &has_new).await;
    }
}

#[cfg(test)]
mod tests {
    use windlass_openshift::pause::is_about_empty_pools;

    use super::*;

    #[test]
    fn a_finding_is_harmless_only_if_all_its_pools_are_empty() {
        for (pools, is_harmless) in
            [(&[true][..], true), (&[true, true], true), (&[false], false), (&[false, true], false)]
        {
            let lines: Vec<String> = pools.iter().map(|it| describe("gpu", *it)).collect();
            assert_eq!(is_about_empty_pools(&lines.join("; ")), is_harmless);
        }
        assert!(is_about_empty_pools("pool gpu is new, and has no nodes"));
    }
}
