//! Before the first window: people are asked in daylight, and nothing on the cluster changes until the window is open.

use std::time::Duration;

use windlass_activities::update::control_plane::ReadUpdateState;
use windlass_activities::update::path::Hop;
use windlass_engine::{WorkflowContext, WorkflowResult};

use super::UpdateRun;
use super::begin::{Disruptive, ready};
use super::hop::{FirstHopApproval, confirm_acknowledgements, leaves_minor, needed, pin, title};

/// What comes between the opening of the window and the request for the update: the channel's updates are read, pools are paused, and
/// health is checked twice.
const PREPARATION: Duration = Duration::from_secs(15 * 60);

/// Has people decide what the first hop needs of them, then waits for a window that it fits, and for the cluster's health.
pub(super) async fn confirm(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    name: &str,
    hop: &Hop,
) -> WorkflowResult<FirstHopApproval> {
    let seen = ctx.run(ReadUpdateState {}).await?;
    let release = pin(ctx, update, name, hop).await?;
    let hop = Hop { minor: hop.minor, release: Some(release.clone()) };
    if seen.asks_for(&release) {
        // It is under way: there is no window left to wait for.
        return Ok(FirstHopApproval { hop, seen, credentials: None, acknowledged: Vec::new(), latest_start: None });
    }
    let credentials = match &update.terms.credentials {
        Some(spec) => crate::credentials::confirm(ctx, name, &release, spec).await?,
        None => None,
    };
    let acknowledged =
        if leaves_minor(update, &release) { confirm_acknowledgements(ctx, name, &release).await? } else { Vec::new() };
    // The cluster accepts a new minor release only once it has the acknowledgements.
    let step = Disruptive { name, what: &title(&release), needs: needed(update) + PREPARATION, before_hop: false };
    let latest_start = ready(ctx, update.terms, &step).await?.map(|latest| latest.plus(PREPARATION));
    Ok(FirstHopApproval { hop, seen, credentials, acknowledged, latest_start })
}
