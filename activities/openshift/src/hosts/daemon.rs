//! Host access through the machine-config daemon's pod.

use std::collections::BTreeMap;

use windlass_cluster::command::{CommandLimits, CommandOutput};
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::rbac::{Permission, on, within};
use windlass_engine::ActivityError;

/// The machine-config daemon's namespace. Its DaemonSet and container share a name.
pub const NAMESPACE: &str = "openshift-machine-config-operator";
pub const DAEMON: &str = "machine-config-daemon";

/// The daemon's pod on one node.
pub struct Daemon<'a> {
    cluster: &'a Cluster,
    pod: String,
}

impl<'a> Daemon<'a> {
    pub async fn on(cluster: &'a Cluster, node: &NodeName) -> Result<Self, ActivityError> {
        let mut found = Self::list(cluster, Some(format!("spec.nodeName={node}"))).await?;
        found.remove(node).ok_or_else(|| {
            let advice = format!("check `oc -n {NAMESPACE} get pods -o wide`, then retry");
            ActivityError::transient("no-daemon", format!("no {DAEMON} runs on {node}; {advice}"))
        })
    }

    /// Those of all nodes, from one list.
    pub async fn all(cluster: &'a Cluster) -> Result<BTreeMap<NodeName, Self>, ActivityError> {
        Self::list(cluster, None).await
    }

    async fn list(
        cluster: &'a Cluster,
        fields: Option<String>,
    ) -> Result<BTreeMap<NodeName, Self>, ActivityError> {
        let query = Query { namespace: Some(NAMESPACE.to_owned()), fields, labels: None };
        let mut found = BTreeMap::new();
        for pod in cluster.list::<Pod>(&query).await? {
            let mut owners = pod.metadata.owner_references.iter().flatten();
            if owners.any(|owner| owner.kind == "DaemonSet" && owner.name == DAEMON)
                && pod.metadata.deletion_timestamp.is_none()
                && let Some(node) = pod.spec.node_name.as_deref()
            {
                let pod = pod.name().to_owned();
                found.entry(NodeName::new(node)).or_insert(Self { cluster, pod });
            }
        }
        Ok(found)
    }

    pub async fn command(
        &self,
        words: &[&str],
        effect: CommandEffect,
        limits: CommandLimits,
    ) -> Result<CommandOutput, ActivityError> {
        let words = [&["chroot", "/rootfs"], words].concat();
        let namespace = NAMESPACE;
        let pod = self.pod.as_str();
        let container = DAEMON;
        let exec = Exec {
            namespace,
            pod,
            container,
            words: &words,
            effect,
            limit: limits.time,
            max_bytes: limits.bytes,
        };
        Ok(self.cluster.exec(&exec).await?)
    }

    pub fn shell(&self) -> String {
        format!("oc -n {NAMESPACE} rsh {} chroot /rootfs", self.pod)
    }
}

/// Exec uses GET over WebSocket, and POST otherwise.
pub const EXEC_ON_HOSTS: &[Permission] = &[
    on("get", "", "nodes"),
    on("list", "", "nodes"),
    within(NAMESPACE, "list", "", "pods"),
    within(NAMESPACE, "get", "", "pods/exec"),
    within(NAMESPACE, "create", "", "pods/exec"),
];
