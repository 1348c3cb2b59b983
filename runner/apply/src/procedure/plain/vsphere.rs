//! Arguments of `vsphere-hardware`.

use windlass_activities::vsphere::VSPHERE_CHECKS;
use windlass_runner::{Failure, WorkflowInput};
use windlass_workflows::VSPHERE_HARDWARE;
use windlass_workflows::vsphere::VsphereHardware;

use super::settings::{PlainArgs, RunSettingsArgs, workflow_input};
use crate::procedure::vsphere::VcenterArgs;

#[derive(clap::Args, Clone, Debug)]
pub struct VsphereHardwareArgs {
    /// The hardware version, which every host must run: 19 needs ESXi 7.0 U2, 21 needs 8.0 U2
    #[arg(long, value_name = "VERSION")]
    pub to: Option<String>,
    #[command(flatten)]
    pub vcenters: VcenterArgs,
    #[command(flatten)]
    settings: RunSettingsArgs,
}

impl PlainArgs for VsphereHardwareArgs {
    fn name(&self) -> &'static str {
        VSPHERE_HARDWARE
    }

    fn input(&self) -> Result<WorkflowInput, Failure> {
        let version = self.to.as_deref().ok_or_else(|| {
            let message = "vsphere-hardware needs a hardware version";
            Failure::usage(message, "name it as in: --to 19")
        })?;
        let input = VsphereHardware {
            goal: self.vcenters.goal(version)?,
            settings: self.settings.settings(|name| VSPHERE_CHECKS.acceptable(name))?,
        };
        workflow_input(VSPHERE_HARDWARE, &input)
    }
}
