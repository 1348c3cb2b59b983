//! Hosted control planes.

mod backup;
mod broken_pools;
mod config;
mod etcd;
mod management;
mod pool_replace;
pub(super) mod recheck;
mod relocate;
mod restart;
mod restore;
pub(super) mod roles;
mod stops;
mod update;
