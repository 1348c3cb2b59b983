//! Finds the open runs, and those of one unit, without reading all heads.
//!
//! The index describes the runs that were created up to a revision, and readers ask etcd for the
//! heads that were created since. So appends need not maintain it, and it stays right beside a build
//! that does not know it. It only says which heads to read; they alone say what has ended.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_engine::RunId;
use windlass_engine::journal::RunHead;

use crate::api::{KvCondition, KvOperation, KvRange, MAX_OPERATIONS, to_json};
use crate::error::EtcdResult;
use crate::head::HeadEntry;
use crate::read::EtcdRun;
use crate::session::EtcdSession;
use crate::store::{EtcdStore, modified};

#[derive(Default, Serialize, Deserialize)]
struct StoredIndex {
    /// The revision that created the journal. Keys that were copied to another etcd have others.
    origin: i64,
    /// Each run that was created by then is in `open`, or has a key under `ended/`.
    revision: i64,
    /// With their units.
    open: BTreeMap<RunId, String>,
}

/// The index as it was read. One that is missing or can't be trusted describes no run.
struct RunIndex {
    stored: StoredIndex,
    modified: i64,
    read_at: i64,
}

impl EtcdStore {
    /// The open runs, oldest first.
    pub fn open_runs(&self) -> EtcdResult<Vec<EtcdRun>> {
        let index = self.index(0)?.stored;
        let mut heads = self.indexed_heads(&index, BTreeSet::new())?;
        heads.retain(|head| !head.position().ended);
        self.describe_each(&heads)
    }

    /// The positions of the open runs and of those in `also`, oldest first.
    pub fn open_heads(&self, also: &[RunId]) -> EtcdResult<Vec<RunHead>> {
        let heads = self.open_entries(also, 0)?;
        Ok(heads.iter().map(HeadEntry::position).collect())
    }

    /// The open and the ended runs of a unit, oldest first.
    pub fn runs_of(&self, unit: &str) -> EtcdResult<Vec<EtcdRun>> {
        let mut index = self.index(0)?.stored;
        let folder = self.keys().ended(unit, "");
        let ended = self.list(KvRange::under(&folder))?.into_iter();
        let ended = ended.filter_map(|entry| entry.key.strip_prefix(&folder)?.parse().ok());
        index.open.retain(|_, of| of == unit);
        let mut heads = self.indexed_heads(&index, ended.collect())?;
        heads.retain(|head| head.unit() == unit);
        self.describe_each(&heads)
    }

    /// Enters the runs that have started or ended since the last time. Readers are right without
    /// it, but read the heads of those runs too.
    pub fn update_index(&self) -> EtcdResult<()> {
        let index = self.index(0)?;
        let known = &index.stored;
        let heads = self.indexed_heads(known, BTreeSet::new())?;
        let (ended, open): (Vec<_>, Vec<_>) = heads.iter().partition(|head| head.position().ended);
        let open = open.iter().map(|head| (head.run, head.unit().to_owned()));
        let next =
            StoredIndex { origin: known.origin, revision: index.read_at, open: open.collect() };
        if ended.is_empty() && next.open == known.open {
            return Ok(());
        }
        // Such a key is harmless if it arrives twice, or after its run was removed.
        for heads in ended.chunks(MAX_OPERATIONS) {
            let keys = heads.iter().map(|it| self.keys().ended(it.unit(), it.run));
            let puts = keys.map(|key| KvOperation::Put(key, Vec::new()));
            self.transact(Vec::new(), puts.collect())?;
        }
        let key = self.keys().index();
        // If another worker was first, its index is as good.
        let is_unchanged = KvCondition::ModifiedAt(key.clone(), index.modified);
        let put = KvOperation::Put(key, to_json(&next)?);
        self.transact(vec![is_unchanged], vec![put]).map(drop)
    }

    /// The heads of the index's open runs, of newer runs and of `also`. An open run that has lost its
    /// head gets a substitute, so that it still blocks its cluster.
    fn indexed_heads(
        &self,
        index: &StoredIndex,
        mut also: BTreeSet<RunId>,
    ) -> EtcdResult<Vec<HeadEntry>> {
        also.extend(index.open.keys());
        let found = self.some_heads(index.revision, also, 0)?;
        let has_head: BTreeSet<RunId> = found.iter().map(|head| head.run).collect();
        let mut heads = Vec::new();
        for (run, unit) in index.open.iter().filter(|(run, _)| !has_head.contains(run)) {
            heads.extend(self.lost_head(*run, unit)?);
        }
        heads.extend(found);
        Ok(heads)
    }

    /// As of a revision; 0 is now.
    pub(crate) fn open_entries(&self, also: &[RunId], revision: i64) -> EtcdResult<Vec<HeadEntry>> {
        let index = self.index(revision)?.stored;
        let runs = index.open.keys().chain(also).copied().collect();
        let mut heads = self.some_heads(index.revision, runs, revision)?;
        heads.retain(|head| !head.position().ended || also.contains(&head.run));
        Ok(heads)
    }

    fn index(&self, revision: i64) -> EtcdResult<RunIndex> {
        let keys = [self.keys().meta(), self.keys().index()];
        let found = self.read_keys(&keys, revision)?;
        let [meta, entry] = keys.map(|key| found.entries.iter().find(|entry| entry.key == key));
        let origin = meta.map_or(0, |meta| meta.created);
        let stored = entry.and_then(|entry| {
            let stored: StoredIndex = entry.parse().ok()?;
            (stored.origin == origin && stored.revision < entry.modified).then_some(stored)
        });
        Ok(RunIndex {
            stored: stored.unwrap_or(StoredIndex { origin, ..StoredIndex::default() }),
            modified: modified(entry),
            read_at: found.revision,
        })
    }
}

impl EtcdSession {
    /// As [`EtcdStore::open_heads`], but waits for etcd as this session's appends do.
    pub fn open_heads(&self) -> EtcdResult<Vec<RunHead>> {
        self.store().enduring().open_heads(&[])
    }
}
