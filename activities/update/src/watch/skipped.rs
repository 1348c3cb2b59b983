//! Pools that the render controller has left out. They report themselves as updated.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, MachineConfigPool, View as _};
use windlass_cluster::{CallError, Cluster, Snapshot};
use windlass_common::condition::recorded::UPDATE;
use windlass_common::condition::{Concern, Reason};
use windlass_openshift::rendering::{FailedSettings, LOG, obstacles, outdated_target};

/// Why each pool is skipped, by its outdated target. So an entry lapses with that target.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SkippedPools(BTreeMap<String, String>);

impl SkippedPools {
    pub(super) async fn read(
        cluster: &Cluster,
        snapshot: &Snapshot,
        version: &ClusterVersion,
    ) -> Result<Self, CallError> {
        let mut skipped = Self::default();
        for pool in snapshot.pools.values() {
            if let Some(outdated) = outdated_target(cluster, version, pool).await? {
                let failed = FailedSettings::list_if_allowed(cluster).await?;
                let why = obstacles(pool, &failed).pop().unwrap_or(outdated);
                skipped.0.insert(pool.spec.configuration.name.clone(), why);
            }
        }
        Ok(skipped)
    }

    pub(super) fn contains(&self, pool: &MachineConfigPool) -> bool {
        pool.status.machine_count > 0 && self.0.contains_key(&pool.spec.configuration.name)
    }

    pub(super) fn reason(&self, pool: &MachineConfigPool) -> Option<Reason> {
        let why = self.0.get(&pool.spec.configuration.name)?;
        let name = pool.name();
        let remedy = format!("correct the cause; unless pool {name} is paused, it then reboots");
        let reason = Reason::waiting(UPDATE, format!("leaves nodes out: {why}"));
        Some(reason.look(LOG.to_owned()).remedy(remedy).graded(Concern::Broken))
    }
}
