//! Detects Raft problems, with evidence.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::{Raft, RaftMember, RaftMemberState, RaftProblemKind, RaftView, RaftViews, address_of};
use crate::guard::MAX_BEHIND;
use crate::status::{ChangePhase, Role};

/// The status of healthy storage.
const STORED: &str = "status: ok";

impl<'a> RaftViews<'a> {
    /// Adds all problems, once the servers are known.
    pub(super) fn tell(&self, leader: Option<RaftView<'a>>, raft: &mut Raft) {
        self.clusters(raft);
        self.leaders(leader, raft);
        changes(&self.own, raft);
        voters(raft);
        self.strangers(raft);
        self.lists(leader, raft);
        self.links(raft);
        if let Some(leader) = leader {
            work(&leader, raft);
        }
        self.storage(raft);
    }

    fn clusters(&self, raft: &mut Raft) {
        let database = raft.database;
        let cluster = raft.cluster;
        if cluster.is_none() {
            let ids: BTreeSet<_> =
                self.foreign.iter().filter_map(|view| view.status.cluster).collect();
            let text = match ids.len() {
                0 => format!("no server of the {database} database reports a cluster ID"),
                _ => format!(
                    "the servers of the {database} database report different cluster IDs, none of \
                     them in the majority"
                ),
            };
            raft.trouble(RaftProblemKind::Foreign, [], text);
        }
        for view in &self.foreign {
            let id = view.status.cluster.map_or_default(|id| id.to_string());
            let text = format!(
                "pod {} at {} belongs to another cluster, {id}: it created its own",
                view.pod, view.address
            );
            raft.trouble(RaftProblemKind::Foreign, [view.address], text);
        }
    }

    fn leaders(&self, leader: Option<RaftView<'a>>, raft: &mut Raft) {
        let mut claims = false;
        for view in self
            .claimants()
            .filter(|view| leader.is_none_or(|leader| leader.status.server != view.status.server))
        {
            claims = true;
            let of = view.status.servers.len();
            let followed = self.followers(view);
            let text = format!(
                "{} claims to lead in term {}, but only {followed} of {of} members follow it",
                view.address, view.status.term
            );
            raft.amiss(leader.map(|_| view.address), text);
        }
        match leader {
            None if !claims => {
                let terms: Vec<String> = self
                    .own
                    .iter()
                    .map(|view| format!("{} in term {}", view.address, view.status.term))
                    .collect();
                let terms = if terms.is_empty() {
                    String::new()
                } else {
                    format!(" ({})", terms.join(", "))
                };
                let text = match raft.unconfirmed_leader {
                    Some(leader) => format!("a majority follows {leader}, which can't be asked"),
                    None if self.own.is_empty() || raft.may_have_leader() => {
                        "the leader is unknown".to_owned()
                    }
                    None => format!("there is no leader{terms}"),
                };
                raft.amiss([], text);
            }
            None => {}
            Some(leader) => {
                for view in self.own.iter().filter(|view| view.status.term > leader.status.term) {
                    let text = format!(
                        "{} is in term {}, the leader in {}",
                        view.address, view.status.term, leader.status.term
                    );
                    raft.amiss([view.address], text);
                }
            }
        }
    }

    /// Non-member servers, and running pods that report nothing.
    fn strangers(&self, raft: &mut Raft) {
        let strangers: Vec<(IpAddr, String, RaftProblemKind)> = raft
            .servers
            .iter()
            .filter(|server| {
                !server.votes
                    && !self.foreign.iter().any(|view| Some(view.status.server) == server.id)
            })
            .map(|server| {
                (
                    server.address,
                    format!("{} is not a member and {}", server.label(), server.standing),
                    kind_of(&server.standing),
                )
            })
            .collect();
        for (address, text, kind) in strangers {
            raft.trouble(kind, [address], text);
        }
        for (answer, why) in &self.mute {
            // Members were already reported, and a stopped pod cannot be a server.
            if answer.runs
                && !raft
                    .servers
                    .iter()
                    .any(|server| server.votes && Some(server.address) == answer.address)
            {
                raft.amiss(answer.address, format!("pod {}: {why}", answer.pod));
            }
        }
    }

    /// Checks that all member lists match.
    fn lists(&self, leader: Option<RaftView<'a>>, raft: &mut Raft) {
        let bound = || self.own.iter().filter(|view| view.is_bound());
        let Some(by) = leader.as_ref().or_else(|| bound().next()) else {
            return;
        };
        for view in bound().filter(|view| list(view) != list(by)) {
            let names = |list: BTreeSet<(&str, &str)>| {
                list.iter().map(|(id, at)| format!("{id} at {at}")).collect::<Vec<_>>().join(", ")
            };
            let text = format!(
                "{} lists {}; {} lists {}",
                by.address,
                names(list(by)),
                view.address,
                names(list(view))
            );
            raft.trouble(RaftProblemKind::Disagree, leader.map(|_| view.address), text);
        }
    }

    /// Checks that every pair of live members is connected.
    fn links(&self, raft: &mut Raft) {
        let live: Vec<RaftMember> =
            raft.voters().filter(|server| server.is_live()).cloned().collect();
        for from in &live {
            let Some(view) = self.own.iter().find(|view| Some(view.status.server) == from.id)
            else {
                continue;
            };
            for to in live.iter().filter(|to| to.raft_address != from.raft_address) {
                let up = view
                    .status
                    .connections
                    .iter()
                    .any(|link| link.up && is_prefix(&link.server, &to.short));
                if !up {
                    let text = format!("{} has no connection to {}", from.label(), to.label());
                    raft.trouble(RaftProblemKind::Unlinked, [from.address, to.address], text);
                }
            }
        }
    }

    fn storage(&self, raft: &mut Raft) {
        for view in &self.own {
            if view.storage.trim() != STORED {
                raft.amiss(
                    [view.address],
                    format!(
                        "the storage of {} reports problems: {:?}",
                        view.address,
                        view.storage.trim()
                    ),
                );
            }
            if let Some(node) = view.node.filter(|node| *node != view.address) {
                let text = format!(
                    "pod {} is on the node with {node}, and its server has {}: a copied directory?",
                    view.pod, view.address
                );
                raft.amiss([view.address, node], text);
            }
            // Followers learn of commits one heartbeat late; any more means stuck.
            let stuck = view.status.not_committed.max(view.status.not_applied);
            if view.status.role != Role::Leader && stuck > MAX_BEHIND {
                raft.amiss(
                    [view.address],
                    format!(
                        "{} has {stuck} entries that are not in its database yet",
                        view.address
                    ),
                );
            }
        }
    }
}

/// Whether two prefixes denote the same ID.
fn is_prefix(a: &str, b: &str) -> bool {
    a.starts_with(b) || b.starts_with(a)
}

fn list<'a>(view: &RaftView<'a>) -> BTreeSet<(&'a str, &'a str)> {
    view.status.servers.iter().map(|server| (server.id.as_str(), server.address.as_str())).collect()
}

fn changes(own: &[RaftView<'_>], raft: &mut Raft) {
    let describe = |phase: ChangePhase| match phase {
        ChangePhase::CatchUp => "is receiving the log",
        ChangePhase::CaughtUp => "has the log and is waiting to join",
        ChangePhase::Committing => "is joining",
        ChangePhase::Removing => "is being removed",
    };
    for view in own {
        let listed = view
            .status
            .servers
            .iter()
            .filter_map(|server| Some((&server.id, &server.address, server.phase?)));
        for (id, address, phase) in
            view.status.changes.iter().map(|c| (&c.server, &c.address, c.phase)).chain(listed)
        {
            let text = format!("{id} at {address} {} (says {})", describe(phase), view.address);
            let kind = if phase == ChangePhase::CatchUp {
                RaftProblemKind::Joining
            } else {
                RaftProblemKind::Changing
            };
            raft.trouble(kind, address_of(address), text);
        }
        if let Some(next) = view.status.election_timer_next {
            let text = format!(
                "the election timer is being changed to {} ms (says {})",
                next.as_millis(),
                view.address
            );
            raft.trouble(RaftProblemKind::Changing, [], text);
        }
    }
}

/// For a server that takes no part in consensus.
///
/// upstream: raft-stuck-changes
fn kind_of(state: &RaftMemberState) -> RaftProblemKind {
    match state {
        RaftMemberState::Joining => RaftProblemKind::Joining,
        RaftMemberState::Leaving => RaftProblemKind::Changing,
        RaftMemberState::Leader
        | RaftMemberState::Follower
        | RaftMemberState::Candidate
        | RaftMemberState::Left
        | RaftMemberState::Down { .. }
        | RaftMemberState::Silent { .. }
        | RaftMemberState::Unreadable { .. } => RaftProblemKind::Amiss,
    }
}

fn voters(raft: &mut Raft) {
    let voters: Vec<RaftMember> = raft.voters().cloned().collect();
    for server in &voters {
        if !server.is_live() {
            let text = format!("{} {}", server.label(), server.standing);
            raft.trouble(kind_of(&server.standing), [server.address], text);
        }
        if let Some(behind) = server.behind.filter(|behind| *behind > MAX_BEHIND) {
            raft.amiss(
                [server.address],
                format!("{} is {behind} entries behind the leader", server.label()),
            );
        }
    }
}

fn work(leader: &RaftView<'_>, raft: &mut Raft) {
    let committed = leader.status.not_committed;
    let applied = leader.status.not_applied;
    if committed > 0 || applied > 0 {
        let text = format!(
            "the leader has {committed} entries that a majority does not have yet, and {applied} \
             that are not applied"
        );
        raft.trouble(RaftProblemKind::Busy, [], text);
    }
}
