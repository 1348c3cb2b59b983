//! A run's open state, and queries on it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::activity::{ActivityError, Effect};
use crate::event::ParkReason;
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::time::Timestamp;

/// The payload of any signal may have this field, with an object of texts. They are added to
/// [`OpenRun::labels`], so a list of runs can show them without reading histories.
pub const LABELS_FIELD: &str = "engine/labels";

/// The open state of one run. Finished steps leave nothing behind, so a run of 100,000 steps stays
/// small. Its serialized form is for caches only: it may change with any version. Within one
/// version it loses nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OpenRun {
    /// The run's id.
    pub run: RunId,
    /// Its workflow's registered name.
    pub workflow: String,
    /// The workflow's revision when it was created.
    pub revision: u32,
    /// The workflow's input.
    pub input: Json,
    /// The cluster it is bound to.
    pub cluster: Option<String>,
    /// Short texts for people, such as a name or a ticket; see [`LABELS_FIELD`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// When it was created.
    pub started_at: Timestamp,
    /// When its last event was recorded.
    pub last_at: Timestamp,
    /// The sequence number of its next event.
    pub next_seq: u64,
    /// The commands that have not ended.
    pub open: BTreeMap<CommandId, OpenCommand>,
    /// Gates decided before they were opened.
    pub(super) decided_early: BTreeSet<String>,
    /// Counts of signals received before they were awaited.
    pub(super) early_signals: BTreeMap<String, u32>,
    /// Gates that a person has approved so far.
    pub approved: BTreeSet<String>,
    /// Unreverted temporary changes, by key.
    pub held: BTreeMap<String, PendingRevert>,
    /// Why it waits for a person, if it is parked.
    pub parked: Option<ParkReason>,
    /// The active pause, if any. A run can be both paused and parked.
    pub paused: Option<Pause>,
    /// Whether cancellation was requested.
    pub cancelling: bool,
    /// How it ended, if it has.
    pub ended: Option<RunEnd>,
}

/// A command that has not ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum OpenCommand {
    /// An unfinished activity.
    Activity(OpenActivity),
    /// A pending timer.
    Timer {
        /// When it fires.
        due_at: Timestamp,
    },
    /// An awaited signal.
    Signal {
        /// The signal's name.
        signal: String,
    },
    /// An undecided gate.
    Gate {
        /// The gate's name.
        gate: String,
        /// The question shown to the approver.
        text: String,
        /// When the gate opened.
        opened_at: Timestamp,
    },
}

/// An activity that has not ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OpenActivity {
    /// Its registered name.
    pub name: String,
    /// Its effect class.
    pub class: Effect,
    /// Its recorded input.
    pub input: Json,
    /// A human-readable description.
    pub summary: String,
    /// When the workflow scheduled it.
    pub scheduled_at: Timestamp,
    /// The gate that permits it.
    pub approval: Option<String>,
    /// The latest attempt, from 1.
    pub attempt: u32,
    /// Consecutive failures since it was scheduled or a user resumed it.
    pub failures: u32,
    /// The state of that attempt.
    pub phase: Phase,
    /// The user's override of the workflow's attempt timeout.
    pub timeout: Option<Duration>,
}

impl OpenActivity {
    pub(super) fn scheduled(
        name: String,
        class: Effect,
        input: Json,
        summary: String,
        approval: Option<String>,
        scheduled_at: Timestamp,
    ) -> Self {
        Self {
            name,
            class,
            input,
            summary,
            scheduled_at,
            approval,
            attempt: 1,
            failures: 0,
            phase: Phase::Began,
            timeout: None,
        }
    }
}

/// The state of an attempt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Phase {
    /// It started. If its worker is gone, the outcome is unknown.
    Began,
    /// It failed and a retry is scheduled.
    RetryDue {
        /// When the next attempt starts.
        due_at: Timestamp,
        /// Why the last one failed.
        error: ActivityError,
    },
    /// Its outcome is unknown and must be checked.
    InDoubt,
    /// The outcome check found no effect; the next attempt may start.
    Cleared,
}

/// A user's request to start nothing new.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// The user who paused the run.
    pub by: String,
    /// The stated reason.
    pub reason: String,
    /// When the run was paused.
    pub since: Timestamp,
}

/// A temporary change that has not been reverted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingRevert {
    /// The change, and how to revert it by hand.
    pub text: String,
    /// The value before the change.
    pub prior: Json,
    /// When the change was recorded.
    pub since: Timestamp,
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunEnd {
    /// The workflow returned this.
    Completed(Json),
    /// The workflow returned an error.
    Failed(String),
    /// It was cancelled.
    Cancelled(String),
}

impl OpenRun {
    /// The activity of a command, if it is open.
    pub fn activity(&self, command: CommandId) -> Option<&OpenActivity> {
        match self.open.get(&command) {
            Some(OpenCommand::Activity(activity)) => Some(activity),
            Some(
                OpenCommand::Timer { .. } | OpenCommand::Signal { .. } | OpenCommand::Gate { .. },
            )
            | None => None,
        }
    }

    /// The names of the gates awaiting approval.
    pub fn open_gates(&self) -> impl Iterator<Item = &str> {
        self.open.values().filter_map(|command| match command {
            OpenCommand::Gate { gate, .. } => Some(gate.as_str()),
            OpenCommand::Activity(_) | OpenCommand::Timer { .. } | OpenCommand::Signal { .. } => {
                None
            }
        })
    }

    /// Whether the run is parked or paused, so that nothing may start.
    pub fn is_suspended(&self) -> bool {
        self.parked.is_some() || self.paused.is_some()
    }

    /// Whether it has received a signal of this name that no command has taken.
    pub fn has_unread_signal(&self, signal: &str) -> bool {
        self.early_signals.get(signal).is_some_and(|count| *count > 0)
    }

    /// Whether only a user or an external signal can advance this run. A timer alongside a gate is
    /// its deadline; any other timer advances the run by itself.
    pub fn needs_input(&self) -> bool {
        let mut gates = false;
        let mut timers = false;
        for open in self.open.values() {
            match open {
                OpenCommand::Activity(_) => return self.ended.is_some() || self.is_suspended(),
                OpenCommand::Gate { .. } => gates = true,
                OpenCommand::Timer { .. } => timers = true,
                OpenCommand::Signal { .. } => {}
            }
        }
        self.ended.is_some() || self.is_suspended() || (!self.open.is_empty() && (gates || !timers))
    }

    pub(crate) fn first_open(&self, wanted: impl Fn(&OpenCommand) -> bool) -> Option<CommandId> {
        self.open.iter().find(|(_, command)| wanted(command)).map(|(id, _)| *id)
    }
}
