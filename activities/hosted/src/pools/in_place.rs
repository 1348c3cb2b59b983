//! What the nodes of an InPlace pool say, and the pool does not.

use windlass_cluster::views::hosted::CapiMachine;
use windlass_cluster::views::{Node, View as _};
use windlass_common::condition::{Concern, Reason};
use windlass_common::text::list;

use super::observation::NodePoolObservation;
use super::summary::{NodePoolSummary, RolloutStyle};
use crate::guest::{GuestState, hosted_oc};
use crate::target::HostedRef;

/// The ConfigMap that gives a pool a hash that it has not had before.
pub(crate) const REROLL: &str = "windlass-reroll";

const MAX_LISTED: usize = 3;

/// Brings all nodes to what the pool names. `hosted-config` needs a change, and this one is
/// harmless.
pub(crate) fn finish_command(cluster: &HostedRef, pool: &str) -> String {
    format!(
        "windlass start hosted-config --cluster {} --pools {pool} --remove-config {REROLL}",
        cluster.name
    )
}

/// The upgrader passes on no target, not even a corrected one, while a node is degraded.
pub(crate) fn degraded_remedy(cluster: &HostedRef, node: &str) -> String {
    format!(
        "once the node is repaired or the pool has a corrected configuration, run {} annotate node \
         {node} --overwrite machineconfiguration.openshift.io/state=Done; or delete its machine",
        hosted_oc(&cluster.name)
    )
}

impl NodePoolObservation {
    /// Empty for another upgrade type, and without the hosted API.
    fn in_place_nodes<'a>(&'a self, guest: &'a GuestState) -> Vec<(&'a CapiMachine, &'a Node)> {
        if !self.is_in_place() {
            return Vec::new();
        }
        let machines = self.machines.iter();
        machines
            .filter_map(|machine| Some((machine, guest.objects()?.node(machine.node()?)?)))
            .collect()
    }

    /// A node that was never updated has what its machine was made with.
    fn lacks_target(&self, machine: &CapiMachine, node: &Node) -> bool {
        match (node.current_config(), node.desired_config()) {
            ("", "") => self.is_outdated(machine),
            (current, desired) => self.differs_from(current) || self.differs_from(desired),
        }
    }

    /// The nodes that lack the target of a pool that counts as rolled out. The upgrader never
    /// looks at them.
    pub(crate) fn strays(&self, guest: &GuestState) -> Option<String> {
        let mut nodes = self.in_place_nodes(guest);
        nodes.retain(|(machine, node)| self.lacks_target(machine, node));
        if nodes.is_empty() || self.is_rolling() {
            return None;
        }
        let names: Vec<&str> = nodes.iter().map(|(_, node)| node.name()).collect();
        Some(format!(
            "counts as rolled out, but has another configuration on {}",
            list::and_more(&names, MAX_LISTED)
        ))
    }

    /// The pool reports them only once a rollout has started, and stopped.
    pub(crate) fn degraded(&self, guest: &GuestState) -> Vec<Reason> {
        let Some(objects) = guest.objects() else {
            return Vec::new();
        };
        let mut reasons = Vec::new();
        for (_, node) in self.in_place_nodes(guest) {
            if node.config_state() == "Degraded" {
                let what = format!("is degraded: {}", node.config_reason());
                let reason = objects.about_node(node.name(), what).graded(Concern::Broken);
                reasons.push(reason.remedy(degraded_remedy(&self.cluster, node.name())));
            }
        }
        reasons
    }

    /// Says so if the upgrader has taken more nodes than the pool allows.
    pub(crate) fn overshoot(&self, guest: &GuestState) -> Option<String> {
        let RolloutStyle::InPlace { unavailable } = NodePoolSummary::of(&self.pool).style else {
            return None;
        };
        let mut busy = self.in_place_nodes(guest);
        busy.retain(|(_, node)| node.current_config() != node.desired_config());
        let names: Vec<&str> = busy.iter().map(|(_, node)| node.name()).collect();
        (names.len() > unavailable as usize).then(|| {
            format!(
                "allows {unavailable} at a time, but HyperShift took {} nodes at once: {}",
                names.len(),
                list::and_more(&names, MAX_LISTED)
            )
        })
    }
}
