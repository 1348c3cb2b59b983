//! Copies a database between a pod and this machine.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tokio::fs;
use windlass_cluster::copies;
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_engine::{ActivityError, Timestamp};
use windlass_input::limits::MANIFEST;

use super::container::{EtcdContainer, TRANSFER_LIMIT};
pub use windlass_openshift::backup::EtcdFile;

/// Far above etcd's quota of 8 GiB.
const MAX_BYTES: u64 = 64 << 30;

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

impl SnapshotOrigin {
    /// `None` unless the file beside it describes exactly this content.
    pub(super) async fn of(file: &EtcdFile) -> Option<Self> {
        let text = MANIFEST.text_async(&Self::path_beside(file)).await.ok()?;
        let origin: Self = MANIFEST.json(&text).ok()?;
        (origin.sha256 == file.sha256).then_some(origin)
    }

    pub(super) async fn store_beside(&self, file: &EtcdFile) -> Result<(), ActivityError> {
        let path = Self::path_beside(file);
        let text = serde_json::to_vec_pretty(self);
        let text = text.map_err(|error| copies::not_written(&path, &error.into()))?;
        copies::write(&path, &text).await
    }

    fn path_beside(file: &EtcdFile) -> PathBuf {
        PathBuf::from(format!("{}.json", file.path))
    }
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
    copies::publish(&part, &path).await?;
    Ok(EtcdFile { path: path.display().to_string(), ..received })
}

async fn receive(
    from: EtcdContainer<'_>,
    remote: &str,
    part: &Path,
) -> Result<EtcdFile, ActivityError> {
    let expected = from.sha256(remote).await?;
    let mut file = copies::create(part).await?;
    let words = ["cat", remote];
    let exec =
        Exec { max_bytes: MAX_BYTES, ..from.exec(&words, CommandEffect::Read, TRANSFER_LIMIT) };
    from.succeeded(&words, &from.cluster.exec_into(&exec, &mut file).await?)?;
    copies::sync(&mut file, part).await?;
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
        let message = format!("{} {cause}; put the original file back, then retry", file.path);
        ActivityError::permanent("snapshot-changed", message)
    };
    let unreadable = |error: io::Error| changed(format!("can't be read: {error}"));
    let mut local = fs::File::open(&file.path).await.map_err(unreadable)?;
    // dd would wait for the missing bytes.
    if local.metadata().await.map_err(unreadable)?.len() != file.bytes {
        return Err(changed(format!("no longer has {} bytes", file.bytes)));
    }
    // dd closes its output, and containerd then ends its input. The shell keeps the output open,
    // and `exit` keeps the shell from replacing itself with dd. upstream: closed-output-ends-input
    let script = format!(
        "dd of={remote} bs=65536 count={} iflag=count_bytes,fullblock; exit $?",
        file.bytes
    );
    let words = ["sh", "-c", &script];
    let exec = to.exec(&words, CommandEffect::Write, TRANSFER_LIMIT);
    to.succeeded(&words, &to.cluster.exec_from(&exec, &mut local).await?)?;
    if to.sha256(remote).await? == file.sha256 {
        return Ok(());
    }
    let now = EtcdFile::examine_in_background(file.path.clone().into()).await;
    if !now.is_ok_and(|now| now.sha256 == file.sha256) {
        return Err(changed(format!("no longer has SHA-256 {}", file.sha256)));
    }
    let message =
        format!("the snapshot did not arrive intact in pod {}: its SHA-256 differs", to.pod);
    Err(ActivityError::transient("damaged-copy", message))
}
