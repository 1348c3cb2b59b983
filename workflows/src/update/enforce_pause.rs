//! When a run gets its guard, and what `--enforce-pause` means in runs of earlier releases: the API
//! server refuses to unpause the pools that a run holds.

use windlass_activities::openshift::enforce_pause::{
    AllowUnpause, DeletePausePolicy, EnforcePause, HELD_BY, POLICIES_SINCE, POLICY,
};
use windlass_activities::release::{Minor, Release};
use windlass_activities::text::recorded::revert_by_hand;
use windlass_cluster::PoolName;
use windlass_engine::WorkflowResult;

use super::guard::{set_up_guard, set_up_guard_if_allowed};
use super::settings::UpdateSettings;
use crate::run::{Change, Rank, Run};
use crate::steps::pools::{is_guarded, paused_pool};

/// Puts the paused pools under the policy, as soon as the control plane's `release` has
/// policies. It is not kept in force: removing the annotation is how a person overrides it.
pub(super) async fn enforce_pause(
    run: &Run,
    settings: &UpdateSettings,
    release: &Release,
) -> WorkflowResult<()> {
    let keys = run.pending(Rank::Pool);
    let pools = keys.iter().filter_map(|key| paused_pool(key));
    let pools: Vec<PoolName> = pools.map(PoolName::new).collect();
    if Minor::of(&release.version) < POLICIES_SINCE || is_enforced(run) || is_guarded(run) {
        return Ok(());
    }
    // Even without a pool to hold, there may be the guard of a lost run to lift.
    if settings.tickets || settings.left_guard {
        return set_up_guard(run, pools).await;
    }
    if pools.is_empty() || settings.no_enforce_pause {
        return Ok(());
    }
    if !settings.enforce_pause {
        if settings.guards_cluster {
            set_up_guard_if_allowed(run, pools).await?;
        }
        return Ok(());
    }
    let text = revert_by_hand(
        format!("admission policy {POLICY} keeps pools from being unpaused"),
        "remove it",
        format!(
            "oc annotate mcp --all {HELD_BY}-; oc delete \
             validatingadmissionpolicybinding,validatingadmissionpolicy {POLICY}"
        ),
    );
    let change = Change::new(&format!("admission-policy/{POLICY}"), text, Rank::PausePolicy);
    run.change_undone_by(change, DeletePausePolicy {})?;
    run.step(EnforcePause { pools }).or_ask("enforce-pause").await
}

/// Lets the run's own unpause of this pool through.
pub(super) async fn allow_unpause(run: &Run, pool: &PoolName) -> WorkflowResult<()> {
    if is_enforced(run) {
        run.step(AllowUnpause { pool: pool.clone() }).await?;
    }
    Ok(())
}

/// Puts it under the policy again, between two windows.
pub(super) async fn refuse_unpause(run: &Run, pool: &PoolName) -> WorkflowResult<()> {
    if is_enforced(run) {
        let pools = vec![pool.clone()];
        let enforce = run.step(EnforcePause { pools });
        enforce.or_ask("enforce-pause").await?;
    }
    Ok(())
}

fn is_enforced(run: &Run) -> bool {
    !run.pending(Rank::PausePolicy).is_empty()
}
