//! Kube-OVN's databases and workloads.

mod files;
mod hazards;
mod joining;
mod model;
mod rollouts;
mod support;
