//! EUS-to-EUS update: takes the control plane through two minor versions while the other pools stay paused, so that each of
//! their nodes drains and reboots once instead of twice. Source: the vendor's "Updating clusters", chapter 6; what is done
//! otherwise, and why, is in docs/eus-update.md.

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

/// What is to be done, as the plan resolved it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EusUpdate {
    /// The channel that has the path: `eus-4.18`.
    pub channel: Channel,
    /// The target minor release: `4.18`.
    pub target: Minor,
    /// How many days the pools may stay paused; certificates must outlast them.
    pub pause_days: u32,
    /// The releases that the plan pinned and a person saw; the run stops if the cluster no longer offers them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<UpdatePath>,
    /// What else was settled.
    #[serde(default, skip_serializing_if = "Terms::is_default")]
    pub terms: Terms,
}

/// What was done.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EusReport {
    /// The release before.
    pub from: Release,
    /// The releases gone through, in order.
    pub through: Vec<Release>,
    /// The pools that were held and let go, in order.
    pub pools: Vec<PoolName>,
    /// What the last look at the cluster showed, one line each.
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

/// Goes from one EUS release to the next.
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
    Ok(EusReport { from: path.from.clone(), through: done.through, pools: done.pools, evidence: done.evidence })
}

/// Looks at everything that would stop the update half way, before anything is changed.
async fn run_preflight(ctx: &WorkflowContext, input: &EusUpdate) -> WorkflowResult<()> {
    ctx.status("checking the cluster before anything is changed");
    let mut preflight = input.terms.preflight(input.target, input.pause_days, ctx.now());
    if let Some(planned) = &input.planned
        && ctx.patched("preflight-of-releases")
    {
        preflight.releases = planned.hops.iter().filter_map(|hop| hop.release.clone()).collect();
    }
    let report = ctx.run(preflight).await?;
    report.refuse_blocked().map_err(|error| WorkflowError::Failed(format!("preflight: {error}")))
}

/// Pins the releases by digest, and stops if they are no longer those that the plan showed.
async fn pin_releases(ctx: &WorkflowContext, input: &EusUpdate) -> WorkflowResult<UpdatePath> {
    let resolve = ResolvePath {
        channel: input.channel.clone(),
        target: input.target,
        accept_risks: input.terms.accepted_risks.clone(),
        upstream: input.terms.upstream.clone().filter(|_| ctx.patched("path-from-upstream")),
        graphs: input.terms.graphs.clone(),
    };
    let found = ctx.run(resolve).await;
    match (&input.planned, found) {
        (None, found) => found,
        (Some(planned), Ok(path)) if planned.hops == path.hops => Ok(path),
        // The graph could be read for the plan; before each hop the cluster itself must offer its release.
        (Some(planned), found) if is_unread(planned, &found) && ctx.patched("plan-without-graph") => Ok(planned.clone()),
        (Some(planned), Ok(path)) => Err(WorkflowError::Failed(format!(
            "the update path has changed since the plan: planned {}, now {}. Nothing was changed; plan again",
            describe_hops(&planned.hops),
            describe_hops(&path.hops)
        ))),
        (Some(_), Err(error)) => Err(error),
    }
}

/// Whether nothing speaks against the plan but that its releases can't be looked up from here now.
fn is_unread(planned: &UpdatePath, found: &WorkflowResult<UpdatePath>) -> bool {
    let agrees =
        |(planned, now): (&Hop, &Hop)| planned.minor == now.minor && (now.release.is_none() || now.release == planned.release);
    match found {
        Ok(path) => planned.hops.len() == path.hops.len() && planned.hops.iter().zip(&path.hops).all(agrees),
        Err(WorkflowError::Activity { error, .. }) => UNREAD.contains(&error.code.as_str()),
        Err(_) => false,
    }
}

fn describe_hops(hops: &[Hop]) -> String {
    if hops.is_empty() {
        return "only the pools that are still paused".to_owned();
    }
    let name = |hop: &Hop| hop.release.as_ref().map_or_else(|| hop.minor.to_string(), |release| release.version.to_string());
    hops.iter().map(name).collect::<Vec<_>>().join(" and ")
}
