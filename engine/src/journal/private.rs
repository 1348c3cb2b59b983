//! Owner-only files: never follows symlinks or uses anything another user could have planted.

use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use rustix::process::{getegid, geteuid};

use super::JournalError;

/// The engine's entries in a journal directory. Other files may be the user's.
const PARTS: [&str; 5] = ["log", "store", "journal.id", "incarnation", "worker.lock"];

/// The `action` of a [`JournalError::Io`] with which [`check`] refuses a journal.
pub const REFUSING: &str = "refusing to use";

const LINK: &str = "it is a symbolic link, which is not followed";

/// Options that follow no link, and create files with mode 0600.
pub(crate) fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600).custom_flags(OFlags::NOFOLLOW.bits().cast_signed());
    options
}

/// Creates a file with mode 0600, or truncates one owned by this user and sets that mode.
pub fn create(path: &Path) -> io::Result<File> {
    refuse_link(path)?;
    // Check only existing files: a network file system may give a new file another owner.
    if let Ok(found) = fs::metadata(path) {
        refuse_foreign(&found)?;
    }
    let file = options().write(true).create(true).truncate(true).open(path)?;
    if file.metadata()?.mode() & 0o077 != 0 {
        file.set_permissions(Permissions::from_mode(0o600))?;
    }
    Ok(file)
}

/// Opens a key for reading, unless another user owns it or may read it.
pub fn open_key(path: &Path) -> io::Result<File> {
    refuse_link(path)?;
    let file = options().read(true).open(path)?;
    let found = file.metadata()?;
    refuse_foreign(&found)?;
    if found.mode() & 0o077 != 0 {
        return Err(denied(format!(
            "other users have access to it (mode {:04o})",
            found.mode() & 0o7777
        )));
    }
    Ok(file)
}

/// Refuses a journal that another user owns or could modify, or whose parts include a symlink. A
/// missing one passes.
///
/// Returns whether other users can read it. Changes nothing.
pub fn check(dir: &Path) -> Result<bool, JournalError> {
    let refused = |path: &Path, error| JournalError::io(REFUSING, path, error);
    // The user named this directory, so it may be a symlink. If it is unreadable, opening it
    // reports why.
    let Ok(top) = fs::metadata(dir) else {
        return Ok(false);
    };
    refuse_foreign(&top)
        .and_then(|()| refuse_writable(&top))
        .map_err(|error| refused(dir, error))?;
    let mut parts: Vec<(PathBuf, bool)> =
        PARTS.iter().map(|name| (dir.join(name), others_may(&top, ENTER))).collect();
    let mut is_readable = false;
    while let Some((path, is_reachable)) = parts.pop() {
        let Ok(found) = fs::symlink_metadata(&path) else {
            continue;
        };
        refuse_link(&path)
            .and_then(|()| refuse_foreign(&found))
            .map_err(|error| refused(&path, error))?;
        if is_reachable {
            refuse_writable(&found).map_err(|error| refused(&path, error))?;
            is_readable |= found.is_file() && others_may(&found, READ);
        }
        if found.is_dir() {
            let below = fs::read_dir(&path).into_iter().flatten().flatten();
            parts.extend(
                below.map(|entry| (entry.path(), is_reachable && others_may(&found, ENTER))),
            );
        }
    }
    Ok(is_readable)
}

const READ: u32 = 0o4;
const WRITE: u32 = 0o2;
const ENTER: u32 = 0o1;

/// With per-user groups, the usual umask gives the group full access.
fn others_may(found: &Metadata, right: u32) -> bool {
    let is_own_group = found.gid() == found.uid() && found.gid() == getegid().as_raw();
    found.mode() & right != 0 || (found.mode() & (right << 3) != 0 && !is_own_group)
}

pub(crate) fn refuse_link(path: &Path) -> io::Result<()> {
    if path.is_symlink() { Err(denied(LINK.to_owned())) } else { Ok(()) }
}

fn refuse_foreign(found: &Metadata) -> io::Result<()> {
    if found.uid() == geteuid().as_raw() {
        return Ok(());
    }
    Err(denied(format!("it belongs to another user (uid {})", found.uid())))
}

fn refuse_writable(found: &Metadata) -> io::Result<()> {
    if others_may(found, WRITE) {
        return Err(denied(format!(
            "other users can write to it (mode {:04o})",
            found.mode() & 0o7777
        )));
    }
    Ok(())
}

fn denied(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why)
}
