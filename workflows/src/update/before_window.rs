//! Collects approvals in working hours, before the first window. Nothing on the cluster changes
//! until it opens.

use std::time::Duration;

use windlass_activities::update::control_plane::ReadUpdateState;
use windlass_activities::update::path::Hop;
use windlass_engine::{WorkflowContext, WorkflowResult};

use super::UpdateRun;
use super::begin::{Disruptive, ready};
use super::hop::{FirstHopApproval, confirm_acknowledgements, leaves_minor, needed, pin, title};

/// Time from the window opening to the update request: reading the channel's updates, pausing
/// pools, and two health checks.
const PREPARATION: Duration = Duration::from_secs(15 * 60);

/// Collects the first hop's approvals, then waits for a long enough window and a healthy cluster.
pub(super) async fn confirm(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    name: &str,
    hop: &Hop,
) -> WorkflowResult<FirstHopApproval> {
    let seen = ctx.run(ReadUpdateState {}).await?;
    let release = pin(ctx, update, name, hop).await?;
    let hop = Hop {
        minor: hop.minor,
        release: Some(release.clone()),
    };
    if seen.asks_for(&release) {
        // Already in progress, so there is no window to wait for.
        return Ok(FirstHopApproval {
            hop,
            seen,
            credentials: None,
            acknowledged: Vec::new(),
            latest_start: None,
        });
    }
    let credentials = match &update.terms.credentials {
        Some(spec) => crate::credentials::confirm(ctx, name, &release, spec).await?,
        None => None,
    };
    let acknowledged = if leaves_minor(update, &release) {
        confirm_acknowledgements(ctx, name, &release).await?
    } else {
        Vec::new()
    };
    // The cluster accepts a new minor release only once it has the acknowledgements.
    let step = Disruptive {
        name,
        what: &title(&release),
        needs: needed(update) + PREPARATION,
        before_hop: false,
    };
    let latest_start = ready(ctx, update.terms, &step)
        .await?
        .map(|latest| latest.plus(PREPARATION));
    Ok(FirstHopApproval {
        hop,
        seen,
        credentials,
        acknowledged,
        latest_start,
    })
}
