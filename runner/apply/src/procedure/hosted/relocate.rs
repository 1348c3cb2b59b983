//! Arguments of `hosted-move`.

use windlass_runner::Failure;
use windlass_workflows::hosted::HostedSettings;
use windlass_workflows::hosted::relocate::HostedMove;

use super::settings::{HostedArgs, HostedOptions, HostedSettingsArgs};

#[derive(clap::Args, Clone, Debug)]
pub struct HostedMoveArgs {
    /// The kubeconfig context of the management cluster to move to
    #[arg(long, value_name = "CONTEXT")]
    pub to_context: Option<String>,
    #[command(flatten)]
    pub settings: HostedSettingsArgs,
}

impl HostedArgs for HostedMoveArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_MOVE
    }

    fn settings(&self) -> &HostedSettingsArgs {
        &self.settings
    }

    fn input(&self, settings: HostedSettings) -> Result<HostedOptions, Failure> {
        let to_context = self.to_context.clone().ok_or_else(|| {
            Failure::usage(
                "hosted-move needs a target",
                "add --to-context CONTEXT; `oc config get-contexts` lists them",
            )
        })?;
        HostedOptions::of(&HostedMove { settings, to_context })
    }
}
