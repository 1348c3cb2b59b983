//! What OLM does next. Each task takes one step, a random moment after the change that asks for it,
//! so that the steps of different tasks interleave differently each time.

use std::collections::BTreeMap;
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim_common::rng::Rng;

/// Milliseconds from a change to the step that it causes.
const REACTION: Range<u64> = 30..900;
/// Seconds until the periodic resync notices a change that wakes nothing.
const RESYNC: Range<u64> = 480..1080;

/// Those with a name work on that namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OlmTask {
    Catalogs,
    Resolve(String),
    Plans(String),
    Csvs(String),
    Extensions,
    Products,
}

/// A task is queued once, for its earliest time. So each run must ask again for what it waits for.
pub(super) struct OlmQueue {
    pub(super) rng: Rng,
    pub(super) now: DateTime<Utc>,
    due: BTreeMap<OlmTask, DateTime<Utc>>,
}

impl OlmQueue {
    pub(super) fn new(rng: Rng) -> Self {
        Self { rng, now: DateTime::UNIX_EPOCH, due: BTreeMap::new() }
    }

    /// A random time, this many seconds from now.
    pub(super) fn after(&mut self, seconds: Range<u64>) -> DateTime<Utc> {
        self.now + TimeDelta::seconds(self.rng.range(seconds).cast_signed())
    }

    pub(super) fn at(&mut self, task: OlmTask, at: DateTime<Utc>) {
        let due = self.due.entry(task).or_insert(at);
        *due = at.min(*due);
    }

    pub(super) fn soon(&mut self, task: OlmTask) {
        let delay = TimeDelta::milliseconds(self.rng.range(REACTION).cast_signed());
        self.at(task, self.now + delay);
    }

    /// A resync changes nothing unless something has changed, so only that one is simulated.
    pub(super) fn resync(&mut self, ns: &str) {
        let at = self.after(RESYNC);
        self.at(OlmTask::Resolve(ns.to_owned()), at);
    }

    /// Whether the time has come. If not, the task runs again then.
    pub(super) fn has_reached(&mut self, at: DateTime<Utc>, task: OlmTask) -> bool {
        if self.now < at {
            self.at(task, at);
        }
        at <= self.now
    }

    pub(super) fn take_due(&mut self) -> Vec<OlmTask> {
        let all = std::mem::take(&mut self.due).into_iter();
        let (due, later): (BTreeMap<_, _>, _) = all.partition(|(_, at)| *at <= self.now);
        self.due = later;
        due.into_keys().collect()
    }

    pub(super) fn next(&self) -> Option<DateTime<Utc>> {
        self.due.values().min().copied()
    }
}
