//! Whose run it is, whether it has ended, and how current this journal's copy is. It has no I/O.

use serde_json::{Value, json};
use windlass_cluster::shell::quote;
use windlass_engine::{Record, RunId};

use super::copies::ClusterCopies;
use super::lease::{LeaseReading, RunOwner};
use crate::approval::began_under_rule;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::replica::IN_CLUSTER;
use crate::report::format::count;
use crate::restore::{end_in, is_position, lacked_position};
use crate::run::recorded::{EndCause, is_fleet_child};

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
pub(crate) enum StopRoute {
    Journal,
    /// An event in this journal would reach no runner, or fork the history.
    ClusterList,
    /// The run has ended, and a stop would only hold the next one.
    Nowhere,
}

impl RunStanding {
    /// `local` is this journal's history of the run, read after the lease. `copies` are those in the
    /// replicas, if they were read.
    pub(crate) fn of(
        run: RunId,
        local: &[Record],
        lease: &LeaseReading,
        copies: Option<&ClusterCopies>,
    ) -> Self {
        let owner = if !local.is_empty() && lease.is_ours(run) {
            RunOwner::Here
        } else {
            lease.owner(run, copies.and_then(|it| it.journal_with(run)))
        };
        let journal = match &owner {
            RunOwner::Here => lease.journal.as_deref(),
            RunOwner::Other { journal, .. } => journal.as_deref(),
            RunOwner::Runbook | RunOwner::Unknown => None,
        };
        let replica = copies.zip(journal);
        let owners = replica.and_then(|(copies, journal)| copies.history_in(journal, run));
        let any_history = copies.and_then(|it| it.history_in(it.longest_open(run)?, run));
        let position = lease.position(run).filter(|it| is_position(it));
        let lacks_position = position.is_some_and(|it| lacked_position(local, it, false).is_some());
        let copy = match owners.map(|owners| compare(local, owners)) {
            _ if local.is_empty() => CopyState::Absent,
            Some(CopyState::Whole) | None if lacks_position => CopyState::BehindLease,
            // The owner's own journal is always ahead of its replica.
            Some(CopyState::Forked(extra)) if owner == RunOwner::Here => {
                let is_continued = owners.is_some_and(|it| it.len() + extra == local.len());
                match (is_continued, lacks_position) {
                    (true, false) => CopyState::Whole,
                    (true, true) => CopyState::BehindLease,
                    (false, _) => CopyState::Forked(extra),
                }
            }
            Some(copy) => copy,
            None if owner == RunOwner::Here && position.is_some() => CopyState::Whole,
            None => CopyState::NotCompared,
        };
        let is_dropped = replica.is_some_and(|(copies, journal)| copies.has_ended(journal, run));
        let end = (owners.and_then(EndCause::of_history))
            .or_else(|| end_in(position?, is_dropped))
            .or(is_dropped.then_some(EndCause::Moved));
        let is_own_end = owner == RunOwner::Here && copy == CopyState::Whole;
        let place = |copies: &ClusterCopies| {
            // An earlier owner's replica is better than nothing.
            let source = journal.filter(|_| owners.is_some());
            let Some(source) = source.or(copies.longest_open(run)) else {
                return ReplicaPlace::Missing;
            };
            let directory = copies.directories.get(source);
            ReplicaPlace::At(directory.map_or(IN_CLUSTER, String::as_str).to_owned())
        };
        Self {
            run,
            is_closed: local.last().is_some_and(|last| last.event.ends_run()),
            replica: copies.map_or(ReplicaPlace::NotRead, place),
            end: end.filter(|_| !is_own_end && owner != RunOwner::Runbook),
            has_policy: began_under_rule(any_history.unwrap_or(local)),
            owner,
            copy,
        }
    }

    /// For a fleet, which has no lease. Its history in the replica is `longer` than this journal's.
    pub(crate) fn behind(run: RunId, longer: &[Record]) -> Self {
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
        self.end
            .filter(|_| self.is_taken_over() || self.can_catch_up())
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

    pub(crate) fn stop_route(&self) -> StopRoute {
        if self.ended_elsewhere().is_some() {
            StopRoute::Nowhere
        } else if self.is_taken_over() || self.can_catch_up() {
            StopRoute::ClusterList
        } else {
            StopRoute::Journal
        }
    }

    /// Why this journal may neither drive the run nor record a request for it.
    pub fn refusal(&self) -> Option<Failure> {
        if self.stop_route() == StopRoute::Journal {
            return None;
        }
        let summary = self.summary()?;
        let next = self.next();
        Some(match self.ended_elsewhere() {
            Some(_) => Failure::usage(summary, next).because(FailureCause::RunEnded),
            None => Failure::new(FailureClass::Busy, summary, next),
        })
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
    end.outcome()
        .map_or_else(String::new, |word| format!(": {word}"))
}

/// The sequence number of the first event that two histories of a run both have, and that differs.
pub(crate) fn first_difference(one: &[Record], other: &[Record]) -> Option<u64> {
    let differs =
        |(one, other): &(&Record, &Record)| (one.at, &one.event) != (other.at, &other.event);
    Some(one.iter().zip(other).find(differs)?.0.seq)
}

/// `Forked` also if `local` only continues the owner's history.
fn compare(local: &[Record], owners: &[Record]) -> CopyState {
    let first_extra = first_difference(local, owners).unwrap_or(owners.len() as u64 + 1);
    match local.iter().filter(|it| it.seq >= first_extra).count() {
        0 if local.len() < owners.len() => CopyState::Behind,
        0 => CopyState::Whole,
        extra => CopyState::Forked(extra),
    }
}

/// Whether `longer` has all of `local`, and more.
pub(super) fn continues(local: &[Record], longer: &[Record]) -> bool {
    compare(local, longer) == CopyState::Behind
}

#[cfg(test)]
mod tests;
