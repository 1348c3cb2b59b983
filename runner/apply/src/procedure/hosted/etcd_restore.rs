//! Arguments of `hosted-etcd-restore`.

use std::path::{Path, PathBuf};

use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::etcd_restore::HostedEtcdRestore;

use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedEtcdRestoreArgs {
    /// Restore this snapshot [default: the data of the member with the highest revision]
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
}

impl HostedArgs for HostedEtcdRestoreArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_ETCD_RESTORE
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        let from = self.from.as_deref().map(absolute).transpose()?;
        HostedOptions::of(&HostedEtcdRestore { settings, from })
    }
}

/// The run may be resumed from another directory.
fn absolute(file: &Path) -> Result<String, Failure> {
    let refused = |cause: String| {
        Failure::usage(
            format!("--from {} can't be used: {cause}", file.display()),
            "give the path of an etcd snapshot on this machine",
        )
    };
    let path = file.canonicalize().map_err(|e| refused(e.to_string()))?;
    let text = path.into_os_string().into_string();
    text.map_err(|_| refused("its path is not UTF-8".to_owned()))
}
