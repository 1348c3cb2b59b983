//! A path to a journal's socket that fits the kernel's address, however deep the journal lies.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use super::SOCKET;
use crate::ids::RunId;
use crate::time::{Clock, SystemClock};

/// Linux takes 107 bytes, and macOS 103.
const PATH_LIMIT: usize = 100;

/// The journal's directory, under a name that is valid until this is dropped.
pub(super) enum SocketAddress {
    Direct(PathBuf),
    /// Through `/proc`, which needs no directory to write to.
    Descriptor(File),
    /// Through a symbolic link, on a system without `/proc`.
    Link(PathBuf),
}

impl SocketAddress {
    pub(super) fn of(dir: &Path) -> io::Result<Self> {
        if dir.join(SOCKET).as_os_str().len() <= PATH_LIMIT {
            Ok(Self::Direct(dir.to_owned()))
        } else if Path::new("/proc/self/fd").is_dir() {
            File::open(dir).map(Self::Descriptor)
        } else {
            Self::linked(dir)
        }
    }

    /// `TMPDIR` is itself too long on macOS. In `/tmp`, only its owner can replace the link.
    pub(super) fn linked(dir: &Path) -> io::Result<Self> {
        let unique = RunId::generate(SystemClock.now());
        let link = PathBuf::from(format!("/tmp/windlass-{unique}"));
        std::os::unix::fs::symlink(dir.canonicalize()?, &link)?;
        Ok(Self::Link(link))
    }

    pub(super) fn path(&self) -> PathBuf {
        match self {
            Self::Direct(dir) | Self::Link(dir) => dir.join(SOCKET),
            Self::Descriptor(dir) => format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd()).into(),
        }
    }
}

impl Drop for SocketAddress {
    fn drop(&mut self) {
        if let Self::Link(link) = self
            && let Err(error) = fs::remove_file(&*link)
        {
            tracing::warn!(%error, link = %link.display(), "a temporary link was not removed");
        }
    }
}
