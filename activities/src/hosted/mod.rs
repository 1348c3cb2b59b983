//! Hosted control planes (HyperShift): operations on a management cluster and its hosted clusters.

pub mod backup;
pub mod checks;
pub mod etcd;
pub mod pause;
pub mod rbac;
pub mod relocate;
pub mod restore;
pub mod scale;
mod target;
pub(crate) mod tenants;
pub mod wait;

pub use target::{HostedRef, ManagementApi, PeerContext, ResolveHosted};
