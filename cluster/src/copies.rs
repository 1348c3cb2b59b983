//! Backups taken before a change, stored locally next to the journal.

use std::path::{Component, Path, PathBuf};

use ring::digest::{SHA256, digest};
use tokio::fs;
use windlass_engine::ActivityError;

use crate::client::Cluster;
use crate::command::make_private;
use crate::text::hex;

/// A backup on disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackupFile {
    /// The file has mode 0600.
    pub path: String,
    /// Hex-encoded.
    pub sha256: String,
}

impl Cluster {
    /// Creates a run's directory under [`Cluster::files`], mode 0700. Rejects paths that escape it.
    pub async fn make_folder(&self, folder: &str) -> Result<PathBuf, ActivityError> {
        make_folder(self.files()?, folder).await
    }

    /// Saves text in a run's directory, with its digest in the file name.
    pub async fn keep_copy(
        &self,
        folder: &str,
        name: &str,
        text: &str,
    ) -> Result<BackupFile, ActivityError> {
        let folder = self.make_folder(folder).await?;
        let sha256 = hex(&digest(&SHA256, text.as_bytes()));
        let path = folder.join(format!("{name}-{}.json", &sha256[..16]));
        write(&folder, &path, text).await.map_err(|error| {
            let message = format!(
                "{} can't be written: {error}; free up space or choose another journal, then retry",
                path.display()
            );
            ActivityError::transient("backup-not-written", message)
        })?;
        Ok(BackupFile {
            path: path.display().to_string(),
            sha256,
        })
    }
}

/// Creates a subdirectory with mode 0700. Rejects paths that escape the parent.
pub async fn make_folder(files: &Path, folder: &str) -> Result<PathBuf, ActivityError> {
    let below = Path::new(folder);
    if below
        .components()
        .any(|part| !matches!(part, Component::Normal(_)))
    {
        let message = format!(
            "{folder:?} is not a folder below {}; plan again",
            files.display()
        );
        return Err(ActivityError::permanent("bad-folder", message));
    }
    let folder = files.join(below);
    make_private(&folder).await?;
    Ok(folder)
}

/// Writes and syncs a file, then renames it into place.
async fn write(folder: &Path, path: &Path, text: &str) -> std::io::Result<()> {
    use tokio::io::AsyncWriteExt as _;
    let part = path.with_extension("part");
    let mut options = fs::OpenOptions::new();
    options.write(true).create(true).truncate(true);
    #[cfg(unix)]
    options.mode(0o600);
    let mut file = options.open(&part).await?;
    file.write_all(text.as_bytes()).await?;
    file.sync_all().await?;
    fs::rename(&part, path).await?;
    fs::File::open(folder).await?.sync_all().await
}
