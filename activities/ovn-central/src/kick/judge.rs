//! Determines a removal's outcome from the servers' status.

use std::time::Duration;

use windlass_engine::Timestamp;

use super::KickServer;
use crate::{Raft, RaftMember, RaftMemberState, RaftProblemKind};

/// The outcome of a removal request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum KickOutcome {
    /// Removed, with evidence.
    Gone(String),
    /// Still a member, with no change in progress.
    Still(String),
    /// Not yet known.
    NotYet(String),
}

/// Whether a server matches the pinned one, by ID prefix.
pub(super) fn is_pinned(kick: &KickServer, server: &RaftMember) -> bool {
    let pinned = kick.id.map_or_else(|| kick.short.clone(), |id| id.to_string());
    server.address == kick.address
        && (pinned.starts_with(&server.short) || server.short.starts_with(&pinned))
}

/// Evaluates one observation.
///
/// A server is removed, irreversibly, once a majority-backed leader with nothing left to commit no
/// longer lists it. It counts as still a member only if every possible recipient also responds,
/// because a hung one may yet forward the request.
pub(super) fn judge(kick: &KickServer, raft: &Raft) -> KickOutcome {
    let seen = raft.describe();
    if raft.leader.is_none() {
        let why = raft.describe_missing_leader();
        return KickOutcome::NotYet(format!("{why}; seen: {seen}"));
    }
    let under_way = raft.troubles.iter().find(|trouble| match trouble.kind {
        RaftProblemKind::Changing | RaftProblemKind::Busy => true,
        RaftProblemKind::Disagree | RaftProblemKind::Joining => {
            !trouble.is_only_about(&kick.leaving())
        }
        RaftProblemKind::Foreign | RaftProblemKind::Unlinked | RaftProblemKind::Amiss => false,
    });
    if let Some(trouble) = under_way {
        return KickOutcome::NotYet(trouble.to_string());
    }
    let Some(target) = raft.voters().find(|server| is_pinned(kick, server)) else {
        return gone(kick, raft, &seen);
    };
    if target.standing == RaftMemberState::Leaving {
        return KickOutcome::NotYet(format!("{} is leaving on its own", target.label()));
    }
    let unheard =
        raft.voters().find(|server| !kick.leaving().contains(&server.address) && !server.is_live());
    match unheard {
        Some(unheard) => KickOutcome::NotYet(format!(
            "{} may have received the request, and {}",
            unheard.label(),
            unheard.standing
        )),
        None => KickOutcome::Still(format!(
            "{} is a member, and no change is in progress; seen: {seen}",
            target.label()
        )),
    }
}

fn gone(kick: &KickServer, raft: &Raft, seen: &str) -> KickOutcome {
    let at = raft.servers.iter().find(|server| server.address == kick.address);
    let itself = match at {
        Some(server) if server.votes => {
            format!(", and another server has joined from its address, {}", server.short)
        }
        Some(server) => format!(", and it {}", server.standing),
        None => String::new(),
    };
    let name = format!("{} ({})", kick.address, kick.short);
    KickOutcome::Gone(format!("{name} is no longer a member{itself}; seen: {seen}"))
}

/// Consecutive samples needed to confirm membership: a forwarded request may be in flight.
const SAMPLES: u32 = 3;

/// Added to a few election timeouts: hung pods cost ten seconds per poll.
const WAIT_LIMIT: Duration = Duration::from_secs(60);
const TIMERS: u32 = 4;

/// Minimum poll interval.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);

/// A series of observations that ends on agreement or timeout.
pub(super) struct KickTracker {
    begun: Timestamp,
    /// Whether the last observation came after the time limit.
    is_overtime: bool,
    still: u32,
    term: u64,
    timer: Duration,
    last: String,
}

impl KickTracker {
    pub(super) fn begun(now: Timestamp) -> Self {
        Self {
            begun: now,
            is_overtime: false,
            still: 0,
            term: 0,
            timer: Duration::ZERO,
            last: String::new(),
        }
    }

    /// Records an observation; returns the outcome once settled.
    pub(super) fn take(
        &mut self,
        kick: &KickServer,
        raft: &Raft,
        now: Timestamp,
    ) -> Option<KickOutcome> {
        self.timer = self.timer.max(Duration::from_millis(raft.election_timer_ms));
        if self.term != raft.term {
            // An election invalidates earlier samples.
            (self.term, self.still) = (raft.term, 0);
        }
        self.weigh(judge(kick, raft), now)
    }

    /// Records a failed observation.
    pub(super) fn miss(&mut self, why: String, now: Timestamp) -> Option<KickOutcome> {
        self.weigh(KickOutcome::NotYet(why), now)
    }

    fn weigh(&mut self, settled: KickOutcome, now: Timestamp) -> Option<KickOutcome> {
        let text = match settled {
            KickOutcome::Gone(_) => return Some(settled),
            KickOutcome::Still(text) => {
                self.still += 1;
                if self.still >= SAMPLES {
                    return Some(KickOutcome::Still(text));
                }
                text
            }
            KickOutcome::NotYet(text) => {
                self.still = 0;
                text
            }
        };
        let limit = WAIT_LIMIT + self.timer * TIMERS;
        let is_over = now.since(self.begun) >= limit;
        // Slow answers are no reason for doubt, so one series may end after the limit.
        let is_series = self.still > 1 || self.still == 1 && !self.is_overtime;
        self.is_overtime = is_over;
        if is_over && !is_series {
            return Some(KickOutcome::NotYet(format!(
                "not settled after {} s: {text}",
                limit.as_secs()
            )));
        }
        self.last = text;
        None
    }

    pub(super) fn says(&self) -> String {
        self.last.clone()
    }

    /// One election timeout, within which a lost leader is noticed.
    pub(super) fn pause(&self) -> Duration {
        self.timer.max(SHORTEST_PAUSE)
    }
}
