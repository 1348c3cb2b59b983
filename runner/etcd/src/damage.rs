//! Keeps the damage of one run from the readers of the others.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use serde_json::json;
use windlass_engine::{Event, Json, OpenRun, Record, RunEnd, RunId, Timestamp};

use crate::api::{KvEntry, KvRange, to_json};
use crate::commit::ChainCursor;
use crate::error::{EtcdError, EtcdResult};
use crate::head::HeadEntry;
use crate::keys::{KeyFolder, claim_unit};
use crate::read::RecordVisitor;
use crate::store::EtcdStore;

/// Stands for what a lost first event said.
const UNKNOWN: &str = "unknown";

impl EtcdStore {
    /// The runs that this process has found unreadable so far. Lists include them as far as they
    /// are readable.
    pub fn damaged_runs(&self) -> BTreeMap<RunId, EtcdError> {
        self.damage().clone()
    }

    /// Reads a run to its end, and returns why that fails. An unknown run is not damaged.
    pub fn damage_of(&self, run: RunId) -> EtcdResult<Option<EtcdError>> {
        match self.replay(run, 0, &mut |_| ControlFlow::Continue(())) {
            Err(error) if error.damaged_run().is_some() => return Ok(Some(error)),
            Err(EtcdError::Removed(_)) => {}
            read => read?,
        }
        // One read, since the head may be written or removed in between.
        let head = self.keys().of(KeyFolder::Head, run);
        let import = self.keys().of(KeyFolder::Import, run);
        if let [None, None, Some(_)] =
            self.get_all([&head, &import, &self.keys().commit(run, 1)])?
        {
            let missing = EtcdError::damaged(&head, "it is missing");
            return Ok(Some(self.blame(run, missing)));
        }
        self.damage().remove(&run);
        Ok(None)
    }

    /// Names the run in an error that reading it has caused, and remembers that.
    pub(crate) fn blame(&self, run: RunId, mut error: EtcdError) -> EtcdError {
        if let EtcdError::Damaged { run: named, .. } = &mut error {
            *named = Some(run);
        }
        if error.damaged_run().is_some() {
            self.damage().insert(run, error.clone());
        }
        error
    }

    /// For lists. In place of a damaged head, it makes one from the readable events.
    pub(crate) fn head_or_substitute(&self, run: RunId, entry: &KvEntry) -> EtcdResult<HeadEntry> {
        match HeadEntry::parse(run, entry) {
            Ok(head) => return Ok(head),
            Err(error) => drop(self.blame(run, error)),
        }
        self.substitute(run, entry, None)
    }

    /// For lists: a head for a run that has none, unless the run was removed.
    pub(crate) fn lost_head(&self, run: RunId, unit: &str) -> EtcdResult<Option<HeadEntry>> {
        let entry = KvEntry {
            key: self.keys().of(KeyFolder::Head, run),
            value: Vec::new(),
            created: 0,
            modified: 0,
            lease: 0,
        };
        let damage = self.damage_of(run)?;
        damage.map(|_| self.substitute(run, &entry, Some(unit))).transpose()
    }

    fn substitute(&self, run: RunId, entry: &KvEntry, unit: Option<&str>) -> EtcdResult<HeadEntry> {
        let (cursor, state) = self.readable_state(run)?;
        let state = state.as_ref();
        let own_unit = claim_unit(run, state.and_then(|state| state.cluster.as_deref()));
        let substitute = json!({
            "last": cursor.last,
            "ended": state.is_some_and(|state| state.ended.is_some()),
            "unit": unit.unwrap_or(&own_unit),
            "hash": cursor.hash,
            "place": 0,
            "version": "",
        });
        let entry = KvEntry { value: to_json(&substitute)?, ..entry.clone() };
        let mut head = HeadEntry::parse(run, &entry)?;
        head.is_substitute = true;
        Ok(head)
    }

    /// For lists: the state of a damaged run, as far as it is known.
    pub(crate) fn or_salvaged(
        &self,
        head: &HeadEntry,
        folded: EtcdResult<Option<OpenRun>>,
    ) -> EtcdResult<Option<OpenRun>> {
        match folded {
            Err(error) if error.damaged_run().is_some() => {}
            Ok(None) if head.is_substitute => {}
            folded => return folded,
        }
        let state = match head.summary() {
            Some(state) => Some(state),
            None => self.readable_state(head.run)?.1,
        };
        let mut state = state.or_else(|| OpenRun::begin(&lost_start(head.run, Some(head), None)));
        let has_lost_end = |state: &&mut OpenRun| head.position().ended && state.ended.is_none();
        if let Some(state) = state.as_mut().filter(has_lost_end) {
            state.ended = Some(RunEnd::Failed("its end can't be read".to_owned()));
            state.open.clear();
            state.held.clear();
        }
        Ok(state)
    }

    /// Passes on the records before the first damage, without asking the head.
    pub(crate) fn replay_readable(
        &self,
        run: RunId,
        each: RecordVisitor<'_>,
    ) -> EtcdResult<ChainCursor> {
        let mut cursor = ChainCursor::start(run);
        for entry in self.list(KvRange::under(&self.keys().all_of(KeyFolder::Commit, run)))? {
            let records = match cursor.advance(self, &entry) {
                Err(EtcdError::Damaged { .. } | EtcdError::UnknownEvent { .. }) => break,
                records => records?,
            };
            if records.into_iter().try_for_each(&mut *each).is_break() {
                break;
            }
        }
        Ok(cursor)
    }

    fn readable_state(&self, run: RunId) -> EtcdResult<(ChainCursor, Option<OpenRun>)> {
        let mut records = Vec::new();
        let cursor = self.replay_readable(run, &mut |record| {
            records.push(record);
            ControlFlow::Continue(())
        })?;
        Ok((cursor, OpenRun::fold(&records)))
    }
}

/// A first event for a run that has lost it, from what its head and its input say.
pub(crate) fn lost_start(run: RunId, head: Option<&HeadEntry>, input: Option<Json>) -> Record {
    let summary = head.and_then(HeadEntry::summary);
    let summary = summary.as_ref();
    let unit = head.map(|head| head.unit().to_owned());
    // A run's id begins with its time, in milliseconds.
    let millis = run.as_bytes()[..6].iter();
    let millis = millis.fold(0, |time, byte| time << 8 | i64::from(*byte));
    Record {
        global: 0,
        run,
        seq: 1,
        at: summary.map_or(Timestamp::from_micros(millis * 1000), |it| it.started_at),
        event: Event::RunStarted {
            workflow: summary.map_or(UNKNOWN, |it| &it.workflow).to_owned(),
            revision: summary.map_or(0, |it| it.revision),
            build: UNKNOWN.to_owned(),
            input: input.unwrap_or_else(Json::null),
            cluster: unit.filter(|unit| *unit != claim_unit(run, None)),
            by: UNKNOWN.to_owned(),
        },
    }
}
