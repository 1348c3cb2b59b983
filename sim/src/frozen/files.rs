//! Finds the YAML files of a directory.

use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};

use windlass_input::limits::{SNAPSHOT, SNAPSHOT_OBJECTS, count_text};

use super::FrozenError;

/// All of them at any depth, in order. Links are not followed, and the files share the size limit
/// of one.
pub(super) fn below(root: &Path) -> Result<Vec<PathBuf>, FrozenError> {
    let mut files = vec![];
    let mut bytes = 0_u64;
    let mut seen = 0;
    let mut directories = vec![root.to_owned()];
    while let Some(directory) = directories.pop() {
        let entries = entries(&directory).map_err(|error| FrozenError::new(&directory, error))?;
        seen += entries.len();
        for (path, metadata) in entries {
            let is_yaml = path
                .extension()
                .is_some_and(|it| it == "yaml" || it == "yml");
            if metadata.is_dir() {
                directories.push(path);
            } else if metadata.is_file() && is_yaml {
                bytes = bytes.saturating_add(metadata.len());
                files.push(path);
            }
        }
        if bytes > SNAPSHOT.bytes {
            return Err(FrozenError::new(root, SNAPSHOT.too_large()));
        }
        if seen > SNAPSHOT_OBJECTS {
            let amount = format!("{} files", count_text(SNAPSHOT_OBJECTS));
            return Err(FrozenError::new(root, SNAPSHOT.exceeded(&amount)));
        }
    }
    files.sort();
    Ok(files)
}

fn entries(directory: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let mut all = vec![];
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        all.push((entry.path(), entry.metadata()?));
    }
    Ok(all)
}
