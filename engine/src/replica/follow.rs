//! Brings every record that is durable here to the mirror, in order, for as long as the journal is open.

use std::collections::{BTreeSet, HashSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::watch::StatePublisher;
use super::{ReplicaContents, ReplicaError, ReplicaState, ReplicaTarget, ReplicaWatch};
use crate::event::{Event, Record};
use crate::ids::RunId;
use crate::journal::{Durable, JournalError, LogTail};
use crate::time::Clock;

/// As many records go in one commit of the mirror: what gathers in a busy second.
const BATCH_RECORDS: usize = 1_024;

/// And so many bytes, about; a single record may be larger.
const BATCH_BYTES: usize = 1 << 20;

/// The first pause after an error.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// A mirror that comes back is noticed within a minute.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// A place that is silent for so long is said to be in trouble; it is waited for all the same, so that nothing is written twice.
const SLOW_AFTER: Duration = Duration::from_secs(10);

/// Which runs a mirror keeps.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    /// All.
    All,
    /// Those that are bound to this cluster or to none, as a worker on it drives them.
    OfCluster(String),
}

/// Brings records to a mirror.
pub struct Follower {
    tail: Option<LogTail>,
    durable: watch::Receiver<Durable>,
    target: Box<dyn ReplicaTarget>,
    required: bool,
    selection: Selection,
    unwanted: HashSet<RunId>,
    clock: Arc<dyn Clock>,
    publisher: StatePublisher,
    failures: u32,
}

impl Follower {
    /// Sets a follower up; `known` is how the mirror stood when it was last seen. [`Follower::run`] starts it.
    pub fn new(
        tail: LogTail,
        target: Box<dyn ReplicaTarget>,
        selection: Selection,
        known: &ReplicaState,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            durable: tail.durable(),
            tail: Some(tail),
            target,
            required: false,
            selection,
            unwanted: HashSet::new(),
            clock,
            publisher: StatePublisher::new(ReplicaState { held_to: known.held_to, runs: known.runs, ..ReplicaState::default() }),
            failures: 0,
        }
    }

    /// Lets the mirror say that nothing was changed outside before it had the intent.
    #[must_use]
    pub fn required(mut self, required: bool) -> Self {
        self.required = required;
        self
    }

    /// Follows how the mirror stands.
    pub fn watch(&self) -> ReplicaWatch {
        self.publisher.watch()
    }

    /// Runs until the journal is closed and the mirror has everything, or until it refuses.
    pub async fn run(mut self) {
        while let Err(error) = self.session().await {
            self.publisher.failed(&error, self.clock.now());
            if matches!(error, ReplicaError::Refused(_)) {
                return;
            }
            let pause = FIRST_PAUSE.saturating_mul(1 << self.failures.min(6)).min(MAX_PAUSE);
            self.failures += 1;
            self.clock.sleep_until(self.clock.now().plus(pause.mul_f64(self.clock.speed()))).await;
        }
    }

    /// From opening the mirror to the first error, or to the end of the journal.
    async fn session(&mut self) -> Result<(), ReplicaError> {
        let held = warn_if_slow(&self.publisher, &self.clock, self.target.open(self.required)).await?;
        let ended = self.verify(&held).await?;
        let held = self.without(ended, held).await?;
        self.publisher.attached(&held);
        self.rewind();
        let mut must_vouch = self.required;
        loop {
            let records = self.read().await?;
            let read_to = self.tail.as_ref().map_or(0, LogTail::read_to);
            if records.is_empty() && std::mem::take(&mut must_vouch) {
                warn_if_slow(&self.publisher, &self.clock, self.target.vouch()).await?;
                continue;
            }
            if records.is_empty() {
                if self.durable.changed().await.is_err() && self.at_end() {
                    return Ok(());
                }
                continue;
            }
            let missing = self.missing(records, &held);
            if !missing.is_empty() {
                warn_if_slow(&self.publisher, &self.clock, self.target.put(missing.clone())).await?;
                self.publisher.put(&missing);
            }
            self.failures = 0;
            self.publisher.held_to(read_to);
        }
    }

    /// Lets the mirror let go of runs that have ended.
    async fn without(&mut self, mut ended: BTreeSet<RunId>, mut held: ReplicaContents) -> Result<ReplicaContents, ReplicaError> {
        ended.retain(|run| !held.let_go.contains(run));
        if !ended.is_empty() {
            held.let_go.extend(warn_if_slow(&self.publisher, &self.clock, self.target.release_ended(ended)).await?);
            held.runs.retain(|run, _| !held.let_go.contains(run));
        }
        Ok(held)
    }

    /// Refuses a mirror that has what this journal does not have, and says which of the runs that it wants have ended here.
    async fn verify(&mut self, held: &ReplicaContents) -> Result<BTreeSet<RunId>, ReplicaError> {
        // A share that is not mounted is an empty folder.
        let had = self.publisher.runs();
        if had > 0 && held.runs.is_empty() && held.let_go.is_empty() {
            return Err(ReplicaError::refused(format!(
                "it is empty but held {had} runs before: is it mounted, or was it deleted?"
            )));
        }
        self.rewind();
        let (mut ours, mut open, mut ended) = (ReplicaContents::default(), BTreeSet::new(), BTreeSet::new());
        loop {
            let records = self.read().await?;
            if records.is_empty() {
                break;
            }
            for record in &records {
                open.insert(record.run);
                if record.event.ends_run() {
                    ended.insert(record.run);
                }
                // Only a look, so that it is known which runs are not wanted.
                self.wants(record);
                if record.seq <= held.last_seq(record.run) {
                    ours.absorb(record).map_err(ReplicaError::refused)?;
                    check_common_prefix(record, &ours, held)?;
                }
            }
        }
        open.retain(|run| !ended.contains(run));
        if let Some(run) = open.intersection(&held.let_go).next() {
            return Err(ReplicaError::refused(format!("run {run:#} has ended there, but is still open in this journal")));
        }
        ended.retain(|run| !self.unwanted.contains(run));
        let ahead = held.runs.iter().find(|(run, there)| ours.last_seq(**run) < there.last_seq);
        ahead.map_or(Ok(ended), |(run, there)| {
            let (last, have) = (there.last_seq, ours.last_seq(*run));
            Err(ReplicaError::refused(format!(
                "it has {last} events of run {run:#}, this journal only {have}: adopt the run from it first"
            )))
        })
    }

    fn rewind(&mut self) {
        if let Some(tail) = &mut self.tail {
            tail.rewind();
        }
    }

    fn at_end(&self) -> bool {
        self.tail.as_ref().is_none_or(|tail| tail.read_to() >= self.durable.borrow().global)
    }

    /// The next durable records; the files are read beside the event loop.
    async fn read(&mut self) -> Result<Vec<Record>, ReplicaError> {
        let Some(mut tail) = self.tail.take() else {
            return Err(ReplicaError::refused("reading the journal crashed; this is a bug in windlass, please report it"));
        };
        let read = tokio::task::spawn_blocking(move || {
            let records = tail.next_batch(BATCH_RECORDS, BATCH_BYTES);
            (tail, records)
        });
        let (tail, records) = read.await.map_err(ReplicaError::refused)?;
        self.tail = Some(tail);
        records.map_err(|error: JournalError| ReplicaError::refused(format!("the journal can't be read: {error}")))
    }

    /// Those that the mirror wants and does not have.
    fn missing(&mut self, records: Vec<Record>, held: &ReplicaContents) -> Vec<Record> {
        let mut missing = records;
        missing
            .retain(|record| self.wants(record) && !held.let_go.contains(&record.run) && record.seq > held.last_seq(record.run));
        missing
    }

    /// Whether a record is of the mirror's concern; a run says at its start which cluster it is bound to.
    fn wants(&mut self, record: &Record) -> bool {
        if let (Event::RunStarted { cluster: Some(bound), .. }, Selection::OfCluster(ours)) = (&record.event, &self.selection)
            && bound != ours
        {
            self.unwanted.insert(record.run);
        }
        !self.unwanted.contains(&record.run)
    }
}

/// Refuses a mirror whose history of a run is not this journal's, at the last event that it has.
fn check_common_prefix(record: &Record, ours: &ReplicaContents, held: &ReplicaContents) -> Result<(), ReplicaError> {
    let run = record.run;
    if record.seq == held.last_seq(run) && ours.runs.get(&run) != held.runs.get(&run) {
        return Err(ReplicaError::refused(format!("its history of run {run:#} differs from this journal's")));
    }
    Ok(())
}

/// Waits for a place, and says so when it takes long.
async fn warn_if_slow<T>(publisher: &StatePublisher, clock: &Arc<dyn Clock>, answer: impl Future<Output = T>) -> T {
    let mut answer = pin!(answer);
    let asked = clock.now();
    tokio::select! {
        biased;
        answered = &mut answer => return answered,
        () = clock.sleep_until(asked.plus(SLOW_AFTER.mul_f64(clock.speed()))) => {}
    }
    publisher.failed(&ReplicaError::trouble("it does not answer"), asked);
    answer.await
}
