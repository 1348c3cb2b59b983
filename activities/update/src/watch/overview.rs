//! The whole update in a few numbers, with the pools that are not rolling out.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    ClusterVersion, Condition, Conditions as _, MachineConfigPool, View as _,
};
use windlass_cluster::{PoolName, Snapshot};
use windlass_common::recorder::HopState;
use windlass_engine::Timestamp;
use windlass_openshift::estimate;

use super::SkippedPools;
use super::stage::is_updated;
use super::warnings::deadline_of;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Overview {
    pub hop: Option<HopState>,
    /// The median that a plan would expect of a hop.
    pub usual_hop_seconds: u64,
    pub operators: usize,
    pub operators_updated: usize,
    pub operators_updating: Vec<String>,
    pub pools: Vec<PoolOverview>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolOverview {
    pub pool: PoolName,
    pub paused: bool,
    /// The nodes that have the pool's configuration. Early in a hop that is still the old one.
    pub updated: usize,
    pub total: usize,
    /// Since when all its nodes have had its configuration.
    pub completed_at: Option<Timestamp>,
    /// When a paused pool reaches the vendor's limit.
    pub deadline: Option<Timestamp>,
}

impl Overview {
    pub(super) fn of(
        snapshot: &Snapshot,
        cluster: &ClusterVersion,
        skipped: &SkippedPools,
    ) -> Self {
        let pools = snapshot.pools.values();
        let mut overview = Self {
            hop: HopState::of(&cluster.status.history),
            usual_hop_seconds: estimate::usual_hop_seconds(&cluster.status.history),
            pools: pools.map(|pool| PoolOverview::of(snapshot, pool, skipped)).collect(),
            ..Self::default()
        };
        // In a move to the multi-architecture image, every operator has the version from the start.
        let hop = overview.hop.as_ref();
        let keeps_version = hop
            .is_some_and(|it| it.completed_at.is_none() && it.from.as_ref() == Some(&it.version));
        for operator in snapshot.release_operators() {
            overview.operators += 1;
            let is_last = keeps_version && operator.name() == "machine-config";
            if !is_last && operator.rolled_out() == Some(cluster.status.desired.version.as_str()) {
                overview.operators_updated += 1;
            } else if operator.holds("Progressing").is_some() {
                overview.operators_updating.push(operator.name().to_owned());
            }
        }
        overview
    }
}

impl PoolOverview {
    fn of(snapshot: &Snapshot, pool: &MachineConfigPool, skipped: &SkippedPools) -> Self {
        let nodes = snapshot.nodes_of(pool);
        let mut overview = Self {
            pool: PoolName::new(pool.name()),
            paused: pool.spec.paused,
            updated: nodes.filter(|node| is_updated(node, pool)).count(),
            total: snapshot.nodes_of(pool).count(),
            completed_at: pool.holds("Updated").and_then(Condition::since),
            deadline: deadline_of(pool).map(|deadline| deadline.at),
        };
        if skipped.contains(pool) {
            overview.updated = 0;
            overview.completed_at = None;
        }
        overview
    }
}
