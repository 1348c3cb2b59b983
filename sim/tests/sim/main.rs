//! The simulator's integration tests.
#![cfg(test)]

mod api;
mod common;
mod hosted;
mod kuryr;
mod mirror;
mod network;
mod operators;
mod ovn_central;
mod support;
mod update;
mod vsphere;
