//! Hosted control planes.

mod backup;
mod etcd;
mod management;
mod pool_replace;
mod refusals;
mod relocate;
mod restart;
mod restore;
mod roles;
mod update;
