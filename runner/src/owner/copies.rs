//! The histories that replicas hold, and which of them count. It has no I/O.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::replica::KeptHistory;
use windlass_engine::replica::{Adoptable, ReplicaCopy, ReplicaError, adoptable};
use windlass_engine::{Record, RunId};
use windlass_history::run::recorded::EndCause;

use super::lease::LeaseReading;
use crate::restore::end_in;

/// What was read from a cluster's Secrets, from a directory of replicas, or from both.
#[derive(Default)]
pub(crate) struct ClusterCopies {
    pub(crate) replicas: Vec<ReplicaCopy>,
    pub(crate) ended: Vec<KeptHistory>,
    /// The directories of those replicas that are not in the cluster, by journal.
    pub(crate) directories: BTreeMap<String, String>,
}

impl ClusterCopies {
    pub(crate) fn extend(&mut self, other: Self) {
        self.replicas.extend(other.replicas);
        self.ended.extend(other.ended);
        self.directories.extend(other.directories);
    }

    pub(crate) fn runs(&self) -> BTreeSet<RunId> {
        let open = self.replicas.iter().flat_map(|copy| copy.open.keys());
        let ended = self.ended.iter().filter_map(|kept| kept.records.first());
        open.copied().chain(ended.map(|first| first.run)).collect()
    }

    /// The history that this journal has left, whether the run is open or not.
    pub(crate) fn history_in(&self, journal: &str, run: RunId) -> Option<&[Record]> {
        let kept = self.kept(run).find(|kept| kept.journal == journal);
        let open = || self.of(journal).find_map(|copy| copy.open.get(&run));
        Some(kept.map(|kept| &kept.records).or_else(open)?)
    }

    /// Whether this journal's replica says that the run has ended.
    pub(super) fn has_ended(&self, journal: &str, run: RunId) -> bool {
        self.of(journal).any(|copy| copy.ended.contains(&run))
    }

    /// For a run that the lease names no adopter of: the journal that has ended it, or else the one
    /// with its longest history.
    pub(crate) fn journal_with(&self, run: RunId) -> Option<&str> {
        let kept = self.kept(run).next().map(|kept| &kept.journal);
        let ended = self.replicas.iter().find(|copy| copy.ended.contains(&run));
        let ended = kept.or(ended.map(|copy| &copy.journal));
        ended.map(String::as_str).or(self.longest_open(run))
    }

    /// The journal whose replica has most of an open run.
    pub(crate) fn longest_open(&self, run: RunId) -> Option<&str> {
        let open = self.replicas.iter();
        let open = open.filter_map(|copy| Some((copy.open.get(&run)?.len(), &copy.journal)));
        open.max().map(|(_, journal)| journal.as_str())
    }

    /// The latest history of each run that its owner has not ended. A former owner may have given up
    /// its copy, and that hides nothing.
    pub(crate) fn open_runs(&self, lease: &LeaseReading) -> Result<Vec<Adoptable>, ReplicaError> {
        let mut replicas = self.replicas.clone();
        for ReplicaCopy { journal, ended, .. } in &mut replicas {
            ended.retain(|run| lease.adopter(*run).is_none_or(|owner| owner == journal));
        }
        let mut open = adoptable(&replicas)?;
        let end_of = |run| end_in(lease.position(run)?, false);
        // A restored journal that has given up its copy has not ended the run's work.
        open.retain(|found| end_of(found.run).is_none_or(|end| end == EndCause::Abandoned));
        Ok(open)
    }

    fn of(&self, journal: &str) -> impl Iterator<Item = &ReplicaCopy> {
        self.replicas.iter().filter(move |copy| copy.journal == journal)
    }

    fn kept(&self, run: RunId) -> impl Iterator<Item = &KeptHistory> {
        let is_of_run =
            move |kept: &&KeptHistory| kept.records.first().map(|it| it.run) == Some(run);
        self.ended.iter().filter(is_of_run)
    }
}
