//! What happened to the hosted clusters, for tests to assert on.

use chrono::{DateTime, Utc};

/// The events since the start, each list oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostedLedger {
    pub requests: Vec<RecordedRelease>,
    pub rolls: Vec<NodeRoll>,
    pub destroyed: Vec<DestroyedMachine>,
    /// The cluster's name and the `restart-date`, for each one passed on to a control plane.
    pub restarts: Vec<(String, String)>,
}

/// A change of `spec.release.image`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedRelease {
    pub cluster: String,
    /// `None` for the control plane.
    pub pool: Option<String>,
    /// The image if it is no known release.
    pub version: String,
    pub at: DateTime<Utc>,
}

/// A node that rebooted for an in-place update, or that a rollout replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRoll {
    pub cluster: String,
    pub pool: String,
    pub node: String,
    /// Whether this node, or the one that it replaced, was rolled before.
    pub again: bool,
    pub at: DateTime<Utc>,
}

/// An instance that was terminated, or a host that was wiped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestroyedMachine {
    pub cluster: String,
    pub pool: String,
    pub machine: String,
    pub node: String,
    pub cause: DestructionCause,
    pub at: DateTime<Utc>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DestructionCause {
    /// Its template was outdated.
    Rollout,
    ScaleDown,
    PoolDeleted,
    HealthCheck,
    ClusterDeleted,
    /// A client deleted its Machine or unbound its Agent.
    Client,
}

impl DestructionCause {
    /// Whether the machine went without a request for that in its pool's spec.
    pub fn is_loss(self) -> bool {
        matches!(self, Self::HealthCheck | Self::ClusterDeleted | Self::Client)
    }
}
