//! Which worker drives which run.

use std::collections::BTreeMap;

use windlass_engine::journal::LockOwner;
use windlass_engine::{OpenRun, RunId};
use windlass_etcd::claim_unit;

/// The live workers of a journal.
pub enum JournalWorkers {
    /// A directory has at most one.
    Single(Option<LockOwner>),
    /// In etcd: the holder of each claim, by its unit, and what is in the way of runs.
    Claims(BTreeMap<String, LockOwner>, BTreeMap<RunId, String>),
}

impl Default for JournalWorkers {
    fn default() -> Self {
        Self::Single(None)
    }
}

impl JournalWorkers {
    pub fn of(&self, run: &OpenRun) -> Option<&LockOwner> {
        match self {
            Self::Single(worker) => worker.as_ref(),
            Self::Claims(claims, _) => claims.get(&claim_unit(run.run, run.cluster.as_deref())),
        }
    }

    pub fn obstacle(&self, run: RunId) -> Option<&str> {
        match self {
            Self::Single(_) => None,
            Self::Claims(_, obstacles) => obstacles.get(&run).map(String::as_str),
        }
    }

    /// Each process once.
    pub fn all(&self) -> Vec<&LockOwner> {
        let mut workers: Vec<&LockOwner> = match self {
            Self::Single(worker) => worker.iter().collect(),
            Self::Claims(claims, _) => claims.values().collect(),
        };
        workers.sort_by_key(|worker| (&worker.host, worker.pid));
        workers.dedup_by_key(|worker| (worker.host.clone(), worker.pid));
        workers
    }
}
