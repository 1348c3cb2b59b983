//! ovn-central, where Kube-OVN runs OVN's two databases as separate Raft clusters. State is read
//! from every member, checked by one guard, and changed one step at a time. In member replacement
//! order: [`check`], [`directory`], [`backup`], [`kick`], [`members`], [`label`], [`central`],
//! [`monitor`], [`clients`].

pub mod backup;
pub mod central;
pub mod check;
pub mod clients;
mod database;
pub mod directory;
mod exact;
mod facts;
#[cfg(test)]
pub(crate) mod fixtures;
mod guard;
mod installation;
pub mod interference;
pub mod kick;
pub mod label;
pub mod members;
pub mod monitor;
mod observe;
mod placement;
mod raft;
mod rbac;
pub mod recheck;
mod rollout;
mod silence;
pub mod status;
mod template;

use std::net::IpAddr;

pub use database::Database;
pub use exact::ExactRequests;
pub use facts::{
    Central, CentralNode, CentralPod, Raft, RaftMember, RaftMemberState, RaftProblem,
    RaftProblemKind,
};
pub use guard::{DisruptiveAction, Evidence, QuorumRefusal, allow};
pub use installation::{Installation, Installer, OvnNamespace};
pub use placement::MemberPlacement;
pub use rbac::in_namespace;
pub use status::{
    ChangePhase, Election, Membership, PendingMemberChange, RaftConnection, RaftStatus, Role,
    ServerRef, StatusError,
};

/// The default namespace of Kube-OVN.
pub const NAMESPACE: &str = "kube-system";

/// The usual cause of a join that does not end.
const CHECK_RAFT_PORTS: &str =
    "check that it reaches the other members on the Raft ports, by default TCP 6643 and 6644";

/// Defaults are left out of inputs, so that runs recorded before a field existed replay.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Formats addresses for `NODE_IPS`: `172.18.0.3,172.18.0.4`.
pub fn list(addresses: &[IpAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// The command that scales a workload, given with its namespace. It is a patch, because the run's
/// roles don't allow `kubectl scale`.
pub fn scale_command(workload: &str, replicas: usize) -> String {
    format!(r#"kubectl patch {workload} -p '{{"spec":{{"replicas":{replicas}}}}}'"#)
}

fn see_logs(namespace: &OvnNamespace) -> String {
    format!("see `kubectl logs -n {namespace} -l app=ovn-central` with a login that may read logs")
}
