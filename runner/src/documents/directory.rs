//! Documents as files.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use windlass_engine::journal::{FileKind, replace_file};

use crate::failure::Failure;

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
    replace_file(&path, FileKind::Private, |file| file.write_all(text.as_bytes()))
        .map_err(|error| Failure::io("writing", &path, &error))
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
