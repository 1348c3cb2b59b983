//! Halts the rollout of a node pool for a pause, a cancel or a freeze. Cluster API replaces no
//! further machine of a paused pool. The upgrader of an InPlace pool ignores a pause.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::NodePool;
use windlass_cluster::{Cluster, Patch, retry_on_conflict};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use super::hold::{BETWEEN_READS, HeldPool, USUAL_ANSWER};
use super::observation::{NodePoolObservation, PATCH_POOL, READ_POOL, is_held};
use crate::config::PoolConfig;
use crate::rbac::GET_HOSTED;
use crate::state::is_paused;
use crate::target::HostedRef;

/// The error code of a wait whose pool has been halted with the command that a stop prints.
pub const HALTED: &str = "halted";

/// What a stop does to the rollout that a run waits for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PoolAtStop {
    /// The runner sets this hold.
    Halts(HeldPool),
    /// The nodes are updated in place, and nothing stops that.
    GoesOnInPlace,
}

/// Holds a pool that has machines left to replace. It leaves a pool alone that a person has paused,
/// or has sent elsewhere: that may be the way back from this rollout.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HaltNodePool {
    pub cluster: HostedRef,
    pub pool: HeldPool,
    /// The release image that the run has asked for.
    pub image: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<PoolConfig>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HaltedPool {
    /// The outdated machines that are not being deleted.
    pub left: u32,
    /// Whether the operator has passed the pause on to Cluster API.
    pub is_confirmed: bool,
}

impl HaltNodePool {
    async fn is_due(
        &self,
        management: &Cluster,
        seen: &NodePoolObservation,
    ) -> Result<bool, ActivityError> {
        let pool = &seen.pool;
        if let Some(config) = &self.config
            && config.undone(&self.cluster, management, pool).await?.is_some()
        {
            return Ok(false);
        }
        // Cluster API may not have its target yet, or that of a profile.
        let may_begin =
            seen.is_paused == Some(true) || self.config.iter().any(PoolConfig::is_tuned);
        Ok(pool.spec.release.image == self.image
            && !is_paused(pool.spec.paused_until.as_deref(), management.time())
            && (seen.left_to_replace() > 0 || may_begin))
    }
}

impl ClusterActivity for HaltNodePool {
    card!("halt-node-pool", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    /// `None` if the pool is not held.
    type Output = Option<HaltedPool>;

    fn summary(&self) -> String {
        let name = &self.pool.name;
        format!("pause node pool {name}, so that it replaces no further machine")
    }

    fn requests(&self) -> Vec<String> {
        self.pool.request_line(&self.cluster, self.pool.hold())
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        [READ_POOL, &[GET_HOSTED, PATCH_POOL]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        if self.pool.find(&self.cluster, &management).await?.is_none() {
            return Ok(None);
        }
        let read = || NodePoolObservation::read(&self.cluster, &management, &self.pool.name);
        let seen = read().await?;
        if !is_held(&seen.pool) {
            if !self.is_due(&management, &seen).await? {
                return Ok(None);
            }
            let mut patch = self.pool.hold();
            patch["metadata"]["resourceVersion"] = json!(seen.pool.meta_version());
            let namespace = Some(seen.pool.namespace_name());
            management
                .patch::<NodePool>(namespace, &self.pool.name, &Patch::Merge(patch))
                .await
                .map_err(retry_on_conflict)?;
        }
        let began = cx.now();
        loop {
            let seen = read().await?;
            let is_confirmed = seen.is_paused == Some(true);
            if is_confirmed || cx.now().since(began) >= USUAL_ANSWER {
                let left = seen.left_to_replace().try_into().unwrap_or(u32::MAX);
                return Ok(Some(HaltedPool { left, is_confirmed }));
            }
            cx.progress("waiting for the HyperShift operator to pass the pause on");
            cx.sleep(BETWEEN_READS).await;
        }
    }
}
