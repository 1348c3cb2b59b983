//! Atomic replacement of a file: write a draft beside it, then rename the draft.
//!
//! This does not use tempfile's `persist`, which renames with a raw system call. The tests that
//! inject disk errors and power cuts intercept the C library, and would not see that call.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

/// The kind of file that [`replace_file`] writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileKind {
    /// The file has mode 0600, and it and its directory are synced. Each call has its own draft,
    /// whose name ends in `.new`, so writers need no lock.
    Private,
    /// Like `Private`, but nothing is synced. After a power cut, the file might be old or empty.
    Cache,
    /// A synced file on a disk that goes to another machine, so its mode follows the umask. It must
    /// have a single writer. The draft always has the extension `.part`, so that a retry frees the
    /// space that an interrupted write has taken.
    Portable,
}

/// Creates or replaces the file at `path` with what `write` writes. Readers see either the old
/// content or the whole new content. If writing fails, the old file stays and the draft is removed.
pub fn replace_file(
    path: &Path,
    kind: FileKind,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    replace_file_with(path, kind, write, |dir| File::open(dir)?.sync_all())
}

/// Like [`replace_file`], but the caller syncs the directory.
pub(crate) fn replace_file_with(
    path: &Path,
    kind: FileKind,
    write: impl FnOnce(&mut File) -> io::Result<()>,
    sync_dir: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let is_synced = kind != FileKind::Cache;
    let (draft, mut file) = create_draft(path, kind)?;
    let replaced = write(&mut file)
        .and_then(|()| if is_synced { file.sync_all() } else { Ok(()) })
        .and_then(|()| fs::rename(&draft, path));
    if replaced.is_err()
        && let Err(error) = fs::remove_file(&draft)
    {
        tracing::warn!(%error, "could not remove {}", draft.display());
    }
    replaced?;
    if !is_synced {
        return Ok(());
    }
    let dir = path.parent().filter(|dir| !dir.is_empty());
    match sync_dir(dir.unwrap_or(Path::new("."))) {
        // A portable disk can have a file system that can't sync a directory.
        Err(error) if kind == FileKind::Portable && error.kind() == ErrorKind::InvalidInput => {
            Ok(())
        }
        synced => synced,
    }
}

fn create_draft(path: &Path, kind: FileKind) -> io::Result<(PathBuf, File)> {
    static DRAFTS: AtomicU64 = AtomicU64::new(0);
    let (extension, mode) = match kind {
        FileKind::Private | FileKind::Cache => {
            let number = DRAFTS.fetch_add(1, Ordering::Relaxed);
            (format!("{}-{number}.new", std::process::id()), 0o600)
        }
        FileKind::Portable => ("part".to_owned(), 0o666),
    };
    let draft = path.with_extension(extension);
    let create = || OpenOptions::new().write(true).create_new(true).mode(mode).open(&draft);
    let file = match create() {
        // A crash left this name behind, or someone has put a link there. It is never opened.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            fs::remove_file(&draft).and_then(|()| create())
        }
        created => created,
    }?;
    Ok((draft, file))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn names(dir: &Path) -> Vec<PathBuf> {
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into()).collect()
    }

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn a_file_is_replaced_whole_or_not_at_all() {
        for (kind, extension) in
            [(FileKind::Private, "new"), (FileKind::Cache, "new"), (FileKind::Portable, "part")]
        {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("state.json");
            fs::write(&path, "old").unwrap();
            let expected_mode = if kind == FileKind::Portable { mode(&path) } else { 0o600 };

            let failed = replace_file(&path, kind, |file| {
                file.write_all(b"half")?;
                assert!(
                    names(dir.path()).iter().any(|name| name.extension().unwrap() == extension)
                );
                Err(ErrorKind::StorageFull.into())
            });
            assert_eq!(failed.unwrap_err().kind(), ErrorKind::StorageFull);
            assert_eq!(fs::read(&path).unwrap(), b"old");
            assert_eq!(names(dir.path()), [Path::new("state.json")]);

            replace_file(&path, kind, |file| file.write_all(b"new")).unwrap();
            assert_eq!(fs::read(&path).unwrap(), b"new");
            assert_eq!(names(dir.path()), [Path::new("state.json")]);
            assert_eq!(mode(&path), expected_mode, "{kind:?}");
        }
    }

    #[test]
    fn a_link_with_the_name_of_the_draft_is_not_followed() {
        let dir = tempfile::tempdir().unwrap();
        let [path, other] = ["index.json", "other"].map(|name| dir.path().join(name));
        fs::write(&other, "untouched").unwrap();
        std::os::unix::fs::symlink(&other, dir.path().join("index.part")).unwrap();
        replace_file(&path, FileKind::Portable, |file| file.write_all(b"new")).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read(&other).unwrap(), b"untouched");
    }
}
