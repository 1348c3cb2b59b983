//! How far the replica lags behind the journal.

use windlass_engine::Timestamp;
use windlass_engine::replica::ReplicaState;

/// Selects the replica in the target cluster. Use `./cluster` for a directory of that name.
pub const IN_CLUSTER: &str = "cluster";

/// The target of a replica whose saved settings can't be read. A directory has an absolute path.
pub const UNKNOWN_REPLICA: &str = "unknown";

/// The way out, for every message about a required replica that does not work.
pub const GIVE_UP_REPLICA: &str = "windlass resume --replica none --replica-lost '…'";

/// A run's replica and its lag.
pub struct ReplicaStatus {
    pub target: String,
    pub required: bool,
    /// Whether it is used without having been named.
    pub is_default: bool,
    pub state: ReplicaState,
    pub behind: u64,
    pub since: Option<Timestamp>,
}
