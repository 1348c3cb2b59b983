//! The journal in etcd, on real members.
#![cfg(test)]

mod archive;
mod commands;
mod damaged;
mod members;
mod names;
mod outages;
mod restore;
mod store;
mod storm;
mod team;
mod workers;
