//! One row of a run's account.

use std::time::Duration;

use windlass_engine::{CommandId, Timestamp};

use crate::report::cause::rough;

/// A read that takes no longer is instant.
pub const INSTANT: Duration = Duration::from_secs(30);

/// Any step that takes this long explains where the time went.
pub(crate) const LONG: Duration = Duration::from_mins(10);

/// How much a row matters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Weight {
    /// A read that succeeded at once.
    Instant,
    /// A wait, or work that only prepares other work or tidies up after it.
    Routine,
    /// Work that changes something, took long, or has not ended as usual.
    Key,
}

/// A step of a run, several similar ones, or a pool's rounds of one night.
#[derive(Clone)]
pub struct Row {
    /// The steps that it stands for, in order. It has at least one.
    pub steps: Vec<CommandId>,
    pub summary: String,
    pub weight: Weight,
    pub started_at: Timestamp,
    /// When the cluster finished, even if windlass saw that later. An open step lasts until now.
    pub ended_at: Timestamp,
    pub is_irreversible: bool,
    pub is_done: bool,
    pub is_rounds: bool,
    /// A line for each node that was held up in its rounds.
    pub delays: Vec<String>,
}

impl Row {
    pub fn first_step(&self) -> CommandId {
        self.steps[0]
    }

    pub fn took(&self) -> Duration {
        self.ended_at.since(self.started_at)
    }

    /// The summary, with its time unless it was instant.
    pub fn describe(&self) -> String {
        match self.took().as_secs() {
            0 => self.summary.clone(),
            _ => format!("{} ({})", self.summary, rough(self.took())),
        }
    }
}
