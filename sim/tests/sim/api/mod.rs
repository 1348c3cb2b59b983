//! The simulated API server, through its `tower::Service`, in memory and on virtual time.

mod conformance;
mod discovery;
mod dry_runs;
mod dumps;
mod evictions;
mod faults;
mod frozen;
mod harness;
mod kube_client;
mod leases;
mod lists;
mod objects;
mod served;
mod watches;
