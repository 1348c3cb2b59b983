//! The release of each node and pool. Only their rendered configurations have it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{CallError, Cluster, Snapshot};
use windlass_openshift::rendering::{release_of, target};

/// By configuration; `None` for one that does not say, or may not be read.
#[derive(Default)]
pub(super) struct ConfigReleases(pub(super) BTreeMap<String, Option<String>>);

/// The releases in a pool, as far as they can be read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct PoolReleases {
    /// That of the configuration which the pool rolls out.
    pub target: Option<String>,
    /// By node.
    pub nodes: BTreeMap<String, String>,
    /// How many nodes update together.
    pub at_once: usize,
}

impl ConfigReleases {
    /// Reads the configurations in use that are not known yet.
    pub(super) async fn learn(
        &mut self,
        cluster: &Cluster,
        snapshot: &Snapshot,
    ) -> Result<(), CallError> {
        let mut configs: BTreeSet<&str> = snapshot.pools.values().map(|it| target(it)).collect();
        configs.extend(snapshot.nodes.values().map(|it| it.current_config()));
        for config in configs {
            if !self.0.contains_key(config) {
                let release = release_of(cluster, config).await?;
                self.0.insert(config.to_owned(), release);
            }
        }
        Ok(())
    }

    pub(super) fn of_pool(&self, snapshot: &Snapshot, pool: &MachineConfigPool) -> PoolReleases {
        let release = |config: &str| self.0.get(config).cloned().flatten();
        let nodes = snapshot.nodes_of(pool);
        let nodes =
            nodes.filter_map(|it| Some((it.name().to_owned(), release(it.current_config())?)));
        PoolReleases {
            target: release(target(pool)),
            nodes: nodes.collect(),
            at_once: pool.at_once(snapshot.nodes_of(pool).count()),
        }
    }
}
