//! The journal: an append-only log as the source of truth, and a sled store derived from it.
//! Format: docs/dev/journal.md.

#[cfg(feature = "embed")]
mod coded;
pub(crate) mod commits;
mod disk;
mod expiry;
mod frame;
mod generation;
mod heads;
mod identity;
mod lock;
mod log;
mod media;
mod memory;
mod newer;
pub mod private;
mod reader;
mod repair;
mod replace;
mod salvage;
mod scan;
mod segment;
mod size;
mod store;
mod tail;
mod upcast;
mod verify;

#[cfg(feature = "embed")]
pub use coded::{Codec, CodedJournal, Encryption};
pub use disk::{DiskJournal, JournalOptions, ReplaySource};
pub use frame::MAX_PAYLOAD_BYTES;
pub(crate) use frame::{DecodeFailure, FrameHeader, RecordHash, event as decode_event};
pub use identity::JournalId;
pub use media::{FileSystem, Media, MediaFile};
pub use memory::MemoryJournal;
pub use newer::refuse_newer;
pub use reader::{JournalReader, ReadableRuns, Records};
pub use repair::{Examined, Loss, Repair, Repaired, RunLoss, examine};
pub(crate) use replace::replace_file_with;
pub use replace::{FileKind, replace_file};
pub use segment::Position;
pub use tail::LogTail;
pub use verify::{Damage, VerifyReport, verify};

#[cfg(feature = "embed")]
pub(crate) use coded::is_encoded;
pub(crate) use lock::WorkerLock;
pub(crate) use log::{Durable, Log};
pub(crate) use scan::Scanner;

use std::path::{Path, PathBuf};

use crate::event::{NewEvent, Record};
use crate::ids::RunId;
use crate::time::Timestamp;

/// The version of the journal's layout on disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct JournalFormat(pub u32);

impl JournalFormat {
    /// The format this build writes, and the newest it reads.
    pub const CURRENT: Self = Self(1);
}

/// A durable history of runs, with a single writer. Anything `append` accepted survives a power
/// cut.
pub trait Journal: Send {
    /// Makes the events durable, in order, with one commit and one sync.
    ///
    /// Each event's `seq` must be the next in its run; otherwise this writes nothing and returns
    /// [`JournalError::Conflict`]. After [`JournalError::SyncFailed`] all further appends fail.
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError>;

    /// The runs, oldest first.
    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError>;

    /// Passes a run's records to `each`, in order, until it breaks. An unknown run has none.
    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> std::ops::ControlFlow<()>,
    ) -> Result<(), JournalError>;

    /// Adds to the bounded operational stream: not synced, never replayed, safe to lose.
    fn note(&mut self, note: OperationalNote);

    /// The operational stream of a run, oldest first.
    fn notes(&mut self, run: RunId) -> Vec<OperationalNote>;

    /// How often this journal was opened for writing, from 1. Identifies a worker start.
    fn incarnation(&self) -> u64;

    /// The repairs made on opening, for the operator.
    ///
    /// The store opens on first use or when the log grows. This call waits for it, so make it once
    /// the runs are in progress.
    fn recovery(&self) -> &[RecoveryNote];

    /// How many bytes an event takes as this journal stores it; more than [`MAX_PAYLOAD_BYTES`] are
    /// refused.
    fn stored_bytes(&self, event: &crate::Event) -> usize {
        size::payload_bytes(event)
    }

    /// Deletes the runs that ended before a time, except those with temporary changes that were
    /// never reverted.
    ///
    /// [`DiskJournal`] rewrites its log for this, and refuses while a mirror or a [`LogTail`]
    /// follows it. After an error the other runs are whole, and unless it is
    /// [`JournalError::SyncFailed`] the journal can be appended to.
    ///
    /// ```
    /// use windlass_engine::journal::{Journal, MemoryJournal, Pruned};
    /// use windlass_engine::{Event, Json, NewEvent, RunId, Timestamp};
    ///
    /// let mut journal = MemoryJournal::new();
    /// let (run, event) = (RunId::from_bytes([1; 16]), Event::RunCompleted { output: Json::null() });
    /// journal.append(&[NewEvent { run, seq: 1, at: Timestamp::from_micros(5), event }])?;
    /// assert_eq!(journal.prune(Timestamp::from_micros(6))?, Pruned { runs: 1, events: 1 });
    /// # Ok::<(), windlass_engine::journal::JournalError>(())
    /// ```
    fn prune(&mut self, ended_before: Timestamp) -> Result<Pruned, JournalError> {
        let _ = ended_before;
        Err(JournalError::io(
            "pruning",
            Path::new("this journal"),
            std::io::ErrorKind::Unsupported.into(),
        ))
    }

    /// Flushes derived data and releases the lock. Dropping does the same, but can't report errors.
    fn close(self: Box<Self>) -> Result<(), JournalError>;
}

/// What [`Journal::prune`] deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Pruned {
    /// The number of runs deleted.
    pub runs: u64,
    /// The number of events deleted.
    pub events: u64,
}

/// A run's latest position, without its history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunHead {
    /// The run's id.
    pub run: RunId,
    /// The position of its last event.
    pub last_seq: u64,
    /// Whether its last event ended it.
    pub ended: bool,
}

/// Something that happened during an attempt and is not needed for replay.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub struct OperationalNote {
    /// The run it belongs to.
    pub run: RunId,
    /// When the note was made.
    pub at: Timestamp,
    /// The command it belongs to, if any.
    pub command: Option<crate::ids::CommandId>,
    /// The note's message.
    pub text: String,
}

/// A repair made while opening a journal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RecoveryNote {
    /// An unacknowledged record at the end of the log was truncated.
    TailCut {
        /// The segment file.
        segment: PathBuf,
        /// How many bytes were cut.
        bytes: u64,
        /// The last good record.
        last_good: u64,
    },
    /// The store did not match the log and was rebuilt from it.
    StoreRebuilt {
        /// Why: missing, behind, ahead, damaged.
        reason: String,
        /// How many records were read.
        records: u64,
        /// Where the old one was moved, if there was one.
        moved_to: Option<PathBuf>,
    },
    /// The store can't be used, nor rebuilt; runs are read from the log.
    StoreLost {
        /// Why the store is unusable.
        reason: String,
    },
    /// The store was behind the log and caught up.
    StoreCaughtUp {
        /// The number of records applied.
        records: u64,
    },
}

/// Why a journal operation failed.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The sequence number is taken: two writers, or a bug.
    #[error("run {run:#}: event {expected} can't be written, the next free number is {found}")]
    Conflict {
        /// The event's run.
        run: RunId,
        /// The event's sequence number.
        expected: u64,
        /// The run's next free sequence number.
        found: u64,
    },
    /// The log is damaged before its tail. Everything before the record is readable.
    #[error("the journal is damaged at record {record} ({segment}, byte {offset}): {detail}")]
    Corrupt {
        /// The first damaged record, counted from 1.
        record: u64,
        /// The segment file's name.
        segment: String,
        /// The record's byte offset in the file.
        offset: u64,
        /// A description of the damage.
        detail: String,
    },
    /// A newer windlass wrote this journal.
    #[error("the journal has format {found}; this windlass supports formats up to {known}")]
    NewerFormat {
        /// The journal's format.
        found: u32,
        /// The newest format this build reads.
        known: u32,
    },
    /// A record of a kind that this build does not know; nothing is damaged.
    #[error(
        "record {record} has {detail}, which this windlass does not know; a newer version wrote it"
    )]
    NewerRecord {
        /// The record's number.
        record: u64,
        /// The unsupported feature.
        detail: String,
    },
    /// An event that this build does not know; nothing is damaged.
    #[error(
        "record {record} is an event {name:?}, which this windlass does not know; a newer version \
         wrote it"
    )]
    UnknownEvent {
        /// The variant's name.
        name: String,
        /// The record's number.
        record: u64,
    },
    /// An event is larger than a record may be; nothing was written.
    #[error("run {run:#}: event {seq} has {bytes} bytes, over the limit of {limit}")]
    TooLarge {
        /// The event's run.
        run: RunId,
        /// The event's sequence number.
        seq: u64,
        /// The event's size.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The disk is full; nothing was acknowledged.
    #[error("no disk space left for the journal at {path}")]
    NoSpace {
        /// The file or directory that could not be written.
        path: PathBuf,
    },
    /// A sync failed. The data may or may not be on disk, so this worker must stop.
    #[error("syncing the journal at {path} failed: {source}")]
    SyncFailed {
        /// The journal's directory.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
    /// Another worker holds the journal lock.
    #[error("another runner is using this journal: {owner}")]
    Locked {
        /// The lock's holder.
        owner: LockOwner,
    },
    /// The journal's id file is invalid.
    #[error("{path} does not contain a journal id")]
    BadIdentity {
        /// The id file.
        path: PathBuf,
    },
    /// There is no journal there.
    #[error("there is no journal at {path}")]
    Missing {
        /// The expected journal directory.
        path: PathBuf,
    },
    /// An I/O operation failed.
    #[error("{action} {path}: {source}")]
    Io {
        /// The failed operation: `opening`, `reading`.
        action: &'static str,
        /// The affected file.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
}

impl JournalError {
    fn io(action: &'static str, path: &Path, source: std::io::Error) -> Self {
        Self::Io { action, path: path.to_owned(), source }
    }

    /// Wraps a write error. A full disk has its own variant, because the fix differs.
    fn refused(action: &'static str, path: &Path, source: std::io::Error) -> Self {
        if matches!(
            source.kind(),
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded
        ) {
            return Self::NoSpace { path: path.to_owned() };
        }
        Self::io(action, path, source)
    }
}

/// The worker that holds a journal's lock.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub struct LockOwner {
    /// Its process id.
    pub pid: u32,
    /// The machine's name.
    pub host: String,
    /// When it took the lock.
    pub since: Timestamp,
}

impl std::fmt::Display for LockOwner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "pid {} on {}, since {}", self.pid, self.host, self.since)
    }
}
