//! EUS-to-EUS update: takes the control plane through two minor versions with the other pools
//! paused, so their nodes drain and reboot once instead of twice. Source: the vendor's "Updating
//! clusters", chapter 6; docs/eus-update.md explains the deviations.

use serde::{Deserialize, Serialize};
use windlass_activities::update::graph::UNREAD;
use windlass_activities::update::path::{Hop, ResolvePath, UpdatePath};
use windlass_activities::update::release::{Minor, Release};
use windlass_cluster::{Channel, PoolName};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::temporary_changes::HEALTH_CHECK_ACTIVITIES;
use crate::terms::Terms;
use crate::update::{UpdateRun, execute};

/// The workflow's input, as resolved by the plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EusUpdate {
    /// The channel that has the path: `eus-4.18`.
    pub channel: Channel,
    /// The target minor release: `4.18`.
    pub target: Minor,
    /// How many days the pools may stay paused; certificates must outlast them.
    pub pause_days: u32,
    /// The releases pinned and shown in the plan. The run stops if the cluster no longer offers
    /// them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<UpdatePath>,
    #[serde(default, skip_serializing_if = "Terms::is_default")]
    pub terms: Terms,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EusReport {
    /// The starting release.
    pub from: Release,
    /// The releases applied, in order.
    pub through: Vec<Release>,
    /// The pools that were paused and released, in order.
    pub pools: Vec<PoolName>,
    /// Findings of the final cluster check, one line each.
    pub evidence: Vec<String>,
}

pub(crate) const EUS_UPDATE: Declaration = Declaration {
    name: "eus-update",
    revision: 2,
    summary: "update from one EUS release to the next, rebooting each worker once",
    activities: &[
        crate::update::ACTIVITIES,
        crate::canary::ACTIVITIES,
        crate::credentials::ACTIVITIES,
        HEALTH_CHECK_ACTIVITIES,
        &[Activities::Always(cards![ResolvePath])],
    ],
    scope: RoleScope::Cluster,
    register: |declaration, registry| declaration.bind(registry, eus_update),
};

/// Updates from one EUS release to the next.
pub async fn eus_update(ctx: WorkflowContext, input: EusUpdate) -> WorkflowResult<EusReport> {
    run_preflight(&ctx, &input).await?;
    let path = pin_releases(&ctx, &input).await?;
    let update = UpdateRun {
        new_channel: Some(&input.channel),
        channel: Some(&input.channel),
        from: &path.from,
        hops: &path.hops,
        terms: &input.terms,
        continue_command: format!("windlass start eus-update --to {}", input.target),
    };
    let done = execute(&ctx, &update).await?;
    Ok(EusReport {
        from: path.from.clone(),
        through: done.through,
        pools: done.pools,
        evidence: done.evidence,
    })
}

/// Before any change, checks for anything that would stop the update midway.
async fn run_preflight(ctx: &WorkflowContext, input: &EusUpdate) -> WorkflowResult<()> {
    ctx.status("checking the cluster before anything is changed");
    let mut preflight = input
        .terms
        .preflight(input.target, input.pause_days, ctx.now());
    if let Some(planned) = &input.planned
        && ctx.patched("preflight-of-releases")
    {
        preflight.releases = planned
            .hops
            .iter()
            .filter_map(|hop| hop.release.clone())
            .collect();
    }
    let report = ctx.run(preflight).await?;
    report
        .refuse_blocked()
        .map_err(|error| WorkflowError::Failed(format!("preflight: {error}")))
}

/// Pins the releases by digest, and stops if they differ from the plan's.
async fn pin_releases(ctx: &WorkflowContext, input: &EusUpdate) -> WorkflowResult<UpdatePath> {
    let resolve = ResolvePath {
        channel: input.channel.clone(),
        target: input.target,
        accept_risks: input.terms.accepted_risks.clone(),
        upstream: input
            .terms
            .upstream
            .clone()
            .filter(|_| ctx.patched("path-from-upstream")),
        graphs: input.terms.graphs.clone(),
    };
    let found = ctx.run(resolve).await;
    match (&input.planned, found) {
        (None, found) => found,
        (Some(planned), Ok(path)) if planned.hops == path.hops => Ok(path),
        // The graph was readable at plan time, and the cluster must still offer each release before
        // its hop.
        (Some(planned), found)
            if is_unread(planned, &found) && ctx.patched("plan-without-graph") =>
        {
            Ok(planned.clone())
        }
        (Some(planned), Ok(path)) => Err(WorkflowError::Failed(format!(
            "the update path has changed since the plan: planned {}, now {}. Nothing was changed; \
             plan again",
            describe_hops(&planned.hops),
            describe_hops(&path.hops)
        ))),
        (Some(_), Err(error)) => Err(error),
    }
}

/// Whether the only problem is that the plan's releases can't currently be looked up from here.
fn is_unread(planned: &UpdatePath, found: &WorkflowResult<UpdatePath>) -> bool {
    let agrees = |(planned, now): (&Hop, &Hop)| {
        planned.minor == now.minor && (now.release.is_none() || now.release == planned.release)
    };
    match found {
        Ok(path) => {
            planned.hops.len() == path.hops.len() && planned.hops.iter().zip(&path.hops).all(agrees)
        }
        Err(WorkflowError::Activity { error, .. }) => UNREAD.contains(&error.code.as_str()),
        Err(_) => false,
    }
}

fn describe_hops(hops: &[Hop]) -> String {
    if hops.is_empty() {
        return "only the pools that are still paused".to_owned();
    }
    let name = |hop: &Hop| {
        hop.release.as_ref().map_or_else(
            || hop.minor.to_string(),
            |release| release.version.to_string(),
        )
    };
    hops.iter().map(name).collect::<Vec<_>>().join(" and ")
}
