//! What is worse than before, as a history keeps it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Not;

use serde::{Deserialize, Serialize};
use windlass_cluster::NodeName;
use windlass_common::check::FindingKey;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::text::plural::count;
use windlass_engine::Timestamp;

use super::pod::WorkloadName;

/// The check in the key of a workload that stops a run.
pub const WORKLOAD_CHECK: &str = "workloads";

/// The check in the key of a lost node that stops a run.
pub const NODE_CHECK: &str = "lost-nodes";

/// All [`WorseChanges`] of a run so far.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Worse {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<WorseWorkload>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<LostNode>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub flapping: Vec<FlappingNode>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rollouts: Vec<FailedRollout>,
    /// The failures that are too young to name. Only a gate shows them, and no rule reads them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub suspects: Vec<WorseWorkload>,
    /// What could not be compared, by topic. A run warns of each topic once.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub warnings: BTreeMap<String, String>,
}

/// The payload of the watch's signal, and a part of the step's result.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WorseChanges {
    /// What is new, or replaces what was known.
    #[serde(skip_serializing_if = "Worse::is_empty")]
    pub found: Worse,
    /// The IDs of the workloads that run again, or are gone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub healed: Vec<u32>,
    /// All young suspects, if they are others than before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suspects: Option<Vec<WorseWorkload>>,
}

impl WorseChanges {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Worse {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn apply(&mut self, changes: WorseChanges) {
        let WorseChanges { found, healed, suspects } = changes;
        if let Some(suspects) = suspects {
            self.suspects = suspects;
        }
        self.workloads.retain(|it| !healed.contains(&it.name.id));
        for new in found.workloads {
            let mut known = self.workloads.iter_mut();
            match known.find(|it| it.name.id == new.name.id) {
                Some(known) => *known = new,
                None => self.workloads.push(new),
            }
        }
        for new in found.nodes {
            match self.nodes.iter_mut().find(|it| it.node == new.node) {
                Some(known) => *known = new,
                None => self.nodes.push(new),
            }
        }
        for new in found.flapping {
            match self.flapping.iter_mut().find(|it| it.node == new.node) {
                Some(known) => *known = new,
                None => self.flapping.push(new),
            }
        }
        for new in found.rollouts {
            self.rollouts.retain(|it| it.name.id != new.name.id);
            self.rollouts.push(new);
        }
        for (topic, text) in found.warnings {
            self.warnings.entry(topic).or_insert(text);
        }
    }

    /// The workloads whose failure has lasted.
    pub fn named(&self) -> impl Iterator<Item = &WorseWorkload> {
        self.workloads.iter().filter(|it| it.has_lasted)
    }

    /// The nodes that flap, but for those that are lost too.
    pub fn only_flapping(&self) -> impl Iterator<Item = &FlappingNode> {
        let flapping = self.flapping.iter();
        flapping.filter(|one| self.nodes.iter().all(|it| it.node != one.node))
    }

    /// One line for each node and each named workload, the gravest first.
    pub fn lines(&self) -> Vec<String> {
        let mut workloads: Vec<&WorseWorkload> = self.named().collect();
        workloads.sort_by_key(|it| (it.stop.is_none(), it.pods.ready > 0, !it.pods.all));
        let nodes = self.nodes.iter().map(ToString::to_string);
        nodes
            .chain(self.rollouts.iter().map(ToString::to_string))
            .chain(workloads.iter().map(ToString::to_string))
            .chain(self.only_flapping().map(ToString::to_string))
            .collect()
    }

    /// `2 workloads and 1 node are worse than before`; `None` if nothing is.
    pub fn summary(&self) -> Option<String> {
        let workloads = self.named().count() + self.rollouts.len();
        let nodes = self.nodes.len() + self.only_flapping().count();
        let subject = match (workloads, nodes) {
            (0, 0) => return None,
            (_, 0) => count(workloads, "workload"),
            (0, _) => count(nodes, "node"),
            _ => format!("{} and {}", count(workloads, "workload"), count(nodes, "node")),
        };
        let verb = if workloads + nodes == 1 { "is" } else { "are" };
        Some(format!("{subject} {verb} worse than before"))
    }
}

/// A workload that ran before the work, and has a pod that is down or keeps restarting.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WorseWorkload {
    #[serde(flatten)]
    pub name: WorkloadName,
    pub pods: PodCounts,
    /// When its first pod went down.
    pub since: Timestamp,
    /// The node of that pod, if it has failed from its start on an updated one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeName>,
    /// That pod's own reason: `CrashLoopBackOff`.
    pub reason: String,
    /// Whether a pod has been down for long enough to name it.
    pub has_lasted: bool,
    pub(super) origin: Origin,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<WorkloadStop>,
    /// Whether it stops a step that can't be undone.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub needs_way_back: bool,
    pub(super) found_at: Timestamp,
    pub(super) read_at: Timestamp,
}

/// Pods on nodes that are down or under way are in none of these.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PodCounts {
    pub all: u32,
    pub ready: u32,
    /// On any node, or on none.
    pub(super) down: u32,
    pub(super) on_updated: u32,
    /// Those that have not stayed ready since they started on an updated node.
    pub(super) failing: u32,
    /// Those of the failing ones that crash, that have failed for long, and that are in a wave.
    pub(super) crashing: u32,
    pub(super) overdue: u32,
    pub(super) on_canaries: u32,
    pub(super) ready_on_old: u32,
    pub(super) down_on_old: u32,
    /// Those of the failing ones that can't pull their image.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) pulling: u32,
    /// Those of the down ones that admission or a kubelet refuses.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) refused: u32,
    /// Those that keep restarting on updated nodes. Only a workload that is named for just that has any.
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) restarting: u32,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &u32) -> bool {
    *count == 0
}

/// What may have caused a failure. It moves down this list, since the pods that would show another
/// cause reach updated nodes too. Only `Later` is judged anew, if further work breaks more pods.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Origin {
    UpdatedNodes,
    /// It fails on old nodes too. The cause may still be a new control plane.
    AnyNode,
    /// It began while the run was at rest.
    Later,
}

/// Why a workload stops every further disruption.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadStop {
    /// It is about to, and could lose its other pods until then. The run waits without asking.
    Soon,
    Protected,
    Canary,
    /// Workloads of several namespaces fail.
    Broad,
    /// It is a DaemonSet that fails on several updated nodes, and on no old one.
    DaemonSet,
    /// Only the nodes with its last ready pods are left to update.
    LastPods,
}

impl WorseWorkload {
    /// Whether it makes the run ask before any disruption.
    pub fn asks(&self) -> bool {
        self.stop.is_some_and(|it| it != WorkloadStop::Soon)
    }

    /// Whether its pods are ready between their restarts. Such a workload is only named.
    pub(super) fn only_restarts(&self) -> bool {
        self.pods.restarting > 0
    }

    /// Whether it is down on nodes that the run has not touched, or went down long after the work.
    pub fn may_have_other_cause(&self) -> bool {
        self.origin != Origin::UpdatedNodes
    }

    /// Whether it went down long after the work.
    pub fn began_later(&self) -> bool {
        self.origin == Origin::Later
    }

    pub fn key(&self) -> FindingKey {
        FindingKey::new(WORKLOAD_CHECK, self.name.to_string(), "failing")
    }

    /// To give up the way back is another decision than to update more nodes.
    pub fn way_back_key(&self) -> FindingKey {
        FindingKey::new(WORKLOAD_CHECK, self.name.to_string(), "down")
    }
}

impl fmt::Display for WorseWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PodCounts { all, ready, .. } = self.pods;
        let all = count(all as usize, "pod");
        if self.only_restarts() {
            let restarting = self.pods.restarting;
            write!(f, "{}: {restarting} of {all} restarting again and again since ", self.name)?;
        } else {
            write!(f, "{}: {ready} of {all} ready since ", self.name)?;
        }
        match &self.node {
            Some(node) => write!(f, "{node} was updated")?,
            None => write!(f, "{}", self.since)?,
        }
        write!(f, " ({})", self.reason)
    }
}

/// A node that has failed in its update, or soon after. Neither its return nor a replacement shows
/// that the next node is safe, so it stays on the list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LostNode {
    pub node: NodeName,
    /// When it stopped being ready.
    pub since: Timestamp,
    /// `None` if it never returned from its update, or no runner saw when.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returned_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub never_returned: bool,
    pub fate: NodeFate,
    /// Whether it stops every further disruption.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub stops: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeFate {
    Down,
    Back,
    Deleted,
}

impl LostNode {
    pub fn key(&self) -> FindingKey {
        FindingKey::new(NODE_CHECK, SubjectKind::Node.named(&self.node), "lost")
    }
}

impl fmt::Display for LostNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {}: ", self.node)?;
        match self.returned_at {
            _ if self.never_returned => f.write_str("did not return from its update")?,
            Some(at) => {
                let minutes = self.since.since(at).as_secs().div_ceil(60).max(1);
                write!(f, "went down {minutes} min after its update")?;
            }
            None => f.write_str("went down after its update")?,
        }
        f.write_str(match self.fate {
            NodeFate::Down => "",
            NodeFate::Back => ", and is back",
            NodeFate::Deleted => ", and was deleted",
        })
    }
}

/// A node that has been unready again and again since its update, each time too briefly to be lost.
/// It is only named.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FlappingNode {
    pub node: NodeName,
    /// When its first outage ended.
    pub since: Timestamp,
    pub outages: u32,
}

impl fmt::Display for FlappingNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, outages, .. } = self;
        write!(f, "node {node}: went down {outages} times after its update")?;
        f.write_str(", and came back each time")
    }
}

/// A workload that the run has patched or restarted, and whose new pods crash. It is only named.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FailedRollout {
    #[serde(flatten)]
    pub name: WorkloadName,
    pub pods: u32,
    pub ready: u32,
    pub since: Timestamp,
    /// A crashing pod's own reason: `CrashLoopBackOff`.
    pub reason: String,
}

impl fmt::Display for FailedRollout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ready, all) = (self.ready, count(self.pods as usize, "pod"));
        write!(f, "{}: {ready} of {all} ready ", self.name)?;
        write!(f, "since its rollout ({})", self.reason)
    }
}
