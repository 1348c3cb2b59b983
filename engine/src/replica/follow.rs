//! Replicates every durable record, in order, while the journal is open.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::selection::{SelectedTail, Selection};
use super::watch::StatePublisher;
use super::{ReplicaContents, ReplicaError, ReplicaState, ReplicaTarget, ReplicaWatch};
use crate::event::Record;
use crate::ids::RunId;
use crate::journal::{Durable, JournalError, LogTail};
use crate::retry::RetryPolicy;
use crate::time::Clock;

/// A recovered replica is noticed within a minute.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// The delays after errors in a row.
const BACKOFF: RetryPolicy = RetryPolicy::doubling(Duration::from_secs(1), MAX_PAUSE);

/// A target silent for this long is reported as failing. The call is still awaited, to avoid
/// duplicate writes.
const SLOW_AFTER: Duration = Duration::from_secs(10);

/// Copies records to a replica.
pub struct Follower {
    tail: Option<Box<SelectedTail>>,
    durable: watch::Receiver<Durable>,
    target: Box<dyn ReplicaTarget>,
    required: bool,
    clock: Arc<dyn Clock>,
    publisher: StatePublisher,
    failures: u32,
    finish: Option<watch::Receiver<()>>,
}

impl Follower {
    /// Creates a follower; `known` is the replica's last known state. [`Follower::run`] starts it.
    pub fn new(
        tail: LogTail,
        target: Box<dyn ReplicaTarget>,
        selection: Selection,
        known: &ReplicaState,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            durable: tail.durable(),
            tail: Some(Box::new(SelectedTail::new(tail, selection))),
            target,
            required: false,
            clock,
            publisher: StatePublisher::new(ReplicaState {
                held_to: known.held_to,
                runs: known.runs,
                ..ReplicaState::default()
            }),
            failures: 0,
            finish: None,
        }
    }

    /// Lets the replica guarantee that every intent was replicated before its external change.
    #[must_use]
    pub fn required(mut self, required: bool) -> Self {
        self.required = required;
        self
    }

    /// Leaves out the runs of this workflow, unless the replica has them already.
    #[must_use]
    pub fn without_workflow(mut self, workflow: &'static str) -> Self {
        if let Some(tail) = &mut self.tail {
            tail.left_out.push(workflow);
        }
        self
    }

    /// With [`Selection::OfCluster`], the records of other clusters then cost this follower nothing.
    /// [`ReplicaState::held_to`] passes them only with the next record that the replica keeps.
    #[must_use]
    pub fn sleeping_through_others(mut self) -> Self {
        if let Some(tail) = &mut self.tail {
            tail.sleeps_through_others = true;
        }
        self
    }

    /// Makes the follower return once it has caught up after the sender of `finish` was dropped,
    /// even if the journal stays open. Until then, a replica that refuses is asked again each minute.
    #[must_use]
    pub fn finishing(mut self, finish: watch::Receiver<()>) -> Self {
        self.finish = Some(finish);
        self
    }

    /// Watches the replica's state.
    pub fn watch(&self) -> ReplicaWatch {
        self.publisher.watch()
    }

    /// Runs until the journal is closed and fully replicated, or the replica refuses.
    pub async fn run(mut self) {
        while let Err(error) = self.session().await {
            self.publisher.failed(&error, self.clock.now());
            if matches!(error, ReplicaError::Refused(_)) {
                if self.outlasts_refusal().await {
                    continue;
                }
                return;
            }
            self.failures += 1;
            let pause = BACKOFF.delay_after(self.failures);
            self.clock.sleep(pause.mul_f64(self.clock.speed())).await;
        }
    }

    /// Opens the replica and copies until the first error or the journal's end.
    async fn session(&mut self) -> Result<(), ReplicaError> {
        let held =
            warn_if_slow(&self.publisher, &self.clock, self.target.open(self.required)).await?;
        let ended = self.verify(&held).await?;
        let held = self.without(ended, held).await?;
        self.publisher.attached(&held);
        self.rewind(&held);
        let mut must_vouch = self.required;
        loop {
            let before = self.read_to();
            let records = self.read().await?;
            let read_to = self.read_to();
            if read_to == before && std::mem::take(&mut must_vouch) {
                warn_if_slow(&self.publisher, &self.clock, self.target.vouch()).await?;
                continue;
            }
            if read_to == before {
                self.target.rest();
                if !self.await_more().await && self.at_end() {
                    return Ok(());
                }
                continue;
            }
            let missing = self.missing(records, &held);
            if !missing.is_empty() {
                warn_if_slow(&self.publisher, &self.clock, self.target.put(missing.clone()))
                    .await?;
                self.publisher.put(&missing);
            }
            self.failures = 0;
            self.publisher.held_to(read_to);
        }
    }

    /// Whether to ask again, after a pause: a share may be mounted again.
    async fn outlasts_refusal(&mut self) -> bool {
        let Some(finish) = &mut self.finish else {
            return false;
        };
        let pause = MAX_PAUSE.mul_f64(self.clock.speed());
        tokio::select! {
            changed = finish.changed() => changed.is_ok(),
            () = self.clock.sleep(pause) => true,
        }
    }

    /// Waits until the journal grows; `false` if there is no need to wait any longer.
    async fn await_more(&mut self) -> bool {
        let Some(tail) = &mut self.tail else {
            return false;
        };
        let more = tail.await_more(&mut self.durable);
        let Some(finish) = &mut self.finish else {
            return more.await;
        };
        tokio::select! {
            biased;
            is_open = more => is_open,
            changed = finish.changed() => changed.is_ok(),
        }
    }

    /// Lets the replica drop ended runs.
    async fn without(
        &mut self,
        mut ended: BTreeSet<RunId>,
        mut held: ReplicaContents,
    ) -> Result<ReplicaContents, ReplicaError> {
        ended.retain(|run| !held.let_go.contains(run));
        if !ended.is_empty() {
            held.let_go.extend(
                warn_if_slow(&self.publisher, &self.clock, self.target.release_ended(ended))
                    .await?,
            );
            held.runs.retain(|run, _| !held.let_go.contains(run));
        }
        Ok(held)
    }

    /// Refuses a replica with records that this journal lacks. Returns the selected runs that have
    /// ended here.
    async fn verify(&mut self, held: &ReplicaContents) -> Result<BTreeSet<RunId>, ReplicaError> {
        // An unmounted share looks like an empty directory.
        let had = self.publisher.runs();
        if had > 0 && held.runs.is_empty() && held.let_go.is_empty() {
            return Err(ReplicaError::refused(format!(
                "it is empty but held {had} runs before: is it mounted, or was it deleted?"
            )));
        }
        self.rewind(held);
        let mut ours = ReplicaContents::default();
        let mut open = BTreeSet::new();
        let mut ended = BTreeSet::new();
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
                if record.seq <= held.last_seq(record.run) {
                    ours.absorb(record).map_err(ReplicaError::refused)?;
                    check_common_prefix(record, &ours, held)?;
                }
            }
        }
        open.retain(|run| !ended.contains(run));
        if let Some(run) = open.intersection(&held.let_go).next() {
            return Err(ReplicaError::refused(format!(
                "run {run:#} has ended there, but is still open in this journal"
            )));
        }
        ended.retain(|run| self.wants(*run));
        let ahead = held.runs.iter().find(|(run, there)| ours.last_seq(**run) < there.last_seq);
        ahead.map_or(Ok(ended), |(run, there)| {
            let last = there.last_seq;
            let have = ours.last_seq(*run);
            Err(ReplicaError::refused(format!(
                "it has {last} events of run {run:#}, this journal only {have}: adopt the run \
                 from it first"
            )))
        })
    }

    fn rewind(&mut self, held: &ReplicaContents) {
        if let Some(tail) = &mut self.tail {
            tail.rewind(held);
        }
    }

    fn read_to(&self) -> u64 {
        self.tail.as_ref().map_or(0, |tail| tail.log.read_to())
    }

    fn at_end(&self) -> bool {
        self.tail.as_ref().is_none_or(|tail| tail.log.read_to() >= self.durable.borrow().global)
    }

    /// The next durable records, read off the event loop.
    async fn read(&mut self) -> Result<Vec<Record>, ReplicaError> {
        let Some(mut tail) = self.tail.take() else {
            return Err(ReplicaError::refused(
                "reading the journal crashed; this is a bug in windlass, please report it",
            ));
        };
        let read = tokio::task::spawn_blocking(move || {
            let records = tail.next_batch();
            (tail, records)
        });
        let (tail, records) = read.await.map_err(ReplicaError::refused)?;
        self.tail = Some(tail);
        records.map_err(|error: JournalError| {
            ReplicaError::refused(format!("the journal can't be read: {error}"))
        })
    }

    /// The selected records that the replica lacks.
    fn missing(&self, mut records: Vec<Record>, held: &ReplicaContents) -> Vec<Record> {
        records.retain(|record| {
            self.wants(record.run)
                && !held.let_go.contains(&record.run)
                && record.seq > held.last_seq(record.run)
        });
        records
    }

    fn wants(&self, run: RunId) -> bool {
        self.tail.as_ref().is_some_and(|tail| tail.wants(run))
    }
}

/// Refuses a replica whose history of a run differs from ours, as of its last event.
fn check_common_prefix(
    record: &Record,
    ours: &ReplicaContents,
    held: &ReplicaContents,
) -> Result<(), ReplicaError> {
    let run = record.run;
    if record.seq == held.last_seq(run) && ours.runs.get(&run) != held.runs.get(&run) {
        return Err(ReplicaError::refused(format!(
            "its history of run {run:#} differs from this journal's"
        )));
    }
    Ok(())
}

/// Waits for the target, and reports if it is slow.
async fn warn_if_slow<T>(
    publisher: &StatePublisher,
    clock: &Arc<dyn Clock>,
    answer: impl Future<Output = T>,
) -> T {
    let mut answer = pin!(answer);
    let asked = clock.now();
    tokio::select! {
        biased;
        answered = &mut answer => return answered,
        () = clock.sleep(SLOW_AFTER.mul_f64(clock.speed())) => {}
    }
    publisher.failed(&ReplicaError::trouble("it does not answer"), asked);
    answer.await
}
