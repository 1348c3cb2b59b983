//! Network migration hazards: F36 to F49.

use serde_json::json;
use windlass_sim_common::scenario::{When, WorldFault};
use windlass_sim_common::world::shape::{ClusterShape, NetworkPlugin};
use windlass_sim_network::LOST;

use super::{Hazard, no_faults, of, overlay};

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 36,
        title: "a live migration is in progress",
        apply: live_migration,
        scenario: no_faults,
    },
    Hazard {
        number: 37,
        title: "someone cancels the migration while nodes are being prepared for it",
        apply: of_sdn,
        scenario: || of(37, vec![WorldFault::MigrationTakenBack { when: When::default() }]),
    },
    Hazard {
        number: 38,
        title: "a pool is paused, so its nodes would never be prepared",
        apply: |shape| {
            of_sdn(shape);
            for pool in shape.pools.iter_mut().filter(|pool| pool.name == "worker") {
                pool.paused = true;
            }
        },
        scenario: no_faults,
    },
    Hazard {
        number: 39,
        title: "in 4.13, multus is never rolled out",
        apply: slow_multus,
        scenario: no_faults,
    },
    Hazard {
        number: 40,
        title: "the API is unavailable for most of an hour while the nodes reboot",
        apply: of_sdn,
        scenario: || of(40, vec![WorldFault::ApiAway { when: after_switch(8.0), minutes: 45.0 }]),
    },
    Hazard {
        number: 41,
        title: "a pool starts a rollout between the switch and the reboots, and evicted pods get \
             no network",
        apply: of_sdn,
        scenario: || {
            of(
                41,
                vec![WorldFault::MachineConfigAdded {
                    when: after_switch(0.5),
                    pool: "worker".into(),
                }],
            )
        },
    },
    Hazard {
        number: 42,
        title: "a host network policy (nmstate) manages the default route",
        apply: host_policy,
        scenario: no_faults,
    },
    Hazard {
        number: 43,
        title: "the old plugin's namespace stays Terminating",
        apply: kept_namespace,
        scenario: no_faults,
    },
    Hazard {
        number: 44,
        title: "pods on a node get no network after the reboots",
        apply: of_sdn,
        scenario: || {
            of(
                44,
                vec![WorldFault::PodsStranded { when: When::default(), node: "worker/0".into() }],
            )
        },
    },
    Hazard {
        number: 45,
        title: "the service network overlaps with addresses that the new plugin uses itself",
        apply: overlap,
        scenario: no_faults,
    },
    Hazard {
        number: 46,
        title: "an egress IP and an egress firewall are not migrated",
        apply: lost_egress,
        scenario: no_faults,
    },
    Hazard {
        number: 47,
        title: "a load balancer of Kuryr goes into ERROR when it is deleted",
        apply: |shape| {
            shape.use_kuryr();
            shape.kuryr.stubborn_balancer = true;
        },
        scenario: no_faults,
    },
    Hazard {
        number: 48,
        title: "the object that refers to a network of Kuryr was deleted, but the network was not",
        apply: |shape| {
            shape.use_kuryr();
            shape.kuryr.forgotten_network = true;
        },
        scenario: no_faults,
    },
    Hazard {
        number: 49,
        title: "the cluster has more than 150 nodes",
        apply: many_nodes,
        scenario: no_faults,
    },
];

/// This many minutes after the plugin switch.
fn after_switch(after_minutes: f64) -> When {
    When { switched: true, after_minutes, ..When::default() }
}

/// A cluster that has OpenShift SDN.
fn of_sdn(shape: &mut ClusterShape) {
    shape.network = NetworkPlugin::Sdn;
}

fn live_migration(shape: &mut ClusterShape) {
    of_sdn(shape);
    overlay(
        shape,
        json!({
            "apiVersion": "operator.openshift.io/v1",
            "kind": "Network",
            "metadata": { "name": "cluster" },
            "spec": { "migration": { "networkType": "OVNKubernetes", "mode": "Live" } },
        }),
    );
}

fn many_nodes(shape: &mut ClusterShape) {
    of_sdn(shape);
    for pool in shape.pools.iter_mut().filter(|pool| pool.name == "worker") {
        pool.nodes = pool.nodes.max(150);
    }
}

/// Later releases don't roll Multus for a switch.
fn slow_multus(shape: &mut ClusterShape) {
    *shape = std::mem::take(shape).with_version("4.13.21");
    of_sdn(shape);
    overlay(
        shape,
        json!({
            "apiVersion": "apps/v1",
            "kind": "DaemonSet",
            "metadata": { "name": "multus", "namespace": "openshift-multus" },
            "spec": { "updateStrategy": { "type": "OnDelete", "rollingUpdate": null } },
        }),
    );
}

fn host_policy(shape: &mut ClusterShape) {
    of_sdn(shape);
    overlay(
        shape,
        json!({
            "apiVersion": "nmstate.io/v1",
            "kind": "NodeNetworkConfigurationPolicy",
            "metadata": { "name": "bond0-static" },
            "spec": {
                "desiredState": {
                    "interfaces": [{ "name": "bond0", "type": "bond", "mtu": 9000 }],
                },
            },
        }),
    );
}

fn kept_namespace(shape: &mut ClusterShape) {
    of_sdn(shape);
    overlay(
        shape,
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {
                "name": "kept",
                "namespace": "openshift-sdn",
                "finalizers": ["example.com/keep"],
            },
        }),
    );
}

fn overlap(shape: &mut ClusterShape) {
    of_sdn(shape);
    let services = json!(["100.64.0.0/17"]);
    overlay(
        shape,
        json!({
            "apiVersion": "config.openshift.io/v1",
            "kind": "Network",
            "metadata": { "name": "cluster" },
            "spec": { "serviceNetwork": services },
            "status": { "serviceNetwork": services },
        }),
    );
}

fn lost_egress(shape: &mut ClusterShape) {
    of_sdn(shape);
    shape.egress = true;
    let lost = |kind: &str, metadata: serde_json::Value| {
        json!({
            "apiVersion": "network.openshift.io/v1",
            "kind": kind,
            "metadata": metadata,
        })
    };
    overlay(shape, lost("NetNamespace", json!({ "name": "mail", "annotations": { LOST: "" } })));
    overlay(
        shape,
        lost(
            "EgressNetworkPolicy",
            json!({ "name": "default", "namespace": "mail", "annotations": { LOST: "" } }),
        ),
    );
}
