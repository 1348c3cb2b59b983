//! Rolls a pool round by round. It rests paused, and is open only until its controller has chosen
//! nodes. Those drain and reboot under the pause. `workflows/src/update/rounds.rs` explains why.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{Conditions as _, MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, NodeName, Patch, PoolName, Query, RenderedConfig, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::{HealthFinding, NextStep, findings};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{
    DrainHold, Reason, Refill, Round, Verdict, fails_at_rest, moves, pool_troubles,
};
use windlass_common::meaning::Meaning;
use windlass_common::rbac::{
    LIST_OS_BUILDS, LIST_OS_CONFIGS, PATCH_POOL, Permission, READ_POOL, WAIT,
};
use windlass_common::text::requests::patch_line;
use windlass_common::wait::{STALL, WaitOptions, blocked_now, drain_moves, wait_despite};
use windlass_engine::{
    ActivityContext, ActivityError, FailureKind, OutcomeCheck, RetryPolicy, Timestamp,
};

use crate::guard;
use crate::guard::urgent::rolls_by_hand;
use crate::held::HoldTimer;
use crate::image_mode::{ImageMode, await_image};
use crate::max_unavailable::{is_above, refuse_above};
use crate::pause::{pause_again, paused_line};
use crate::pool::{RENDER_LIMIT, rollout_limit};
use crate::rhel::nodes::{RhelNode, awaits_repair, stalled};
use crate::storage::{LIST_STORAGE, judge_storage};

/// How far a pool's rollout is.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolProgress {
    pub pool: PoolName,
    pub target: RenderedConfig,
    pub nodes: u32,
    /// How many nodes have not been chosen for the target.
    pub waiting: u32,
    /// The nodes that were chosen and are not back, and when each was first seen so.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub under_way: BTreeMap<NodeName, Timestamp>,
    /// The nodes that were chosen, and have been down for two hours. They are not under way.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<NodeName>,
    /// How long the nodes took that have come back since the last look.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub took_seconds: Vec<u64>,
    /// The RHEL node at which a wait has ended early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stalled: Option<RhelNode>,
    /// Whether a round has found the pool like this, and so has not opened it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_round_skipped: bool,
    /// Whether the wait has ended because the rollout can't go on, with no node under way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_held: bool,
}

/// From a node's `Ready` to the end of its update.
const UNCORDON: Duration = minutes(1);

impl PoolProgress {
    fn unseen(pool: &PoolName) -> Self {
        Self {
            pool: pool.clone(),
            target: RenderedConfig::new(String::new()),
            nodes: 1,
            waiting: 1,
            under_way: BTreeMap::new(),
            lost: Vec::new(),
            took_seconds: Vec::new(),
            stalled: None,
            is_round_skipped: false,
            is_held: false,
        }
    }

    fn next(&self, snapshot: &Snapshot) -> Result<Self, ActivityError> {
        let round = round_of(snapshot, &self.pool).ok_or_else(|| {
            ActivityError::transient("not-found", format!("pool {} is gone", self.pool))
        })?;
        let names = round.under_way.iter().map(|it| NodeName::new(it.name()));
        let since = |name: &NodeName| self.under_way.get(name).copied().unwrap_or(snapshot.now);
        let under_way: BTreeMap<_, _> = names.map(|it| (it.clone(), since(&it))).collect();
        let back = (self.under_way.iter()).filter(|(name, _)| !under_way.contains_key(name));
        // By the node's own time, since the worker may have been away.
        let took = back.filter_map(|(name, since)| {
            let ready = snapshot.nodes.get(name.as_str())?.holds("Ready")?.since()?;
            let back = ready.plus(UNCORDON).min(snapshot.now);
            (ready > *since).then(|| back.since(*since).as_secs())
        });
        Ok(Self {
            pool: self.pool.clone(),
            target: RenderedConfig::new(&round.pool.spec.configuration.name),
            nodes: u32::try_from(round.nodes.count()).unwrap_or(u32::MAX),
            waiting: u32::try_from(round.waiting).unwrap_or(u32::MAX),
            lost: round
                .lost
                .iter()
                .map(|it| NodeName::new(it.name()))
                .collect(),
            took_seconds: took.collect(),
            stalled: None,
            is_round_skipped: false,
            is_held: false,
            under_way,
        })
    }

    fn is_overtaken_by(&self, now: &Self) -> bool {
        now.target != self.target || now.waiting < self.waiting
    }

    /// The same once more, with no node under way.
    fn at_rest(&self) -> Self {
        Self {
            under_way: BTreeMap::new(),
            took_seconds: Vec::new(),
            ..self.clone()
        }
    }

    /// Waits until `judge` has no objection, and looks again.
    async fn when(
        &self,
        cx: &ActivityContext<Cluster>,
        judge: impl FnMut(&MachineConfigPool, &Snapshot) -> Result<Vec<Reason>, Verdict> + Send,
    ) -> Result<Self, ActivityError> {
        self.when_despite(cx, &AcceptedFindings::new(), judge).await
    }

    async fn when_despite(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        mut judge: impl FnMut(&MachineConfigPool, &Snapshot) -> Result<Vec<Reason>, Verdict> + Send,
    ) -> Result<Self, ActivityError> {
        let seen = wait_despite(cx, WaitOptions::default(), accepted, |snapshot| {
            let Some(pool) = snapshot.pool(&self.pool) else {
                return Verdict::Failed {
                    code: "not-found",
                    message: format!(
                        "pool {} does not exist; create it again, or end this run and start another",
                        self.pool
                    ),
                };
            };
            judge(pool, snapshot)
                .map_or_else(|end| end, |it| Verdict::from_reasons(it, String::new))
        });
        self.next(&seen.await?.snapshot)
    }

    /// A pass of the controller that began before the pause may still choose nodes. It is over once
    /// the status shows the pause's generation.
    async fn when_closed(&self, cx: &ActivityContext<Cluster>) -> Result<Self, ActivityError> {
        self.when(cx, |pool, _| {
            let subject = || SubjectKind::Pool.named(&self.pool);
            if pool.spec.paused || rolls_by_hand(pool) {
                Ok(Vec::from_iter(
                    (!pool.is_observed()).then(|| Reason::waiting(subject(), NOT_OBSERVED)),
                ))
            } else {
                Err(Verdict::Failed {
                    code: STILL_OPEN,
                    message: format!("{} is not paused", subject()),
                })
            }
        })
        .await
    }
}

const STILL_OPEN: &str = "pool-open";

const NOT_OBSERVED: &str = "has not been observed by its controller since it was paused";

fn round_of<'a>(snapshot: &'a Snapshot, pool: &PoolName) -> Option<Round<'a>> {
    Some(Round::of(snapshot, snapshot.pool(pool)?))
}

/// Reads what a paused pool has to roll out, once that is rendered.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindRollout {
    pub pool: PoolName,
    /// The pool's target from before the update.
    pub was: RenderedConfig,
}

impl ClusterActivity for FindRollout {
    card!("find-rollout", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.rounds_of(|step| step.pool.clone());
    type Output = PoolProgress;

    fn summary(&self) -> String {
        format!("find out what pool {} has to roll out", self.pool)
    }

    fn assumed(&self) -> Option<PoolProgress> {
        Some(PoolProgress::unseen(&self.pool))
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        waits(rollout_limit(1))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolProgress, ActivityError> {
        let began = cx.now();
        let unseen = PoolProgress::unseen(&self.pool);
        let rendered = unseen.when(&cx, |pool, _| {
            let is_due = pool.spec.configuration.name == self.was.as_str()
                && cx.now().since(began) < RENDER_LIMIT;
            let what = format!("still targets {}", self.was);
            let reason = || Reason::waiting(SubjectKind::Pool.named(&self.pool), what);
            Ok(Vec::from_iter(is_due.then(reason)))
        });
        rendered.await
    }
}

/// Unpauses a pool until its controller has chosen nodes, and pauses it again. Does nothing if the
/// pool has another target, rolls by hand or waits for its image, if a pool or a node is degraded, or
/// if nodes were chosen since this look at it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OpenRound {
    #[serde(flatten)]
    pub seen: PoolProgress,
    /// Whether the run has the [guard]. The round then has a ticket, and ends with that even if
    /// another client keeps the pool open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_guarded: bool,
    /// The approved value. It fails, and opens nothing, if the pool's allows more nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<String>,
}

/// The longest time that a pool is open. Its controller waits five seconds, and then taints the
/// nodes, five in a second, before it chooses any.
pub fn open_limit(nodes: u32) -> Duration {
    Duration::from_secs(30 + u64::from(nodes))
}

/// The error code of a round for which the controller chose no node. The pool is paused again.
pub const NONE_CHOSEN: &str = "none-chosen";

/// The decision to open a pool was checked just now, so a slow cluster is not waited for.
const FIRST_LOOK: Duration = Duration::from_secs(30);

impl ClusterActivity for OpenRound {
    card!("open-round", Irreversible, OwnLine, OpensRound);
    const RELEASED_SUMMARY: Option<fn(&Self) -> String> = Some(|step| {
        let pool = &step.seen.pool;
        format!("open pool {pool} for a round: its next nodes drain and reboot")
    });
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.rounds_of(|step| step.seen.pool.clone());
    type Output = PoolProgress;

    fn summary(&self) -> String {
        let pool = &self.seen.pool;
        format!("open pool {pool} for a round: its next nodes update, and reboot if needed")
    }

    fn requests(&self) -> Vec<String> {
        let pool = &self.seen.pool;
        let open = patch_line::<MachineConfigPool>(None, pool.as_str(), &self.unpause());
        let close = paused_line(pool, true);
        if !self.is_guarded {
            return vec![open, close];
        }
        let [issue, withdraw] = guard::ticket_lines();
        vec![issue, open, close, withdraw]
    }

    fn assumed(&self) -> Option<PoolProgress> {
        Some(self.seen.at_rest())
    }

    fn permissions() -> Vec<Permission> {
        [
            WAIT,
            &[READ_POOL, PATCH_POOL, LIST_OS_BUILDS, LIST_OS_CONFIGS],
        ]
        .concat()
    }

    /// The controller may have to restart before it observes the pause.
    fn limits(&self) -> ActivityOptions {
        ActivityOptions {
            timeout: open_limit(self.seen.nodes) + minutes(15),
            retry: RetryPolicy {
                initial: Duration::from_secs(10),
                factor: 2.0,
                longest: minutes(2),
                attempts: 6,
            },
            heartbeat: None,
        }
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolProgress, ActivityError> {
        let cluster = cx.world();
        let pool = &self.seen.pool;
        let at_least = STALL.mul_f64(cluster.clock_speed());
        let look = async {
            let images = ImageMode::read_with_builds(cluster).await?;
            let seen = self.seen.when(&cx, |_, _| Ok(Vec::new())).await?;
            Ok::<_, ActivityError>((seen, images.is_building(pool)))
        };
        let (before, is_building) = tokio::select! {
            biased;
            found = look => found?,
            () = cx.sleep(FIRST_LOOK.max(at_least)) => {
                return Err(ActivityError::transient("api-lost", "the API server does not answer"));
            }
        };
        let must_wait = must_stay_closed(&cluster.snapshots().borrow(), pool);
        if must_wait || is_building || self.seen.is_overtaken_by(&before) {
            return Ok(PoolProgress {
                is_round_skipped: true,
                ..before
            });
        }
        self.refuse_too_many(cluster).await?;
        let limit = open_limit(before.nodes).max(at_least);
        match self.open(cluster, limit).await {
            Ok(()) => await_choice(&cx, &before, limit).await,
            Err(error) if error.kind == FailureKind::Unknown => {}
            Err(refused) => return Err(refused),
        }
        let closed = self.close(&cx);
        // Whatever fails now, nodes may have been chosen.
        let after = closed.await.map_err(as_unknown)?;
        if before.is_overtaken_by(&after) {
            return Ok(after);
        }
        let message = format!(
            "pool {pool} was open for up to {} s, and its controller chose no node; see why with: \
             oc -n openshift-machine-config-operator logs deployment/machine-config-controller",
            limit.as_secs()
        );
        Err(ActivityError::permanent(NONE_CHOSEN, message))
    }

    /// The worker has paused the pool again before it asks.
    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<PoolProgress>, ActivityError> {
        if self.is_guarded {
            let left = guard::tickets_hold_for(cx.world()).await?;
            cx.sleep(left).await;
        }
        let closed = self.seen.when_closed(&cx).await;
        let output = self.or_held_by_guard(&cx, closed).await.map_err(|error| {
            if error.code == STILL_OPEN {
                return ActivityError::transient(STILL_OPEN, error.message);
            }
            error
        })?;
        let evidence = format!(
            "pool {} is paused; {} nodes wait for {}, and {} waited before",
            output.pool, output.waiting, output.target, self.seen.waiting
        );
        Ok(if self.seen.is_overtaken_by(&output) {
            OutcomeCheck::Happened { output, evidence }
        } else {
            OutcomeCheck::DidNotHappen(evidence)
        })
    }
}

impl OpenRound {
    /// The server refuses it if the target is no longer the approved one.
    fn unpause(&self) -> Patch {
        Patch::Json(json!([
            {"op": "test", "path": "/spec/configuration/name", "value": self.seen.target},
            {"op": "add", "path": "/spec/paused", "value": false},
        ]))
    }

    /// Only a refusal costs a request, since a watch keeps no field managers.
    async fn refuse_too_many(&self, cluster: &Cluster) -> Result<(), ActivityError> {
        let name = &self.seen.pool;
        let approved = self.max_unavailable.as_deref();
        let is_larger = |pool: &MachineConfigPool| approved.is_some_and(|it| is_above(pool, it));
        let is_suspect = (cluster.snapshots().borrow().pool(name)).is_some_and(is_larger);
        if !is_suspect {
            return Ok(());
        }
        refuse_above(&cluster.must_get(None, name.as_str()).await?, approved)
    }

    async fn open(&self, cluster: &Cluster, limit: Duration) -> Result<(), ActivityError> {
        if self.is_guarded {
            guard::issue_ticket(cluster, &self.seen.target, limit).await?;
        }
        let unpause = self.unpause();
        let opened = cluster.patch::<MachineConfigPool>(None, self.seen.pool.as_str(), &unpause);
        match opened.await.map_err(windlass_cluster::retry_on_conflict) {
            Ok(_) => Ok(()),
            // The ticket is out, and another client may have opened the pool.
            Err(refused) if self.is_guarded && refused.kind != FailureKind::Unknown => {
                guard::withdraw_tickets(cluster).await.map_err(as_unknown)?;
                Err(refused)
            }
            Err(error) => Err(error),
        }
    }

    /// The ticket stays until the controller's pass is over, so that it can fill every slot.
    async fn close(&self, cx: &ActivityContext<Cluster>) -> Result<PoolProgress, ActivityError> {
        pause_again(cx.world(), &self.seen.pool).await?;
        let closed = self.seen.when_closed(cx).await;
        if !self.is_guarded {
            return closed;
        }
        guard::withdraw_tickets(cx.world()).await?;
        self.or_held_by_guard(cx, closed).await
    }

    /// A pool that is open again is closed all the same, if the guard holds it and has no ticket.
    async fn or_held_by_guard(
        &self,
        cx: &ActivityContext<Cluster>,
        closed: Result<PoolProgress, ActivityError>,
    ) -> Result<PoolProgress, ActivityError> {
        let is_open = closed.as_ref().is_err_and(|error| error.code == STILL_OPEN);
        if self.is_guarded && is_open && guard::holds(cx.world(), &self.seen.pool).await? {
            return self.seen.when(cx, |_, _| Ok(Vec::new())).await;
        }
        closed
    }
}

/// The health check may be some minutes old. The wait that follows a skipped round reports why.
fn must_stay_closed(snapshot: &Snapshot, pool: &PoolName) -> bool {
    snapshot.pool(pool).is_some_and(rolls_by_hand)
        || snapshot
            .pools
            .values()
            .any(|it| !pool_troubles(it).is_empty())
        || snapshot.restless_nodes().any(fails_at_rest)
}

fn as_unknown(error: ActivityError) -> ActivityError {
    ActivityError {
        kind: FailureKind::Unknown,
        ..error
    }
}

/// Returns at the first chosen node, at a new target, or at the limit.
async fn await_choice(cx: &ActivityContext<Cluster>, before: &PoolProgress, limit: Duration) {
    let has_moved = |snapshot: &Snapshot| {
        round_of(snapshot, &before.pool).is_some_and(|round| {
            round.waiting < before.waiting as usize
                || round.pool.spec.configuration.name != before.target.as_str()
        })
    };
    let mut snapshots = cx.world().snapshots();
    tokio::select! {
        biased;
        // If the watches have ended, the limit remains.
        true = async { snapshots.wait_for(has_moved).await.is_ok() } => {}
        () = cx.sleep(limit) => {}
    }
}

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
    /// Whether the run has the [guard], and so may open the pool more often.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_guarded: bool,
}

/// The drains that stood still when they were last inspected.
type HeldDrains = BTreeMap<NodeName, DrainHold>;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RoundGoal {
    /// Enough slots are free and the cluster is healthy, or there is nothing to open for.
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
        let mut blocked = HeldDrains::new();
        loop {
            let seen = self.follow(&cx, &blocked).await?;
            let opens_next = self.goal == RoundGoal::Room
                && seen.waiting > 0
                && seen.target == self.seen.target
                && seen.stalled.is_none()
                && !seen.is_held
                && !self.is_over(&cx);
            if !opens_next {
                return Ok(seen);
            }
            if ImageMode::read_with_builds(cx.world())
                .await?
                .is_building(&seen.pool)
            {
                await_image(&cx, &seen.pool, self.until).await?;
                continue;
            }
            let draining = cx.world().snapshots().borrow().draining_since.clone();
            blocked = blocked_now(cx.world(), &draining, cx.now()).await?;
            if self.may_open_beside(&cx, &mut blocked) {
                crate::workloads::await_first_look(&cx).await;
                let is_held = !judge_storage(cx.world(), &self.accepted).await?.is_met();
                return Ok(PoolProgress { is_held, ..seen });
            }
        }
    }
}

impl AwaitRound {
    fn is_over(&self, cx: &ActivityContext<Cluster>) -> bool {
        self.until.is_some_and(|until| cx.now() >= until)
    }

    fn refill(&self, snapshot: &Snapshot) -> Refill {
        Refill::at(snapshot.now, self.until, self.is_guarded)
    }

    /// Adds the drains that are old for no known reason, and judges them all.
    fn may_open_beside(&self, cx: &ActivityContext<Cluster>, blocked: &mut HeldDrains) -> bool {
        let mut snapshot = cx.world().snapshots().borrow().clone();
        snapshot.now = cx.world().time();
        let Some(round) = round_of(&snapshot, &self.seen.pool) else {
            return false;
        };
        let old = round.blocked_drains();
        for node in old.iter().filter_map(|it| it.concern.drained()) {
            blocked.entry(node.clone()).or_insert(DrainHold::Lasting);
        }
        self.tolerates(&round, &snapshot, blocked)
    }

    /// A drain counts until it has ended, or moves again.
    fn tolerates(&self, round: &Round<'_>, snapshot: &Snapshot, blocked: &HeldDrains) -> bool {
        let standing = blocked.iter().filter(|(node, _)| {
            snapshot.draining_since.contains_key(node.as_str()) && !drain_moves(node, snapshot.now)
        });
        let holds: Vec<DrainHold> = standing.map(|(_, hold)| *hold).collect();
        round.tolerates(&holds, self.refill(snapshot))
    }

    async fn follow(
        &self,
        cx: &ActivityContext<Cluster>,
        blocked: &HeldDrains,
    ) -> Result<PoolProgress, ActivityError> {
        // The watch of nodes may be behind that of pools, and must not hide a late choice.
        let mut chosen: Vec<Node> = Vec::new();
        if self.goal == RoundGoal::Rest {
            chosen = cx.world().list(&Query::default()).await?;
            chosen.retain(|node| moves(node) && node.desired_config() == self.seen.target.as_str());
        }
        let mut rhel_node = None;
        let mut hold = HoldTimer::default();
        let seen = self
            .seen
            .when_despite(cx, &self.accepted, |pool, snapshot| {
                rhel_node = stalled(snapshot, &self.seen.pool, self.stall_seconds);
                let is_behind = |node: &&Node| {
                    let watched = snapshot.nodes.get(node.name());
                    watched.is_some_and(|it| {
                        it.is_at_rest() && it.desired_config() != node.desired_config()
                    })
                };
                Ok(if let Some(node) = chosen.iter().find(is_behind) {
                    vec![Reason::waiting(
                        SubjectKind::Node.named(node.name()),
                        "was chosen",
                    )]
                } else if self.is_over(cx) || rhel_node.is_some() {
                    Vec::new()
                } else {
                    let round = Round::of(snapshot, pool);
                    let objections = self.objections(&round, snapshot, blocked);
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
                })
            });
        let mut seen = seen.await?;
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
        // A pass of the controller that began before the pause may still choose nodes.
        if self.goal == RoundGoal::Rest && pool.spec.paused && !pool.is_observed() {
            let subject = SubjectKind::Pool.named(&self.seen.pool);
            troubles.push(Reason::waiting(subject, NOT_OBSERVED));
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
            troubles.extend(round.progress());
        }
        troubles
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, condition, healthy, node, operator, pool};
    use windlass_cluster::testing::{FakeApiServer, attempt};
    use windlass_cluster::views::Status;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_round_opens_while_a_pool_or_a_node_is_degraded() {
        let mut degraded = healthy();
        pool(&mut degraded, "worker", |it| {
            it.status.conditions = vec![condition("NodeDegraded", Status::True, "")];
        });
        node(&mut degraded, "worker-0", |it| {
            windlass_common::testing::annotate(it, &[("state", "Degraded")]);
        });
        for has_pool_noticed in [true, false] {
            let server = FakeApiServer::healthy();
            if has_pool_noticed {
                server.put(degraded.pools["worker"].as_ref());
            } else {
                server.put(degraded.nodes["worker-0"].as_ref());
            }
            let open = OpenRound {
                seen: PoolProgress::unseen(&"worker".into())
                    .next(&healthy())
                    .unwrap(),
                is_guarded: false,
                max_unavailable: None,
            };
            let (cx, _) = attempt(&server.cluster().await);
            assert!(open.run(cx).await.unwrap().is_round_skipped);
            assert_eq!(server.writes(), [""; 0]);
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
            let round = round_of(&snapshot, &wait.seen.pool).unwrap();
            let found = wait.troubles(&round, &snapshot);
            let is_named = found
                .iter()
                .any(|it| it.subject == "operator machine-config");
            assert_eq!(is_named, holds, "{minutes_down} {minutes_left}: {found:?}");
        }
    }
}
