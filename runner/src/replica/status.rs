//! How far the replica lags behind the journal.

use std::path::Path;

use windlass_engine::Timestamp;
use windlass_engine::replica::ReplicaState;

use super::saved::{IN_CLUSTER, NONE, SavedReplica};
use crate::failure::Failure;
use crate::journal::JournalView;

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

impl ReplicaStatus {
    /// Compares the replica's last known position with the journal records that it should hold.
    pub fn read(journal: &JournalView, run_of: Option<&str>) -> Result<Option<Self>, Failure> {
        let Some(saved) = SavedReplica::current(&journal.dir)? else {
            return Ok(None);
        };
        // A fleet's run is in no cluster, and so is one that works on this machine alone.
        if saved.target == IN_CLUSTER
            && run_of.is_none_or(|id| id == windlass_cluster::Cluster::NONE)
        {
            return Ok(None);
        }
        let state = saved.last_known(run_of).state;
        // No worker has had this cluster yet.
        if saved.is_default && state == ReplicaState::default() {
            return Ok(None);
        }
        let is_default = saved.is_default;
        let (behind, since) =
            journal.records_after(state.held_to, run_of.filter(|_| saved.target == IN_CLUSTER));
        let SavedReplica {
            target, required, ..
        } = saved;
        Ok(Some(Self {
            target,
            required,
            is_default,
            state,
            behind,
            since,
        }))
    }
}

/// Whether a replica was named for the journal. The default one does not count.
pub fn has_replica(journal_dir: &Path) -> bool {
    SavedReplica::current(journal_dir).is_ok_and(|saved| saved.is_some_and(|it| !it.is_default))
}

/// Whether a replica, or `none`, was ever named for the journal. Settings that can't be read are
/// reported when the replica is attached.
pub fn is_replica_chosen(journal_dir: &Path) -> bool {
    let is_off = |saved: Option<SavedReplica>| saved.is_some_and(|it| it.target == NONE);
    SavedReplica::read(journal_dir).is_ok_and(|saved| saved.is_some())
        || SavedReplica::read_default(journal_dir).is_ok_and(is_off)
}
