//! The virtual hardware of a cluster on vSphere: the workflow, and the ride on an update's reboots.

mod hardware;
pub(crate) mod node;
pub(crate) mod ride;

pub(crate) use hardware::VSPHERE_HARDWARE;
pub use hardware::{HardwareUpgraded, VsphereHardware};
