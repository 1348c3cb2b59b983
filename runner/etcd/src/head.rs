//! A run's head: its last event, which every append compares, and a summary for lists.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use windlass_engine::journal::RunHead;
use windlass_engine::{Event, Json, NewEvent, OpenRun, Record, RunId};

use crate::api::{KvEntry, KvOperation, to_json};
use crate::commit::{self, CommitPosition};
use crate::error::{EtcdError, EtcdResult};
use crate::keys::{JournalKeys, KeyFolder, claim_unit};

/// A summary is rewritten at each step, and etcd keeps every version until it is compacted.
const MAX_SUMMARY_BYTES: usize = 16 << 10;

/// The limit for what is written once: the input, and the summary of an ended run.
const MAX_FINAL_BYTES: usize = 128 << 10;

/// Raise it when a stored [`OpenRun`] would be misread. A new field with a default is no reason.
const SUMMARY_FORM: u32 = 1;

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Serialize, Deserialize)]
struct StoredHead {
    last: u64,
    ended: bool,
    unit: String,
    hash: String,
    /// The place of the run's first event in its append; orders the runs of one transaction.
    place: u64,
    /// The writer's. Builds that know no `form` use a summary only if this is their own.
    version: String,
    /// Those builds write form 1.
    #[serde(default)]
    form: Option<u32>,
    /// The [`OpenRun`] without its input.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    summary: Option<Box<RawValue>>,
}

/// A head as it was read.
pub(crate) struct HeadEntry {
    pub(crate) run: RunId,
    pub(crate) created: i64,
    /// Made from the readable events, because the stored one is damaged.
    pub(crate) is_substitute: bool,
    stored: StoredHead,
    modified: i64,
}

impl HeadEntry {
    pub(crate) fn parse(run: RunId, entry: &KvEntry) -> EtcdResult<Self> {
        Ok(Self {
            run,
            created: entry.created,
            modified: entry.modified,
            is_substitute: false,
            stored: entry.parse()?,
        })
    }

    pub(crate) fn position(&self) -> RunHead {
        RunHead { run: self.run, last_seq: self.stored.last, ended: self.stored.ended }
    }

    pub(crate) fn last(&self) -> u64 {
        self.stored.last
    }

    pub(crate) fn unit(&self) -> &str {
        &self.stored.unit
    }

    pub(crate) fn hash(&self) -> &str {
        &self.stored.hash
    }

    pub(crate) fn modified(&self) -> i64 {
        self.modified
    }

    pub(crate) fn age_order(&self) -> (i64, u64) {
        (self.created, self.stored.place)
    }

    /// The state with a null input; `None` if the history must be folded instead.
    pub(crate) fn summary(&self) -> Option<OpenRun> {
        let summary = self.stored.summary.as_ref()?;
        let is_readable = self.stored.form.unwrap_or(1) == SUMMARY_FORM;
        is_readable.then(|| serde_json::from_str(summary.get()).ok())?
    }

    /// The summary, unless another build wrote it. That one may have dropped fields that it does not
    /// know, which a writer must not carry on.
    pub(crate) fn own_summary(&self) -> Option<OpenRun> {
        let is_own = self.stored.form.is_some() && self.stored.version == VERSION;
        self.summary().filter(|_| is_own)
    }

    /// Refuses a head that is behind what was seen before it was requested.
    pub(crate) fn check_length(&self, seen: Option<(i64, u64)>) -> EtcdResult<()> {
        match seen.filter(|_| !self.is_substitute) {
            Some((created, last)) if created == self.created && last > self.last() => {
                Err(EtcdError::Restored(format!(
                    "run {:#} had {last} events and now has {}",
                    self.run,
                    self.last()
                )))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// What a writer must know of a run to continue it.
#[derive(Clone)]
pub(crate) struct RunTip {
    pub(crate) run: RunId,
    pub(crate) last: u64,
    pub(crate) ended: bool,
    pub(crate) unit: String,
    /// The revisions of its head; 0 before its first event.
    pub(crate) created: i64,
    pub(crate) modified: i64,
    hash: String,
    place: u64,
    /// With a null input.
    state: Option<OpenRun>,
}

/// The writes that add events to a run, except for its head.
pub(crate) struct RunWrites {
    pub(crate) pieces: Vec<KvOperation>,
    pub(crate) puts: Vec<KvOperation>,
}

impl RunTip {
    pub(crate) fn empty(run: RunId) -> Self {
        Self {
            run,
            last: 0,
            ended: false,
            unit: claim_unit(run, None),
            created: 0,
            modified: 0,
            hash: String::new(),
            place: 0,
            state: None,
        }
    }

    pub(crate) fn at(head: &HeadEntry, state: Option<OpenRun>) -> Self {
        Self {
            run: head.run,
            last: head.stored.last,
            ended: head.stored.ended,
            unit: head.stored.unit.clone(),
            created: head.created,
            modified: head.modified,
            hash: head.stored.hash.clone(),
            place: head.stored.place,
            state: state.map(without_input),
        }
    }

    /// Moves past the events, which must be the run's next ones.
    pub(crate) fn extend(
        &mut self,
        keys: &JournalKeys,
        events: &[&NewEvent],
        write: &str,
        place: u64,
    ) -> EtcdResult<RunWrites> {
        let position = CommitPosition {
            run: self.run,
            first: self.last + 1,
            previous_hash: &self.hash,
            write,
            place,
        };
        let commit = commit::encode(keys, position, events)?;
        self.hash = commit.hash;
        let mut puts = vec![commit.put];
        if self.last == 0 {
            self.place = place;
        }
        for new in events {
            if let (1, Event::RunStarted { cluster, input, .. }) = (new.seq, &new.event) {
                self.unit = claim_unit(self.run, cluster.as_deref());
                if input.as_str().len() <= MAX_FINAL_BYTES {
                    let key = keys.of(KeyFolder::Input, self.run);
                    puts.push(KvOperation::Put(key, input.as_str().into()));
                }
            }
            self.apply(new);
        }
        Ok(RunWrites { pieces: commit.pieces, puts })
    }

    fn apply(&mut self, new: &NewEvent) {
        self.last = new.seq;
        self.ended = new.event.ends_run();
        let record =
            Record { global: 0, run: new.run, seq: new.seq, at: new.at, event: new.event.clone() };
        match &mut self.state {
            Some(state) => state.apply(&record),
            None if new.seq == 1 => self.state = OpenRun::begin(&record).map(without_input),
            None => {}
        }
    }

    pub(crate) fn put_head(&self, keys: &JournalKeys) -> EtcdResult<KvOperation> {
        let limit = if self.ended { MAX_FINAL_BYTES } else { MAX_SUMMARY_BYTES };
        let head = StoredHead {
            last: self.last,
            ended: self.ended,
            unit: self.unit.clone(),
            hash: self.hash.clone(),
            place: self.place,
            version: VERSION.to_owned(),
            form: Some(SUMMARY_FORM),
            summary: self
                .state
                .as_ref()
                .and_then(|state| serde_json::value::to_raw_value(state).ok())
                .filter(|summary| summary.get().len() <= limit),
        };
        let key = keys.of(KeyFolder::Head, self.run);
        Ok(KvOperation::Put(key, to_json(&head)?))
    }
}

pub(crate) fn without_input(mut state: OpenRun) -> OpenRun {
    state.input = Json::null();
    state
}
