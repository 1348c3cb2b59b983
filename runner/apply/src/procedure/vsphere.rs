//! The options that name a hardware version and its vCenters.

use windlass_activities::vsphere::{HardwareGoal, VcenterName};
use windlass_runner::Failure;

use super::words::listed;

/// The oldest version that a supported cluster runs on.
const OLDEST: u8 = 15;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct VcenterArgs {
    /// The vCenter of the nodes, which gets the login in GOVC_USERNAME and GOVC_PASSWORD; may be
    /// repeated [default: the one in GOVC_URL]
    #[arg(long, value_name = "HOST")]
    pub vcenter: Vec<String>,
}

impl VcenterArgs {
    pub(super) fn goal(&self, version: &str) -> Result<HardwareGoal, Failure> {
        let number = version.trim();
        let number = number.strip_prefix("vmx-").unwrap_or(number).parse().ok();
        let number = number.filter(|it| (OLDEST..100).contains(it));
        let version = number.ok_or_else(|| {
            let message = format!("{version:?} is not a hardware version from {OLDEST} on");
            Failure::usage(message, "write it as in: 19, or vmx-19")
        })?;
        let refuse = |why: String| {
            let next = "name it as in: --vcenter vcenter.example.com, and set GOVC_USERNAME and \
                 GOVC_PASSWORD";
            Failure::usage(why, next)
        };
        let named = listed(&self.vcenter).into_iter().map(VcenterName::try_from);
        let mut vcenters = named.collect::<Result<Vec<_>, _>>().map_err(refuse)?;
        if vcenters.is_empty() {
            let url = std::env::var("GOVC_URL").ok().filter(|it| !it.is_empty());
            let url = url.ok_or_else(|| refuse("no vCenter is named".to_owned()))?;
            let name = VcenterName::in_url(&url);
            vcenters.push(name.map_err(|why| refuse(format!("GOVC_URL: {why}")))?);
        }
        vcenters.sort();
        vcenters.dedup();
        Ok(HardwareGoal { version, vcenters })
    }
}

/// The same for an update.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct UpdateHardwareArgs {
    /// On vSphere, have the update's reboots upgrade the nodes' VMs to this hardware version
    #[arg(long, value_name = "VERSION")]
    pub vsphere_hardware: Option<String>,
    #[command(flatten)]
    pub vcenters: VcenterArgs,
}

impl UpdateHardwareArgs {
    pub(super) fn goal(&self) -> Result<Option<HardwareGoal>, Failure> {
        let Some(version) = &self.vsphere_hardware else {
            if self.vcenters.vcenter.is_empty() {
                return Ok(None);
            }
            let message = "--vcenter has no use without a hardware version";
            return Err(Failure::usage(message, "add --vsphere-hardware 19"));
        };
        self.vcenters.goal(version).map(Some)
    }
}
