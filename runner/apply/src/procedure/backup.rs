//! `--etcd-backup`.

use std::path::{Path, PathBuf};

use windlass_activities::backup::BackupSettings;
use windlass_cluster::hosts::HostAccess;
use windlass_runner::Failure;

use super::central::is_login;
use super::words::absolute;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct BackupArgs {
    /// Back up etcd into this directory: before each hop and at the end of an update, or before a
    /// migration
    #[arg(long, value_name = "DIR")]
    etcd_backup: Option<PathBuf>,
    /// Back up etcd, and run this program with the directory of each backup as its argument
    #[arg(long, value_name = "PROGRAM|FILE")]
    etcd_backup_upload: Option<String>,
    /// Take the backups over ssh as this user [default: in the machine-config daemon's pod]
    #[arg(long, value_name = "USER")]
    etcd_backup_ssh: Option<String>,
    /// In a rehearsal, backups stay beside its journal and nothing is uploaded.
    #[arg(skip)]
    pub simulated: bool,
}

impl BackupArgs {
    pub(super) fn settings(&self) -> Result<Option<BackupSettings>, Failure> {
        let program = |text: &String| {
            if text.contains('/') { absolute(Path::new(text)) } else { text.clone() }
        };
        let settings = BackupSettings {
            dir: self.etcd_backup.as_deref().map(absolute),
            upload: self.etcd_backup_upload.as_ref().map(program),
            access: self.access()?,
        };
        if settings.dir.is_none() && settings.upload.is_none() {
            return match self.etcd_backup_ssh {
                None => Ok(None),
                Some(_) => Err(Failure::usage(
                    "--etcd-backup-ssh does not say where the backups go",
                    "add --etcd-backup DIR or --etcd-backup-upload PROGRAM",
                )),
            };
        }
        let advice = "name a directory that you may write to, or a program without arguments";
        settings.check().map_err(|why| Failure::usage(why, advice))?;
        Ok(Some(if self.simulated {
            BackupSettings { access: settings.access, ..BackupSettings::default() }
        } else {
            settings
        }))
    }

    fn access(&self) -> Result<HostAccess, Failure> {
        match self.etcd_backup_ssh.clone() {
            None => Ok(HostAccess::Daemon),
            Some(user) if is_login(&user) => Ok(HostAccess::Ssh { user }),
            Some(user) => Err(Failure::usage(
                format!("{user:?} is not a user name"),
                "write it as in: --etcd-backup-ssh core",
            )),
        }
    }
}
