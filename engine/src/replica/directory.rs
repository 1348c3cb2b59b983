//! A replica in a directory: a network share, USB drive or other disk. All I/O runs off the event
//! loop, because a share may hang.

use std::fs::{self, DirBuilder};
use std::io::Write as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::{ReplicaContents, ReplicaError, ReplicaTarget};
use crate::event::{NewEvent, Record};
use crate::journal::private;
use crate::journal::{
    FileKind, FileSystem, JournalError, Log, Media, Scanner, WorkerLock, replace_file_with,
};
use crate::time::Clock;

/// As in a journal.
const SEGMENT_BYTES: u64 = 64 << 20;

/// The replica's metadata file.
pub(super) const MANIFEST: &str = "mirror.json";

/// A replica in a directory, with one subdirectory per journal id.
pub struct Directory {
    root: PathBuf,
    journal: String,
    media: Arc<dyn Media>,
    clock: Arc<dyn Clock>,
    open: Option<OpenDirectory>,
}

/// A replica's metadata.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct DirectoryManifest {
    /// The journal's id.
    pub(super) journal: String,
    /// Whether every intent was replicated before its external change.
    pub(super) required: bool,
}

struct OpenDirectory {
    log: Log,
    // Keeps two processes with copies of one journal from both writing here.
    _lock: WorkerLock,
}

impl Directory {
    /// A journal's replica in an existing directory.
    pub fn new(root: &Path, journal: &str, clock: Arc<dyn Clock>) -> Self {
        Self {
            root: root.to_owned(),
            journal: journal.to_owned(),
            media: Arc::new(FileSystem),
            clock,
            open: None,
        }
    }

    /// Replaces the file system for log writes, for tests.
    #[must_use]
    pub fn on(mut self, media: Arc<dyn Media>) -> Self {
        self.media = media;
        self
    }
}

impl ReplicaTarget for Directory {
    fn name(&self) -> String {
        self.root.display().to_string()
    }

    fn open(&mut self, required: bool) -> BoxFuture<'_, Result<ReplicaContents, ReplicaError>> {
        // Release the lock before reacquiring it.
        self.open = None;
        let root = self.root.clone();
        let journal = self.journal.clone();
        let media = self.media.clone();
        let clock = self.clock.clone();
        async move {
            let opened = tokio::task::spawn_blocking(move || {
                open(&root, journal, required, &media, clock.as_ref())
            });
            let (open, held) = opened.await.map_err(ReplicaError::trouble)??;
            self.open = Some(open);
            Ok(held)
        }
        .boxed()
    }

    fn vouch(&mut self) -> BoxFuture<'_, Result<(), ReplicaError>> {
        let manifest = DirectoryManifest { journal: self.journal.clone(), required: true };
        let dir = self.root.join(&self.journal);
        let media = self.media.clone();
        async move {
            tokio::task::spawn_blocking(move || write_manifest(&dir, &manifest, media.as_ref()))
                .await
                .map_err(ReplicaError::trouble)?
        }
        .boxed()
    }

    fn put(&mut self, records: Vec<Record>) -> BoxFuture<'_, Result<(), ReplicaError>> {
        // After any error, reopen and reread rather than guess what is on disk.
        let open = self.open.take();
        async move {
            let mut open = open.ok_or_else(|| ReplicaError::trouble("it is not open"))?;
            let written = tokio::task::spawn_blocking(move || open.append(records).map(|()| open));
            self.open = Some(
                written
                    .await
                    .map_err(ReplicaError::trouble)?
                    .map_err(|error| replica_error(&error))?,
            );
            Ok(())
        }
        .boxed()
    }
}

impl OpenDirectory {
    fn append(&mut self, records: Vec<Record>) -> Result<(), JournalError> {
        let event = |Record { run, seq, at, event, .. }| NewEvent { run, seq, at, event };
        let events: Vec<NewEvent> = records.into_iter().map(event).collect();
        self.log.append(&events).map(drop)
    }
}

fn open(
    root: &Path,
    journal: String,
    required: bool,
    media: &Arc<dyn Media>,
    clock: &dyn Clock,
) -> Result<(OpenDirectory, ReplicaContents), ReplicaError> {
    if !root.is_dir() {
        return Err(ReplicaError::trouble("there is no such directory"));
    }
    let dir = root.join(&journal);
    let log_dir = dir.join("log");
    make(&dir, &log_dir, root, media.as_ref())?;
    let lock = WorkerLock::take(&dir, clock.now()).map_err(|error| replica_error(&error))?;
    let mut opened = Log::open(log_dir.clone(), Arc::clone(media), SEGMENT_BYTES)
        .map_err(|error| replica_error(&error))?;
    // A replica's log only ever has one writer, so it needs no distinct incarnations.
    opened.log.set_incarnation(1);
    let held = read(log_dir, &opened.log)?;
    let vouches = read_manifest(&dir.join(MANIFEST)).is_some_and(|manifest| manifest.required);
    write_manifest(
        &dir,
        &DirectoryManifest { journal, required: required && vouches },
        media.as_ref(),
    )?;
    Ok((OpenDirectory { log: opened.log, _lock: lock }, held))
}

/// Reads the whole replica and verifies its hash chain.
fn read(log_dir: PathBuf, log: &Log) -> Result<ReplicaContents, ReplicaError> {
    let mut scan = Scanner::new(log_dir, crate::journal::Position::START)
        .checking_chain()
        .until(log.durable().end);
    let mut held = ReplicaContents::default();
    while scan.advance().map_err(|error| replica_error(&error))? {
        if let Some(record) = scan.record().map_err(|error| replica_error(&error))? {
            held.absorb(&record).map_err(|detail| replica_error(&scan.damage_here(detail)))?;
        }
    }
    Ok(held)
}

fn make(dir: &Path, log_dir: &Path, root: &Path, media: &dyn Media) -> Result<(), ReplicaError> {
    let failed = |error: std::io::Error| {
        ReplicaError::trouble(format!("creating {}: {error}", dir.display()))
    };
    private::refuse_link(dir).and_then(|()| private::refuse_link(log_dir)).map_err(failed)?;
    if log_dir.is_dir() {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(log_dir).map_err(failed)?;
    media.sync_dir(dir).and_then(|()| media.sync_dir(root)).map_err(failed)
}

/// Writes the replica's metadata durably, if it changed.
fn write_manifest(
    dir: &Path,
    manifest: &DirectoryManifest,
    media: &dyn Media,
) -> Result<(), ReplicaError> {
    let path = dir.join(MANIFEST);
    if read_manifest(&path).is_some_and(|known| known == *manifest) {
        return Ok(());
    }
    let failed = |error: std::io::Error| {
        ReplicaError::trouble(format!("writing {}: {error}", path.display()))
    };
    let text = serde_json::to_vec(manifest).map_err(ReplicaError::trouble)?;
    replace_file_with(
        &path,
        FileKind::Private,
        |file| file.write_all(&text),
        |dir| media.sync_dir(dir),
    )
    .map_err(failed)
}

pub(super) fn read_manifest(path: &Path) -> Option<DirectoryManifest> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Damage needs an operator; other file system errors may be transient.
fn replica_error(error: &JournalError) -> ReplicaError {
    match error {
        JournalError::Corrupt { .. }
        | JournalError::NewerFormat { .. }
        | JournalError::NewerRecord { .. }
        | JournalError::UnknownEvent { .. } => {
            ReplicaError::refused(format!("it can't be used: {error}"))
        }
        JournalError::NoSpace { .. } => ReplicaError::trouble("no space left"),
        JournalError::Locked { owner } => {
            ReplicaError::trouble(format!("another windlass is writing to it: {owner}"))
        }
        JournalError::Conflict { .. }
        | JournalError::TooLarge { .. }
        | JournalError::SyncFailed { .. }
        | JournalError::Missing { .. }
        | JournalError::BadIdentity { .. }
        | JournalError::Io { .. } => ReplicaError::trouble(error),
    }
}
