//! Rolls out a pool: gets approval, waits for a long enough window, unpauses it, and waits for all
//! its nodes.

use std::time::Duration;

use windlass_activities::drain::CheckDrains;
use windlass_activities::update::pool::{AwaitPool, PoolState, ReleasePool};
use windlass_cluster::{PoolName, RenderedConfig};
use windlass_engine::{Approval, Gate, WorkflowContext, WorkflowResult};

use crate::duration::format_duration;
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::TemporaryChanges;
use crate::terms::Terms;
use crate::update::begin::{Disruptive, ready};

/// A node takes 5 minutes in a cloud and 18 on bare metal; a blocked drain is marked degraded after
/// an hour.
const NODE_LIMIT: Duration = Duration::from_secs(45 * 60);

/// Time for rendering, and for the last node to return.
const POOL_MARGIN: Duration = Duration::from_secs(3600);

/// Unpauses one pool and waits until all its nodes are back.
pub(super) async fn release(
    ctx: &WorkflowContext,
    terms: &Terms,
    pool: &PoolState,
    changes: &mut TemporaryChanges,
) -> WorkflowResult<()> {
    let approval = ready_to_release(ctx, terms, pool).await?;
    unpause(ctx, pool, &pool.target, &approval, changes).await
}

/// Waits for approval, a long enough window and a healthy cluster.
pub(super) async fn ready_to_release(
    ctx: &WorkflowContext,
    terms: &Terms,
    pool: &PoolState,
) -> WorkflowResult<Approval> {
    ctx.status(format!("pool {}", pool.name));
    let spread = terms.estimates().pool(pool.nodes, &pool.max_unavailable);
    let step = Disruptive {
        name: &format!("pool-{}", pool.name),
        what: &format!("unpause pool {}", pool.name),
        needs: Duration::from_secs(spread.p90_seconds),
        before_hop: false,
    };
    let about = Duration::from_secs(spread.p50_seconds);
    // With windows, approval comes first, in working hours. The window and the health check come
    // right before the change.
    if terms.windows.is_some() {
        let approval = request_approval(
            ctx,
            pool,
            about,
            " in the next maintenance window that is long enough",
        )
        .await?;
        ready(ctx, terms, &step).await?;
        Ok(approval)
    } else {
        ready(ctx, terms, &step).await?;
        request_approval(ctx, pool, about, "").await
    }
}

/// Unpauses a pool, and waits until its nodes have a new configuration.
pub(super) async fn unpause(
    ctx: &WorkflowContext,
    pool: &PoolState,
    was: &RenderedConfig,
    approval: &Approval,
    changes: &mut TemporaryChanges,
) -> WorkflowResult<()> {
    ctx.run(ReleasePool {
        pool: pool.name.clone(),
        was: was.clone(),
    })
    .approved(approval)
    .await?;
    changes.mark_pool_released(ctx, &pool.name);
    let wait = AwaitPool {
        pool: pool.name.clone(),
        was: Some(was.clone()),
    };
    let limit = NODE_LIMIT * pool.nodes.max(1) + POOL_MARGIN;
    retry_or_ask(ctx, &format!("rollout-{}", pool.name), |_| {
        ctx.run(wait.clone()).timeout(limit).retry(WAIT_RETRIES)
    })
    .await
    .map(drop)
}

/// A paused pool is easily forgotten and gets no updates, but unpausing reboots every node. So each
/// needs approval.
async fn request_approval(
    ctx: &WorkflowContext,
    pool: &PoolState,
    about: Duration,
    when: &str,
) -> WorkflowResult<Approval> {
    let PoolState {
        name,
        nodes,
        max_unavailable,
        ..
    } = pool;
    let its_nodes = if *nodes == 1 {
        "Its node drains and reboots".to_owned()
    } else {
        format!("Its {nodes} nodes drain and reboot, {max_unavailable} at a time")
    };
    let blocked = if ctx.patched("drains-before-release") {
        ctx.run(CheckDrains { pool: name.clone() }).await?.blocked
    } else {
        Vec::new()
    };
    let hang = if blocked.is_empty() {
        String::new()
    } else {
        format!(
            "These drains hang until someone fixes the cause:\n- {}\n",
            blocked.join("\n- ")
        )
    };
    let question = format!(
        "Unpause pool {name}?\n{its_nodes}; this takes about {}.\n{hang}Approve to start{when}. \
         Rejecting ends the run; the pool stays paused.",
        format_duration(about)
    );
    ctx.gate(Gate::new(release_gate(name), question)).await
}

/// The gate before a pool is unpaused.
fn release_gate(pool: &PoolName) -> String {
    format!("release-pool-{pool}")
}
