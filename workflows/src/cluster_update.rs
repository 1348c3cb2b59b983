//! A patch or single-minor cluster update, built on the steps of the EUS-to-EUS update.

use serde::{Deserialize, Serialize};
use windlass_activities::preflight::Preflight;
use windlass_activities::update::graph::UNREAD;
use windlass_activities::update::path::Hop;
use windlass_activities::update::release::{Minor, Release};
use windlass_activities::update::target::{CheckDisconnected, ResolveTarget, UpdateTarget, Wanted};
use windlass_cluster::shell::quote;
use windlass_cluster::{Channel, PoolName};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::temporary_changes::HEALTH_CHECK_ACTIVITIES;
use crate::terms::Terms;
use crate::update::{UpdateRun, execute};

/// The workflow's input, as resolved by the plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterUpdate {
    /// The channel to follow; defaults to the cluster's current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<Channel>,
    pub wanted: Wanted,
    /// How many days the pools may stay paused; certificates must outlast them.
    pub pause_days: u32,
    /// The target shown in the plan. The run stops if the cluster no longer offers it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<UpdateTarget>,
    #[serde(default, skip_serializing_if = "Terms::is_default")]
    pub terms: Terms,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterReport {
    /// The starting release.
    pub from: Release,
    /// The releases applied: one.
    pub through: Vec<Release>,
    /// The pools that were paused and released, in order.
    pub pools: Vec<PoolName>,
    /// Findings of the final cluster check, one line each.
    pub evidence: Vec<String>,
}

pub(crate) const CLUSTER_UPDATE: Declaration = Declaration {
    name: "cluster-update",
    revision: 1,
    summary: "update to another patch release, or to the next minor release",
    activities: &[
        crate::update::ACTIVITIES,
        crate::canary::ACTIVITIES,
        crate::credentials::ACTIVITIES,
        HEALTH_CHECK_ACTIVITIES,
        &[Activities::Always(cards![ResolveTarget])],
    ],
    scope: RoleScope::Cluster,
    register: |declaration, registry| declaration.bind(registry, cluster_update),
};

/// Updates the cluster to one release.
pub async fn cluster_update(
    ctx: WorkflowContext,
    input: ClusterUpdate,
) -> WorkflowResult<ClusterReport> {
    ctx.status("checking the cluster before anything is changed");
    let target = resolve_target(&ctx, &input).await?;
    // Assume that a digest-only release is in the current minor until the cluster reports
    // otherwise.
    let known = if target.release.is_named() {
        &target.release
    } else {
        &target.from
    };
    let minor = Minor::of(&known.version);
    // The control plane is already updated if an earlier run ended with pools still paused.
    let is_there = target.release == target.from;
    let preflight = input.terms.preflight(minor, input.pause_days, ctx.now());
    let longest_step = preflight.longest_step.clone().filter(|_| !is_there);
    let report = ctx
        .run(Preflight {
            hops: vec![minor],
            releases: vec![target.release.clone()],
            longest_step,
            ..preflight
        })
        .await?;
    report
        .refuse_blocked()
        .map_err(|error| WorkflowError::Failed(format!("preflight: {error}")))?;
    if target.disconnected {
        check_disconnected(&ctx, &target).await?;
    }
    // A digest-only release is not in any update list.
    let offered = target.release.is_named() && !target.disconnected;
    let hop = Hop {
        minor,
        release: Some(target.release.clone()),
    };
    let update = UpdateRun {
        new_channel: input.channel.as_ref(),
        channel: target.channel.as_ref().filter(|_| offered),
        from: &target.from,
        hops: if is_there {
            &[]
        } else {
            std::slice::from_ref(&hop)
        },
        terms: &input.terms,
        continue_command: continue_command(&target.release),
    };
    let done = execute(&ctx, &update).await?;
    Ok(ClusterReport {
        from: target.from.clone(),
        through: done.through,
        pools: done.pools,
        evidence: done.evidence,
    })
}

/// Fails if the release differs from the planned one.
async fn resolve_target(
    ctx: &WorkflowContext,
    input: &ClusterUpdate,
) -> WorkflowResult<UpdateTarget> {
    let found = ctx
        .run(ResolveTarget {
            channel: input.channel.clone(),
            wanted: input.wanted.clone(),
            accept_risks: input.terms.accepted_risks.clone(),
            upstream: input.terms.upstream.clone(),
            graphs: input.terms.graphs.clone(),
        })
        .await;
    let target = match (&input.planned, found) {
        // The list was readable at plan time, and the cluster must still offer the release before
        // the hop.
        (Some(planned), Err(WorkflowError::Activity { error, .. }))
            if UNREAD.contains(&error.code.as_str()) && ctx.patched("plan-without-graph") =>
        {
            planned.clone()
        }
        (_, found) => found?,
    };
    if let Some(planned) = input
        .planned
        .as_ref()
        .filter(|planned| planned.release != target.release)
    {
        return Err(WorkflowError::Failed(format!(
            "the release on offer has changed since the plan: planned {}, now {}. Nothing was \
             changed; plan again",
            planned.release.title(),
            target.release.title()
        )));
    }
    Ok(target)
}

async fn check_disconnected(ctx: &WorkflowContext, target: &UpdateTarget) -> WorkflowResult<()> {
    let there = ctx
        .run(CheckDisconnected {
            release: target.release.clone(),
        })
        .await?;
    if !there.findings.is_empty() {
        let lacks: Vec<String> = there
            .findings
            .iter()
            .map(|finding| format!("{}: {}", finding.what, finding.remedy))
            .collect();
        return Err(WorkflowError::Failed(format!(
            "the cluster can't verify or fetch the release yet: {}",
            lacks.join("; ")
        )));
    }
    Ok(())
}

/// The command that continues an update of this kind.
fn continue_command(release: &Release) -> String {
    if release.is_named() {
        format!("windlass start cluster-update --to {}", release.version)
    } else {
        format!(
            "windlass start cluster-update --to-image {}",
            quote(&release.image)
        )
    }
}
