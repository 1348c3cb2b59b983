//! The core of every update workflow: pause the pools, update the control plane hop by hop, unpause
//! the pools one by one, verify, and revert temporary changes.

mod alarm;
mod before_window;
mod begin;
mod hop;
mod rollout;

use std::future::Future;

use windlass_activities::drain::CheckDrains;
use windlass_activities::preflight::Preflight;
use windlass_activities::update::admin_ack::{AcknowledgeGate, ReadGates};
use windlass_activities::update::canary::{FindLeftWaves, Wave};
use windlass_activities::update::channel::{AwaitUpdatesRetrieved, SetChannel};
use windlass_activities::update::control_plane::{
    AwaitControlPlane, ReadUpdateState, RequestUpdate,
};
use windlass_activities::update::deadline::{PausedPool, ReadDeadlines};
use windlass_activities::update::estimate::ReadEstimates;
use windlass_activities::update::health::ProbeHealth;
use windlass_activities::update::inventory::ReadInventory;
use windlass_activities::update::path::{Hop, ResolveHop};
use windlass_activities::update::pool::{
    AwaitPool, ListPools, PausePool, PoolState, ReleasePool, ReturnPool,
};
use windlass_activities::update::release::Release;
use windlass_activities::update::target::{CheckDisconnected, CheckRisks, SetUpstream};
use windlass_activities::update::verify::{CheckHealth, FinalVerification};
use windlass_activities::windows::FindWindow;
use windlass_cluster::{Channel, PoolName};
use windlass_engine::{Approval, Either, WorkflowContext, WorkflowResult};

use crate::declaration::{Activities, Purpose, cards};
use crate::limits::{HEALTH_LIMIT, WAIT_RETRIES};
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::TemporaryChanges;
use crate::terms::Terms;
use hop::FirstHopApproval;
pub(crate) use hop::confirm_gates;

/// Activities used by both updates and their plans.
pub(crate) const ACTIVITIES: &[Activities] = &[
    Activities::Always(cards![
        AcknowledgeGate,
        AwaitControlPlane,
        AwaitPool,
        AwaitUpdatesRetrieved,
        CheckDrains,
        CheckHealth,
        CheckRisks,
        FinalVerification,
        FindLeftWaves,
        FindWindow,
        ListPools,
        PausePool,
        Preflight,
        ProbeHealth,
        ReadDeadlines,
        ReadEstimates,
        ReadGates,
        ReadInventory,
        ReadUpdateState,
        ReleasePool,
        RequestUpdate,
        ResolveHop,
        ReturnPool,
        SetChannel,
        SetUpstream
    ]),
    Activities::Optional(Purpose::Disconnected, cards![CheckDisconnected]),
];

/// An update's target and terms.
pub(crate) struct UpdateRun<'a> {
    /// The channel to switch to, if any.
    pub(crate) new_channel: Option<&'a Channel>,
    /// The channel that offers the releases; none for a cluster without an update service.
    pub(crate) channel: Option<&'a Channel>,
    /// The starting release.
    pub(crate) from: &'a Release,
    /// The releases to go through; empty if a stopped update has only pools left.
    pub(crate) hops: &'a [Hop],
    pub(crate) terms: &'a Terms,
    /// The command that continues the update if this run ends early.
    pub(crate) continue_command: String,
}

pub(crate) struct UpdateOutcome {
    /// The releases gone through, in order.
    pub(crate) through: Vec<Release>,
    /// The pools that were paused and released, in order.
    pub(crate) pools: Vec<PoolName>,
    /// Evidence from the final verification.
    pub(crate) evidence: Vec<String>,
}

/// Runs an update. Temporary changes are reverted whether it completes, fails or is cancelled.
pub(crate) async fn execute(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
) -> WorkflowResult<UpdateOutcome> {
    let mut changes =
        TemporaryChanges::continued_by(&update.continue_command, update.terms.windows.is_some());
    let done = if update.hops.is_empty() {
        finish_paused_pools(ctx, update, &mut changes).await
    } else {
        full_update(ctx, update, &mut changes).await
    };
    changes.end(ctx, done).await
}

async fn full_update(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    changes: &mut TemporaryChanges,
) -> WorkflowResult<UpdateOutcome> {
    // Runs from before this rule pause the pools at once and wait for the window afterwards.
    let agreed = match update.hops.first() {
        Some(first)
            if update.terms.windows.is_some() && ctx.patched("window-before-first-change") =>
        {
            Some(before_window::confirm(ctx, update, &hop_name(1), first).await?)
        }
        Some(_) | None => None,
    };
    if let Some(url) = &update.terms.upstream {
        ctx.run(SetUpstream {
            url: Some(url.clone()),
            seen: None,
        })
        .await?;
    }
    if let Some(channel) = update.new_channel {
        ctx.run(SetChannel {
            channel: channel.clone(),
        })
        .await?;
    }
    let waves = match &update.terms.canary {
        Some(spec) => crate::canary::form(ctx, spec, changes).await?,
        None => Vec::new(),
    };
    let pools = in_order(
        changes
            .pause_for_update(ctx, &update.terms.left_paused)
            .await?,
        &waves,
    );
    with_deadline_alarm(
        ctx,
        update,
        &pools,
        hops_and_pools(ctx, update, (&pools, &waves), changes, agreed),
    )
    .await
}

/// Finishes the still-paused pools of an update that stopped with the control plane at its target.
async fn finish_paused_pools(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    changes: &mut TemporaryChanges,
) -> WorkflowResult<UpdateOutcome> {
    ctx.status("finding the pools that are still behind");
    let waves = ctx.run(FindLeftWaves {}).await?;
    let pools = in_order(
        changes.take_over(ctx, ctx.run(ListPools {}).await?)?,
        &waves,
    );
    with_deadline_alarm(
        ctx,
        update,
        &pools,
        rest_of_pools(ctx, update, (&pools, &waves), changes),
    )
    .await
}

/// Runs the work while watching the deadlines of paused pools, if enabled.
async fn with_deadline_alarm(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    pools: &[PoolState],
    work: impl Future<Output = WorkflowResult<UpdateOutcome>>,
) -> WorkflowResult<UpdateOutcome> {
    if !update.terms.deadlines {
        return work.await;
    }
    let now = ctx.now();
    let since = |pool: &PoolState| pool.pause.as_ref().map_or(now, |pause| pause.since);
    let paused: Vec<PausedPool> = pools
        .iter()
        .map(|pool| PausedPool {
            pool: pool.name.clone(),
            since: since(pool),
        })
        .collect();
    let mut work = Box::pin(work);
    match ctx.race(&mut work, alarm::watch(ctx, &paused)).await {
        Either::First(done) => done,
        // The watch only ends on cancellation, which the work must receive itself.
        Either::Second(()) => work.await,
    }
}

async fn hops_and_pools(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    (pools, waves): (&[PoolState], &[Wave]),
    changes: &mut TemporaryChanges,
    mut agreed: Option<FirstHopApproval>,
) -> WorkflowResult<UpdateOutcome> {
    let mut through: Vec<Release> = Vec::new();
    for (number, target) in (1..).zip(update.hops) {
        through.push(hop::hop(ctx, update, &hop_name(number), target, agreed.take()).await?);
    }
    for pool in pools {
        rollout::release(ctx, update.terms, pool, changes).await?;
        verify_wave(ctx, update, waves, &pool.name).await?;
    }
    crate::canary::dissolve(ctx, waves, changes).await?;
    let evidence = verify(ctx, through.last().unwrap_or(update.from), changes).await?;
    Ok(UpdateOutcome {
        through,
        pools: without_waves(pools, waves),
        evidence,
    })
}

async fn rest_of_pools(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    (pools, waves): (&[PoolState], &[Wave]),
    changes: &mut TemporaryChanges,
) -> WorkflowResult<UpdateOutcome> {
    // A previously failed wave is observed again before the others follow.
    for wave in waves
        .iter()
        .filter(|wave| pools.iter().all(|pool| pool.name != wave.pool))
    {
        verify_wave(ctx, update, waves, &wave.pool).await?;
    }
    // Change nothing until the first pool has its approval, its window and a healthy cluster.
    let mut approval: Option<Approval> = None;
    if let Some(first) = pools.first() {
        approval = Some(rollout::ready_to_release(ctx, update.terms, first).await?);
        changes.pause_health_checks_for_rollout(ctx).await?;
    }
    crate::canary::take_over(ctx, waves, changes).await?;
    for pool in pools {
        let approval = match approval.take() {
            Some(approval) => approval,
            None => rollout::ready_to_release(ctx, update.terms, pool).await?,
        };
        rollout::unpause(ctx, pool, &pool.rolled_out, &approval, changes).await?;
        verify_wave(ctx, update, waves, &pool.name).await?;
    }
    crate::canary::dissolve(ctx, waves, changes).await?;
    let evidence = verify(ctx, update.from, changes).await?;
    Ok(UpdateOutcome {
        through: Vec::new(),
        pools: without_waves(pools, waves),
        evidence,
    })
}

/// Observes the pool's canary wave, if it has one.
async fn verify_wave(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    waves: &[Wave],
    pool: &PoolName,
) -> WorkflowResult<()> {
    match (
        &update.terms.canary,
        waves.iter().find(|wave| wave.pool == *pool),
    ) {
        (Some(spec), Some(wave)) => crate::canary::verify(ctx, wave, spec).await,
        (Some(_) | None, _) => Ok(()),
    }
}

/// The permanent pools, without those created for canary waves.
fn without_waves(pools: &[PoolState], waves: &[Wave]) -> Vec<PoolName> {
    pools
        .iter()
        .map(|pool| pool.name.clone())
        .filter(|name| waves.iter().all(|wave| wave.pool != *name))
        .collect()
}

/// Resumes the health checks, and verifies that the whole cluster is at the release.
async fn verify(
    ctx: &WorkflowContext,
    release: &Release,
    changes: &mut TemporaryChanges,
) -> WorkflowResult<Vec<String>> {
    changes.resume_health_checks(ctx).await?;
    let last = FinalVerification {
        release: release.clone(),
    };
    let verify = |_| {
        ctx.run(last.clone())
            .timeout(HEALTH_LIMIT)
            .retry(WAIT_RETRIES)
    };
    Ok(retry_or_ask(ctx, "final-verification", verify)
        .await?
        .evidence)
}

/// A hop's name in gates.
fn hop_name(number: usize) -> String {
    format!("hop-{number}")
}

/// The canary waves in their order, then the other pools in theirs.
fn in_order(mut pools: Vec<PoolState>, waves: &[Wave]) -> Vec<PoolState> {
    let place = |pool: &PoolState| {
        waves
            .iter()
            .position(|wave| wave.pool == pool.name)
            .unwrap_or(usize::MAX)
    };
    pools.sort_by_key(place);
    pools
}
