//! A repair's directory operations, abstracted so that tests can interrupt between any two.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use crate::journal::JournalError;

/// Operations on a journal's directories. Entries and data are durable only after
/// [`Directories::sync`].
pub(super) trait Directories {
    /// Creates an owner-only directory.
    fn make(&mut self, dir: &Path) -> Result<(), JournalError>;

    /// Creates a hard link.
    fn link(&mut self, file: &Path, name: &Path) -> Result<(), JournalError>;

    /// Copies the first `length` bytes to a new file.
    fn copy(&mut self, file: &Path, to: &Path, length: u64) -> Result<(), JournalError>;

    /// Creates an empty file.
    fn create(&mut self, file: &Path) -> Result<File, JournalError>;

    /// Syncs a directory's entries or a file's data.
    fn sync(&mut self, path: &Path) -> Result<(), JournalError>;

    /// Swaps two directories atomically.
    fn exchange(&mut self, one: &Path, other: &Path) -> Result<(), JournalError>;

    /// Removes a directory and its entries.
    fn remove(&mut self, dir: &Path) -> Result<(), JournalError>;
}

pub(super) struct RealDirectories;

impl Directories for RealDirectories {
    fn make(&mut self, dir: &Path) -> Result<(), JournalError> {
        fs::DirBuilder::new()
            .mode(0o700)
            .create(dir)
            .map_err(|e| JournalError::io("creating", dir, e))
    }

    fn link(&mut self, file: &Path, name: &Path) -> Result<(), JournalError> {
        fs::hard_link(file, name).map_err(|e| JournalError::io("linking", file, e))
    }

    fn copy(&mut self, file: &Path, to: &Path, length: u64) -> Result<(), JournalError> {
        let from = File::open(file).map_err(|e| JournalError::io("opening", file, e))?;
        let mut new = self.create(to)?;
        let copied = io::copy(&mut from.take(length), &mut new);
        copied.map(|_| ()).map_err(|e| JournalError::io("copying", file, e))
    }

    fn create(&mut self, file: &Path) -> Result<File, JournalError> {
        let new = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
        new.map_err(|e| JournalError::io("creating", file, e))
    }

    fn sync(&mut self, path: &Path) -> Result<(), JournalError> {
        File::open(path)
            .and_then(|file| file.sync_all())
            .map_err(|e| JournalError::io("syncing", path, e))
    }

    fn exchange(&mut self, one: &Path, other: &Path) -> Result<(), JournalError> {
        let done = renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE);
        done.map_err(|errno| {
            let source = match errno {
                Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP => io::Error::other(
                    "this file system can't do that atomically; copy the journal to another one \
                     and repair the copy",
                ),
                other => other.into(),
            };
            JournalError::io("exchanging", other, source)
        })
    }

    fn remove(&mut self, dir: &Path) -> Result<(), JournalError> {
        fs::remove_dir_all(dir).map_err(|e| JournalError::io("removing", dir, e))
    }
}
