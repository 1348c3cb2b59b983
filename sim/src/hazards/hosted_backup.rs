//! Hazards of backing up, restoring and moving hosted clusters: F86 to F93, F101, F102, F104
//! to F107, F109 and F110.

use serde_json::{Value, json};
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::shape::hosted::{
    HostedPlatform, HostedShape, VolumeReach, managed, target,
};
use windlass_sim_common::world::shape::hosted_backup::{
    BackupFault, BackupShape, HypershiftPlugin,
};
use windlass_sim_hosted::ClusterKey;

use super::hosted::inside;
use super::{Hazard, no_faults, overlay};

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 86,
        title: "a backup of shop fails, and the older plugin leaves the cluster paused",
        apply: |shape| with(shape, BackupFault::Interrupted).plugin = HypershiftPlugin::Pausing,
        scenario: no_faults,
    },
    Hazard {
        number: 87,
        title: "backups of shop are Completed and have no etcd",
        apply: |shape| with(shape, BackupFault::EtcdExcluded).nightly = true,
        scenario: no_faults,
    },
    Hazard {
        number: 88,
        title: "the backup of shop has old specs of the other hosted clusters in its namespace",
        apply: |shape| {
            let clusters = &mut managed(shape).clusters;
            if let [only] = clusters.as_slice() {
                let other = if only.name == "lab" { "web" } else { "lab" };
                clusters.extend(HostedShape::only(other).clusters);
            }
            with(shape, BackupFault::NeighboursChanged).nightly = true;
        },
        scenario: no_faults,
    },
    Hazard {
        number: 89,
        title: "a scheduled backup of shop turns preserveOnDelete off again",
        apply: |shape| with(shape, BackupFault::ScheduledBackup).nightly = true,
        scenario: no_faults,
    },
    Hazard {
        number: 90,
        title: "after a move, deleting the old web un-pauses it and terminates its instances",
        apply: movable_and_unpausing,
        scenario: no_faults,
    },
    Hazard {
        number: 91,
        title: "after a move, deleting the old shop unbinds the agents that are not protected",
        apply: movable_and_unpausing,
        scenario: no_faults,
    },
    Hazard {
        number: 92,
        title: "the source of a move of shop is un-paused while the target is restored",
        apply: |shape| {
            movable(shape);
            with(shape, BackupFault::SourceResumes);
        },
        scenario: no_faults,
    },
    Hazard {
        number: 93,
        title: "the API of shop has an address and no name, so its nodes can't follow a move",
        apply: |shape| {
            movable(shape);
            let cluster = target(shape, "shop");
            let strategy = json!({ "type": "NodePort", "nodePort": { "address": "192.0.2.10" } });
            let services = ["APIServer", "OAuthServer", "Konnectivity", "Ignition"].map(
                |service| json!({ "service": service, "servicePublishingStrategy": strategy }),
            );
            let object = json!({
                "apiVersion": "hypershift.openshift.io/v1beta1",
                "kind": "HostedCluster",
                "metadata": { "name": cluster.name, "namespace": cluster.namespace },
                "spec": { "services": services },
            });
            overlay(shape, object);
        },
        scenario: no_faults,
    },
    Hazard {
        number: 101,
        title: "deleting the old web deletes the OIDC documents that the new one needs",
        apply: movable_and_unpausing,
        scenario: no_faults,
    },
    Hazard {
        number: 102,
        title: "backups of lab are Completed and lack a volume of its workloads",
        apply: |shape| {
            let mut claim = workload_claim(shape);
            claim["metadata"]["labels"] = json!({ "velero.io/exclude-from-backup": "true" });
            overlay(shape, claim);
        },
        scenario: no_faults,
    },
    Hazard {
        number: 104,
        title: "a restore or move of shop, at 4.20, deletes the volumes of its monitoring",
        apply: |shape| {
            if ordinal(&parse(&shape.version)) < 20 {
                *shape = shape.clone().with_version("4.20.21");
            }
            movable(shape);
            let name = "prometheus-k8s-db-prometheus-k8s-0";
            inside(shape, 0.0, claim("openshift-monitoring", name));
        },
        scenario: no_faults,
    },
    Hazard {
        number: 105,
        title: "web is paused, so that its deletion hangs",
        apply: |shape| {
            managed(shape).backup.nightly = true;
            let cluster = target(shape, "web");
            let object = json!({
                "apiVersion": "hypershift.openshift.io/v1beta1",
                "kind": "HostedCluster",
                "metadata": { "name": cluster.name, "namespace": cluster.namespace },
                "spec": { "pausedUntil": "true" },
            });
            overlay(shape, object);
        },
        scenario: no_faults,
    },
    Hazard {
        number: 106,
        title: "the restored volumes of lab wait for pods that never come",
        apply: |shape| {
            managed(shape).storage = VolumeReach::Zone;
            managed(shape).backup.nightly = true;
            target(shape, "lab").boot_disks = true;
            let mut claim = workload_claim(shape);
            claim["metadata"]["annotations"] =
                json!({ "volume.kubernetes.io/selected-node": shape.node_named("worker/0") });
            overlay(shape, claim);
        },
        scenario: no_faults,
    },
    Hazard {
        number: 107,
        title: "web has a private endpoint, for which the target's operator has no credentials",
        apply: |shape| {
            movable(shape);
            let cluster = target(shape, "web");
            cluster.platform = HostedPlatform::Aws;
            cluster.private = true;
        },
        scenario: no_faults,
    },
    Hazard {
        number: 109,
        title: "web can't log in to AWS, so that its instances outlive its deletion",
        apply: |shape| with(shape, BackupFault::OidcDocumentsLost).nightly = true,
        scenario: no_faults,
    },
    Hazard {
        number: 110,
        title: "the API of shop has no name, and a restore changes its address",
        apply: |shape| {
            managed(shape).backup.nightly = true;
            target(shape, "shop").unnamed_api = true;
        },
        scenario: no_faults,
    },
];

fn with(shape: &mut ClusterShape, fault: BackupFault) -> &mut BackupShape {
    let backup = &mut managed(shape).backup;
    backup.faults.push(fault);
    backup
}

fn movable(shape: &mut ClusterShape) {
    managed(shape).second_management = true;
}

/// Enough for the hazards that are the normal behaviour of the operator from 4.22 on.
fn movable_and_unpausing(shape: &mut ClusterShape) {
    movable(shape);
    managed(shape).newest_supported.get_or_insert(22);
}

/// The claim behind a volume of lab's workloads.
fn workload_claim(shape: &mut ClusterShape) -> Value {
    let key = ClusterKey::from(&*target(shape, "lab"));
    claim(&key.control_plane(), "orders")
}

fn claim(ns: &str, name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": { "name": name, "namespace": ns },
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "fast",
            "resources": { "requests": { "storage": "50Gi" } },
        },
    })
}
