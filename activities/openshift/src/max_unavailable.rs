//! Changes for a while how many nodes of a pool may be down at once. The pool itself says what the
//! value was, so any run can put it back.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{Cluster, Patch, PoolName, Snapshot, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::{PATCH_POOL, Permission, READ_POOL};
use windlass_common::text::requests::patch_line;
use windlass_common::undone;
use windlass_engine::{ActivityContext, ActivityError};

use crate::estimate::at_once;
use crate::pool::PoolState;

/// The values of `--max-unavailable`, by pool: `3` or `10%`.
pub type PoolSizes = BTreeMap<PoolName, String>;

/// The pools as they will be during their rollouts.
pub fn resized(sizes: &PoolSizes, mut pools: Vec<PoolState>) -> Vec<PoolState> {
    for pool in &mut pools {
        if let Some(value) = sizes.get(&pool.name) {
            pool.max_unavailable.clone_from(value);
        }
    }
    pools
}

/// Like [`resized`], for the checks.
pub(crate) fn resize(sizes: &PoolSizes, pools: &mut [MachineConfigPool]) {
    for pool in pools {
        if let Some(value) = sizes.get(&PoolName::new(pool.name())) {
            pool.spec.max_unavailable = Some(as_written(value));
        }
    }
}

/// A line for each named pool that can't be given a value.
pub fn refusals(sizes: &PoolSizes, pools: &[PoolState]) -> Vec<String> {
    let refusal = |name: &PoolName| {
        let what = match pools.iter().find(|pool| pool.name == *name) {
            None => "does not exist",
            Some(pool) if pool.required => "updates with the control plane",
            Some(_) => return None,
        };
        Some(format!("--max-unavailable names pool {name}, which {what}; leave it out"))
    };
    sizes.keys().filter_map(refusal).collect()
}

/// The annotation of a pool whose `maxUnavailable` a run has changed.
pub const CHANGED: &str = "windlass.dev/max-unavailable";

#[derive(Serialize, Deserialize)]
struct Mark {
    from: Option<IntOrString>,
    to: IntOrString,
}

impl Mark {
    /// The value from before any run changed it. One that another actor has set since is theirs.
    fn prior(pool: &MachineConfigPool) -> Option<IntOrString> {
        let now = &pool.spec.max_unavailable;
        let mark = pool.annotation(CHANGED).map(serde_json::from_str::<Self>);
        match mark {
            Some(Ok(mark)) if now.as_ref() == Some(&mark.to) => mark.from,
            Some(_) | None => now.clone(),
        }
    }
}

/// Whether a pool has a run's value instead of its own.
pub fn is_changed(pool: &MachineConfigPool) -> bool {
    Mark::prior(pool) != pool.spec.max_unavailable
}

/// A number or a percentage, as a pool has it.
pub fn as_written(value: &str) -> IntOrString {
    value.parse().map_or_else(|_| IntOrString::String(value.to_owned()), IntOrString::Int)
}

/// The error code of a step that has started no node, because too many nodes would go down.
pub const TOO_MANY: &str = "too-many-at-once";

const FIELD: &str = "/f:spec/f:maxUnavailable";

/// As written in the pool: `1`, `10%`.
pub fn of(pool: &MachineConfigPool) -> String {
    match &pool.spec.max_unavailable {
        Some(IntOrString::Int(count)) => count.to_string(),
        Some(IntOrString::String(share)) => share.clone(),
        None => "1".to_owned(),
    }
}

/// Whether `value` takes more nodes of a pool down at once than `limit`.
pub fn exceeds(nodes: u32, value: &str, limit: &str) -> bool {
    at_once(nodes, value).min(nodes) > at_once(nodes, limit)
}

pub(crate) fn is_above(pool: &MachineConfigPool, limit: &str) -> bool {
    let nodes = u32::try_from(pool.status.machine_count).unwrap_or_default();
    exceeds(nodes, &of(pool), limit)
}

/// Says that a pool has a larger value than the `approved` one, and how to keep that.
pub fn not_approved(pool: &str, value: &str, by: Option<&str>, approved: &str) -> String {
    let by = by.map_or_default(|by| format!(" by {by}"));
    format!(
        "maxUnavailable of pool {pool} was raised from {approved} to {value}{by}; to keep \
         {approved}, first set it back, in Git if a tool manages it, or with `oc edit mcp/{pool}`"
    )
}

/// For the steps that start the nodes of a pool.
pub(crate) fn refuse_above(
    pool: &MachineConfigPool,
    approved: Option<&str>,
) -> Result<(), ActivityError> {
    let Some(approved) = approved.filter(|limit| is_above(pool, limit)) else {
        return Ok(());
    };
    let by = undone::by(&pool.metadata, FIELD);
    let message = not_approved(pool.name(), &of(pool), Some(&by), approved);
    Err(ActivityError::permanent(TOO_MANY, message))
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetMaxUnavailable {
    pub pool: PoolName,
    /// `3` or `10%`; `None` puts the earlier value back.
    pub value: Option<String>,
}

impl ClusterActivity for SetMaxUnavailable {
    card!("set-max-unavailable", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        match &self.value {
            Some(value) => format!("set maxUnavailable of pool {} to {value}", self.pool),
            None => format!("put maxUnavailable of pool {} back", self.pool),
        }
    }

    fn requests(&self) -> Vec<String> {
        let value = self.value.as_deref().unwrap_or("THE EARLIER VALUE");
        let patch = Patch::Merge(json!({
            "metadata": {"annotations": {CHANGED: self.value.as_ref().map(|_| "BOTH VALUES")}},
            "spec": {"maxUnavailable": as_written(value)},
        }));
        vec![patch_line::<MachineConfigPool>(None, self.pool.as_str(), &patch)]
    }

    /// The earlier value is welcome back.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let Some(value) = &self.value else {
            return Vec::new();
        };
        let advice = format!("commit maxUnavailable: {value} to Git first");
        LastingWrite::advising(&self.requests(), &advice)
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_POOL, PATCH_POOL]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let name = self.pool.as_str();
        let Some(pool) = cx.world().get::<MachineConfigPool>(None, name).await? else {
            return Ok(());
        };
        let from = Mark::prior(&pool);
        let (value, mark) = match self.value.as_deref().map(as_written) {
            Some(to) => (Some(to.clone()), Some(json!(Mark { from, to }).to_string())),
            None => (from, None),
        };
        if value != pool.spec.max_unavailable || mark.as_deref() != pool.annotation(CHANGED) {
            let seen = &pool.metadata.resource_version;
            let patch = Patch::Merge(json!({
                "metadata": {"resourceVersion": seen, "annotations": {CHANGED: mark}},
                "spec": {"maxUnavailable": value},
            }));
            let patched = cx.world().patch::<MachineConfigPool>(None, name, &patch);
            patched.await.map_err(retry_on_conflict)?;
        }
        Ok(())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let pool: Option<MachineConfigPool> = cx.world().get(None, self.pool.as_str()).await?;
        Ok(pool.filter(|pool| self.is_undone(pool)).map(|pool| {
            let by = undone::by(&pool.metadata, FIELD);
            let name = &self.pool;
            let value = of(&pool);
            format!("maxUnavailable of pool {name} was raised to {value} by {by}")
        }))
    }

    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        let is_raised = |snapshot: &Snapshot| {
            let pool = snapshot.pool(&self.pool);
            pool.is_some_and(|pool| self.is_undone(pool))
        };
        undone::await_sign(&cx, undone::AT_ONCE, &is_raised).await;
    }
}

impl SetMaxUnavailable {
    /// A lower value costs only time, so it stands.
    fn is_undone(&self, pool: &MachineConfigPool) -> bool {
        self.value.as_deref().is_some_and(|it| is_above(pool, it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_more_nodes_at_once_exceed_a_limit() {
        for (nodes, value, limit, expect) in [
            (4, "100%", "1", true),
            (4, "2", "25%", true),
            (4, "25%", "1", false),
            (4, "1", "3", false),
            (1, "5", "1", false),
            (500, "10%", "10%", false),
        ] {
            assert_eq!(exceeds(nodes, value, limit), expect, "{value} of {nodes}");
        }
    }
}
