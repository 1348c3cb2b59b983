//! Finds and deletes a pod whose PDB blocks the drain of a node that the run has chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Budget, Node, Pod, View};
use windlass_cluster::{CallError, Cluster, NodeName, PoolName, Query, Snapshot};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::drain::{BudgetIndex, PodDeletion};
use windlass_common::rbac::{Permission, WAIT};
use windlass_common::wait::{PodFate, announce_fate};
use windlass_engine::{ActivityContext, ActivityError, FailureKind, OutcomeCheck, Timestamp};

const BETWEEN_LOOKS: Duration = Duration::from_secs(30);

/// The grace period of a pod that states none.
const DEFAULT_GRACE_SECONDS: u64 = 30;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BlockingPod {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub node: NodeName,
    /// As `namespace/name`.
    pub budgets: Vec<String>,
}

impl BlockingPod {
    fn announce(&self, fate: PodFate, now: Timestamp) {
        let name = format!("{}/{}", self.namespace, self.name);
        announce_fate(&self.node, name, fate, now);
    }
}

impl fmt::Display for BlockingPod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { namespace, name, node, .. } = self;
        let budgets = self.budgets.join(" and ");
        write!(f, "pod {namespace}/{name} on node {node}, held by PDB {budgets}")
    }
}

/// A pod that blocks a drain, and that the option covers.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Candidate {
    pod: BlockingPod,
    grace_seconds: u32,
    /// Whether it is ready, and its PDB has fewer healthy pods than it expects. It then stays.
    is_needed: bool,
}

/// A watch that returns once a pod has blocked a drain for long enough. It measures that time
/// itself, since a node may have been cordoned long before its drain.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WatchBlockingPods {
    pub deletion: PodDeletion,
    pub pool: PoolName,
    /// `None` if the run has let the whole pool roll.
    pub chosen: Option<BTreeSet<NodeName>>,
    /// When each pod, by its UID, was first seen to block.
    pub since: BTreeMap<String, Timestamp>,
    pub not_before: Timestamp,
    /// Why the last deletion did not happen. A blocked drain then needs a person again.
    pub held_back: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OverduePod {
    pub pod: BlockingPod,
    /// For the next watch. The other pods of its PDBs are left out, so their time starts again.
    pub since: BTreeMap<String, Timestamp>,
    #[serde(default)]
    pub grace_seconds: u32,
}

impl ClusterActivity for WatchBlockingPods {
    card!("watch-blocking-pods", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    // The watch depends on whether a deletion is blocked, but only shows the reason.
    const DISPLAY_FIELDS: &'static [&'static str] = &["held_back?"];
    type Output = Option<OverduePod>;

    fn summary(&self) -> String {
        format!("look for {}", self.deletion)
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    async fn run(mut self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        if self.held_back.is_none() {
            cx.sleep(self.not_before.since(cx.now())).await;
        }
        loop {
            match self.look(cx.world()).await {
                Ok(pods) => {
                    for found in &pods {
                        found.pod.announce(self.fate(found), cx.now());
                    }
                    if let Some(overdue) = self.overdue(&pods, cx.now(), cx.world().time()) {
                        return Ok(Some(overdue));
                    }
                }
                // A return would forget the times. The wait beside this watch reports an outage.
                Err(error) if error.kind == FailureKind::Transient => {}
                Err(error) => return Err(error),
            }
            cx.sleep(BETWEEN_LOOKS).await;
        }
    }
}

impl WatchBlockingPods {
    async fn look(&self, cluster: &Cluster) -> Result<Vec<Candidate>, ActivityError> {
        let nodes = self.draining(&cluster.snapshots().borrow());
        let mut found = Vec::new();
        if !nodes.is_empty() {
            for namespace in &self.deletion.namespaces {
                found.extend(read_blocking(cluster, &self.deletion, namespace, &nodes).await?);
            }
        }
        Ok(found)
    }

    fn draining(&self, snapshot: &Snapshot) -> Vec<NodeName> {
        let Some(pool) = snapshot.pool(&self.pool) else {
            return Vec::new();
        };
        let mut nodes = draining(snapshot.nodes_of(pool));
        if let Some(chosen) = &self.chosen {
            nodes.retain(|node| chosen.contains(node));
        }
        nodes
    }

    fn fate(&self, found: &Candidate) -> PodFate {
        match &self.held_back {
            _ if found.is_needed => PodFate::Needed,
            Some(why) => PodFate::HeldBack(why.clone()),
            None => PodFate::Deleted,
        }
    }

    /// Notes which pods may be deleted now, and returns one whose time is up. The cluster's clock
    /// measures that time, because this machine's may jump.
    fn overdue(
        &mut self,
        found: &[Candidate],
        now: Timestamp,
        cluster_time: Timestamp,
    ) -> Option<OverduePod> {
        let found = || found.iter().filter(|it| !it.is_needed);
        let before = std::mem::take(&mut self.since);
        for Candidate { pod, .. } in found() {
            let since = before.get(&pod.uid).copied().unwrap_or(cluster_time);
            self.since.insert(pod.uid.clone(), since);
        }
        let first = found().min_by_key(|it| self.since[&it.pod.uid])?;
        let pod = &first.pod;
        let waited = cluster_time.since(self.since[&pod.uid]);
        if waited.as_secs() < self.deletion.after_seconds || now < self.not_before {
            return None;
        }
        for Candidate { pod: other, .. } in found() {
            if other != pod && other.budgets.iter().any(|it| pod.budgets.contains(it)) {
                self.since.remove(&other.uid);
            }
        }
        Some(OverduePod {
            pod: pod.clone(),
            since: self.since.clone(),
            grace_seconds: first.grace_seconds,
        })
    }
}

/// Without the cordon, a pod's replacement could land on the same node.
fn draining<'a>(nodes: impl Iterator<Item = &'a Node>) -> Vec<NodeName> {
    nodes
        .filter(|node| node.is_draining() && node.spec.unschedulable)
        .map(|node| NodeName::new(node.name()))
        .collect()
}

async fn read_blocking(
    cluster: &Cluster,
    deletion: &PodDeletion,
    namespace: &str,
    nodes: &[NodeName],
) -> Result<Vec<Candidate>, CallError> {
    let query = Query { namespace: Some(namespace.to_owned()), ..Query::default() };
    let budgets: Vec<Budget> = cluster.list(&query).await?;
    let pods = cluster.select_pods_for_drains(&query).await?;
    Ok(blocking(deletion, nodes, &pods, &budgets))
}

/// The pods that block these nodes. A PDB that is losing a pod already gives none.
fn blocking(
    deletion: &PodDeletion,
    nodes: &[NodeName],
    pods: &[Pod],
    budgets: &[Budget],
) -> Vec<Candidate> {
    let index = BudgetIndex::new(budgets, pods);
    let mut found = Vec::new();
    for pod in pods.iter().filter(|pod| pod.must_be_evicted()) {
        let place = pod.spec.node_name.as_deref();
        let Some(node) = nodes.iter().find(|node| Some(node.as_str()) == place) else {
            continue;
        };
        let Some(hold) = index.refusal(pod) else {
            continue;
        };
        let is_losing_one = hold.budgets.iter().any(|it| index.under(it).any(is_terminating));
        if deletion.covers(pod, &hold.budgets) && !is_losing_one {
            let grace = pod.spec.termination_grace_period_seconds;
            let grace = grace.unwrap_or(DEFAULT_GRACE_SECONDS);
            found.push(Candidate {
                pod: BlockingPod {
                    namespace: pod.namespace_name().to_owned(),
                    name: pod.name().to_owned(),
                    uid: pod.uid_text().to_owned(),
                    node: node.clone(),
                    budgets: hold.names(),
                },
                grace_seconds: u32::try_from(grace).unwrap_or(u32::MAX),
                is_needed: pod.is_ready() && hold.budgets.iter().any(|it| is_short(it, &index)),
            });
        }
    }
    found
}

/// Whether it has fewer healthy pods than it expects. Its status may be behind its pods, or lack
/// the numbers.
fn is_short<'a>(budget: &'a Budget, index: &BudgetIndex<'a>) -> bool {
    let status = &budget.status;
    let pods: Vec<&Pod> = index.under(budget).filter(|it| !it.has_ended()).collect();
    status.current_healthy < status.expected_pods
        || pods.len() < usize::try_from(status.expected_pods).unwrap_or_default()
        || pods.iter().any(|it| !it.is_ready())
}

fn is_terminating(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

/// The main role may list pods and nodes, but not get them.
async fn list_named<K: View>(
    cluster: &Cluster,
    namespace: Option<&str>,
    name: &str,
) -> Result<Vec<K>, CallError> {
    let query = Query {
        namespace: namespace.map(str::to_owned),
        fields: Some(format!("metadata.name={name}")),
        ..Query::default()
    };
    cluster.list(&query).await
}

/// Deletes a pod with its own grace period, and expires if it no longer blocks or is needed now.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteBlockingPod {
    pub deletion: PodDeletion,
    pub pod: BlockingPod,
}

impl ClusterActivity for DeleteBlockingPod {
    card!("delete-blocking-pod", Once);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("delete {}", self.pod)
    }

    fn requests(&self) -> Vec<String> {
        let path = Pod::RESOURCE.path(Some(&self.pod.namespace));
        vec![format!("DELETE {path}/{}, with the pod's uid", self.pod.name)]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    /// The right to delete depends on the input: see [`PodDeletion::permissions`].
    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let Self { deletion, pod } = self;
        let needless = || {
            ActivityError::permanent(
                ActivityError::EXPIRED,
                "it no longer blocks, or its PDB needs it",
            )
        };
        let nodes: Vec<Node> = list_named(cluster, None, pod.node.as_str()).await?;
        let nodes = draining(nodes.iter());
        let blocking = read_blocking(cluster, &deletion, &pod.namespace, &nodes).await?;
        if !blocking.iter().any(|it| it.pod == pod && !it.is_needed) {
            return Err(needless());
        }
        match cluster.delete::<Pod>(Some(&pod.namespace), &pod.name, &pod.uid).await {
            Err(error) if error.is_not_found() || error.is_precondition() => Err(needless()),
            Err(error) => Err(error.into()),
            Ok(()) => {
                pod.announce(PodFate::Deleted, cx.now());
                Ok(())
            }
        }
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<()>, ActivityError> {
        let BlockingPod { namespace, name, uid, .. } = &self.pod;
        let pods: Vec<Pod> = list_named(cx.world(), Some(namespace), name).await?;
        if pods.iter().any(|it| it.uid_text() == uid && !is_terminating(it)) {
            return Ok(OutcomeCheck::DidNotHappen(format!(
                "pod {namespace}/{name} is still there"
            )));
        }
        Ok(OutcomeCheck::Happened {
            output: (),
            evidence: format!("pod {namespace}/{name} is terminating or gone"),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    fn watch() -> WatchBlockingPods {
        WatchBlockingPods {
            deletion: PodDeletion { namespaces: ["shop".to_owned()].into(), after_seconds: 600 },
            pool: PoolName::new("worker"),
            chosen: None,
            since: BTreeMap::new(),
            not_before: at(0),
            held_back: None,
        }
    }

    /// `cart-1` is under the PDB `cart`.
    fn pod(name: &str) -> Pod {
        let labels = json!({"app": name.split('-').next()});
        serde_json::from_value(json!({
            "metadata": {"name": name, "uid": name, "namespace": "shop", "labels": labels},
            "spec": {"nodeName": "worker-0"},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        }))
        .unwrap()
    }

    fn found(pods: &[Pod]) -> Vec<Candidate> {
        found_with(pods, 1, 1)
    }

    fn found_with(pods: &[Pod], healthy: i32, expected: i32) -> Vec<Candidate> {
        let budgets = [("cart", 0), ("till", 0), ("mail", 1)].map(|(name, allowed)| {
            let budget = json!({
                "metadata": {"name": name, "namespace": "shop"},
                "spec": {"maxUnavailable": allowed, "selector": {"matchLabels": {"app": name}}},
                "status": {
                    "currentHealthy": healthy,
                    "expectedPods": expected,
                    "disruptionsAllowed": allowed,
                },
            });
            serde_json::from_value::<Budget>(budget).unwrap()
        });
        blocking(&watch().deletion, &[NodeName::new("worker-0")], pods, &budgets)
    }

    #[test]
    fn only_a_held_pod_on_a_draining_node_blocks_and_none_beside_a_terminating_one() {
        let mut pods = ["cart-1", "cart-2", "till-1", "till-2", "mail-1", "free-1"].map(pod);
        pods[1].spec.node_name = Some("worker-1".to_owned());
        pods[3].spec.node_name = Some("worker-1".to_owned());
        pods[3].metadata.deletion_timestamp =
            serde_json::from_value(json!("2026-03-01T12:00:00Z")).unwrap();
        let names = found(&pods).into_iter().map(|it| it.pod.name).collect::<Vec<_>>();
        assert_eq!(names, ["cart-1"]);
    }

    #[test]
    fn no_ready_pod_is_deleted_while_its_pdb_lacks_a_healthy_one() {
        // Whether the pod and its peer are ready, and the PDB's status.
        for (is_ready, peer, healthy, expected, is_deleted) in [
            (true, Some(true), 2, 2, true),
            (true, Some(false), 1, 2, false),
            (true, Some(true), 1, 2, false),
            (true, Some(false), 2, 2, false),
            (true, None, 2, 2, false),
            (true, Some(true), 0, 0, true),
            (true, Some(false), 0, 0, false),
            (false, Some(false), 0, 2, true),
        ] {
            let make = |name: &str, node: &str, is_ready: bool| {
                let mut pod = pod(name);
                pod.spec.node_name = Some(node.to_owned());
                pod.status.conditions.retain(|_| is_ready);
                pod
            };
            let mut pods = vec![make("cart-1", "worker-0", is_ready)];
            pods.extend(peer.map(|is_ready| make("cart-2", "worker-1", is_ready)));
            let found = found_with(&pods, healthy, expected);
            let mut watch = watch();
            let case = (is_ready, peer, healthy, expected);
            assert_eq!(watch.fate(&found[0]) == PodFate::Deleted, is_deleted, "{case:?}");
            watch.overdue(&found, at(0), at(0));
            assert_eq!(watch.overdue(&found, at(10), at(10)).is_some(), is_deleted, "{case:?}");
        }
    }

    #[test]
    fn each_pod_of_a_pdb_gets_the_whole_time_and_other_pdbs_do_not_wait_for_it() {
        let mut pods = found(&["cart-1", "cart-2", "till-1"].map(pod));
        let mut watch = watch();
        let mut deleted = Vec::new();
        for minute in 0..30 {
            if let Some(OverduePod { pod, .. }) = watch.overdue(&pods, at(minute), at(minute)) {
                pods.retain(|it| it.pod != pod);
                deleted.push(format!("{} at {minute}", pod.name));
            }
        }
        assert_eq!(deleted, ["cart-1 at 10", "till-1 at 11", "cart-2 at 21"]);
    }
}
