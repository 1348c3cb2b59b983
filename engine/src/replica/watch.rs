//! Replica status, and the barrier that holds a worker back until its records are replicated.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{ReplicaContents, ReplicaError};
use crate::event::Record;
use crate::ids::RunId;
use crate::time::Timestamp;

/// A replica's progress and health.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ReplicaState {
    /// All records up to this number are replicated or excluded.
    pub held_to: u64,
    /// The number of runs it holds, fully or in part.
    #[serde(default)]
    pub runs: usize,
    /// Why replication is stalled, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// When replication stalled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Whether an operator must intervene before replication resumes.
    #[serde(default)]
    pub refused: bool,
}

/// Watches a replica's state; cheap to clone.
#[derive(Clone)]
pub struct ReplicaWatch {
    known: Arc<Mutex<PublishedState>>,
    changes: watch::Receiver<u64>,
}

/// The follower's side.
pub(super) struct StatePublisher {
    known: Arc<Mutex<PublishedState>>,
    changes: watch::Sender<u64>,
}

#[derive(Default)]
struct PublishedState {
    state: ReplicaState,
    runs: HashMap<RunId, u64>,
    /// Whether it is verified as this journal's replica, and records whether it is required.
    attached: bool,
}

/// The precondition for a worker's external changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BarrierCondition {
    /// The replica has every event of the run.
    Holds,
    /// The replica is no longer marked as required. Until then it would guarantee more than it
    /// holds.
    KnowsItIsNotRequired,
}

/// Holds back a worker's external changes.
#[derive(Clone)]
pub struct Barrier {
    watch: ReplicaWatch,
    demand: BarrierCondition,
}

impl StatePublisher {
    pub(super) fn new(state: ReplicaState) -> Self {
        let known = PublishedState { state, ..PublishedState::default() };
        Self { known: Arc::new(Mutex::new(known)), changes: watch::Sender::new(0) }
    }

    pub(super) fn watch(&self) -> ReplicaWatch {
        ReplicaWatch { known: Arc::clone(&self.known), changes: self.changes.subscribe() }
    }

    /// The number of runs it is known to have held.
    pub(super) fn runs(&self) -> usize {
        self.known.lock().state.runs
    }

    pub(super) fn attached(&self, held: &ReplicaContents) {
        self.change(|known| {
            known.runs = held.runs.iter().map(|(run, held)| (*run, held.last_seq)).collect();
            known.state.runs = known.runs.len() + held.let_go.len();
            known.attached = true;
            (known.state.error, known.state.since, known.state.refused) = (None, None, false);
        });
    }

    pub(super) fn put(&self, records: &[Record]) {
        self.change(|known| {
            let before = known.runs.len();
            known.runs.extend(records.iter().map(|record| (record.run, record.seq)));
            known.state.runs += known.runs.len() - before;
        });
    }

    pub(super) fn held_to(&self, global: u64) {
        self.change(|known| {
            known.state.held_to = global;
            (known.state.error, known.state.since) = (None, None);
        });
    }

    pub(super) fn failed(&self, error: &ReplicaError, now: Timestamp) {
        self.change(|known| {
            known.state.error = Some(error.to_string());
            known.state.since.get_or_insert(now);
            known.state.refused = matches!(error, ReplicaError::Refused(_));
        });
    }

    fn change(&self, change: impl FnOnce(&mut PublishedState)) {
        change(&mut self.known.lock());
        self.changes.send_modify(|count| *count += 1);
    }
}

impl ReplicaWatch {
    /// The replica's current state.
    pub fn state(&self) -> ReplicaState {
        self.known.lock().state.clone()
    }

    /// Whether it is verified as this journal's replica.
    pub fn is_attached(&self) -> bool {
        self.known.lock().attached
    }

    /// Whether it has the run's events up to `seq`.
    pub fn holds(&self, run: RunId, seq: u64) -> bool {
        self.known.lock().runs.get(&run).is_some_and(|held| *held >= seq)
    }

    /// Returns when something changed since the last time; `false` when the follower has ended.
    pub async fn changed(&mut self) -> bool {
        self.changes.changed().await.is_ok()
    }

    /// A barrier for a worker.
    pub fn barrier(&self, demand: BarrierCondition) -> Barrier {
        Barrier { watch: self.clone(), demand }
    }
}

impl Barrier {
    /// Whether a run whose last event is `seq` may make an external change now.
    pub(crate) fn allows(&self, run: RunId, seq: u64) -> bool {
        match self.demand {
            BarrierCondition::Holds => self.watch.holds(run, seq),
            BarrierCondition::KnowsItIsNotRequired => self.watch.is_attached(),
        }
    }

    /// Whether the last write to the replica has failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.watch.known.lock().state.error.is_some()
    }

    /// Describes the wait and its cause.
    pub(crate) fn why(&self) -> String {
        let what = match self.demand {
            BarrierCondition::Holds => "waiting for the replica to catch up",
            BarrierCondition::KnowsItIsNotRequired => {
                "waiting for the replica to record that it is no longer required"
            }
        };
        let error = self.watch.state().error.map_or_default(|error| format!(": {error}"));
        format!("{what}{error}")
    }

    /// Waits for a change; never completes once the follower has ended.
    pub(crate) async fn changed(&mut self) {
        if !self.watch.changed().await {
            std::future::pending::<()>().await;
        }
    }
}
