//! Removes a server from a Raft cluster: once, after the quorum guard, with an outcome check if in
//! doubt.
//!
//! The request goes to the leader. To remove the leader, it goes to a follower, which forwards it.
//! Sent directly, it would make the leader start to *leave* and retry indefinitely, unguarded. A
//! forwarded request takes effect immediately or is lost, and both are observable.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::views::Node;
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::meaning::{FieldValue, Harm, Meaning, WorkMark};
use windlass_common::overtaken::already;
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, FailureKind, OutcomeCheck};

use crate::guard::{self, DisruptiveAction, Evidence, QuorumRefusal, counts};
use crate::observe::{PAUSE, POLLS, deployment, exec, look_at};
use crate::placement::{self, MemberPlacement};
use crate::rbac::READ_CENTRAL;
use crate::silence::{NeededNode, wait_for_members};
use crate::{Database, OvnNamespace, Raft, RaftMember, RaftProblemKind};

mod judge;
mod reply;

use judge::{KickOutcome, KickTracker};
use reply::KickReply;

/// Removes one server from a database's Raft cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KickServer {
    pub database: Database,
    /// The expected cluster ID.
    pub cluster: Uuid,
    pub address: IpAddr,
    /// The full ID at planning time. If it was never reported, the exact Raft address is used.
    pub id: Option<Uuid>,
    /// The ID prefix.
    pub short: String,
    /// All voters before the removal, including this one.
    pub voters: Vec<IpAddr>,
    /// The other addresses that the run removes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub along: Vec<IpAddr>,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
    /// How the pods will be kept off its node afterwards.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub placement: MemberPlacement,
}

/// The removal was requested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ServerKicked {
    /// The server's response, or the state observed instead.
    pub evidence: String,
}

impl ClusterActivity for KickServer {
    card!("kick-ovn-server", Once);
    const PLANNING: Planning<Self> = Planning::Assume;
    /// The run's next steps accept it if people finish this removal.
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::Begins(Harm::OvnQuorum)]).sends(|kick| {
            let mut voters = kick.voters.clone();
            voters.retain(|it| *it != kick.address && !kick.along.contains(it));
            FieldValue::members(voters)
        });
    type Output = ServerKicked;

    fn summary(&self) -> String {
        format!("remove {} ({}) from the {} database", self.address, self.short, self.database)
    }

    fn requests(&self) -> Vec<String> {
        let namespace = &self.namespace;
        let id = self
            .id
            .map_or_else(|| format!("{} at {}", self.short, self.address), |id| id.to_string());
        let words = self.words(&id).join(" ");
        vec![format!(
            "POST /api/v1/namespaces/{namespace}/pods/(one that is not at {})/exec {words}",
            self.address
        )]
    }

    fn assumed(&self) -> Option<ServerKicked> {
        Some(ServerKicked { evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        READ_CENTRAL.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ServerKicked, ActivityError> {
        // The first kick is the point of no return. Refusing the second would only leave the
        // databases with different members.
        if self.database == Database::Northbound {
            self.check_placement(cx.world()).await?;
        }
        let order = match self.next(&cx).await? {
            KickDecision::Gone(evidence) => {
                return Ok(ServerKicked { evidence: already(evidence) });
            }
            KickDecision::Kick(order) => order,
        };
        let words = self.words(&order.server);
        let ended =
            cx.world().exec(&exec(&self.namespace, &order.pod, &words, CommandEffect::Write)).await;
        let reply = match ended {
            // The pod was replaced since the check; nothing was sent.
            Err(error) if error.is_not_found() => {
                return Err(ActivityError::transient("pod-gone", error.to_string()));
            }
            ended => reply::read(&ended?),
        };
        let reply = match reply {
            KickReply::Under(reply) => reply,
            KickReply::NotDone(reply) => {
                return Err(ActivityError::transient("kick-not-done", order.answered(&reply)));
            }
            KickReply::Refused(reply) => {
                return Err(ActivityError::permanent("kick-refused", order.answered(&reply)));
            }
            KickReply::Unclear(reply) => {
                return Err(ActivityError::unknown("kick-unclear", order.answered(&reply)));
            }
        };
        match self.settle(&cx).await {
            Ok(KickOutcome::Gone(seen)) => {
                Ok(ServerKicked { evidence: format!("{}; {seen}", order.answered(&reply)) })
            }
            Ok(KickOutcome::Still(seen)) => {
                let lost = format!("{}, and the removal was lost: {seen}", order.answered(&reply));
                Err(ActivityError::transient("removal-lost", lost))
            }
            Ok(KickOutcome::NotYet(seen)) => Err(ActivityError::unknown(
                "kick-unsettled",
                format!("{}; {seen}", order.answered(&reply)),
            )),
            Err(error) => Err(ActivityError::unknown(
                "kick-unseen",
                format!("{}; {error}", order.answered(&reply)),
            )),
        }
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<ServerKicked>, ActivityError> {
        Ok(match self.settle(&cx).await? {
            KickOutcome::Gone(evidence) => OutcomeCheck::Happened {
                output: ServerKicked { evidence: evidence.clone() },
                evidence,
            },
            KickOutcome::Still(seen) => OutcomeCheck::DidNotHappen(seen),
            KickOutcome::NotYet(seen) => OutcomeCheck::CannotTell(seen),
        })
    }
}

/// The next action for an observation.
#[derive(Clone, PartialEq, Eq, Debug)]
enum KickDecision {
    /// Already removed, with evidence.
    Gone(String),
    /// The request may be sent.
    Kick(KickRequest),
}

/// A removal request.
#[derive(Clone, PartialEq, Eq, Debug)]
struct KickRequest {
    /// The pod to run it in.
    pod: String,
    /// The target's full ID or, if never reported, its exact Raft address.
    server: String,
}

impl KickRequest {
    fn answered(&self, reply: &str) -> String {
        format!("told to remove {}, pod {} said {reply:?}", self.server, self.pod)
    }
}

impl KickServer {
    fn words<'a>(&self, server: &'a str) -> [&'a str; 6] {
        [
            "ovn-appctl",
            "-t",
            self.database.control(),
            "cluster/kick",
            self.database.schema(),
            server,
        ]
    }

    /// Every address that the run removes.
    fn leaving(&self) -> Vec<IpAddr> {
        [&[self.address], self.along.as_slice()].concat()
    }

    /// The members after the run's removals.
    fn staying(&self) -> Vec<IpAddr> {
        let leaving = self.leaving();
        let mut staying = self.voters.clone();
        staying.retain(|voter| !leaving.contains(voter));
        staying
    }

    fn guard(&self, raft: &Raft) -> Result<Evidence, QuorumRefusal> {
        let address = self.address;
        guard::allow_along(raft, DisruptiveAction::Kick { address }, &self.along)
    }

    /// Refuses if the steps after the kick could not keep the pods on the remaining members.
    async fn check_placement(&self, cluster: &Cluster) -> Result<(), ActivityError> {
        let template = deployment(cluster, &self.namespace).await?.spec.template.spec;
        let leaving = self.leaving();
        let rest = self.staying();
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let nodes = self.placement.relabelled(&nodes, &leaving, &rest);
        placement::guard(&template, self.placement.switch_to(), &nodes, &rest)
    }

    /// Polls until the guard allows it or the refusal persists.
    async fn next(&self, cx: &ActivityContext<Cluster>) -> Result<KickDecision, ActivityError> {
        poll::until(cx, PAUSE, Limit::Looks(POLLS), || async {
            let (raft, nodes) =
                look_at(cx.world(), &self.namespace, self.database, Some(self.cluster)).await?;
            match self.decide(&raft) {
                Err(error) if error.kind == FailureKind::Transient => {
                    let message =
                        wait_for_members(&nodes, &self.staying(), error.message, cx.now())?;
                    Ok(Look::NotYet {
                        why: message.clone(),
                        at_limit: Err(ActivityError { message, ..error }),
                    })
                }
                decided => decided.map(Look::Done),
            }
        })
        .await
    }

    /// Decides between no action, a removal request, and an error describing the mismatch.
    fn decide(&self, raft: &Raft) -> Result<KickDecision, ActivityError> {
        let foreign = raft.troubles.iter().find(|trouble| trouble.kind == RaftProblemKind::Foreign);
        if let (None, Some(foreign)) = (raft.voters().next(), foreign) {
            let text = format!(
                "the {} database is no longer cluster {}: {foreign}; plan again",
                self.database, self.cluster
            );
            return Err(ActivityError::permanent("other-cluster", text));
        }
        let Some(leader) = raft.leader else {
            return Err(self.refused(raft));
        };
        let Some(target) = raft.voters().find(|server| server.address == self.address) else {
            return self.without(raft);
        };
        let voters = addresses(raft.voters());
        if voters != sorted(&self.voters) {
            return Err(self.drifted(&format!(
                "its members were {} and are now {}",
                join(&sorted(&self.voters)),
                join(&voters)
            )));
        }
        let same = judge::is_pinned(self, target);
        if !same || target.id.is_some_and(|now| self.id.is_some_and(|pinned| now != pinned)) {
            let was = self.pinned();
            let is = target.id.map_or_else(|| target.short.clone(), |id| id.to_string());
            return Err(
                self.drifted(&format!("the server at {} was {was} and is now {is}", self.address))
            );
        }
        self.guard(raft)?;
        let teller = |server: &&RaftMember| {
            !self.leaving().contains(&server.address) && counts(server) && server.pod.is_some()
        };
        // Prefer the leader, then the most up-to-date follower.
        let teller = raft
            .voters()
            .filter(teller)
            .min_by_key(|server| (server.address != leader, server.behind, server.address));
        let Some(pod) = teller.and_then(|server| server.pod.clone()) else {
            return Err(self.refused(raft));
        };
        let id = target.id.or(self.id).map(|id| id.to_string());
        Ok(KickDecision::Kick(KickRequest {
            pod,
            server: id.unwrap_or_else(|| target.raft_address.clone()),
        }))
    }

    /// The server is no longer listed: it left, or an earlier request removed it.
    fn without(&self, raft: &Raft) -> Result<KickDecision, ActivityError> {
        let rest: Vec<IpAddr> =
            sorted(&self.voters).into_iter().filter(|voter| *voter != self.address).collect();
        let voters = addresses(raft.voters());
        if voters != rest {
            return Err(self.drifted(&format!(
                "its members should be {}, and are {}",
                join(&rest),
                join(&voters)
            )));
        }
        match judge::judge(self, raft) {
            KickOutcome::Gone(seen) => {
                Ok(KickDecision::Gone(format!("it was removed before anything was sent: {seen}")))
            }
            KickOutcome::Still(seen) | KickOutcome::NotYet(seen) => {
                Err(ActivityError::transient("kick-unsettled", seen))
            }
        }
    }

    fn refused(&self, raft: &Raft) -> ActivityError {
        match self.guard(raft) {
            Err(refusal) => refusal.into(),
            Ok(_) => ActivityError::transient(
                "nobody-to-tell",
                format!("no live member answers; seen: {}", raft.describe()),
            ),
        }
    }

    fn drifted(&self, what: &str) -> ActivityError {
        ActivityError::permanent(
            "members-changed",
            format!("the {} database has changed: {what}; plan again", self.database),
        )
    }

    fn pinned(&self) -> String {
        self.id.map_or_else(|| self.short.clone(), |id| id.to_string())
    }

    /// Polls for a limited time until the request's outcome is clear.
    async fn settle(&self, cx: &ActivityContext<Cluster>) -> Result<KickOutcome, ActivityError> {
        let mut settling = KickTracker::begun(cx.now());
        loop {
            let looked =
                look_at(cx.world(), &self.namespace, self.database, Some(self.cluster)).await;
            let settled = match looked {
                Ok((raft, nodes)) => {
                    let needed = NeededNode::of_members(&nodes, &self.staying());
                    match (settling.take(self, &raft, cx.now()), needed) {
                        // The outcome stays open, so the run parks instead of offering a retry.
                        (Some(KickOutcome::NotYet(seen)), Some(needed)) => {
                            Some(KickOutcome::NotYet(needed.describe(&seen)))
                        }
                        (settled, _) => settled,
                    }
                }
                Err(error) if error.kind == FailureKind::Transient => {
                    settling.miss(error.message, cx.now())
                }
                Err(error) => return Err(error),
            };
            if let Some(settled) = settled {
                return Ok(settled);
            }
            cx.progress(settling.says());
            cx.sleep(settling.pause()).await;
        }
    }
}

fn addresses<'a>(servers: impl Iterator<Item = &'a RaftMember>) -> Vec<IpAddr> {
    sorted(&servers.map(|server| server.address).collect::<Vec<_>>())
}

fn sorted(addresses: &[IpAddr]) -> Vec<IpAddr> {
    let mut addresses = addresses.to_vec();
    addresses.sort_unstable();
    addresses
}

fn join(addresses: &[IpAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
