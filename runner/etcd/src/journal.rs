//! Appends. Each transaction compares the claim and the last event of every run that it adds to.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use windlass_engine::journal::{
    Journal, JournalError, LockOwner, MAX_PAYLOAD_BYTES, OperationalNote, RecoveryNote, RunHead,
};
use windlass_engine::{Clock as _, NewEvent, Record, RunId, SystemClock};

use crate::api::{
    KvCondition, KvOperation, KvRange, KvTransaction, MAX_OPERATIONS, MAX_TRANSACTION_BYTES,
    unique_id,
};
use crate::commit::is_written_by;
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::head::RunTip;
use crate::holdings::{SessionHoldings, StoredClaim};
use crate::keys::KeyFolder;
use crate::notes::NoteWriter;
use crate::restore::GUARD_OPERATIONS;
use crate::store::{EtcdStore, modified};

/// How often a worker tries again while etcd is out of space.
const NO_SPACE_PAUSE: Duration = Duration::from_secs(1);

/// A [`Journal`] in etcd. It appends under its session's claims, and otherwise only to runs that no
/// worker has claimed; a lost or foreign claim is [`JournalError::Locked`].
///
/// An append with more than about 40 runs takes several transactions. Each run's events stay in
/// one, and an error leaves the earlier ones written.
pub struct EtcdJournal {
    store: EtcdStore,
    session: Option<Arc<SessionHoldings>>,
    incarnation: u64,
    /// The open runs that this has appended to.
    tips: HashMap<RunId, RunTip>,
    notes: NoteWriter,
    /// Set when an append's outcome stayed unknown.
    unsettled: Option<EtcdError>,
}

/// One run's part of an append.
struct RunAppend {
    /// The run after it, but with its head's revisions from before.
    tip: RunTip,
    first: u64,
    /// The claim that it depends on; `None` if it depends on there being none.
    fence: Option<i64>,
    when: Vec<KvCondition>,
    pieces: Vec<KvOperation>,
    then: Vec<KvOperation>,
    /// The keys of the requests that it deletes.
    requests: Vec<String>,
}

impl RunAppend {
    fn bytes(&self) -> usize {
        let size = |operation: &KvOperation| match operation {
            KvOperation::Put(_, value) | KvOperation::PutLeased(_, value, _) => value.len(),
            KvOperation::Delete(_) | KvOperation::Read(_) => 0,
        };
        self.then.iter().map(size).sum()
    }
}

impl EtcdStore {
    /// The journal for a command, which has no claims. Creates it if needed.
    pub fn journal(&self) -> EtcdResult<EtcdJournal> {
        self.create()?;
        Ok(EtcdJournal::new(self, None, self.next_incarnation()?))
    }
}

impl EtcdJournal {
    pub(crate) fn new(
        store: &EtcdStore,
        session: Option<Arc<SessionHoldings>>,
        incarnation: u64,
    ) -> Self {
        Self {
            store: session.as_ref().map_or_else(|| store.clone(), |_| store.enduring()),
            session,
            incarnation,
            tips: HashMap::new(),
            notes: NoteWriter::new(store.clone()),
            unsettled: None,
        }
    }

    fn write(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        let write = unique_id();
        let mut parts = Vec::new();
        let mut place = 0;
        for events in by_run(events) {
            parts.push(self.prepare(&events, &write, place)?);
            place += events.len() as u64;
        }
        for batch in into_transactions(parts) {
            let revision = self.commit(&batch, &write)?;
            for part in batch {
                self.settle(part, revision);
            }
        }
        Ok(())
    }

    fn prepare(
        &mut self,
        events: &[&NewEvent],
        write: &str,
        place: u64,
    ) -> Result<RunAppend, JournalError> {
        let mut tip = self.checked_tip(events)?;
        let keys = self.store.keys();
        let first = tip.last + 1;
        let writes = tip.extend(keys, events, write, place)?;
        let mut then = writes.puts;
        then.push(tip.put_head(keys)?);
        let fence = self.fence(&tip.unit);
        let mut when = self.claim_conditions(&tip.unit, fence)?;
        let head = keys.of(KeyFolder::Head, tip.run);
        when.push(KvCondition::ModifiedAt(head, tip.modified));
        if first == 1 {
            let import = keys.of(KeyFolder::Import, tip.run);
            when.push(KvCondition::CreatedAt(import, 0));
        }
        let mut requests = Vec::new();
        for (key, taken_under) in self.session.iter().flat_map(|own| own.requests_behind(events)) {
            // Once that claim has ended, the sender may have withdrawn the request.
            if fence != Some(taken_under) {
                return Err(self.locked(&tip.unit));
            }
            then.push(KvOperation::Delete(KvRange::key(&key)));
            requests.push(key);
        }
        Ok(RunAppend { tip, first, fence, when, pieces: writes.pieces, then, requests })
    }

    /// The run's tip, if the events continue it.
    fn checked_tip(&mut self, events: &[&NewEvent]) -> Result<RunTip, JournalError> {
        let NewEvent { run, seq, .. } = *events[0];
        let tip = match self.tips.remove(&run) {
            Some(tip) if tip.last + 1 == seq => tip,
            Some(_) | None => self.store.tip(run)?,
        };
        for (free, new) in (tip.last + 1..).zip(events) {
            if new.seq != free {
                if self.is_fenced(&tip.unit)? {
                    return Err(self.locked(&tip.unit));
                }
                return Err(self.conflict(&tip, new.seq, free));
            }
            let bytes = self.stored_bytes(&new.event);
            if bytes > MAX_PAYLOAD_BYTES {
                return Err(JournalError::TooLarge {
                    run,
                    seq: new.seq,
                    bytes,
                    limit: MAX_PAYLOAD_BYTES,
                });
            }
        }
        Ok(tip)
    }

    fn fence(&self, unit: &str) -> Option<i64> {
        Some(self.session.as_ref()?.hold(unit)?.fence)
    }

    fn claim_conditions(
        &self,
        unit: &str,
        fence: Option<i64>,
    ) -> Result<Vec<KvCondition>, JournalError> {
        let claim = self.store.keys().of(KeyFolder::Claim, unit);
        if let Some(fence) = fence {
            return Ok(vec![KvCondition::CreatedAt(claim, fence)]);
        }
        // "No claim" can become true again. With the last holder compared too, an attempt that is
        // still under way can't succeed after this one was reported as refused.
        let holder_key = self.store.keys().of(KeyFolder::Holder, unit);
        let [found, holder] = self.store.get_all([&claim, &holder_key])?;
        if let Some(found) = found {
            let owner = found.parse::<StoredClaim>()?.owner;
            return Err(JournalError::Locked { owner });
        }
        Ok(vec![
            KvCondition::CreatedAt(claim, 0),
            KvCondition::ModifiedAt(holder_key, modified(holder.as_ref())),
        ])
    }

    /// Returns the transaction's revision.
    fn commit(&self, batch: &[RunAppend], write: &str) -> Result<i64, JournalError> {
        let mut change = KvTransaction::default();
        for part in batch {
            for piece in &part.pieces {
                let put = KvTransaction { when: part.when.clone(), then: vec![piece.clone()] };
                if self.submit(&put, || Ok(None))?.is_none() {
                    return Err(self.explain_refusal(batch)?);
                }
            }
            for condition in &part.when {
                if !change.when.contains(condition) {
                    change.when.push(condition.clone());
                }
            }
            change.then.extend(part.then.iter().cloned());
        }
        let key = self.store.keys().commit(batch[0].tip.run, batch[0].first);
        let find_earlier_attempt = || match self.store.get(&key)? {
            Some(entry) if is_written_by(&entry, write)? => Ok(Some(entry.created)),
            Some(_) | None => Ok(None),
        };
        self.store.guard(&mut change)?;
        let Some(revision) = self.submit(&change, find_earlier_attempt)? else {
            return Err(self.explain_refusal(batch)?);
        };
        self.store.remember_append(revision);
        Ok(revision)
    }

    /// The revision at which the change took place; `None` if it did not and never will.
    fn submit(
        &self,
        change: &KvTransaction,
        find_earlier_attempt: impl Fn() -> EtcdResult<Option<i64>>,
    ) -> EtcdResult<Option<i64>> {
        let find = || find_earlier_attempt().map_err(EtcdError::unsettled);
        let mut has_warned = false;
        loop {
            match self.store.submit(change) {
                Ok(outcome) if outcome.succeeded => return Ok(Some(outcome.revision)),
                Ok(_) => return find(),
                Err(EtcdError::NoSpace) => {}
                Err(error) => return Err(error),
            }
            // etcd can apply a write and still answer that it has no space.
            if let Some(revision) = find()? {
                return Ok(Some(revision));
            }
            if self.session.is_none() || self.store.api().is_stopping() {
                return Err(EtcdError::NoSpace.unsettled());
            }
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!("all runs wait, because {}", EtcdError::NoSpace);
            }
            std::thread::sleep(NO_SPACE_PAUSE);
        }
    }

    fn explain_refusal(&self, batch: &[RunAppend]) -> EtcdResult<JournalError> {
        self.store.refuse_restored()?;
        for part in batch {
            let run = part.tip.run;
            if self.is_fenced(&part.tip.unit)? || self.fence(&part.tip.unit) != part.fence {
                return Ok(self.locked(&part.tip.unit));
            }
            let head = self.store.head_entry(run)?;
            if head.as_ref().map_or(0, crate::head::HeadEntry::modified) != part.tip.modified {
                let free = head.map_or(1, |head| head.last() + 1);
                return Ok(self.conflict(&part.tip, part.first, free));
            }
            let import = self.store.keys().of(KeyFolder::Import, run);
            if self.store.get(&import)?.is_some() {
                return Err(EtcdError::Rejected(ErrorText::advised(
                    format!("run {run:#} is only partly copied"),
                    "repeat `windlass journal copy`",
                )));
            }
        }
        // A claim has come and gone.
        Ok(self.locked(&batch[0].tip.unit))
    }

    /// Whether the unit's claim is not the one that this journal's appends compare.
    fn is_fenced(&self, unit: &str) -> EtcdResult<bool> {
        let hold = self.session.as_ref().and_then(|own| own.hold(unit));
        let claim = self.store.get(&self.store.keys().of(KeyFolder::Claim, unit))?;
        let is_fenced = claim.map(|claim| claim.created) != hold.as_ref().map(|hold| hold.fence);
        if let Some(hold) = hold.filter(|_| is_fenced) {
            hold.lost.send_replace(true);
        }
        Ok(is_fenced)
    }

    /// For a worker without the claim, another writer is no bug, and must not end its other work.
    fn conflict(&self, tip: &RunTip, expected: u64, found: u64) -> JournalError {
        if self.session.is_some() && self.fence(&tip.unit).is_none() {
            return self.locked(&tip.unit);
        }
        JournalError::Conflict { run: tip.run, expected, found }
    }

    /// Names the unit's last holder, if there is one.
    fn locked(&self, unit: &str) -> JournalError {
        let holder = self.store.get(&self.store.keys().of(KeyFolder::Holder, unit));
        let owner = holder.and_then(|entry| entry.map_or(Ok(None), |entry| entry.parse()));
        match owner {
            Ok(owner) => JournalError::Locked {
                owner: owner.unwrap_or_else(|| LockOwner {
                    pid: 0,
                    host: "an unknown host".to_owned(),
                    since: SystemClock.now(),
                }),
            },
            Err(error) => error.into(),
        }
    }

    fn settle(&mut self, part: RunAppend, revision: i64) {
        let mut tip = part.tip;
        tip.modified = revision;
        if tip.created == 0 {
            tip.created = revision;
        }
        self.store.remember_length(tip.run, tip.created, tip.last);
        if let Some(session) = &self.session {
            session.taken().retain(|key, _| !part.requests.contains(key));
        }
        if !tip.ended {
            self.tips.insert(tip.run, tip);
        }
    }
}

impl Journal for EtcdJournal {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        if let Some(error) = &self.unsettled {
            return Err(error.clone().into());
        }
        let started = Instant::now();
        self.store.appends().push(started);
        let written = self.write(events);
        self.store.appends().retain(|other| *other != started);
        if let Err(JournalError::SyncFailed { .. }) = &written {
            let why = "an earlier append got no answer".to_owned();
            self.unsettled = Some(EtcdError::Unsettled(why));
        }
        written
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        Ok(self.store.heads()?)
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        Ok(self.store.replay(run, 0, each)?)
    }

    fn note(&mut self, note: OperationalNote) {
        self.notes.push(note);
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        self.notes.flush();
        self.store.notes(run).unwrap_or_else(|error| {
            tracing::warn!("the notes of run {run:#} can't be read: {error}");
            Vec::new()
        })
    }

    fn incarnation(&self) -> u64 {
        self.incarnation
    }

    fn recovery(&self) -> &[RecoveryNote] {
        &[]
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        self.notes.flush();
        Ok(())
    }
}

/// Groups the events by run, in the order of each run's first event.
fn by_run(events: &[NewEvent]) -> Vec<Vec<&NewEvent>> {
    let mut groups: Vec<Vec<&NewEvent>> = Vec::new();
    let mut places = HashMap::new();
    for new in events {
        let place = *places.entry(new.run).or_insert(groups.len());
        match groups.get_mut(place) {
            Some(group) => group.push(new),
            None => groups.push(vec![new]),
        }
    }
    groups
}

fn into_transactions(parts: Vec<RunAppend>) -> Vec<Vec<RunAppend>> {
    let mut batches: Vec<Vec<RunAppend>> = Vec::new();
    let mut operations = 0;
    let mut bytes = 0;
    for part in parts {
        let own_operations = part.when.len().max(part.then.len());
        let own_bytes = part.bytes();
        operations += own_operations;
        bytes += own_bytes;
        match batches.last_mut() {
            Some(batch)
                if operations + GUARD_OPERATIONS <= MAX_OPERATIONS
                    && bytes <= MAX_TRANSACTION_BYTES =>
            {
                batch.push(part);
            }
            Some(_) | None => {
                (operations, bytes) = (own_operations, own_bytes);
                batches.push(vec![part]);
            }
        }
    }
    batches
}
