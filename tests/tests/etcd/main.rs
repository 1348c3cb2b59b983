//! The journal in etcd, on real members.
#![cfg(test)]

mod members;
mod workers;
mod store;
