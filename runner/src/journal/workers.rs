//! Which worker drives which run.

use std::collections::BTreeMap;

use windlass_engine::OpenRun;
use windlass_engine::journal::LockOwner;
use windlass_etcd::claim_unit;

/// The live workers of a journal.
pub enum JournalWorkers {
    /// A directory has at most one.
    Single(Option<LockOwner>),
    /// In etcd: the holder of each claim, by its unit.
    Claims(BTreeMap<String, LockOwner>),
}

impl JournalWorkers {
    pub fn of(&self, run: &OpenRun) -> Option<&LockOwner> {
        match self {
            Self::Single(worker) => worker.as_ref(),
            Self::Claims(claims) => claims.get(&claim_unit(run.run, run.cluster.as_deref())),
        }
    }

    /// Each process once.
    pub fn all(&self) -> Vec<&LockOwner> {
        let mut workers: Vec<&LockOwner> = match self {
            Self::Single(worker) => worker.iter().collect(),
            Self::Claims(claims) => claims.values().collect(),
        };
        workers.sort_by_key(|worker| (&worker.host, worker.pid));
        workers.dedup_by_key(|worker| (worker.host.clone(), worker.pid));
        workers
    }
}
