//! `hosted-update`: the control plane minor by minor, then each node pool once.

mod hop;
mod pool;
mod run;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::etcd::{AwaitEtcdWhole, CheckEtcd};
use windlass_activities::hosted::guest::InHosted;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::pools::{
    AwaitNodePool, CheckPoolDrains, DeletePoolMachine, ListPoolMachines,
};
use windlass_activities::hosted::remediation::{ListHostedHealthChecks, SetPoolHealthCheck};
use windlass_activities::hosted::update::{
    AwaitHostedControlPlane, AwaitHostedOffer, AwaitReleaseAccepted, CheckHostedUpdate, HostedPath,
    ReadHostedGates, RemoveForcedUpdate, RequestHostedRelease, RequestPoolRelease,
    SetHostedChannel, UpdateFindings, WithdrawHostedRelease,
};
use windlass_activities::update::admin_ack::AcknowledgeGate;
use windlass_activities::update::health::ProbeHealth;
use windlass_activities::update::node_health::{PauseNodeHealthCheck, ResumeNodeHealthCheck};
use windlass_activities::update::release::Release;
use windlass_cluster::HostedName;
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::changes::HostedReverts;
use super::steps::{CHECKS_LIMIT, await_healthy};
use crate::declaration::{Activities, Declaration, RoleScope, cards};
pub use run::HostedUpdate;
use run::HostedUpdateRun;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedUpdateReport {
    pub cluster: HostedName,
    pub from: Release,
    /// The releases that the control plane went through, in order.
    pub through: Vec<Release>,
    /// The pools that were updated, in order.
    pub pools: Vec<String>,
    pub evidence: Vec<String>,
}

pub(crate) const HOSTED_UPDATE: Declaration = Declaration {
    name: "hosted-update",
    revision: 1,
    summary: "update a hosted cluster: its control plane, then each node pool once",
    activities: &[
        super::terms::ACTIVITIES,
        super::etcd_snapshot::SNAPSHOT_ACTIVITIES,
        &[
            Activities::Always(cards![
                AwaitEtcdWhole,
                AwaitHostedControlPlane,
                AwaitHostedHealthy,
                AwaitHostedOffer,
                AwaitNodePool,
                AwaitReleaseAccepted,
                CheckEtcd,
                CheckHostedUpdate,
                CheckPoolDrains,
                InHosted<AcknowledgeGate>,
                InHosted<PauseNodeHealthCheck>,
                InHosted<ResumeNodeHealthCheck>,
                ListHostedHealthChecks,
                ProbeHealth,
                ReadHostedGates,
                RemoveForcedUpdate,
                RequestHostedRelease,
                RequestPoolRelease,
                SetHostedChannel,
                SetPoolHealthCheck,
                WithdrawHostedRelease
            ]),
            Activities::Conditional(cards![DeletePoolMachine, ListPoolMachines]),
        ],
    ],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_update),
};

async fn hosted_update(
    ctx: WorkflowContext,
    input: HostedUpdate,
) -> WorkflowResult<HostedUpdateReport> {
    let found = check(&ctx, &input).await?;
    let Some(path) = &found.path else {
        return Err(WorkflowError::Failed("there is no update path".to_owned()));
    };
    let mut run = HostedUpdateRun {
        ctx: &ctx,
        input: &input,
        cluster: input.terms.target(),
        found: &found,
        path,
        changes: HostedReverts::new(&ctx, input.terms.target()),
        reached: None,
        pools_done: 0,
        evidence: Vec::new(),
    };
    let outcome = Box::pin(update(&mut run)).await;
    let left = what_is_left(&run);
    let notes = |rolling: Option<String>| {
        let has_changed = rolling.is_some() || run.reached.is_some() || run.pools_done > 0;
        let rolling = rolling.map(|what| format!("{what} was accepted, and continues by itself."));
        rolling
            .into_iter()
            .chain(left.filter(|_| has_changed))
            .collect()
    };
    run.changes.end(outcome, notes).await?;
    run.evidence.extend(left_behind(&input, &found, path));
    Ok(HostedUpdateReport {
        cluster: input.terms.cluster.clone(),
        from: path.from.clone(),
        through: path.under_way.iter().chain(&path.hops).cloned().collect(),
        pools: found.pools.iter().map(|pool| pool.name.clone()).collect(),
        evidence: run.evidence,
    })
}

async fn check(ctx: &WorkflowContext, input: &HostedUpdate) -> WorkflowResult<UpdateFindings> {
    ctx.status("checking the hosted cluster before anything is changed");
    let cluster = input.terms.target();
    let check = CheckHostedUpdate {
        cluster: cluster.clone(),
        query: input.query.clone(),
        pools: input.pools.clone(),
    };
    let mut found = ctx.run(check).timeout(CHECKS_LIMIT).await?;
    // During an update that is under way, etcd itself may be rolling.
    if found
        .path
        .as_ref()
        .is_none_or(|path| path.under_way.is_none())
    {
        let etcd = ctx.run(CheckEtcd { cluster }).timeout(CHECKS_LIMIT).await?;
        found.findings.merge(etcd.findings);
    }
    input.terms.require(&found.findings)?;
    Ok(found)
}

async fn update(run: &mut HostedUpdateRun<'_>) -> WorkflowResult<()> {
    hop::update_control_plane(run).await?;
    for pool in &run.found.pools {
        pool::update_pool(run, pool).await?;
    }
    run.ctx.status("verifying the hosted cluster");
    let evidence = await_healthy(run.ctx, "final-verification", run.health()).await?;
    run.evidence.push(evidence);
    Ok(())
}

/// The command that updates these pools, after the control plane if need be.
fn start_command(input: &HostedUpdate, path: &HostedPath, pools: &[&str]) -> String {
    let pools = if pools.is_empty() {
        "none".to_owned()
    } else {
        pools.join(",")
    };
    format!(
        "windlass start hosted-update --cluster {} --to {} --pools {pools}",
        input.terms.cluster,
        path.target().version
    )
}

/// How to continue after a run that ends early.
fn what_is_left(run: &HostedUpdateRun<'_>) -> Option<String> {
    let pools = run.found.pools.iter().skip(run.pools_done);
    let pools: Vec<&str> = pools.map(|pool| pool.name.as_str()).collect();
    let target = &run.path.target().version;
    let is_there = run.reached.as_ref().unwrap_or(&run.path.from).version == *target;
    let left = match (is_there, pools.is_empty()) {
        (true, true) => return None,
        (true, false) => format!("Node pools not at {target} yet: {}", pools.join(", ")),
        (false, _) => format!("The control plane is not at {target} yet"),
    };
    Some(format!(
        "{left}. To continue, with the same windows and accepted risks: {}",
        start_command(run.input, run.path, &pools)
    ))
}

fn left_behind(input: &HostedUpdate, found: &UpdateFindings, path: &HostedPath) -> Option<String> {
    let pools: Vec<&str> = found.left_behind.iter().map(String::as_str).collect();
    (!pools.is_empty()).then(|| {
        format!(
            "node pools left behind {}: {}; to update them: {}",
            path.target().version,
            pools.join(", "),
            start_command(input, path, &pools)
        )
    })
}
