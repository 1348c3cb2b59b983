//! Operations on clusters and hosts, each an activity of the engine. Never touches the journal.
//!
//! Each subject is a crate, and none imports another. This crate gives them one root, and has the
//! little that spans them. They reach a cluster through [`windlass_cluster::Cluster`] only.

pub mod fleet;
pub mod in_force;

pub use windlass_hosted as hosted;
pub use windlass_kuryr as kuryr;
pub use windlass_mirror as mirror;
pub use windlass_network as network;
pub use windlass_operators as operators;
pub use windlass_ovn_central as ovn_central;
pub use windlass_update as update;
pub use windlass_vsphere as vsphere;

pub use windlass_common::wait::{API_LOST, OUTAGE_BUDGET, WaitOptions, WaitOutcome, wait_for};
pub use windlass_common::{
    card, check, condition, drain, gone, lasting, meaning, overtaken, parse, rbac, recorder,
    release, silent, text, windows,
};
pub use windlass_openshift::{self as openshift, alerts, backup, hooks, preflight, registry};

#[cfg(test)]
mod tests;
