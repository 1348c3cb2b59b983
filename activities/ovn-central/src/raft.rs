//! Merges the servers' reports into one Raft state. Disagreements, missing servers and pending
//! changes are reported as problems; nothing is guessed.

mod member_state;
mod problems;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use uuid::Uuid;

use crate::guard::quorum;
use crate::status::{self, Membership, RaftStatus, Role, ServerRef};
use crate::{Database, Raft, RaftMember, RaftMemberState, RaftProblem, RaftProblemKind};

/// The result of querying one pod about one database.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct StatusResponse {
    pub(crate) pod: String,
    /// The address of its node, if it is on one.
    pub(crate) address: Option<IpAddr>,
    /// Whether its containers are running.
    pub(crate) runs: bool,
    pub(crate) report: PodReport,
}

/// A pod's response about a database.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum PodReport {
    /// The Raft status and the storage status.
    Status(Box<RaftStatus>, String),
    /// The database is not served: a removed server closes it.
    NotServed,
    /// No response, with the reason.
    Nothing(String),
    /// A response that can't be understood, with the reason.
    Unreadable(String),
}

impl StatusResponse {
    /// For a response that has given no usable status: whether the server did send one.
    fn is_unreadable(&self) -> bool {
        matches!(self.report, PodReport::Unreadable(_) | PodReport::Status(..))
    }
}

/// One server's status and its origin.
#[derive(Clone, Copy)]
struct RaftView<'a> {
    pod: &'a str,
    node: Option<IpAddr>,
    address: IpAddr,
    status: &'a RaftStatus,
    storage: &'a str,
}

/// The responses, by category.
struct RaftViews<'a> {
    /// This cluster's servers, including joining ones.
    own: Vec<RaftView<'a>>,
    /// Servers of other clusters.
    foreign: Vec<RaftView<'a>>,
    /// Pods without a usable response, with reasons.
    mute: Vec<(&'a StatusResponse, String)>,
    cluster: Option<Uuid>,
}

impl Raft {
    /// Merges the responses of all pods.
    #[cfg(test)]
    pub(crate) fn of(database: Database, answers: &[StatusResponse]) -> Self {
        Self::of_cluster(database, None, answers)
    }

    /// Like [`Raft::of`], with the expected cluster ID if known.
    pub(crate) fn of_cluster(
        database: Database,
        known: Option<Uuid>,
        answers: &[StatusResponse],
    ) -> Self {
        let views = RaftViews::sort(database, known, answers);
        let leader = views.leader();
        let mut raft = Self {
            database,
            cluster: views.cluster,
            term: views.own.iter().map(|view| view.status.term).max().unwrap_or_default(),
            leader: leader.map(|view| view.address),
            unconfirmed_leader: match leader {
                Some(_) => None,
                None => views.own.iter().find_map(|view| views.leader_heard_by(view)),
            },
            unreadable: views
                .mute
                .iter()
                .filter(|(answer, _)| answer.is_unreadable())
                .map(|(answer, _)| answer.pod.clone())
                .collect(),
            election_timer_ms: views.election_timer(leader),
            servers: Vec::new(),
            troubles: Vec::new(),
        };
        views.add_voters(leader, &mut raft);
        views.add_others(leader, &mut raft);
        raft.servers
            .sort_by(|a, b| (!a.votes, a.address, &a.short).cmp(&(!b.votes, b.address, &b.short)));
        views.tell(leader, &mut raft);
        raft
    }
}

impl<'a> RaftViews<'a> {
    fn sort(database: Database, known: Option<Uuid>, answers: &'a [StatusResponse]) -> Self {
        let mut views = Vec::new();
        let mut mute = Vec::new();
        for answer in answers {
            match &answer.report {
                PodReport::Nothing(why) | PodReport::Unreadable(why) => {
                    mute.push((answer, why.clone()));
                }
                PodReport::NotServed => mute.push((answer, NOT_SERVED.to_owned())),
                PodReport::Status(status, _) if status.database != database.schema() => {
                    mute.push((
                        answer,
                        format!(
                            "it answered for {} and not for {}",
                            status.database,
                            database.schema()
                        ),
                    ));
                }
                PodReport::Status(status, storage) => match address_of(&status.address) {
                    Some(address) => {
                        views.push(RaftView {
                            pod: &answer.pod,
                            node: answer.address,
                            address,
                            status,
                            storage,
                        });
                    }
                    None => mute.push((
                        answer,
                        format!("its raft address {} is not valid", status.address),
                    )),
                },
            }
        }
        let cluster = known.or_else(|| most_told(&views));
        let own =
            |view: &RaftView<'_>| view.status.cluster.is_none() || view.status.cluster == cluster;
        let (own, foreign) = views.into_iter().partition(own);
        Self { own, foreign, mute, cluster }
    }

    /// The self-declared leader that a majority of its members follow; there is at most one.
    fn leader(&self) -> Option<RaftView<'a>> {
        let mut leading = self
            .claimants()
            .filter(|claimant| self.followers(claimant) >= quorum(claimant.status.servers.len()));
        leading.next().filter(|_| leading.next().is_none()).copied()
    }

    /// The leader that this server reports, if a majority is in contact with it. A leader lists
    /// whom it hears. For a leader that does not answer, the followers that hear it are counted.
    fn leader_heard_by(&self, view: &RaftView<'_>) -> Option<IpAddr> {
        let status = view.status;
        if status.membership != Membership::Member {
            return None;
        }
        let (address, others) = match &status.leader {
            ServerRef::Unknown => return None,
            ServerRef::Oneself => {
                let heard = status.servers.iter().filter(|peer| view.hears(&peer.id));
                (view.address, heard.count())
            }
            ServerRef::Other(short) => {
                let leader = status.servers.iter().find(|peer| peer.id == *short)?;
                if self.own.iter().any(|other| other.is(leader)) {
                    return None;
                }
                let followers = self.own.iter().filter(|other| {
                    other.status.membership == Membership::Member
                        && other.status.leader == status.leader
                        && other.status.term == status.term
                        && other.hears(short)
                });
                (address_of(&leader.address)?, followers.count())
            }
        };
        (others + 1 >= quorum(status.servers.len())).then_some(address)
    }

    fn claimants(&self) -> impl Iterator<Item = &RaftView<'a>> {
        self.own.iter().filter(|view| {
            view.status.role == Role::Leader && view.status.membership == Membership::Member
        })
    }

    /// How many members, including the leader, follow it in its term.
    fn followers(&self, leader: &RaftView<'_>) -> usize {
        leader
            .status
            .servers
            .iter()
            .filter(|listed| self.own.iter().any(|view| view.is(listed) && view.follows(leader)))
            .count()
    }

    fn election_timer(&self, leader: Option<RaftView<'_>>) -> u64 {
        let longest = || self.own.iter().map(|view| view.status.election_timer).max();
        let timer =
            leader.map(|view| view.status.election_timer).or_else(longest).unwrap_or_default();
        u64::try_from(timer.as_millis()).unwrap_or(u64::MAX)
    }

    /// The leader's member list, or the union of all lists.
    fn members(&self, leader: Option<RaftView<'a>>) -> Vec<&'a status::RaftPeer> {
        let lists = match leader {
            Some(leader) => vec![leader.status],
            None => {
                self.own.iter().filter(|view| view.is_bound()).map(|view| view.status).collect()
            }
        };
        let mut seen = BTreeSet::new();
        let all = lists.into_iter().flat_map(|status| &status.servers);
        all.filter(|server| seen.insert((server.address.as_str(), server.id.as_str()))).collect()
    }

    fn add_voters(&self, leader: Option<RaftView<'a>>, raft: &mut Raft) {
        for listed in self.members(leader) {
            let Some(address) = address_of(&listed.address) else {
                // Without it the voters cannot be counted, so no action is safe.
                raft.leader = None;
                raft.amiss([], format!("a member's raft address is not valid: {}", listed.address));
                continue;
            };
            if raft.servers.iter().any(|known| known.address == address) {
                raft.amiss(
                    [],
                    format!(
                        "two members have the address {address}; one of them is an earlier \
                         membership of the same host"
                    ),
                );
            }
            let view = self.own.iter().find(|view| view.is(listed));
            let behind = leader.and_then(|leader| leader.behind(listed));
            raft.servers.push(RaftMember {
                address,
                raft_address: listed.address.clone(),
                id: view.map(|view| view.status.server),
                short: listed.id.clone(),
                pod: view.map(|view| view.pod.to_owned()),
                standing: self.standing(leader, listed, address, view),
                votes: true,
                behind,
            });
        }
    }

    /// Adds non-members that responded.
    fn add_others(&self, leader: Option<RaftView<'a>>, raft: &mut Raft) {
        let members = self.members(leader);
        let own = self.own.iter().filter(|view| !members.iter().any(|listed| view.is(listed)));
        for view in own.chain(&self.foreign) {
            raft.servers.push(RaftMember {
                address: view.address,
                raft_address: view.status.address.clone(),
                id: Some(view.status.server),
                short: view.status.server.to_string().chars().take(SHORT).collect(),
                pod: Some(view.pod.to_owned()),
                standing: self.standing_without_vote(view),
                votes: false,
                behind: None,
            });
        }
    }
}

impl RaftView<'_> {
    /// Whether it matches a member list entry.
    fn is(&self, listed: &status::RaftPeer) -> bool {
        self.status.address == listed.address && self.is_called(&listed.id)
    }

    /// Whether `short` is a prefix of its ID.
    fn is_called(&self, short: &str) -> bool {
        self.status.server.to_string().starts_with(short)
    }

    /// Whether its member list is meaningful: not while joining, nor after removal.
    fn is_bound(&self) -> bool {
        !matches!(self.status.membership, Membership::Joining { .. } | Membership::Left)
    }

    fn follows(&self, leader: &RaftView<'_>) -> bool {
        let chosen = match &self.status.leader {
            ServerRef::Oneself => self.status.server == leader.status.server,
            ServerRef::Other(short) => leader.is_called(short),
            ServerRef::Unknown => false,
        };
        chosen
            && self.status.term == leader.status.term
            && self.status.membership == Membership::Member
    }

    /// Whether it is connected to another server, and has heard from it within the election timer.
    fn hears(&self, short: &str) -> bool {
        let status = self.status;
        let peer = status.servers.iter().find(|peer| peer.id == short);
        let heard_ago = peer.and_then(|peer| peer.heard_ago);
        heard_ago.is_some_and(|ago| ago <= status.election_timer)
            && status.connections.iter().any(|link| link.up && link.server == short)
    }

    /// How many entries a member is behind this leader.
    fn behind(&self, member: &status::RaftPeer) -> Option<u64> {
        let (_, matched) = member.indexes?;
        Some(self.status.log.1.saturating_sub(1).saturating_sub(matched))
    }
}

impl Raft {
    fn trouble(
        &mut self,
        kind: RaftProblemKind,
        concerns: impl IntoIterator<Item = IpAddr>,
        text: String,
    ) {
        self.troubles.push(RaftProblem { kind, concerns: concerns.into_iter().collect(), text });
    }

    fn amiss(&mut self, concerns: impl IntoIterator<Item = IpAddr>, text: String) {
        self.trouble(RaftProblemKind::Amiss, concerns, text);
    }
}

/// The length of the ID prefix that servers print.
const SHORT: usize = 4;

/// The message for a pod that does not serve the database.
pub(crate) const NOT_SERVED: &str =
    "it does not serve the database: it was removed, or can't read its file";

/// `tcp:[172.18.0.5]:6643`, `tcp:172.18.0.5:6643`, `ssl:[fd00::5]:6643`.
pub(crate) fn address_of(raft: &str) -> Option<IpAddr> {
    let (_, rest) = raft.split_once(':')?;
    if let Ok(socket) = rest.parse::<SocketAddr>() {
        return Some(socket.ip());
    }
    let (address, port) = rest.rsplit_once(':')?;
    port.parse::<u16>().ok()?;
    address.strip_prefix('[')?.strip_suffix(']')?.parse().ok()
}

/// The most frequently reported cluster ID; `None` on a tie, since either could hold the data.
fn most_told(views: &[RaftView<'_>]) -> Option<Uuid> {
    let member_ids: BTreeSet<Uuid> = views.iter().filter_map(|view| view.status.cluster).collect();
    let count = |id: Uuid| views.iter().filter(|view| view.status.cluster == Some(id)).count();
    let most = member_ids.iter().map(|id| count(*id)).max()?;
    let mut first = member_ids.into_iter().filter(|id| count(*id) == most);
    first.next().filter(|_| first.next().is_none())
}

#[cfg(test)]
mod tests;
