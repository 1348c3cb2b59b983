//! What a plan says about the guard of an update.

use windlass_activities::openshift::enforce_pause::POLICIES_SINCE;
use windlass_activities::openshift::guard::{
    CloseHeldPools, FindGuardObstacle, GuardPools, LiftGuard,
};
use windlass_activities::openshift::pool::ReleasePool;
use windlass_activities::openshift::round::OpenRound;
use windlass_activities::rbac::name_workflow;
use windlass_activities::update::control_plane::RequestUpdate;
use windlass_engine::dry_run::ActivityRequest;

use super::predicted::{is, predicted, results};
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
    let why = name_workflow(&why, sources.workflow);
    Some(format!("pause: {when}, all nodes of a pool reboot if others unpause it{why}"))
}
