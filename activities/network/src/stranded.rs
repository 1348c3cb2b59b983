//! Finds nodes whose pods have no network after the reboots. The vendor advises another reboot,
//! which is left to the user.
//!
//! A pod is evidence against its node if its workload runs on another. A workload that fails on
//! several nodes and runs on none was broken before, or the new network cuts it off; the run's
//! comparison of workloads finds that. Workloads that have only this node count if they are of
//! several namespaces, since a policy cuts off one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, View as _, WorkloadPod};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, through_outage,
};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{Permission, on};
use windlass_common::silent::SilentNode;
use windlass_common::text::plural::count;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::workloads::{PodState, WorkloadName};

/// Each poll lists all pods, and a node's pods take a few minutes to start.
const PAUSE: Duration = Duration::from_secs(60);

/// One pod that does not come up says nothing about its node.
const FEWEST: usize = 2;

/// Waits a limited time for pods on every node, and reports nodes where most are not ready. It
/// leaves out silent nodes, which no request for another reboot would reach.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitPods {
    /// Timeout.
    pub minutes: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PodsObservation {
    /// The nodes on which most pods are not ready, by name.
    pub stranded: Vec<Stranded>,
    pub evidence: String,
}

/// A node on which most pods are not ready.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Stranded {
    pub node: NodeName,
    /// For example `7 of 9 pods are not ready, such as shop/web-1`.
    pub why: String,
}

/// A workload's pod that uses the pod network.
struct NetworkPod {
    namespace: String,
    name: String,
    node: String,
    workload: u32,
    is_ready: bool,
}

impl NetworkPod {
    fn of(pod: &WorkloadPod, now: Timestamp) -> Option<Self> {
        // Host-network pods start regardless of the pod network.
        if pod.spec.host_network {
            return None;
        }
        Some(Self {
            namespace: pod.namespace_name().to_owned(),
            name: pod.name().to_owned(),
            node: pod.spec.node_name.clone()?,
            workload: WorkloadName::of(pod)?.id,
            is_ready: PodState::of(pod, Timestamp::default(), now)? == PodState::Ready,
        })
    }
}

#[derive(Default)]
struct NodePods<'a> {
    ready: usize,
    down: usize,
    /// Those that are down, while their workload runs on another node.
    running_elsewhere: Vec<&'a NetworkPod>,
    /// Those that are down, and whose workload has no other node.
    only_here: Vec<&'a NetworkPod>,
}

impl ClusterActivity for AwaitPods {
    card!("await-pods", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = PodsObservation;

    fn summary(&self) -> String {
        format!("wait up to {} minutes for pods to come up on every node", self.minutes)
    }

    fn assumed(&self) -> Option<PodsObservation> {
        Some(PodsObservation { stranded: Vec::new(), evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "", "pods"), on("list", "", "nodes")]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        through_outage(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PodsObservation, ActivityError> {
        let limit = Duration::from_secs(u64::from(self.minutes) * 60);
        let query =
            Query { fields: Some("status.phase!=Succeeded".to_owned()), ..Query::default() };
        poll::until(&cx, PAUSE, Limit::After(limit), || async {
            let now = cx.world().time();
            let mut pods = Vec::new();
            let mut keep = |pod: WorkloadPod| pods.extend(NetworkPod::of(&pod, now));
            cx.world().each(&query, &mut keep).await?;
            let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
            let silent: Vec<SilentNode> = nodes.iter().filter_map(SilentNode::of).collect();
            let nodes = by_node(&pods, &silent);
            let seen = judge(&nodes, &silent);
            // At first the pods of all nodes are down, and so none is evidence.
            let starting = nodes.values().filter(|it| is_most(it.down, it.ready));
            let why = match starting.count() {
                0 => return Ok(Look::Done(seen)),
                _ if !seen.stranded.is_empty() => seen.evidence.clone(),
                nodes => format!("most pods are not ready on {}", count(nodes, "node")),
            };
            Ok(Look::NotYet { why, at_limit: Ok(seen) })
        })
        .await
    }
}

fn is_most(down: usize, ready: usize) -> bool {
    down >= FEWEST && down > ready
}

fn by_node<'a>(pods: &'a [NetworkPod], silent: &[SilentNode]) -> BTreeMap<&'a str, NodePods<'a>> {
    // For each workload its nodes, and whether it has a ready pod there.
    let mut places: BTreeMap<u32, BTreeMap<&str, bool>> = BTreeMap::new();
    for pod in pods {
        let nodes = places.entry(pod.workload).or_default();
        *nodes.entry(&pod.node).or_default() |= pod.is_ready;
    }
    let mut nodes: BTreeMap<&str, NodePods<'_>> = BTreeMap::new();
    for pod in pods {
        let here = nodes.entry(&pod.node).or_default();
        if pod.is_ready {
            here.ready += 1;
            continue;
        }
        here.down += 1;
        let places = &places[&pod.workload];
        if places.len() == 1 {
            here.only_here.push(pod);
        } else if places.iter().any(|(node, runs)| *runs && *node != pod.node) {
            here.running_elsewhere.push(pod);
        }
    }
    for one in silent {
        nodes.remove(one.node.as_str());
    }
    nodes
}

fn judge(nodes: &BTreeMap<&str, NodePods<'_>>, silent: &[SilentNode]) -> PodsObservation {
    let stranded: Vec<Stranded> =
        nodes.iter().filter_map(|(node, here)| here.stranded(node)).collect();
    let evidence = match stranded.as_slice() {
        [] => {
            let down = nodes.values().filter(|it| is_most(it.down, it.ready)).count();
            let mut parts = vec![format!("pods are up on {} nodes", nodes.len() - down)];
            parts.extend(
                (down > 0).then(|| format!("most are not ready on {}", count(down, "node"))),
            );
            parts.extend(silent.iter().map(|it| format!("not waited for: {it}")));
            parts.join("; ")
        }
        [..] => stranded
            .iter()
            .map(|one| format!("{}: {}", one.node, one.why))
            .collect::<Vec<_>>()
            .join("; "),
    };
    PodsObservation { stranded, evidence }
}

impl NodePods<'_> {
    fn stranded(&self, node: &str) -> Option<Stranded> {
        let mut blamed = self.running_elsewhere.clone();
        let namespaces: BTreeSet<&String> = self.only_here.iter().map(|it| &it.namespace).collect();
        if namespaces.len() > 1 {
            blamed.extend(&self.only_here);
        }
        let example = blamed.first().filter(|_| is_most(blamed.len(), self.ready))?;
        Some(Stranded {
            node: node.into(),
            why: format!(
                "{} of {} pods are not ready, such as {}/{}",
                self.down,
                self.down + self.ready,
                example.namespace,
                example.name
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Catches: host-network pods are counted; half counts as most; a workload that runs nowhere
    /// gets its nodes rebooted.
    #[test]
    fn a_node_is_stranded_if_most_of_its_pods_are() {
        let pod = |node: &str, ready: bool, more: serde_json::Value| {
            let status = json!({
                "phase": "Running",
                "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
            });
            let mut pod = json!({
                "metadata": {"namespace": "shop", "name": "web", "ownerReferences": [
                    {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u"},
                ]},
                "spec": {"nodeName": node},
                "status": status,
            });
            json_patch::merge(&mut pod, &more);
            NetworkPod::of(&serde_json::from_value(pod).unwrap(), Timestamp::default())
        };
        let check = |pods: Vec<Option<NetworkPod>>, silent: &[SilentNode], expect: &str| {
            let pods: Vec<NetworkPod> = pods.into_iter().flatten().collect();
            assert_eq!(judge(&by_node(&pods, silent), silent).evidence, expect);
        };
        let up = |node| pod(node, true, json!({}));
        let down = |node| pod(node, false, json!({}));
        let fine = "pods are up on 2 nodes";
        check(vec![up("a"), down("a"), down("b")], &[], fine);
        check(
            vec![up("a"), down("a"), down("a"), up("b")],
            &[],
            "a: 2 of 3 pods are not ready, such as shop/web",
        );
        check(vec![up("a"), up("a"), down("a"), down("a"), up("b")], &[], fine);
        check(
            vec![down("a"), down("a"), down("b"), down("b")],
            &[],
            "pods are up on 0 nodes; most are not ready on 2 nodes",
        );
        // The last drain may leave all pods on one node.
        let other = |node, ready| pod(node, ready, json!({"metadata": {"namespace": "bank"}}));
        check(
            vec![down("a"), down("a"), other("b", true)],
            &[],
            "pods are up on 1 nodes; most are not ready on 1 node",
        );
        check(
            vec![down("a"), down("a"), other("a", false)],
            &[],
            "a: 3 of 3 pods are not ready, such as shop/web",
        );
        let silent = SilentNode { node: "a".into(), since: None };
        check(
            vec![down("a"), down("a"), up("b")],
            &[silent],
            "pods are up on 1 nodes; not waited for: node a is silent",
        );
        let on_host = |ready| pod("a", ready, json!({"spec": {"hostNetwork": true}}));
        check(vec![on_host(false), on_host(false), up("a"), up("b")], &[], fine);
        check(
            vec![on_host(true), on_host(true), down("a"), down("a"), up("b")],
            &[],
            "a: 2 of 2 pods are not ready, such as shop/web",
        );
        let over = |phase: &str| pod("a", false, json!({"status": {"phase": phase}}));
        check(vec![over("Succeeded"), over("Failed"), up("a"), up("b")], &[], fine);
    }
}
