//! Replaces a damaged run by an ended one with the events that are still readable.
//!
//! Each event keeps its position, so that fleets and servers that follow the run see its end.

use windlass_engine::{Event, Json, OpenRun, Record, RunEnd, RunId};

use crate::api::{KvCondition, KvEntry, KvOperation, KvRange};
use crate::commit::ChainCursor;
use crate::damage::lost_start;
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::head::HeadEntry;
use crate::keys::{KeyFolder, claim_unit};
use crate::store::{EtcdStore, modified};

/// A position beyond so many lost events is taken for damage itself.
const LONGEST_GAP: u64 = 10_000;

/// Everything that etcd has of a damaged run.
pub struct DamagedRun {
    pub run: RunId,
    pub cause: EtcdError,
    /// The head is last.
    entries: Vec<KvEntry>,
    head: Option<HeadEntry>,
    /// 0 if the head is missing.
    head_modified: i64,
    /// Begins with a first event, and may have gaps.
    readable: Vec<Record>,
}

impl DamagedRun {
    /// Its keys and their values, in an order in which they can be put back.
    pub fn keys(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let entries = self.entries.iter();
        entries.map(|entry| (entry.key.as_str(), entry.value.as_slice()))
    }

    /// What replaces it. Notes by `by` stand for the lost events, and `why` explains them.
    fn history(&self, by: &str, why: &str) -> Vec<Record> {
        let mut history: Vec<Record> = self.readable.iter().take(1).cloned().collect();
        let push = |history: &mut Vec<Record>, event| {
            if let Some(last) = history.last() {
                history.push(Record {
                    global: 0,
                    run: last.run,
                    seq: last.seq + 1,
                    at: last.at,
                    event,
                });
            }
        };
        let fill = |history: &mut Vec<Record>, through: u64| {
            for seq in history.len() as u64 + 1..=through {
                let text = format!("event {seq} is lost: {why}");
                let by = by.to_owned();
                push(history, Event::NoteAdded { by, text });
            }
        };
        for record in self.readable.iter().skip(1) {
            fill(&mut history, record.seq - 1);
            history.push(record.clone());
        }
        if history.last().is_some_and(|last| last.event.ends_run()) {
            return history;
        }
        let last = self.head.as_ref().map_or(0, HeadEntry::last);
        if last <= history.len() as u64 + LONGEST_GAP {
            fill(&mut history, last);
        }
        let summary = self.head.as_ref().and_then(HeadEntry::summary);
        let end = match summary.and_then(|state| state.ended) {
            Some(RunEnd::Completed(output)) => Event::RunCompleted { output },
            Some(RunEnd::Cancelled(error)) => Event::RunCancelled { error },
            Some(RunEnd::Failed(error)) => Event::RunFailed { error },
            None => Event::RunFailed { error: format!("{by} set the run aside: {why}") },
        };
        push(&mut history, end);
        history
    }

    /// What a worker claims to drive it; `None` if it has ended.
    fn open_unit(&self) -> Option<String> {
        let state = OpenRun::fold(&self.readable)?;
        let has_ended = self.head.as_ref().is_some_and(|it| it.position().ended);
        (!has_ended && state.ended.is_none())
            .then(|| claim_unit(self.run, state.cluster.as_deref()))
    }
}

impl EtcdStore {
    /// `None` if the run is sound, or unknown.
    pub fn read_damaged(&self, run: RunId) -> EtcdResult<Option<DamagedRun>> {
        let keys = self.keys();
        // First, so that any later append shows as a change of it.
        let head = self.get(&keys.of(KeyFolder::Head, run))?;
        let Some(cause) = self.damage_of(run)? else {
            return Ok(None);
        };
        let all_in = |folder| self.list(KvRange::under(&keys.all_of(folder, run)));
        let mut entries = all_in(KeyFolder::Commit)?;
        let mut readable = self.salvage(run, &entries)?;
        entries.extend(all_in(KeyFolder::Piece)?);
        entries.extend(all_in(KeyFolder::Note)?);
        let input = self.get(&keys.of(KeyFolder::Input, run))?;
        let parsed = head.as_ref().and_then(|it| HeadEntry::parse(run, it).ok());
        if readable.first().is_none_or(|first| first.seq != 1) {
            let input = input.as_ref().and_then(|entry| entry.parse::<Json>().ok());
            readable.insert(0, lost_start(run, parsed.as_ref(), input));
        }
        let head_modified = modified(head.as_ref());
        entries.extend(input.into_iter().chain(head));
        Ok(Some(DamagedRun { run, cause, entries, head: parsed, head_modified, readable }))
    }

    /// Export its keys first. A worker that still drives it from memory loses its claim.
    pub fn set_aside(&self, damaged: &DamagedRun, by: &str, why: &str) -> EtcdResult<()> {
        let run = damaged.run;
        if self.is_full()? {
            return Err(EtcdError::NoSpace);
        }
        let head = self.keys().of(KeyFolder::Head, run);
        let mut deletions = self.delete_contents(run);
        deletions.push(KvOperation::Delete(KvRange::key(&head)));
        if let Some(unit) = damaged.open_unit() {
            let claim = self.keys().of(KeyFolder::Claim, unit);
            let is_newer = matches!(damaged.cause, EtcdError::UnknownEvent { .. });
            if is_newer && self.get(&claim)?.is_some() {
                return Err(EtcdError::Rejected(ErrorText::advised(
                    format!("a newer windlass may be driving run {run:#}"),
                    "upgrade this one, or stop that runner first",
                )));
            }
            deletions.push(KvOperation::Delete(KvRange::key(&claim)));
        }
        let is_unchanged = KvCondition::ModifiedAt(head.clone(), damaged.head_modified);
        if !self.transact(vec![is_unchanged], deletions)?.succeeded && self.get(&head)?.is_some() {
            return Err(EtcdError::Rejected(ErrorText::advised(
                format!("run {run:#} changed while it was being exported"),
                "try again",
            )));
        }
        self.lengths().remove(&run);
        self.damage().remove(&run);
        self.import(&damaged.history(by, why)).map(drop)
    }

    /// The records of the readable commits, up to the run's end.
    fn salvage(&self, run: RunId, commits: &[KvEntry]) -> EtcdResult<Vec<Record>> {
        let mut cursor = ChainCursor::start(run);
        let mut records: Vec<Record> = Vec::new();
        for entry in commits {
            let first = entry.key.rsplit('/').next();
            let first = first.and_then(|hex| u64::from_str_radix(hex, 16).ok());
            let gap = first.and_then(|first| first.checked_sub(cursor.last + 1));
            let Some(gap) = gap.filter(|gap| *gap <= LONGEST_GAP) else {
                continue;
            };
            cursor.last += gap;
            // After a gap, the hash that the commit's own depends on is lost.
            match cursor.read(self, entry, gap == 0) {
                Err(EtcdError::Damaged { .. } | EtcdError::UnknownEvent { .. }) => {}
                read => records.extend(read?),
            }
            if records.last().is_some_and(|last| last.event.ends_run()) {
                break;
            }
        }
        Ok(records)
    }
}
