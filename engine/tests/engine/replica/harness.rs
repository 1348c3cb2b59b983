//! A disk journal, an in-memory replica with scripted faults, and a history generator.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;
use windlass_engine::journal::{DiskJournal, Journal, JournalOptions};
use windlass_engine::replica::{
    Follower, ReplicaContents, ReplicaError, ReplicaState, ReplicaTarget, ReplicaWatch, Selection,
};
use windlass_engine::{
    Clock, CommandId, Event, Json, NewEvent, Record, RunId, Timestamp, TokioClock,
};

/// A fault injected into a call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    None,
    /// Fails without effect.
    Before,
    /// Takes effect, then fails.
    After,
    /// Takes partial effect, then fails.
    Half,
    /// Hangs until released, then takes effect.
    Hang,
}

/// An in-memory replica; clones share it.
#[derive(Clone, Default)]
pub(crate) struct MemoryReplica(Arc<Inner>);

#[derive(Default)]
struct Inner {
    records: Mutex<Vec<Record>>,
    required: Mutex<Option<bool>>,
    /// The dropped runs; `None` unless size-limited.
    gone: Mutex<Option<BTreeSet<RunId>>>,
    faults: Mutex<VecDeque<Fault>>,
    calls: Mutex<u64>,
    go: Notify,
}

impl MemoryReplica {
    /// Queues faults for the next calls.
    pub(crate) fn plan(&self, faults: &[Fault]) {
        self.0.faults.lock().extend(faults);
    }

    pub(crate) fn unblock(&self) {
        self.0.go.notify_one();
    }

    pub(crate) fn records(&self) -> Vec<Record> {
        self.0.records.lock().clone()
    }

    /// Makes it size-limited: it drops ended runs, and has already dropped `gone`.
    pub(crate) fn releasing_ended(self, gone: &[RunId]) -> Self {
        *self.0.gone.lock() = Some(gone.iter().copied().collect());
        self
    }

    pub(crate) fn gone(&self) -> Vec<RunId> {
        self.0.gone.lock().iter().flatten().copied().collect()
    }

    pub(crate) fn holding(self, records: &[Record]) -> Self {
        self.0.records.lock().extend_from_slice(records);
        self
    }

    pub(crate) fn empty(&self) {
        self.0.records.lock().clear();
    }

    pub(crate) fn calls(&self) -> u64 {
        *self.0.calls.lock()
    }

    pub(crate) fn required(&self) -> Option<bool> {
        *self.0.required.lock()
    }

    /// Each run's events in sequence; fails on a gap or duplicate.
    pub(crate) fn runs(&self) -> BTreeMap<RunId, Vec<Record>> {
        by_run(&self.records())
    }

    async fn fault(&self) -> Fault {
        *self.0.calls.lock() += 1;
        let fault = self.0.faults.lock().pop_front().unwrap_or(Fault::None);
        if fault == Fault::Hang {
            self.0.go.notified().await;
        }
        fault
    }
}

impl ReplicaTarget for MemoryReplica {
    fn name(&self) -> String {
        "shelf".to_owned()
    }

    fn open(&mut self, required: bool) -> BoxFuture<'_, Result<ReplicaContents, ReplicaError>> {
        async move {
            if self.fault().await == Fault::Before {
                return Err(ReplicaError::trouble("not reachable"));
            }
            let vouches = *self.0.required.lock() == Some(true);
            *self.0.required.lock() = Some(required && vouches);
            let mut held = ReplicaContents::default();
            self.records()
                .iter()
                .try_for_each(|record| held.absorb(record))
                .map_err(ReplicaError::refused)?;
            held.let_go.extend(self.gone());
            Ok(held)
        }
        .boxed()
    }

    fn release_ended(
        &mut self,
        ended: BTreeSet<RunId>,
    ) -> BoxFuture<'_, Result<BTreeSet<RunId>, ReplicaError>> {
        async move {
            let mut gone = self.0.gone.lock();
            let Some(gone) = gone.as_mut() else {
                return Ok(BTreeSet::new());
            };
            gone.extend(&ended);
            self.0.records.lock().retain(|record| !ended.contains(&record.run));
            Ok(ended)
        }
        .boxed()
    }

    fn vouch(&mut self) -> BoxFuture<'_, Result<(), ReplicaError>> {
        async move {
            *self.0.required.lock() = Some(true);
            Ok(())
        }
        .boxed()
    }

    fn put(&mut self, records: Vec<Record>) -> BoxFuture<'_, Result<(), ReplicaError>> {
        async move {
            let fault = self.fault().await;
            let count = match fault {
                Fault::Before => 0,
                Fault::Half => records.len() / 2,
                Fault::None | Fault::After | Fault::Hang => records.len(),
            };
            self.0.records.lock().extend_from_slice(&records[..count]);
            match fault {
                Fault::None | Fault::Hang => Ok(()),
                Fault::Before | Fault::After | Fault::Half => {
                    Err(ReplicaError::trouble("no space left"))
                }
            }
        }
        .boxed()
    }
}

pub(crate) fn by_run(records: &[Record]) -> BTreeMap<RunId, Vec<Record>> {
    let mut runs: BTreeMap<RunId, Vec<Record>> = BTreeMap::new();
    for record in records {
        let run = runs.entry(record.run).or_default();
        assert_eq!(record.seq, run.len() as u64 + 1, "run {}", record.run);
        // Global numbers are local to each journal.
        run.push(Record { global: 0, ..record.clone() });
    }
    runs
}

/// A folder with a journal, on virtual time.
pub(crate) struct ReplicaHarness {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) journal: Option<DiskJournal>,
}

impl ReplicaHarness {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let clock: Arc<dyn Clock> =
            Arc::new(TokioClock::starting_at(Timestamp::from_micros(1_800_000_000_000_000)));
        let mut harness = Self { dir, clock, journal: None };
        harness.open();
        harness
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn open(&mut self) {
        self.journal = None;
        self.journal = Some(open(&self.path("journal"), &self.clock));
    }

    pub(crate) fn journal(&mut self) -> &mut DiskJournal {
        self.journal.as_mut().unwrap()
    }

    pub(crate) fn append(&mut self, events: &[NewEvent]) {
        self.journal().append(events).unwrap();
    }

    pub(crate) fn records(&mut self) -> Vec<Record> {
        let runs = self.journal().runs().unwrap();
        let mut records = Vec::new();
        for head in runs {
            records.extend(history(self.journal(), head.run));
        }
        records
    }

    /// A follower with the replica's last known state.
    pub(crate) fn follower(
        &mut self,
        target: impl ReplicaTarget,
        known: &ReplicaState,
    ) -> Follower {
        let tail = self.journal().tail();
        Follower::new(tail, Box::new(target), Selection::All, known, self.clock.clone())
    }

    /// Spawns a follower.
    pub(crate) fn follow(
        &mut self,
        target: impl ReplicaTarget,
    ) -> (ReplicaWatch, tokio::task::JoinHandle<()>) {
        let follower = self.follower(target, &ReplicaState::default());
        (follower.watch(), tokio::spawn(follower.run()))
    }
}

pub(crate) fn open(dir: &Path, clock: &Arc<dyn Clock>) -> DiskJournal {
    let options = JournalOptions { segment_bytes: 2_000, ..JournalOptions::default() };
    DiskJournal::open(dir, clock, options).unwrap()
}

pub(crate) fn history(journal: &mut dyn Journal, run: RunId) -> Vec<Record> {
    let mut records = Vec::new();
    journal
        .replay(run, &mut |record| {
            records.push(record);
            std::ops::ControlFlow::Continue(())
        })
        .unwrap();
    records
}

pub(crate) fn run(number: u8) -> RunId {
    RunId::from_bytes([number; 16])
}

pub(crate) fn event(number: u8, seq: u64) -> NewEvent {
    let command = CommandId(u32::try_from(seq).unwrap());
    let event = match seq {
        1 => Event::RunStarted {
            workflow: "w".to_owned(),
            revision: 1,
            build: "test".to_owned(),
            input: Json::null(),
            cluster: Some(format!("cluster-{number}")),
            by: "ada".to_owned(),
        },
        _ => Event::ActivityCompleted {
            command,
            attempt: 1,
            output: Json::of(&[seq, seq]).unwrap(),
            evidence: None,
        },
    };
    NewEvent {
        run: run(number),
        seq,
        at: Timestamp::from_micros(1_000 + i64::from(command.0)),
        event,
    }
}

/// Waits until the replica has all records up to `global`. An hour of virtual time costs nothing.
pub(crate) async fn until_held(watch: &ReplicaWatch, global: u64) {
    let mut watch = watch.clone();
    let waited = tokio::time::timeout(Duration::from_secs(3600), async {
        while watch.state().held_to < global {
            assert!(watch.changed().await, "the follower has ended: {:?}", watch.state());
        }
    });
    waited.await.unwrap_or_else(|_| panic!("{:?}", watch.state()));
}

/// Waits until a condition holds.
pub(crate) async fn until(what: &str, is_so: impl Fn() -> bool) {
    let waited = tokio::time::timeout(Duration::from_secs(3600), async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
    waited.await.unwrap_or_else(|_| panic!("{what}"));
}

/// Waits until a follower ends, which on virtual time is at once or never.
pub(crate) async fn ends(following: tokio::task::JoinHandle<()>) {
    tokio::time::timeout(Duration::from_secs(3600), following)
        .await
        .expect("the follower ends")
        .unwrap();
}
