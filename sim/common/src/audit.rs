//! Audit log of client requests: writes in full, reads as counts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;

/// One write request that reached the API server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// Virtual time of the request.
    pub at: DateTime<Utc>,
    /// User and user agent.
    pub who: String,
    /// For example `patch`.
    pub verb: String,
    /// Path and query, with the prefix of a hosted or second management cluster.
    pub path: String,
    /// The request's body; null when it had none.
    pub body: Value,
    /// The HTTP status the server returned, even if the response was lost.
    pub code: u16,
}

/// The key that reads are counted by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReadKey {
    /// `get`, `list` or `watch`.
    pub verb: String,
    /// `plural[.group][/subresource]`, or the path of a non-resource URL.
    pub resource: String,
    /// True for a list without a limit.
    pub unpaged: bool,
}

/// The RBAC attributes of a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditedAccess {
    /// `get`, `patch`.
    pub verb: String,
    /// `plural[.group][/subresource]`.
    pub resource: String,
    /// None for the whole cluster.
    pub namespace: Option<String>,
    /// The name in the path; none for lists and new objects.
    pub name: Option<String>,
}

/// A pod that a client deleted, as it was just before.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct DeletedPod {
    pub at: DateTime<Utc>,
    pub created: DateTime<Utc>,
    pub namespace: String,
    pub name: String,
    pub node: String,
    /// Whether a PDB would have refused its eviction.
    pub is_protected: bool,
    /// Whether another pod of its PDB was terminating.
    pub has_leaving_peer: bool,
    pub is_ready: bool,
    /// Whether one of its PDBs had fewer healthy pods than it expected.
    pub has_short_budget: bool,
    /// How long it may take to stop.
    pub grace: TimeDelta,
}

/// The log of client requests, shared between clones.
#[derive(Clone, Debug, Default)]
pub struct Audit(Arc<Mutex<AuditState>>);

#[derive(Debug, Default)]
struct AuditState {
    records: Vec<AuditRecord>,
    dry_runs: Vec<AuditRecord>,
    deleted_pods: Vec<DeletedPod>,
    reads: BTreeMap<ReadKey, u64>,
    /// By the path prefix of the API.
    accesses: BTreeMap<String, BTreeSet<AuditedAccess>>,
    read: watch::Sender<u64>,
    written: watch::Sender<u64>,
    file: Option<File>,
    open_watches: usize,
    most_watches: usize,
}

impl Audit {
    /// All writes so far, oldest first.
    pub fn records(&self) -> Vec<AuditRecord> {
        self.0.lock().records.clone()
    }

    /// All dry runs so far, oldest first. They count as neither writes nor accesses.
    pub fn dry_runs(&self) -> Vec<AuditRecord> {
        self.0.lock().dry_runs.clone()
    }

    /// Oldest first, without evictions.
    pub fn deleted_pods(&self) -> Vec<DeletedPod> {
        self.0.lock().deleted_pods.clone()
    }

    pub(crate) fn deleted(&self, pod: DeletedPod) {
        self.0.lock().deleted_pods.push(pod);
    }

    pub(crate) fn sent(&self, record: AuditRecord, is_dry_run: bool) {
        if is_dry_run {
            self.0.lock().dry_runs.push(record);
        } else {
            self.wrote(record);
        }
    }

    /// Every access that required a permission.
    pub fn accesses(&self) -> BTreeSet<AuditedAccess> {
        self.accesses_under("")
    }

    /// The same for the API under a path prefix, such as `/hosted/clusters/shop`.
    pub fn accesses_under(&self, prefix: &str) -> BTreeSet<AuditedAccess> {
        self.0.lock().accesses.get(prefix).cloned().unwrap_or_default()
    }

    pub(crate) fn accessed(&self, prefix: &str, access: AuditedAccess) {
        self.0.lock().accesses.entry(prefix.to_owned()).or_default().insert(access);
    }

    /// Read counts by key.
    pub fn reads(&self) -> BTreeMap<ReadKey, u64> {
        self.0.lock().reads.clone()
    }

    /// How often `resource` was read by `verb`, paged or not.
    pub fn read_count(&self, verb: &str, resource: &str) -> u64 {
        self.0
            .lock()
            .reads
            .iter()
            .filter(|(k, _)| k.verb == verb && k.resource == resource)
            .map(|(_, n)| n)
            .sum()
    }

    /// Subscribes to the total read count.
    pub fn reading(&self) -> watch::Receiver<u64> {
        self.0.lock().read.subscribe()
    }

    /// Subscribes to the total write count.
    pub fn writing(&self) -> watch::Receiver<u64> {
        self.0.lock().written.subscribe()
    }

    /// Waits for a write that `is_wanted`, also if others follow it before this task runs again.
    pub async fn next_write(&self, is_wanted: impl Fn(&AuditRecord) -> bool) {
        let mut writing = self.writing();
        let mut seen = self.0.lock().records.len();
        while writing.changed().await.is_ok() {
            let new = self.0.lock().records[seen..].to_vec();
            if new.iter().any(&is_wanted) {
                return;
            }
            seen += new.len();
        }
    }

    /// Watches that are open now.
    pub fn open_watches(&self) -> usize {
        self.0.lock().open_watches
    }

    /// Peak number of concurrent watches.
    pub fn most_watches(&self) -> usize {
        self.0.lock().most_watches
    }

    /// Also appends future records to a file, as JSON lines.
    pub fn append_to(&self, path: &Path) -> io::Result<()> {
        let file = OpenOptions::new().create(true).append(true).mode(0o600).open(path)?;
        self.0.lock().file = Some(file);
        Ok(())
    }

    pub(crate) fn wrote(&self, record: AuditRecord) {
        let mut inner = self.0.lock();
        if let Some(file) = &mut inner.file {
            let written =
                serde_json::to_vec(&record).map_err(io::Error::other).and_then(|mut line| {
                    line.push(b'\n');
                    file.write_all(&line)
                });
            if let Err(error) = written {
                tracing::error!(%error, "failed to append to the audit log; its file is incomplete from here on");
                inner.file = None;
            }
        }
        inner.records.push(record);
        let written = inner.written.clone();
        drop(inner);
        written.send_modify(|count| *count += 1);
    }

    pub(crate) fn read(&self, key: ReadKey) {
        let mut inner = self.0.lock();
        *inner.reads.entry(key).or_default() += 1;
        let read = inner.read.clone();
        // Release the lock first: a woken task may read the counts.
        drop(inner);
        read.send_modify(|count| *count += 1);
    }

    /// Counts a watch as open until the guard is dropped.
    pub(crate) fn watching(&self) -> WatchGuard {
        let mut inner = self.0.lock();
        inner.open_watches += 1;
        inner.most_watches = inner.most_watches.max(inner.open_watches);
        drop(inner);
        WatchGuard(self.clone())
    }
}

#[derive(Debug)]
pub(crate) struct WatchGuard(Audit);

impl Drop for WatchGuard {
    fn drop(&mut self) {
        self.0.0.lock().open_watches -= 1;
    }
}
