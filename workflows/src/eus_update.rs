//! EUS-to-EUS update: takes the control plane through two minor versions with the other pools
//! paused, so their nodes drain and reboot once instead of twice. Source: the vendor's "Updating
//! clusters", chapter 6; docs/eus-update.md explains the deviations.

use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use windlass_activities::operators::Forecast;
use windlass_activities::preflight::Preflight;
use windlass_activities::update::graph::UNREAD;
use windlass_activities::update::path::{Hop, ResolvePath, UpdatePath};
use windlass_activities::update::release::Minor;
use windlass_cluster::Channel;
use windlass_cluster::shell::quote;
use windlass_engine::{Timestamp, WorkflowError, WorkflowResult};

use crate::canary;
use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::run::Run;
use crate::settings::UpdateSettings;
use crate::steps::accounts::Accounts;
use crate::steps::forecast::forecast_update;
use crate::steps::gitops::keep_freeze_after_hops;
use crate::steps::health_checks::{self, resume_health_checks};
use crate::steps::new_pools::KnownPools;
use crate::steps::operators::{self, Operators};
use crate::steps::pools::UnplannedPools;
use crate::steps::rhel::{self, RhelNodes};
use crate::steps::update::{self, PreflightOutcome, Update, UpdateReport, continued_by, preflight};
use crate::steps::{backup, prepull};
use crate::vsphere::ride;

/// The workflow's input, as resolved by the plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EusUpdate {
    /// The channel that has the path: `eus-4.18`.
    pub channel: Channel,
    /// The target minor release: `4.18`.
    pub target: Minor,
    /// The release of each hop by digest. The channel is then neither read nor set.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
    /// How many days the pools may stay paused; certificates must outlast them.
    pub pause_days: u32,
    /// The releases pinned and shown in the plan. The run stops if the cluster no longer offers
    /// them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<UpdatePath>,
    #[serde(
        rename = "terms",
        default,
        skip_serializing_if = "UpdateSettings::is_default"
    )]
    pub settings: UpdateSettings,
}

impl EusUpdate {
    /// The checks that need no pinned releases.
    pub fn preflight(&self, now: Timestamp) -> Preflight {
        Preflight {
            by_digest: !self.images.is_empty(),
            ..self.settings.preflight(self.target, self.pause_days, now)
        }
    }

    pub fn resolve_path(&self) -> ResolvePath {
        ResolvePath {
            channel: self.channel.clone(),
            target: self.target,
            accept_risks: self.settings.accepted_risks.clone(),
            upstream: self.settings.upstream.clone(),
            graphs: self.settings.graphs.clone(),
            images: self.images.clone(),
            registry: self.settings.registry.clone(),
        }
    }
}

pub(crate) const EUS_UPDATE: Declaration = Declaration {
    name: "eus-update",
    revision: 2,
    summary: "update from one EUS release to the next, rebooting each worker once",
    activities: &[
        update::ACTIVITIES,
        canary::ACTIVITIES,
        crate::credentials::ACTIVITIES,
        health_checks::ACTIVITIES,
        operators::ACTIVITIES,
        operators::CLUSTER_ACTIVITIES,
        backup::ACTIVITIES,
        prepull::ACTIVITIES,
        rhel::ACTIVITIES,
        ride::ACTIVITIES,
        &[Activities::Always(cards! { update::path::{ResolvePath} })],
    ],
    scope: RoleScope::Cluster,
    options: |input| Ok(input.to::<EusUpdate>()?.settings.into()),
    register: |declaration, registry| declaration.bind(registry, eus_update),
};

/// Updates from one EUS release to the next.
pub async fn eus_update(run: Run, input: EusUpdate) -> WorkflowResult<UpdateReport> {
    keep_freeze_after_hops(&run, &input.settings, None);
    let mut findings = preflight(&run, checks(&run, &input)).await?;
    backup::check_backup(&run, input.settings.etcd_backup.as_ref()).await?;
    ride::check_ride(&run, &input.settings).await?;
    let path = pin_releases(&run, &input).await?;
    (findings.check_mirror(&run, &input.settings, &path.hops)).await?;
    let forecast = forecast_update(&run, &input.settings, &path.from, &path.hops).await?;
    let update = update_along(&run, &input, &path, findings, &forecast);
    update.check_rhel_nodes(path.hops.last()).await?;
    let Some(first) = path.hops.first() else {
        // An earlier run has updated the control plane.
        return update.finish_paused_pools().await;
    };
    let slot = update.approve_first_slot().await?;
    let mut first_hop = update.approve_first_hop_and_await_window(first).await?;
    update.set_channel(update.channel).await?;
    let waves = update.form_canary_waves().await?;
    let pools = update.pause_health_checks_and_pools(&waves).await?;

    let the_rest = async {
        update.update_operators(slot, first_hop.as_mut()).await?;
        // No way back. Each hop has its gates and its window, and reboots the control plane only.
        // The operators follow it.
        let mut releases = Vec::new();
        for (number, hop) in (1..).zip(&path.hops) {
            let hopping = update.update_control_plane(number, hop, first_hop.take());
            releases.push(hopping.await?);
        }
        // The other nodes drain and reboot once, pool by pool, each pool in a window.
        for pool in &pools {
            update.approve_and_unpause_pool(pool, &waves).await?;
            update.soak_if_canary(&pool.name, &waves).await?;
        }
        let others = Box::pin(update.unpause_other_pools(&waves)).await?;
        canary::dissolve(&run, &waves).await?;
        resume_health_checks(&run).await?;
        let pools = [pools.as_slice(), &others].concat();
        update.verify(releases, &pools, &waves).await
    };
    // Certificates expire while the pools are paused.
    update.keeping_watch(&pools, the_rest).await
}

fn update_along<'a>(
    run: &'a Run,
    input: &'a EusUpdate,
    path: &'a UpdatePath,
    findings: PreflightOutcome,
    forecast: &'a Forecast,
) -> Update<'a> {
    keep_freeze_after_hops(run, &input.settings, Some(&path.from));
    let target = input.target;
    let images = input.images.iter().map(quote);
    let images: String = images.flat_map(|it| [" --to-image ".into(), it]).collect();
    continued_by(
        run,
        &input.settings,
        &format!("windlass start eus-update --to {target}{images}"),
    );
    Update {
        run,
        settings: &input.settings,
        from: &path.from,
        hops: &path.hops,
        channel: input.images.is_empty().then_some(&input.channel),
        shown: findings.shown,
        mirror: findings.mirror,
        by_digest: !input.images.is_empty(),
        operators: Operators::of_update(run, &input.settings, forecast),
        hops_pause_checks: OnceLock::new(),
        rhel: RhelNodes::default(),
        known_pools: KnownPools::default(),
        accounts: Accounts::new(run),
        unplanned: UnplannedPools::default(),
    }
}

fn checks(run: &Run, input: &EusUpdate) -> Preflight {
    let mut preflight = input.preflight(run.now());
    if let Some(planned) = &input.planned
        && run.patched("preflight-of-releases")
    {
        preflight.releases = planned
            .hops
            .iter()
            .filter_map(|hop| hop.release.clone())
            .collect();
    }
    preflight
}

/// Pins the releases by digest, and stops if they differ from the plan's.
async fn pin_releases(run: &Run, input: &EusUpdate) -> WorkflowResult<UpdatePath> {
    let mut resolve = input.resolve_path();
    resolve
        .upstream
        .take_if(|_| !run.patched("path-from-upstream"));
    let found = run.step(resolve).await;
    match (&input.planned, found) {
        (None, found) => found,
        (Some(planned), Ok(path)) if planned.hops == path.hops => Ok(path),
        // The graph was readable at plan time, and the cluster must still offer each release before
        // its hop.
        (Some(planned), found)
            if is_unread(planned, &found) && run.patched("plan-without-graph") =>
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
