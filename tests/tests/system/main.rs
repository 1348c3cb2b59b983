//! Tests that span several crates.
//!
//! Some binaries stay apart: `bytes` replaces the allocator, `real_api` needs a Kubernetes control
//! plane, and `real_raft` mostly waits, so it runs alongside.
#![cfg(test)]
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test matches only the cases that it is about"
)]

mod adopt;
mod alerts;
mod allowed;
mod checks;
mod cluster_history;
mod cluster_replica;
mod clusters;
mod connect;
mod coverage;
mod damage;
mod dry_runs;
mod exec;
mod first_window;
mod gone_nodes;
mod histories;
mod hooks;
mod hosted;
mod http_clients;
mod impact;
mod judge;
mod kill;
mod kubectl;
mod kuryr;
mod large_lists;
mod late_findings;
mod leases;
mod lost_reply;
mod manual;
mod many_clusters;
mod mirror;
mod network;
mod operators;
mod ovn_central;
mod owners;
mod plans;
mod printed_commands;
mod rbac;
mod recorded;
mod released_runs;
mod replicas;
mod rooms;
mod runbook;
mod runner;
mod shapes;
mod shim;
mod snapshot;
mod unfinished;
mod unpaused;
mod update;
mod upstream;
mod vsphere;
mod worse;

use windlass_native as _;
