//! The label that assigns a node to ovn-central.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Patch};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::gone::GoneNode;
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::rbac::{Permission, on};
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};

/// A Kube-OVN label by which ovn-central selects nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeLabel {
    /// Its key, under `kube-ovn/`.
    pub key: String,
    /// None if any value will do.
    pub value: Option<String>,
}

const ROLE: (&str, &str) = ("kube-ovn/role", "master");

impl Default for NodeLabel {
    fn default() -> Self {
        Self { key: ROLE.0.to_owned(), value: Some(ROLE.1.to_owned()) }
    }
}

impl fmt::Display for NodeLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.key)?;
        self.value.iter().try_for_each(|value| write!(f, "={value}"))
    }
}

impl NodeLabel {
    /// The value to set on a node.
    pub(crate) fn value(&self) -> &str {
        self.value.as_deref().unwrap_or(ROLE.1)
    }

    pub(crate) fn is_on(&self, node: &Node) -> bool {
        node.label(&self.key)
            .is_some_and(|found| self.value.as_ref().is_none_or(|value| value == found))
    }

    /// The node as [`LabelNode`] would leave it.
    pub(crate) fn applied(&self, node: &Node, present: bool) -> Node {
        let mut changed = node.clone();
        let labels = changed.metadata.labels.get_or_insert_default();
        match (self.is_on(node), present) {
            (false, true) => _ = labels.insert(self.key.clone(), self.value().to_owned()),
            (true, false) => _ = labels.remove(&self.key),
            _ => {}
        }
        changed
    }
}

/// Adds ovn-central's label to a node, or removes it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LabelNode {
    pub node: NodeName,
    /// Whether it has the label afterwards.
    pub central: bool,
    /// The label that the Deployment selects by.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub label: NodeLabel,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeLabelled {
    pub already: bool,
}

impl LabelNode {
    fn patch(&self) -> Patch {
        let value = if self.central { json!(self.label.value()) } else { Value::Null };
        Patch::Merge(json!({"metadata": {"labels": {&self.label.key: value}}}))
    }
}

impl ClusterActivity for LabelNode {
    card!("label-central-node", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::Begins(Harm::OvnQuorum)]);
    type Output = NodeLabelled;

    fn summary(&self) -> String {
        let Self { node, central, label } = self;
        if *central {
            format!("label node {node} {}={}", label.key, label.value())
        } else {
            format!("remove the label {} from node {node}", label.key)
        }
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<Node>(None, self.node.as_str(), &self.patch())]
    }

    fn assumed(&self) -> Option<NodeLabelled> {
        Some(NodeLabelled { already: false })
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        if self.central {
            return Err(member_is_gone(&self.node));
        }
        Ok(NodeLabelled { already: true })
    }

    fn permissions() -> Vec<Permission> {
        vec![on("get", "", "nodes"), on("patch", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NodeLabelled, ActivityError> {
        let node: Node = cx.world().must_get(None, self.node.as_str()).await?;
        if self.label.is_on(&node) == self.central {
            return Ok(NodeLabelled { already: true });
        }
        cx.world().patch::<Node>(None, self.node.as_str(), &self.patch()).await?;
        Ok(NodeLabelled { already: false })
    }
}

/// To go on without a node that is to be a member would leave ovn-central one short.
pub(crate) fn member_is_gone(node: &NodeName) -> ActivityError {
    let message = format!(
        "{}, so it can't be a member of ovn-central; no retry passes until it is back, so \
         otherwise end this run and plan again with another node",
        GoneNode::new(node)
    );
    ActivityError::permanent("not-found", message)
}

#[cfg(test)]
mod tests {
    use http::Method;
    use windlass_cluster::testing::{FakeApiServer, Fault, NODES, attempt};
    use windlass_engine::FailureKind;

    use super::*;

    /// Catches: the patch is sent without reading first.
    #[tokio::test(start_paused = true)]
    async fn a_node_is_labelled_once_whatever_reply_is_lost() {
        for fault in [Fault::ResetBefore, Fault::ResetAfter, Fault::Code(504)] {
            let server = FakeApiServer::healthy();
            let cluster = server.cluster().await;
            let label = |central| LabelNode {
                node: "worker-0".into(),
                central,
                label: NodeLabel::default(),
            };
            for (central, expect) in [(true, json!("master")), (false, Value::Null)] {
                let before = server.writes().len();
                server.fail_next(&Method::PATCH, fault);
                let error = label(central).run(attempt(&cluster).0).await.unwrap_err();
                assert_eq!(error.kind, FailureKind::Unknown, "{error}");
                let again = label(central).run(attempt(&cluster).0).await.unwrap();
                assert_eq!(again.already, fault == Fault::ResetAfter);
                assert!(label(central).run(attempt(&cluster).0).await.unwrap().already);
                assert_eq!(server.writes().len(), before + 1, "{fault:?}");
                assert_eq!(
                    server.read(NODES, "worker-0")["metadata"]["labels"]["kube-ovn/role"],
                    expect
                );
            }
        }
    }

    /// Catches: a different label value is mistaken for ours.
    #[tokio::test(start_paused = true)]
    async fn a_node_that_is_gone_has_no_label_and_gets_none() {
        let server = FakeApiServer::healthy();
        server.edit(NODES, "worker-0", |node| {
            node["metadata"]["labels"][ROLE.0] = json!("edge");
        });
        let cluster = server.cluster().await;
        let label = async |node: &str, central| {
            let step = LabelNode { node: node.into(), central, label: NodeLabel::default() };
            windlass_common::gone::run(step, attempt(&cluster).0).await
        };
        assert!(label("worker-9", false).await.unwrap().already);
        assert_eq!(label("worker-9", true).await.unwrap_err().code, "not-found");
        assert!(label("worker-0", false).await.unwrap().already);
        assert!(server.writes().is_empty());
    }

    #[test]
    fn a_plan_shows_the_request() {
        let label = |central| {
            LabelNode { node: "a".into(), central, label: NodeLabel::default() }
                .requests()
                .remove(0)
        };
        assert_eq!(
            label(true),
            r#"PATCH /api/v1/nodes/a merge {"metadata":{"labels":{"kube-ovn/role":"master"}}}"#
        );
        assert_eq!(
            label(false),
            r#"PATCH /api/v1/nodes/a merge {"metadata":{"labels":{"kube-ovn/role":null}}}"#
        );
    }
}
