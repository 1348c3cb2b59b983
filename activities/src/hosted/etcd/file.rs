//! A copy of the database on this machine: private, verified, and synced before it gets its name.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use serde::{Deserialize, Serialize};
use tokio::fs;
use tokio::io::AsyncWriteExt as _;
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_cluster::text::hex;
use windlass_engine::{ActivityError, Timestamp};

use super::container::{EtcdContainer, TRANSFER_LIMIT};

/// A database is a whole number of pages, and a snapshot appends their SHA-256.
const SECTOR: u64 = 512;
const TRAILER: u64 = SHA256_OUTPUT_LEN as u64;
/// bbolt's magic number follows the header of the first page.
const MAGIC: [u8; 4] = 0xED0C_DAED_u32.to_le_bytes();
const MAGIC_AT: usize = 16;
/// Far above etcd's quota of 8 GiB.
const MAX_BYTES: u64 = 64 << 30;

/// An etcd database in a local file.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct EtcdFile {
    pub path: String,
    pub bytes: u64,
    /// Hex-encoded.
    pub sha256: String,
    /// Whether it ends with etcd's own checksum. A copy of a member's `db` file does not.
    pub has_checksum: bool,
}

/// Where a snapshot is from. Stored beside it, as `FILE.json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SnapshotOrigin {
    pub sha256: String,
    /// `NAMESPACE/NAME`.
    pub cluster: String,
    pub infra_id: String,
    pub member: String,
    pub revision: u64,
    pub taken: Timestamp,
    /// Names the key that encrypts the Secrets in it.
    pub encryption_key: Option<String>,
}

impl EtcdFile {
    /// Reads the whole file. The error says why it is not an intact database.
    pub fn examine(path: &Path) -> Result<Self, String> {
        let shown = path.display();
        match examine(path) {
            Ok(Ok(file)) => Ok(file),
            Ok(Err(why)) => Err(format!("{shown} {why}")),
            Err(error) => Err(format!("{shown} can't be read: {error}")),
        }
    }

    pub(super) async fn examine_in_background(path: PathBuf) -> Result<Self, String> {
        let examined = tokio::task::spawn_blocking(move || Self::examine(&path)).await;
        examined.map_err(|error| format!("the snapshot can't be read: {error}"))?
    }

    /// `None` unless the file beside it describes exactly this content.
    pub(super) async fn origin(&self) -> Option<SnapshotOrigin> {
        let text = fs::read(self.origin_path()).await.ok()?;
        let origin: SnapshotOrigin = serde_json::from_slice(&text).ok()?;
        (origin.sha256 == self.sha256).then_some(origin)
    }

    pub(super) async fn record_origin(&self, origin: &SnapshotOrigin) -> Result<(), ActivityError> {
        let path = self.origin_path();
        let written = async {
            let mut file = create(&path).await?;
            file.write_all(&serde_json::to_vec_pretty(origin)?).await?;
            file.sync_all().await
        };
        written.await.map_err(|error| not_written(&path, &error))
    }

    fn origin_path(&self) -> PathBuf {
        PathBuf::from(format!("{}.json", self.path))
    }
}

fn examine(path: &Path) -> io::Result<Result<EtcdFile, &'static str>> {
    // Opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Ok(Err("is not a regular file"));
    }
    let mut file = File::open(path)?;
    let bytes = file.metadata()?.len();
    let mut head = Vec::new();
    (&mut file).take(SECTOR).read_to_end(&mut head)?;
    if head.starts_with(b"<?xml") {
        return Ok(Err(
            "is an XML document, not an etcd snapshot; had its download URL expired?",
        ));
    }
    if head.get(MAGIC_AT..MAGIC_AT + MAGIC.len()) != Some(&MAGIC) {
        return Ok(Err("is not an etcd snapshot"));
    }
    let trailer_bytes = bytes % SECTOR;
    if bytes < SECTOR || ![0, TRAILER].contains(&trailer_bytes) {
        return Ok(Err("is truncated"));
    }
    let mut digest = Context::new(&SHA256);
    digest.update(&head);
    let mut body = (&mut file).take(bytes - trailer_bytes - SECTOR);
    let mut piece = vec![0; 64 << 10];
    while let read @ 1.. = body.read(&mut piece)? {
        digest.update(&piece[..read]);
    }
    let mut trailer = Vec::new();
    file.take(TRAILER).read_to_end(&mut trailer)?;
    let has_checksum = trailer_bytes == TRAILER;
    if has_checksum && digest.clone().finish().as_ref() != trailer {
        return Ok(Err("is damaged: it does not match the checksum at its end"));
    }
    digest.update(&trailer);
    Ok(Ok(EtcdFile {
        path: path.display().to_string(),
        bytes,
        sha256: hex(&digest.finish()),
        has_checksum,
    }))
}

/// Copies a database out of a pod to `FOLDER/STEM-DIGEST.db`, and compares the checksums of both
/// ends.
pub(super) async fn download(
    from: EtcdContainer<'_>,
    remote: &str,
    folder: &Path,
    stem: &str,
) -> Result<EtcdFile, ActivityError> {
    let part = folder.join(format!(".{stem}.part"));
    let received = match receive(from, remote, &part).await {
        Ok(received) => received,
        Err(error) => {
            // The first error matters more, and the next attempt overwrites the file.
            let _ = fs::remove_file(&part).await;
            return Err(error);
        }
    };
    let path = folder.join(format!("{stem}-{}.db", &received.sha256[..16]));
    let published = async {
        fs::rename(&part, &path).await?;
        fs::File::open(folder).await?.sync_all().await
    };
    published
        .await
        .map_err(|error| not_written(&path, &error))?;
    Ok(EtcdFile {
        path: path.display().to_string(),
        ..received
    })
}

async fn receive(
    from: EtcdContainer<'_>,
    remote: &str,
    part: &Path,
) -> Result<EtcdFile, ActivityError> {
    let expected = from.sha256(remote).await?;
    let mut file = create(part)
        .await
        .map_err(|error| not_written(part, &error))?;
    let words = ["cat", remote];
    let exec = Exec {
        max_bytes: MAX_BYTES,
        ..from.exec(&words, CommandEffect::Read, TRANSFER_LIMIT)
    };
    from.succeeded(&words, &from.cluster.exec_into(&exec, &mut file).await?)?;
    file.sync_all()
        .await
        .map_err(|error| not_written(part, &error))?;
    let why = match EtcdFile::examine_in_background(part.to_owned()).await {
        Ok(received) if received.sha256 == expected => return Ok(received),
        Ok(_) => "its SHA-256 differs".to_owned(),
        Err(why) => why,
    };
    let message = format!("{remote} in pod {} did not arrive intact: {why}", from.pod);
    Err(ActivityError::transient("damaged-copy", message))
}

/// Copies a file into a pod, and compares its checksum there.
pub(super) async fn upload(
    file: &EtcdFile,
    to: EtcdContainer<'_>,
    remote: &str,
) -> Result<(), ActivityError> {
    let changed = |cause: String| {
        let message = format!(
            "{} {cause}; put the original file back, then retry",
            file.path
        );
        ActivityError::permanent("snapshot-changed", message)
    };
    let unreadable = |error: io::Error| changed(format!("can't be read: {error}"));
    let mut local = fs::File::open(&file.path).await.map_err(unreadable)?;
    // dd would wait for the missing bytes.
    if local.metadata().await.map_err(unreadable)?.len() != file.bytes {
        return Err(changed(format!("no longer has {} bytes", file.bytes)));
    }
    let target = format!("of={remote}");
    let count = format!("count={}", file.bytes);
    let words = [
        "dd",
        &target,
        "bs=65536",
        &count,
        "iflag=count_bytes,fullblock",
    ];
    let exec = to.exec(&words, CommandEffect::Write, TRANSFER_LIMIT);
    to.succeeded(&words, &to.cluster.exec_from(&exec, &mut local).await?)?;
    if to.sha256(remote).await? == file.sha256 {
        return Ok(());
    }
    let now = EtcdFile::examine_in_background(file.path.clone().into()).await;
    if !now.is_ok_and(|now| now.sha256 == file.sha256) {
        return Err(changed(format!("no longer has SHA-256 {}", file.sha256)));
    }
    let message = format!(
        "the snapshot did not arrive intact in pod {}: its SHA-256 differs",
        to.pod
    );
    Err(ActivityError::transient("damaged-copy", message))
}

async fn create(path: &Path) -> io::Result<fs::File> {
    let mut options = fs::OpenOptions::new();
    options.write(true).create(true).truncate(true);
    #[cfg(unix)]
    options.mode(0o600);
    options.open(path).await
}

fn not_written(path: &Path, error: &io::Error) -> ActivityError {
    let message = format!(
        "{} can't be written: {error}; free up space or choose another journal, then retry",
        path.display()
    );
    ActivityError::transient("backup-not-written", message)
}
