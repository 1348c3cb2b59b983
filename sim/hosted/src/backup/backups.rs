//! Velero's backup controller and the data mover's uploads. One backup runs at a time.

use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::machines::duration;
use windlass_sim_common::store::resources::{
    BACKUPSTORAGELOCATIONS, DATAUPLOADS, NAMESPACES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES,
    PODS, VELERO_BACKUPS,
};
use windlass_sim_common::world::json::{label, name, namespace, text};
use windlass_sim_common::world::shape::hosted_backup::BackupFault;

use super::bucket::{ArchivedItem, ArchivedVolume, BackupArchive, Bucket, VolumePlace};
use super::filter::{ItemFilter, extend};
use super::oadp::{
    OADP, default_to, is_new, location_error, report, transfer_completed, transfer_metadata,
    transfer_started,
};
use super::plugin;
use crate::context::{HostedChanges, HostedContext, HostedController};
use crate::etcd::{EtcdClusters, VolumeImage};
use crate::storage::{is_bound, mounts};

pub(super) const EXCLUDE: &str = "velero.io/exclude-from-backup";
/// The Backup that exists from the start. It takes no time and meets no fault.
pub(super) const NIGHTLY: &str = "nightly";
const ITEMS_SECONDS: f64 = 40.0;
const UPLOAD_SECONDS: f64 = 180.0;
const FINALIZE_SECONDS: f64 = 10.0;
/// The data on a volume that is not etcd's.
const OTHER_VOLUME_BYTES: u64 = 1 << 30;

pub(super) struct VeleroBackups {
    bucket: Bucket,
    etcd: EtcdClusters,
    running: Option<RunningBackup>,
    /// Faults hit the first backup only.
    faults_spent: bool,
}

struct RunningBackup {
    backup: Arc<Value>,
    archive: BackupArchive,
    uploads: Vec<Arc<Value>>,
    errors: usize,
    meets_faults: bool,
    step: BackupStep,
    due: DateTime<Utc>,
}

#[derive(Clone, Copy)]
enum BackupStep {
    Items,
    Uploads,
    Finalizing,
}

impl HostedController for VeleroBackups {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&VELERO_BACKUPS)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        while let Some(running) = self.running.take_if(|running| running.due <= cx.now) {
            self.running = self.advance(cx, running);
        }
        let mut waiting = cx.store.list_in(&VELERO_BACKUPS, OADP);
        waiting.retain(|backup| is_new(backup));
        waiting.sort_by(|a, b| {
            text(a, "/metadata/creationTimestamp").cmp(text(b, "/metadata/creationTimestamp"))
        });
        let mut position = 0;
        for backup in waiting {
            if self.running.is_none() {
                self.running = self.start(cx, name(&backup));
            } else {
                position += 1;
                let queued = json!({ "phase": "Queued", "queuePosition": position });
                report(cx, &VELERO_BACKUPS, name(&backup), &queued);
            }
        }
        self.running.as_ref().map(|running| running.due)
    }
}

impl VeleroBackups {
    pub(super) fn new(bucket: Bucket, etcd: EtcdClusters) -> Self {
        Self { bucket, etcd, running: None, faults_spent: false }
    }

    /// Runs a new Backup from start to end at once.
    pub(super) fn run_at_once(&mut self, cx: &HostedContext<'_>, name: &str) {
        let mut running = self.start(cx, name);
        while let Some(step) = running {
            running = self.advance(cx, step);
        }
    }

    fn start(&mut self, cx: &HostedContext<'_>, name: &str) -> Option<RunningBackup> {
        let backup = complete_spec(cx, name)?;
        let spec = &backup["spec"];
        let mut status = json!({
            "version": 1,
            "formatVersion": "1.1.0",
            "queuePosition": null,
            "expiration": rfc3339(cx.now + duration(text(spec, "/ttl"))),
        });
        let mut invalid = ItemFilter(spec).errors("backup");
        invalid.extend(location_error(cx, text(spec, "/storageLocation")));
        if !invalid.is_empty() {
            status["phase"] = json!("FailedValidation");
            status["validationErrors"] = json!(invalid);
            report(cx, &VELERO_BACKUPS, name, &status);
            return None;
        }
        status["phase"] = json!("InProgress");
        status["startTimestamp"] = json!(rfc3339(cx.now));
        report(cx, &VELERO_BACKUPS, name, &status);
        if self.bucket.get(name).is_some() {
            fail(cx, name, "backup already exists in object storage");
            return None;
        }
        let mut items = collect(cx, spec);
        let progress = json!({ "totalItems": items.len(), "itemsBackedUp": items.len() / 4 });
        report(cx, &VELERO_BACKUPS, name, &json!({ "progress": progress }));
        let errors = plugin::back_up(cx, spec, &mut items);
        plugin::set_paused(cx, spec, true);
        let mut running = RunningBackup {
            backup,
            archive: BackupArchive { items, ..BackupArchive::default() },
            uploads: vec![],
            errors,
            meets_faults: name != NIGHTLY && !std::mem::replace(&mut self.faults_spent, true),
            step: BackupStep::Items,
            due: cx.after(ITEMS_SECONDS),
        };
        self.snapshot_volumes(cx, &mut running);
        Some(running)
    }

    /// Takes a snapshot of each claim on a CSI volume, and starts its upload if the Backup moves
    /// data. Other claims are skipped without an error.
    fn snapshot_volumes(&self, cx: &HostedContext<'_>, running: &mut RunningBackup) {
        let spec = &running.backup["spec"];
        if spec["snapshotVolumes"] == false || spec["defaultVolumesToFsBackup"] == true {
            return;
        }
        for item in &running.archive.items {
            let claim = &item.object;
            if *item.resource != PERSISTENTVOLUMECLAIMS {
                continue;
            }
            let volume = cx
                .get(&PERSISTENTVOLUMES, "", text(claim, "/spec/volumeName"))
                .filter(|_| is_bound(claim) && claim["spec"]["storageClassName"].is_string());
            running.errors += usize::from(volume.is_none());
            if volume.is_none_or(|volume| volume["spec"]["csi"].is_null()) {
                continue;
            }
            let image = self.etcd.copy_volume(cx.site, namespace(claim), name(claim));
            let bytes = image.as_ref().map_or(OTHER_VOLUME_BYTES, VolumeImage::bytes);
            let mut place = VolumePlace::Snapshot(cx.site);
            if spec["snapshotMoveData"] == true {
                place = VolumePlace::Nowhere;
                let upload = data_upload(cx, &running.backup, claim, bytes);
                running.uploads.extend(cx.create(&DATAUPLOADS, upload));
            }
            let volume = ArchivedVolume {
                image,
                bytes,
                source: text(claim, "/metadata/uid").to_owned(),
                place,
            };
            let key = (namespace(claim).to_owned(), name(claim).to_owned());
            running.archive.volumes.insert(key, volume);
        }
    }

    /// Ends the current step; `None` once the backup has ended.
    fn advance(&self, cx: &HostedContext<'_>, mut running: RunningBackup) -> Option<RunningBackup> {
        let backup = Arc::clone(&running.backup);
        let name = name(&backup);
        let (phase, mut status) = match running.step {
            BackupStep::Items if running.meets(cx, BackupFault::Interrupted) => {
                for upload in &running.uploads {
                    end_upload(cx, upload, &json!({ "phase": "Canceled" }));
                }
                fail(cx, name, "the server restarted while the backup was InProgress");
                return None;
            }
            BackupStep::Items => running.end_items(cx),
            BackupStep::Uploads => running.end_uploads(cx),
            BackupStep::Finalizing => {
                self.persist(cx, running);
                return None;
            }
        };
        let suffix = if running.errors > 0 { "PartiallyFailed" } else { "" };
        status["phase"] = json!(format!("{phase}{suffix}"));
        status["errors"] = json!(running.errors);
        report(cx, &VELERO_BACKUPS, name, &status);
        Some(running)
    }

    fn persist(&self, cx: &HostedContext<'_>, mut running: RunningBackup) {
        let name = name(&running.backup);
        let phase = if running.errors > 0 { "PartiallyFailed" } else { "Completed" };
        let status = json!({ "phase": phase, "completionTimestamp": rfc3339(cx.now) });
        report(cx, &VELERO_BACKUPS, name, &status);
        if let Some(ended) = cx.get(&VELERO_BACKUPS, OADP, name) {
            running.archive.backup = (*ended).clone();
            let archive = Arc::new(running.archive);
            self.bucket.archives().insert(name.to_owned(), archive);
            // The other management cluster sees no change of its own.
            cx.state.wake();
        }
    }
}

impl RunningBackup {
    fn meets(&self, cx: &HostedContext<'_>, fault: BackupFault) -> bool {
        self.meets_faults && cx.state.shape.backup.has(fault)
    }

    fn end_items(&mut self, cx: &HostedContext<'_>) -> (&'static str, Value) {
        plugin::set_paused(cx, &self.backup["spec"], false);
        // Items that failed count as backed up.
        let items = self.archive.items.len() + self.errors;
        let snapshots = self.archive.volumes.len() - self.uploads.len();
        let status = json!({
            "progress": { "totalItems": items, "itemsBackedUp": items },
            "backupItemOperationsAttempted": self.uploads.len(),
            "csiVolumeSnapshotsAttempted": snapshots,
            "csiVolumeSnapshotsCompleted": snapshots,
        });
        if self.uploads.is_empty() {
            self.step = BackupStep::Finalizing;
            self.due = cx.after(FINALIZE_SECONDS);
            return ("Finalizing", status);
        }
        self.step = BackupStep::Uploads;
        self.due = cx.after(UPLOAD_SECONDS);
        ("WaitingForPluginOperations", status)
    }

    fn end_uploads(&mut self, cx: &HostedContext<'_>) -> (&'static str, Value) {
        let mut failed = 0;
        for upload in &self.uploads {
            let claim = text(upload, "/spec/sourcePVC");
            if claim == "data-etcd-1" && self.meets(cx, BackupFault::UploadFails) {
                let message = "data path backup failed: connection reset by the object store";
                end_upload(cx, upload, &json!({ "phase": "Failed", "message": message }));
                failed += 1;
                continue;
            }
            let mut status = transfer_completed(cx, upload);
            status["snapshotID"] = json!(text(upload, "/metadata/uid").replace('-', ""));
            end_upload(cx, upload, &status);
            let ns = text(upload, "/spec/sourceNamespace");
            let key = (ns.to_owned(), claim.to_owned());
            if let Some(volume) = self.archive.volumes.get_mut(&key) {
                volume.place = VolumePlace::Bucket;
            }
        }
        self.errors += failed;
        self.step = BackupStep::Finalizing;
        self.due = cx.after(FINALIZE_SECONDS);
        let status = json!({
            "backupItemOperationsCompleted": self.uploads.len() - failed,
            "backupItemOperationsFailed": failed,
        });
        ("Finalizing", status)
    }
}

/// Writes the server's defaults into the Backup.
fn complete_spec(cx: &HostedContext<'_>, backup: &str) -> Option<Arc<Value>> {
    let locations = cx.store.list_in(&BACKUPSTORAGELOCATIONS, OADP);
    let default = locations.iter().find(|one| one["spec"]["default"] == true);
    let defaults = json!({
        "storageLocation": default.map_or("default", |location| name(location)),
        "ttl": "720h0m0s",
        "csiSnapshotTimeout": "10m0s",
        "itemOperationTimeout": "4h0m0s",
        "defaultVolumesToFsBackup": false,
        "snapshotMoveData": false,
    });
    let snapshots = [
        "volumesnapshots.snapshot.storage.k8s.io",
        "volumesnapshotcontents.snapshot.storage.k8s.io",
    ];
    cx.modify(&VELERO_BACKUPS, OADP, backup, |backup| {
        default_to(&mut backup["spec"], &defaults);
        extend(&mut backup["spec"]["excludedResources"], &snapshots);
        backup["metadata"]["labels"]["velero.io/storage-location"] =
            backup["spec"]["storageLocation"].clone();
    })
}

/// The selected objects, their namespaces, and the claims that the selected pods use.
fn collect(cx: &HostedContext<'_>, spec: &Value) -> Vec<ArchivedItem> {
    let filter = ItemFilter(spec);
    let eligible = |object: &Value| {
        label(object, EXCLUDE) != Some("true") && object["metadata"]["deletionTimestamp"].is_null()
    };
    let mut items = vec![];
    let mut add = |resource, object| items.push(ArchivedItem { resource, object });
    for ns in cx.store.list(&NAMESPACES) {
        if !filter.namespace(name(&ns)) || !eligible(&ns) {
            continue;
        }
        let mut pods = cx.store.list_in(&PODS, name(&ns));
        pods.retain(|pod| filter.resource(&PODS) && filter.labels(pod) && eligible(pod));
        let is_mounted = |claim: &Value| pods.iter().any(|pod| mounts(pod, name(claim)));
        for r in cx.store.resources() {
            if !r.namespaced || !filter.resource(r) {
                continue;
            }
            for object in cx.store.list_in(r, name(&ns)) {
                let related = *r == PERSISTENTVOLUMECLAIMS && is_mounted(&object);
                if eligible(&object) && (related || filter.labels(&object)) {
                    add(r, object);
                }
            }
        }
        add(&NAMESPACES, ns);
    }
    items
}

fn data_upload(cx: &HostedContext<'_>, backup: &Value, claim: &Value, bytes: u64) -> Value {
    let mut metadata = transfer_metadata(backup);
    metadata["labels"]["velero.io/pvc-uid"] = claim["metadata"]["uid"].clone();
    json!({
        "metadata": metadata,
        "spec": {
            "snapshotType": "CSI",
            "csiSnapshot": {
                "volumeSnapshot": format!("velero-{}", name(claim)),
                "storageClass": text(claim, "/spec/storageClassName"),
            },
            "sourcePVC": name(claim),
            "sourceNamespace": namespace(claim),
            "backupStorageLocation": backup["spec"]["storageLocation"],
            "operationTimeout": backup["spec"]["csiSnapshotTimeout"],
        },
        "status": transfer_started(cx, bytes),
    })
}

fn end_upload(cx: &HostedContext<'_>, upload: &Value, status: &Value) {
    let mut status = status.clone();
    status["completionTimestamp"] = json!(rfc3339(cx.now));
    report(cx, &DATAUPLOADS, name(upload), &status);
}

fn fail(cx: &HostedContext<'_>, name: &str, reason: &str) {
    let status = json!({
        "phase": "Failed",
        "failureReason": reason,
        "completionTimestamp": rfc3339(cx.now),
    });
    report(cx, &VELERO_BACKUPS, name, &status);
}
