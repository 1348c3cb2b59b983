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
mod adopted_migration;
mod alerts;
mod allowed;
mod canary;
mod checks;
mod cluster_history;
mod cluster_mirror;
mod clusters;
mod connect;
mod continued;
mod coverage;
mod damage;
mod disconnected;
mod dry_runs;
mod egress;
mod enforce_pause;
mod etcd_backup;
mod eus_update;
mod exec;
mod explained;
mod first_window;
mod hazards;
mod histories;
mod hooks;
mod host_policies;
mod hosted;
mod judge;
mod kill;
mod kubectl;
mod kuryr;
mod large_lists;
mod leases;
mod manual;
mod many_clusters;
mod mirrors;
mod network_away;
mod network_cancel;
mod network_command;
mod network_hazards;
mod network_live;
mod network_migration;
mod network_rollback;
mod network_stall;
mod operators;
mod ovn_bad_input;
mod ovn_central;
mod ovn_copies;
mod ovn_directory;
mod ovn_endings;
mod ovn_hazards;
mod ovn_objects;
mod ovn_repairs;
mod plans;
mod prepull;
mod probes;
mod raft_backend;
mod raft_model;
mod rbac;
mod real_mirror;
mod reboot_openstack;
mod reboot_ssh;
mod recorded;
mod release_mirror;
mod released_runs;
mod rhel;
mod runbook;
mod runner;
mod shim;
mod single_node;
mod snapshot;
mod target;
mod texts;
mod update_service;
mod upstream;
mod vendor_text;
mod vsphere;
mod weekends;
mod whole_update;

/// The same as in the binary: the simulator allocates many small JSON values.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
