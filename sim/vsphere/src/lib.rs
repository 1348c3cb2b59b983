//! The cluster's vCenter: the part of its SOAP API that an upgrade of virtual hardware needs.
//!
//! It refuses what a real one can't parse. A virtual machine's power reaches its node through a
//! controller.

mod collector;
mod controller;
mod handle;
mod inventory;
mod methods;
mod objects;
mod operations;
mod properties;
mod quorum;
mod schema;
mod state;
mod tasks;
mod tree;
mod wire;

pub use controller::VirtualPower;
pub use handle::{ServedVcenter, Vcenter};
pub use inventory::{EsxHost, Power, UpgradePolicy, UpgradeSchedule, UpgradeStatus, Vm};
pub use quorum::QuorumReports;
pub use state::{VcenterCall, VmLeftover};
pub use windlass_sim_common::world::shape::vsphere::VsphereShape;

/// The vCenter's host name.
pub const SERVER: &str = "vcenter.harbour.example.com";
/// The login of a [served](Vcenter::serve) vCenter.
pub const USER: &str = "windlass@vsphere.local";
pub const PASSWORD: &str = "<Bollard-7f3a9c&\"";
/// The part of the password that no encoding changes.
pub const SECRET: &str = "Bollard-7f3a9c";
/// Names the cluster's template, where other virtual machines are named by their node.
pub const TEMPLATE: &str = "template";
