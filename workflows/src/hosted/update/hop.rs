//! Updates the control plane, one minor release at a time.

use std::time::Duration;

use windlass_activities::hosted::etcd::AwaitEtcdWhole;
use windlass_activities::hosted::guest::InHosted;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::update::{
    AwaitHostedControlPlane, AwaitHostedOffer, HOP_TIME, ReadHostedGates, ReleaseChange,
    RemoveForcedUpdate, SetHostedChannel,
};
use windlass_activities::update::admin_ack::{AcknowledgeGate, AdminGate};
use windlass_activities::update::release::{Minor, Release};
use windlass_engine::{Gate, WorkflowResult};

use super::run::HostedUpdateRun;
use crate::hosted::etcd_snapshot::take_snapshot;
use crate::hosted::etcd_steps::await_whole;
use crate::hosted::steps::{agree_on_outage, p90, wait_limit};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::{ask_to_retry, retry_or_ask};
use crate::steps::control_plane::confirm_gates;

/// The version operator reads the graph every few minutes, and at once after a change of channel.
const OFFER_LIMIT: Duration = Duration::from_secs(30 * 60);

struct HostedHop {
    /// Its name in gates.
    name: String,
    change: ReleaseChange,
    is_first: bool,
    leaves_minor: bool,
    /// The acknowledgements that a person gave, to be written to the hosted cluster.
    acknowledged: Vec<AdminGate>,
}

pub(super) async fn update_control_plane(run: &mut HostedUpdateRun<'_>) -> WorkflowResult<()> {
    let path = run.path;
    if let Some(release) = &path.under_way {
        run.changes.pause_checks(None, run.found.with_api).await?;
        finish(run, "hop-0", release).await?;
    }
    if path.hops.is_empty() {
        return Ok(());
    }
    if run.found.single_replica {
        agree_on_outage(run.ctx, &run.cluster, "in each update of the control plane").await?;
    }
    if let Some(image) = &run.found.forced {
        let question = format!(
            "Remove the annotation force-upgrade-to from {}?\nIt names {image}. It lets that \
             release skip the cluster's own objections, and can block any other one. It is not put \
             back.\nApprove to remove it before the update. Rejecting ends the run.",
            run.cluster
        );
        run.ctx.gate(Gate::new("remove-force", question)).await?;
    }
    let mut previous = Release {
        version: path.start().version.clone(),
        image: run.found.image.clone(),
    };
    for (number, release) in (1..).zip(&path.hops) {
        update_once(run, number, &previous, release).await?;
        previous = release.clone();
    }
    Ok(())
}

async fn update_once(
    run: &mut HostedUpdateRun<'_>,
    number: u32,
    previous: &Release,
    release: &Release,
) -> WorkflowResult<()> {
    let ctx = run.ctx;
    ctx.status(format!("control plane to {}", release.version));
    let mut hop = HostedHop {
        name: format!("hop-{number}"),
        change: ReleaseChange {
            cluster: run.cluster.clone(),
            pool: None,
            from: previous.image.clone(),
            to: release.clone(),
        },
        is_first: number == 1,
        leaves_minor: Minor::of(&previous.version) != Minor::of(&release.version),
        acknowledged: Vec::new(),
    };
    if hop.leaves_minor && run.found.with_api {
        let read = ReadHostedGates {
            cluster: run.cluster.clone(),
            hops_done: number - 1 + u32::from(run.path.under_way.is_some()),
        };
        hop.acknowledged = ctx.run(read).await?.missing;
        confirm_gates(ctx, &hop.name, release, &hop.acknowledged).await?;
    }
    let what = format!("update the control plane to {}", release.version);
    let needs = p90(run.input.hop_time.unwrap_or(HOP_TIME));
    let mut asked = 0;
    loop {
        let terms = &run.input.terms;
        let saved = terms
            .in_window(ctx, (&hop.name, &what), needs, || prepare(run, &hop))
            .await?;
        run.evidence.extend(saved);
        run.changes.pause_checks(None, run.found.with_api).await?;
        let Err(error) = run.changes.request(&hop.change, None).await else {
            return finish(run, &hop.name, release).await;
        };
        run.changes.revert().await?;
        ask_to_retry(ctx, &hop.name, &mut asked, error).await?;
    }
}

/// Everything between the start of the window and the request. Describes the snapshot, if any.
async fn prepare(run: &HostedUpdateRun<'_>, hop: &HostedHop) -> WorkflowResult<Option<String>> {
    let ctx = run.ctx;
    let cluster = || run.cluster.clone();
    if hop.is_first && run.found.forced.is_some() {
        ctx.run(RemoveForcedUpdate { cluster: cluster() }).await?;
    }
    if let Some(channel) = run.path.new_channel.clone().filter(|_| hop.is_first) {
        let cluster = cluster();
        ctx.run(SetHostedChannel { cluster, channel }).await?;
    }
    for gate in &hop.acknowledged {
        let step = AcknowledgeGate { gate: gate.clone() };
        let cluster = cluster();
        ctx.run(InHosted { cluster, step }).await?;
    }
    let health = AwaitHostedHealthy {
        before_minor: hop.leaves_minor,
        ..run.health()
    };
    run.healthy_before(&hop.name, health).await?;
    await_whole(ctx, &AwaitEtcdWhole::of(&run.cluster)).await?;
    let offer = AwaitHostedOffer {
        cluster: cluster(),
        release: hop.change.to.clone(),
        accepted_risks: run.input.query.accepted_risks.clone(),
        from_saved_graph: !run.input.query.graphs.is_empty(),
    };
    let step = |_| {
        ctx.run(offer.clone())
            .timeout(OFFER_LIMIT)
            .retry(WAIT_RETRIES)
    };
    retry_or_ask(ctx, &format!("{}-offered", hop.name), step).await?;
    if !run.input.snapshot {
        return Ok(None);
    }
    let snapshot = take_snapshot(ctx, &run.cluster).await?;
    ctx.status(format!("control plane to {}", hop.change.to.version));
    Ok(Some(format!(
        "before {}: {}",
        hop.change.to.version,
        snapshot.summary()
    )))
}

/// Waits for an accepted release, then resumes the health checks.
async fn finish(
    run: &mut HostedUpdateRun<'_>,
    name: &str,
    release: &Release,
) -> WorkflowResult<()> {
    let ctx = run.ctx;
    let wait = AwaitHostedControlPlane {
        cluster: run.cluster.clone(),
        release: release.clone(),
        with_api: run.found.with_api,
        expected: run.input.hop_time.unwrap_or(HOP_TIME),
    };
    let limit = wait_limit(wait.expected);
    let step = |_| ctx.run(wait.clone()).timeout(limit).retry(WAIT_RETRIES);
    let evidence = retry_or_ask(ctx, name, step).await?;
    run.evidence.push(evidence);
    run.reached = Some(release.clone());
    run.changes.rolling = None;
    run.changes.revert().await
}
