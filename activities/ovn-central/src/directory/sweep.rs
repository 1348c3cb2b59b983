use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::helper_pod::{self, OURS, RUN};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use crate::OvnNamespace;
use crate::rbac::{DELETE_POD, LIST_PODS};

/// An in-flight request from an aborted attempt arrives within seconds.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Consecutive empty samples required.
const SAMPLES: u32 = 2;
/// A pod without a grace period disappears immediately if its node is up.
const LIMIT: Duration = Duration::from_secs(60);

/// Deletes this run's leftover disk access pods, which an aborted attempt cannot clean up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SweepHostPods {
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostPodsSwept {
    /// The pods that were deleted, by name.
    pub deleted: Vec<String>,
}

impl ClusterActivity for SweepHostPods {
    card!("sweep-host-pods", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = HostPodsSwept;

    fn summary(&self) -> String {
        "check that no helper pod is left on the nodes".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "DELETE {}/windlass-host-… with its uid, if one is left",
            Pod::RESOURCE.path(Some(self.namespace.as_str()))
        )]
    }

    fn assumed(&self) -> Option<HostPodsSwept> {
        Some(HostPodsSwept { deleted: Vec::new() })
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_PODS, DELETE_POD]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HostPodsSwept, ActivityError> {
        let run = cx.attempt().run.to_string();
        let until = cx.now().plus(LIMIT);
        let query = Query {
            namespace: Some(self.namespace.to_string()),
            labels: Some(format!("{}={}", OURS.0, OURS.1)),
            ..Query::default()
        };
        let mut deleted = Vec::new();
        let mut clear = 0;
        loop {
            let mut pods: Vec<Pod> = cx.world().list(&query).await?;
            pods.retain(|pod| pod.annotation(RUN) == Some(run.as_str()));
            for pod in &pods {
                if helper_pod::delete(cx.world(), pod).await? {
                    deleted.push(pod.name().to_owned());
                }
            }
            clear = if pods.is_empty() { clear + 1 } else { 0 };
            if clear == SAMPLES {
                return Ok(HostPodsSwept { deleted });
            }
            still_there(&cx, &pods, until)?;
            cx.sleep(POLL_INTERVAL).await;
        }
    }
}

fn still_there(
    cx: &ActivityContext<Cluster>,
    pods: &[Pod],
    until: Timestamp,
) -> Result<(), ActivityError> {
    let Some(pod) = pods.first() else {
        return Ok(());
    };
    let node = pod.spec.node_name.as_deref().unwrap_or("no node");
    if cx.now() < until {
        cx.progress(format!("pod {} on {node} is terminating", pod.name()));
        return Ok(());
    }
    let message =
        format!("pod {} in {} is not gone yet; is {node} up?", pod.name(), pod.namespace_name());
    Err(ActivityError::transient("host-pod-left", message))
}
