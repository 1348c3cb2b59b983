//! Updates a node pool straight to the control plane's release.

use std::time::Duration;

use windlass_activities::card::Spread;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::pools::{
    AwaitNodePool, CheckPoolDrains, DeletePoolMachine, ListPoolMachines, NodePoolGoal,
    NodePoolSummary, RolloutStyle,
};
use windlass_activities::hosted::update::ReleaseChange;
use windlass_engine::{Approval, Gate, WorkflowResult};

use super::run::HostedUpdateRun;
use crate::duration::format_duration;
use crate::hosted::steps::{CHECKS_LIMIT, await_pool, p90};
use crate::retry_or_ask::{ask_to_retry, retry_or_ask};

pub(super) async fn update_pool(
    run: &mut HostedUpdateRun<'_>,
    pool: &NodePoolSummary,
) -> WorkflowResult<()> {
    let ctx = run.ctx;
    if let Some(seconds) = run.input.soak_seconds.filter(|_| run.pools_done > 0) {
        let reason = format!("the soak time before node pool {}", pool.name);
        ctx.status(format!("waiting for {reason}"));
        ctx.sleep(Duration::from_secs(seconds))
            .because(reason)
            .await?;
    }
    ctx.status(format!("node pool {}", pool.name));
    let approval = request_approval(run, pool).await?;
    let target = run.path.target();
    let change = ReleaseChange {
        cluster: run.cluster.clone(),
        pool: Some(pool.name.clone()),
        from: pool.image.clone(),
        to: target.clone(),
    };
    // An OnDelete pool can stop between two machines, so each needs its own window.
    let on_delete = pool.style == RolloutStyle::OnDelete;
    let time = if on_delete {
        pool.node_time(run.input.node_time)
    } else {
        pool.rollout_time(run.input.node_time)
    };
    let mut asked = 0;
    loop {
        begin(run, pool, time, pool.image != target.image).await?;
        let Err(error) = run.changes.request(&change, Some(&approval)).await else {
            break;
        };
        run.changes.revert().await?;
        ask_to_retry(ctx, &format!("pool-{}", pool.name), &mut asked, error).await?;
    }
    if on_delete {
        run.changes.rolling = None;
        replace_machines(run, pool, time, &approval).await?;
    }
    let rest = if on_delete { Spread::RECONCILE } else { time };
    let evidence = await_goal(run, pool, NodePoolGoal::Updated(target.clone()), rest).await?;
    run.evidence.push(evidence);
    run.pools_done += 1;
    run.changes.rolling = None;
    run.changes.revert().await
}

/// Waits for a window and for health, then pauses the pool's health checks.
async fn begin(
    run: &mut HostedUpdateRun<'_>,
    pool: &NodePoolSummary,
    time: Spread,
    must_be_steady: bool,
) -> WorkflowResult<()> {
    let name = format!("pool-{}", pool.name);
    let what = format!("update node pool {}", pool.name);
    let health = AwaitHostedHealthy {
        steady_pool: must_be_steady.then(|| pool.name.clone()),
        ..run.health()
    };
    let healthy = || run.healthy_before(&name, health.clone());
    // A rollout that an earlier run started does not wait, and its nodes are not at rest.
    if must_be_steady || pool.style == RolloutStyle::OnDelete {
        run.input
            .terms
            .in_window(run.ctx, (&name, &what), p90(time), healthy)
            .await?;
    }
    run.changes
        .pause_checks(Some(&pool.name), run.found.with_api)
        .await
}

async fn await_goal(
    run: &HostedUpdateRun<'_>,
    pool: &NodePoolSummary,
    goal: NodePoolGoal,
    expected: Spread,
) -> WorkflowResult<String> {
    let wait = AwaitNodePool {
        cluster: run.cluster.clone(),
        pool: pool.name.clone(),
        goal,
        with_api: run.found.with_api,
        expected,
    };
    await_pool(run.ctx, wait).await
}

/// Deletes the outdated machines one at a time, each after the previous one's successor is ready.
async fn replace_machines(
    run: &mut HostedUpdateRun<'_>,
    pool: &NodePoolSummary,
    time: Spread,
    approval: &Approval,
) -> WorkflowResult<()> {
    let ctx = run.ctx;
    await_goal(run, pool, NodePoolGoal::Ready, Spread::SETTLE).await?;
    let list = ListPoolMachines {
        cluster: run.cluster.clone(),
        pool: pool.name.clone(),
    };
    let mut machines = ctx.run(list).await?;
    let version = run.path.target().version.to_string();
    machines.retain(|machine| machine.version != version);
    for (index, machine) in machines.into_iter().enumerate() {
        if index > 0 {
            run.changes.revert().await?;
            begin(run, pool, time, false).await?;
        }
        let goal = NodePoolGoal::MachineReplaced {
            name: machine.name.clone(),
            uid: machine.uid.clone(),
        };
        let delete = DeletePoolMachine {
            cluster: run.cluster.clone(),
            machine,
        };
        let step = |_| ctx.run(delete.clone()).approved(approval);
        retry_or_ask(ctx, &format!("pool-{}", pool.name), step).await?;
        await_goal(run, pool, goal, time).await?;
    }
    Ok(())
}

async fn request_approval(
    run: &HostedUpdateRun<'_>,
    pool: &NodePoolSummary,
) -> WorkflowResult<Approval> {
    let ctx = run.ctx;
    let target = run.path.target();
    let mut lines = vec![format!(
        "Update node pool {} of {} from {} to {}?",
        pool.name, run.cluster, pool.version, target.version
    )];
    let about = Duration::from_secs(pool.rollout_time(run.input.node_time).p50_seconds);
    lines.push(format!(
        "It has {}; this takes about {}.",
        pool.describe(),
        format_duration(about)
    ));
    lines.push(
        match pool.style {
            RolloutStyle::Rolling { .. } => {
                "Data on the nodes' own disks is lost. Only a pause of the pool stops it."
            }
            RolloutStyle::OnDelete => {
                "Data on the nodes' own disks is lost. The pool is one node short at a time."
            }
            RolloutStyle::InPlace { .. } => "Once started, not even a pause of the pool stops it.",
        }
        .to_owned(),
    );
    if run.found.with_api {
        let check = CheckPoolDrains {
            cluster: run.cluster.clone(),
            pool: pool.clone(),
        };
        let hanging = ctx.run(check).timeout(CHECKS_LIMIT).await?;
        if !hanging.is_empty() {
            lines.push("These drains hang until someone fixes the cause:".to_owned());
            lines.extend(hanging.iter().map(|line| format!("- {line}")));
        }
    }
    let when = match &run.input.terms.windows {
        _ if pool.image == target.image => "take over the update that was requested earlier",
        Some(_) => "start in the next maintenance window that is long enough",
        None => "start",
    };
    lines.push(format!(
        "Approve to {when}. Rejecting ends the run; the pool stays as it is."
    ));
    ctx.gate(Gate::new(format!("pool-{}", pool.name), lines.join("\n")))
        .await
}
