//! Reads runs. It needs no claim and changes nothing.

use std::collections::{BTreeSet, HashMap};
use std::ops::ControlFlow;

use windlass_engine::journal::RunHead;
use windlass_engine::{Json, OpenRun, Record, RunId};

use crate::api::{KvEntry, KvRange};
use crate::commit::ChainCursor;
use crate::error::{EtcdError, EtcdResult};
use crate::head::{HeadEntry, RunTip};
use crate::keys::KeyFolder;
use crate::store::{EtcdStore, PAGE_KEYS};

pub(crate) type RecordVisitor<'a> = &'a mut dyn FnMut(Record) -> ControlFlow<()>;

/// A run without its history.
#[derive(Clone, Debug)]
pub struct EtcdRun {
    pub head: RunHead,
    /// What a worker must claim to drive it.
    pub unit: String,
    /// `None` if its history does not begin with `RunStarted`.
    pub state: Option<OpenRun>,
}

/// What [`EtcdStore::verify`] found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ChainReport {
    pub runs: u64,
    /// The number of intact events.
    pub events: u64,
    /// The first damage in each damaged run.
    pub damage: Vec<(RunId, String)>,
}

impl EtcdStore {
    /// All runs, oldest first. Reads a history only where a summary is missing.
    pub fn runs(&self) -> EtcdResult<Vec<EtcdRun>> {
        let heads = self.head_entries()?;
        let inputs = self.list(KvRange::under(&self.keys().of(KeyFolder::Input, "")))?;
        self.describe_with(&heads, &inputs)
    }

    pub(crate) fn describe_each(&self, heads: &[HeadEntry]) -> EtcdResult<Vec<EtcdRun>> {
        let key = |head: &HeadEntry| self.keys().of(KeyFolder::Input, head.run);
        let keys: Vec<String> = heads.iter().map(key).collect();
        self.describe_with(heads, &self.get_each(&keys, 0)?)
    }

    fn describe_with(&self, heads: &[HeadEntry], inputs: &[KvEntry]) -> EtcdResult<Vec<EtcdRun>> {
        let inputs: HashMap<RunId, &KvEntry> = inputs
            .iter()
            .filter_map(|entry| Some((self.keys().run_in(KeyFolder::Input, &entry.key)?, entry)))
            .collect();
        let describe = |head: &HeadEntry| self.describe(head, inputs.get(&head.run).copied());
        heads.iter().map(describe).collect()
    }

    pub fn run(&self, run: RunId) -> EtcdResult<Option<EtcdRun>> {
        let Some(head) = self.head_entry(run)? else {
            return Ok(None);
        };
        let input = self.get(&self.keys().of(KeyFolder::Input, run))?;
        self.describe(&head, input.as_ref()).map(Some)
    }

    /// The position of each run, oldest first.
    pub fn heads(&self) -> EtcdResult<Vec<RunHead>> {
        let heads = self.head_entries()?;
        Ok(heads.iter().map(HeadEntry::position).collect())
    }

    /// An unknown run has no records, and neither has one that is removed during the read.
    pub fn history(&self, run: RunId) -> EtcdResult<Vec<Record>> {
        let mut records = Vec::new();
        let read = self.replay(run, 0, &mut |record| {
            records.push(record);
            ControlFlow::Continue(())
        });
        match read {
            Err(EtcdError::Removed(_)) => Ok(Vec::new()),
            read => read.map(|()| records),
        }
    }

    /// Passes the records after the position `after` to `each`, in order, until it breaks. The
    /// chain is checked from the run's start. After [`EtcdError::Removed`], `each` has seen only a part.
    pub fn replay(&self, run: RunId, after: u64, each: RecordVisitor<'_>) -> EtcdResult<()> {
        let mut each = |record: Record| {
            if record.seq <= after {
                return ControlFlow::Continue(());
            }
            each(record)
        };
        match self.head_entry(run) {
            Ok(Some(head)) if head.last() > after => {
                self.follow(&mut ChainCursor::start(run), &head, &mut each)
            }
            Err(error) if error.damaged_run().is_some() => {
                self.replay_readable(run, &mut each).and(Err(error))
            }
            found => found.map(drop),
        }
    }

    /// Checks the hash chain of every run.
    pub fn verify(&self) -> EtcdResult<ChainReport> {
        let mut report = ChainReport::default();
        let mut runs = BTreeSet::new();
        // A run that has lost its head still has its input.
        for folder in [KeyFolder::Head, KeyFolder::Input] {
            let entries = self
                .list(KvRange { keys_only: true, ..KvRange::under(&self.keys().of(folder, "")) })?;
            let keys = entries.iter().map(|entry| &entry.key);
            runs.extend(keys.filter_map(|key| self.keys().run_in(folder, key)));
        }
        for run in runs {
            let mut events = 0;
            let read = self.replay(run, 0, &mut |_| {
                events += 1;
                ControlFlow::Continue(())
            });
            let damage = match read {
                Ok(()) if events > 0 => None,
                Ok(()) => self.damage_of(run)?,
                Err(EtcdError::Removed(_)) => continue,
                Err(error) if error.damaged_run().is_some() => Some(error),
                Err(error) => return Err(error),
            };
            report.runs += u64::from(events > 0 || damage.is_some());
            report.events += events;
            report.damage.extend(damage.map(|error| {
                if let EtcdError::Damaged { key, detail, .. } = error {
                    return (run, format!("{key}: {detail}"));
                }
                (run, error.to_string())
            }));
        }
        Ok(report)
    }

    /// All heads, oldest first.
    fn head_entries(&self) -> EtcdResult<Vec<HeadEntry>> {
        self.some_heads(0, BTreeSet::new(), 0)
    }

    /// The heads that were created after a revision, and those of `runs`, oldest first. They are as of
    /// `revision`; 0 is now.
    pub(crate) fn some_heads(
        &self,
        created_after: i64,
        mut runs: BTreeSet<RunId>,
        revision: i64,
    ) -> EtcdResult<Vec<HeadEntry>> {
        let seen = (revision == 0).then(|| self.lengths().clone());
        let mut entries = self.list(KvRange {
            revision,
            // With a filter, etcd loads the whole range for each page.
            created_from: created_after + i64::from(created_after > 0),
            ..KvRange::under(&self.keys().of(KeyFolder::Head, ""))
        })?;
        for entry in &entries {
            if let Some(run) = self.keys().run_in(KeyFolder::Head, &entry.key) {
                runs.remove(&run);
            }
        }
        let keys = runs.iter().map(|run| self.keys().of(KeyFolder::Head, run));
        entries.extend(self.get_each(&keys.collect::<Vec<_>>(), revision)?);
        let mut heads = Vec::new();
        for entry in entries {
            if let Some(run) = self.keys().run_in(KeyFolder::Head, &entry.key) {
                let head = self.head_or_substitute(run, &entry)?;
                head.check_length(seen.as_ref().and_then(|seen| seen.get(&run).copied()))?;
                self.remember_length(run, head.created, head.last());
                heads.push(head);
            }
        }
        heads.sort_by_key(HeadEntry::age_order);
        Ok(heads)
    }

    pub(crate) fn head_entry(&self, run: RunId) -> EtcdResult<Option<HeadEntry>> {
        let seen = self.lengths().get(&run).copied();
        let Some(entry) = self.get(&self.keys().of(KeyFolder::Head, run))? else {
            return Ok(None);
        };
        let head = HeadEntry::parse(run, &entry).map_err(|error| self.blame(run, error))?;
        head.check_length(seen)?;
        self.remember_length(run, head.created, head.last());
        Ok(Some(head))
    }

    pub(crate) fn remember_length(&self, run: RunId, created: i64, last: u64) {
        let mut lengths = self.lengths();
        let known = lengths.entry(run).or_default();
        if known.0 != 0 && created > known.0 {
            // It was set aside, or imported again.
            self.damage().remove(&run);
        }
        *known = (created, last).max(*known);
    }

    pub(crate) fn tip(&self, run: RunId) -> EtcdResult<RunTip> {
        let Some(head) = self.head_entry(run)? else {
            return Ok(RunTip::empty(run));
        };
        let state = match head.own_summary() {
            Some(state) => Some(state),
            None => self.fold(&head)?,
        };
        Ok(RunTip::at(&head, state))
    }

    /// Reads from the cursor up to the head. Commits never change, so the pages need not be of one
    /// revision, and a compaction does not disturb them.
    pub(crate) fn follow(
        &self,
        cursor: &mut ChainCursor,
        head: &HeadEntry,
        each: RecordVisitor<'_>,
    ) -> EtcdResult<()> {
        let followed = self.follow_pages(cursor, head, each);
        if matches!(followed, Err(EtcdError::Damaged { .. })) {
            let now = self.get(&self.keys().of(KeyFolder::Head, head.run))?;
            if now.is_none_or(|now| now.created != head.created) {
                return Err(EtcdError::Removed(head.run));
            }
        }
        followed.map_err(|error| self.blame(head.run, error))
    }

    fn follow_pages(
        &self,
        cursor: &mut ChainCursor,
        head: &HeadEntry,
        each: RecordVisitor<'_>,
    ) -> EtcdResult<()> {
        while cursor.last < head.last() {
            let range = KvRange {
                start: cursor.next_key(self.keys()),
                end: self.keys().commit(head.run, head.last().saturating_add(1)),
                limit: PAGE_KEYS,
                ..KvRange::default()
            };
            let before = cursor.last;
            for entry in self.page(&range)?.entries {
                let records = cursor.advance(self, &entry)?;
                if records.into_iter().try_for_each(&mut *each).is_break() {
                    return Ok(());
                }
            }
            if cursor.last == before {
                return Err(EtcdError::damaged(&range.start, "it is missing"));
            }
        }
        if cursor.last != head.last() || cursor.hash != head.hash() {
            let key = self.keys().of(KeyFolder::Head, head.run);
            return Err(EtcdError::damaged(&key, "it does not match the events"));
        }
        Ok(())
    }

    fn describe(&self, head: &HeadEntry, input: Option<&KvEntry>) -> EtcdResult<EtcdRun> {
        let summary = head.summary();
        let input = match input {
            None if summary.is_some() => self.first_input(head.run)?,
            input => input.and_then(|entry| entry.parse().ok()),
        };
        let state = match summary.zip(input) {
            Some((mut state, input)) => {
                state.input = input;
                Some(state)
            }
            None => self.or_salvaged(head, self.fold(head))?,
        };
        Ok(EtcdRun { head: head.position(), unit: head.unit().to_owned(), state })
    }

    /// A large input is only in the first commit. Folding the history reports why it can't be read.
    fn first_input(&self, run: RunId) -> EtcdResult<Option<Json>> {
        let commit = self.get(&self.keys().commit(run, 1))?;
        let records = commit.and_then(|entry| ChainCursor::start(run).advance(self, &entry).ok());
        let state = records.and_then(|records| OpenRun::begin(records.first()?));
        Ok(state.map(|state| state.input))
    }

    fn fold(&self, head: &HeadEntry) -> EtcdResult<Option<OpenRun>> {
        let mut state: Option<OpenRun> = None;
        let folded = self.follow(&mut ChainCursor::start(head.run), head, &mut |record| {
            match &mut state {
                Some(state) => state.apply(&record),
                None => state = OpenRun::begin(&record),
            }
            if state.is_none() {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
        match folded {
            Ok(()) => Ok(state),
            // A list must survive the removal of one of its runs.
            Err(EtcdError::Removed(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
