//! Hosted control planes.
#![cfg(test)]

mod backup;
mod etcd;
mod management;
mod pool_replace;
mod relocate;
mod restart;
mod restore;
mod roles;
mod update;

/// The same as in the binary: the simulator allocates many small JSON values.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
