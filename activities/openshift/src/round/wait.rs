//! Follows the nodes of a round, until the pool has room for the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Query, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::{HealthFinding, NextStep, findings};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, DrainHold, PoolImage, Reason, Refill, Round, moves};
use windlass_common::rbac::{LIST_OS_BUILDS, LIST_OS_CONFIGS, Permission, WAIT};
use windlass_common::wait::{blocked_now, drain_moves};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::choose::{Choice, Chooser};
use super::progress::{PassedOver, PoolProgress, unobserved_pause};
use crate::guard::urgent::rolls_by_hand;
use crate::held::HoldTimer;
use crate::image_mode::{await_image, read_image};
use crate::pool::rollout_limit;
use crate::rhel::nodes::{awaits_repair, stalled};
use crate::storage::{LIST_STORAGE, judge_storage};

/// A daemon reacts to its node's annotation within seconds.
const DAEMON_REACTS: Duration = minutes(10);

/// The least time between two reads of the pods, while nodes are passed over.
const BETWEEN_CHOICES: Duration = Duration::from_secs(20);

/// Follows the nodes that were chosen, in a pool that is paused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitRound {
    /// The last look at the pool.
    pub seen: PoolProgress,
    pub goal: RoundGoal,
    /// When the wait ends in any case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// The wait also ends at a RHEL node that has been down this long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall_seconds: Option<u64>,
    #[serde(default, skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
    /// Nothing reads it, but replay compares it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_guarded: bool,
}

/// The drains that stood still when they were last inspected.
type HeldDrains = BTreeMap<NodeName, DrainHold>;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RoundGoal {
    /// Enough slots are free and the cluster is healthy, or no node waits for the target.
    Room,
    /// Every node is back, or lost.
    Rest,
}

impl ClusterActivity for AwaitRound {
    card!(
        "await-round",
        Observe,
        Unstoppable,
        AwaitsRound,
        BetweenRounds
    );
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = PoolProgress;

    fn summary(&self) -> String {
        let pool = &self.seen.pool;
        match self.goal {
            RoundGoal::Room => format!("follow the nodes of pool {pool}, round by round"),
            RoundGoal::Rest => format!("wait until no node of pool {pool} is under way"),
        }
    }

    fn assumed(&self) -> Option<PoolProgress> {
        Some(self.seen.at_rest())
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &[LIST_OS_BUILDS, LIST_OS_CONFIGS, LIST_STORAGE]].concat()
    }

    /// A plan has one round stand for all, and for the time of the last nodes too.
    fn duration(&self, plan: &PlanState) -> Spread {
        let rollout = plan.pools.iter().find(|(name, _)| *name == self.seen.pool);
        match self.goal {
            RoundGoal::Room => rollout.map_or(plan.node, |(_, rollout)| *rollout),
            RoundGoal::Rest => Spread {
                p50_seconds: 0,
                ..plan.node
            },
        }
    }

    fn limits(&self) -> ActivityOptions {
        waits(rollout_limit(self.seen.nodes))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolProgress, ActivityError> {
        let PoolProgress { pool, target, .. } = &self.seen;
        let mut blocked = HeldDrains::new();
        let mut passed_since = self.seen.passed_over.as_ref().map(|it| it.since);
        let mut delay = None;
        loop {
            let image = read_image(cx.world(), pool, target).await?;
            let mut seen = self.follow(&cx, &image, &blocked, delay.take()).await?;
            let starts_next = self.goal == RoundGoal::Room
                && seen.waiting > 0
                && seen.target == *target
                && seen.stalled.is_none()
                && !seen.is_held
                && !self.is_over(&cx);
            if !starts_next {
                return Ok(seen);
            }
            if image == PoolImage::Pending {
                await_image(&cx, pool, target, self.until).await?;
                continue;
            }
            let mut snapshot = cx.world().snapshots().borrow().clone();
            blocked = blocked_now(cx.world(), &snapshot.draining_since, cx.now()).await?;
            snapshot.now = cx.world().time();
            let round = self.seen.round(&snapshot, &image)?;
            if !self.may_start_beside(&round, &snapshot, &mut blocked) {
                continue;
            }
            // Only after a round has passed over nodes, so that the pods are seldom read twice.
            if let Some(since) = &mut passed_since {
                if !seen.under_way.is_empty() {
                    *since = snapshot.now;
                }
                let mut chooser = Chooser::new(&round, snapshot.now, *since, BTreeSet::new());
                if let Choice::Wait(reason) = chooser.next(cx.world()).await {
                    delay = Some((cx.now().plus(BETWEEN_CHOICES), reason));
                    continue;
                }
                seen.passed_over = Some(PassedOver {
                    since: *since,
                    last_pods: BTreeSet::new(),
                });
            }
            crate::workloads::await_first_look(&cx).await;
            seen.is_held = !judge_storage(cx.world(), &self.accepted).await?.is_met();
            return Ok(seen);
        }
    }
}

impl AwaitRound {
    fn is_over(&self, cx: &ActivityContext<Cluster>) -> bool {
        self.until.is_some_and(|until| cx.now() >= until)
    }

    fn refill(&self, snapshot: &Snapshot) -> Refill {
        Refill::at(snapshot.now, self.until)
    }

    /// Adds the drains that are old for no known reason, and judges them all.
    fn may_start_beside(
        &self,
        round: &Round<'_>,
        snapshot: &Snapshot,
        blocked: &mut HeldDrains,
    ) -> bool {
        let old = round.blocked_drains();
        for node in old.iter().filter_map(|it| it.concern.drained()) {
            blocked.entry(node.clone()).or_insert(DrainHold::Lasting);
        }
        self.tolerates(round, snapshot, blocked)
    }

    /// A drain counts until it has ended, or moves again.
    fn tolerates(&self, round: &Round<'_>, snapshot: &Snapshot, blocked: &HeldDrains) -> bool {
        let standing = blocked.iter().filter(|(node, _)| {
            snapshot.draining_since.contains_key(node.as_str()) && !drain_moves(node, snapshot.now)
        });
        let holds: Vec<DrainHold> = standing.map(|(_, hold)| *hold).collect();
        round.tolerates(&holds, self.refill(snapshot))
    }

    /// `delay` is a reason that holds the next round until its time.
    async fn follow(
        &self,
        cx: &ActivityContext<Cluster>,
        image: &PoolImage,
        blocked: &HeldDrains,
        delay: Option<(Timestamp, Reason)>,
    ) -> Result<PoolProgress, ActivityError> {
        // The watch of nodes may be behind that of pools, and must not hide a late choice.
        let mut chosen: Vec<Node> = Vec::new();
        if self.goal == RoundGoal::Rest {
            chosen = cx.world().list(&Query::default()).await?;
            chosen.retain(|node| moves(node) && node.desired_config() == self.seen.target.as_str());
        }
        let mut rhel_node = None;
        let mut hold = HoldTimer::default();
        let seen = self.seen.when(cx, &self.accepted, |pool, snapshot| {
            rhel_node = stalled(snapshot, &self.seen.pool, self.stall_seconds);
            let is_behind = |node: &&Node| {
                let watched = snapshot.nodes.get(node.name());
                watched.is_some_and(|it| {
                    it.is_at_rest() && it.desired_config() != node.desired_config()
                })
            };
            if let Some(node) = chosen.iter().find(is_behind) {
                vec![Reason::waiting(
                    SubjectKind::Node.named(node.name()),
                    "was chosen",
                )]
            } else if self.is_over(cx) || rhel_node.is_some() {
                Vec::new()
            } else {
                let round = Round::toward(snapshot, pool, Some(image));
                let mut objections = self.objections(&round, snapshot, blocked);
                if let Some((until, reason)) = &delay
                    && objections.is_empty()
                    && cx.now() < *until
                {
                    objections = [vec![reason.clone()], round.progress()].concat();
                }
                let stands_still = self.goal == RoundGoal::Room
                    && !objections.is_empty()
                    && round.under_way.is_empty()
                    && !rolls_by_hand(round.pool);
                hold.note(stands_still, cx.now());
                if hold.is_held() {
                    Vec::new()
                } else {
                    objections
                }
            }
        });
        let mut seen = self.seen.next(&seen.await?, image)?;
        seen.stalled = rhel_node;
        seen.is_held = hold.is_held();
        if self.goal == RoundGoal::Rest && !seen.under_way.is_empty() {
            // These call a person, and a machine that has just woken has an old view of them.
            let mut nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
            nodes.retain(moves);
            (seen.under_way).retain(|name, _| nodes.iter().any(|it| it.name() == name.as_str()));
        }
        Ok(seen)
    }

    /// What stands against the next round, apart from the nodes of the last ones and their echoes.
    fn troubles(&self, round: &Round<'_>, snapshot: &Snapshot) -> Vec<Reason> {
        let next = NextStep::Pool {
            pool: self.seen.pool.clone(),
            max_unavailable: None,
        };
        let is_own = |reason: &Reason| {
            let node = SubjectKind::Node.name_in(&reason.subject);
            node.is_some_and(|name| round.is_under_way(name))
        };
        let expects_echoes = self.refill(snapshot) != Refill::Closing && round.awaits_reboots();
        let found = findings(snapshot, &[], &next, &self.accepted).into_iter();
        let found = found.filter(|it| !(expects_echoes && it.may_echo_dead_node()));
        let reasons = found.filter_map(HealthFinding::objection);
        reasons.filter(|reason| !is_own(reason)).collect()
    }

    fn objections(
        &self,
        round: &Round<'_>,
        snapshot: &Snapshot,
        blocked: &HeldDrains,
    ) -> Vec<Reason> {
        let pool = round.pool;
        let target = &pool.spec.configuration.name;
        let mut troubles = Vec::new();
        if self.goal == RoundGoal::Rest {
            troubles.extend(unobserved_pause(pool));
        }
        let is_met = match self.goal {
            RoundGoal::Room if round.waiting == 0 || target != self.seen.target.as_str() => true,
            RoundGoal::Room if rolls_by_hand(pool) => false,
            RoundGoal::Room if round.has_room(self.refill(snapshot)) => {
                troubles = self.troubles(round, snapshot);
                troubles.is_empty() && self.tolerates(round, snapshot, blocked)
            }
            RoundGoal::Room => false,
            RoundGoal::Rest if round.waiting == 0 => round.is_done() || round.ends_at_lost_nodes(),
            // The wait after the close repairs such a node. No later round would get past it.
            RoundGoal::Rest if self.until.is_some() && awaits_repair(snapshot, &self.seen.pool) => {
                false
            }
            RoundGoal::Rest => round.under_way.is_empty(),
        };
        if !is_met {
            let ignored = round.under_way.iter();
            let ignored: Vec<Reason> = ignored
                .filter_map(|it| self.ignored(it, snapshot.now))
                .collect();
            let mut progress = round.progress();
            progress.retain(|it| ignored.iter().all(|other| other.subject != it.subject));
            troubles.extend(ignored.into_iter().chain(progress));
        }
        troubles
    }

    /// Calls a person if the node's daemon does not follow its annotation. To take that back would
    /// race with the daemon.
    fn ignored(&self, node: &Node, now: Timestamp) -> Option<Reason> {
        let since = *self.seen.under_way.get(&NodeName::new(node.name()))?;
        let is_idle = node.config_state() == "Done" && node.has_other_target();
        (is_idle && now.since(since) >= DAEMON_REACTS).then(|| {
            let what = "was chosen, and its machine-config daemon has not begun the update";
            let name = quote(node.name());
            Reason::waiting(SubjectKind::Node.named(node.name()), what)
                .since(Some(since))
                .look(format!(
                    "oc get pods -n openshift-machine-config-operator --field-selector spec.nodeName={name}"
                ))
                .remedy(
                    "repair that daemon, and leave the node's annotations as they are; if the daemon \
                     is sound, cancel the run, and unpause the pool by hand",
                )
                .graded(Concern::Broken)
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::PoolName;
    use windlass_cluster::testing::fixtures::{at, healthy, node, operator, pool};
    use windlass_cluster::views::Status;
    use windlass_common::testing::annotate;

    use super::*;

    #[test]
    fn a_daemon_that_ignores_its_round_calls_a_person_after_ten_minutes() {
        for (state, minutes, is_broken) in [
            ("Done", 9, false),
            ("Done", 10, true),
            ("Working", 10, false),
        ] {
            let mut snapshot = healthy();
            node(&mut snapshot, "worker-0", |it| {
                annotate(
                    it,
                    &[("desiredConfig", "rendered-worker-new"), ("state", state)],
                );
            });
            let mut seen = PoolProgress::unseen(&PoolName::new("worker"));
            seen.under_way.insert("worker-0".into(), at(-minutes));
            let wait = AwaitRound {
                seen,
                goal: RoundGoal::Rest,
                until: None,
                stall_seconds: None,
                accepted: AcceptedFindings::new(),
                is_guarded: false,
            };
            let round = wait.seen.round(&snapshot, &PoolImage::Release).unwrap();
            let found = wait.objections(&round, &snapshot, &HeldDrains::new());
            let calls = found.iter().any(|it| it.concern == Concern::Broken);
            assert_eq!(calls, is_broken, "{state} {minutes}: {found:?}");
        }
    }

    /// Catches: one reboot of over ten minutes degrades an operator, and so stops all rounds.
    #[test]
    fn the_echo_of_its_own_slow_node_passes_within_limits() {
        const DAEMON: &str = "MachineConfigDaemonFailed";
        for (cause, ready, minutes_down, slots, minutes_left, holds) in [
            (DAEMON, Status::Unknown, 29, 2, 90, false),
            (DAEMON, Status::Unknown, 30, 2, 90, true),
            (DAEMON, Status::Unknown, 59, 3, 90, false),
            (DAEMON, Status::Unknown, 60, 3, 90, true),
            (DAEMON, Status::Unknown, 15, 3, 30, true),
            (DAEMON, Status::True, 15, 3, 90, true),
            ("RenderConfigFailed", Status::Unknown, 15, 3, 90, true),
        ] {
            let mut snapshot = healthy();
            pool(&mut snapshot, "worker", |it| {
                it.spec.max_unavailable = serde_json::from_value(json!(slots)).unwrap();
            });
            operator(&mut snapshot, "machine-config", |it| {
                it.status.conditions[2].status = Status::True;
                it.status.conditions[2].reason = cause.to_owned();
            });
            node(&mut snapshot, "worker-0", |it| {
                it.status.conditions[0].status = ready;
                it.status.conditions[0].last_transition_time =
                    Some(at(-minutes_down).to_datetime());
                let key = "machineconfiguration.openshift.io/state".to_owned();
                let notes = it.metadata.annotations.get_or_insert_default();
                notes.insert(key, "Working".to_owned());
            });
            let wait = AwaitRound {
                seen: PoolProgress::unseen(&PoolName::new("worker")),
                goal: RoundGoal::Room,
                until: Some(at(minutes_left)),
                stall_seconds: None,
                accepted: AcceptedFindings::new(),
                is_guarded: true,
            };
            let round = wait.seen.round(&snapshot, &PoolImage::Release).unwrap();
            let found = wait.troubles(&round, &snapshot);
            let is_named = found
                .iter()
                .any(|it| it.subject == "operator machine-config");
            assert_eq!(is_named, holds, "{minutes_down} {minutes_left}: {found:?}");
        }
    }
}
