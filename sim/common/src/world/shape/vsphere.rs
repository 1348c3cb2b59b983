//! The shape of a cluster on vSphere.

use serde::{Deserialize, Serialize};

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
