//! Ends the rollout of a pool that is to stay paused.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{MachineConfigPool, Node};
use windlass_cluster::{Cluster, Patch, PoolName, Snapshot, retry_on_conflict};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::{Permission, WAIT};
use windlass_common::wait::STALL;
use windlass_engine::{ActivityContext, ActivityError};

use crate::brake;
use crate::guard::urgent::rolls_by_hand;
use crate::pause::{OwnPauses, pause_again, paused_line, unpause_patch};
use crate::pool::{PoolState, target};
use crate::return_pool::{PoolReturned, ReturnPool, members, outcome_of_unpause};

/// The field manager of a pause that people have asked for. No run takes it for a leftover.
pub const KEPT_BY: &str = "windlass-keep-paused";

/// The longest time that a pool is opened. Its controller waits five seconds, and then writes to
/// five nodes in a second.
pub fn open_limit(nodes: u32) -> Duration {
    Duration::from_secs(30 + u64::from(nodes))
}

/// Opens a pool that has nothing to roll out, until its controller has taken the taints off its
/// nodes. Whatever it finds, the pool is paused afterwards.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[expect(clippy::unsafe_derive_deserialize, reason = "only inside `select!`")]
pub struct SettlePool {
    pub pool: PoolName,
    /// Whether the pause outlasts the run. A field changes its manager only with its value.
    pub is_kept: bool,
    /// Without it, any pause counts as the run's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own: Option<OwnPauses>,
}

impl ClusterActivity for SettlePool {
    card!("settle-pool", Declare, EndsRounds);
    const PLANNING: Planning<Self> = Planning::Assume;
    const RELEASED_SUMMARY: Option<fn(&Self) -> String> =
        Some(|step| step.describe("until the other pools are done"));
    type Output = PoolReturned;

    fn summary(&self) -> String {
        self.describe("for now")
    }

    fn requests(&self) -> Vec<String> {
        vec![paused_line(&self.pool, false), paused_line(&self.pool, true)]
    }

    fn assumed(&self) -> Option<PoolReturned> {
        Some(PoolReturned::Returned)
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &ReturnPool::permissions()].concat()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolReturned, ActivityError> {
        let cluster = cx.world();
        let name = self.pool.as_str();
        let Some(pool) = cluster.get::<MachineConfigPool>(None, name).await? else {
            return Ok(PoolReturned::Gone);
        };
        let pool = brake::show(cluster, pool, false).await?;
        if rolls_by_hand(&pool) {
            return Ok(PoolReturned::AlreadyReturned);
        }
        if pool.spec.paused {
            let outcome = outcome_of_unpause(cluster, &pool).await?;
            let hands_over = self.is_kept && PoolState::of(&pool).is_paused_by_us();
            let is_due =
                hands_over || members(cluster, &pool).await?.iter().any(Node::has_waiting_taint);
            let other = self.own.as_ref().and_then(|it| it.other_owner(&pool, cx.attempt().run));
            if outcome != PoolReturned::Returned || !is_due || other.is_some() {
                return Ok(outcome);
            }
            // It may have got another target since it was read.
            let mut patch = unpause_patch(&pool);
            patch["metadata"]["resourceVersion"] = json!(pool.metadata.resource_version);
            let patch = Patch::Merge(patch);
            let opened = cluster.patch::<MachineConfigPool>(None, name, &patch);
            opened.await.map_err(retry_on_conflict)?;
            self.await_untainted(&cx, &pool).await;
        } else if outcome_of_unpause(cluster, &pool).await == Ok(PoolReturned::Returned) {
            // A wave's nodes are tainted as they return. No failed read may keep the pool open.
            self.await_untainted(&cx, &pool).await;
        }
        if self.is_kept {
            let patch = Patch::Merge(json!({"spec": {"paused": true}}));
            cluster.patch_as::<MachineConfigPool>(KEPT_BY, name, &patch).await?;
        } else {
            pause_again(cluster, &self.pool).await?;
        }
        Ok(PoolReturned::Returned)
    }
}

impl SettlePool {
    fn describe(&self, if_held: &str) -> String {
        let until = if self.is_kept { "for the next change" } else { if_held };
        format!("leave pool {} paused {until}", self.pool)
    }

    /// Also returns at a new target, or at the limit: a taint that stays only steers pods.
    async fn await_untainted(&self, cx: &ActivityContext<Cluster>, before: &MachineConfigPool) {
        let is_over = |snapshot: &Snapshot| {
            snapshot.pool(&self.pool).is_some_and(|pool| {
                target(pool) != target(before)
                    || !pool.spec.paused && !snapshot.nodes_of(pool).any(Node::has_waiting_taint)
            })
        };
        let at_least = STALL.mul_f64(cx.world().clock_speed());
        let limit = open_limit(PoolState::of(before).nodes).max(at_least);
        let mut snapshots = cx.world().snapshots();
        tokio::select! {
            biased;
            // If the watches have ended, the limit remains.
            true = async { snapshots.wait_for(is_over).await.is_ok() } => {}
            () = cx.sleep(limit) => {}
        }
    }
}
