//! The etcd of hosted clusters.

mod command;
mod files;
mod hazards;
mod proofs;
mod real;
mod repairs;
mod replace;
mod restore;
mod snapshot;
mod support;
