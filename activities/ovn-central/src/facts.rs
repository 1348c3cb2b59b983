//! The observed state of ovn-central: objects, pods, and each database's Raft state across all
//! servers.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use windlass_cluster::NodeName;

use crate::Database;

/// One observation of ovn-central.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Central {
    /// The Kube-OVN version from the image tag, if it has one: `1.13.2`.
    pub version: Option<semver::Version>,
    pub image: String,
    /// `spec.replicas` of the Deployment.
    pub replicas: u32,
    /// `NODE_IPS` of the Deployment's template, in order.
    pub node_ips: Vec<IpAddr>,
    /// Nodes that the Deployment selects or that host an ovn-central pod.
    pub nodes: Vec<CentralNode>,
    /// The pods of ovn-central, whatever state they are in.
    pub pods: Vec<CentralPod>,
    /// Both databases, northbound first.
    pub databases: Vec<Raft>,
}

/// A node relevant to ovn-central.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CentralNode {
    pub name: NodeName,
    /// Its internal address.
    pub address: IpAddr,
    /// Whether the Deployment's node selector and affinity select it.
    pub labelled: bool,
    /// As reported by the kubelet.
    pub ready: bool,
}

/// A pod of ovn-central.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CentralPod {
    pub name: String,
    pub uid: String,
    pub node: Option<NodeName>,
    /// The node's address.
    pub address: Option<IpAddr>,
    pub ready: bool,
    /// Running and not terminating.
    pub runs: bool,
}

/// The Raft state of one database.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Raft {
    pub database: Database,
    /// `None` if no member reports a cluster ID.
    pub cluster: Option<Uuid>,
    /// The highest term that any member reports.
    pub term: u64,
    /// The leader's address, if there is an undisputed one.
    pub leader: Option<IpAddr>,
    /// Without a `leader`: the server that leads a majority according to those that answer. Too
    /// few answer to confirm it, so no action is safe, but the database probably takes writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed_leader: Option<IpAddr>,
    /// The pods whose answer can't be read. Their servers may be healthy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreadable: Vec<String>,
    /// Time without a leader before an election starts.
    pub election_timer_ms: u64,
    /// The leader's member list or, without a leader, the union of all lists; plus any other server
    /// that responded.
    pub servers: Vec<RaftMember>,
    /// Empty if healthy. Includes unparsable responses.
    pub troubles: Vec<RaftProblem>,
}

/// A problem in a Raft cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RaftProblem {
    pub kind: RaftProblemKind,
    /// The servers whose removal would resolve it; empty if it is cluster-wide.
    pub concerns: Vec<IpAddr>,
    /// One line with the evidence.
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RaftProblemKind {
    /// A server bootstrapped a separate cluster.
    Foreign,
    /// A membership or election timer change is in progress.
    Changing,
    /// A server asks to join, or receives the log. That can last indefinitely, and no commit waits
    /// for it.
    Joining,
    /// Two members have no connection to each other.
    Unlinked,
    /// The leader is processing entries; transient.
    Busy,
    /// A server's member list differs from the leader's.
    Disagree,
    /// Anything else.
    Amiss,
}

impl fmt::Display for RaftProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A Raft server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RaftMember {
    /// Its address, without the port.
    pub address: IpAddr,
    /// As it appears in member lists: `tcp:[172.18.0.5]:6643`.
    pub raft_address: String,
    /// The full ID, if the server reported it.
    pub id: Option<Uuid>,
    /// The ID prefix that other servers use.
    pub short: String,
    /// The pod it responded from, if any.
    pub pod: Option<String>,
    pub standing: RaftMemberState,
    /// Whether it is a listed, voting member.
    pub votes: bool,
    /// How many entries it is behind the leader; only the leader knows.
    pub behind: Option<u64>,
}

/// The state of a Raft server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RaftMemberState {
    Leader,
    Follower,
    /// Looking for a leader, or standing for election.
    Candidate,
    /// It has requested to join.
    Joining,
    /// It has requested to leave.
    Leaving,
    /// It was removed.
    Left,
    /// Failed or disconnected.
    Down {
        /// The reported status.
        says: String,
    },
    /// Not responding.
    Silent {
        why: String,
    },
    /// Its pod answers in a form that windlass does not know, so its state is unknown.
    Unreadable {
        why: String,
    },
}

const SILENT: &str = "does not answer";
const UNREADABLE: &str = "gives an answer that windlass can't read";

impl fmt::Display for RaftMemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("leads"),
            Self::Follower => f.write_str("follows"),
            Self::Candidate => f.write_str("is looking for a leader"),
            Self::Joining => f.write_str("is asking to join"),
            Self::Leaving => f.write_str("is asking to leave"),
            Self::Left => f.write_str("was removed"),
            Self::Down { says } => f.write_str(says),
            Self::Silent { why } => write!(f, "{SILENT}: {why}"),
            Self::Unreadable { why } => write!(f, "{UNREADABLE}: {why}"),
        }
    }
}

impl RaftProblem {
    /// Whether removing these servers would resolve it.
    pub fn is_only_about(&self, servers: &[IpAddr]) -> bool {
        if self.kind == RaftProblemKind::Unlinked {
            return self.concerns.iter().any(|end| servers.contains(end));
        }
        !self.concerns.is_empty() && self.concerns.iter().all(|server| servers.contains(server))
    }
}

impl Central {
    pub fn raft(&self, database: Database) -> Option<&Raft> {
        self.databases.iter().find(|raft| raft.database == database)
    }
}

impl Raft {
    pub fn voters(&self) -> impl Iterator<Item = &RaftMember> {
        self.servers.iter().filter(|server| server.votes)
    }

    /// The server at an address.
    pub fn at(&self, address: IpAddr) -> Option<&RaftMember> {
        self.servers.iter().find(|server| server.address == address)
    }

    /// A one-line summary: cluster, term, leader and server states.
    pub fn describe(&self) -> String {
        let cluster =
            self.cluster.map_or_else(|| "no cluster".to_owned(), |id| format!("cluster {id}"));
        let servers: Vec<String> = self.servers.iter().map(RaftMember::describe).collect();
        format!("{cluster}, term {}: {}", self.term, servers.join(", "))
    }

    /// Whether it may well have a leader, although the answers establish none.
    pub(crate) fn may_have_leader(&self) -> bool {
        self.unconfirmed_leader.is_some() || !self.unreadable.is_empty()
    }

    /// Why a database without a `leader` allows no action.
    pub(crate) fn describe_missing_leader(&self) -> &'static str {
        if self.may_have_leader() {
            "no leader can be confirmed"
        } else {
            "no server leads with a majority"
        }
    }

    /// Whether it is healthy: one leader, followed by all voters, with no change in progress.
    pub fn is_healthy(&self) -> bool {
        self.troubles.is_empty() && self.leader.is_some() && self.voters().all(RaftMember::is_live)
    }
}

impl RaftMember {
    /// Address and ID prefix: `172.18.0.5 (d64b)`.
    pub fn label(&self) -> String {
        if self.short.is_empty() {
            self.address.to_string()
        } else {
            format!("{} ({})", self.address, self.short)
        }
    }

    /// Where it listens for other members.
    pub fn socket(&self) -> Option<SocketAddr> {
        let (_, port) = self.raft_address.rsplit_once(':')?;
        Some(SocketAddr::new(self.address, port.parse().ok()?))
    }

    /// Address, ID and state.
    pub fn describe(&self) -> String {
        let behind = self
            .behind
            .filter(|behind| *behind > 0)
            .map_or_default(|behind| format!(", {behind} entries behind"));
        let vote = if self.votes { "" } else { ", no vote" };
        // The full reason is reported among the cluster's problems.
        let stands = if matches!(self.standing, RaftMemberState::Silent { .. }) {
            SILENT.to_owned()
        } else if matches!(self.standing, RaftMemberState::Unreadable { .. }) {
            UNREADABLE.to_owned()
        } else {
            self.standing.to_string()
        };
        format!("{} {stands}{behind}{vote}", self.label())
    }

    /// Whether it currently participates in consensus.
    pub fn is_live(&self) -> bool {
        matches!(self.standing, RaftMemberState::Leader | RaftMemberState::Follower)
    }
}
