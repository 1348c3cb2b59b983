//! Simulates pod scheduling with some nodes down.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::views::{
    Node, NodeSelector, PersistentVolume, Pod, Quantity, Status, Taint, View as _,
};

/// The resources considered, in the order of [`Amounts`].
const RESOURCES: [&str; 3] = ["cpu", "memory", "pods"];

/// Thousandths of cores, of bytes and of pods.
type Amounts = [i128; RESOURCES.len()];

/// Free capacity per node, and pod placement constraints.
pub struct ClusterCapacity<'a> {
    nodes: Vec<NodeCapacity<'a>>,
    ties: BTreeMap<(&'a str, &'a str), &'a NodeSelector>,
}

struct NodeCapacity<'a> {
    node: &'a Node,
    open: bool,
    free: Amounts,
}

/// Why a pod is unschedulable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SchedulingFailure {
    /// Its volume is on this node.
    Volume,
    /// It requires this node, or something only this node has.
    Node,
    /// The other nodes are full, cordoned or not ready.
    Room,
}

impl<'a> ClusterCapacity<'a> {
    /// Computes free capacity. A node that reports none counts as unlimited.
    pub fn new(nodes: &'a [Node], pods: &'a [Pod], volumes: &'a [PersistentVolume]) -> Self {
        let mut used: BTreeMap<&str, Amounts> = BTreeMap::new();
        for pod in pods.iter().filter(|pod| !pod.has_ended()) {
            let sum = used.entry(pod.spec.node_name.as_deref().unwrap_or_default()).or_default();
            sum.iter_mut().zip(needs(pod)).for_each(|(sum, need)| *sum += need);
        }
        let place = |node: &'a Node| {
            let taken = used.get(node.name()).copied().unwrap_or_default();
            let mut free = allocatable(node);
            free.iter_mut().zip(taken).for_each(|(free, taken)| *free = free.saturating_sub(taken));
            NodeCapacity { node, open: is_open(node), free }
        };
        let ties =
            volumes.iter().filter_map(|volume| Some((volume.claim()?, volume.tie()?))).collect();
        Self { nodes: nodes.iter().map(place).collect(), ties }
    }

    /// The pods that are unschedulable with `gone` down, and why. Places first-fit, largest first.
    pub fn lacking<'p>(
        &self,
        gone: &BTreeSet<&str>,
        pods: &[&'p Pod],
    ) -> Vec<(&'p Pod, SchedulingFailure)> {
        let is_left = |place: &&NodeCapacity| place.open && !gone.contains(place.node.name());
        // This runs for every node, and most pods fit one of the first.
        let mut untried = self.nodes.iter().filter(is_left);
        let mut tried: Vec<(&Node, Amounts)> = Vec::new();
        let mut by_size: Vec<&Pod> = pods.to_vec();
        by_size.sort_by_cached_key(|pod| {
            (std::cmp::Reverse(needs(pod)), pod.namespace_name(), pod.name())
        });
        let mut lacking = Vec::new();
        for pod in by_size {
            let tie = self.tie(pod);
            let needed = needs(pod);
            let fits = |(node, free): &(&Node, Amounts)| {
                needed.iter().zip(free.iter()).all(|(need, free)| need <= free)
                    && may_run(pod, node)
                    && tie.is_none_or(|tie| tie.selects(node.name(), node.metadata.labels.as_ref()))
            };
            let fit = tried.iter().position(fits).or_else(|| {
                untried.find_map(|place| {
                    let index = tried.len();
                    tried.push((place.node, place.free));
                    fits(&tried[index]).then_some(index)
                })
            });
            match fit {
                Some(index) => {
                    tried[index].1.iter_mut().zip(needed).for_each(|(free, need)| *free -= need);
                }
                None => lacking.push((pod, self.why(pod, tie))),
            }
        }
        lacking
    }

    /// Distinguishes placement constraints from lack of capacity.
    fn why(&self, pod: &Pod, tie: Option<&NodeSelector>) -> SchedulingFailure {
        let elsewhere = || {
            self.nodes
                .iter()
                .map(|place| place.node)
                .filter(|node| Some(node.name()) != pod.spec.node_name.as_deref())
        };
        let has_volume = |node: &Node| {
            tie.is_none_or(|tie| tie.selects(node.name(), node.metadata.labels.as_ref()))
        };
        if elsewhere().any(|node| has_volume(node) && may_run(pod, node)) {
            SchedulingFailure::Room
        } else if tie.is_some() && !elsewhere().any(has_volume) {
            SchedulingFailure::Volume
        } else {
            SchedulingFailure::Node
        }
    }

    fn tie(&self, pod: &Pod) -> Option<&'a NodeSelector> {
        let claims =
            pod.spec.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        claims
            .filter_map(|claim| self.ties.get(&(pod.namespace_name(), claim.claim_name.as_str())))
            .copied()
            .next()
    }
}

fn needs(pod: &Pod) -> Amounts {
    [pod.requested_cpu(), pod.requested_memory(), 1000]
}

fn allocatable(node: &Node) -> Amounts {
    RESOURCES.map(|resource| {
        node.status.allocatable.get(resource).and_then(Quantity::milli).unwrap_or(i128::MAX)
    })
}

fn is_open(node: &Node) -> bool {
    use windlass_cluster::views::Conditions as _;
    !node.spec.unschedulable && node.says("Ready") == Status::True
}

/// Whether a pod's selector, affinity and tolerations allow a node, ignoring capacity.
fn may_run(pod: &Pod, node: &Node) -> bool {
    let labels = node.metadata.labels.as_ref();
    let has =
        |(key, value): (&String, &String)| labels.and_then(|labels| labels.get(key)) == Some(value);
    // Cordons and transient pressure are taints too; current schedulability is checked separately.
    let keeps_away = |taint: &&Taint| {
        matches!(taint.effect.as_str(), "NoSchedule" | "NoExecute")
            && !taint.key.starts_with("node.kubernetes.io/")
    };
    pod.spec.node_selector.iter().all(has)
        && pod.spec.affinity.node_affinity.required.selects(node.name(), labels)
        && node
            .spec
            .taints
            .iter()
            .filter(keeps_away)
            .all(|taint| pod.spec.tolerations.iter().any(|one| one.bears(taint)))
}
