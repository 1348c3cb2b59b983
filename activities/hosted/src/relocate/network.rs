//! What a move on AWS needs besides: the DNS records, and the nodes' OVN pods.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::recorded::FOR_GUEST;
use windlass_common::condition::{Reason, Verdict};
use windlass_common::gone::GoneNode;
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use crate::backup::kinds::{self, ROUTES, grants};
use crate::rbac::{CONTROL_PLANE, GET_HOSTED, HOSTED_API};
use crate::target::HostedRef;

const OVN: &str = "openshift-ovn-kubernetes";

/// Deletes the source's Routes, so that its external-dns gives up their records. The control-plane
/// operator creates them again if the source is unpaused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WithdrawRoutes {
    pub source: HostedRef,
}

impl ClusterActivity for WithdrawRoutes {
    card!("withdraw-source-routes", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "delete the source's routes, to release their DNS names".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        let plane = self.source.name.control_plane_namespace();
        vec![format!("DELETE each of {}", ROUTES.path(Some(&plane)))]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        grants(CONTROL_PLANE, &["list", "delete"], &[ROUTES])
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.source.management(cx.world()).await?;
        for route in kinds::owned(&management, &self.source, ROUTES).await? {
            management.delete_untyped(ROUTES, &route).await?;
        }
        Ok("the source's routes are deleted".to_owned())
    }
}

async fn hosted_api(world: &Cluster, cluster: &HostedRef) -> Result<Cluster, ActivityError> {
    let management = cluster.management(world).await?;
    let hosted = cluster.read(&management).await?;
    Box::pin(management.hosted_api(&hosted)).await
}

async fn network_pods(hosted_api: &Cluster) -> Result<Vec<Pod>, ActivityError> {
    let query = Query {
        namespace: Some(OVN.to_owned()),
        labels: Some("app=ovnkube-node".to_owned()),
        fields: None,
    };
    Ok(hosted_api.list(&query).await?)
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NetworkPod {
    pub node: String,
    pub name: String,
    pub uid: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListNetworkPods {
    pub cluster: HostedRef,
}

impl ClusterActivity for ListNetworkPods {
    card!("survey-network-pods", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<NetworkPod>;

    fn summary(&self) -> String {
        "list the nodes' OVN pods, to restart them one at a time".to_owned()
    }

    fn assumed(&self) -> Option<Vec<NetworkPod>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, HOSTED_API]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(2))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<NetworkPod>, ActivityError> {
        let pods = network_pods(&hosted_api(cx.world(), &self.cluster).await?).await?;
        let described = |pod: &Pod| {
            Some(NetworkPod {
                node: pod.spec.node_name.clone()?,
                name: pod.name().to_owned(),
                uid: pod.uid_text().to_owned(),
            })
        };
        Ok(pods.iter().filter_map(described).collect())
    }
}

/// Deletes one OVN pod, and waits for its successor.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestartNetworkPod {
    pub cluster: HostedRef,
    pub pod: NetworkPod,
}

impl RestartNetworkPod {
    async fn restart(
        &self,
        cx: &ActivityContext<Cluster>,
        hosted_api: &Cluster,
    ) -> Result<String, ActivityError> {
        let NetworkPod { node, name, uid } = &self.pod;
        let is_old = |pod: &Pod| pod.uid_text() == uid && pod.metadata.deletion_timestamp.is_none();
        if network_pods(hosted_api).await?.iter().any(is_old) {
            let silent = SilentNode::check(hosted_api, node).await?;
            hosted_api.delete::<Pod>(Some(OVN), name, uid).await?;
            if let Some(silent) = silent {
                return Ok(format!("{silent}; its OVN pod restarts when the node is back"));
            }
        }
        poll::until_met(cx, 1, &|| Box::pin(self.observe(hosted_api))).await
    }

    async fn observe(&self, hosted_api: &Cluster) -> Result<Verdict, ActivityError> {
        let NetworkPod { node, uid, .. } = &self.pod;
        let name = NodeName::new(node);
        let is_successor = |pod: &&Pod| {
            pod.spec.node_name.as_ref() == Some(node) && pod.uid_text() != uid && pod.is_ready()
        };
        if let Some(silent) = SilentNode::check(hosted_api, node).await? {
            // If the restart has cut the node off, going on would do that to every other node.
            let remedy = "the restart of its OVN pod may have cut it off, so check that machine; \
                          if the cause is another, skip this step";
            return Ok(Verdict::not_yet(silent.reason(remedy)));
        }
        Ok(match network_pods(hosted_api).await?.iter().find(is_successor) {
            Some(pod) => {
                Verdict::Met { evidence: format!("pod {} is ready on {node}", pod.name()) }
            }
            None if GoneNode::check(hosted_api, &name).await? => {
                Verdict::Met { evidence: GoneNode::new(&name).to_string() }
            }
            None => Verdict::not_yet(
                Reason::waiting(format!("hosted node {node}"), "has no new, ready OVN pod yet")
                    .look(format!("oc -n {OVN} get pods -o wide  {FOR_GUEST}")),
            ),
        })
    }
}

impl ClusterActivity for RestartNetworkPod {
    card!("restart-network-pod", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("restart the OVN pod of hosted node {}", self.pod.node)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, HOSTED_API]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let hosted_api = hosted_api(cx.world(), &self.cluster).await?;
        self.restart(&cx, &hosted_api).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::HostedName;
    use windlass_cluster::testing::{FakeApiServer, NODES, attempt};

    use super::*;

    /// Catches: a restart that cuts its node off is repeated on every other node.
    #[tokio::test(start_paused = true)]
    async fn only_a_node_that_was_silent_before_its_restart_is_left() {
        let server = FakeApiServer::healthy();
        let pod = json!({
            "metadata": {"name": "ovn-a", "namespace": OVN, "uid": "a", "labels": {"app": "ovnkube-node"}},
            "spec": {"nodeName": "worker-0"},
        });
        server.put(&serde_json::from_value::<Pod>(pod).unwrap());
        server.edit(NODES, "worker-0", |node| {
            node["status"]["conditions"] = json!([{"type": "Ready", "status": "Unknown"}]);
        });
        let step = RestartNetworkPod {
            cluster: HostedRef::from(HostedName {
                namespace: "clusters".to_owned(),
                name: "shop".to_owned(),
            }),
            pod: NetworkPod {
                node: "worker-0".to_owned(),
                name: "ovn-a".to_owned(),
                uid: "a".to_owned(),
            },
        };
        let cluster = server.cluster().await;
        let (cx, progress) = attempt(&cluster);
        let left = step.restart(&cx, &cluster).await.unwrap();
        assert!(left.contains("restarts when the node is back"), "{left}");

        // Now the pod has been deleted, so the silence may come from that.
        let again = tokio::time::timeout(minutes(5), step.restart(&cx, &cluster));
        assert!(again.await.is_err());
        let said = progress.lock().concat();
        assert!(said.contains("may have cut it off"), "{said}");
    }
}
