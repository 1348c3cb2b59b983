//! Keeps a management cluster's Backups in step with the bucket, and deletes the expired ones.

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim_common::store::resources::{
    BACKUPSTORAGELOCATIONS, DATADOWNLOADS, DATAUPLOADS, VELERO_BACKUPS, VELERO_RESTORES,
};
use windlass_sim_common::world::json::{name, text, time};

use super::bucket::Bucket;
use super::oadp::{BACKUP_NAME, OADP, RESTORE_NAME, delete_transfers, location_error};
use crate::context::{HostedChanges, HostedContext, HostedController};

const SYNC_SECONDS: f64 = 60.0;
/// Velero looks for expired backups once an hour.
const EXPIRY_DELAY: TimeDelta = TimeDelta::minutes(30);

pub(super) struct BucketSync {
    bucket: Bucket,
    sync_at: Option<DateTime<Utc>>,
}

impl BucketSync {
    pub(super) fn new(bucket: Bucket) -> Self {
        Self { bucket, sync_at: None }
    }

    /// Creates the Backups that only the bucket has. Their DataUploads don't come along.
    fn sync(&mut self, cx: &HostedContext<'_>) {
        let archives = self.bucket.archives().clone();
        let missing: Vec<_> = archives
            .iter()
            .filter(|(name, _)| cx.get(&VELERO_BACKUPS, OADP, name).is_none())
            .collect();
        if missing.is_empty() || location_error(cx, "default").is_some() {
            self.sync_at = None;
            return;
        }
        if *self.sync_at.get_or_insert(cx.after(SYNC_SECONDS)) <= cx.now {
            self.sync_at = None;
            for (_, archive) in missing {
                cx.create(&VELERO_BACKUPS, archive.backup.clone());
            }
        }
    }

    fn expire(&self, cx: &HostedContext<'_>, backup: &str) {
        self.bucket.archives().remove(backup);
        delete_transfers(cx, &DATAUPLOADS, BACKUP_NAME, backup);
        for restore in cx.store.list_in(&VELERO_RESTORES, OADP) {
            if text(&restore, "/spec/backupName") == backup {
                delete_transfers(cx, &DATADOWNLOADS, RESTORE_NAME, name(&restore));
                cx.delete(&VELERO_RESTORES, OADP, name(&restore));
            }
        }
        cx.delete(&VELERO_BACKUPS, OADP, backup);
    }
}

impl HostedController for BucketSync {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&VELERO_BACKUPS) || changes.of(&BACKUPSTORAGELOCATIONS)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        self.sync(cx);
        let mut due: Vec<_> = self.sync_at.into_iter().collect();
        for backup in cx.store.list_in(&VELERO_BACKUPS, OADP) {
            match time(&backup, "/status/expiration").map(|at| at + EXPIRY_DELAY) {
                Some(at) if at <= cx.now => self.expire(cx, name(&backup)),
                later => due.extend(later),
            }
        }
        due.into_iter().min()
    }
}
