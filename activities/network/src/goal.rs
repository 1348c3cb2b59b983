//! Whether a migration is still ahead, under way, or over.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterNetwork, MachineConfigPool, Namespace, NetworkOperator};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{LIST_POOLS, Permission, on};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::pool::PoolState;

use crate::live::is_annotated;
use crate::rbac::{READ_CONFIG, READ_OPERATOR};
use crate::{CLUSTER, NetworkPlugin};

/// Read for plans only. Unlike [`crate::infer::InferStep`], it needs no access to the hosts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindMigration {
    pub from: NetworkPlugin,
    pub to: NetworkPlugin,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationStanding {
    Ahead,
    UnderWay { is_live: bool },
    Over,
}

impl ClusterActivity for FindMigration {
    card!("find-migration", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = MigrationStanding;

    fn summary(&self) -> String {
        format!("find out whether the network is {} already", self.to)
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_CONFIG, READ_OPERATOR, LIST_POOLS, on("get", "", "namespaces")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MigrationStanding, ActivityError> {
        let cluster = cx.world();
        let network: ClusterNetwork = cluster.must_get(None, CLUSTER).await?;
        let operator: NetworkOperator = cluster.must_get(None, CLUSTER).await?;
        let migration = &operator.spec.migration;
        let to = self.to.name();
        let is_requested = migration.network_type == to;
        let is_set = migration.network_type.is_empty() && network.spec.network_type == to;
        if !is_requested && !is_set {
            return Ok(MigrationStanding::Ahead);
        }
        let is_applied = network.status.network_type == to;
        let is_live = migration.mode == "Live" || is_set && !is_applied && is_annotated(&network);
        let old: Option<Namespace> = cluster.get(None, self.from.namespace()).await?;
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let waits = |pool| PoolState::of(pool).waits_for_update();
        let has_pools_left = self.to.is_prepared_after_switch() && pools.iter().any(waits);
        Ok(if is_set && is_applied && old.is_none() && !has_pools_left {
            MigrationStanding::Over
        } else {
            MigrationStanding::UnderWay { is_live }
        })
    }
}
