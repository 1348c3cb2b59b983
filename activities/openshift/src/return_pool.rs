//! Ends the pause of a pool, unless its nodes would reboot.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{ClusterVersion, MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, Patch, PoolName, Query, membership};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::condition::rolled_out_config;
use windlass_common::rbac::{
    LIST_OS_CONFIGS, LIST_POOLS, PATCH_POOL, Permission, READ_POOL, READ_VERSION, on,
};
use windlass_engine::{ActivityContext, ActivityError};

use crate::brake;
use crate::guard::urgent::rolls_by_hand;
use crate::guard::{grants, marks};
use crate::image_mode::ImageMode;
use crate::pause::{OwnPauses, pause, paused_line, unpause_patch};
use crate::pending::pending_update;
use crate::pool::target;
use crate::rendering::{READ_RENDERED, outdated_target};

/// Reverts a pause, but only if no update is under way, and the pool has no nodes or nothing to roll
/// out.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReturnPool {
    pub pool: PoolName,
    /// Whether the run has the [guard](crate::guard), which then releases the pool.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_guarded: bool,
    /// Without it, any pause counts as the run's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own: Option<OwnPauses>,
}

/// The result of reverting a pause.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PoolReturned {
    /// The pool is no longer paused.
    Returned,
    /// It was not paused.
    AlreadyReturned,
    /// Left paused, since unpausing would reboot nodes; the user decides when.
    Owed {
        /// The effect of unpausing, and how to do it.
        why: String,
        /// Who holds it, if not the run. It stays on record all the same, for a continuation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<String>,
    },
    /// Left as it is, since a person or a later run holds it now.
    HeldByOther { by: String },
    /// The pool no longer exists.
    Gone,
}

impl ClusterActivity for ReturnPool {
    card!("return-pool", Declare, Routine, EndsRounds);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = PoolReturned;

    fn summary(&self) -> String {
        format!("unpause pool {}, or leave it paused if nodes would reboot", self.pool)
    }

    fn requests(&self) -> Vec<String> {
        let mut lines = vec![paused_line(&self.pool, false)];
        lines.extend(self.is_guarded.then(|| grants::release_line(&self.pool)));
        lines
    }

    fn assumed(&self) -> Option<PoolReturned> {
        Some(PoolReturned::Returned)
    }

    fn left_to_others(&self, output: &PoolReturned) -> Option<String> {
        let (PoolReturned::HeldByOther { by } | PoolReturned::Owed { by: Some(by), .. }) = output
        else {
            return None;
        };
        Some(format!("pool {} stays paused by {by}", self.pool))
    }

    fn permissions() -> Vec<Permission> {
        vec![
            READ_POOL,
            READ_VERSION,
            LIST_POOLS,
            PATCH_POOL,
            LIST_OS_CONFIGS,
            READ_RENDERED,
            on("list", "", "nodes"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolReturned, ActivityError> {
        let cluster = cx.world();
        let pool: Option<MachineConfigPool> = cluster.get(None, self.pool.as_str()).await?;
        let Some(pool) = pool else {
            return Ok(PoolReturned::Gone);
        };
        let pool = brake::show(cluster, pool, false).await?;
        // An open pool that the guard holds has not rolled, whatever its pause says.
        let is_held = self.is_guarded && marks::holds(cluster, &self.pool).await?;
        if !pool.spec.paused && !is_held && !rolls_by_hand(&pool) {
            return Ok(PoolReturned::AlreadyReturned);
        }
        let outcome = outcome_of_unpause(cluster, &pool).await?;
        let by = self.own.as_ref().and_then(|own| {
            let run = cx.attempt().run;
            let holder = marks::other_holder(&pool, run).filter(|_| is_held);
            own.other_owner(&pool, run).or(holder)
        });
        if let PoolReturned::Owed { why, .. } = outcome {
            if !pool.spec.paused {
                pause(&cx, &pool).await?;
            }
            return Ok(PoolReturned::Owed { why, by });
        }
        if let Some(by) = by {
            return Ok(PoolReturned::HeldByOther { by });
        }
        if pool.spec.paused {
            // It may have got another target since it was read.
            let mut patch = unpause_patch(&pool);
            patch["metadata"]["resourceVersion"] = json!(pool.metadata.resource_version);
            cluster
                .patch::<MachineConfigPool>(None, self.pool.as_str(), &Patch::Merge(patch))
                .await
                .map_err(windlass_cluster::retry_on_conflict)?;
        }
        if is_held {
            marks::release(cluster, &pool).await?;
        }
        Ok(outcome)
    }
}

/// `Returned` if no node of the pool would reboot unasked once nothing holds it, and else `Owed`.
pub async fn outcome_of_unpause(
    cluster: &Cluster,
    pool: &MachineConfigPool,
) -> Result<PoolReturned, ActivityError> {
    let version: ClusterVersion = cluster.must_get(None, "version").await?;
    // A pool gets its new target only near the end of an update, and looks idle until then. An
    // empty one may get a node before that.
    if let Some(why) = pending_update(&version) {
        return Ok(PoolReturned::Owed { why, by: None });
    }
    if rolls_by_hand(pool) {
        return Ok(PoolReturned::Returned);
    }
    let members = members(cluster, pool).await?;
    if members.is_empty() && pool.status.machine_count == 0 {
        return Ok(PoolReturned::Returned);
    }
    if let Some(outdated) = outdated_target(cluster, &version, pool).await? {
        let why = format!("{outdated}; unpaused, its nodes would reboot whenever it gets one");
        return Ok(PoolReturned::Owed { why, by: None });
    }
    let image = ImageMode::read(cluster).await?.pending(pool, members.iter());
    Ok(returnable(pool, image.or_else(|| pending_config(pool, &members))))
}

pub(crate) async fn members(
    cluster: &Cluster,
    pool: &MachineConfigPool,
) -> Result<Vec<Node>, ActivityError> {
    let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    let mut nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    nodes.retain(|node| membership(node, pools.iter()).is_some_and(|of| of.name() == pool.name()));
    Ok(nodes)
}

/// The pool's target, if a node lacks it. The pool's status does not show that for a node that has
/// joined since the target was rendered. Configurations with the same content share a last part.
fn pending_config(pool: &MachineConfigPool, members: &[Node]) -> Option<String> {
    let content = target(pool).rsplit('-').next();
    let is_behind = |config: &str| !config.is_empty() && config.rsplit('-').next() != content;
    let mut configs = members.iter().map(Node::current_config);
    configs.any(is_behind).then(|| target(pool).to_owned())
}

/// `pending` is an image or a configuration that its nodes lack, although the pool looks updated.
fn returnable(pool: &MachineConfigPool, pending: Option<String>) -> PoolReturned {
    let name = pool.name();
    let target = target(pool);
    let rolled_out = rolled_out_config(pool);
    let moves = match pending {
        _ if target != rolled_out => format!("move them from {rolled_out} to {target}"),
        Some(pending) => format!("bring them to {pending}"),
        None => return PoolReturned::Returned,
    };
    let why = format!(
        "unpausing pool {name} reboots its {} nodes to {moves}; when that is fine, run `oc patch \
         mcp/{name} --type=merge -p '{{\"spec\":{{\"paused\":false}}}}'`",
        pool.status.machine_count
    );
    PoolReturned::Owed { why, by: None }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{healthy, pool};

    use super::*;

    #[test]
    fn pause_is_reverted_only_if_no_node_would_reboot() {
        let check =
            |edit: &dyn Fn(&mut MachineConfigPool), image: Option<&str>, expect: PoolReturned| {
                let mut snapshot = healthy();
                pool(&mut snapshot, "worker", |pool| {
                    pool.spec.paused = true;
                    edit(pool);
                });
                let pool = snapshot.pool(&"worker".into()).unwrap();
                assert_eq!(returnable(pool, image.map(str::to_owned)), expect);
            };
        let owed = |moves: &str| {
            let why = format!(
                "unpausing pool worker reboots its 2 nodes to {moves}; when that is fine, run \
                 `oc patch mcp/worker --type=merge -p '{{\"spec\":{{\"paused\":false}}}}'`"
            );
            PoolReturned::Owed { why, by: None }
        };
        check(&|_| {}, None, PoolReturned::Returned);
        check(&|_| {}, Some("image r@sha256:aa"), owed("bring them to image r@sha256:aa"));
        let moved = owed("move them from rendered-worker-r0 to rendered-worker-r1");
        check(&|pool| pool.spec.configuration.name = "rendered-worker-r1".to_owned(), None, moved);
    }

    #[test]
    fn the_pause_of_another_is_named_whether_or_not_a_change_waits() {
        let step: ReturnPool = serde_json::from_value(json!({"pool": "worker"})).unwrap();
        let named = Some("pool worker stays paused by admin");
        for (output, expect) in [
            (json!({"held_by_other": {"by": "admin"}}), named),
            (json!({"owed": {"why": "", "by": "admin"}}), named),
            (json!({"owed": {"why": ""}}), None),
        ] {
            let output = serde_json::from_value(output).unwrap();
            assert_eq!(step.left_to_others(&output).as_deref(), expect);
        }
    }
}
