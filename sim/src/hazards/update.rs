//! Cluster version and operator hazards: F19 to F35.

use serde_json::json;
use windlass_sim_common::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim_common::world::graph::{Applies, kubernetes, name_of, ordinal, parse};
use windlass_sim_common::world::shape::{ClusterShape, OperatorShape, RemovedApi};

use super::{Hazard, as_usual, no_faults, of, on, overlay, overlay_node};

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 19,
        title: "a removed API is still used, and its removal is not acknowledged",
        apply: api_in_use,
        scenario: no_faults,
    },
    Hazard {
        number: 20,
        title: "an installed operator does not support the release",
        apply: operator_too_old,
        scenario: no_faults,
    },
    Hazard {
        number: 21,
        title: "the channel has no update path to the target",
        apply: no_way,
        scenario: no_faults,
    },
    Hazard {
        number: 22,
        title: "the newest intermediate release has no update path to the target",
        apply: as_usual,
        scenario: no_faults,
    },
    Hazard {
        number: 23,
        title: "the release is not accepted because it can't be fetched",
        apply: as_usual,
        scenario: || {
            let when = When::default();
            let reason = PayloadFailure::RetrievePayload;
            let version = None;
            of(23, vec![WorldFault::UpdateRefused { when, reason, version, minutes: Some(45.0) }])
        },
    },
    Hazard {
        number: 25,
        title: "an operator makes no progress for longer than the cluster version operator tolerates",
        apply: as_usual,
        scenario: || {
            of(
                25,
                vec![WorldFault::OperatorSlow {
                    when: on(1, 0.0),
                    operator: "kube-apiserver".into(),
                    minutes: 90.0,
                }],
            )
        },
    },
    Hazard {
        number: 26,
        title: "an operator is degraded for a while",
        apply: as_usual,
        scenario: || {
            of(
                26,
                vec![WorldFault::OperatorDegraded {
                    when: on(1, 10.0),
                    operator: "image-registry".into(),
                    reason: "StorageNotConfigured".into(),
                    message: "Degraded: The registry has no storage configured".into(),
                    minutes: Some(50.0),
                }],
            )
        },
    },
    Hazard {
        number: 27,
        title: "kubelets are too far behind the control plane",
        apply: old_kubelets,
        scenario: no_faults,
    },
    Hazard {
        number: 28,
        title: "a pool is still being updated when the update should start",
        apply: as_usual,
        scenario: || {
            of(
                28,
                vec![WorldFault::MachineConfigAdded {
                    when: When::default(),
                    pool: "worker".into(),
                }],
            )
        },
    },
    Hazard {
        number: 29,
        title: "cloud credentials are managed manually, and not prepared for the next release",
        apply: by_hand,
        scenario: no_faults,
    },
    Hazard {
        number: 30,
        title: "an override in the ClusterVersion excludes an object from updates",
        apply: |shape| shape.overrides = true,
        scenario: no_faults,
    },
    Hazard {
        number: 31,
        title: "it is unknown whether the risk of a conditional update applies",
        apply: risk_unknown,
        scenario: no_faults,
    },
    Hazard {
        number: 32,
        title: "etcd has lost a member",
        apply: etcd_member_lost,
        scenario: no_faults,
    },
    Hazard {
        number: 33,
        title: "no backup of etcd is known",
        apply: as_usual,
        scenario: no_faults,
    },
    Hazard {
        number: 35,
        title: "a virtual machine can't be live-migrated",
        apply: pinned_machine,
        scenario: no_faults,
    },
];

fn ordinal_of(version: &str) -> u64 {
    ordinal(&parse(version))
}

fn minor_name(version: &str) -> String {
    let version = parse(version);
    format!("{}.{}", version.major, version.minor)
}

fn api_in_use(shape: &mut ClusterShape) {
    let minor = ordinal_of(&shape.version);
    shape.admin_gates.push(windlass_sim_common::world::shape::AdminGate::api_removals(minor));
    shape.removed_apis.push(RemovedApi {
        name: "cronjobs.v1beta1.batch".into(),
        removed_in: format!("1.{}", kubernetes(minor + 1)),
        requests: 480,
        user: "system:serviceaccount:shop-0:nightly".into(),
    });
}

fn operator_too_old(shape: &mut ClusterShape) {
    shape.installed_operators.push(OperatorShape {
        name: "mesh-operator.v2.4.1".into(),
        namespace: "openshift-operators".into(),
        max_openshift: Some(minor_name(&shape.version)),
    });
}

fn no_way(shape: &mut ClusterShape) {
    let mut graph = shape.update_graph();
    let minor = ordinal_of(&shape.version);
    graph.edges.retain(|edge| {
        ordinal_of(&edge.from) == ordinal_of(&edge.to) || ordinal_of(&edge.from) != minor
    });
    shape.graph = Some(graph);
}

fn old_kubelets(shape: &mut ClusterShape) {
    let kubelet = format!("v1.{}.9+1e2a8b7", kubernetes(ordinal_of(&shape.version)) - 2);
    overlay_node(
        shape,
        "worker/0",
        json!({ "metadata": {}, "status": { "nodeInfo": { "kubeletVersion": kubelet } } }),
    );
}

fn by_hand(shape: &mut ClusterShape) {
    overlay(
        shape,
        json!({
            "apiVersion": "operator.openshift.io/v1",
            "kind": "CloudCredential",
            "metadata": { "name": "cluster" },
            "spec": { "credentialsMode": "Manual" },
        }),
    );
}

fn risk_unknown(shape: &mut ClusterShape) {
    let mut graph = shape.update_graph();
    let minor = ordinal_of(&shape.version);
    graph.set_risk(
        &minor_name(&shape.version),
        &name_of(minor + 1),
        "PrometheusCannotTell",
        Applies::Unknown,
    );
    shape.graph = Some(graph);
}

fn etcd_member_lost(shape: &mut ClusterShape) {
    let conditions = |available: &str, message: &str| {
        json!([
            {
                "type": "EtcdMembersAvailable",
                "status": available,
                "reason": "EtcdQuorate",
                "message": message,
                "lastTransitionTime": "2025-10-30T06:00:00Z",
            },
            {
                "type": "EtcdMembersDegraded",
                "status": "True",
                "reason": "UnhealthyMembers",
                "message": "2 of 3 members are available, master-1 is unhealthy",
                "lastTransitionTime": "2025-10-30T06:00:00Z",
            },
        ])
    };
    overlay(
        shape,
        json!({
            "apiVersion": "operator.openshift.io/v1",
            "kind": "Etcd",
            "metadata": { "name": "cluster" },
            "spec": { "managementState": "Managed" },
            "status": {
                "conditions":
                    conditions("True", "2 of 3 members are available, master-1 is unhealthy"),
            },
        }),
    );
}

fn pinned_machine(shape: &mut ClusterShape) {
    let Some(node) = shape.node_named("worker/0") else {
        return;
    };
    let owner = json!({
        "apiVersion": "kubevirt.io/v1",
        "kind": "VirtualMachineInstance",
        "name": "till-database",
        "uid": "1b6c2d1e",
        "controller": true,
    });
    overlay(
        shape,
        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": "virt-launcher-till-database-x2k9p",
                "namespace": "legacy",
                "ownerReferences": [owner],
                "labels": { "kubevirt.io": "virt-launcher" },
            },
            "spec": {
                "nodeName": node,
                "containers": [{ "name": "compute" }],
                "terminationGracePeriodSeconds": 30,
            },
            "status": {
                "phase": "Running",
                "conditions": [{
                    "type": "Ready",
                    "status": "True",
                    "lastTransitionTime": "2025-10-30T06:00:00Z",
                }],
            },
        }),
    );
    overlay(
        shape,
        json!({
            "apiVersion": "kubevirt.io/v1",
            "kind": "VirtualMachineInstance",
            "metadata": {
                "name": "till-database",
                "namespace": "legacy",
                "labels": { "kubevirt.io/nodeName": node },
            },
            "spec": { "evictionStrategy": "LiveMigrate" },
            "status": {
                "phase": "Running",
                "nodeName": node,
                "conditions": [
                    {
                        "type": "Ready",
                        "status": "True",
                        "lastTransitionTime": "2025-10-30T06:00:00Z",
                    },
                    {
                        "type": "LiveMigratable",
                        "status": "False",
                        "reason": "DisksNotLiveMigratable",
                        "message": "cannot migrate VMI: PVC till-database is not shared, live \
                             migration requires that all PVCs must be shared",
                        "lastTransitionTime": "2025-10-30T06:00:00Z",
                    },
                ],
            },
        }),
    );
}
