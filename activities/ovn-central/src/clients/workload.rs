//! A common view of Deployments and DaemonSets, with their pods and nodes.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::views::{
    Conditions as _, DaemonSet, Deployment, LabelSelector, Node, Pod, PodTemplate, Status,
    View as _,
};
use windlass_cluster::{CallError, Cluster, Patch, Query};
use windlass_common::text::requests::patch_line;
use windlass_engine::ActivityError;

use super::{ClientKind, OvnClient};

/// A workload as it was read.
pub(super) enum ClientWorkload {
    Deployment(Deployment),
    DaemonSet(DaemonSet),
}

impl ClientWorkload {
    pub(super) async fn read(cluster: &Cluster, client: &OvnClient) -> Result<Self, ActivityError> {
        let OvnClient { kind, name, namespace, .. } = client;
        Ok(match kind {
            ClientKind::Deployment => {
                Self::Deployment(cluster.must_get(Some(namespace.as_str()), name).await?)
            }
            ClientKind::DaemonSet => {
                Self::DaemonSet(cluster.must_get(Some(namespace.as_str()), name).await?)
            }
        })
    }

    pub(super) fn template(&self) -> &PodTemplate {
        match self {
            Self::Deployment(deployment) => &deployment.spec.template,
            Self::DaemonSet(set) => &set.spec.template,
        }
    }

    fn namespace(&self) -> &str {
        match self {
            Self::Deployment(deployment) => deployment.namespace_name(),
            Self::DaemonSet(set) => set.namespace_name(),
        }
    }

    fn selector(&self) -> &LabelSelector {
        match self {
            Self::Deployment(deployment) => &deployment.spec.selector,
            Self::DaemonSet(set) => &set.spec.selector,
        }
    }

    pub(super) async fn patch(&self, cluster: &Cluster, patch: &Patch) -> Result<(), CallError> {
        match self {
            Self::Deployment(one) => cluster
                .patch::<Deployment>(Some(self.namespace()), one.name(), patch)
                .await
                .map(drop),
            Self::DaemonSet(one) => cluster
                .patch::<DaemonSet>(Some(self.namespace()), one.name(), patch)
                .await
                .map(drop),
        }
    }

    pub(super) fn patch_line(client: &OvnClient, patch: &Patch) -> String {
        let OvnClient { kind, name, namespace, .. } = client;
        match kind {
            ClientKind::Deployment => {
                patch_line::<Deployment>(Some(namespace.as_str()), name, patch)
            }
            ClientKind::DaemonSet => patch_line::<DaemonSet>(Some(namespace.as_str()), name, patch),
        }
    }

    /// Its non-terminated pods, and the cluster's nodes.
    pub(super) async fn pods(&self, cluster: &Cluster) -> Result<ClientPods, CallError> {
        let selector = self.selector();
        let labels: Vec<String> =
            selector.match_labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let query = Query {
            namespace: Some(self.namespace().to_owned()),
            labels: Some(labels.join(",")),
            ..Query::default()
        };
        let mut pods: Vec<Pod> = cluster.list(&query).await?;
        pods.retain(|pod| selector.selects(pod.metadata.labels.as_ref()) && !pod.has_ended());
        pods.sort_by(|a, b| (&a.spec.node_name, a.name()).cmp(&(&b.spec.node_name, b.name())));
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let (ready, unready): (Vec<Node>, Vec<Node>) =
            nodes.into_iter().partition(|node| node.says("Ready") == Status::True);
        let named = |node: Node| (node.name().to_owned(), node);
        Ok(ClientPods {
            pods,
            ready: ready.iter().map(|node| node.name().to_owned()).collect(),
            unready: unready.into_iter().map(named).collect(),
        })
    }
}

/// A workload's pods by node, and node readiness.
pub(super) struct ClientPods {
    pub(super) pods: Vec<Pod>,
    /// Nodes that are ready, by name.
    pub(super) ready: BTreeSet<String>,
    /// Unready nodes, whose pods cannot be awaited.
    pub(super) unready: BTreeMap<String, Node>,
}

impl ClientPods {
    /// The pods on nodes that are ready.
    pub(super) fn within_reach(&self) -> impl Iterator<Item = &Pod> {
        self.pods
            .iter()
            .filter(|pod| pod.spec.node_name.as_ref().is_some_and(|node| self.ready.contains(node)))
    }

    /// Whether a pod is on a node that cannot be awaited.
    pub(super) fn is_out_of_reach(&self, pod: &Pod) -> bool {
        pod.spec.node_name.as_ref().is_some_and(|node| !self.ready.contains(node))
    }

    /// The node of a pod, if it exists and is not ready.
    pub(super) fn unready_node_of(&self, pod: &Pod) -> Option<&Node> {
        self.unready.get(pod.spec.node_name.as_ref()?)
    }

    /// A note on the skipped nodes; empty if there are none.
    pub(super) fn left_out(&self) -> String {
        if self.unready.is_empty() {
            return String::new();
        }
        let names: Vec<&str> = self.unready.keys().map(String::as_str).collect();
        format!("; did not wait for pods on {}, which is not ready", names.join(", "))
    }
}
