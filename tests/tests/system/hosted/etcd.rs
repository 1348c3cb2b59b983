//! The etcd of hosted clusters.

mod command;
mod files;
mod guard;
mod hazards;
mod proofs;
mod real;
mod replace;
mod restore;
mod snapshot;
mod support;
