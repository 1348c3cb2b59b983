//! The inputs of a plan, and queries on them.

use windlass_activities::card::ClusterActivity;
use windlass_activities::network::reboot::AwaitReboots;
use windlass_activities::network::switch::SwitchPlugin;
use windlass_activities::openshift::estimate::Estimates;
use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::update::inventory::Inventory;
use windlass_engine::dry_run::{ActivityRequest, DryRunStep};
use windlass_engine::{Effect, Json, Registry};

use super::oracle::Draft;
use super::predicted::{is, predicted, results};
use crate::{CLUSTER_UPDATE, EUS_UPDATE};

/// The inputs to a plan.
pub struct PlanSources<'a> {
    /// The workflow's registered name.
    pub workflow: &'a str,
    /// The cluster's id.
    pub cluster: &'a str,
    /// The run's input.
    pub input: &'a Json,
    /// The dry run.
    pub draft: &'a Draft,
    /// The cluster as the plan pins it.
    pub inventory: &'a Inventory,
    /// Step duration estimates and their sources.
    pub estimates: &'a Estimates,
    /// Additional notes for the user.
    pub notes: Vec<String>,
    /// Provides each activity's requests.
    pub registry: &'a Registry,
}

/// Extracts values from an activity's predicted results, in order.
pub(super) fn from_results<A: ClusterActivity, R>(
    sources: &PlanSources<'_>,
    extract: impl Fn(A::Output) -> Vec<R>,
) -> Vec<R> {
    let outputs = results::<A>(&sources.draft.dry_run);
    outputs.flat_map(extract).collect()
}

/// P50 and P90 of the pod network outage, in seconds: from the plugin switch until the cluster is
/// healthy.
pub(super) fn outage(sources: &PlanSources<'_>) -> Option<(u64, u64)> {
    let steps = sources.draft.steps();
    let at = |name: &str| {
        let is = |step: &DryRunStep| matches!(step, DryRunStep::Activity { asked, .. } if asked.activity == name);
        steps.iter().position(|timed| is(&timed.what))
    };
    let from = at(SwitchPlugin::NAME.as_str())?;
    let to = at(AwaitReboots::NAME.as_str())?;
    let within = sources.draft.spreads.get(from..=to)?;
    Some((
        within.iter().map(|spread| spread.p50_seconds).sum(),
        within.iter().map(|spread| spread.p90_seconds).sum(),
    ))
}

/// Whether it is an update that leaves the control plane alone.
pub(super) fn has_no_hops(sources: &PlanSources<'_>) -> bool {
    [CLUSTER_UPDATE, EUS_UPDATE].contains(&sources.workflow)
        && sources.draft.dry_run.end.is_ok()
        && activities::<AwaitControlPlane>(sources).next().is_none()
}

/// Whether a plan lists it.
pub fn is_step(asked: &ActivityRequest) -> bool {
    let short_read =
        ["read-", "list-", "find-"].iter().any(|prefix| asked.activity.starts_with(prefix));
    !(short_read && asked.class == Effect::Observe)
}

pub(super) fn activities<'a, A: ClusterActivity>(
    sources: &'a PlanSources<'_>,
) -> impl Iterator<Item = &'a ActivityRequest> {
    let all = predicted(&sources.draft.dry_run).map(|(asked, _)| asked);
    all.filter(|asked| is::<A>(asked))
}
