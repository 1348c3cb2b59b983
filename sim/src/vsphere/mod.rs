//! The cluster's vCenter: the part of its SOAP API that an upgrade of virtual hardware needs.
//!
//! It refuses what a real one can't parse. A virtual machine's power reaches its node through a
//! controller.

mod collector;
mod handle;
mod inventory;
mod methods;
pub(crate) mod objects;
mod operations;
mod properties;
mod schema;
mod state;
mod wire;

use serde::{Deserialize, Serialize};

pub use handle::{ServedVcenter, Vcenter};
pub use inventory::{EsxHost, Power, UpgradePolicy, UpgradeSchedule, UpgradeStatus, Vm};
pub use state::{VcenterCall, VmLeftover};

/// The vCenter's host name.
pub const SERVER: &str = "vcenter.harbour.example.com";
/// The login of a [served](Vcenter::serve) vCenter.
pub const USER: &str = "windlass@vsphere.local";
pub const PASSWORD: &str = "<Bollard-7f3a9c&\"";
/// The part of the password that no encoding changes.
pub const SECRET: &str = "Bollard-7f3a9c";
/// Names the cluster's template, where other virtual machines are named by their node.
pub const TEMPLATE: &str = "template";

/// What a cluster on vSphere runs on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct VsphereShape {
    /// The version of each host of the compute cluster.
    pub hosts: Vec<String>,
    /// The hardware version of the virtual machines and the template.
    pub version: u8,
    /// Whether a guest's restart runs a scheduled upgrade. VMware's documents disagree.
    pub restart_upgrades: bool,
    /// Whether the cluster was installed before its Infrastructure named the vCenter.
    pub legacy: bool,
    /// The folder that holds the datacenter. With one, a second datacenter has a template of the
    /// same name.
    pub datacenter_folder: Option<String>,
}

impl Default for VsphereShape {
    fn default() -> Self {
        Self {
            hosts: vec!["8.0.2".to_owned(); 3],
            version: 15,
            restart_upgrades: true,
            legacy: false,
            datacenter_folder: None,
        }
    }
}
