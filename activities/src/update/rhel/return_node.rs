//! Puts a node back into service after its playbook.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Patch, retry_on_conflict};
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::mark::{LAGS, Mark, PATCH_NODE, PLAYBOOK_MARK};
use super::nodes::{LIST_NODES, Surroundings};
use crate::card::{ClusterActivity, Planning, card};
use crate::condition::moves;
use crate::rbac::Permission;
use crate::update::canary::{OWNER, owner_of};

/// Removes the mark and the run's cordon. False if they stay, since the playbook has not succeeded.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReturnRhelNode {
    pub node: NodeName,
}

impl Activity for ReturnRhelNode {
    const NAME: ActivityName = ActivityName::new("return-rhel-node");
    const EFFECT: Effect = Effect::Declare;
    type World = Cluster;
    type Output = bool;

    fn summary(&self) -> String {
        format!("put node {} back into service", self.node)
    }

    fn requests(&self) -> Vec<String> {
        let patch = json!({"metadata": {"annotations": {OWNER: null, PLAYBOOK_MARK: null}}});
        vec![format!("PATCH /api/v1/nodes/{} merge {patch}", self.node)]
    }

    fn assumed(&self) -> Option<bool> {
        Some(true)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let Some(found) = Surroundings::read(cx.world(), &self.node).await? else {
            return Ok(true);
        };
        let is_marked = found.state.is_marked;
        let is_overtaken = Mark::of_any_config(&found.node).is_some() && moves(&found.node);
        if (is_marked || is_overtaken) && !found.has_succeeded() {
            return Ok(false);
        }
        let owner = owner_of(cx.attempt().run);
        if is_marked || found.node.annotation(OWNER) == Some(&owner) {
            let lacked = found.lags().filter(|_| is_marked);
            let patch = Patch::Merge(json!({
                "metadata": {
                    "annotations": {OWNER: null, PLAYBOOK_MARK: null, LAGS: lacked},
                    "resourceVersion": found.node.metadata.resource_version,
                },
                "spec": {"unschedulable": null},
            }));
            let patched = cx.world().patch::<Node>(None, self.node.as_str(), &patch);
            patched.await.map_err(retry_on_conflict)?;
        }
        Ok(true)
    }
}

impl ClusterActivity for ReturnRhelNode {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        [LIST_NODES, &[PATCH_NODE]].concat()
    }
}
