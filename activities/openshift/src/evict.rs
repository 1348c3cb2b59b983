use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Budget, Node, Pod, View as _};
use windlass_cluster::{CallError, CallFailure, Cluster, NodeName, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::recorded::{SubjectKind, Symptom};
use windlass_common::condition::{Concern, Reason, dead_node_remedy, namespaces_left};
use windlass_common::drain::{blocked, explain_blocked_drain};
use windlass_common::gone::GoneNode;
use windlass_common::meaning::Meaning;
use windlass_common::rbac::{Permission, on};
use windlass_common::silent::SilentNode;
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::reporter::Reporter;
use windlass_engine::{ActivityContext, ActivityError};

/// PDBs recover as replacement pods start, which takes a few seconds.
const BETWEEN_ROUNDS: Duration = Duration::from_secs(15);

/// After this time, a drain finds out whether it waits for PDBs that can yield.
const USUAL_DRAIN: Duration = Duration::from_mins(5);

/// How long a drain waits for those, even beyond its own limit. That is just within its timeout.
const LONGEST_HOLD: Duration = Duration::from_mins(55);

/// A kubelet that has lost its connection for a moment is back by then.
const SILENCE_LIMIT: Duration = minutes(3);

/// Evicts a cordoned node's pods as far as their PDBs allow; never forces. The pods of a silent node
/// never end, so that drain ends early as blocked.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DrainNode {
    pub node: NodeName,
    /// Pods remaining after this long are left in place.
    pub limit_minutes: u32,
    /// Also evicts pods without a controller, as before a reboot. The guards of the control plane
    /// are such pods, and their PDBs keep its quorum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub evicts_bare: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeDrained {
    pub node: NodeName,
    /// Pods that this attempt evicted.
    pub evicted: usize,
    /// Remaining pods and why they remain; empty if fully drained.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<String>,
    /// Whether it has given up on pods that it was to evict.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_blocked: bool,
}

impl DrainNode {
    /// Only then is a PDB worth a long, quiet wait. The gate of a failed canary wave opens after its
    /// drains, and the pods that their PDBs lack may be the very ones that have failed.
    fn must_empty_node(&self) -> bool {
        self.evicts_bare
    }
}

impl ClusterActivity for DrainNode {
    card!("drain-node", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    /// A drain changes pods, and leaves the node itself as it is.
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.changes(|_| Vec::new());
    type Output = NodeDrained;

    fn summary(&self) -> String {
        format!("drain node {} as far as its PDBs allow", self.node)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "POST /api/v1/namespaces/…/pods/…/eviction for each pod of node {}, with the pod's uid",
            self.node
        )]
    }

    fn assumed(&self) -> Option<NodeDrained> {
        Some(NodeDrained {
            node: self.node.clone(),
            evicted: 0,
            left: vec![format!("node {}: {ASSUMED}", self.node)],
            is_blocked: false,
        })
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Ok(NodeDrained {
            node: self.node.clone(),
            evicted: 0,
            left: vec![GoneNode::new(&self.node).to_string()],
            is_blocked: false,
        })
    }

    fn permissions() -> Vec<Permission> {
        vec![
            on("get", "", "nodes"),
            on("list", "", "pods"),
            on("list", "policy", "poddisruptionbudgets"),
            on("create", "", "pods/eviction"),
        ]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::minutes(3, 10)
    }

    /// It has its own timeout.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NodeDrained, ActivityError> {
        let began = cx.now();
        let mut until = began.plus(Duration::from_secs(60 * u64::from(self.limit_minutes)));
        let mut gone = BTreeSet::new();
        let mut reporter = Reporter::new(&cx);
        loop {
            let node: Node = cx.world().must_get(None, self.node.as_str()).await?;
            if !node.spec.unschedulable {
                let message = format!(
                    "node {} is not cordoned, so its pods would come back; cordon it, then retry",
                    self.node
                );
                // The run keeps its cordon, so the next attempt finds it restored.
                return Err(ActivityError::transient("not-cordoned", message));
            }
            let fields = Some(format!("spec.nodeName={}", self.node));
            let pods: Vec<Pod> = cx.world().list(&Query { fields, ..Query::default() }).await?;
            let on_it = sort(&pods, self.evicts_bare);
            if on_it.movable.is_empty() {
                return Ok(NodeDrained {
                    node: self.node,
                    evicted: gone.len(),
                    left: on_it.bare,
                    is_blocked: false,
                });
            }
            let silent = SilentNode::of(&node);
            let mut hold = None;
            if self.must_empty_node() && silent.is_none() && cx.now().since(began) >= USUAL_DRAIN {
                hold = find_passing_hold(cx.world(), &self.node, &pods).await?;
            }
            if hold.is_some() {
                // The pods that a PDB lets go still need time to end.
                until = until.max(cx.now().plus(USUAL_DRAIN).min(began.plus(LONGEST_HOLD)));
            }
            let gives_up_at = silent.as_ref().map_or(until, |silent| {
                // Even on a node that has long been silent, an eviction lets a pod's successor start.
                let since = silent.since.map_or(began, |since| since.max(began));
                until.min(since.plus(SILENCE_LIMIT))
            });
            let silence = silent.map(|silent| {
                format!("{silent}, so its pods can't end; {}", dead_node_remedy(&node))
            });
            if cx.now() >= gives_up_at {
                let blocked = match silence {
                    Some(silence) => silence,
                    None => explain_blocked_drain(cx.world(), &self.node).await?,
                };
                let left = on_it.bare.into_iter().chain([blocked]).collect();
                return Ok(NodeDrained {
                    node: self.node,
                    evicted: gone.len(),
                    left,
                    is_blocked: true,
                });
            }
            for pod in on_it.movable.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none())
            {
                if evict(cx.world(), pod).await? {
                    gone.insert(pod.uid_text().to_owned());
                }
            }
            match hold {
                Some(hold) => reporter.give(&[hold.since(Some(began))]),
                None => reporter.report_progress(silence.unwrap_or_else(|| {
                    let (evicted, left) = (gone.len(), on_it.movable.len());
                    format!("node {}: {evicted} pods evicted, {left} still on it", self.node)
                })),
            }
            cx.sleep(BETWEEN_ROUNDS).await;
        }
    }
}

/// `None` unless PDBs hold some of the node's `pods`, and all of them can yield by themselves.
async fn find_passing_hold(
    cluster: &Cluster,
    node: &NodeName,
    pods: &[Pod],
) -> Result<Option<Reason>, CallError> {
    let mut budgets: Vec<Budget> = Vec::new();
    for namespace in namespaces_left(node, pods) {
        let query = Query { namespace: Some(namespace.to_owned()), ..Query::default() };
        budgets.extend(cluster.list::<Budget>(&query).await?);
    }
    let drain = blocked(node, pods, &budgets);
    let may_yield = !drain.held.is_empty() && drain.held.iter().all(|it| !it.for_ever);
    Ok(may_yield.then(|| {
        let what = Symptom::NoDrain.because(drain.to_string());
        let reason = Reason::waiting(SubjectKind::Node.named(node), what);
        reason.graded(Concern::Slow).yielding(true)
    }))
}

/// A node's pods that are subject to the drain.
struct PodsOnNode<'a> {
    movable: Vec<&'a Pod>,
    /// Descriptions of pods that no controller would recreate.
    bare: Vec<String>,
}

fn sort(pods: &[Pod], evicts_bare: bool) -> PodsOnNode<'_> {
    let has_owner = |pod: &&Pod| {
        pod.metadata.owner_references.as_ref().is_some_and(|owners| !owners.is_empty())
    };
    let (movable, bare): (Vec<&Pod>, Vec<&Pod>) = pods
        .iter()
        .filter(|pod| pod.must_be_evicted())
        .partition(|pod| evicts_bare || has_owner(pod));
    let describe = |pod: &Pod| {
        format!(
            "pod {}/{} was not evicted: no controller would recreate it",
            pod.namespace_name(),
            pod.name()
        )
    };
    PodsOnNode { movable, bare: bare.into_iter().map(describe).collect() }
}

/// Returns whether this pod was evicted. A PDB that forbids it now may allow it later.
pub async fn evict(cluster: &Cluster, pod: &Pod) -> Result<bool, ActivityError> {
    match cluster.evict(pod.namespace_name(), pod.name(), pod.uid_text()).await {
        Ok(()) => Ok(true),
        // Gone, or replaced by a pod with the same name.
        Err(error) if error.is_not_found() || error.is_precondition() => Ok(false),
        Err(error) if is_held(&error) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Whether a PDB blocked the eviction. With two PDBs on one pod, the server returns an internal
/// error.
fn is_held(error: &CallError) -> bool {
    match &error.failure {
        CallFailure::Answered { status, .. } => {
            status.code == 429
                || (status.code == 500 && status.message.contains("PodDisruptionBudget"))
        }
        CallFailure::NotSent(_)
        | CallFailure::Lost(_)
        | CallFailure::TimedOut(_)
        | CallFailure::NoCredentials(_)
        | CallFailure::Fenced(_)
        | CallFailure::Unreadable(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::at;
    use windlass_cluster::testing::{FakeApiServer, attempt};
    use windlass_common::testing::{silence, view};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_drain_that_must_empty_its_node_outwaits_a_budget_beyond_its_limit() {
        let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "a", "uid": "u"});
        let pods = [json!({
            "metadata": {
                "name": "cart-1", "namespace": "shop", "labels": {"app": "cart"},
                "ownerReferences": [owner],
            },
            "spec": {"nodeName": "worker-0"},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        })];
        let budgets = [json!({
            "metadata": {"name": "cart", "namespace": "shop"},
            "spec": {"minAvailable": 2, "selector": {"matchLabels": {"app": "cart"}}},
            "status": {
                "disruptionsAllowed": 0, "currentHealthy": 2, "desiredHealthy": 2, "expectedPods": 3,
            },
        })];
        for (evicts_bare, expected) in [(true, 55), (false, 30)] {
            let server = FakeApiServer::healthy();
            server.edit("/api/v1/nodes", "worker-0", |node| {
                node["spec"]["unschedulable"] = json!(true);
            });
            for scope in ["", "/namespaces/shop"] {
                server.put_all(&format!("/api/v1{scope}/pods"), &pods);
                let path = format!("/apis/policy/v1{scope}/poddisruptionbudgets");
                server.put_all(&path, &budgets);
            }
            let (cx, _) = attempt(&server.cluster().await);
            let began = cx.now();
            let drain =
                DrainNode { node: NodeName::new("worker-0"), limit_minutes: 30, evicts_bare };
            assert!(drain.run(cx.clone()).await.unwrap().is_blocked);
            assert_eq!(cx.now().since(began).as_secs() / 60, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_drain_of_a_silent_node_ends_early_and_forces_nothing() {
        let server = FakeApiServer::healthy();
        server.edit("/api/v1/nodes", "worker-0", |node| {
            silence(node);
            node["spec"]["unschedulable"] = json!(true);
        });
        server.put::<Pod>(&view(json!({
            "metadata": {"name": "db", "deletionTimestamp": at(0).to_datetime()},
            "spec": {"nodeName": "worker-0"},
            "status": {"phase": "Running"},
        })));
        let (cx, progress) = attempt(&server.cluster().await);
        let drain =
            DrainNode { node: NodeName::new("worker-0"), limit_minutes: 30, evicts_bare: true };
        let drained = drain.run(cx.clone()).await.unwrap();
        assert!(drained.is_blocked && cx.now() < at(5), "{}", cx.now());
        assert!(drained.left[0].starts_with("node worker-0 has been silent since 2026-03-01"));
        assert!(drained.left[0].ends_with("`oc delete node worker-0`"));
        assert_eq!(*progress.lock(), drained.left);
        assert_eq!(server.writes(), [""; 0]);
    }
}
