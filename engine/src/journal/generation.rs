//! Lets a reader without the lock detect that a prune or repair replaced the log.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use super::JournalError;

/// The directory that was the log at some moment.
#[derive(Clone, Debug)]
pub(super) struct LogGeneration {
    identity: Option<(u64, u64)>,
    /// While it is open, no other directory gets its inode number.
    _open: Option<Arc<File>>,
}

impl LogGeneration {
    pub(super) fn of(log_dir: &Path) -> Self {
        let open = File::open(log_dir).ok();
        let found = open.as_ref().map_or_else(|| fs::metadata(log_dir), File::metadata);
        Self { identity: identity(found), _open: open.map(Arc::new) }
    }

    /// A log that was replaced never comes back: if this is `false`, everything read until now came
    /// from one log.
    pub(super) fn is_replaced(&self, log_dir: &Path) -> bool {
        self.identity.zip(identity(fs::metadata(log_dir))).is_some_and(|(then, now)| then != now)
    }

    pub(super) fn check(&self, log_dir: &Path) -> Result<(), JournalError> {
        if self.is_replaced(log_dir) {
            let why = "the journal was pruned or repaired in the meantime; open it again and read \
                 from the start";
            return Err(JournalError::io(
                "reading",
                log_dir,
                io::Error::new(io::ErrorKind::Interrupted, why),
            ));
        }
        Ok(())
    }
}

/// Retries `read` until it finishes without the log being replaced.
pub(super) fn undisturbed<T>(log_dir: &Path, mut read: impl FnMut() -> T) -> T {
    loop {
        let generation = LogGeneration::of(log_dir);
        let found = read();
        if !generation.is_replaced(log_dir) {
            return found;
        }
    }
}

fn identity(found: io::Result<Metadata>) -> Option<(u64, u64)> {
    found.ok().map(|found| (found.dev(), found.ino()))
}
