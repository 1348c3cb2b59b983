//! What a watch records besides the recorder's changes, and how to read it back.

use serde::{Deserialize, Serialize};
use windlass_cluster::PoolName;
use windlass_common::card::ClusterActivity as _;
use windlass_common::recorder::{ClusterChanges, HopState};
use windlass_engine::{Event, Observation, Record, Timestamp};

use super::{FollowUpdate, Sighting, Stage};

/// A time in which the watch saw nothing, by the cluster's clock. It is recorded when it is over.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Gap {
    pub from: Timestamp,
    pub to: Timestamp,
    pub cause: GapCause,
    /// The hops that ended in it, oldest first. The recorder sees only the newest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hops: Vec<HopState>,
}

impl Gap {
    /// Its kind of [`Observation`].
    pub const KIND: &'static str = "gap";
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GapCause {
    NotRunning,
    /// An outage, an expired login, or a machine that slept.
    NoConnection,
}

impl std::fmt::Display for GapCause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::NotRunning => "windlass was not watching",
            Self::NoConnection => "windlass could not read the cluster",
        })
    }
}

/// A likely mistake in a manual update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Warning {
    pub kind: WarningKind,
    pub pool: Option<PoolName>,
    pub text: String,
    /// The `oc` command that corrects it.
    pub remedy: String,
}

impl Warning {
    /// The kind of [`Observation`] that lists all warnings in force, whenever that list changes.
    pub const KIND: &'static str = "warnings";
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WarningKind {
    NotPaused,
    HealthChecks,
    Forgotten,
    DeadlineAhead,
    DeadlineNear,
    DeadlinePassed,
    HeldByPolicy,
}

/// A watch as its history shows it. For any other run it stays empty.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct WatchLog {
    pub stage: Option<Stage>,
    /// The cluster when that stage began.
    #[serde(skip)]
    pub last: Option<Sighting>,
    /// When the watch began, if the update was under way by then.
    #[serde(skip)]
    pub joined_at: Option<Timestamp>,
    /// Oldest first.
    pub gaps: Vec<Gap>,
    /// Those in force.
    pub warnings: Vec<Warning>,
    /// Each one that was ever given, with its first time.
    #[serde(skip)]
    pub warned: Vec<(Timestamp, Warning)>,
    /// When the last two changes were seen. The look that ends a gap records its changes first.
    #[serde(skip)]
    seen: [Timestamp; 2],
}

impl WatchLog {
    pub fn of<'a>(records: impl IntoIterator<Item = &'a Record>) -> Self {
        let mut log = Self::default();
        for record in records {
            log.apply(record);
        }
        log
    }

    pub fn apply(&mut self, record: &Record) {
        if let Event::ActivityScheduled { activity, input, .. } = &record.event
            && activity == FollowUpdate::NAME.as_str()
            && let Ok(step) = input.to::<FollowUpdate>()
        {
            if step.last.settled_at.is_none() {
                self.joined_at.get_or_insert(step.last.at);
            }
            self.enter(step.last);
        }
        if self.stage.is_none() {
            return;
        }
        if let Event::ActivityCompleted { output, .. } = &record.event
            && let Ok(next) = output.to()
        {
            self.enter(next);
        } else if let Some(observation) = Observation::of(&record.event) {
            self.observe(&observation, record.at);
        }
    }

    fn enter(&mut self, seen: Sighting) {
        self.stage = Some(seen.stage.clone());
        self.last = Some(seen);
    }

    fn observe(&mut self, observation: &Observation, at: Timestamp) {
        if let Some(changes) = observation.read::<ClusterChanges>(ClusterChanges::KIND) {
            self.seen = [self.seen[1], changes.at];
        } else if let Some(mut gap) = observation.read::<Gap>(Gap::KIND) {
            // Another machine does not know when its predecessor last looked.
            let before = self.seen.into_iter().filter(|seen| *seen < gap.to);
            gap.from = before.fold(gap.from, Timestamp::max);
            self.gaps.push(gap);
        } else if let Some(warnings) = observation.read::<Vec<Warning>>(Warning::KIND) {
            for warning in &warnings {
                if self.warned.iter().all(|(_, known)| known != warning) {
                    self.warned.push((at, warning.clone()));
                }
            }
            self.warnings = warnings;
        }
    }
}
