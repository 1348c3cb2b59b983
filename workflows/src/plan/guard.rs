//! What a plan says about the guard of an update.

use windlass_activities::openshift::enforce_pause::POLICIES_SINCE;
use windlass_activities::openshift::guard::{
    CloseHeldPools, FindGuardObstacle, GuardPools, LiftGuard,
};
use windlass_activities::openshift::pool::ReleasePool;
use windlass_activities::openshift::round::OpenRound;
use windlass_activities::update::control_plane::RequestUpdate;
use windlass_engine::dry_run::ActivityRequest;

use super::predicted::{input, is, predicted, results};
use super::sources::PlanSources;

/// Whether the step sets the guard up or lifts it.
pub(super) fn is_of_guard(asked: &ActivityRequest) -> bool {
    is::<GuardPools>(asked) || is::<CloseHeldPools>(asked) || is::<LiftGuard>(asked)
}

/// One line, if pools wait without it at any time. With `--enforce-pause`, a check says so.
pub(super) fn weaker_promise(sources: &PlanSources<'_>) -> Option<String> {
    let settings = &sources.draft.options.settings;
    let dry_run = &sources.draft.dry_run;
    let steps = || predicted(dry_run).map(|(asked, _)| asked);
    let has_pools = steps().any(|it| is::<ReleasePool>(it) || is::<OpenRound>(it));
    let first = steps().find(|it| is::<GuardPools>(it) || is::<RequestUpdate>(it));
    let is_guarded_at_once = first.is_some_and(is::<GuardPools>);
    if !settings.guards_cluster || settings.enforce_pause || !has_pools || is_guarded_at_once {
        return None;
    }
    let (when, why) = match results::<FindGuardObstacle>(dry_run).flatten().next() {
        Some(obstacle) => ("with this login".to_owned(), format!("; {obstacle}")),
        None if settings.no_enforce_pause => ("with --no-enforce-pause".to_owned(), String::new()),
        None => (format!("before {POLICIES_SINCE}"), String::new()),
    };
    let why = why.replace("WORKFLOW", sources.workflow);
    Some(format!(
        "pause: {when}, all nodes of a pool reboot if others unpause it, or if windlass crashes \
         while it is unpaused{why}"
    ))
}

/// One line for each pool that rolls and has its own image. Tickets name only a configuration.
pub(super) fn uncovered_rebuilds(sources: &PlanSources<'_>) -> Vec<String> {
    let rolled: Vec<_> = predicted(&sources.draft.dry_run)
        .filter_map(|(asked, _)| {
            let in_rounds = input::<OpenRound>(asked).map(|it| it.seen.pool);
            in_rounds.or_else(|| input::<ReleasePool>(asked).map(|it| it.pool))
        })
        .collect();
    let pools = sources.inventory.image_pools.iter();
    let pools = pools.filter(|pool| rolled.iter().any(|it| it.as_str() == pool.as_str()));
    let line = |pool| {
        format!(
            "image: an approval does not cover a rebuild of the image of pool {pool}, which would \
             roll without a new gate; leave its MachineOSConfig unchanged until the run ends"
        )
    };
    pools.map(line).collect()
}
