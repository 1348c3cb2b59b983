//! Before the first window: people are asked in daylight, and nothing on the cluster changes until the window is open.

use std::time::Duration;

use windlass_activities::update::admin_ack;
use windlass_activities::update::control_plane::{ReadUpdateState, UpdateState};
use windlass_activities::update::release::Hop;
use windlass_engine::{Timestamp, WorkflowContext, WorkflowResult};

use super::Update;
use super::begin::{Disruptive, ready};
use super::hop::{agree_to_acknowledge, leaves_minor, needed, pin, title};

/// What comes between the opening of the window and the request for the update: the channel's updates are read, pools are paused, and
/// health is checked twice.
const PREPARATION: Duration = Duration::from_secs(15 * 60);

/// What was settled before the first change.
pub(super) struct Agreed {
    /// The first hop, with its release pinned.
    pub(super) hop: Hop,
    /// What the cluster was asked to run, read before anyone was asked anything.
    pub(super) seen: UpdateState,
    /// The version that the credentials were prepared for, if the cluster has yet to be told.
    pub(super) credentials: Option<String>,
    /// The acknowledgements that a person gave, to be written to the cluster.
    pub(super) acknowledged: Vec<admin_ack::Gate>,
    /// The latest moment at which the hop can start; none if it is bound to no window.
    pub(super) latest_start: Option<Timestamp>,
}

/// Has people decide what the first hop needs of them, then waits for a window that it fits, and for the cluster's health.
pub(super) async fn agree(ctx: &WorkflowContext, update: &Update<'_>, name: &str, hop: &Hop) -> WorkflowResult<Agreed> {
    let seen = ctx.run(ReadUpdateState {}).await?;
    let release = pin(ctx, update, name, hop).await?;
    let hop = Hop { minor: hop.minor, release: Some(release.clone()) };
    if seen.asks_for(&release) {
        // It is under way: there is no window left to wait for.
        return Ok(Agreed { hop, seen, credentials: None, acknowledged: Vec::new(), latest_start: None });
    }
    let credentials = match &update.terms.credentials {
        Some(spec) => crate::credentials::agree(ctx, name, &release, spec).await?,
        None => None,
    };
    let acknowledged = if leaves_minor(update, &release) { agree_to_acknowledge(ctx, name, &release).await? } else { Vec::new() };
    // The cluster accepts a new minor release only once it has the acknowledgements.
    let step = Disruptive { name, what: &title(&release), needs: needed(update) + PREPARATION, before_hop: false };
    let latest_start = ready(ctx, update.terms, &step).await?.map(|latest| latest.plus(PREPARATION));
    Ok(Agreed { hop, seen, credentials, acknowledged, latest_start })
}
