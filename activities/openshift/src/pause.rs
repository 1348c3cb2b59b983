//! The writes that pause and unpause a pool, and whose a pause is.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{Cluster, Patch, PoolName};
use windlass_common::condition::rolled_out_config;
use windlass_common::drain::PoolPause;
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError, RunId};

use crate::guard::marks::HELD;

/// For every command with which a person pauses a pool. Flux removes the fields of `oc`'s default
/// manager. upstream: flux-undoes-kubectl
pub const BY_HAND: &str = "--field-manager=admin";

/// The command with which a person pauses a pool.
pub fn pause_command(pool: &str) -> String {
    let pool = windlass_cluster::shell::quote(pool);
    format!("oc patch mcp/{pool} --type=merge -p '{}' {BY_HAND}", paused(true))
}

/// The pauses that a run may lift: one that it has made, and the one that it has taken over.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OwnPauses {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_over: Option<PoolPause>,
}

impl OwnPauses {
    /// Who has set the pool's pause, if it is none of these.
    pub(crate) fn other_owner(&self, pool: &MachineConfigPool, run: RunId) -> Option<String> {
        let pause = PoolPause::of(pool)?;
        // A step that opens the pool for a moment writes the pause that was taken over again.
        let is_same =
            |it: &PoolPause| pause.since <= it.since && (pause.is_ours() || pause.by == it.by);
        if self.taken_over.as_ref().is_some_and(is_same) {
            return None;
        }
        if !pause.is_ours() {
            return Some(pause.by);
        }
        let own = run.to_string();
        let other = pool.pausing_run().filter(|it| *it != own)?;
        Some(format!("run {other}"))
    }
}

/// Pauses a pool, and records since when. A pause that was only interrupted keeps its record.
pub async fn pause(
    cx: &ActivityContext<Cluster>,
    pool: &MachineConfigPool,
) -> Result<MachineConfigPool, ActivityError> {
    let cluster = cx.world();
    let is_waiting =
        pool.spec.configuration.name != rolled_out_config(pool) || pool.annotation(HELD).is_some();
    let mut patch = paused(true);
    if !is_waiting || pool.recorded_pause().is_none() {
        patch["metadata"]["annotations"][MachineConfigPool::PAUSED_SINCE] =
            pool.pause_record(cluster.time()).into();
        patch["metadata"]["annotations"][MachineConfigPool::PAUSING_RUN] =
            cx.attempt().run.to_string().into();
    }
    Ok(cluster.patch(None, pool.name(), &Patch::Merge(patch)).await?)
}

/// Closes a pool that a step has opened. It needs no read first.
pub(crate) async fn pause_again(cluster: &Cluster, pool: &PoolName) -> Result<(), ActivityError> {
    let patch = Patch::Merge(paused(true));
    cluster.patch::<MachineConfigPool>(None, pool.as_str(), &patch).await?;
    Ok(())
}

/// The merge patch that ends a pause, and removes its record.
pub(crate) fn unpause_patch(pool: &MachineConfigPool) -> Value {
    let mut patch = paused(false);
    if pool.annotation(MachineConfigPool::PAUSED_SINCE).is_some() {
        patch["metadata"]["annotations"][MachineConfigPool::PAUSED_SINCE] = Value::Null;
        patch["metadata"]["annotations"][MachineConfigPool::PAUSING_RUN] = Value::Null;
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

/// Histories hold these words, so they must not change. See [`is_about_empty_pools`].
pub const EMPTY_POOL: &str = "is new, and has no nodes";

/// Reads a finding about new pools back from a history, which holds only its text. A pool without
/// nodes is paused too, since it may get some, but it has put nothing at risk.
pub fn is_about_empty_pools(what: &str) -> bool {
    what.split("; ").all(|line| line.ends_with(EMPTY_POOL))
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    #[test]
    fn a_run_owns_only_the_pause_that_it_made_or_took_over() {
        let id = |last: u8| -> RunId {
            serde_json::from_value(json!(format!("00000000-0000-7000-8000-00000000000{last}")))
                .unwrap()
        };
        let own = id(1);
        let other = id(2);
        // Each pause is from minute 10.
        for (manager, recorded, taken_over, is_own) in [
            ("windlass", Some(own), None, true),
            ("windlass", None, None, true),
            ("windlass", Some(other), None, false),
            ("windlass", Some(other), Some(("windlass", 10)), true),
            ("windlass", Some(other), Some(("windlass", 5)), false),
            ("windlass", Some(other), Some(("admin", 15)), true),
            ("admin", Some(own), None, false),
            ("admin", None, Some(("admin", 10)), true),
            ("admin", None, Some(("admin", 5)), false),
            ("windlass-keep-paused", None, Some(("admin", 10)), false),
        ] {
            let entry = json!({
                "manager": manager,
                "time": at(10).to_datetime(),
                "fieldsV1": {"f:spec": {"f:paused": {}}},
            });
            let pool = json!({"metadata": {"managedFields": [entry]}, "spec": {"paused": true}});
            let mut pool: MachineConfigPool = serde_json::from_value(pool).unwrap();
            let record = (MachineConfigPool::PAUSED_SINCE.to_owned(), pool.pause_record(at(10)));
            let key = MachineConfigPool::PAUSING_RUN.to_owned();
            pool.metadata.annotations = recorded.map(|run| [record, (key, run.to_string())].into());
            let taken_over =
                taken_over.map(|(by, minute)| PoolPause { by: by.to_owned(), since: at(minute) });
            let pauses = OwnPauses { taken_over };
            let found = pauses.other_owner(&pool, own);
            assert_eq!(found.is_none(), is_own, "{manager} {recorded:?} {pauses:?}");
        }
    }
}
