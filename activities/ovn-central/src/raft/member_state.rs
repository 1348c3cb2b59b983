//! Derives a server's state from its own report and the leader's.

use std::net::IpAddr;
use std::time::Duration;

use super::{RaftMemberState, RaftView, RaftViews};
use crate::status::{self, Membership, Role, ServerRef};

impl<'a> RaftViews<'a> {
    pub(super) fn standing(
        &self,
        leader: Option<RaftView<'a>>,
        listed: &status::RaftPeer,
        address: IpAddr,
        view: Option<&RaftView<'a>>,
    ) -> RaftMemberState {
        let Some(view) = view else {
            return self.absence(listed, address);
        };
        match &view.status.membership {
            Membership::Member => member(leader, listed, view),
            Membership::Joining { .. } => RaftMemberState::Joining,
            Membership::Leaving => RaftMemberState::Leaving,
            Membership::Left => RaftMemberState::Left,
            Membership::Failed => down("reports that it has failed"),
            Membership::Disconnected => {
                down("reports that it has lost its connection to the cluster")
            }
        }
    }

    /// The state of a server missing from the leader's list.
    pub(super) fn standing_without_vote(&self, view: &RaftView<'_>) -> RaftMemberState {
        match (&view.status.membership, view.status.cluster) {
            (_, Some(id)) if Some(id) != self.cluster => {
                down(&format!("belongs to another cluster, {id}"))
            }
            (Membership::Joining { .. }, _) => RaftMemberState::Joining,
            (Membership::Left, _) => RaftMemberState::Left,
            (Membership::Leaving, _) => RaftMemberState::Leaving,
            (Membership::Failed, _) => down("reports that it has failed"),
            (Membership::Member | Membership::Disconnected, _) => {
                down("considers itself a member but is not listed")
            }
        }
    }

    /// Why a member is not responding.
    fn absence(&self, listed: &status::RaftPeer, address: IpAddr) -> RaftMemberState {
        if let Some(other) =
            self.own.iter().chain(&self.foreign).find(|view| view.address == address)
        {
            let id = other.status.server;
            let pod = other.pod;
            return RaftMemberState::Silent {
                why: format!("pod {pod} answers at its address as another server, {id}"),
            };
        }
        let there = self.mute.iter().filter(|(answer, _)| answer.address == Some(address));
        let mute = there.max_by_key(|(answer, _)| answer.runs);
        let why = mute.map(|(answer, why)| format!("pod {}: {why}", answer.pod));
        let why = why.unwrap_or_else(|| format!("no pod of ovn-central is at {}", listed.address));
        if mute.is_some_and(|(answer, _)| answer.is_unreadable()) {
            RaftMemberState::Unreadable { why }
        } else {
            RaftMemberState::Silent { why }
        }
    }
}

fn member(
    leader: Option<RaftView<'_>>,
    listed: &status::RaftPeer,
    view: &RaftView<'_>,
) -> RaftMemberState {
    let Some(leader) = leader else {
        return without_leader(view);
    };
    if view.status.server == leader.status.server {
        return RaftMemberState::Leader;
    }
    if !view.follows(&leader) {
        return match (&view.status.role, &view.status.leader) {
            (Role::Candidate, _) | (Role::Follower, ServerRef::Unknown) => {
                RaftMemberState::Candidate
            }
            (Role::Leader, _) => down(&format!("claims to lead in term {}", view.status.term)),
            (Role::Follower, other) => {
                down(&format!("follows {}, in term {}", who(other), view.status.term))
            }
        };
    }
    // Check both directions to the leader: one can work without the other.
    let timer = leader.status.election_timer;
    let heard = view
        .status
        .servers
        .iter()
        .find(|server| leader.is(server))
        .and_then(|server| server.heard_ago);
    match (listed.heard_ago, heard) {
        (Some(by_leader), _) if by_leader > timer => {
            down(&format!("was last heard by the leader {}", ago(by_leader)))
        }
        (None, _) => down("was never heard by the leader"),
        (_, Some(by_it)) if by_it > timer => down(&format!("last heard the leader {}", ago(by_it))),
        (Some(_), _) => RaftMemberState::Follower,
    }
}

fn without_leader(view: &RaftView<'_>) -> RaftMemberState {
    match (&view.status.role, &view.status.leader) {
        (Role::Leader, _) => {
            down(&format!("claims to lead in term {}, but too few follow it", view.status.term))
        }
        (Role::Follower, ServerRef::Other(_)) => RaftMemberState::Follower,
        (Role::Follower, ServerRef::Oneself | ServerRef::Unknown) | (Role::Candidate, _) => {
            RaftMemberState::Candidate
        }
    }
}

fn down(says: &str) -> RaftMemberState {
    RaftMemberState::Down { says: says.to_owned() }
}

fn who(who: &ServerRef) -> &str {
    match who {
        ServerRef::Oneself => "itself",
        ServerRef::Unknown => "no one",
        ServerRef::Other(short) => short,
    }
}

/// Formats longer durations in seconds.
pub(super) fn ago(time: Duration) -> String {
    if time < Duration::from_secs(10) {
        format!("{} ms ago", time.as_millis())
    } else {
        format!("{} s ago", time.as_secs())
    }
}
