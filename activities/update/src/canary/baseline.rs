//! Whether a wave's own nodes are worse than before their update, or than before the soak.
//!
//! The roles can't read DaemonSets, so a set is known by its pod. One that has no pod on a node is
//! taken to be deleted, or meant for other nodes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Condition, Conditions as _, Node, Pod, View as _, timestamp};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, requests_per_node,
};
use windlass_common::condition::{Reason, is_scaled_down, pod_trouble};
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::wave::Wave;

/// So many restarts of one container in a soak are no accident.
const CRASH_LOOP: u32 = 3;

/// Records what works on a wave's nodes, right before their rollout.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindWaveBaseline {
    pub wave: Wave,
}

/// A node that is not in it is not compared.
pub type WaveBaseline = BTreeMap<NodeName, NodeBaseline>;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeBaseline {
    /// By the cluster's clock.
    at: Timestamp,
    boot_id: String,
    rendered: String,
    ready_since: Option<Timestamp>,
    /// The DaemonSets with a ready pod, as `NAMESPACE/NAME`, and the restarts of each container.
    ready: BTreeMap<String, Vec<u32>>,
    /// By the node's clock, so they can't be compared with `at`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pods_ready_since: BTreeMap<String, Timestamp>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    unready: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    devices: BTreeMap<String, u64>,
}

impl ClusterActivity for FindWaveBaseline {
    card!("find-wave-baseline", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = WaveBaseline;

    fn summary(&self) -> String {
        format!("record what works on the nodes of wave {}", self.wave.name)
    }

    fn assumed(&self) -> Option<WaveBaseline> {
        Some(WaveBaseline::new())
    }

    fn permissions() -> Vec<Permission> {
        vec![on("get", "", "nodes"), on("list", "", "pods")]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaveBaseline, ActivityError> {
        let mut baseline = WaveBaseline::new();
        for node in self.wave.nodes {
            cx.progress(format!("reading the nodes of wave {}", self.wave.name));
            if let Some(sample) = NodeSample::read(cx.world(), &node.name).await? {
                baseline.insert(node.name, sample.baseline(None));
            }
        }
        Ok(baseline)
    }
}

/// A node as it is now.
pub(super) struct NodeSample {
    at: Timestamp,
    node: Node,
    /// By DaemonSet.
    pods: BTreeMap<String, Pod>,
}

impl NodeSample {
    /// `None` if the node is gone, or is being scaled down.
    pub(super) async fn read(
        cluster: &Cluster,
        name: &NodeName,
    ) -> Result<Option<Self>, ActivityError> {
        let node = cluster.get::<Node>(None, name.as_str()).await?;
        let Some(node) = node.filter(|it| !is_scaled_down(it)) else {
            return Ok(None);
        };
        let query = Query { fields: Some(format!("spec.nodeName={name}")), ..Query::default() };
        let pods = cluster.list::<Pod>(&query).await?;
        Ok(Some(Self::new(node, pods, cluster.time())))
    }

    fn new(node: Node, mut pods: Vec<Pod>, at: Timestamp) -> Self {
        pods.retain(|pod| pod.metadata.deletion_timestamp.is_none());
        // Of a set's two pods in a surge, the ready one counts.
        pods.sort_by_key(Pod::is_ready);
        let pods = pods.into_iter().filter_map(|pod| Some((set_of(&pod)?, pod)));
        Self { at, node, pods: pods.collect() }
    }

    /// It keeps the `earlier` sets that have no pod now, since that may still come.
    pub(super) fn baseline(&self, earlier: Option<&NodeBaseline>) -> NodeBaseline {
        let mut ready = earlier.map_or_default(|it| it.ready.clone());
        let mut unready = BTreeSet::new();
        let mut pods_ready_since = BTreeMap::new();
        for (set, pod) in &self.pods {
            if pod.is_ready() {
                let restarts = pod.status.containers.iter().map(|it| it.restart_count);
                ready.insert(set.clone(), restarts.collect());
                pods_ready_since.extend(pod_ready_since(pod).map(|since| (set.clone(), since)));
            } else {
                unready.insert(set.clone());
            }
        }
        NodeBaseline {
            at: self.at,
            boot_id: self.node.status.node_info.boot_id.clone(),
            rendered: self.node.current_config().to_owned(),
            ready_since: self.ready_since(),
            ready,
            pods_ready_since,
            unready,
            devices: self.devices(),
        }
    }

    /// What worked `before`, and does not now. It may yet return.
    pub(super) fn losses(&self, before: &NodeBaseline) -> Vec<Reason> {
        let mut losses = Vec::new();
        let devices = self.devices();
        for (device, had) in &before.devices {
            let left = devices.get(device).copied().unwrap_or_default();
            if left < *had {
                losses.push(self.of_node(&format!("offers {left} of its {had} {device}")));
            }
        }
        for (set, pod) in &self.pods {
            if !pod.is_ready() && self.has_worked(set, pod, before) {
                let trouble = pod_trouble(pod, self.at);
                losses.push(self.of_pod(pod, trouble.as_deref().unwrap_or("is not ready")));
            }
        }
        losses
    }

    /// What has happened since the `start` of the soak, even if it is over. Each has its time, if
    /// the cluster shows that.
    pub(super) fn incidents(&self, start: &NodeBaseline) -> Vec<Reason> {
        // Another change has been rolled out, which reboots the node or restarts its kubelet.
        if self.node.desired_config() != start.rendered {
            return Vec::new();
        }
        let changed = self.ready_since().filter(|it| Some(*it) != start.ready_since);
        if self.node.status.node_info.boot_id != start.boot_id {
            return vec![self.of_node("has rebooted again").since(changed)];
        }
        let mut incidents = Vec::new();
        if changed.is_some() {
            incidents.push(self.of_node("has not stayed ready").since(changed));
        }
        for (set, pod) in &self.pods {
            let Some(counts) = start.ready.get(set) else {
                continue;
            };
            let created = pod.metadata.creation_timestamp.as_ref().map(timestamp);
            let is_same_pod = created.is_none_or(|created| created <= start.at);
            // A restart moves that time too, and has a limit of its own.
            let restarts = pod.status.containers.iter().map(|it| &it.restart_count);
            if is_same_pod
                && changed.is_none()
                && restarts.eq(counts)
                && let Some(before) = start.pods_ready_since.get(set)
                && let Some(since) = pod_ready_since(pod).filter(|it| it != before)
            {
                incidents.push(self.of_pod(pod, "has not stayed ready").since(Some(since)));
            }
            for (index, container) in pod.status.containers.iter().enumerate() {
                let known = counts.get(index).copied().filter(|_| is_same_pod);
                let restarts = container.restart_count.saturating_sub(known.unwrap_or(0));
                if restarts >= CRASH_LOOP {
                    let what =
                        format!("has restarted container {} {restarts} times", container.name);
                    incidents.push(self.of_pod(pod, &what));
                }
            }
        }
        incidents
    }

    /// A new set stands for one of its namespace that has left: a driver's is named by the kernel.
    fn has_worked(&self, set: &str, pod: &Pod, before: &NodeBaseline) -> bool {
        let namespace = format!("{}/", pod.namespace_name());
        let has_left = |old: &String| old.starts_with(&namespace) && !self.pods.contains_key(old);
        before.ready.contains_key(set)
            || (!before.unready.contains(set) && before.ready.keys().any(has_left))
    }

    /// A change may well alter memory, hugepages and cores. Their names have no domain, except for
    /// the cores of workload partitioning.
    fn devices(&self) -> BTreeMap<String, u64> {
        let all = self.node.status.allocatable.iter();
        all.filter(|(name, _)| name.contains('/') && !name.contains("workload.openshift.io/"))
            .filter_map(|(name, amount)| {
                Some((name.clone(), u64::try_from(amount.milli()? / 1000).ok()?))
            })
            .collect()
    }

    fn ready_since(&self) -> Option<Timestamp> {
        self.node.condition("Ready").and_then(Condition::since)
    }

    fn of_node(&self, what: &str) -> Reason {
        Reason::waiting(format!("node {}", self.node.name()), what)
    }

    fn of_pod(&self, pod: &Pod, what: &str) -> Reason {
        let namespace = pod.namespace_name();
        let name = pod.name();
        let what = format!("on node {} {what}", self.node.name());
        Reason::waiting(format!("pod {namespace}/{name}"), what)
            .look(format!("oc describe pod -n {namespace} {name}"))
    }
}

/// `None` unless it is ready.
fn pod_ready_since(pod: &Pod) -> Option<Timestamp> {
    let ready = pod.status.conditions.iter().find(|it| it.kind == "Ready");
    ready.filter(|_| pod.is_ready()).and_then(Condition::since)
}

fn set_of(pod: &Pod) -> Option<String> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let set = owners.find(|owner| owner.kind == "DaemonSet")?;
    Some(format!("{}/{}", pod.namespace_name(), set.name))
}

#[cfg(test)]
mod tests;
