//! `cluster-update` and `eus-update`.

mod canary;
mod continued;
mod disconnected;
mod enforce_pause;
mod etcd_backup;
mod eus;
mod explained;
mod hazards;
pub(crate) mod prepull;
mod probes;
mod rhel;
mod service;
mod single_node;
mod target;
mod weekends;
mod whole;
