//! The options for what happens around the steps of any workflow.

use windlass_runner::Failure;
use windlass_workflows::Extras;

use super::alerts::AlertArgs;
use super::hooks::HookArgs;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct ExtrasArgs {
    #[command(flatten)]
    alerts: AlertArgs,
    #[command(flatten)]
    hooks: HookArgs,
}

impl ExtrasArgs {
    pub(super) fn extras(&self) -> Result<Extras, Failure> {
        Ok(Extras {
            alerts: self.alerts.settings()?,
            hooks: self.hooks.hooks()?,
        })
    }
}
