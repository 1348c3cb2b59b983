//! Puts a node back into service after its playbook.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Patch, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::condition::moves;
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::rhel::mark::{LAGS, Mark, PATCH_NODE, PLAYBOOK_MARK};
use windlass_openshift::rhel::nodes::{LIST_NODES, Surroundings};

use crate::canary::{OWNER, owner_of};

/// Removes the mark and the run's cordon. False if they stay, since the playbook has not succeeded.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReturnRhelNode {
    pub node: NodeName,
}

impl ClusterActivity for ReturnRhelNode {
    card!("return-rhel-node", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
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

    fn node(&self) -> Option<&NodeName> {
        Some(&self.node)
    }

    fn permissions() -> Vec<Permission> {
        [LIST_NODES, &[on("get", "", "nodes"), PATCH_NODE]].concat()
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
