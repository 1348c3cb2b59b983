//! A pool that rests paused and rolls round by round. Its `Updating` condition is false throughout,
//! so only the nodes tell.

use windlass_cluster::Snapshot;
use windlass_cluster::views::{MachineConfigPool, Node, View as _};

use super::nodes::{configuring, not_ready, not_settled, subject};
use super::operators::operator_faults;
use super::pools::{standstill, unfinished, waiting_for_their_turn};
use super::{Concern, Reason, drains_blocked, pool_troubles};

/// A pool's nodes, by how far they are.
pub struct Round<'a> {
    snapshot: &'a Snapshot,
    pub pool: &'a MachineConfigPool,
    pub nodes: Vec<&'a Node>,
    /// Chosen, and not back yet.
    pub under_way: Vec<&'a Node>,
    /// How many have not been chosen for the pool's target.
    pub waiting: usize,
}

impl<'a> Round<'a> {
    pub fn of(snapshot: &'a Snapshot, pool: &'a MachineConfigPool) -> Self {
        let mut round = Self {
            snapshot,
            pool,
            nodes: Vec::with_capacity(snapshot.nodes.len()),
            under_way: Vec::new(),
            waiting: 0,
        };
        for node in snapshot.nodes_of(pool) {
            round.nodes.push(node);
            round.waiting += usize::from(node.desired_config() != pool.spec.configuration.name);
            if moves(node) {
                round.under_way.push(node);
            }
        }
        round
    }

    /// Whether half the slots are free, or all that are still needed. Waiting for the slowest node
    /// of each round would take up to twice as long.
    pub fn has_room(&self) -> bool {
        let slots = self.pool.at_once(self.nodes.len());
        let free = slots.saturating_sub(self.under_way.len());
        free >= slots.div_ceil(2).min(self.waiting).max(1)
    }

    /// What the nodes under way are doing, and how far the pool is.
    pub fn progress(&self) -> Vec<Reason> {
        let of_node = |node: &&Node| {
            let reason = not_ready(node).or_else(|| configuring(node));
            reason.unwrap_or_else(|| Reason::waiting(subject(node), "is not uncordoned yet"))
        };
        let target = &self.pool.spec.configuration.name;
        (unfinished(self.pool).into_iter())
            .chain(self.under_way.iter().map(of_node))
            .chain(self.blocked_drains())
            .chain(standstill(self.pool, &self.nodes))
            .chain(waiting_for_their_turn(&self.nodes, target))
            .collect()
    }

    /// More nodes would queue up behind the same PDB, and still be draining at the close.
    pub fn blocked_drains(&self) -> Vec<Reason> {
        let mut blocked = drains_blocked(self.snapshot);
        blocked.retain(|reason| {
            matches!(&reason.concern, Concern::BlockedDrain(node) if self.is_under_way(node.as_str()))
        });
        blocked
    }

    /// What is wrong apart from the nodes under way. Operators progress while those reboot.
    pub fn troubles(&self) -> Vec<Reason> {
        let snapshot = self.snapshot;
        let operators = snapshot.release_operators();
        let others = (snapshot.restless_nodes()).filter(|node| !self.is_under_way(node.name()));
        (operators.flat_map(|operator| operator_faults(operator, snapshot.now)))
            .chain(snapshot.pools.values().flat_map(|pool| pool_troubles(pool)))
            .chain(others.filter_map(not_settled))
            .collect()
    }

    fn is_under_way(&self, name: &str) -> bool {
        self.under_way.iter().any(|node| node.name() == name)
    }
}

/// A node that a person has cordoned, or that has just joined, is not about to reboot.
pub fn moves(node: &Node) -> bool {
    !node.is_at_rest()
        && !node.current_config().is_empty()
        && (configuring(node).is_some()
            || node.is_drained_by_operator()
            || node.has_pending_drain_request())
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{condition, healthy, operator};
    use windlass_cluster::views::Status;

    use super::*;

    /// upstream: operators-of-the-payload
    #[test]
    fn a_degraded_operator_without_an_owner_stops_the_rounds() {
        let mut snapshot = healthy();
        let owner = serde_json::json!([
            {"apiVersion": "v1", "kind": "ClusterVersion", "name": "version", "uid": "u"}
        ]);
        operator(&mut snapshot, "etcd", |it| {
            it.metadata.owner_references = serde_json::from_value(owner).unwrap();
        });
        for (version, operators, troubles) in
            [("4.16.20", 4, 1), ("3f2a9c1", 3, 0), ("4.2.0", 3, 0)]
        {
            operator(&mut snapshot, "dns", |it| {
                it.metadata.owner_references = None;
                it.status.versions[0].version = version.to_owned();
                it.status.conditions[2] = condition("Degraded", Status::True, "no pods");
            });
            assert_eq!(snapshot.release_operators().count(), operators);
            let round = Round::of(&snapshot, &snapshot.pools["worker"]);
            assert_eq!(round.troubles().len(), troubles, "{version}");
        }
    }
}
