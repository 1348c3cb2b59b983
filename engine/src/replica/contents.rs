//! Per-run digests of a replica's content, equal only for equal histories.

use std::collections::{BTreeMap, BTreeSet};

use crate::event::Record;
use crate::ids::RunId;

/// The replicated part of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicatedRun {
    /// The last event's sequence number.
    pub last_seq: u64,
    /// Covers the sequence numbers, times and contents of all events up to that one.
    pub digest: [u8; 32],
}

/// A summary of a replica's content.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReplicaContents {
    /// The replicated part of each run.
    pub runs: BTreeMap<RunId, ReplicatedRun>,
    /// Ended runs that it dropped; they are not replicated again.
    pub let_go: BTreeSet<RunId>,
}

impl ReplicaContents {
    /// Applies a run's next record; fails on a gap.
    pub fn absorb(&mut self, record: &Record) -> Result<(), String> {
        let held =
            self.runs.entry(record.run).or_insert(ReplicatedRun { last_seq: 0, digest: [0; 32] });
        if record.seq != held.last_seq + 1 {
            return Err(format!(
                "found event {} of run {:#} where event {} should be",
                record.seq,
                record.run,
                held.last_seq + 1
            ));
        }
        let event = serde_json::to_vec(&record.event).map_err(|error| error.to_string())?;
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(&held.digest)
            .update(&record.seq.to_le_bytes())
            .update(&record.at.as_micros().to_le_bytes())
            .update(&event);
        *held = ReplicatedRun { last_seq: record.seq, digest: *hasher.finalize().as_bytes() };
        Ok(())
    }

    /// The run's last replicated sequence number; 0 if none.
    pub fn last_seq(&self, run: RunId) -> u64 {
        self.runs.get(&run).map_or(0, |held| held.last_seq)
    }
}
