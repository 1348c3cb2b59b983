//! Velero's restore controller and the data mover's downloads. One restore runs at a time.

use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::{minutes, rfc3339};
use windlass_sim_common::store::resources::{
    DATADOWNLOADS, PERSISTENTVOLUMECLAIMS, VELERO_BACKUPS, VELERO_RESTORES,
};
use windlass_sim_common::world::json::{name, text, time};

use super::bucket::{BackupArchive, Bucket};
use super::filter::{ItemFilter, extend, strings};
use super::items::{ItemRestorer, RestoreTally};
use super::modifiers::RestoreModifiers;
use super::oadp::{OADP, default_to, is_new, location_error, report, transfer_completed};
use super::records::RecoveryRecords;
use crate::context::{HostedChanges, HostedContext, HostedController};
use crate::etcd::EtcdClusters;
use crate::storage;

const ITEMS_SECONDS: f64 = 30.0;
const DOWNLOAD_SECONDS: f64 = 120.0;
const FINALIZE_SECONDS: f64 = 10.0;
/// How long a download waits for a consumer of its claim.
const PREPARE_MINUTES: f64 = 30.0;
const NEVER_RESTORED: [&str; 9] = [
    "nodes",
    "events",
    "events.events.k8s.io",
    "backups.velero.io",
    "restores.velero.io",
    "resticrepositories.velero.io",
    "csinodes.storage.k8s.io",
    "volumeattachments.storage.k8s.io",
    "backuprepositories.velero.io",
];

pub(super) struct VeleroRestores {
    bucket: Bucket,
    etcd: EtcdClusters,
    records: RecoveryRecords,
    running: Option<RunningRestore>,
}

struct RunningRestore {
    restore: Arc<Value>,
    archive: Arc<BackupArchive>,
    modifiers: RestoreModifiers,
    tally: RestoreTally,
    step: RestoreStep,
    due: DateTime<Utc>,
}

#[derive(Clone, Copy)]
enum RestoreStep {
    Items,
    Downloads,
    Finalizing,
}

impl HostedController for VeleroRestores {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&VELERO_RESTORES)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        while let Some(running) = self.running.take_if(|running| running.due <= cx.now) {
            self.running = self.advance(cx, running);
        }
        for restore in cx.store.list_in(&VELERO_RESTORES, OADP) {
            if self.running.is_none() && is_new(&restore) {
                self.running = self.start(cx, name(&restore));
            }
        }
        self.running.as_ref().map(|running| running.due)
    }
}

impl VeleroRestores {
    pub(super) fn new(bucket: Bucket, etcd: EtcdClusters, records: RecoveryRecords) -> Self {
        Self { bucket, etcd, records, running: None }
    }

    fn start(&self, cx: &HostedContext<'_>, name: &str) -> Option<RunningRestore> {
        let restore = cx.modify(&VELERO_RESTORES, OADP, name, |restore| {
            let spec = &mut restore["spec"];
            default_to(spec, &json!({ "itemOperationTimeout": "4h0m0s" }));
            extend(&mut spec["excludedResources"], &NEVER_RESTORED);
        })?;
        let mut invalid = validate(cx, &restore["spec"]);
        let modifiers = RestoreModifiers::of(cx, &restore["spec"]);
        invalid.extend(modifiers.as_ref().err().cloned());
        let archive = self.bucket.get(text(&restore, "/spec/backupName"));
        let now = rfc3339(cx.now);
        let status = if !invalid.is_empty() {
            json!({ "phase": "FailedValidation", "validationErrors": invalid })
        } else if archive.is_none() {
            json!({
                "phase": "Failed",
                "failureReason": "error downloading backup: the bucket does not have it",
                "startTimestamp": now,
                "completionTimestamp": now,
            })
        } else {
            json!({ "phase": "InProgress", "startTimestamp": now })
        };
        report(cx, &VELERO_RESTORES, name, &status);
        Some(RunningRestore {
            restore,
            archive: archive.filter(|_| invalid.is_empty())?,
            modifiers: modifiers.ok()?,
            tally: RestoreTally::default(),
            step: RestoreStep::Items,
            due: cx.after(ITEMS_SECONDS),
        })
    }

    /// Ends the current step; `None` once the restore has ended.
    fn advance(
        &self,
        cx: &HostedContext<'_>,
        mut running: RunningRestore,
    ) -> Option<RunningRestore> {
        let mut status = match running.step {
            RestoreStep::Items => self.restore_items(cx, &mut running),
            RestoreStep::Downloads => end_downloads(cx, &mut running),
            RestoreStep::Finalizing => {
                let phase = if running.tally.errors > 0 { "PartiallyFailed" } else { "Completed" };
                let status = json!({ "phase": phase, "completionTimestamp": rfc3339(cx.now) });
                report(cx, &VELERO_RESTORES, name(&running.restore), &status);
                return None;
            }
        };
        let (step, phase, seconds) = if running.tally.downloads.is_empty() {
            (RestoreStep::Finalizing, "Finalizing", FINALIZE_SECONDS)
        } else {
            let phase = "WaitingForPluginOperations";
            (RestoreStep::Downloads, phase, DOWNLOAD_SECONDS)
        };
        status["phase"] = match running.tally.errors {
            0 => json!(phase),
            _ => json!(format!("{phase}PartiallyFailed")),
        };
        status["errors"] = json!(running.tally.errors);
        report(cx, &VELERO_RESTORES, name(&running.restore), &status);
        running.step = step;
        running.due = cx.after(seconds);
        Some(running)
    }

    fn restore_items(&self, cx: &HostedContext<'_>, running: &mut RunningRestore) -> Value {
        let restorer = ItemRestorer {
            cx,
            restore: &running.restore,
            archive: &running.archive,
            modifiers: &running.modifiers,
            etcd: &self.etcd,
            records: &self.records,
        };
        running.tally = restorer.restore_all();
        let tally = &running.tally;
        json!({
            "progress": { "totalItems": tally.items, "itemsRestored": tally.items },
            "warnings": tally.warnings,
            "restoreItemOperationsAttempted": tally.downloads.len(),
        })
    }
}

/// Completes the downloads whose claims have a volume, and fails those that waited too long.
fn end_downloads(cx: &HostedContext<'_>, running: &mut RunningRestore) -> Value {
    let tally = &mut running.tally;
    for download in std::mem::take(&mut tally.downloads) {
        let object = &download.object;
        let target = &object["spec"]["targetVolume"];
        let ns = text(target, "/namespace");
        let claim = text(target, "/pvc");
        let began = time(object, "/metadata/creationTimestamp").unwrap_or(cx.now);
        let bound =
            cx.get(&PERSISTENTVOLUMECLAIMS, ns, claim).filter(|claim| storage::is_bound(claim));
        let status = if let Some(claim) = bound {
            storage::note_copy(cx, &claim, &download.source);
            tally.completed_downloads += 1;
            transfer_completed(cx, object)
        } else if cx.now >= began + minutes(PREPARE_MINUTES) {
            tally.failed_downloads += 1;
            tally.errors += 1;
            let message = format!(
                "error to expose snapshot: error to wait target PVC consumed, {ns}/{claim}: \
                 error to wait for PVC: context deadline exceeded"
            );
            json!({ "phase": "Failed", "message": message, "completionTimestamp": rfc3339(cx.now) })
        } else {
            tally.downloads.push(download);
            continue;
        };
        report(cx, &DATADOWNLOADS, name(object), &status);
    }
    json!({
        "restoreItemOperationsCompleted": tally.completed_downloads,
        "restoreItemOperationsFailed": tally.failed_downloads,
    })
}

fn validate(cx: &HostedContext<'_>, spec: &Value) -> Vec<String> {
    let mut errors = ItemFilter(spec).errors("restore");
    for resource in strings(&spec["includedResources"]) {
        if NEVER_RESTORED.contains(&resource) {
            errors.push(format!("{resource} can't be restored"));
        }
    }
    let policy = text(spec, "/existingResourcePolicy");
    if !matches!(policy, "" | "none" | "update") {
        errors.push(format!("Invalid ExistingResourcePolicy: {policy}"));
    }
    let name = text(spec, "/backupName");
    match cx.get(&VELERO_BACKUPS, OADP, name) {
        Some(backup) => errors.extend(location_error(cx, text(&backup, "/spec/storageLocation"))),
        None => {
            errors.push(format!("Error retrieving backup: backups.velero.io {name:?} not found"));
        }
    }
    errors
}
