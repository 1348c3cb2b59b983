//! Arguments of `hosted-restart`.

use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::restart::HostedRestart;

use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedRestartArgs {
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
}

impl HostedArgs for HostedRestartArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_RESTART
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        HostedOptions::of(&HostedRestart { settings })
    }
}
