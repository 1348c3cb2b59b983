//! Follows the nodes of a round, until the pool has room for the next one.
//!
//! When two pools roll side by side, one wait follows both, and returns the one that can go on.
//! Neither holds the other back: not by its nodes that are down, their echo in the operators, or its
//! drains that stand still.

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
    /// Whether further pools roll in the same windows. A pool in which no node waits then has room
    /// only once its nodes are back, and the cluster is healthy enough for the next pool.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_lane: bool,
    /// The last look at the pool in the other lane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beside: Option<Box<PoolProgress>>,
}

/// One pool of a wait, and what the wait has learned about it.
struct FollowedPool {
    /// Its `seen` is this pool, and its `beside` the other.
    wait: AwaitRound,
    image: PoolImage,
    /// Set after a round that has passed over nodes.
    passed_since: Option<Timestamp>,
    /// A reason that holds its next round until its time.
    delay: Option<(Timestamp, Reason)>,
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
    /// The image for the pool's target is built, or the pool has another target.
    Image,
}

impl ClusterActivity for AwaitRound {
    card!("await-round", Observe, Unstoppable, AwaitsRound, BetweenRounds);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = PoolProgress;

    fn summary(&self) -> String {
        let pool = &self.seen.pool;
        match (self.goal, &self.beside) {
            (RoundGoal::Room, None) => format!("follow the nodes of pool {pool}, round by round"),
            (RoundGoal::Room, Some(other)) => {
                format!("follow the nodes of pools {pool} and {}, round by round", other.pool)
            }
            (RoundGoal::Rest, _) => format!("wait until no node of pool {pool} is under way"),
            (RoundGoal::Image, _) => format!("wait until the image of pool {pool} is built"),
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
            RoundGoal::Rest | RoundGoal::Image => Spread { p50_seconds: 0, ..plan.node },
        }
    }

    fn limits(&self) -> ActivityOptions {
        waits(rollout_limit(self.seen.nodes))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolProgress, ActivityError> {
        if self.goal == RoundGoal::Image {
            return self.await_built(&cx).await;
        }
        let mut blocked = HeldDrains::new();
        let mut pools = self.followed_pools();
        loop {
            for FollowedPool { wait, image, .. } in &mut pools {
                *image = read_image(cx.world(), &wait.seen.pool, &wait.seen.target).await?;
            }
            let (index, mut seen) = self.follow(&cx, &pools, &blocked).await?;
            let pool = &mut pools[index];
            pool.delay = None;
            let starts_next = self.goal == RoundGoal::Room
                && (seen.waiting > 0 || self.is_in_lane)
                && seen.target == pool.wait.seen.target
                && seen.stalled.is_none()
                && !seen.is_held
                && !self.is_over(&cx);
            if !starts_next {
                return Ok(seen);
            }
            if pool.image == PoolImage::Pending {
                // A build takes long, and the health checks must work meanwhile.
                seen.is_held = true;
                return Ok(seen);
            }
            if seen.waiting > 0 && !pool.has_next_node(&cx, &mut seen, &mut blocked).await? {
                continue;
            }
            crate::workloads::await_first_look(&cx).await;
            seen.is_held = !judge_storage(cx.world(), &self.accepted).await?.is_met();
            return Ok(seen);
        }
    }
}

impl FollowedPool {
    /// For a pool with free slots. It notes in `seen` if nodes are still being passed over.
    async fn has_next_node(
        &mut self,
        cx: &ActivityContext<Cluster>,
        seen: &mut PoolProgress,
        blocked: &mut HeldDrains,
    ) -> Result<bool, ActivityError> {
        let mut snapshot = cx.world().snapshots().borrow().clone();
        *blocked = blocked_now(cx.world(), &snapshot.draining_since, cx.now()).await?;
        snapshot.now = cx.world().time();
        let round = self.wait.seen.round(&snapshot, &self.image)?;
        if !self.wait.may_start_beside(&round, &snapshot, blocked) {
            return Ok(false);
        }
        // Only after a round has passed over nodes, so that the pods are seldom read twice.
        if let Some(since) = &mut self.passed_since {
            if !seen.under_way.is_empty() {
                *since = snapshot.now;
            }
            let mut chooser = Chooser::new(&round, snapshot.now, *since, BTreeSet::new());
            if let Choice::Wait(reason) = chooser.next(cx.world()).await {
                self.delay = Some((cx.now().plus(BETWEEN_CHOICES), reason));
                return Ok(false);
            }
            seen.passed_over = Some(PassedOver { since: *since, last_pods: BTreeSet::new() });
        }
        Ok(true)
    }

    /// What keeps it from the goal, and whether only a change from outside can end that.
    fn objections(
        &self,
        snapshot: &Snapshot,
        blocked: &HeldDrains,
        now: Timestamp,
    ) -> (Vec<Reason>, bool) {
        // The caller fails for a pool that is gone.
        let Ok(round) = self.wait.seen.round(snapshot, &self.image) else {
            return (Vec::new(), false);
        };
        let mut objections = self.wait.objections(&round, snapshot, blocked);
        if let Some((until, reason)) = &self.delay
            && objections.is_empty()
            && now < *until
        {
            objections = [vec![reason.clone()], round.progress()].concat();
        }
        let stands_still = round.under_way.is_empty() && !rolls_by_hand(round.pool);
        (objections, stands_still)
    }
}

impl AwaitRound {
    /// The pool beside comes first, since it has fewer slots to keep busy.
    fn followed_pools(&self) -> Vec<FollowedPool> {
        let swapped = self.beside.as_ref().map(|other| Self {
            seen: other.as_ref().clone(),
            beside: Some(Box::new(self.seen.clone())),
            ..self.clone()
        });
        let follow = |wait: Self| FollowedPool {
            image: PoolImage::Release,
            passed_since: wait.seen.passed_over.as_ref().map(|it| it.since),
            delay: None,
            wait,
        };
        swapped.into_iter().chain([self.clone()]).map(follow).collect()
    }

    fn round_beside<'a>(&self, snapshot: &'a Snapshot) -> Option<Round<'a>> {
        let pool = snapshot.pool(&self.beside.as_ref()?.pool)?;
        Some(Round::toward(snapshot, pool, None))
    }

    async fn await_built(
        &self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<PoolProgress, ActivityError> {
        await_image(cx, &self.seen.pool, &self.seen.target).await?;
        let snapshot = self.seen.when(cx, &self.accepted, |_, _| Vec::new()).await?;
        let image = self.seen.read_image(cx.world(), &snapshot).await?;
        self.seen.next(&snapshot, &image)
    }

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
        let beside = self.round_beside(snapshot).map(|it| it.blocked_drains());
        let old = [round.blocked_drains(), beside.unwrap_or_default()].concat();
        for node in old.iter().filter_map(|it| it.concern.drained()) {
            blocked.entry(node.clone()).or_insert(DrainHold::Lasting);
        }
        self.tolerates(round, snapshot, blocked)
    }

    /// A drain counts until it has ended, or moves again. One in the other lane does not count.
    fn tolerates(&self, round: &Round<'_>, snapshot: &Snapshot, blocked: &HeldDrains) -> bool {
        let beside = self.round_beside(snapshot);
        let standing = blocked.iter().filter(|(node, _)| {
            snapshot.draining_since.contains_key(node.as_str())
                && !drain_moves(node, snapshot.now)
                && !beside.iter().any(|it| it.is_under_way(node.as_str()))
        });
        let holds: Vec<DrainHold> = standing.map(|(_, hold)| *hold).collect();
        round.tolerates(&holds, self.refill(snapshot))
    }

    /// Returns the first of the `pools` that reaches the goal, with its index. If the wait ends
    /// otherwise, that is the last one.
    async fn follow(
        &self,
        cx: &ActivityContext<Cluster>,
        pools: &[FollowedPool],
        blocked: &HeldDrains,
    ) -> Result<(usize, PoolProgress), ActivityError> {
        // The watch of nodes may be behind that of pools, and must not hide a late choice.
        let mut chosen: Vec<Node> = Vec::new();
        if self.goal == RoundGoal::Rest {
            chosen = cx.world().list(&Query::default()).await?;
            chosen.retain(|node| moves(node) && node.desired_config() == self.seen.target.as_str());
        }
        let mut rhel_node = None;
        let mut hold = HoldTimer::default();
        let mut first = pools.len() - 1;
        let seen = self.seen.when(cx, &self.accepted, |_, snapshot| {
            first = pools.len() - 1;
            rhel_node = stalled(snapshot, &self.seen.pool, self.stall_seconds);
            let is_behind = |node: &&Node| {
                let watched = snapshot.nodes.get(node.name());
                watched.is_some_and(|it| {
                    it.is_at_rest() && it.desired_config() != node.desired_config()
                })
            };
            if let Some(node) = chosen.iter().find(is_behind) {
                vec![Reason::waiting(SubjectKind::Node.named(node.name()), "was chosen")]
            } else if self.is_over(cx) || rhel_node.is_some() {
                Vec::new()
            } else {
                let mut objections: Vec<Reason> = Vec::new();
                let mut stands_still = self.goal == RoundGoal::Room;
                for (index, pool) in pools.iter().enumerate() {
                    let (mut own, is_still) = pool.objections(snapshot, blocked, cx.now());
                    if own.is_empty() {
                        (first, objections, stands_still) = (index, own, false);
                        break;
                    }
                    own.retain(|it| !objections.contains(it));
                    objections.extend(own);
                    stands_still &= is_still;
                }
                hold.note(stands_still, cx.now());
                if hold.is_held() { Vec::new() } else { objections }
            }
        });
        let snapshot = seen.await?;
        let FollowedPool { wait, image, .. } = &pools[first];
        let mut seen = wait.seen.next(&snapshot, image)?;
        seen.stalled = rhel_node;
        seen.is_held = hold.is_held();
        if self.goal == RoundGoal::Rest && !seen.under_way.is_empty() {
            // These call a person, and a machine that has just woken has an old view of them.
            let mut nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
            nodes.retain(moves);
            seen.under_way.retain(|name, _| nodes.iter().any(|it| it.name() == name.as_str()));
        }
        Ok((first, seen))
    }

    /// What stands against the next round, apart from the nodes of the last ones and their echoes.
    fn troubles<'a>(&self, round: &Round<'a>, snapshot: &'a Snapshot) -> Vec<Reason> {
        let next = NextStep::Pool { pool: self.seen.pool.clone(), max_unavailable: None };
        let beside = self.round_beside(snapshot);
        let lanes = || std::iter::once(round).chain(&beside);
        let is_own = |reason: &Reason| {
            let node = SubjectKind::Node.name_in(&reason.subject);
            node.is_some_and(|name| lanes().any(|it| it.is_under_way(name)))
        };
        let expects_echoes = !lanes().any(Round::has_late_reboots)
            && (self.refill(snapshot) != Refill::Closing && round.awaits_reboots()
                || beside.iter().any(Round::awaits_reboots));
        let found = findings(snapshot, &[], &next, &self.accepted).into_iter();
        let found = found.filter(|it| !(expects_echoes && it.may_echo_dead_node()));
        let reasons = found.filter_map(HealthFinding::objection);
        reasons.filter(|reason| !is_own(reason)).collect()
    }

    fn objections<'a>(
        &self,
        round: &Round<'a>,
        snapshot: &'a Snapshot,
        blocked: &HeldDrains,
    ) -> Vec<Reason> {
        let pool = round.pool;
        let target = &pool.spec.configuration.name;
        let mut troubles = Vec::new();
        if self.goal == RoundGoal::Rest {
            troubles.extend(unobserved_pause(pool));
        }
        let is_met = match self.goal {
            RoundGoal::Image => true,
            RoundGoal::Room if target != self.seen.target.as_str() => true,
            RoundGoal::Room if round.waiting == 0 && self.is_in_lane => {
                if round.under_way.is_empty() && round.lost.is_empty() {
                    troubles = self.troubles(round, snapshot);
                }
                round.under_way.is_empty() && troubles.is_empty()
            }
            RoundGoal::Room if round.waiting == 0 => true,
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
            let ignored: Vec<Reason> =
                ignored.filter_map(|it| self.ignored(it, snapshot.now)).collect();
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
mod tests;
