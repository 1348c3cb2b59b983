//! The object store that both management clusters write their backups to.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;
use windlass_sim_common::store::ResourceType;

use crate::etcd::VolumeImage;

/// One object of a backup.
#[derive(Clone, Debug)]
pub(super) struct ArchivedItem {
    pub(super) resource: &'static ResourceType,
    pub(super) object: Arc<Value>,
}

/// The data of one claim.
#[derive(Clone, Debug)]
pub(super) struct ArchivedVolume {
    /// `None` for a claim that is not etcd's, whose data is not simulated.
    pub(super) image: Option<VolumeImage>,
    pub(super) bytes: u64,
    /// The uid of the claim that it was copied from.
    pub(super) source: String,
    pub(super) place: VolumePlace,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VolumePlace {
    /// The data mover has copied it to the bucket.
    Bucket,
    /// A CSI snapshot in the storage of this management cluster.
    Snapshot(usize),
    /// Its upload failed.
    Nowhere,
}

#[derive(Clone, Debug, Default)]
pub(super) struct BackupArchive {
    /// The Backup as it ended.
    pub(super) backup: Value,
    pub(super) items: Vec<ArchivedItem>,
    /// By namespace and name of the claim.
    pub(super) volumes: BTreeMap<(String, String), ArchivedVolume>,
}

/// Archives by the name of their Backup; clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Bucket(Arc<Mutex<BTreeMap<String, Arc<BackupArchive>>>>);

impl Bucket {
    pub(super) fn archives(&self) -> MutexGuard<'_, BTreeMap<String, Arc<BackupArchive>>> {
        self.0.lock()
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<BackupArchive>> {
        self.archives().get(name).cloned()
    }
}
