//! Arguments of `hosted-backup`.

use std::time::Duration;

use windlass_history::report::format::parse_duration;
use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::backup::HostedBackup;

use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedBackupArgs {
    /// How long Velero keeps the backup
    #[arg(long, value_name = "DURATION", default_value = "7d", value_parser = parse_duration)]
    keep: Duration,
    /// Only save a snapshot of etcd, beside the journal; needs no OADP
    #[arg(long, conflicts_with = "keep")]
    etcd_only: bool,
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
}

impl HostedArgs for HostedBackupArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_BACKUP
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        HostedOptions::of(&HostedBackup {
            settings,
            keep_seconds: self.keep.as_secs(),
            etcd_only: self.etcd_only,
        })
    }
}
