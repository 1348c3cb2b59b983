//! Documents as files.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use windlass_engine::journal::private;

use crate::failure::Failure;

/// After a power cut, the file has its old text or the new one. Only its owner can read it.
pub fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let draft = draft_of(path);
    let mut file = private::create(&draft)?;
    let replaced = file
        .write_all(text.as_bytes())
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&draft, path));
    if let Err(error) = replaced {
        if let Err(error) = fs::remove_file(&draft) {
            tracing::warn!(%error, "could not remove {}", draft.display());
        }
        return Err(error);
    }
    sync_directory_of(path)
}

/// Some files are written without a lock, so no two writers may share a draft.
fn draft_of(path: &Path) -> PathBuf {
    static DRAFTS: AtomicU64 = AtomicU64::new(0);
    let number = DRAFTS.fetch_add(1, Ordering::Relaxed);
    path.with_extension(format!("{}-{number}.new", std::process::id()))
}

fn sync_directory_of(path: &Path) -> io::Result<()> {
    let dir = path.parent().filter(|dir| *dir != Path::new(""));
    File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
}

pub(super) fn read(dir: &Path, name: &str) -> Result<Option<Vec<u8>>, Failure> {
    let path = dir.join(name);
    match fs::read(&path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::io("reading", &path, &error)),
    }
}

/// Creates the subdirectory that the name begins with, if any.
pub(super) fn write(dir: &Path, name: &str, text: &str) -> Result<(), Failure> {
    if let Some((folder, _)) = name.split_once('/') {
        let folder = dir.join(folder);
        create_directory(&folder).map_err(|error| Failure::io("creating", &folder, &error))?;
    }
    let path = dir.join(name);
    replace_file(&path, text).map_err(|error| Failure::io("writing", &path, &error))
}

fn create_directory(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_directory_of(path)
}

pub(super) fn remove(dir: &Path, name: &str) -> Result<(), Failure> {
    let path = dir.join(name);
    let removed = match fs::remove_file(&path) {
        Ok(()) => sync_directory_of(&path),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    };
    removed.map_err(|error| Failure::io("removing", &path, &error))
}
