//! Steps that updates, restarts and pool replacements share.

use std::time::Duration;

use windlass_activities::card::Spread;
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::pools::AwaitNodePool;
use windlass_engine::{Gate, WorkflowContext, WorkflowResult};

use crate::limits::{HEALTH_LIMIT, WAIT_RETRIES};
use crate::retry_or_ask::retry_or_ask;

/// The checks wait for an update service and a hosted API that may both be out of reach.
pub(super) const CHECKS_LIMIT: Duration = Duration::from_secs(10 * 60);

pub(super) fn p90(spread: Spread) -> Duration {
    Duration::from_secs(spread.p90_seconds)
}

/// The limit of one attempt to wait for something that takes this long.
pub(super) fn wait_limit(spread: Spread) -> Duration {
    p90(spread).saturating_mul(2).max(HEALTH_LIMIT)
}

/// `name` is the step's name in the gate that opens if it fails.
pub(super) async fn await_healthy(
    ctx: &WorkflowContext,
    name: &str,
    wait: AwaitHostedHealthy,
) -> WorkflowResult<String> {
    let step = |_| {
        ctx.run(wait.clone())
            .timeout(HEALTH_LIMIT)
            .retry(WAIT_RETRIES)
    };
    retry_or_ask(ctx, name, step).await
}

pub(super) async fn await_pool(
    ctx: &WorkflowContext,
    wait: AwaitNodePool,
) -> WorkflowResult<String> {
    let limit = wait_limit(wait.expected);
    let step = |_| ctx.run(wait.clone()).timeout(limit).retry(WAIT_RETRIES);
    retry_or_ask(ctx, &format!("rollout-{}", wait.pool), step).await
}

/// A control plane with single replicas is down while it rolls.
pub(super) async fn agree_on_outage(
    ctx: &WorkflowContext,
    cluster: &HostedRef,
    when: &str,
) -> WorkflowResult<()> {
    let question = format!(
        "Take the API of {cluster} down?\nIts control plane has one replica of each component, so \
         the API is down for some minutes {when}. Nodes and their pods keep running.\nApprove to \
         continue. Rejecting ends the run."
    );
    ctx.gate(Gate::new("outage", question)).await.map(drop)
}
