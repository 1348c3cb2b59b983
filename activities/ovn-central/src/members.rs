//! Waits until a database's servers agree on the membership.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use windlass_cluster::Cluster;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, FailureKind, Timestamp};

use crate::guard::counts;
use crate::observe::{PAUSE, look_at};
use crate::rbac::READ_CENTRAL;
use crate::silence::wait_for_members;
use crate::{
    CHECK_RAFT_PORTS, Database, OvnNamespace, Raft, RaftMemberState, RaftProblem, RaftProblemKind,
    see_logs,
};

/// A joining server first receives the whole database, and the following election takes seconds.
const LIMIT: Duration = Duration::from_mins(10);

/// Consecutive samples that must agree.
const SAMPLES: u32 = 2;

/// An election takes up to two timeouts; waiting longer will not produce a leader.
const TIMERS: u32 = 2;

/// Waits until a database has exactly these members, all alive, caught up and in agreement.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitMembers {
    pub database: Database,
    /// The expected cluster ID. A server that bootstrapped its own cluster is an error.
    pub cluster: Uuid,
    pub members: Vec<IpAddr>,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MembersAgree {
    /// Leader, term and each member's progress.
    pub evidence: String,
}

impl ClusterActivity for AwaitMembers {
    card!("await-ovn-members", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = MembersAgree;

    fn summary(&self) -> String {
        {
            let members: Vec<String> = self.members.iter().map(ToString::to_string).collect();
            format!(
                "wait until the members of the {} database are {}",
                self.database,
                members.join(", ")
            )
        }
    }

    fn assumed(&self) -> Option<MembersAgree> {
        Some(MembersAgree { evidence: windlass_common::text::requests::ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        READ_CENTRAL.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    /// A new member is sent the whole database first: hundreds of megabytes at most.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MembersAgree, ActivityError> {
        let begun = cx.now();
        let mut watch = MembershipTracker::default();
        loop {
            let looked =
                look_at(cx.world(), &self.namespace, self.database, Some(self.cluster)).await;
            let not_yet = match looked {
                Ok((raft, nodes)) => match watch.take(&self, &raft, cx.now()) {
                    MembershipVerdict::Met(evidence) => return Ok(MembersAgree { evidence }),
                    MembershipVerdict::Failed(error) => return Err(error),
                    MembershipVerdict::NotYet(why) => {
                        wait_for_members(&nodes, &self.members, why, cx.now())?
                    }
                },
                Err(error) if error.kind == FailureKind::Transient => watch.miss(&error),
                Err(error) => return Err(error),
            };
            if cx.now().since(begun) >= LIMIT {
                return Err(self.too_late(&not_yet));
            }
            cx.progress(not_yet);
            cx.sleep(PAUSE).await;
        }
    }
}

/// The verdict on one observation.
#[derive(Clone, PartialEq, Eq, Debug)]
enum MembershipVerdict {
    Met(String),
    NotYet(String),
    Failed(ActivityError),
}

/// State across observations.
#[derive(Default)]
struct MembershipTracker {
    met: u32,
    leaderless_since: Option<Timestamp>,
}

impl MembershipTracker {
    fn take(&mut self, wait: &AwaitMembers, raft: &Raft, now: Timestamp) -> MembershipVerdict {
        let verdict = self.weigh(judge(wait, raft));
        if raft.leader.is_some() || raft.may_have_leader() {
            self.leaderless_since = None;
            return verdict;
        }
        let since = *self.leaderless_since.get_or_insert(now);
        let lost = now.since(since);
        let timer = Duration::from_millis(raft.election_timer_ms);
        match verdict {
            MembershipVerdict::NotYet(ref why) if lost > timer * TIMERS => {
                MembershipVerdict::NotYet(format!(
                    "the {} database has had no leader for {} s, more than {TIMERS} election \
                     timers ({} ms): elections fail, or too few members are alive; check the \
                     members' logs and disks; {why}",
                    wait.database,
                    lost.as_secs(),
                    timer.as_millis(),
                ))
            }
            MembershipVerdict::Met(_)
            | MembershipVerdict::NotYet(_)
            | MembershipVerdict::Failed(_) => verdict,
        }
    }

    fn miss(&mut self, error: &ActivityError) -> String {
        self.met = 0;
        format!("the cluster can't be reached: {error}")
    }

    fn weigh(&mut self, verdict: MembershipVerdict) -> MembershipVerdict {
        let MembershipVerdict::Met(evidence) = verdict else {
            self.met = 0;
            return verdict;
        };
        self.met += 1;
        if self.met < SAMPLES {
            MembershipVerdict::NotYet(format!("the members agree, checking once more: {evidence}"))
        } else {
            MembershipVerdict::Met(evidence)
        }
    }
}

fn judge(wait: &AwaitMembers, raft: &Raft) -> MembershipVerdict {
    let strange = |trouble: &&RaftProblem| {
        trouble.kind == RaftProblemKind::Foreign
            && trouble.concerns.iter().any(|at| wait.members.contains(at))
    };
    if let Some(trouble) = raft.troubles.iter().find(strange) {
        return MembershipVerdict::Failed(wait.foreign(trouble));
    }
    let mut why = Vec::new();
    let members: BTreeSet<IpAddr> = wait.members.iter().copied().collect();
    let voters: BTreeSet<IpAddr> = raft.voters().map(|server| server.address).collect();
    let names = |addresses: BTreeSet<&IpAddr>| {
        addresses.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    };
    let missing: BTreeSet<_> = members.difference(&voters).collect();
    let more: BTreeSet<_> = voters.difference(&members).collect();
    if !missing.is_empty() {
        why.push(format!("not a member yet: {}", names(missing)));
    }
    if !more.is_empty() {
        why.push(format!("still a member, or again: {}", names(more)));
    }
    // Ignore problems of a server that neither is nor should be a member, and of its restarting
    // pod.
    let elsewhere = |trouble: &RaftProblem| {
        !trouble.concerns.is_empty() && !trouble.concerns.iter().any(|at| members.contains(at))
    };
    let tolerated =
        |trouble: &&RaftProblem| trouble.kind != RaftProblemKind::Changing && elsewhere(trouble);
    why.extend(raft.troubles.iter().filter(|trouble| !tolerated(trouble)).map(ToString::to_string));
    for server in &raft.servers {
        if server.standing == RaftMemberState::Joining && members.contains(&server.address) {
            why.push(format!("if {} keeps asking, {CHECK_RAFT_PORTS}", server.address));
        }
    }
    if why.is_empty() && raft.leader.is_some() && raft.voters().all(counts) {
        return MembershipVerdict::Met(raft.describe());
    }
    MembershipVerdict::NotYet(format!("{} (seen: {})", why.join("; "), raft.describe()))
}

impl AwaitMembers {
    fn foreign(&self, trouble: &RaftProblem) -> ActivityError {
        let text = format!(
            "{trouble}, and the {} database is cluster {}. Clients that reach it see an empty \
             network. Cancel this run; then `windlass start ovn-central-replace --node NODE --with \
             NODE` lets its node join again with empty databases",
            self.database, self.cluster
        );
        ActivityError::permanent("foreign-cluster", text)
    }

    fn too_late(&self, not_yet: &str) -> ActivityError {
        let text = format!(
            "waited {} minutes for the members of the {} database to be {}: {not_yet}; {}, fix \
             the cause, then retry. To give up on a member, cancel this run, then run `windlass \
             start ovn-central-remove --node NODE`",
            LIMIT.as_secs() / 60,
            self.database,
            crate::list(&self.members),
            see_logs(&self.namespace),
        );
        ActivityError::permanent("members-disagree", text)
    }
}

#[cfg(test)]
mod tests;
