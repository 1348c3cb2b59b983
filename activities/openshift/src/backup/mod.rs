//! The etcd backup of a standalone cluster: taken on a control-plane host by the vendor's script,
//! copied to this machine, and verified. Its content enters no result, progress text or error.
//!
//! In order: [`FindBackupProblems`] once; [`FindBackupHost`], [`StartEtcdBackup`],
//! [`AwaitEtcdBackup`], [`CopyEtcdBackup`], [`UploadEtcdBackup`] and [`RemoveBackupScratch`].

mod check;
mod copy;
mod file;
mod host;
mod take;

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::Access;
use serde::{Deserialize, Serialize};
use windlass_cluster::command::make_private;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::{Cluster, copies};
use windlass_engine::{ActivityError, RunId};

pub use check::FindBackupProblems;
pub use copy::{CopyEtcdBackup, UploadEtcdBackup};
pub use file::EtcdFile;
pub use host::{BackupHost, FindBackupHost, RemoveBackupScratch, SCRATCH};
pub use take::{AwaitEtcdBackup, BackupPart, EtcdBackup, StartEtcdBackup};

use windlass_common::card::Spread;
use windlass_common::local::command::is_there;

/// The code of an error after which a new backup, from another host, may succeed.
pub const BACKUP_FAILED: &str = "backup-failed";

const SCRIPT_TIME: Spread = Spread::minutes(1, 3);
/// Of a copy, or of an upload: a gigabyte or two.
const TRANSFER_TIME: Spread = Spread::minutes(2, 10);

/// Where backups go. With neither a directory nor a program, they stay beside the journal.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupSettings {
    /// Gets a directory for each backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dir: Option<String>,
    /// A program that is given each backup's directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload: Option<String>,
    #[serde(skip_serializing_if = "HostAccess::is_daemon")]
    pub access: HostAccess,
}

impl BackupSettings {
    /// What one backup needs of a window.
    pub fn needs(&self) -> Duration {
        let transfers = TRANSFER_TIME.times(1 + u64::from(self.upload.is_some()));
        Duration::from_secs(SCRIPT_TIME.plus(transfers).p90_seconds)
    }

    /// Says why this machine can't keep or upload a backup. Writes nothing.
    pub fn check(&self) -> Result<(), String> {
        if let Some(program) = self.upload.as_ref().filter(|program| !is_there(program)) {
            return Err(format!("this machine has no program {program:?} to upload etcd backups"));
        }
        let Some(dir) = &self.dir else {
            return Ok(());
        };
        let nearest = Path::new(dir).ancestors().find(|path| path.symlink_metadata().is_ok());
        let nearest = nearest.unwrap_or(Path::new("."));
        let cause = match rustix::fs::access(nearest, Access::WRITE_OK | Access::EXEC_OK) {
            _ if !nearest.is_dir() => "it is not a directory".to_owned(),
            Ok(()) => return Ok(()),
            Err(error) => error.to_string(),
        };
        Err(format!("etcd backups can't be written to {dir}: {}: {cause}", nearest.display()))
    }

    /// Whether a copy stays on this machine.
    fn keeps_copy(&self) -> bool {
        self.dir.is_some() || self.upload.is_none()
    }

    /// Sends a run's later backups to another directory. A run's input never changes, so a link
    /// among the journal's own files says where.
    pub async fn relocate(cluster: &Cluster, run: RunId, dir: &Path) -> Result<(), ActivityError> {
        make_private(cluster.files()?).await?;
        let link = relocation(cluster, run)?;
        let not_written = |error| copies::not_written(&link, &error);
        if link.is_symlink() {
            std::fs::remove_file(&link).map_err(not_written)?;
        }
        std::os::unix::fs::symlink(dir, &link).map_err(not_written)
    }

    /// The directory that [`relocate`](Self::relocate) has given a run.
    pub fn relocated(cluster: &Cluster, run: RunId) -> Option<PathBuf> {
        relocation(cluster, run).ok()?.read_link().ok()
    }

    fn place(&self, cluster: &Cluster, run: RunId) -> Result<PathBuf, ActivityError> {
        match (Self::relocated(cluster, run), &self.dir) {
            (Some(dir), _) => Ok(dir),
            (None, Some(dir)) => Ok(dir.into()),
            (None, None) => Ok(cluster.files()?.to_owned()),
        }
    }

    /// Holds a run's copy until it is verified; until it is uploaded, if none is kept.
    fn unfinished(&self, cluster: &Cluster, run: RunId) -> Result<PathBuf, ActivityError> {
        Ok(self.place(cluster, run)?.join(format!(".{run}.part")))
    }
}

fn relocation(cluster: &Cluster, run: RunId) -> Result<PathBuf, ActivityError> {
    Ok(cluster.files()?.join(format!("etcd-backups-{run}.moved")))
}
