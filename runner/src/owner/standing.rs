//! Whose run it is, whether it has ended, and how current this journal's copy is. It has no I/O.

use windlass_engine::{Record, RunId};
use windlass_history::run::recorded::EndCause;
use windlass_history::run::replica::IN_CLUSTER;
use windlass_history::run::standing::{CopyState, ReplicaPlace, RunOwner, RunStanding, StopRoute};

use super::copies::ClusterCopies;
use super::lease::LeaseReading;
use crate::approval::began_under_rule;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::restore::{end_in, is_position, lacked_position};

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

/// `local` is this journal's history of the run, read after the lease. `copies` are those in the
/// replicas, if they were read.
pub(crate) fn standing_of(
    run: RunId,
    local: &[Record],
    lease: &LeaseReading,
    copies: Option<&ClusterCopies>,
) -> RunStanding {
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
    let end = owners
        .and_then(EndCause::of_history)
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
    RunStanding {
        run,
        is_closed: local.last().is_some_and(|last| last.event.ends_run()),
        replica: copies.map_or(ReplicaPlace::NotRead, place),
        end: end.filter(|_| !is_own_end && owner != RunOwner::Runbook),
        has_policy: began_under_rule(any_history.unwrap_or(local)),
        owner,
        copy,
    }
}

/// Why this journal may neither drive the run nor record a request for it.
pub fn standing_refusal(standing: &RunStanding) -> Option<Failure> {
    if standing.stop_route() == StopRoute::Journal {
        return None;
    }
    let summary = standing.summary()?;
    let next = standing.next();
    Some(match standing.ended_elsewhere() {
        Some(_) => Failure::usage(summary, next).because(FailureCause::RunEnded),
        None => Failure::new(FailureClass::Busy, summary, next),
    })
}

#[cfg(test)]
mod tests;
