//! A mirror in the cluster itself: Secrets in the namespace of windlass, so that whoever may go on with a maintenance finds its
//! records where the maintenance is, and ordinary readers of the cluster do not.
//!
//! One Secret says what there is: how many pieces of which run, and which runs have ended. The others hold a run's events,
//! piece by piece. A piece counts once the first one says so; a piece that is full is never written again. Every write goes
//! past the fence, and names the version of the object that it changes.

mod read;
mod secret;
mod target;

pub use read::read_cluster;
pub use target::ClusterReplica;

use windlass_engine::replica::ReplicaError;

use crate::error::{CallError, CallFailure};

/// How large a piece gets, in bytes. The last one is written anew with each commit, so small ones spare the cluster's etcd.
pub const CHUNK_BYTES: usize = 64 << 10;

/// So many pieces a journal may have at the most: 8 MiB, a thousandth of what an etcd holds.
pub const MOST_CHUNKS: u32 = 128;

/// What a call's end means for the mirror.
fn describe(error: &CallError) -> ReplicaError {
    if error.is_forbidden() {
        let permission = error.call.permission();
        return ReplicaError::trouble(format!(
            "permission missing: {permission}; `windlass rbac WORKFLOW --mirror cluster` prints the roles that this login needs"
        ));
    }
    match &error.failure {
        // Whoever lost the cluster has no business in it, the mirror included.
        CallFailure::Fenced(_) => ReplicaError::refused(error),
        CallFailure::Answered { .. }
        | CallFailure::NotSent(_)
        | CallFailure::Lost(_)
        | CallFailure::TimedOut(_)
        | CallFailure::NoCredentials(_)
        | CallFailure::Unreadable(_) => ReplicaError::trouble(error),
    }
}
