//! kube-ovn-monitor reads the databases of its own node, so it must run on a member.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{Deployment, Node, Pod, PodSpec, View as _};
use windlass_cluster::{Cluster, Patch, Query, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::{Permission, on};
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};

use crate::label::NodeLabel;
use crate::placement::{planned_switch, selects, switch_patch};
use crate::rbac::{DELETE_POD, LIST_PODS, PATCH_DEPLOYMENT, READ_DEPLOYMENT};
use crate::{ExactRequests, OvnNamespace};

const MONITOR: &str = "kube-ovn-monitor";

/// Deletes the monitor's pods on nodes that are no longer eligible for them; Kubernetes leaves them
/// there.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MoveMonitor {
    pub namespace: OvnNamespace,
    /// The label that ovn-central was switched to. The monitor is switched too, and its rollout
    /// moves the pod.
    pub switch_to: Option<NodeLabel>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct MonitorMoved {
    /// The pods that were deleted, by name.
    pub deleted: Vec<String>,
}

impl ClusterActivity for MoveMonitor {
    card!("move-ovn-monitor", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = MonitorMoved;

    fn summary(&self) -> String {
        format!("keep {MONITOR} on a member's node")
    }

    fn requests(&self) -> Vec<String> {
        let namespace = Some(self.namespace.as_str());
        let patch = |label| {
            patch_line::<Deployment>(namespace, MONITOR, &Patch::Json(json!(planned_switch(label))))
        };
        let delete = format!(
            "DELETE {}/{MONITOR}-… with its uid, if its node has left",
            Pod::RESOURCE.path(namespace)
        );
        self.switch_to.iter().map(patch).chain([delete]).collect()
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        crate::interference::workload_writes(&self.requests())
    }

    fn assumed(&self) -> Option<MonitorMoved> {
        Some(MonitorMoved::default())
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_DEPLOYMENT, PATCH_DEPLOYMENT, LIST_PODS, DELETE_POD, on("list", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MonitorMoved, ActivityError> {
        let cluster = cx.world();
        let namespace = Some(self.namespace.as_str());
        let mut moved = MonitorMoved::default();
        let Some(Deployment { spec, .. }) = cluster.get(namespace, MONITOR).await? else {
            return Ok(moved);
        };
        if let Some(patch) = self.switch(&spec.template.spec) {
            cluster
                .patch::<Deployment>(namespace, MONITOR, &patch)
                .await
                .map_err(retry_on_conflict)?;
        }
        let labels: Vec<String> = spec
            .selector
            .match_labels
            .iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        let query = Query {
            namespace: namespace.map(str::to_owned),
            labels: Some(labels.join(",")),
            fields: None,
        };
        let mut pods: Vec<Pod> = cluster.list(&query).await?;
        pods.retain(|pod| {
            spec.selector.selects(pod.metadata.labels.as_ref())
                && pod.metadata.deletion_timestamp.is_none()
        });
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let is_stranded = |pod: &&Pod| {
            nodes.iter().any(|node| {
                pod.spec.node_name.as_deref() == Some(node.name()) && !selects(&pod.spec, node)
            })
        };
        for pod in pods.iter().filter(is_stranded) {
            match cluster.delete::<Pod>(namespace, pod.name(), pod.uid_text()).await {
                Ok(()) => moved.deleted.push(pod.name().to_owned()),
                Err(error) if error.is_not_found() || error.is_precondition() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(moved)
    }
}

impl MoveMonitor {
    /// `None` if the monitor's selector stays as it is.
    fn switch(&self, template: &PodSpec) -> Option<Patch> {
        let operations = switch_patch(template, self.switch_to.as_ref()?);
        (!operations.is_empty()).then(|| Patch::Json(operations.into()))
    }
}

impl ExactRequests for MoveMonitor {
    /// No pod is deleted today, since the labels of the nodes have not changed yet.
    async fn exact_requests(&self, cluster: &Cluster) -> Result<Vec<String>, ActivityError> {
        let namespace = Some(self.namespace.as_str());
        let monitor: Option<Deployment> = cluster.get(namespace, MONITOR).await?;
        let patch = monitor.and_then(|it| self.switch(&it.spec.template.spec));
        let line = patch.map(|patch| patch_line::<Deployment>(namespace, MONITOR, &patch));
        Ok(Vec::from_iter(line))
    }
}
