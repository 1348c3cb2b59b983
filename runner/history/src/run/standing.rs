//! Whose run it is, whether it has ended, and how current this journal's copy is.

use serde_json::{Value, json};
use windlass_cluster::shell::quote;
use windlass_engine::{Record, RunId};

use crate::report::format::count;
use crate::run::recorded::{EndCause, is_fleet_child};
use crate::run::replica::IN_CLUSTER;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunOwner {
    Here,
    Other {
        /// `None` if neither the lease nor a replica names the journal.
        journal: Option<String>,
        /// Who has adopted the run, or else who last held the lease.
        who: String,
        is_live: bool,
    },
    Runbook,
    /// The lease was not read.
    Unknown,
}

/// This journal's history of a run, beside that of its owner.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CopyState {
    Absent,
    Whole,
    /// The owner's replica or kept history continues it.
    Behind,
    /// The lease knows more, and no replica is known to continue it.
    BehindLease,
    /// It has so many events that the owner's history lacks.
    Forked(usize),
    NotCompared,
}

/// Where a replica has the run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplicaPlace {
    /// Only the lease was read.
    NotRead,
    Missing,
    /// As `adopt --from` takes it.
    At(String),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RunStanding {
    pub run: RunId,
    pub owner: RunOwner,
    /// How the owner has ended it, if this journal lacks that end. `Moved` if the outcome is unknown.
    pub end: Option<EndCause>,
    pub copy: CopyState,
    /// Whether this journal's copy has an end, so that no command takes it up.
    pub is_closed: bool,
    pub replica: ReplicaPlace,
    /// It began under an approval policy, which stays with its journal.
    pub has_policy: bool,
}

/// Where a pause or cancel goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StopRoute {
    Journal,
    /// An event in this journal would reach no runner, or fork the history.
    ClusterList,
    /// The run has ended, and a stop would only hold the next one.
    Nowhere,
}

impl RunStanding {
    /// For a fleet, which has no lease. Its history in the replica is `longer` than this journal's.
    pub fn behind(run: RunId, longer: &[Record]) -> Self {
        Self {
            owner: RunOwner::Here,
            end: EndCause::of_history(longer),
            copy: CopyState::Behind,
            ..Self::unknown(run)
        }
    }

    pub const fn unknown(run: RunId) -> Self {
        Self {
            run,
            owner: RunOwner::Unknown,
            end: None,
            copy: CopyState::NotCompared,
            is_closed: false,
            replica: ReplicaPlace::NotRead,
            has_policy: false,
        }
    }

    /// Whether the run is this journal's, and nothing shows that the journal lacks events.
    pub fn is_current(&self) -> bool {
        self.owner == RunOwner::Here
            && self.end.is_none()
            && matches!(self.copy, CopyState::Whole | CopyState::NotCompared)
    }

    /// Whether another journal or a runbook has it. This journal's copy then owns no leftovers.
    pub fn is_taken_over(&self) -> bool {
        matches!(self.owner, RunOwner::Other { .. } | RunOwner::Runbook)
    }

    /// Who has it, unless that is this journal.
    pub fn owner_name(&self) -> Option<&str> {
        match &self.owner {
            RunOwner::Other { who, .. } => Some(who),
            RunOwner::Runbook => Some("a runbook"),
            RunOwner::Here | RunOwner::Unknown => None,
        }
    }

    /// The JSON form; a public contract. `None` if the copy is current.
    pub fn object(&self) -> Option<Value> {
        Some(json!({
            "summary": self.summary()?,
            "owner": self.owner_name(),
            "ended": self.ended_elsewhere().map(|end| end.outcome().unwrap_or("ended")),
        }))
    }

    /// Whether `resume` can copy what this journal has lost of its own run. A fleet has no replica,
    /// so it would not know a run that it has started since the backup.
    pub fn can_catch_up(&self) -> bool {
        let is_lost = self.copy == CopyState::Absent && !is_fleet_child(self.run);
        self.owner == RunOwner::Here && (self.copy == CopyState::Behind || is_lost)
    }

    /// The outcome, if the run is over and this copy can be closed. A copy that has lost its own end
    /// may have lost changes too, so without the history it is held instead.
    pub fn ended_elsewhere(&self) -> Option<EndCause> {
        self.end.filter(|_| self.is_taken_over() || self.can_catch_up())
    }

    /// Whether `resume` may offer to adopt it. To leave a policy behind takes an explicit `adopt`.
    pub fn is_offered(&self) -> bool {
        self.can_be_adopted() && !self.has_policy
    }

    fn can_be_adopted(&self) -> bool {
        matches!(self.owner, RunOwner::Other { is_live: false, .. })
            && self.end.is_none()
            && !matches!(self.copy, CopyState::Forked(_))
    }

    pub fn stop_route(&self) -> StopRoute {
        if self.ended_elsewhere().is_some() {
            StopRoute::Nowhere
        } else if self.is_taken_over() || self.can_catch_up() {
            StopRoute::ClusterList
        } else {
            StopRoute::Journal
        }
    }

    /// What a reader of this journal's copy must know. `None` if the copy is current.
    pub fn summary(&self) -> Option<String> {
        let run = self.run;
        let fact = match (&self.owner, self.ended_elsewhere()) {
            _ if self.is_current() => return None,
            (RunOwner::Other { who, .. }, Some(end)) => {
                format!("has ended in the journal of {who}{}", outcome(end))
            }
            (_, Some(end)) => format!("has ended since this journal's backup{}", outcome(end)),
            (RunOwner::Other { who, .. }, None) if self.copy == CopyState::Absent => {
                format!("is in the journal of {who}")
            }
            (RunOwner::Other { who, .. }, None) => {
                format!("was adopted by {who}, so this copy is out of date")
            }
            (RunOwner::Runbook, None) => "was taken over by hand, with its runbook".to_owned(),
            (RunOwner::Here, None) if self.can_catch_up() => {
                "has gone on since this journal's backup".to_owned()
            }
            (RunOwner::Here, None) => "has gone on further than this journal knows".to_owned(),
            (RunOwner::Unknown, None) => "was not checked against its cluster".to_owned(),
        };
        Some(match self.extra_events().filter(|_| self.end.is_none()) {
            Some(events) => format!("run {run:#} {fact}; it has {events} that the replica lacks"),
            None => format!("run {run:#} {fact}"),
        })
    }

    /// `2 events`, if this journal's copy has forked.
    pub fn extra_events(&self) -> Option<String> {
        let CopyState::Forked(extra) = self.copy else {
            return None;
        };
        Some(count(extra, "event"))
    }

    /// What to do about [`Self::summary`].
    pub fn next(&self) -> String {
        let run = self.run;
        let stops = "`windlass pause`, `cancel` and `freeze` reach it from here";
        let is_other = matches!(self.owner, RunOwner::Other { .. });
        match &self.owner {
            _ if self.ended_elsewhere().is_some() && self.copy == CopyState::Absent => {
                format!("`windlass history {run:#}` shows how it ended")
            }
            _ if self.is_closed && (self.end.is_some() || !is_other) => {
                "`windlass leftovers` lists what is still in place".to_owned()
            }
            _ if self.ended_elsewhere().is_some() => {
                format!("`windlass resume {run:#}` closes this copy")
            }
            RunOwner::Here if self.can_catch_up() => {
                format!("`windlass resume {run:#}` catches up from the replica")
            }
            RunOwner::Here => format!(
                "`windlass resume {run:#}` catches up if a replica has the rest, and else holds the run"
            ),
            RunOwner::Runbook => format!(
                "{stops}; when it is done: windlass cancel {run:#} --abandon --reason by-hand"
            ),
            RunOwner::Other { is_live: true, .. } => {
                format!("its runner is active, so give the command there; {stops}")
            }
            RunOwner::Other { .. } => format!("{}; {stops}", self.how_to_adopt()),
            RunOwner::Unknown => "retry when the cluster answers".to_owned(),
        }
    }

    fn how_to_adopt(&self) -> String {
        let run = self.run;
        let adopt = match &self.replica {
            ReplicaPlace::NotRead => {
                return format!("`windlass explain {run:#}` says how to take it over");
            }
            ReplicaPlace::Missing => {
                return "no replica of it can be read, so give the command there".to_owned();
            }
            ReplicaPlace::At(place) if place == IN_CLUSTER => format!("windlass adopt {run:#}"),
            ReplicaPlace::At(place) => format!("windlass adopt {run:#} --from {}", quote(place)),
        };
        if self.is_offered() {
            format!(
                "to take it over from its replica: `windlass resume {run:#}` at a terminal, or \
                 `{adopt}`"
            )
        } else if self.can_be_adopted() {
            format!("it began under an approval policy, which `{adopt}` leaves behind")
        } else {
            format!("to take it over, use a new journal: `{adopt} --journal NEW`")
        }
    }
}

fn outcome(end: EndCause) -> String {
    end.outcome().map_or_else(String::new, |word| format!(": {word}"))
}
