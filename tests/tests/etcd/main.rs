//! The journal in etcd, on real members.
#![cfg(test)]

mod commands;
mod members;
mod store;
mod storm;
mod workers;
