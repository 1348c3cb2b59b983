//! An in-cluster journal replica, stored as Secrets in the windlass namespace. Users allowed to
//! continue a maintenance can read it; ordinary cluster readers cannot.
//!
//! An index Secret lists each run's chunk count and the ended runs. The others hold the chunks of
//! events. A chunk counts once the index lists it, and a full chunk is never rewritten. Every write
//! is fenced and conditional on the resource version.

mod kept;
mod read;
mod secret;
mod target;

pub use kept::{KeptHistory, keep, read_kept};
pub use read::read_cluster;
pub use target::ClusterReplica;

use windlass_engine::replica::ReplicaError;

use crate::error::{CallError, CallFailure};

/// The last chunk is rewritten on each commit, so small chunks reduce etcd load.
pub const CHUNK_BYTES: usize = 64 << 10;

/// Maximum chunks per journal: 32 MiB, or 0.4% of etcd's capacity. No reader checks it.
pub const MOST_CHUNKS: u32 = 512;

/// Starts the error of a replica that has so many.
pub const FULL: &str = "it is full";

/// Starts the error of a login whose role does not allow the replica.
pub const PERMISSION_MISSING: &str = "permission missing";

/// Maps a failed call to a replica error.
fn describe(error: &CallError) -> ReplicaError {
    if error.is_permission_missing() {
        let permission = error.call.permission();
        return ReplicaError::trouble(format!(
            "{PERMISSION_MISSING}: {permission}; `windlass rbac WORKFLOW` prints the roles that this \
             login needs"
        ));
    }
    match &error.failure {
        // After losing the lease, even replica writes are forbidden.
        CallFailure::Fenced(_) => ReplicaError::refused(error),
        CallFailure::Answered { .. }
        | CallFailure::NotSent(_)
        | CallFailure::Lost(_)
        | CallFailure::TimedOut(_)
        | CallFailure::NoCredentials(_)
        | CallFailure::Unreadable(_) => ReplicaError::trouble(error),
    }
}
