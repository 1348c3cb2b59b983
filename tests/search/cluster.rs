//! What a story knows of one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use windlass_engine::RunId;
use windlass_judge::{Ledger, Moment, Word};
use windlass_sim::Sim;

use super::cast::{GivenFreeze, PERSON};

/// From a step's check to its first write that counts, which may follow a few others.
const TRANSIT: TimeDelta = TimeDelta::milliseconds(100);

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct PlayedCluster {
    pub(super) sim: Arc<Sim>,
    pub(super) ledger: Ledger,
    /// Its latest run.
    pub(super) run: Option<RunId>,
    pub(super) wish: Wish,
    /// Whether a person has asked for its next run. Any other is a timer's.
    pub(super) is_requested: bool,
    /// What the second person has to lift.
    pub(super) freezes: Vec<GivenFreeze>,
    pub(super) paused_by_hand: Option<&'static str>,
    pub(super) has_colleagues_pause: bool,
    /// Whether the gates of that run's plan are approved, and not yet in the ledger.
    pub(super) approves_plan: bool,
    /// The gates of that run that were approved with `--ahead`.
    pub(super) approved_ahead: Vec<String>,
    /// Whether a neighbour has changed what a run may hold.
    pub(super) is_meddled_with: bool,
    /// Whether a step was allowed outside the windows.
    pub(super) is_overridden: bool,
    pub(super) paused_pools: BTreeSet<String>,
    pub(super) chosen_workers: BTreeSet<String>,
    pub(super) exposure: Exposure,
}

/// What leaves a cluster's pools unguarded.
#[derive(Default)]
pub(super) struct Exposure {
    /// How many disruptions came of it. Known at the end.
    pub(super) unasked: usize,
    /// When each run that has ended surely held the pools, by the cluster's clock.
    pub(super) spans: BTreeMap<RunId, Range<DateTime<Utc>>>,
    /// Whether its worker was lost, and no other has taken over.
    pub(super) has_lost_worker: bool,
    /// The pools that another controller has unpaused, and since when they are open.
    pub(super) unpaused: BTreeMap<String, DateTime<Utc>>,
    /// Those of them that no worker guarded. Each is excused until it is paused again.
    pub(super) excused: BTreeMap<String, DateTime<Utc>>,
    /// Whether the worker found the run paused or parked.
    pub(super) is_unwatched: bool,
    /// Whether the journal has lost history, and no worker has taken the cluster since. A process
    /// that only finds out about a restore guards nothing.
    pub(super) is_forgotten: bool,
    /// Since when a request for an update has had no worker to withdraw it.
    pub(super) request_left_at: Option<Moment>,
    pub(super) api_away_until: Option<DateTime<Utc>>,
}

impl Exposure {
    pub(super) fn is_api_away(&self, at: DateTime<Utc>) -> bool {
        self.api_away_until.is_some_and(|until| at < until)
    }
}

/// A controller that keeps writing the values from before the run.
pub(super) struct Reconciler {
    pub(super) cluster: usize,
    pub(super) next_at: DateTime<Utc>,
    pub(super) every: TimeDelta,
    pub(super) times_left: u32,
    pub(super) everything: bool,
}

/// What the first person last said about the work on a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    Go,
    Pause,
    Stop,
}

impl PlayedCluster {
    pub(super) fn new(sim: &Arc<Sim>) -> Self {
        Self {
            sim: sim.clone(),
            ledger: Ledger::with_transit(TRANSIT),
            run: None,
            wish: Wish::Go,
            is_requested: false,
            freezes: Vec::new(),
            paused_by_hand: None,
            has_colleagues_pause: false,
            approves_plan: false,
            approved_ahead: Vec::new(),
            is_meddled_with: false,
            is_overridden: false,
            paused_pools: BTreeSet::new(),
            chosen_workers: BTreeSet::new(),
            exposure: Exposure::default(),
        }
    }

    /// The first person asks for a new run. Returns what held before.
    pub(super) fn request(&mut self) -> (Wish, bool) {
        let before = (self.wish, self.is_requested);
        (self.wish, self.is_requested) = (Wish::Go, true);
        before
    }

    /// Her command has failed.
    pub(super) fn take_back(&mut self, before: (Wish, bool)) {
        (self.wish, self.is_requested) = before;
    }

    pub(super) fn say(&mut self, word: Word) {
        self.ledger.say(&*self.sim, PERSON, word);
    }
}
