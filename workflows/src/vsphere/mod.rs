//! The virtual hardware of a cluster on vSphere: the workflow, and the ride on an update's reboots.
//!
//! Seam: `update` uses `ride`.

mod hardware;
mod node;
pub(crate) mod ride;

pub(crate) use hardware::VSPHERE_HARDWARE;
pub use hardware::{HardwareUpgraded, VsphereHardware};
pub use node::stopped_vm;
