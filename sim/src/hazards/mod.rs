//! Known failure modes of node rollouts and updates, by number. A cluster shape or scenario
//! reproduces each.

mod around;
mod faults;
mod hazard;
mod hosted;
mod hosted_backup;
mod hosted_etcd;
mod mirror;
mod network;
mod node_off;
mod nodes;
mod operators;
mod ovn_central;
mod silent;
mod update;

pub use faults::Faults;
pub use hazard::Hazard;

use hazard::of;
use serde_json::{Value, json};
use windlass_sim_common::scenario::{Scenario, When};
use windlass_sim_common::world::shape::ClusterShape;

/// All hazards that a preflight or watchdog can detect, by number.
pub const ALL: &[&[Hazard]] = &[nodes::ALL, update::ALL];

/// The remaining numbers, each with why no preflight or watchdog can detect it.
pub const UNSEEN: [(u8, &str); 4] = [
    (
        16,
        "a tool that drains the node it runs on: windlass does not run in the cluster that it \
         updates",
    ),
    (
        17,
        "an update job that is lost with its state: windlass has no such job, and records every \
         step before it starts",
    ),
    (
        24,
        "a target change that is refused during an update: windlass requests each release once \
         and never changes the target",
    ),
    (
        34,
        "an alert that the tool itself triggers: only releases up to 4.12 alert on a paused pool, \
         and windlass ignores that alert",
    ),
];

/// Hazards of alerts, etcd backups and pre-pulls, by number.
pub const AROUND_UPDATES: &[Hazard] = around::ALL;

/// Kube-OVN hazards, by number. Each switches the cluster to Kube-OVN.
pub const KUBE_OVN: &[Hazard] = ovn_central::ALL;

/// Simulated network migration hazards, by number. Each switches the cluster to OpenShift SDN.
pub const NETWORK: &[Hazard] = network::ALL;

/// Hazards of hosted clusters, by topic. Each switches the cluster to a management cluster.
pub const HOSTED: &[&[Hazard]] = &[hosted::ALL, hosted_etcd::ALL, hosted_backup::ALL];

/// Hazards of operators, by number. Each gives the cluster a running OLM.
pub const OPERATORS: &[Hazard] = operators::ALL;

/// Hazards of a mirror registry, by number. Each disconnects the cluster.
pub const MIRROR: &[Hazard] = mirror::ALL;

/// Failures that the usual status hides, by number.
pub const SILENT: &[Hazard] = silent::ALL;

/// A node that is off, for every workflow that touches one, by number.
pub const NODE_OFF: &[Hazard] = node_off::ALL;

/// The remaining Kube-OVN numbers, each with why it is not simulated.
pub const KUBE_OVN_UNSEEN: [(u8, &str); 2] = [
    (
        59,
        "a controller that keeps connecting to a leader that is gone: only its own log shows it, \
         and after each change of members windlass gives every controller the new addresses, \
         which restarts it",
    ),
    (
        60,
        "a restored database that is not the one that was lost: windlass does not restore \
         databases, it only keeps copies",
    ),
];

/// Node rollout and update hazards, in numeric order.
pub fn all() -> impl Iterator<Item = &'static Hazard> {
    ALL.iter().copied().flatten()
}

/// Hazards of hosted clusters, in numeric order.
pub fn of_hosted_clusters() -> Vec<&'static Hazard> {
    let mut all: Vec<&Hazard> = HOSTED.iter().copied().flatten().collect();
    all.sort_by_key(|hazard| hazard.number);
    all
}

pub fn numbered(number: u8) -> Option<&'static Hazard> {
    all()
        .chain(NETWORK)
        .chain(KUBE_OVN)
        .chain(AROUND_UPDATES)
        .chain(of_hosted_clusters())
        .chain(OPERATORS)
        .chain(MIRROR)
        .chain(SILENT)
        .chain(NODE_OFF)
        .find(|hazard| hazard.number == number)
}

/// No initial faults.
fn as_usual(_: &mut ClusterShape) {}

/// No runtime faults.
fn no_faults() -> Scenario {
    Scenario::calm()
}

/// This many minutes after the nth accepted update.
fn on(update: u32, after_minutes: f64) -> When {
    When { update: Some(update), after_minutes, ..When::default() }
}

/// Merges into an object of the shape, or adds the object.
fn overlay(shape: &mut ClusterShape, object: Value) {
    shape.objects.push(object);
}

/// Merges fields into a node.
fn overlay_node(shape: &mut ClusterShape, name: &str, mut fields: Value) {
    // The last node of a pool is the one that a rollout would reach last.
    let name = shape.node_named(name).unwrap_or_else(|| name.replacen('/', "-", 1));
    fields["apiVersion"] = json!("v1");
    fields["kind"] = json!("Node");
    fields["metadata"]["name"] = json!(name);
    overlay(shape, fields);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_is_a_hazard_or_has_a_reason() {
        let shown: Vec<u8> = all().map(|hazard| hazard.number).collect();
        assert!(shown.is_sorted_by(|one, other| one < other), "{shown:?}");
        for number in 1..=35 {
            let reasons = UNSEEN.iter().filter(|(n, _)| *n == number).count();
            assert_eq!(usize::from(shown.contains(&number)) + reasons, 1, "F{number}");
        }
        let networks: Vec<u8> = NETWORK.iter().map(|hazard| hazard.number).collect();
        assert_eq!(networks, (36..=49).collect::<Vec<u8>>());
        for number in 50..=61 {
            let ways = KUBE_OVN.iter().filter(|hazard| hazard.number == number).count()
                + KUBE_OVN_UNSEEN.iter().filter(|(n, _)| *n == number).count();
            assert_eq!(ways, 1, "F{number}");
        }
    }

    #[test]
    fn every_scenario_resolves_on_the_default_cluster() {
        for hazard in all().chain(NETWORK).chain(KUBE_OVN).chain(AROUND_UPDATES) {
            let mut shape = ClusterShape::default();
            (hazard.apply)(&mut shape);
            let scenario = (hazard.scenario)().resolved(&shape);
            assert!(scenario.is_ok(), "F{}: {scenario:?}", hazard.number);
            let changed =
                shape != ClusterShape::default() || scenario.is_ok_and(|s| !s.world.is_empty());
            assert!(
                changed || hazard.number == 22 || hazard.number == 33,
                "F{} changes nothing",
                hazard.number
            );
        }
    }
}
