//! Hosted control planes (HyperShift): operations on a management cluster and its hosted clusters.

pub mod backup;
pub mod checks;
pub mod config;
pub mod etcd;
pub mod guest;
pub mod health;
pub mod interference;
mod limits;
mod outage;
pub mod pause;
pub(crate) mod pods;
pub mod pools;
mod premises;
pub mod rbac;
pub mod readiness;
pub mod recheck;
pub mod relocate;
pub mod remediation;
pub mod replace;
pub mod restart;
pub mod restore;
pub mod scale;
mod silent;
mod state;
mod target;
#[cfg(test)]
pub(crate) mod testing;
pub mod update;

pub use target::{HostedRef, ManagementApi, PeerContext, ResolveHosted};
