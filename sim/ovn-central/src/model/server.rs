//! One database server of the Raft model: its persistent and volatile state.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Raft membership: id to Raft address.
pub(super) type Config = BTreeMap<Uuid, String>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct RaftEntry {
    pub(super) term: u64,
    pub(super) data: Data,
}

/// A log entry's payload.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Data {
    /// A leader's first entry.
    Nothing,
    /// The membership.
    Members(Config),
    /// Adds a row: a logical switch or a chassis.
    Add(String),
    /// Removes a row.
    Remove(String),
    /// The election timer, in milliseconds.
    Timer(i64),
}

/// Persistent state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Disk {
    pub(super) id: Uuid,
    pub(super) cluster: Option<Uuid>,
    pub(super) address: String,
    /// Servers to send join requests to; empty once it is a member.
    pub(super) remotes: Vec<String>,
    pub(super) term: u64,
    pub(super) vote: Option<Uuid>,
    /// The first entry is a snapshot of all earlier state.
    pub(super) log: Vec<RaftEntry>,
    /// Whether it knows it was removed.
    pub(super) left: bool,
    /// When its file was created.
    pub(super) since: DateTime<Utc>,
}

/// A server's Raft role.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ServerRole {
    Follower,
    Candidate,
    Leader(LeaderState),
}

/// Leader-only state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct LeaderState {
    /// The last entry that each other server has.
    pub(super) matched: BTreeMap<Uuid, usize>,
    /// Servers requesting to join.
    pub(super) adding: BTreeMap<Uuid, JoiningServer>,
    /// Members whose addition is uncommitted.
    pub(super) committing: BTreeSet<Uuid>,
    /// Members to remove once another change commits.
    pub(super) marked: BTreeSet<Uuid>,
    /// The member being removed.
    pub(super) removing: Option<(Uuid, String)>,
}

/// A server requesting to join.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct JoiningServer {
    pub(super) address: String,
    pub(super) since: DateTime<Utc>,
    pub(super) caught_up: bool,
}

/// An election that a server started.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Candidacy {
    /// Only a pre-vote notes this time.
    pub(super) started: Option<DateTime<Utc>>,
    pub(super) won: Option<DateTime<Utc>>,
    pub(super) reason: &'static str,
}

/// A running server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ModelServer {
    pub(super) disk: Disk,
    /// Number of entries known to be committed.
    pub(super) commit: usize,
    pub(super) part: ServerRole,
    pub(super) leader: Option<Uuid>,
    /// Whether it is requesting removal.
    pub(super) leaving: bool,
    /// Whether an election it started failed.
    pub(super) retrying: bool,
    /// When it next retries or starts an election.
    pub(super) due: DateTime<Utc>,
    pub(super) started: DateTime<Utc>,
    pub(super) last_contact: BTreeMap<Uuid, DateTime<Utc>>,
    pub(super) election: Option<Candidacy>,
    /// Whether it has begun alone, and so wins its first election without a pre-vote.
    pub(super) skips_pre_vote: bool,
    pub(super) lost_connections: u64,
    /// Connected peers.
    pub(super) connected: BTreeSet<Uuid>,
}

/// The election timeout that Kube-OVN sets.
pub(super) const ELECTION_TIMER_MS: i64 = 5_000;

impl Disk {
    /// The files of a single-server cluster.
    pub(super) fn founded(id: Uuid, cluster: Uuid, address: &str, now: DateTime<Utc>) -> Self {
        let members = Config::from([(id, address.to_owned())]);
        Self {
            id,
            cluster: Some(cluster),
            address: address.to_owned(),
            remotes: vec![],
            term: 0,
            vote: None,
            log: vec![RaftEntry { term: 0, data: Data::Members(members) }],
            left: false,
            since: now,
        }
    }

    /// The files of a server joining through `remotes`.
    pub(super) fn joining(
        id: Uuid,
        address: &str,
        remotes: Vec<String>,
        now: DateTime<Utc>,
    ) -> Self {
        Self {
            id,
            cluster: None,
            address: address.to_owned(),
            remotes,
            term: 0,
            vote: None,
            log: vec![],
            left: false,
            since: now,
        }
    }

    /// Whether it asks to join a cluster that does not exist.
    pub(super) fn is_astray(&self) -> bool {
        self.cluster.is_some_and(|id| id.is_nil())
    }

    /// The members according to its log.
    pub(super) fn config(&self) -> Config {
        let members = self.log.iter().rev().find_map(|entry| match &entry.data {
            Data::Members(config) => Some(config.clone()),
            Data::Nothing | Data::Add(_) | Data::Remove(_) | Data::Timer(_) => None,
        });
        members.unwrap_or_default()
    }

    /// The latest election timer in its log.
    pub(super) fn timer(&self) -> TimeDelta {
        let set = self.log.iter().rev().find_map(|entry| match entry.data {
            Data::Timer(millis) => Some(millis),
            Data::Nothing | Data::Members(_) | Data::Add(_) | Data::Remove(_) => None,
        });
        TimeDelta::milliseconds(set.unwrap_or(ELECTION_TIMER_MS))
    }

    /// The rows after the first `entries` log entries.
    pub(super) fn rows(&self, entries: usize) -> BTreeSet<String> {
        let mut rows = BTreeSet::new();
        for entry in self.log.iter().take(entries) {
            match &entry.data {
                Data::Add(row) => {
                    rows.insert(row.clone());
                }
                Data::Remove(row) => {
                    rows.remove(row);
                }
                Data::Nothing | Data::Members(_) | Data::Timer(_) => {}
            }
        }
        rows
    }

    fn newest(&self) -> (u64, usize) {
        (self.log.last().map_or(0, |entry| entry.term), self.log.len())
    }
}

impl ModelServer {
    /// A process that has just opened its file.
    pub(super) fn opened(disk: Disk, now: DateTime<Utc>, due: DateTime<Utc>) -> Self {
        let commit = disk.log.len().min(1);
        Self {
            disk,
            commit,
            part: ServerRole::Follower,
            leader: None,
            leaving: false,
            retrying: false,
            due,
            started: now,
            last_contact: BTreeMap::new(),
            election: None,
            skips_pre_vote: false,
            lost_connections: 0,
            connected: BTreeSet::new(),
        }
    }

    pub(super) fn id(&self) -> Uuid {
        self.disk.id
    }

    pub(super) fn is_joining(&self) -> bool {
        !self.disk.remotes.is_empty()
    }

    pub(super) fn leading(&self) -> Option<&LeaderState> {
        match &self.part {
            ServerRole::Leader(leading) => Some(leading),
            ServerRole::Follower | ServerRole::Candidate => None,
        }
    }

    pub(super) fn leading_mut(&mut self) -> Option<&mut LeaderState> {
        match &mut self.part {
            ServerRole::Leader(leading) => Some(leading),
            ServerRole::Follower | ServerRole::Candidate => None,
        }
    }

    /// Whether it is the leader, or had contact with one within the election timer.
    pub(super) fn has_leader(&self, now: DateTime<Utc>) -> bool {
        let recent = |leader: &Uuid| {
            self.last_contact.get(leader).is_some_and(|at| now - *at < self.disk.timer())
        };
        self.leading().is_some() || self.leader.as_ref().is_some_and(recent)
    }

    /// Enters a newer term with no leader yet.
    pub(super) fn enter_term(&mut self, term: u64) {
        self.disk.term = term;
        self.disk.vote = None;
        self.leader = None;
        self.part = ServerRole::Follower;
    }

    /// Follows a leader and copies its log.
    pub(super) fn follow(&mut self, leader: &Self, now: DateTime<Utc>) {
        if self.disk.term != leader.disk.term {
            self.enter_term(leader.disk.term);
        }
        self.part = ServerRole::Follower;
        self.leader = Some(leader.id());
        self.retrying = false;
        self.last_contact.insert(leader.id(), now);
        let same = self
            .disk
            .log
            .iter()
            .zip(&leader.disk.log)
            .take_while(|(ours, theirs)| ours == theirs)
            .count();
        if same < leader.disk.log.len() || same < self.disk.log.len() {
            self.disk.log.truncate(same);
            self.disk.log.extend_from_slice(&leader.disk.log[same..]);
        }
        self.commit = leader.commit.min(self.disk.log.len());
    }

    /// Appends an entry as the leader.
    pub(super) fn append(&mut self, data: Data) {
        self.disk.log.push(RaftEntry { term: self.disk.term, data });
    }

    /// Whether it would vote for a candidate with these files.
    pub(super) fn grants(&self, candidate: &Disk) -> bool {
        let free = self.disk.vote.is_none_or(|vote| vote == candidate.id);
        self.disk.term == candidate.term && free && candidate.newest() >= self.disk.newest()
    }

    /// Whether the last membership change is uncommitted.
    pub(super) fn is_changing(&self) -> bool {
        self.disk.log.iter().skip(self.commit).any(|entry| matches!(entry.data, Data::Members(_)))
    }
}
