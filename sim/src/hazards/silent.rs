//! Failures that the usual status hides: F132 to F135.

use serde_json::json;
use windlass_sim_common::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim_common::world::shape::{ClusterShape, NetworkPlugin};

use super::{Hazard, as_usual, no_faults, of, overlay};

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 132,
        title: "a KubeletConfig has failed, so its pool gets no new configuration",
        apply: failed_kubelet_config,
        scenario: no_faults,
    },
    Hazard {
        number: 133,
        title: "a release that is withdrawn during its slow pull is accepted all the same",
        apply: as_usual,
        scenario: || {
            let fault = WorldFault::UpdateRefused {
                when: When::default(),
                reason: PayloadFailure::PullSlow,
                version: None,
                minutes: None,
            };
            of(133, vec![fault])
        },
    },
    Hazard {
        number: 134,
        title: "an egress firewall has ports, so the network operator can't finish a rollback",
        apply: firewall_with_ports,
        scenario: no_faults,
    },
    Hazard {
        number: 135,
        title: "only the members of ovn-central reach its Raft ports",
        apply: |shape| shape.kube_ovn.get_or_insert_default().closed_raft_ports = true,
        scenario: no_faults,
    },
];

fn failed_kubelet_config(shape: &mut ClusterShape) {
    let labels = json!({ "pools.operator.machineconfiguration.openshift.io/worker": "" });
    let config = json!({
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "KubeletConfig",
        "metadata": { "name": "worker-reserve" },
        "spec": {
            "machineConfigPoolSelector": { "matchLabels": labels },
            "kubeletConfig": { "featureGates": { "NodeSwap": true } },
        },
    });
    overlay(shape, config);
}

fn firewall_with_ports(shape: &mut ClusterShape) {
    shape.network = NetworkPlugin::Ovn;
    let rule = json!({
        "type": "Allow",
        "to": { "cidrSelector": "192.0.2.0/24" },
        "ports": [{ "protocol": "TCP", "port": 443 }],
    });
    let firewall = json!({
        "apiVersion": "k8s.ovn.org/v1",
        "kind": "EgressFirewall",
        "metadata": { "name": "default", "namespace": "payments" },
        "spec": { "egress": [rule] },
    });
    overlay(shape, firewall);
}
