//! Hazards of backing up, restoring and moving hosted clusters: F86 to F93, and F101.

use serde_json::json;

use super::{Hazard, no_faults, overlay};
use crate::hosted::backup::{BackupFault, BackupShape, HypershiftPlugin};
use crate::hosted::shape::{HostedShape, managed, target};
use crate::world::shape::ClusterShape;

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
        apply: movable,
        scenario: no_faults,
    },
    Hazard {
        number: 91,
        title: "after a move, deleting the old shop unbinds the agents that are not protected",
        apply: movable,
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
        apply: movable,
        scenario: no_faults,
    },
];

fn with(shape: &mut ClusterShape, fault: BackupFault) -> &mut BackupShape {
    let backup = &mut managed(shape).backup;
    backup.faults.push(fault);
    backup
}

/// Enough for the hazards that are the operators' normal behaviour in a move.
fn movable(shape: &mut ClusterShape) {
    managed(shape).second_management = true;
}
