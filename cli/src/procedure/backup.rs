//! `--etcd-backup`.

use windlass_activities::backup::BackupTerms;
use windlass_runner::Failure;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct BackupArgs {}

impl BackupArgs {
    pub(super) fn terms(&self) -> Result<Option<BackupTerms>, Failure> {
        Ok(None)
    }
}
