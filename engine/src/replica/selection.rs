//! Which records a replica keeps.

use std::collections::{BTreeSet, HashSet};

use tokio::sync::watch;

use super::ReplicaContents;
use crate::event::{Event, Record};
use crate::ids::RunId;
use crate::journal::commits::Interest;
use crate::journal::{Durable, JournalError, LogTail};

/// Records per replica commit: about one busy second's worth.
const BATCH_RECORDS: usize = 1_024;

/// Approximate bytes per commit; a single record may be larger.
const BATCH_BYTES: usize = 1 << 20;

/// Which runs a replica keeps.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    /// Every run in the journal.
    All,
    /// Runs bound to this cluster or to none: the ones its worker drives.
    OfCluster(String),
}

/// Reads the runs that a replica keeps or has, and skips the others without decoding them. A
/// journal may have a replica for each of hundreds of clusters.
pub(super) struct SelectedTail {
    pub(super) log: LogTail,
    selection: Selection,
    pub(super) left_out: Vec<&'static str>,
    pub(super) sleeps_through_others: bool,
    /// The runs that the replica had, or had let go, when it was opened.
    held: BTreeSet<RunId>,
    wanted: HashSet<RunId>,
}

impl SelectedTail {
    pub(super) fn new(log: LogTail, selection: Selection) -> Self {
        Self {
            log,
            selection,
            left_out: Vec::new(),
            sleeps_through_others: false,
            held: BTreeSet::new(),
            wanted: HashSet::new(),
        }
    }

    pub(super) fn rewind(&mut self, held: &ReplicaContents) {
        self.log.rewind();
        self.held = held.runs.keys().chain(&held.let_go).copied().collect();
    }

    /// Whether a run belongs in the replica, once its first record was read.
    pub(super) fn wants(&self, run: RunId) -> bool {
        self.wanted.contains(&run)
    }

    /// Waits until there may be more to read; `false` if the journal is closed.
    pub(super) async fn await_more(&mut self, durable: &mut watch::Receiver<Durable>) -> bool {
        match &self.selection {
            Selection::OfCluster(cluster) if self.sleeps_through_others => {
                let mut interests = vec![Interest::StartOn(cluster.clone())];
                interests.extend(self.wanted.iter().copied().map(Interest::EventOf));
                self.log.skip_until(interests).await
            }
            Selection::All | Selection::OfCluster(_) => durable.changed().await.is_ok(),
        }
    }

    /// Empty only at the end of the log.
    pub(super) fn next_batch(&mut self) -> Result<Vec<Record>, JournalError> {
        let Self { log, selection, left_out, held, wanted, .. } = self;
        log.pick_batch(BATCH_RECORDS, BATCH_BYTES, |run, seq, decode| {
            let is_held = held.contains(&run);
            if seq > 1 && !is_held && !wanted.contains(&run) {
                return Ok(None);
            }
            let record = decode()?;
            // A copy that stopped half-way would look like the run's latest state.
            let left_out: &[&str] = if is_held { &[] } else { left_out.as_slice() };
            if seq == 1 && record.iter().any(|it| selection.takes(it, left_out)) {
                wanted.insert(run);
            }
            Ok(record.filter(|_| is_held || wanted.contains(&run)))
        })
    }
}

impl Selection {
    fn takes(&self, first: &Record, left_out: &[&str]) -> bool {
        let Event::RunStarted { cluster, workflow, .. } = &first.event else {
            return true;
        };
        let is_foreign =
            matches!((self, cluster), (Self::OfCluster(ours), Some(bound)) if ours != bound);
        !is_foreign && !left_out.contains(&workflow.as_str())
    }
}
