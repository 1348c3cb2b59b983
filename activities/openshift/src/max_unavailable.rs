//! Changes for a while how many nodes of a pool may be down at once. The pool itself says what the
//! value was, so any run can put it back.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{Cluster, Patch, PoolName, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{PATCH_POOL, Permission, READ_POOL};
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};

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
    (value.parse()).map_or_else(|_| IntOrString::String(value.to_owned()), IntOrString::Int)
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetMaxUnavailable {
    pub pool: PoolName,
    /// `3` or `10%`; `None` puts the earlier value back.
    pub value: Option<String>,
}

impl ClusterActivity for SetMaxUnavailable {
    card!("set-max-unavailable", Declare);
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
        vec![patch_line::<MachineConfigPool>(
            None,
            self.pool.as_str(),
            &patch,
        )]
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
}
