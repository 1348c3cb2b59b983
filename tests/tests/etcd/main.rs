//! The journal in etcd, on real members.
#![cfg(test)]

mod commands;
mod members;
mod workers;
mod store;
mod storm;
