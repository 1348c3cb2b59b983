//! The writes that pause and unpause a pool.

use serde_json::{Value, json};
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{Cluster, Patch, PoolName};
use windlass_common::condition::rolled_out_config;
use windlass_common::text::requests::patch_line;
use windlass_engine::ActivityError;

use crate::guard::marks::HELD;

/// Pauses a pool, and records since when. A pause that was only interrupted keeps its record.
pub async fn pause(
    cluster: &Cluster,
    pool: &MachineConfigPool,
) -> Result<MachineConfigPool, ActivityError> {
    let is_waiting =
        pool.spec.configuration.name != rolled_out_config(pool) || pool.annotation(HELD).is_some();
    let mut patch = paused(true);
    if !is_waiting || pool.recorded_pause().is_none() {
        patch["metadata"]["annotations"][MachineConfigPool::PAUSED_SINCE] =
            pool.pause_record(cluster.time()).into();
    }
    Ok(cluster
        .patch(None, pool.name(), &Patch::Merge(patch))
        .await?)
}

/// Closes a pool that a round has opened. It needs no read first.
pub(crate) async fn pause_again(cluster: &Cluster, pool: &PoolName) -> Result<(), ActivityError> {
    let patch = Patch::Merge(paused(true));
    cluster
        .patch::<MachineConfigPool>(None, pool.as_str(), &patch)
        .await?;
    Ok(())
}

/// The merge patch that ends a pause, and removes its record.
pub(crate) fn unpause_patch(pool: &MachineConfigPool) -> Value {
    let mut patch = paused(false);
    if pool.annotation(MachineConfigPool::PAUSED_SINCE).is_some() {
        patch["metadata"]["annotations"][MachineConfigPool::PAUSED_SINCE] = Value::Null;
    }
    patch
}

fn paused(paused: bool) -> Value {
    json!({"spec": {"paused": paused}})
}

/// For plans and runbooks, which leave the record out.
pub(crate) fn paused_line(pool: &PoolName, is_paused: bool) -> String {
    patch_line::<MachineConfigPool>(None, pool.as_str(), &Patch::Merge(paused(is_paused)))
}
