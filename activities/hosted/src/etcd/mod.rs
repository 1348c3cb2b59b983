//! The etcd of a hosted cluster: its status, snapshots, replacing a member, and restoring all.

mod check;
mod container;
mod file;
mod guard;
mod layout;
mod next;
mod observe;
mod query;
mod rbac;
pub mod replace;
pub mod restore;
mod snapshot;
mod status;
#[cfg(test)]
mod tests;
mod wait;

pub use check::{CheckEtcd, EtcdReport};
pub use container::TRANSFER_LIMIT;
pub use file::{EtcdFile, SnapshotOrigin};
pub use layout::{STATEFUL_SET, WRITERS, bytes_text, claim_name};
pub use observe::read_etcd;
pub use rbac::READ_ETCD;
pub use snapshot::{EtcdSnapshot, RemoveEtcdScratch, SaveEtcdSnapshot, scratch_file};
pub use status::{
    EtcdMember, EtcdPeer, EtcdStatus, KeyHash, MemberObject, MemberReport, OperatorRepair,
};
pub use wait::{AwaitEtcdHealthy, AwaitEtcdRepair};
