//! The pauses that people have set, and that a restore or an older plugin's backup would end.
//!
//! A restore brings every pool back paused, so the pause itself no longer says whose it is. Each
//! restored pool therefore has the annotation [`FOUND_PAUSED`] until the run's last step. It is on the
//! cluster and not in the journal, because a second run may have to start the restore over.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::{Cluster, Patch, UntypedObject};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::kinds::{self, BY_FIELD, grants};
use crate::pools::HELD_UNTIL;
use crate::pools::observation::PLUGIN_PAUSED_BY;
use crate::rbac::HOSTED;
use crate::state::{is_paused, unpause_command};
use crate::target::HostedRef;

/// The `pausedUntil` that a restored pool gets in the end, or [`NOT_PAUSED`].
pub(crate) const FOUND_PAUSED: &str = "windlass.dev/found-paused";
pub(crate) const NOT_PAUSED: &str = "false";

/// The `pausedUntil` of each pool that a person has paused, by the pool's name.
pub type PoolPauses = BTreeMap<String, String>;

/// The `pausedUntil` in force, unless it is a run's hold, a restore's own, or the plugin's.
pub(crate) fn persons_pause(object: &UntypedObject, now: Timestamp) -> Option<&str> {
    let until = object.annotation(FOUND_PAUSED).or(object.spec["pausedUntil"].as_str());
    let is_plugins = object.annotation(PLUGIN_PAUSED_BY).is_some();
    until.filter(|it| is_paused(Some(it), now) && *it != HELD_UNTIL && !is_plugins)
}

/// Sets the pauses of people again. Returns a manual task for each object that is left paused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PauseAgain {
    pub cluster: HostedRef,
    /// The objects that a backup has unpaused, such as `nodepool/shop-a`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lifted: Vec<String>,
}

impl ClusterActivity for PauseAgain {
    card!("pause-hosted-objects-again", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<String>;

    fn summary(&self) -> String {
        format!("keep the pauses that people have set in {}", self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        let what = "PATCH each NodePool or HostedCluster that was paused: set spec.pausedUntil";
        vec![format!("{what}, and remove {FOUND_PAUSED}")]
    }

    fn assumed(&self) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        grants(HOSTED, &["list", "patch"], &BY_FIELD)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<String>, ActivityError> {
        let cluster = &self.cluster;
        let management = cluster.management(cx.world()).await?;
        let mut tasks = Vec::new();
        for kind in BY_FIELD {
            for object in kinds::owned(&management, cluster, kind).await? {
                let named = kinds::named(kind, &object);
                let is_lifted = self.lifted.contains(&named);
                let until = persons_pause(&object, cx.now()).or(is_lifted.then_some("true"));
                if is_lifted || object.annotation(FOUND_PAUSED).is_some() {
                    let mut patch = json!({"metadata": {"annotations": {FOUND_PAUSED: null}}});
                    if until.is_some() {
                        patch["spec"] = json!({"pausedUntil": until});
                    }
                    let patch = Patch::Merge(patch);
                    management.patch_untyped(kind, &object, &patch).await?;
                }
                if until.is_some() && (is_lifted || self.lifted.is_empty()) {
                    let singular = kind.plural.trim_end_matches('s');
                    tasks.push(format!(
                        "The pause of {named} is kept. Any change that it holds back rolls the \
                         nodes once you end it: {}",
                        unpause_command(cluster, singular, object.name())
                    ));
                }
            }
        }
        Ok(tasks)
    }
}
