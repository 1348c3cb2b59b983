//! The quorum guard: decides whether an action that could lose a Raft voter is safe. Pure; called
//! just before the action.
//!
//! It uses every responding server and fails closed: an unresponsive server's vote does not count,
//! and any problem not limited to the servers being removed forbids the action.

use std::fmt;
use std::net::IpAddr;

use windlass_engine::ActivityError;

use crate::{Raft, RaftMember, RaftMemberState, RaftProblem, RaftProblemKind};

/// Servers lagging by more entries do not count as alive: commits that need their vote would stall.
pub(crate) const MAX_BEHIND: u64 = 100;

/// An action that could lose a Raft voter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DisruptiveAction {
    /// Permanently removes a member.
    Kick { address: IpAddr },
    /// Restarts a member's pod or node; it comes back with its files.
    RestartOne { address: IpAddr },
    /// A rolling restart that waits for each member to return.
    RestartAll,
    /// Deletes a non-member's pod.
    Delete { address: IpAddr },
    /// Moves a non-member's files.
    MoveDirectory { address: IpAddr },
}

impl DisruptiveAction {
    /// The one server that it acts on.
    pub(crate) fn target(self) -> Option<IpAddr> {
        match self {
            Self::Kick { address }
            | Self::RestartOne { address }
            | Self::Delete { address }
            | Self::MoveDirectory { address } => Some(address),
            Self::RestartAll => None,
        }
    }
}

/// Why an action is allowed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Evidence {
    /// The observation, for the logbook.
    pub text: String,
    /// Whether the action blocks writes: a cluster of one or two has no spare voter.
    pub stops_writes: bool,
}

/// Why an action is currently forbidden.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumRefusal {
    act: DisruptiveAction,
    database: crate::Database,
    why: Vec<String>,
    seen: String,
}

impl fmt::Display for QuorumRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { act, database, why, seen } = self;
        write!(f, "it is not safe to {act} ({database} database): {}; seen: {seen}", why.join("; "))
    }
}

impl std::error::Error for QuorumRefusal {}

impl From<QuorumRefusal> for ActivityError {
    /// Nothing was done and the blocker may be transient. If it persists, retries run out and the
    /// user decides.
    fn from(refusal: QuorumRefusal) -> Self {
        Self::transient("quorum-guard", refusal.to_string())
    }
}

impl fmt::Display for DisruptiveAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kick { address } => write!(f, "remove {address}"),
            Self::RestartOne { address } => write!(f, "restart {address}"),
            Self::RestartAll => f.write_str("restart the members one after the other"),
            Self::Delete { address } => write!(f, "delete the pod at {address}"),
            Self::MoveDirectory { address } => write!(f, "move the databases of {address}"),
        }
    }
}

/// Checks an action against the Raft state. Call it for each database, with an observation only
/// seconds old.
///
/// # Errors
/// [`QuorumRefusal`] listing every blocker.
pub fn allow(raft: &Raft, act: DisruptiveAction) -> Result<Evidence, QuorumRefusal> {
    allow_along(raft, act, &[])
}

/// Like [`allow`], in a run that also removes the servers at `along`. They may be broken too, and
/// their votes don't count.
pub(crate) fn allow_along(
    raft: &Raft,
    act: DisruptiveAction,
    along: &[IpAddr],
) -> Result<Evidence, QuorumRefusal> {
    let mut why: Vec<String> = Vec::new();
    if raft.cluster.is_none() {
        why.push("no member reports the cluster ID".to_owned());
    }
    if raft.leader.is_none() {
        why.push(raft.describe_missing_leader().to_owned());
    }
    why.extend(
        raft.troubles
            .iter()
            .filter(|trouble| !tolerates(raft, act, along, trouble))
            .map(ToString::to_string),
    );
    let stops_writes = match act {
        DisruptiveAction::Kick { address } => kick(raft, address, along, &mut why),
        DisruptiveAction::RestartOne { address } => restart_one(raft, address, &mut why),
        DisruptiveAction::RestartAll => restart_all(raft, &mut why),
        DisruptiveAction::Delete { address } | DisruptiveAction::MoveDirectory { address } => {
            no_member(raft, address, &mut why)
        }
    };
    if why.is_empty() {
        return Ok(Evidence { text: raft.describe(), stops_writes });
    }
    Err(QuorumRefusal { act, database: raft.database, why, seen: raft.describe() })
}

pub(crate) fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// Alive and caught up: its vote can be counted on.
pub(crate) fn counts(server: &RaftMember) -> bool {
    server.is_live() && server.behind.is_none_or(|behind| behind <= MAX_BEHIND)
}

fn tolerates(raft: &Raft, act: DisruptiveAction, along: &[IpAddr], trouble: &RaftProblem) -> bool {
    let is_about = |address: IpAddr| trouble.is_only_about(&[along, &[address]].concat());
    // A non-voter has nothing to lose, and a restarted server may itself be broken. A foreign or
    // joining server must be handled first.
    let spares_voters = || {
        let is_spared = |at: &IpAddr| {
            act == DisruptiveAction::RestartOne { address: *at }
                || raft.voters().all(|server| server.address != *at)
        };
        let is_mild = matches!(trouble.kind, RaftProblemKind::Amiss | RaftProblemKind::Disagree);
        is_mild && !trouble.concerns.is_empty() && trouble.concerns.iter().all(is_spared)
    };
    match act {
        // The server being removed may be broken in any way, but no other change may be in
        // progress.
        DisruptiveAction::Kick { address } => {
            trouble.kind != RaftProblemKind::Changing && is_about(address)
        }
        DisruptiveAction::Delete { address } | DisruptiveAction::MoveDirectory { address } => {
            is_about(address) || spares_voters()
        }
        // A removed node may get another pod, which asks to join, until this very rollout.
        DisruptiveAction::RestartOne { .. } | DisruptiveAction::RestartAll => {
            let is_given_up =
                trouble.kind == RaftProblemKind::Joining && trouble.is_only_about(along);
            is_given_up || spares_voters()
        }
    }
}

/// The message when no server reports the members.
const UNKNOWN: &str = "its members are unknown";

fn kick(raft: &Raft, address: IpAddr, along: &[IpAddr], why: &mut Vec<String>) -> bool {
    let voters = raft.voters().count();
    if voters == 0 {
        why.push(UNKNOWN.to_owned());
        return false;
    }
    let named = raft.voters().filter(|server| server.address == address).count();
    if named != 1 {
        why.push(format!("{named} members have the address {address}"));
    }
    if voters < 2 {
        // A lone server treats any ID as its own, and leaves.
        why.push("it is the only member: it would leave its own cluster".to_owned());
    }
    let after = voters.saturating_sub(1);
    let live = raft
        .voters()
        .filter(|server| server.address != address && !along.contains(&server.address))
        .filter(|server| counts(server))
        .count();
    if voters > 1 && live < quorum(after) {
        why.push(format!(
            "{live} of {after} members would be alive and caught up afterwards, but {} are needed",
            quorum(after)
        ));
    }
    let leaving = raft.voters().find(|server| server.address == address);
    if leaving.is_some_and(|server| server.standing == RaftMemberState::Leaving) {
        why.push(format!("{address} is leaving on its own"));
    }
    false
}

fn restart_one(raft: &Raft, address: IpAddr, why: &mut Vec<String>) -> bool {
    let voters = raft.voters().count();
    if !raft.voters().any(|server| server.address == address) {
        why.push(format!("{address} is not a member"));
    }
    let others = raft.voters().filter(|server| server.address != address && counts(server)).count();
    if voters > 2 {
        if others < quorum(voters) {
            why.push(format!(
                "{others} of {voters} members would be alive in the meantime, but {} are needed",
                quorum(voters)
            ));
        }
        return false;
    }
    require_healthy(raft, why);
    true
}

fn restart_all(raft: &Raft, why: &mut Vec<String>) -> bool {
    require_healthy(raft, why);
    raft.voters().count() <= 2
}

/// Every member is alive and caught up.
fn require_healthy(raft: &Raft, why: &mut Vec<String>) {
    if raft.voters().next().is_none() {
        why.push(UNKNOWN.to_owned());
    }
    let lost = raft.voters().filter(|server| !counts(server));
    why.extend(lost.map(|server| {
        format!("every member must be alive and caught up, and {} is not", server.label())
    }));
}

fn no_member(raft: &Raft, address: IpAddr, why: &mut Vec<String>) -> bool {
    let listed = raft.servers.iter().filter(|server| server.address == address && server.votes);
    why.extend(
        listed.map(|server| format!("{} is a member: it must be removed first", server.label())),
    );
    false
}

#[cfg(test)]
mod tests;
