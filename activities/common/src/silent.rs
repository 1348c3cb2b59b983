//! What it means when a node is *silent*: its Node object exists, but its kubelet no longer reports.
//!
//! The node controller shows that as `Ready=Unknown`, about 50 seconds after the last heartbeat.
//! The machine may be off, or only cut off from the API server, and the cluster can't tell which.
//! Either way, a deleted pod on that node stays `Terminating`, its volumes stay attached, a new pod
//! never starts there, and `exec` hangs or fails. The error's words differ between Kubernetes
//! releases and networks, so only the Node's condition decides.
//!
//! A step that waits for a pod, a volume or a command on a node asks here. If the step can do without
//! the node, it goes on and says what it left there. Otherwise it reports [`SilentNode::reason`] at
//! once, with the command that ends the wait. windlass never forces the deletion of a pod with data:
//! its containers may still run and write, so a person must first confirm that the machine is off.
//! A node that has been deleted is the subject of [`gone`](crate::gone).

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, Pod, View as _};
use windlass_cluster::{CallError, Cluster, NodeName};
use windlass_engine::{ActivityError, Timestamp};

use crate::condition::{Concern, Reason};

/// A node whose kubelet no longer reports to the API server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SilentNode {
    pub node: NodeName,
    /// When the node controller noticed the silence, by the cluster's clock.
    pub since: Option<Timestamp>,
}

impl SilentNode {
    /// The code of an attempt that failed because its node is silent.
    pub const CODE: &str = "node-silent";

    /// `None` while the kubelet reports, even if it reports that the node is not ready.
    /// upstream: silent-node
    pub fn of(node: &Node) -> Option<Self> {
        node.silence().map(|ready| Self { node: NodeName::new(node.name()), since: ready.since() })
    }

    /// Reads the node, which needs the right `get nodes`. A node that no longer exists is not silent.
    pub async fn check(cluster: &Cluster, node: &str) -> Result<Option<Self>, CallError> {
        let node = cluster.get::<Node>(None, node).await?;
        Ok(node.as_ref().and_then(Self::of))
    }

    /// Like [`SilentNode::check`], for the node that a pod is bound to.
    pub async fn under(cluster: &Cluster, pod: &Pod) -> Result<Option<Self>, CallError> {
        match &pod.spec.node_name {
            Some(node) => Self::check(cluster, node).await,
            None => Ok(None),
        }
    }

    /// Why a wait can't end by itself. `remedy` tells a person how to end it.
    pub fn reason(&self, remedy: impl Into<String>) -> Reason {
        Reason {
            is_silent_node: true,
            ..Reason::waiting(format!("node {}", self.node), "is silent")
                .since(self.since)
                .graded(Concern::Broken)
                .remedy(remedy)
        }
    }

    /// Fails an attempt. The failure is transient, because the node may come back.
    pub fn error(&self, remedy: &str) -> ActivityError {
        ActivityError::transient(Self::CODE, format!("{self}; {remedy}"))
    }

    /// The remedy for pods that can't end on this node. `client` is `oc` or `kubectl`, with any
    /// options that choose the cluster.
    pub fn force_deletion(&self, client: &str, namespace: &str, pods: &[&str]) -> String {
        format!(
            "bring {} back, or make sure that its machine is off and run \
             `{client} -n {namespace} delete pod {} --force --grace-period=0`",
            self.node,
            pods.join(" ")
        )
    }
}

impl fmt::Display for SilentNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.since {
            Some(since) => {
                let since = since.to_datetime().format("%Y-%m-%d %H:%M:%SZ");
                write!(f, "node {} has been silent since {since}", self.node)
            }
            None => write!(f, "node {} is silent", self.node),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn silence(conditions: &Value) -> Option<SilentNode> {
        let node = json!({"metadata": {"name": "node-2"}, "status": {"conditions": conditions}});
        SilentNode::of(&serde_json::from_value(node).unwrap())
    }

    fn ready(status: &str) -> Value {
        json!([{"type": "Ready", "status": status, "lastTransitionTime": "2026-03-01T10:00:00Z"}])
    }

    #[test]
    fn only_a_node_whose_kubelet_has_stopped_reporting_is_silent() {
        for conditions in [ready("True"), ready("False"), json!([])] {
            assert_eq!(silence(&conditions), None, "{conditions}");
        }
        assert_eq!(
            silence(&ready("Unknown")).unwrap().to_string(),
            "node node-2 has been silent since 2026-03-01 10:00:00Z"
        );
    }

    #[test]
    fn one_command_ends_all_pods_after_a_person_has_checked_the_machine() {
        let silent = silence(&ready("Unknown")).unwrap();
        assert_eq!(
            silent.force_deletion("oc", "clusters-a", &["etcd-1", "kube-apiserver-x"]),
            "bring node-2 back, or make sure that its machine is off and run `oc -n clusters-a \
             delete pod etcd-1 kube-apiserver-x --force --grace-period=0`"
        );
    }
}
