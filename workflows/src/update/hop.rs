//! One hop: updates the control plane to the next minor release, or within the current one.

use std::time::Duration;

use windlass_activities::update::admin_ack::{self, AcknowledgeGate, ReadGates};
use windlass_activities::update::channel::AwaitUpdatesRetrieved;
use windlass_activities::update::control_plane::{
    AwaitControlPlane, ReadUpdateState, RequestUpdate, UpdateState,
};
use windlass_activities::update::path::{Hop, ResolveHop};
use windlass_activities::update::release::{Minor, Release};
use windlass_activities::update::target::CheckRisks;
use windlass_engine::{Gate, Timestamp, WorkflowContext, WorkflowResult};

use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;
use crate::update::UpdateRun;
use crate::update::begin::{Disruptive, ready, still_ready};

/// Measured control plane updates: P50 81 minutes, P90 under 15 hours. Beyond that a person should
/// check, and with retries that is when the run parks.
const HOP_LIMIT: Duration = Duration::from_secs(4 * 3600);

/// The operator reads the graph every few minutes and at once after a change of the channel.
const OFFER_LIMIT: Duration = Duration::from_secs(1800);

/// The decisions made before the first change.
pub(super) struct FirstHopApproval {
    /// The first hop, with its release pinned.
    pub(super) hop: Hop,
    /// The cluster's desired release, read before any gate opened.
    pub(super) seen: UpdateState,
    /// The version that the credentials were prepared for, if not yet written to the cluster.
    pub(super) credentials: Option<String>,
    /// The acknowledgements that a person gave, to be written to the cluster.
    pub(super) acknowledged: Vec<admin_ack::AdminGate>,
    /// The hop's latest start time; `None` without a window.
    pub(super) latest_start: Option<Timestamp>,
}

/// Updates the control plane by one hop, reusing approvals from before the first window.
pub(super) async fn hop(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    name: &str,
    hop: &Hop,
    agreed: Option<FirstHopApproval>,
) -> WorkflowResult<Release> {
    ctx.status(format!("control plane to {}", hop.minor));
    let hop = agreed.as_ref().map_or(hop, |agreed| &agreed.hop);
    // Read before any gate opens, so that a retarget during the wait is detected, not overwritten.
    let seen = match &agreed {
        Some(agreed) => agreed.seen.clone(),
        None => ctx.run(ReadUpdateState {}).await?,
    };
    let release = match &hop.release {
        Some(release) if seen.asks_for(release) => release.clone(),
        Some(_) | None => prepare(ctx, update, name, hop, agreed.as_ref()).await?,
    };
    let updated = retry_or_ask(ctx, name, |tries| {
        let release = release.clone();
        let seen = seen.clone();
        let accepted_risks = update.terms.accepted_risks.clone();
        async move {
            let seen = if tries == 0 {
                seen
            } else {
                ctx.run(ReadUpdateState {}).await?
            };
            ctx.run(RequestUpdate {
                release: release.clone(),
                seen,
                accepted_risks,
            })
            .await?;
            ctx.run(AwaitControlPlane { release })
                .timeout(HOP_LIMIT)
                .retry(WAIT_RETRIES)
                .await
        }
    })
    .await?;
    // A release given by digest now has a known version.
    let release = updated.release;
    pause_for_layered(ctx, update, name, &release).await?;
    Ok(release)
}

/// A hop's preconditions: the release is offered, the vendor's acknowledgements are confirmed, and
/// the cluster is healthy.
async fn prepare(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    name: &str,
    hop: &Hop,
    agreed: Option<&FirstHopApproval>,
) -> WorkflowResult<Release> {
    if let Some(channel) = update.channel {
        let wait = AwaitUpdatesRetrieved {
            channel: channel.clone(),
            offers: hop.release.clone(),
            minor: hop
                .release
                .is_none()
                .then_some(hop.minor)
                .filter(|_| ctx.patched("offers-of-minor")),
            accepted_risks: update.terms.accepted_risks.clone(),
        };
        retry_or_ask(ctx, &format!("{name}-offered"), |_| {
            ctx.run(wait.clone())
                .timeout(OFFER_LIMIT)
                .retry(WAIT_RETRIES)
        })
        .await?;
    }
    let release = pin(ctx, update, name, hop).await?;
    let prepared_for = match (&update.terms.credentials, agreed) {
        (_, Some(agreed)) => agreed.credentials.clone(),
        (Some(spec), None) => crate::credentials::confirm(ctx, name, &release, spec).await?,
        (None, None) => None,
    };
    if let Some(version) = prepared_for {
        crate::credentials::declare(ctx, name, version).await?;
    }
    let new_minor = leaves_minor(update, &release);
    let acknowledged = match agreed {
        Some(agreed) => agreed.acknowledged.clone(),
        None if new_minor => confirm_acknowledgements(ctx, name, &release).await?,
        None => Vec::new(),
    };
    for gate in acknowledged {
        ctx.run(AcknowledgeGate { gate }).await?;
    }
    let step = Disruptive {
        name,
        what: &title(&release),
        needs: needed(update),
        before_hop: new_minor,
    };
    match agreed {
        Some(agreed) => still_ready(ctx, update.terms, &step, agreed.latest_start).await?,
        None => drop(ready(ctx, update.terms, &step).await?),
    }
    if !update.terms.accepted_risks.is_empty() {
        let check = CheckRisks {
            release: release.clone(),
            accepted: update.terms.accepted_risks.clone(),
        };
        retry_or_ask(ctx, &format!("{name}-risks"), |_| ctx.run(check.clone())).await?;
    }
    Ok(release)
}

/// The release of a hop; the newest that the cluster recommends now if none could be pinned before.
pub(super) async fn pin(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    name: &str,
    hop: &Hop,
) -> WorkflowResult<Release> {
    if let Some(release) = &hop.release {
        return Ok(release.clone());
    }
    let resolve = ResolveHop {
        minor: hop.minor,
        accept_risks: update.terms.accepted_risks.clone(),
    };
    retry_or_ask(ctx, &format!("{name}-release"), |_| {
        ctx.run(resolve.clone())
    })
    .await
}

/// Whether a hop leaves the minor release that the update began at.
pub(super) fn leaves_minor(update: &UpdateRun<'_>, release: &Release) -> bool {
    Minor::of(&release.version) != Minor::of(&update.from.version)
}

/// A hop's description.
pub(super) fn title(release: &Release) -> String {
    format!("update the control plane to {}", release.title())
}

/// A hop's P90 duration.
pub(super) fn needed(update: &UpdateRun<'_>) -> Duration {
    Duration::from_secs(update.terms.estimates().hop.p90_seconds)
}

/// Has the user confirm the vendor's acknowledgements for this hop. Returns those to write to the
/// cluster.
pub(super) async fn confirm_acknowledgements(
    ctx: &WorkflowContext,
    name: &str,
    release: &Release,
) -> WorkflowResult<Vec<admin_ack::AdminGate>> {
    let wanted = ctx.run(ReadGates {}).await?;
    confirm_gates(ctx, name, release, &wanted.missing).await?;
    Ok(wanted.missing)
}

/// Shows acknowledgements at the hop's gate, if there are any.
pub(crate) async fn confirm_gates(
    ctx: &WorkflowContext,
    name: &str,
    release: &Release,
    missing: &[admin_ack::AdminGate],
) -> WorkflowResult<()> {
    if missing.is_empty() {
        return Ok(());
    }
    let texts: Vec<String> = missing
        .iter()
        .map(|gate| format!("- {}\n  ({})", gate.text, gate.key))
        .collect();
    let question = format!(
        "Confirm what the vendor requires before {}:\n{}\nApproving confirms this to the \
         cluster in your name; it then accepts the update. Rejecting ends the run.",
        release.title(),
        texts.join("\n")
    );
    ctx.gate(Gate::new(ack_gate(name), question))
        .await
        .map(drop)
}

/// Layered products are updated after each hop, before the next starts.
async fn pause_for_layered(
    ctx: &WorkflowContext,
    update: &UpdateRun<'_>,
    name: &str,
    release: &Release,
) -> WorkflowResult<()> {
    if update.terms.layered.is_empty() {
        return Ok(());
    }
    let products = update.terms.layered.join(", ");
    let question = format!(
        "The control plane is at {}. Now update these products to versions that support it: \
         {products}.\nApprove once they report that they are updated and healthy: the run then \
         continues. Rejecting ends it, with the pools still paused.",
        release.title()
    );
    ctx.gate(Gate::new(format!("layered-{name}"), question))
        .await
        .map(drop)
}

/// The gate at which a hop's acknowledgements are shown.
fn ack_gate(hop: &str) -> String {
    format!("ack-{hop}")
}
