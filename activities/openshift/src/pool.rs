//! Pauses machine config pools, unpauses them one by one, and waits for their rollouts.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Condition, Conditions as _, MachineConfigPool, View as _};
use windlass_cluster::{Cluster, Patch, PoolName, Query, RenderedConfig, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Round, Verdict, pool_rolled_out, rolled_out_config};
pub use windlass_common::drain::PoolPause;
use windlass_common::meaning::Meaning;
use windlass_common::rbac::{LIST_POOLS, PATCH_POOL, Permission, READ_POOL, WAIT};
use windlass_common::text::requests::ASSUMED;
use windlass_common::undone;
use windlass_common::wait::{WaitOptions, wait_despite};
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck, Timestamp, Undone, Upkeep};

use crate::estimate::Estimates;
use crate::guard::urgent::{has_rolled_by_hand, rolls_by_hand};
use crate::guard::{grants, marks};
use crate::held::HoldTimer;
use crate::max_unavailable;
use crate::pause::{pause, paused_line, unpause_patch};
use crate::premises::pool_open;
use crate::rendering::{LIST_SETTINGS, refuse_skipped};
pub use crate::rendering::{RENDER_LIMIT, target};
use crate::rhel::nodes::{RhelNode, stalled};

/// Lists the machine config pools.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListPools {}

/// The observed state of a machine config pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolState {
    pub name: PoolName,
    pub paused: bool,
    /// The configuration that its nodes should have.
    pub target: RenderedConfig,
    /// The configuration that all of its nodes have.
    pub rolled_out: RenderedConfig,
    /// The node count.
    pub nodes: u32,
    /// As written in the pool: `1`, `10%`.
    pub max_unavailable: String,
    /// Whether the control plane's update includes it, so that it must not be paused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
    /// Who paused it, if it is paused and the server knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause: Option<PoolPause>,
    /// Whether a run has changed `max_unavailable` and not put it back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_resized: bool,
    /// If it was paused in mid-rollout: how many of its nodes have the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updated: Option<NonZeroU32>,
}

impl PoolState {
    /// A placeholder with only name and pause state, for assumed results.
    pub fn unseen(name: &PoolName, paused: bool) -> Self {
        let unknown = RenderedConfig::new(String::new());
        Self {
            name: name.clone(),
            paused,
            target: unknown.clone(),
            rolled_out: unknown,
            nodes: 0,
            max_unavailable: String::new(),
            required: false,
            pause: None,
            is_resized: false,
            updated: None,
        }
    }

    /// Whether the pause is holding back a pending update.
    pub fn waits_for_update(&self) -> bool {
        self.paused && self.target != self.rolled_out
    }

    /// Whether a run has paused it, also one that this journal does not know.
    pub fn is_paused_by_us(&self) -> bool {
        self.pause.as_ref().is_some_and(PoolPause::is_ours)
    }

    pub fn of(pool: &MachineConfigPool) -> Self {
        Self {
            name: PoolName::new(pool.name()),
            paused: pool.spec.paused,
            target: RenderedConfig::new(&pool.spec.configuration.name),
            rolled_out: RenderedConfig::new(rolled_out_config(pool)),
            nodes: u32::try_from(pool.status.machine_count).unwrap_or_default(),
            max_unavailable: max_unavailable::of(pool),
            required: pool.is_required_for_upgrade(),
            pause: PoolPause::of(pool),
            is_resized: pool.annotation(max_unavailable::CHANGED).is_some(),
            updated: updated_before_pause(pool),
        }
    }

    /// How many nodes its rollout reboots.
    pub fn nodes_to_update(&self) -> u32 {
        self.nodes.saturating_sub(self.updated.map_or(0, NonZeroU32::get))
    }

    /// A hop gives it a target that no node has.
    pub fn expect_new_target(&mut self) {
        self.updated = None;
    }
}

/// How long pools take that roll at the same time, which is the time of the slowest.
pub fn side_by_side(estimates: &Estimates, pools: &[PoolState]) -> Spread {
    let each = pools.iter().map(|it| estimates.pool(it.nodes, &it.max_unavailable));
    each.max_by_key(|it| it.p90_seconds).unwrap_or(Spread::ZERO)
}

fn updated_before_pause(pool: &MachineConfigPool) -> Option<NonZeroU32> {
    let updated = pool.status.updated_machine_count;
    if !pool.spec.paused || !pool.is_observed() || updated >= pool.status.machine_count {
        return None;
    }
    NonZeroU32::new(u32::try_from(updated).ok()?)
}

impl ClusterActivity for ListPools {
    card!("list-pools", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Vec<PoolState>;

    fn summary(&self) -> String {
        "list the machine config pools".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_POOLS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<PoolState>, ActivityError> {
        let mut pools: Vec<MachineConfigPool> = cx.world().list(&Query::default()).await?;
        pools.sort_by(|a, b| a.name().cmp(b.name()));
        Ok(pools.iter().map(PoolState::of).collect())
    }
}

/// Lists them again, for those that were created or have got nodes since. A plan expects none.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindPools {}

impl ClusterActivity for FindPools {
    card!("find-pools", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<PoolState>;

    fn summary(&self) -> String {
        "list the machine config pools again".to_owned()
    }

    fn assumed(&self) -> Option<Vec<PoolState>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        ListPools::permissions()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<PoolState>, ActivityError> {
        ListPools {}.run(cx).await
    }
}

/// Holds a pool's nodes on their config while the control plane updates.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PausePool {
    pub pool: PoolName,
    /// Also allows pools included in the control-plane update. Never set for updates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub even_required: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolPaused {
    /// The pool's state at that time.
    pub pool: PoolState,
    pub already: bool,
}

/// Journals have only this text to tell the run's own unpause from another actor's.
const INTERRUPTED: &str = "was left open by a round that was interrupted";

/// Whether the report of an undone pause is about the run's own round.
pub fn is_own_unpause(undone: &Undone) -> bool {
    undone.what.contains(INTERRUPTED)
}

impl ClusterActivity for PausePool {
    card!("pause-pool", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const UPKEEP: Upkeep = Upkeep::Always;
    type Output = PoolPaused;

    fn summary(&self) -> String {
        format!("pause pool {}", self.pool)
    }

    fn requests(&self) -> Vec<String> {
        vec![paused_line(&self.pool, true)]
    }

    fn assumed(&self) -> Option<PoolPaused> {
        Some(PoolPaused { pool: PoolState::unseen(&self.pool, true), already: false })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_POOL, PATCH_POOL]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolPaused, ActivityError> {
        let pool: MachineConfigPool = cx.world().must_get(None, self.pool.as_str()).await?;
        if pool.is_required_for_upgrade() && !self.even_required {
            let message = format!(
                "pool {} must not be paused: the control plane's update would never finish; \
                 start the run again, which then leaves it unpaused",
                self.pool
            );
            return Err(ActivityError::permanent("not-pausable", message));
        }
        if !self.is_due(&pool) {
            return Ok(PoolPaused { pool: PoolState::of(&pool), already: true });
        }
        let paused = pause(&cx, &pool).await?;
        Ok(PoolPaused { pool: PoolState::of(&paused), already: false })
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let pool: Option<MachineConfigPool> = cx.world().get(None, self.pool.as_str()).await?;
        Ok(pool.filter(|pool| self.is_due(pool)).map(|pool| {
            let field = "/f:spec/f:paused";
            let how = if undone::is_ours(&pool.metadata, field) {
                INTERRUPTED.to_owned()
            } else if has_rolled_by_hand(&pool) {
                "was still unpaused after its urgent rollout".to_owned()
            } else {
                format!("was unpaused by {}", undone::by(&pool.metadata, field))
            };
            format!("pool {} {how}", self.pool)
        }))
    }

    /// The annotation spares a run without the guard a request that its role may not allow.
    async fn is_covered(&self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let pool: Option<MachineConfigPool> = cx.world().get(None, self.pool.as_str()).await?;
        if pool.as_ref().is_some_and(has_rolled_by_hand) {
            return Ok(true);
        }
        let is_marked = pool.is_some_and(|pool| pool.annotation(marks::HELD).is_some());
        Ok(is_marked && marks::holds(cx.world(), &self.pool).await?)
    }

    async fn may_back_off(&self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let pool: MachineConfigPool = cx.world().must_get(None, self.pool.as_str()).await?;
        marks::refuses(cx.world(), &pool).await
    }

    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        let is_unpaused = |snapshot: &Snapshot| {
            let pool = snapshot.pool(&self.pool);
            pool.is_some_and(|pool| self.is_due(pool))
        };
        undone::await_sign(&cx, undone::AT_ONCE, &is_unpaused).await;
    }
}

impl PausePool {
    /// Only an update gives way to an administrator's rollout.
    fn is_due(&self, pool: &MachineConfigPool) -> bool {
        !pool.spec.paused && (self.even_required || !rolls_by_hand(pool))
    }
}

/// Unpauses a pool, so its nodes start to drain and reboot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReleasePool {
    pub pool: PoolName,
    /// The configuration that its nodes had when it was paused.
    pub was: RenderedConfig,
    /// Whether the run has the [guard](crate::guard), which then releases the pool.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_guarded: bool,
    /// The approved value. It fails, and opens nothing, if the pool's allows more nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolReleased {
    /// The pool's state at that time.
    pub pool: PoolState,
    /// Whether someone else had unpaused it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub already: bool,
}

impl ClusterActivity for ReleasePool {
    card!("release-pool", Irreversible, OwnLine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = PoolReleased;

    fn summary(&self) -> String {
        format!("unpause pool {}: its nodes drain and reboot", self.pool)
    }

    fn requests(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.is_guarded.then(|| grants::release_line(&self.pool)));
        lines.push(paused_line(&self.pool, false));
        lines
    }

    fn assumed(&self) -> Option<PoolReleased> {
        Some(PoolReleased { already: false, pool: PoolState::unseen(&self.pool, false) })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_POOL, PATCH_POOL]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolReleased, ActivityError> {
        let pool: MachineConfigPool = cx.world().must_get(None, self.pool.as_str()).await?;
        if pool.spec.paused || self.is_guarded {
            max_unavailable::refuse_above(&pool, self.max_unavailable.as_deref())?;
        }
        if self.is_guarded {
            marks::release(cx.world(), &pool).await?;
        }
        let already = !pool.spec.paused && !self.is_guarded;
        let released = if pool.spec.paused {
            let patch = Patch::Merge(unpause_patch(&pool));
            cx.world().patch(None, self.pool.as_str(), &patch).await?
        } else {
            pool
        };
        Ok(PoolReleased { already, pool: PoolState::of(&released) })
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<PoolReleased>, ActivityError> {
        let pool: Option<MachineConfigPool> = cx.world().get(None, self.pool.as_str()).await?;
        let is_held = self.is_guarded && marks::holds(cx.world(), &self.pool).await?;
        Ok(match pool {
            None => OutcomeCheck::CannotTell(format!("pool {} no longer exists", self.pool)),
            Some(_) if is_held => {
                OutcomeCheck::DidNotHappen(format!("the guard still holds pool {}", self.pool))
            }
            Some(pool) if pool.spec.paused => {
                OutcomeCheck::DidNotHappen(format!("pool {} is paused", self.pool))
            }
            Some(pool) => OutcomeCheck::Happened {
                output: PoolReleased {
                    already: !self.is_guarded
                        && undone::is_foreign(&pool.metadata, "/f:spec/f:paused"),
                    pool: PoolState::of(&pool),
                },
                evidence: format!(
                    "pool {} is not paused and is moving from {} to {}",
                    self.pool,
                    self.was,
                    target(&pool)
                ),
            },
        })
    }
}

/// Waits until all of a pool's nodes have its target config and are back up. Follows target
/// changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitPool {
    pub pool: PoolName,
    /// The configuration from before the rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub was: Option<RenderedConfig>,
    /// The wait also ends at a RHEL node that has been down this long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall_seconds: Option<u64>,
    /// For a run that can close the pool. The wait then ends if nodes that are not under way hold
    /// the rollout up, and leaves updated ones that are down to the run's next check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_when_held: bool,
    #[serde(default, skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
}

impl AwaitPool {
    /// Waits for every node.
    pub fn new(pool: PoolName, was: Option<RenderedConfig>) -> Self {
        Self {
            pool,
            was,
            stall_seconds: None,
            ends_when_held: false,
            accepted: AcceptedFindings::new(),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolRolledOut {
    /// The pool's state at that time.
    pub pool: PoolState,
    /// Every awaited target, in order. More than one means a config changed mid-rollout.
    pub targets: Vec<RenderedConfig>,
    /// When the pool reported itself updated, by the cluster's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Timestamp>,
    pub evidence: String,
    /// The RHEL node at which a wait has ended early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stalled: Option<RhelNode>,
    /// Whether the wait has ended because the rollout can't go on, with no node under way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_held: bool,
}

impl PoolRolledOut {
    /// False if the wait has ended early.
    pub fn is_done(&self) -> bool {
        self.stalled.is_none() && !self.is_held
    }
}

impl ClusterActivity for AwaitPool {
    card!("await-pool", Observe, KeyRead, OwnLine, Unstoppable, RebootsControlPlane);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.relies_on(|step| vec![pool_open(&step.pool)]);
    type Output = PoolRolledOut;

    fn summary(&self) -> String {
        format!("wait until every node of pool {} is updated and back", self.pool)
    }

    fn assumed(&self) -> Option<PoolRolledOut> {
        Some(PoolRolledOut {
            pool: PoolState::unseen(&self.pool, false),
            targets: Vec::new(),
            completed_at: None,
            evidence: ASSUMED.to_owned(),
            stalled: None,
            is_held: false,
        })
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &LIST_SETTINGS].concat()
    }

    fn duration(&self, plan: &PlanState) -> Spread {
        plan.pools
            .iter()
            .find(|(name, _)| *name == self.pool)
            .map_or(plan.node, |(_, rollout)| *rollout)
    }

    /// Callers that know the number of nodes set the timeout.
    fn limits(&self) -> ActivityOptions {
        waits(rollout_limit(1))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolRolledOut, ActivityError> {
        let accepted = self.accepted.clone();
        let mut rollout = RolloutTracker {
            hold: HoldTimer::default(),
            input: self,
            began: cx.now(),
            targets: Vec::new(),
        };
        let seen = wait_despite(&cx, WaitOptions::default(), &accepted, |snapshot| {
            rollout.judge(snapshot, cx.now())
        })
        .await?;
        let Some(pool) = seen.snapshot.pool(&rollout.input.pool) else {
            return Err(ActivityError::transient(
                "not-found",
                format!("pool {} no longer exists", rollout.input.pool),
            ));
        };
        if rollout.input.was.is_some() && rollout.targets.is_empty() {
            refuse_skipped(cx.world(), seen.snapshot.version(), pool).await?;
        }
        Ok(PoolRolledOut {
            pool: PoolState::of(pool),
            targets: rollout.targets,
            is_held: rollout.hold.is_held(),
            completed_at: pool.holds("Updated").and_then(Condition::since),
            evidence: seen.evidence,
            stalled: stalled(&seen.snapshot, &rollout.input.pool, rollout.input.stall_seconds),
        })
    }
}

/// The timeout of a wait for the rollout of this many nodes. A node takes 5 minutes in a cloud and
/// 18 on bare metal; the hour is for rendering, and for the last node to return.
pub fn rollout_limit(nodes: u32) -> Duration {
    minutes(45) * nodes.max(1) + minutes(60)
}

/// A rollout in progress and its targets so far.
struct RolloutTracker {
    input: AwaitPool,
    began: Timestamp,
    hold: HoldTimer,
    targets: Vec<RenderedConfig>,
}

impl RolloutTracker {
    fn judge(&mut self, snapshot: &Snapshot, now: Timestamp) -> Verdict {
        let nothing_to_do = now.since(self.began) >= RENDER_LIMIT;
        let was = self.input.was.as_ref().filter(|_| !nothing_to_do);
        if let Some(pool) = snapshot.pool(&self.input.pool) {
            let target = RenderedConfig::new(target(pool));
            if self.input.was.as_ref() != Some(&target) && self.targets.last() != Some(&target) {
                self.targets.push(target);
            }
        }
        if let Some(node) = stalled(snapshot, &self.input.pool, self.input.stall_seconds) {
            let evidence = format!("node {} runs RHEL, and is down until its playbook", node.name);
            return Verdict::Met { evidence };
        }
        let mut verdict = pool_rolled_out(snapshot, &self.input.pool, was);
        if self.input.ends_when_held
            && matches!(verdict, Verdict::NotYet { .. })
            && let Some(pool) = snapshot.pool(&self.input.pool)
            && was.is_none_or(|was| was.as_str() != target(pool))
        {
            let round = Round::of(snapshot, pool);
            let stands_still = round.is_idle() && round.waiting > 0 || round.ends_at_lost_nodes();
            self.hold.note(stands_still, now);
            if self.hold.is_held() || round.is_done() && round.has_nodes_out_of_service() {
                let evidence = verdict.to_string();
                return Verdict::Met { evidence };
            }
        }
        if let (Verdict::NotYet { reasons }, [.., before, last]) =
            (&mut verdict, self.targets.as_slice())
        {
            let what = format!(
                "got another configuration during the rollout, {last} after {before}; waiting for \
                 that one"
            );
            reasons.push(windlass_common::condition::Reason::waiting(
                SubjectKind::Pool.named(&self.input.pool),
                what,
            ));
        }
        verdict
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, healthy, pool};

    use super::*;

    #[test]
    fn changed_target_is_followed_and_reported() {
        let mut snapshot = healthy();
        let input = AwaitPool::new("worker".into(), Some("rendered-worker-r0".into()));
        let mut rollout =
            RolloutTracker { hold: HoldTimer::default(), input, began: at(0), targets: Vec::new() };
        let mut check = |config: &str, minute: i64, last_reason: Option<&str>| {
            pool(&mut snapshot, "worker", |pool| {
                pool.spec.configuration.name = config.to_owned();
            });
            let verdict = rollout.judge(&snapshot, at(minute));
            assert_eq!(
                verdict.reasons().last().map(ToString::to_string).as_deref(),
                last_reason,
                "{verdict}"
            );
        };
        check(
            "rendered-worker-r0",
            1,
            Some(
                "pool worker still targets rendered-worker-r0; the update's configuration is not \
                 rendered yet",
            ),
        );
        check(
            "rendered-worker-r1",
            2,
            Some("2 nodes wait for their turn, among them worker-0, at rendered-worker-r0"),
        );
        check(
            "rendered-worker-r2",
            3,
            Some(
                "pool worker got another configuration during the rollout, rendered-worker-r2 \
                 after rendered-worker-r1; waiting for that one",
            ),
        );
        assert_eq!(rollout.targets, ["rendered-worker-r1".into(), "rendered-worker-r2".into()]);
    }

    #[test]
    fn a_pool_with_nothing_to_roll_out_is_let_through_after_a_while() {
        let snapshot = healthy();
        let input = AwaitPool::new("worker".into(), Some("rendered-worker-r0".into()));
        let mut rollout =
            RolloutTracker { hold: HoldTimer::default(), input, began: at(0), targets: Vec::new() };
        assert!(!rollout.judge(&snapshot, at(9)).is_met());
        assert!(rollout.judge(&snapshot, at(10)).is_met());
    }

    #[test]
    fn an_interrupted_round_keeps_the_words_that_journals_hold() {
        assert_eq!(INTERRUPTED, "was left open by a round that was interrupted");
    }
}
