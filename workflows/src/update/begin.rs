//! Preconditions of a disruptive step: a long enough window and a healthy cluster.

use std::time::Duration;

use windlass_activities::update::health::ProbeHealth;
use windlass_activities::update::verify::CheckHealth;
use windlass_engine::{Timestamp, WorkflowContext, WorkflowResult};

use crate::limits::{HEALTH_LIMIT, WAIT_RETRIES};
use crate::retry_or_ask::retry_or_ask;
use crate::terms::Terms;
use crate::window::in_window;

/// A step that may not start at just any time.
pub(super) struct Disruptive<'a> {
    /// Its name in gates: `hop-1`, `pool-worker`.
    pub(super) name: &'a str,
    /// Its description: `update the control plane to 4.17`.
    pub(super) what: &'a str,
    /// Its P90 duration.
    pub(super) needs: Duration,
    /// Whether the cluster must accept a new minor release.
    pub(super) before_hop: bool,
}

/// Waits for the window and a healthy cluster, moving to the next window if this one closes first.
/// Returns the latest start time; `None` without a window.
pub(super) async fn ready(
    ctx: &WorkflowContext,
    terms: &Terms,
    step: &Disruptive<'_>,
) -> WorkflowResult<Option<Timestamp>> {
    loop {
        let latest_start = match &terms.windows {
            Some(calendar) => in_window(ctx, calendar, step.name, step.what, step.needs).await?,
            None => None,
        };
        if healthy_by(ctx, terms, step, latest_start).await? {
            return Ok(latest_start);
        }
    }
}

/// The same for a step already in its window. Waits for the next one only if too little time is
/// left.
pub(super) async fn still_ready(
    ctx: &WorkflowContext,
    terms: &Terms,
    step: &Disruptive<'_>,
    latest_start: Option<Timestamp>,
) -> WorkflowResult<()> {
    if healthy_by(ctx, terms, step, latest_start).await? {
        Ok(())
    } else {
        ready(ctx, terms, step).await.map(drop)
    }
}

/// Waits until the cluster is healthy; returns whether that was in time.
async fn healthy_by(
    ctx: &WorkflowContext,
    terms: &Terms,
    step: &Disruptive<'_>,
    latest_start: Option<Timestamp>,
) -> WorkflowResult<bool> {
    healthy(ctx, terms, step).await?;
    let in_time = latest_start.is_none_or(|latest| ctx.now() <= latest);
    if !in_time {
        ctx.status(format!(
            "too late in this window to {}: waiting for the next one",
            step.what
        ));
    }
    Ok(in_time)
}

async fn healthy(
    ctx: &WorkflowContext,
    terms: &Terms,
    step: &Disruptive<'_>,
) -> WorkflowResult<()> {
    let mut accepted = terms.accepted_checks.iter();
    let ignore_hosted = accepted.any(|one| one.check == "hosted-clusters");
    let check = |_| {
        ctx.run(CheckHealth {
            before_hop: step.before_hop,
            ignore_hosted,
        })
        .timeout(HEALTH_LIMIT)
        .retry(WAIT_RETRIES)
    };
    retry_or_ask(ctx, &format!("health-before-{}", step.name), check).await?;
    if terms.probes.is_empty() {
        return Ok(());
    }
    let probe = ProbeHealth {
        probes: terms.probes.clone(),
        label: format!("before {}", step.name),
    };
    retry_or_ask(ctx, &format!("probes-before-{}", step.name), |_| {
        ctx.run(probe.clone())
    })
    .await
    .map(drop)
}
