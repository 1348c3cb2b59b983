use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use super::permitted;
use crate::exact::pod_deletion;
use crate::rbac::{DELETE_POD, READ_CENTRAL};
use crate::{DisruptiveAction, ExactRequests, OvnNamespace};

/// Deletes, by UID, every ovn-central pod on a node that has left both databases.
///
/// Pods are looked up just beforehand: a rollout may have replaced the one in the plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemoveCentralPod {
    pub node: NodeName,
    /// Its address, which must be in neither database.
    pub address: IpAddr,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
}

/// The pod is gone or terminating.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PodRemoved {
    pub already: bool,
}

impl ClusterActivity for RemoveCentralPod {
    card!("remove-central-pod", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::Begins(Harm::OvnQuorum)]);
    type Output = PodRemoved;

    fn summary(&self) -> String {
        format!("delete the pod of ovn-central on {}", self.node)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("DELETE {}/… with its uid", Pod::RESOURCE.path(Some(self.namespace.as_str())))]
    }

    fn assumed(&self) -> Option<PodRemoved> {
        Some(PodRemoved { already: false })
    }

    fn permissions() -> Vec<Permission> {
        [READ_CENTRAL, &[DELETE_POD]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PodRemoved, ActivityError> {
        let mut already = true;
        for pod in &self.pods(cx.world()).await? {
            self.is_where_it_should_be(pod)?;
            // Check both databases immediately before deleting.
            permitted(
                &cx,
                &self.namespace,
                DisruptiveAction::Delete { address: self.address },
                &[],
            )
            .await?;
            match cx
                .world()
                .delete::<Pod>(Some(self.namespace.as_str()), pod.name(), pod.uid_text())
                .await
            {
                Ok(()) => already = false,
                // Gone, or replaced by a pod with the same name.
                Err(error) if error.is_not_found() || error.is_precondition() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(PodRemoved { already })
    }
}

/// Selects the ovn-central pods.
const CENTRAL: &str = "app=ovn-central";

/// The address of a pod's node, even if the node is gone.
fn host(pod: &Pod) -> Option<IpAddr> {
    pod.status.host_ip.as_deref()?.parse().ok()
}

impl ExactRequests for RemoveCentralPod {
    async fn exact_requests(&self, cluster: &Cluster) -> Result<Vec<String>, ActivityError> {
        let pods = self.pods(cluster).await?;
        let deletion = |pod: &Pod| pod_deletion(self.namespace.as_str(), pod.name());
        Ok(pods.iter().map(deletion).collect())
    }
}

impl RemoveCentralPod {
    /// The pods that are still to be deleted.
    async fn pods(&self, cluster: &Cluster) -> Result<Vec<Pod>, ActivityError> {
        let query = Query {
            namespace: Some(self.namespace.to_string()),
            labels: Some(CENTRAL.to_owned()),
            ..Query::default()
        };
        let mut pods: Vec<Pod> = cluster.list(&query).await?;
        pods.retain(|pod| {
            let is_here = pod.spec.node_name.as_deref() == Some(self.node.as_str())
                || host(pod) == Some(self.address);
            is_here && pod.metadata.deletion_timestamp.is_none()
        });
        Ok(pods)
    }

    fn is_where_it_should_be(&self, pod: &Pod) -> Result<(), ActivityError> {
        let Some(host) = host(pod).filter(|host| *host != self.address) else {
            return Ok(());
        };
        let name = pod.name();
        let node = &self.node;
        let address = self.address;
        let message = format!(
            "pod {name} on {node} has the address {host}, not {address}: nothing was deleted; \
             plan again"
        );
        Err(ActivityError::permanent("wrong-host", message))
    }
}
