//! A journal in memory, whose handles share one history, so that a test can crash a worker and open
//! it again.

use std::collections::HashMap;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use super::expiry::Expiry;
use super::{
    Journal, JournalError, MAX_PAYLOAD_BYTES, OperationalNote, Pruned, RecoveryNote, RunHead,
};
use crate::event::{NewEvent, Record};
use crate::ids::RunId;
use crate::time::Timestamp;

/// As many as the disk journal keeps.
const NOTES_PER_RUN: usize = 1_000;

/// A journal in memory; clones share its history.
#[derive(Clone, Debug, Default)]
pub struct MemoryJournal {
    history: Arc<Mutex<History>>,
    incarnation: u64,
}

#[derive(Debug, Default)]
struct History {
    records: Vec<Record>,
    /// Where each run's records are in `records`.
    places: HashMap<RunId, Vec<usize>>,
    notes: HashMap<RunId, Vec<OperationalNote>>,
    opened: u64,
    appends: u64,
    fail_at: Option<u64>,
}

impl MemoryJournal {
    /// A new, empty journal, open for the first time.
    pub fn new() -> Self {
        Self::holding(Vec::new())
    }

    /// A journal that holds the first `count` records of another's history, as after a crash at
    /// that boundary.
    pub fn truncated(records: &[Record], count: usize) -> Self {
        Self::holding(records.iter().take(count).cloned().collect())
    }

    fn holding(records: Vec<Record>) -> Self {
        let mut history = History::default();
        for record in records {
            history.push(record);
        }
        Self { history: Arc::new(Mutex::new(history)), incarnation: 0 }.reopen()
    }

    /// A new handle on the same history, as after a worker restart. Clears the crash point.
    #[must_use]
    pub fn reopen(&self) -> Self {
        let mut history = self.history.lock();
        history.opened += 1;
        history.fail_at = None;
        let incarnation = history.opened;
        drop(history);
        Self { history: Arc::clone(&self.history), incarnation }
    }

    /// Lets `appends` more appends succeed; all later ones are dropped and fail.
    pub fn fail_after(&self, appends: u64) {
        let mut history = self.history.lock();
        history.fail_at = Some(history.appends + appends);
    }

    /// How many appends succeeded, in all incarnations.
    pub fn appends(&self) -> u64 {
        self.history.lock().appends
    }

    /// The records of all runs, in order.
    pub fn records(&self) -> Vec<Record> {
        self.history.lock().records.clone()
    }
}

impl History {
    fn next_seq(&self, run: RunId) -> u64 {
        self.of(run).next_back().map_or(1, |record| record.seq + 1)
    }

    fn of(&self, run: RunId) -> impl DoubleEndedIterator<Item = &Record> {
        self.places.get(&run).into_iter().flatten().map(|place| &self.records[*place])
    }

    fn push(&mut self, record: Record) {
        self.places.entry(record.run).or_default().push(self.records.len());
        self.records.push(record);
    }

    fn check_crash_point(&self) -> Result<(), JournalError> {
        if self.fail_at.is_some_and(|at| self.appends >= at) {
            return Err(JournalError::SyncFailed {
                path: PathBuf::from("memory"),
                source: io::Error::other("the crash point"),
            });
        }
        Ok(())
    }
}

impl Journal for MemoryJournal {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        let mut history = self.history.lock();
        if events.is_empty() {
            return Ok(());
        }
        history.check_crash_point()?;
        let mut next = HashMap::new();
        for event in events {
            let place = next.entry(event.run).or_insert_with(|| history.next_seq(event.run));
            if event.seq != *place {
                return Err(JournalError::Conflict {
                    run: event.run,
                    expected: event.seq,
                    found: *place,
                });
            }
            *place += 1;
        }
        for new in events {
            let bytes = self.stored_bytes(&new.event);
            if bytes > MAX_PAYLOAD_BYTES {
                return Err(JournalError::TooLarge {
                    run: new.run,
                    seq: new.seq,
                    bytes,
                    limit: MAX_PAYLOAD_BYTES,
                });
            }
        }
        for NewEvent { run, seq, at, event } in events.iter().cloned() {
            let global = history.records.len() as u64 + 1;
            history.push(Record { global, run, seq, at, event });
        }
        history.appends += 1;
        Ok(())
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        let history = self.history.lock();
        let mut heads: Vec<RunHead> = Vec::new();
        let mut places = HashMap::new();
        for record in &history.records {
            let place = *places.entry(record.run).or_insert(heads.len());
            let head =
                RunHead { run: record.run, last_seq: record.seq, ended: record.event.ends_run() };
            match heads.get_mut(place) {
                Some(known) => *known = head,
                None => heads.push(head),
            }
        }
        Ok(heads)
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        let records: Vec<Record> = self.history.lock().of(run).cloned().collect();
        for record in records {
            if each(record).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn note(&mut self, note: OperationalNote) {
        let mut history = self.history.lock();
        let notes = history.notes.entry(note.run).or_default();
        notes.push(note);
        let surplus = notes.len().saturating_sub(NOTES_PER_RUN);
        notes.drain(..surplus);
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        self.history.lock().notes.get(&run).cloned().unwrap_or_default()
    }

    fn incarnation(&self) -> u64 {
        self.incarnation
    }

    fn recovery(&self) -> &[RecoveryNote] {
        &[]
    }

    fn prune(&mut self, ended_before: Timestamp) -> Result<Pruned, JournalError> {
        let mut history = self.history.lock();
        history.check_crash_point()?;
        let mut expiry = Expiry::new(ended_before);
        for Record { run, at, event, .. } in &history.records {
            expiry.header(*run, *at, event.ends_run());
            expiry.event(*run, event);
        }
        let runs = expiry.runs();
        let before = history.records.len();
        history.notes.retain(|run, _| !runs.contains(run));
        history.places.clear();
        let kept = std::mem::take(&mut history.records)
            .into_iter()
            .filter(|record| !runs.contains(&record.run));
        for (global, record) in (1..).zip(kept) {
            history.push(Record { global, ..record });
        }
        Ok(Pruned { runs: runs.len() as u64, events: (before - history.records.len()) as u64 })
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        Ok(())
    }
}
