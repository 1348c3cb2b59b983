//! Arguments of `hosted-restore`.

use std::path::PathBuf;

use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::restore::HostedRestore;

use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedRestoreArgs {
    /// The backup, as `oc -n openshift-adp get backups.velero.io` lists it
    #[arg(long, value_name = "BACKUP")]
    // `rehearse` has a global `--from FILE`, and clap needs both to have one type.
    pub from: Option<PathBuf>,
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
}

impl HostedArgs for HostedRestoreArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_RESTORE
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        let from = self.from.as_ref().ok_or_else(|| {
            Failure::usage(
                "hosted-restore needs a backup",
                "add --from BACKUP; `oc -n openshift-adp get backups.velero.io` lists them",
            )
        })?;
        let from = from.display().to_string();
        HostedOptions::of(&HostedRestore { settings, from })
    }
}
