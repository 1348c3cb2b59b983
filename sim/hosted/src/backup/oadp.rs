//! The objects of an OADP installation, and what Backups and Restores have in common.

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::store::resources::{
    BACKUPSTORAGELOCATIONS, DATAPROTECTIONAPPLICATIONS, NAMESPACES, VELERO_BACKUPS,
    VOLUMESNAPSHOTCLASSES,
};
use windlass_sim_common::store::{ApiError, ResourceType, Store};
use windlass_sim_common::world::json::{ConditionValue, label, name, set_condition, text};
use windlass_sim_common::world::shape::hosted_backup::{
    BackupFault, BackupShape, HypershiftPlugin,
};

use crate::context::HostedContext;
use crate::storage::{CLASS, DRIVER};

pub(super) const OADP: &str = "openshift-adp";
pub(super) const BACKUP_NAME: &str = "velero.io/backup-name";
pub(super) const RESTORE_NAME: &str = "velero.io/restore-name";
/// The longest label value.
const LABEL_LENGTH: usize = 63;

pub(super) fn install(store: &Store, shape: &BackupShape) -> Result<(), ApiError> {
    let now = store.clock().now();
    let mut plugins = vec!["openshift", "aws", "csi"];
    if shape.plugin != HypershiftPlugin::Absent {
        plugins.push("hypershift");
    }
    let location = json!({
        "provider": "aws",
        "default": true,
        "objectStorage": { "bucket": "hosted-backups", "prefix": "velero" },
        "config": { "region": "eu-west-1", "profile": "default" },
        "credential": { "name": "cloud-credentials", "key": "cloud" },
    });
    let mut application = json!({
        "metadata": { "name": "dpa", "namespace": OADP },
        "spec": {
            "backupLocations": [{ "name": "default", "velero": location }],
            "configuration": {
                "nodeAgent": { "enable": true, "uploaderType": "kopia" },
                "velero": { "defaultPlugins": plugins },
            },
        },
    });
    let reconciled = ConditionValue::new("True", "Complete", "Reconcile complete");
    set_condition(&mut application, "Reconciled", &reconciled, now);
    let mut status = json!({ "phase": "Available", "lastValidationTime": rfc3339(now) });
    if shape.has(BackupFault::LocationUnavailable) {
        status["phase"] = json!("Unavailable");
        status["message"] = json!("BackupStorageLocation \"default\" is unavailable: AccessDenied");
    }
    let namespace = json!({ "metadata": { "name": OADP }, "status": { "phase": "Active" } });
    store.create(&NAMESPACES, namespace)?;
    install_snapshot_class(store)?;
    store.create(&DATAPROTECTIONAPPLICATIONS, application)?;
    let metadata = json!({ "name": "default", "namespace": OADP });
    let location = json!({ "metadata": metadata, "spec": location, "status": status });
    store.create(&BACKUPSTORAGELOCATIONS, location).map(drop)
}

/// The snapshot class that Velero picks for the CSI driver.
fn install_snapshot_class(store: &Store) -> Result<(), ApiError> {
    let labels = json!({ "velero.io/csi-volumesnapshot-class": "true" });
    let snapshots = json!({
        "metadata": { "name": CLASS, "labels": labels },
        "driver": DRIVER,
        "deletionPolicy": "Retain",
    });
    store.create(&VOLUMESNAPSHOTCLASSES, snapshots).map(drop)
}

/// Why a storage location can't be used.
pub(super) fn location_error(cx: &HostedContext<'_>, location: &str) -> Option<String> {
    match cx.get(&BACKUPSTORAGELOCATIONS, OADP, location) {
        None => Some(format!("backup storage location {location} was not found")),
        Some(found) if text(&found, "/status/phase") != "Available" => {
            Some(format!("backup storage location {location} is unavailable"))
        }
        Some(_) => None,
    }
}

/// Whether the node agent restores a volume without waiting for a pod that uses it.
pub(super) fn ignores_delayed_binding(cx: &HostedContext<'_>) -> bool {
    let all = cx.store.list_in(&DATAPROTECTIONAPPLICATIONS, OADP);
    all.iter().any(|one| {
        one["spec"]["configuration"]["nodeAgent"]["restorePVC"]["ignoreDelayBinding"] == true
    })
}

/// Whether Velero has not started on a Backup or Restore.
pub(super) fn is_new(object: &Value) -> bool {
    matches!(text(object, "/status/phase"), "" | "New" | "Queued")
}

/// Sets the fields that are absent.
pub(super) fn default_to(spec: &mut Value, defaults: &Value) {
    for (field, value) in defaults.as_object().into_iter().flatten() {
        if spec[field].is_null() || spec[field] == "" {
            spec[field] = value.clone();
        }
    }
}

/// Merges fields into the status. Counters that are zero are left out, as Velero does.
pub(super) fn report(cx: &HostedContext<'_>, r: &ResourceType, name: &str, status: &Value) {
    cx.modify(r, OADP, name, |object| {
        json_patch::merge(&mut object["status"], status);
        if let Some(fields) = object["status"].as_object_mut() {
            fields.retain(|_, value| *value != 0);
        }
    });
}

/// A name as a label value: a long one ends in the start of its SHA-256.
pub(super) fn label_value(name: &str) -> String {
    if name.len() <= LABEL_LENGTH {
        return name.to_owned();
    }
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    let start: String = name.chars().take(LABEL_LENGTH - 6).collect();
    start + &HEXLOWER.encode(&digest.as_ref()[..3])
}

/// The metadata of a DataUpload or DataDownload that belongs to a Backup or Restore.
pub(super) fn transfer_metadata(owner: &Value) -> Value {
    let uid = text(owner, "/metadata/uid");
    let (name_label, uid_label) = if owner["kind"] == VELERO_BACKUPS.kind {
        (BACKUP_NAME, "velero.io/backup-uid")
    } else {
        (RESTORE_NAME, "velero.io/restore-uid")
    };
    json!({
        "generateName": format!("{}-", name(owner)),
        "namespace": OADP,
        "labels": { name_label: label_value(name(owner)), uid_label: uid },
        "ownerReferences": [{
            "apiVersion": owner["apiVersion"],
            "kind": owner["kind"],
            "name": name(owner),
            "uid": uid,
            "controller": true,
        }],
    })
}

/// The status of a transfer that has just started.
pub(super) fn transfer_started(cx: &HostedContext<'_>, bytes: u64) -> Value {
    json!({
        "phase": "InProgress",
        "startTimestamp": rfc3339(cx.now),
        "progress": { "totalBytes": bytes },
    })
}

/// The status of a transfer that has copied everything.
pub(super) fn transfer_completed(cx: &HostedContext<'_>, transfer: &Value) -> Value {
    json!({
        "phase": "Completed",
        "completionTimestamp": rfc3339(cx.now),
        "progress": { "bytesDone": transfer["status"]["progress"]["totalBytes"] },
    })
}

/// Deletes the DataUploads or DataDownloads that carry this name in a label.
pub(super) fn delete_transfers(cx: &HostedContext<'_>, r: &ResourceType, key: &str, owner: &str) {
    let owner = label_value(owner);
    for transfer in cx.store.list_in(r, OADP) {
        if label(&transfer, key) == Some(&owner) {
            cx.delete(r, OADP, name(&transfer));
        }
    }
}
