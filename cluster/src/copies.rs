//! Backups on this machine: private, and synced before they get their names.

use std::io;
use std::path::{Component, Path, PathBuf};

use ring::digest::{Context, SHA256, digest};
use tokio::fs;
use tokio::io::AsyncWriteExt as _;
use windlass_engine::ActivityError;
use windlass_engine::journal::{FileKind, replace_file};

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
        write(&path, text.as_bytes()).await?;
        Ok(BackupFile { path: path.display().to_string(), sha256 })
    }
}

/// Creates a subdirectory with mode 0700. Rejects paths that escape the parent.
pub async fn make_folder(files: &Path, folder: &str) -> Result<PathBuf, ActivityError> {
    let below = Path::new(folder);
    if below.components().any(|part| !matches!(part, Component::Normal(_))) {
        let message = format!("{folder:?} is not a folder below {}; plan again", files.display());
        return Err(ActivityError::permanent("bad-folder", message));
    }
    let folder = files.join(below);
    make_private(&folder).await?;
    Ok(folder)
}

/// Writes and syncs a file, then renames it into place.
pub async fn write(path: &Path, content: &[u8]) -> Result<(), ActivityError> {
    let (target, content) = (path.to_owned(), content.to_owned());
    let written = tokio::task::spawn_blocking(move || {
        replace_file(&target, FileKind::Private, |file| io::Write::write_all(file, &content))
    });
    written.await.map_err(io::Error::from).flatten().map_err(|error| not_written(path, &error))
}

/// Creates a file with mode 0600, or truncates one left by an earlier attempt.
pub async fn create(path: &Path) -> Result<fs::File, ActivityError> {
    open_private(fs::OpenOptions::new().write(true).truncate(true), path).await
}

/// Creates a file with mode 0600, or continues one left by an earlier attempt.
pub async fn append_to(path: &Path) -> Result<fs::File, ActivityError> {
    open_private(fs::OpenOptions::new().append(true), path).await
}

async fn open_private(
    options: &mut fs::OpenOptions,
    path: &Path,
) -> Result<fs::File, ActivityError> {
    #[cfg(unix)]
    options.mode(0o600);
    let opened = options.create(true).open(path).await;
    opened.map_err(|error| not_written(path, &error))
}

pub async fn sync(file: &mut fs::File, path: &Path) -> Result<(), ActivityError> {
    // Only a flush reports the error of the last write.
    let synced = async {
        file.flush().await?;
        file.sync_all().await
    };
    synced.await.map_err(|error| not_written(path, &error))
}

/// Durably renames a file or a directory.
pub async fn publish(from: &Path, to: &Path) -> Result<(), ActivityError> {
    let published = async {
        fs::rename(from, to).await?;
        let folder = to.parent().unwrap_or(to);
        fs::File::open(folder).await?.sync_all().await
    };
    published.await.map_err(|error| not_written(to, &error))
}

/// The hex-encoded SHA-256 of a file.
pub async fn sha256_of(path: &Path) -> io::Result<String> {
    let path = path.to_owned();
    let hashed = tokio::task::spawn_blocking(move || {
        let mut file = std::fs::File::open(path)?;
        let mut digest = Context::new(&SHA256);
        let mut piece = vec![0; 64 << 10];
        while let read @ 1.. = io::Read::read(&mut file, &mut piece)? {
            digest.update(&piece[..read]);
        }
        Ok(hex(&digest.finish()))
    });
    hashed.await?
}

pub fn not_written(path: &Path, error: &io::Error) -> ActivityError {
    let message = format!(
        "{} can't be written: {error}; free up space or choose another place, then retry",
        path.display()
    );
    ActivityError::transient("backup-not-written", message)
}
