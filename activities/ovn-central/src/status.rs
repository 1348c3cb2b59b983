//! Parses the output of `ovn-appctl cluster/status DATABASE`.
//!
//! Strict: an unknown, missing or duplicate line is an error, because irreversible decisions depend
//! on it. Blank lines and surrounding whitespace are ignored. The grammar is that of the Open
//! vSwitch Raft server (read from 2.17 on); the adjacent captures are from real servers of 3.1 and 3.5.

mod line;

use std::collections::BTreeSet;
use std::time::Duration;

use uuid::Uuid;

use line::RaftStatusLine;

/// Larger than any valid status: three servers take 900 bytes, a hundred about 10 KB.
const MAX_BYTES: usize = 64 << 10;

/// One Raft server's report on itself and its peers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RaftStatus {
    /// The database: `OVN_Northbound` or `OVN_Southbound`.
    pub database: String,
    /// `None` until the server has reached a cluster.
    pub cluster: Option<Uuid>,
    /// The server's own full id.
    pub server: Uuid,
    /// Its raft address: `tcp:[172.18.0.3]:6643`.
    pub address: String,
    pub membership: Membership,
    /// Servers being added or removed that are in no member list. Leader only.
    pub changes: Vec<PendingMemberChange>,
    pub role: Role,
    pub term: u64,
    /// The leader, as this server sees it.
    pub leader: ServerRef,
    /// Its vote in this term.
    pub vote: ServerRef,
    /// The last election that it took part in as a candidate.
    pub election: Option<Election>,
    /// How long ago it last became the leader. From Open vSwitch 3.3, a server that began alone has
    /// won without an `election`.
    pub won_ago: Option<Duration>,
    /// Time without a leader before it starts an election.
    pub election_timer: Duration,
    /// A pending election timer change.
    pub election_timer_next: Option<Duration>,
    /// The first entry in its log, and the one after its last.
    pub log: (u64, u64),
    /// Entries that a majority does not have yet.
    pub not_committed: u64,
    /// Entries that are not in its database yet.
    pub not_applied: u64,
    pub connections: Vec<RaftConnection>,
    /// How many connections it has lost.
    pub disconnections: u64,
    /// The members, including itself.
    pub servers: Vec<RaftPeer>,
}

/// Whether a server belongs to the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Membership {
    Member,
    /// It has requested to join.
    Joining {
        /// The servers it contacts.
        remotes: Vec<String>,
    },
    /// It has requested to leave.
    Leaving,
    /// It was removed; its data directory is now useless to this cluster.
    Left,
    /// It cannot continue, for example after a disk failure.
    Failed,
    /// It has seen no leader for longer than an election takes.
    Disconnected,
}

/// An uncommitted membership change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PendingMemberChange {
    /// The server's ID prefix.
    pub server: String,
    /// Its raft address.
    pub address: String,
    pub phase: ChangePhase,
}

/// The progress of a membership change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangePhase {
    /// A new server is being sent the log.
    CatchUp,
    /// A new server has the log.
    CaughtUp,
    /// The addition is being committed.
    Committing,
    /// A server is being removed.
    Removing,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    Leader,
    Follower,
    Candidate,
}

/// A reference to a server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ServerRef {
    /// The reporting server.
    Oneself,
    Unknown,
    /// A server's ID prefix.
    Other(String),
}

/// An election that a server started.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Election {
    pub started_ago: Duration,
    /// For example `timeout` or `leadership_transfer`.
    pub reason: String,
}

/// A connection between two servers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RaftConnection {
    /// The peer's ID prefix; `0000` while unknown.
    pub server: String,
    /// Whether this server initiated it.
    pub outgoing: bool,
    pub up: bool,
}

/// A member as the reporting server sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RaftPeer {
    /// The ID prefix.
    pub id: String,
    /// Its raft address.
    pub address: String,
    /// Whether it is the reporting server.
    pub oneself: bool,
    /// A membership change queued behind another.
    pub phase: Option<ChangePhase>,
    /// Its vote, if known.
    pub voted_for: Option<String>,
    /// The next index and the match index. Leader only.
    pub indexes: Option<(u64, u64)>,
    /// Time since its last message.
    pub heard_ago: Option<Duration>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StatusError {
    #[error("{bytes} bytes, above the limit of {MAX_BYTES}")]
    TooLong { bytes: usize },
    #[error("line {line} of the raft status is not understood: {text:?}")]
    UnknownLine {
        /// 1-based.
        line: usize,
        /// Truncated.
        text: String,
    },
    /// A known line has an invalid value.
    #[error("line {line} of the raft status: {what:?} is not {wanted}")]
    BadValue {
        /// 1-based.
        line: usize,
        /// The actual value, truncated.
        what: String,
        /// The expected form.
        wanted: &'static str,
    },
    /// A duplicate line.
    #[error("the raft status has {0:?} twice")]
    Twice(&'static str),
    #[error("the raft status does not have {0:?}")]
    Missing(&'static str),
}

impl RaftStatus {
    /// Parses a status.
    ///
    /// # Errors
    /// [`StatusError`] for any deviation from the format.
    pub fn parse(text: &str) -> Result<Self, StatusError> {
        if text.len() > MAX_BYTES {
            return Err(StatusError::TooLong { bytes: text.len() });
        }
        let mut draft = PartialStatus::default();
        for (line, content) in (1..).zip(text.lines()) {
            let content = content.trim();
            if !content.is_empty() {
                draft.take(&RaftStatusLine { number: line, content })?;
            }
        }
        draft.finish()
    }
}

/// The fields parsed so far.
#[derive(Default)]
struct PartialStatus {
    nickname: bool,
    seen: BTreeSet<&'static str>,
    database: Option<String>,
    cluster: Option<Uuid>,
    server: Option<Uuid>,
    address: Option<String>,
    membership: Option<Membership>,
    changes: Vec<PendingMemberChange>,
    role: Option<Role>,
    term: Option<u64>,
    leader: Option<ServerRef>,
    vote: Option<ServerRef>,
    election: Option<Election>,
    won_ago: Option<Duration>,
    timer: Option<(Duration, Option<Duration>)>,
    log: Option<(u64, u64)>,
    not_committed: Option<u64>,
    not_applied: Option<u64>,
    connections: Vec<RaftConnection>,
    disconnections: Option<u64>,
    servers: Option<Vec<RaftPeer>>,
}

/// The line keys, each allowed once.
const KEYS: [&str; 16] = [
    "Name:",
    "Cluster ID:",
    "Server ID:",
    "Address:",
    "Status:",
    "Remotes for joining:",
    "Role:",
    "Term:",
    "Leader:",
    "Vote:",
    "Last Election started",
    "Last Election won:",
    "Election timer:",
    "Log:",
    "Entries not yet committed:",
    "Entries not yet applied:",
];
const MORE_KEYS: [&str; 3] = ["Connections:", "Disconnections:", "Servers:"];

impl PartialStatus {
    fn take(&mut self, line: &RaftStatusLine<'_>) -> Result<(), StatusError> {
        if let Some(servers) = &mut self.servers {
            servers.push(line.server()?);
            return Ok(());
        }
        if !self.nickname {
            // The first line is the server's short ID, which is redundant.
            self.nickname = true;
            return if line.content.contains([':', ' ']) { Err(line.unknown()) } else { Ok(()) };
        }
        for (prefix, adding) in [("Adding server ", true), ("Removing server ", false)] {
            if let Some(rest) = line.content.strip_prefix(prefix) {
                self.changes.push(line.change(rest, adding)?);
                return Ok(());
            }
        }
        let found = KEYS
            .iter()
            .chain(&MORE_KEYS)
            .find_map(|key| Some((*key, line.content.strip_prefix(*key)?.trim())));
        let Some((key, value)) = found else {
            return Err(line.unknown());
        };
        if !self.seen.insert(key) {
            return Err(StatusError::Twice(key));
        }
        self.value(key, value, line)
    }

    fn value(
        &mut self,
        key: &str,
        value: &str,
        line: &RaftStatusLine<'_>,
    ) -> Result<(), StatusError> {
        match key {
            "Name:" => self.database = Some(line.word(value)?.to_owned()),
            "Cluster ID:" if value == "not yet known" => {}
            "Cluster ID:" => self.cluster = Some(line.full_id(value)?),
            "Server ID:" => self.server = Some(line.full_id(value)?),
            "Address:" => self.address = Some(line.word(value)?.to_owned()),
            "Status:" => self.membership = Some(line.membership(value)?),
            "Remotes for joining:" => match &mut self.membership {
                Some(Membership::Joining { remotes }) => {
                    remotes.extend(value.split_whitespace().map(str::to_owned));
                }
                Some(_) | None => return Err(line.unknown()),
            },
            "Role:" => self.role = Some(line.role(value)?),
            "Term:" => self.term = Some(line.number(value)?),
            "Leader:" => self.leader = Some(line.who(value)?),
            "Vote:" => self.vote = Some(line.who(value)?),
            "Last Election started" => self.election = Some(line.election(value)?),
            "Last Election won:" => self.won_ago = Some(line.ago(value)?),
            "Election timer:" => self.timer = Some(line.timer(value)?),
            "Log:" => self.log = Some(line.log(value)?),
            "Entries not yet committed:" => self.not_committed = Some(line.number(value)?),
            "Entries not yet applied:" => self.not_applied = Some(line.number(value)?),
            "Connections:" => {
                self.connections = value
                    .split_whitespace()
                    .map(|c| line.connection(c))
                    .collect::<Result<_, _>>()?;
            }
            "Disconnections:" => self.disconnections = Some(line.number(value)?),
            _ if value.is_empty() => self.servers = Some(Vec::new()),
            _ => return Err(line.unknown()),
        }
        Ok(())
    }

    fn finish(self) -> Result<RaftStatus, StatusError> {
        fn must<T>(value: Option<T>, what: &'static str) -> Result<T, StatusError> {
            value.ok_or(StatusError::Missing(what))
        }
        for key in ["Cluster ID:", "Connections:"] {
            must(self.seen.contains(key).then_some(()), key)?;
        }
        let (election_timer, election_timer_next) = must(self.timer, "Election timer:")?;
        Ok(RaftStatus {
            database: must(self.database, "Name:")?,
            cluster: self.cluster,
            server: must(self.server, "Server ID:")?,
            address: must(self.address, "Address:")?,
            membership: must(self.membership, "Status:")?,
            changes: self.changes,
            role: must(self.role, "Role:")?,
            term: must(self.term, "Term:")?,
            leader: must(self.leader, "Leader:")?,
            vote: must(self.vote, "Vote:")?,
            election: self.election,
            won_ago: self.won_ago,
            election_timer,
            election_timer_next,
            log: must(self.log, "Log:")?,
            not_committed: must(self.not_committed, "Entries not yet committed:")?,
            not_applied: must(self.not_applied, "Entries not yet applied:")?,
            connections: self.connections,
            disconnections: must(self.disconnections, "Disconnections:")?,
            servers: must(self.servers, "Servers:")?,
        })
    }
}

#[cfg(test)]
mod tests;
