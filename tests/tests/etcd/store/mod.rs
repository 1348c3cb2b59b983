//! The crate `windlass-etcd` by itself.

mod access;
mod certificates;
mod claims;
#[path = "../../../../engine/tests/engine/journal_suite/contract.rs"]
mod contract;
mod faults;
mod inbox;
mod index;
mod memory;
mod runs;
mod support;
mod watch;
