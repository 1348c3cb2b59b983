//! Operations on clusters and hosts, each an activity of the engine. Never touches the journal.
//!
//! Activities are grouped by subject: [`update`], [`network`], [`kuryr`], [`ovn`], [`hosted`],
//! [`preflight`], [`drain`] and [`windows`]. They reach a cluster through
//! [`windlass_cluster::Cluster`] only.
//! [`condition`] holds the pure functions that [`wait_for`] evaluates.

pub mod alerts;
pub mod backup;
pub mod card;
pub mod condition;
pub mod drain;
pub mod fleet;
pub mod helper_pod;
pub mod hooks;
pub mod hosted;
pub mod in_force;
pub mod kuryr;
mod local;
pub mod mirror;
pub mod network;
pub mod operators;
pub mod ovn;
mod owner;
pub mod parse;
pub mod poll;
pub mod preflight;
pub mod rbac;
pub mod recorder;
pub mod registry;
mod spread;
#[cfg(test)]
mod testing;
mod text;
mod undone;
pub mod update;
pub mod vsphere;
mod wait;
pub mod watch;
pub mod windows;

pub use wait::{API_LOST, OUTAGE_BUDGET, WaitOptions, WaitOutcome, wait_for};
