//! The file operations that durability depends on, abstracted for fault injection.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::private;

/// Where the journal's files are written.
pub trait Media: Send + Sync + 'static {
    /// Creates an owner-only directory; fails if it exists.
    fn create_dir(&self, path: &Path) -> io::Result<()>;

    /// Creates an owner-only file, open for writing.
    fn create(&self, path: &Path) -> io::Result<Box<dyn MediaFile>>;

    /// Opens an existing file for writing.
    fn open(&self, path: &Path) -> io::Result<Box<dyn MediaFile>>;

    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes a directory's entries durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;

    /// Swaps two directories atomically. Defaults to the real file system.
    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE).map_err(|errno| match errno {
            Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP => io::Error::new(
                io::ErrorKind::Unsupported,
                "this file system can't do that atomically",
            ),
            other => other.into(),
        })
    }

    /// Removes a directory and its contents. Defaults to the real file system.
    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }
}

/// A file of the journal, open for writing.
pub trait MediaFile: Send {
    /// Writes all bytes at an offset; not durable until [`MediaFile::sync_data`].
    fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Makes the data and the length durable (`fdatasync`; on macOS, `F_FULLFSYNC`).
    fn sync_data(&mut self) -> io::Result<()>;

    /// Truncates the file to `length` bytes.
    fn truncate(&mut self, length: u64) -> io::Result<()>;

    /// Sets disk space aside for later writes, without changing the file's length or contents.
    /// It is only a hint, and by default does nothing.
    fn reserve(&mut self, offset: u64, bytes: u64) {
        let _ = (offset, bytes);
    }
}

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileSystem;

impl Media for FileSystem {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::DirBuilder::new().mode(0o700).create(path)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn MediaFile>> {
        Ok(Box::new(private::options().write(true).create_new(true).open(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn MediaFile>> {
        Ok(Box::new(private::options().write(true).open(path)?))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }
}

impl MediaFile for File {
    fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        FileExt::write_all_at(self, bytes, offset)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        File::sync_data(self)
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.set_len(length)
    }

    #[cfg(target_os = "linux")]
    fn reserve(&mut self, offset: u64, bytes: u64) {
        // Not every file system can. If the disk is full, the write reports that.
        let _ = rustix::fs::fallocate(self, rustix::fs::FallocateFlags::KEEP_SIZE, offset, bytes);
    }
}
