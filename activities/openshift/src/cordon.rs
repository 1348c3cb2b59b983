use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Patch, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{EDIT_NODE, Permission};
use windlass_common::undone;
use windlass_engine::{ActivityContext, ActivityError, RunId};

use crate::wave::{OWNER, owner_of};

/// Cordons a node and marks the run as the owner.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CordonNode {
    pub node: NodeName,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeCordoned {
    pub node: NodeName,
    /// Whether this run owns the cordon; only then is it reverted.
    pub ours: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_gone: bool,
}

pub fn is_cordoned_by_us(node: &Node) -> bool {
    node.annotation(OWNER).is_some()
}

pub fn is_cordoned_by(node: &Node, run: RunId) -> bool {
    node.annotation(OWNER) == Some(&owner_of(run))
}

impl ClusterActivity for CordonNode {
    card!("cordon-node", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = NodeCordoned;

    fn summary(&self) -> String {
        format!("cordon node {}", self.node)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "PATCH /api/v1/nodes/{} merge {{\"spec\":{{\"unschedulable\":true}}}}",
            self.node
        )]
    }

    fn assumed(&self) -> Option<NodeCordoned> {
        // The user cordoned it or skipped it; either way the run must not revert it.
        Some(NodeCordoned { node: self.node.clone(), ours: false, is_gone: false })
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Ok(NodeCordoned { node: self.node.clone(), ours: false, is_gone: true })
    }

    fn permissions() -> Vec<Permission> {
        EDIT_NODE.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NodeCordoned, ActivityError> {
        let owner = owner_of(cx.attempt().run);
        let node: Node = cx.world().must_get(None, self.node.as_str()).await?;
        if node.spec.unschedulable {
            return Ok(NodeCordoned {
                ours: node.annotation(OWNER) == Some(owner.as_str()),
                is_gone: false,
                node: self.node,
            });
        }
        let patch = Patch::Merge(json!({
            // Two concurrent callers must not both claim the cordon.
            "metadata": {"annotations": {OWNER: owner}, "resourceVersion": node.metadata.resource_version},
            "spec": {"unschedulable": true},
        }));
        cx.world()
            .patch::<Node>(None, self.node.as_str(), &patch)
            .await
            .map_err(retry_on_conflict)?;
        Ok(NodeCordoned { ours: true, is_gone: false, node: self.node })
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let node: Option<Node> = cx.world().get(None, self.node.as_str()).await?;
        Ok(node.filter(|node| !node.spec.unschedulable).map(|node| {
            let by = undone::by(&node.metadata, "/f:spec/f:unschedulable");
            format!("node {} was uncordoned by {by}", self.node)
        }))
    }
}

/// Uncordons a node if this run cordoned it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UncordonNode {
    pub node: NodeName,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeUncordoned {
    Uncordoned,
    /// The run owns no cordon on the node, so it is left as is.
    NotOurs,
    /// Someone has lifted the run's cordon and set another, which stays.
    CordonedByOther {
        by: String,
    },
    /// The node no longer exists.
    Gone,
}

impl ClusterActivity for UncordonNode {
    card!("uncordon-node", Declare, Routine, ReturnsNode);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = NodeUncordoned;

    fn summary(&self) -> String {
        format!("uncordon node {} if it was cordoned by this run", self.node)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "PATCH /api/v1/nodes/{} merge {{\"spec\":{{\"unschedulable\":null}}}}",
            self.node
        )]
    }

    fn assumed(&self) -> Option<NodeUncordoned> {
        Some(NodeUncordoned::NotOurs)
    }

    fn left_to_others(&self, output: &NodeUncordoned) -> Option<String> {
        let NodeUncordoned::CordonedByOther { by } = output else {
            return None;
        };
        Some(format!("node {} stays cordoned by {by}", self.node))
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Ok(NodeUncordoned::Gone)
    }

    fn permissions() -> Vec<Permission> {
        EDIT_NODE.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NodeUncordoned, ActivityError> {
        let owner = owner_of(cx.attempt().run);
        let node: Node = cx.world().must_get(None, self.node.as_str()).await?;
        if node.annotation(OWNER) != Some(owner.as_str()) {
            return Ok(NodeUncordoned::NotOurs);
        }
        let other = other_owner(&node);
        let patch = Patch::Merge(json!({
            "metadata": {
                "annotations": {OWNER: null},
                "resourceVersion": node.metadata.resource_version,
            },
            "spec": {"unschedulable": other.is_some().then_some(true)},
        }));
        cx.world()
            .patch::<Node>(None, self.node.as_str(), &patch)
            .await
            .map_err(retry_on_conflict)?;
        Ok(other.map_or(NodeUncordoned::Uncordoned, |by| NodeUncordoned::CordonedByOther { by }))
    }
}

/// The run's annotation outlasts an `oc adm uncordon`, so it does not show whose the cordon is.
fn other_owner(node: &Node) -> Option<String> {
    let field = "/f:spec/f:unschedulable";
    let is_foreign = node.spec.unschedulable && undone::is_foreign(&node.metadata, field);
    is_foreign.then(|| undone::by(&node.metadata, field))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cordon_belongs_to_the_client_that_has_set_it() {
        for (manager, expect) in [("windlass", None), ("oc", Some("oc"))] {
            let entry =
                json!({"manager": manager, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}});
            let node =
                json!({"metadata": {"managedFields": [entry]}, "spec": {"unschedulable": true}});
            let node = serde_json::from_value(node).unwrap();
            assert_eq!(other_owner(&node).as_deref(), expect);
        }
    }
}
