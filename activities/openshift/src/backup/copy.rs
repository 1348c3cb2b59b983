//! Copies a backup off its host, range by range, and verifies it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::fs;
use tokio::io::AsyncWriteExt as _;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::{Cluster, NodeName, command, copies};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow, waits,
};
use windlass_common::rbac::Permission;
use windlass_common::text::bytes::bytes_text;
use windlass_engine::{ActivityContext, ActivityError};

use super::host::{BackupHost, LIMITS};
use super::{BACKUP_FAILED, BackupPart, BackupSettings, EtcdBackup, EtcdFile, TRANSFER_TIME};
use crate::hosts::daemon::EXEC_ON_HOSTS;

const BLOCK: u64 = 1 << 20;
/// Of a copy, or of an upload: 8 GiB at 10 Mbit/s.
const TRANSFER_LIMIT: Duration = minutes(120);

/// Continues what an earlier attempt left on this machine, if anything. Returns the directory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CopyEtcdBackup {
    pub host: BackupHost,
    pub backup: EtcdBackup,
    #[serde(rename = "terms")]
    pub settings: BackupSettings,
}

impl ClusterActivity for CopyEtcdBackup {
    card!("copy-etcd-backup", Observe, KeyRead);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        let place = self.settings.dir.as_deref().unwrap_or("this machine");
        format!("copy the etcd backup to {place}, and verify it")
    }

    fn assumed(&self) -> Option<String> {
        Some(String::new())
    }

    fn node(&self) -> Option<&NodeName> {
        Some(self.host.node())
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Err(self.host.gone())
    }

    fn permissions() -> Vec<Permission> {
        EXEC_ON_HOSTS.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        TRANSFER_TIME
    }

    fn limits(&self) -> ActivityOptions {
        slow(TRANSFER_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        Ok(self.fetch(&cx).await?.display().to_string())
    }
}

impl CopyEtcdBackup {
    async fn fetch(&self, cx: &ActivityContext<Cluster>) -> Result<PathBuf, ActivityError> {
        let Self { backup, settings, .. } = self;
        let kept = settings.place(cx.world(), cx.attempt().run)?.join(&backup.name);
        let dir = if kept.is_dir() {
            kept.clone()
        } else {
            settings.unfinished(cx.world(), cx.attempt().run)?.join(&backup.name)
        };
        command::make_private(&dir).await?;
        let mut sums = Vec::new();
        for part in [&backup.archive, &backup.snapshot] {
            let path = dir.join(&part.name);
            self.receive(cx, part, &path).await?;
            self.compare(part, &path).await?;
            sums.push(format!("{}  {}\n", part.sha256, part.name));
        }
        self.check_snapshot(dir.join(&backup.snapshot.name)).await?;
        copies::write(&dir.join("SHA256SUMS"), sums.concat().as_bytes()).await?;
        if !settings.keeps_copy() {
            return Ok(dir);
        }
        copies::publish(&dir, &kept).await.map(|()| kept)
    }

    async fn receive(
        &self,
        cx: &ActivityContext<Cluster>,
        part: &BackupPart,
        path: &Path,
    ) -> Result<(), ActivityError> {
        let not_written = |error| copies::not_written(path, &error);
        let mut file = copies::append_to(path).await?;
        let mut done = file.metadata().await.map_err(not_written)?.len();
        if done >= part.bytes {
            return copies::sync(&mut file, path).await;
        }
        done -= done % BLOCK;
        file.set_len(done).await.map_err(not_written)?;
        let shell = self.host.open(cx.world()).await?;
        let source = format!("if={}/{}", self.backup.source, part.name);
        let size = format!("bs={BLOCK}");
        let count = format!("count={}", LIMITS.bytes / BLOCK);
        while done < part.bytes {
            let total = bytes_text(part.bytes);
            cx.progress(format!("{} of {total} copied from {}", bytes_text(done), shell.node));
            let skip = format!("skip={}", done / BLOCK);
            let words = ["dd", &source, &size, &skip, &count, "status=none"];
            let range = shell.run(&words, CommandEffect::Read).await?;
            let expected = LIMITS.bytes.min(part.bytes - done);
            if range.len() as u64 != expected {
                return Err(self.damaged(part, "the transfer broke off"));
            }
            file.write_all(&range).await.map_err(not_written)?;
            copies::sync(&mut file, path).await?;
            done += expected;
        }
        Ok(())
    }

    /// Deletes a copy that differs from the host's file, so that the next attempt starts over.
    async fn compare(&self, part: &BackupPart, path: &Path) -> Result<(), ActivityError> {
        let why = match copies::sha256_of(path).await {
            Ok(sha256) if sha256 == part.sha256 => return Ok(()),
            Ok(_) => "its SHA-256 differs".to_owned(),
            Err(error) => format!("the copy can't be read: {error}"),
        };
        let removed = fs::remove_file(path).await;
        removed.map_err(|error| copies::not_written(path, &error))?;
        Err(self.damaged(part, &why))
    }

    /// The script's own check passes a snapshot that a restore refuses.
    async fn check_snapshot(&self, path: PathBuf) -> Result<(), ActivityError> {
        let why = match EtcdFile::examine_in_background(path).await {
            Ok(file) if file.has_checksum => return Ok(()),
            Ok(_) => "it has no checksum at its end".to_owned(),
            Err(why) => why,
        };
        let message = format!("the snapshot of {} can't be restored: {why}", self.host.node());
        Err(ActivityError::permanent(BACKUP_FAILED, message))
    }

    fn damaged(&self, part: &BackupPart, why: &str) -> ActivityError {
        let node = self.host.node();
        let message = format!("{} on {node} did not arrive intact: {why}", part.name);
        ActivityError::transient("damaged-copy", message)
    }
}

/// Gives the directory to the user's program, which may be run again after a crash.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UploadEtcdBackup {
    /// Made again if another machine has taken the run over.
    pub copy: CopyEtcdBackup,
    pub program: String,
}

impl ClusterActivity for UploadEtcdBackup {
    card!("upload-etcd-backup", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("upload the etcd backup with {}", self.program)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("RUN {} DIRECTORY", self.program)]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn node(&self) -> Option<&NodeName> {
        Some(self.copy.host.node())
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Err(self.copy.host.gone())
    }

    fn permissions() -> Vec<Permission> {
        EXEC_ON_HOSTS.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        TRANSFER_TIME
    }

    fn limits(&self) -> ActivityOptions {
        waits(TRANSFER_LIMIT * 2)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let dir = self.copy.fetch(&cx).await?.display().to_string();
        cx.progress(format!("uploading {dir}"));
        command::run_within(Path::new(&self.program), &[dir], TRANSFER_LIMIT).await
    }
}
