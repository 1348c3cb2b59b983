//! The options for what happens around the steps of any workflow.

use windlass_runner::Failure;
use windlass_workflows::Extras;

use super::alerts::AlertArgs;
use super::hooks::HookArgs;
use super::workloads::WorkloadArgs;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct ExtrasArgs {
    #[command(flatten)]
    alerts: AlertArgs,
    #[command(flatten)]
    hooks: HookArgs,
    #[command(flatten)]
    workloads: WorkloadArgs,
}

impl ExtrasArgs {
    pub(super) fn extras(&self) -> Result<Extras, Failure> {
        Ok(Extras {
            alerts: self.alerts.settings()?,
            hooks: self.hooks.hooks()?,
            workloads: self.workloads.settings()?,
            is_canary_cluster: false,
        })
    }
}
