//! A node that is off, before a run or in its middle: F138 to F153.

use serde_json::json;
use windlass_sim_common::scenario::{Scenario, When, WorldFault};
use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::shape::hosted::{HostedEvent, HostedMoment, VolumeReach, managed};
use windlass_sim_hosted::FIRST_NODE;

use super::hazard::{Hazard, of};

/// The second worker, so that a rollout is under way before it needs that node.
const WORKER: &str = "worker/1";
const MASTER: &str = "master/1";
/// The nodes that leave and join ovn-central in a rehearsal.
const LEAVES: &str = "control-plane/2";
const JOINS: &str = "worker/0";
/// The etcd member that a rehearsal replaces.
const ETCD_MEMBER: &str = "pod/clusters-shop/etcd-2";

/// No one repairs a rehearsal's cluster, so the node comes back by itself.
const OFF_MINUTES: f64 = 180.0;

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 138,
        title: "a worker is off",
        apply: on_bare_metal,
        scenario: || off(138, WORKER, When::default()),
    },
    Hazard {
        number: 139,
        title: "a worker goes off at the run's first change",
        apply: on_bare_metal,
        scenario: || off(139, WORKER, at_first_change()),
    },
    Hazard {
        number: 140,
        title: "a worker goes off while the nodes are being updated",
        apply: on_bare_metal,
        scenario: || {
            let when = When { rollout: true, after_minutes: 1.0, ..When::default() };
            off(140, WORKER, when)
        },
    },
    Hazard {
        number: 141,
        title: "a worker goes off at the switch of the network plugin",
        apply: on_bare_metal,
        scenario: || {
            let when = When { switched: true, ..When::default() };
            off(141, WORKER, when)
        },
    },
    Hazard {
        number: 142,
        title: "the node that leaves ovn-central is off",
        apply: with_kube_ovn,
        scenario: || off(142, LEAVES, When::default()),
    },
    Hazard {
        number: 143,
        title: "the node that leaves ovn-central goes off at the run's first change",
        apply: with_kube_ovn,
        scenario: || off(143, LEAVES, at_first_change()),
    },
    Hazard {
        number: 144,
        title: "the node that joins ovn-central is off",
        apply: with_kube_ovn,
        scenario: || off(144, JOINS, When::default()),
    },
    Hazard {
        number: 145,
        title: "the node that joins ovn-central goes off at the run's first change",
        apply: with_kube_ovn,
        scenario: || off(145, JOINS, at_first_change()),
    },
    Hazard {
        number: 146,
        title: "the management node of etcd-2 of shop is off",
        apply: with_hosted_clusters,
        scenario: || off(146, ETCD_MEMBER, When::default()),
    },
    Hazard {
        number: 147,
        title: "the management node of etcd-2 of shop goes off at the run's first change",
        apply: with_hosted_clusters,
        scenario: || off(147, ETCD_MEMBER, at_first_change()),
    },
    Hazard {
        number: 148,
        title: "a node of each hosted cluster is off",
        apply: |shape| hosted_node_off(shape, 0.0),
        scenario: Scenario::calm,
    },
    Hazard {
        number: 149,
        title: "a node of each hosted cluster goes off early in the run",
        // A rehearsal starts five minutes after its cluster.
        apply: |shape| hosted_node_off(shape, 5.2),
        scenario: Scenario::calm,
    },
    Hazard {
        number: 150,
        title: "a control-plane node is off",
        apply: on_bare_metal,
        scenario: || off(150, MASTER, When::default()),
    },
    Hazard {
        number: 151,
        title: "a control-plane node goes off at the run's first change",
        apply: on_bare_metal,
        scenario: || off(151, MASTER, at_first_change()),
    },
    Hazard {
        number: 152,
        title: "the management node with the local volume of etcd-2 of shop is off",
        apply: with_local_volumes,
        scenario: || off(152, ETCD_MEMBER, When::default()),
    },
    Hazard {
        number: 153,
        title: "the management node with that local volume goes off at the run's first change",
        apply: with_local_volumes,
        scenario: || off(153, ETCD_MEMBER, at_first_change()),
    },
];

/// No health check replaces the machine, so its Node stays.
fn on_bare_metal(shape: &mut ClusterShape) {
    shape.health_check_minutes = None;
}

fn with_kube_ovn(shape: &mut ClusterShape) {
    shape.kube_ovn.get_or_insert_default();
}

fn with_hosted_clusters(shape: &mut ClusterShape) {
    on_bare_metal(shape);
    managed(shape);
}

fn with_local_volumes(shape: &mut ClusterShape) {
    on_bare_metal(shape);
    managed(shape).storage = VolumeReach::Node;
}

/// Switches off the first node of each first pool, which no health check then replaces.
fn hosted_node_off(shape: &mut ClusterShape, after_minutes: f64) {
    for cluster in &mut managed(shape).clusters {
        let Some(pool) = cluster.pools.first_mut() else {
            continue;
        };
        pool.auto_repair = false;
        for (power, later) in [("off", 0.0), ("on", OFF_MINUTES)] {
            let metadata = json!({
                "namespace": cluster.namespace,
                "name": pool.name,
                "annotations": { FIRST_NODE: power },
            });
            cluster.events.push(HostedEvent {
                from: HostedMoment::Start,
                after_minutes: after_minutes + later,
                inside: false,
                object: json!({
                    "apiVersion": "hypershift.openshift.io/v1beta1",
                    "kind": "NodePool",
                    "metadata": metadata,
                }),
            });
        }
    }
}

fn at_first_change() -> When {
    When { changed: true, ..When::default() }
}

fn off(number: u8, node: &str, when: When) -> Scenario {
    let fault = WorldFault::NodeOff { when, node: node.to_owned(), minutes: Some(OFF_MINUTES) };
    of(number, vec![fault])
}
