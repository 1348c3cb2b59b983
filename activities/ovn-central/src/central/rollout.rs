use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Deployment, Node, Pod, View as _};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError};

use super::{CONTAINER, NAME as DEPLOYMENT, NODE_IPS, changed, configured_addresses};
use crate::rbac::{LIST_PODS, READ_DEPLOYMENT};
use crate::rollout::{WorkloadProgress, of_deployment, refuse_pause, troubles};
use crate::silence::wait_for_members;
use crate::template::AddressVariable;
use crate::{OvnNamespace, list};

/// A member takes about ten seconds to come back.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A few minutes per pod, to pull the image and join the database.
const LIMIT: Duration = Duration::from_mins(15);

/// Waits until every ovn-central pod is updated and ready.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitCentralRollout {
    /// The `NODE_IPS` that the pods must have.
    pub node_ips: Vec<IpAddr>,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RolledOut {
    pub evidence: String,
}

impl ClusterActivity for AwaitCentralRollout {
    card!("await-central-rollout", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = RolledOut;

    fn summary(&self) -> String {
        "wait until ovn-central is rolled out".to_owned()
    }

    fn assumed(&self) -> Option<RolledOut> {
        Some(RolledOut { evidence: windlass_common::text::requests::ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_DEPLOYMENT, LIST_PODS, on("list", "", "nodes")]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    /// The pods restart in turn, each within a minute or two; images may have to be pulled.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(20))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RolledOut, ActivityError> {
        let pods = Query {
            namespace: Some(self.namespace.to_string()),
            labels: Some(format!("app={DEPLOYMENT}")),
            fields: None,
        };
        poll::until(&cx, POLL_INTERVAL, Limit::After(LIMIT), || async {
            let deployment: Deployment =
                cx.world().must_get(Some(self.namespace.as_str()), DEPLOYMENT).await?;
            let found = configured_addresses(&deployment)?.addresses;
            if found != self.node_ips {
                let message = changed(&found, &self.node_ips, &self.node_ips);
                return Err(ActivityError::permanent("changed-by-other", message));
            }
            let pods: Vec<Pod> = cx.world().list(&pods).await?;
            let RolloutBlocker { why, given_up } = match self.judge(&deployment, &pods) {
                Ok(evidence) => return Ok(Look::Done(RolledOut { evidence })),
                Err(blocker) => blocker,
            };
            refuse_pause(&deployment)?;
            let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
            let why = wait_for_members(&nodes, &self.node_ips, why, cx.now())?;
            let message =
                format!("ovn-central is not rolled out: {why}; check its pods, then retry");
            let stuck = ActivityError::transient("rollout-stuck", message);
            if given_up {
                return Err(stuck);
            }
            Ok(Look::NotYet { why: format!("ovn-central: {why}"), at_limit: Err(stuck) })
        })
        .await
    }
}

/// Why a rollout is not done, and whether its controller has given up.
#[derive(PartialEq, Eq, Debug)]
struct RolloutBlocker {
    why: String,
    given_up: bool,
}

impl AwaitCentralRollout {
    fn judge(&self, deployment: &Deployment, pods: &[Pod]) -> Result<String, RolloutBlocker> {
        let progress = of_deployment(deployment);
        let staying = || {
            pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none() && !pod.has_ended())
        };
        let (why, given_up) = match progress {
            WorkloadProgress::Waiting(why) => (why, false),
            WorkloadProgress::Stuck(why) => (why, true),
            // Verify the controller's counts against the pods themselves.
            WorkloadProgress::Done => {
                match staying().find(|pod| !self.has_them(pod) || !pod.is_ready()) {
                    Some(pod) => (
                        format!(
                            "pod {} was started with other addresses or is not ready",
                            pod.name()
                        ),
                        false,
                    ),
                    None => return Ok(self.evidence(staying())),
                }
            }
        };
        let troubles = troubles(pods);
        Err(RolloutBlocker {
            why: if troubles.is_empty() { why } else { format!("{why}; {}", troubles.join("; ")) },
            given_up,
        })
    }

    fn has_them(&self, pod: &Pod) -> bool {
        AddressVariable::read(&pod.spec, CONTAINER, NODE_IPS)
            .is_ok_and(|it| it.addresses == self.node_ips)
    }

    fn evidence<'a>(&self, pods: impl Iterator<Item = &'a Pod>) -> String {
        let mut each: Vec<String> = pods
            .map(|pod| {
                format!("{} on {}", pod.name(), pod.spec.node_name.as_deref().unwrap_or("no node"))
            })
            .collect();
        each.sort();
        format!("ready with NODE_IPS {}: {}", list(&self.node_ips), each.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(name: &str, node_ips: &str, more: &Value) -> Pod {
        let env = json!([{"name": NODE_IPS, "value": node_ips}]);
        let spec = json!({"nodeName": "a", "containers": [{"name": CONTAINER, "env": env}]});
        let mut pod = json!({"metadata": {"name": name}, "spec": spec,
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
        json_patch::merge(&mut pod, more);
        serde_json::from_value(pod).unwrap()
    }

    /// Catches: the pods' environment is not checked; terminating pods are counted.
    #[test]
    fn a_rollout_is_done_when_the_pods_themselves_show_it() {
        let wait = AwaitCentralRollout {
            node_ips: vec!["10.0.0.1".parse().unwrap()],
            namespace: OvnNamespace::default(),
        };
        let check = |available: i32, pods: &[Pod], expect: Result<&str, &str>| {
            let status = json!({
                "observedGeneration": 1,
                "replicas": 1,
                "updatedReplicas": 1,
                "availableReplicas": available,
            });
            let deployment =
                json!({"metadata": {"generation": 1}, "spec": {"replicas": 1}, "status": status});
            let judged = wait
                .judge(&serde_json::from_value(deployment).unwrap(), pods)
                .map_err(|held| held.why);
            assert_eq!(judged, expect.map(str::to_owned).map_err(str::to_owned));
        };
        let nothing = json!({});
        let ending = json!({"metadata": {"deletionTimestamp": "2026-03-01T12:00:00Z"}});
        let good = pod("c-1", "10.0.0.1", &nothing);
        check(1, std::slice::from_ref(&good), Ok("ready with NODE_IPS 10.0.0.1: c-1 on a"));
        check(
            1,
            &[good.clone(), pod("c-0", "10.0.0.9", &ending)],
            Ok("ready with NODE_IPS 10.0.0.1: c-1 on a"),
        );
        check(
            1,
            &[pod("c-1", "10.0.0.9", &nothing)],
            Err("pod c-1 was started with other addresses or is not ready"),
        );
        let message = "0/3 nodes are available";
        let pending = json!({"spec": {"nodeName": null}, "status": {"phase": "Pending",
            "conditions": [{"type": "PodScheduled", "status": "False", "message": message}]}});
        check(
            0,
            &[good, pod("c-2", "10.0.0.1", &pending)],
            Err("0 of 1 new pods are available; pod c-2 finds no node: 0/3 nodes are available"),
        );
    }
}
