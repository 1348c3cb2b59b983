//! The steps of `eus-update` and `cluster-update` around the hops.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_activities::check::AcceptedFindings;
use windlass_activities::openshift::channel::SetChannel;
use windlass_activities::openshift::rendering::FindSkippedPools;
use windlass_activities::preflight::{Preflight, shows_pause};
use windlass_activities::release::Release;
use windlass_activities::update::canary::{CanarySpec, ChooseWaves, Wave, WaveBaseline};
use windlass_activities::update::path::Hop;
use windlass_activities::update::target::SetUpstream;
use windlass_cluster::shell::quote;
use windlass_cluster::{Channel, PoolName};
use windlass_engine::{WorkflowError, WorkflowResult};

use super::canary;
use super::changes::Changes;
use super::settings::UpdateSettings;
use crate::activities::{Activities, Purpose, cards};
use crate::patch::Patch;
use crate::recorded::how_to_continue;
use crate::run::{Rank, Reverted, Run};

/// Activities used by both updates and their plans.
pub(crate) const ACTIVITIES: &[Activities] = &[
    Activities::Always(cards! {
        drain::{CheckDrains, FindBlockedDrains},
        operators::{ForecastOperators},
        preflight::{Preflight},
        openshift::accounts::{ReadNodes, ReportUnasked, WatchNodes},
        openshift::admin_ack::{AcknowledgeGate, ReadGates},
        update::canary::{FindLeftWaves},
        openshift::channel::{AwaitUpdatesRetrieved, SetChannel},
        update::config_change::{FindConfigChange},
        update::control_plane::{AwaitControlPlane, ReadUpdateState, RequestUpdate},
        openshift::deadline::{ReadDeadlines},
        openshift::estimate::{ReadEstimates},
        update::gitops::{FindVersionManager},
        openshift::guard::{FindGuardObstacle},
        openshift::health::{ProbeHealth},
        update::inventory::{FindLayeredBehind, ReadInventory},
        openshift::max_unavailable::{SetMaxUnavailable},
        update::new_pools::{PauseNewPools, WatchNewPools},
        update::new_target::{FindNewTarget},
        update::path::{ResolveHop},
        update::recheck::{FindUpdateObstacles},
        openshift::pool::{AwaitPool, FindPools, ListPools, PausePool, ReleasePool},
        openshift::recheck::{FindEndObstacles},
        openshift::rendering::{FindSkippedPools},
        openshift::return_pool::{ReturnPool},
        openshift::round::{AwaitRound, FindRollout, OpenRound},
        update::target::{CheckRisks, SetUpstream},
        openshift::verify::{CheckHealth, FinalVerification},
        update::withdraw::{WithdrawUpdate},
        windows::{FindWindow, MissedWindow},
    }),
    Activities::Conditional(
        cards! { update::blocking_pods::{DeleteBlockingPod, WatchBlockingPods} },
    ),
    Activities::Conditional(cards! {
        openshift::settle_pool::{SettlePool},
        update::waiting_change::{FindWaitingChange},
    }),
    Activities::Optional(
        Purpose::Disconnected,
        cards! { openshift::mirrored::{FindMirrored, FindPruned}, update::target::{CheckDisconnected} },
    ),
    Activities::Optional(
        Purpose::EnforcePause,
        cards! {
            openshift::enforce_pause::{AllowUnpause, DeletePausePolicy, EnforcePause},
            openshift::guard::{CloseHeldPools, GuardPools, LiftGuard, WatchGuard},
        },
    ),
];

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdateReport {
    /// What a run with `--to current` has done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    /// The starting release.
    pub from: Release,
    /// The releases applied, in order.
    pub through: Vec<Release>,
    /// The pools that were paused and released, in order.
    pub pools: Vec<PoolName>,
    /// Findings of the final cluster check, one line each.
    pub evidence: Vec<String>,
    /// Manual tasks for the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
    /// The findings despite which it went on.
    #[serde(default, skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
}

/// The releases of an update, and where the cluster gets them.
pub(crate) struct Route<'a> {
    /// The starting release.
    pub(crate) from: &'a Release,
    /// Empty if an earlier run has updated the control plane.
    pub(crate) hops: &'a [Hop],
    /// The channel to set before the first hop.
    pub(crate) new_channel: Option<&'a Channel>,
    /// The channel that must offer each release; none for a cluster without an update service.
    pub(crate) offered_in: Option<&'a Channel>,
    /// Whether the releases come from no update service.
    pub(crate) by_digest: bool,
    /// The command that continues the update, should it end with pools still paused.
    pub(crate) continue_command: String,
    /// Set with `--to current`.
    pub(crate) changes: Option<&'a Changes>,
}

impl Route<'_> {
    /// False if the run only rolls changes, so that Git has no release to catch up with.
    pub(crate) fn has_release(&self) -> bool {
        self.changes.is_none_or(Changes::has_release)
    }
}

pub(crate) struct PreflightOutcome {
    /// The evidence, which the plan showed too.
    pub(crate) shown: String,
    /// Whether the releases may come from a mirror. False in runs from before that check.
    pub(super) asks_mirror: bool,
    /// Each pool's `maxUnavailable`, which the plan showed too. Empty in runs of earlier releases.
    pub(super) sizes: BTreeMap<PoolName, String>,
    /// The infra and storage pools.
    pub(super) side_pools: Vec<PoolName>,
    /// What the run asks again.
    pub(super) repeated: Box<Preflight>,
}

/// Checks for anything that would stop the update midway.
pub(crate) async fn preflight(run: &Run, checks: Preflight) -> WorkflowResult<PreflightOutcome> {
    let by_digest = checks.by_digest;
    let repeated = Box::new(checks.for_rechecks());
    run.status("checking the cluster before anything is changed");
    let report = run.step(checks).await?;
    report
        .refuse_blocked()
        .map_err(|error| WorkflowError::Failed(format!("preflight: {error}")))?;
    run.accept_for_whole_run(report.accepted_findings());
    let evidence = report.checks.into_iter().flat_map(|check| check.evidence);
    let shown = evidence.collect::<Vec<_>>().join("\n");
    for (pool, size) in &report.max_unavailable {
        let is_set_by_run = repeated.max_unavailable.contains_key(pool);
        run.note_shown(pool, |it| {
            it.max_unavailable = (!is_set_by_run).then(|| size.clone());
            it.covers_any_pause = shows_pause(&shown, pool);
        });
    }
    Ok(PreflightOutcome {
        shown,
        asks_mirror: by_digest || report.has_mirror_rules,
        sizes: report.max_unavailable,
        side_pools: report.side_pools,
        repeated,
    })
}

/// Names the command that continues the update, should the run end with pools still paused.
pub(crate) fn note_continuation_at_end(run: &Run, settings: &UpdateSettings, command: &str) {
    let graphs = settings.graphs.iter().map(|file| ["--graph", file.as_str()]);
    let files = graphs.chain(settings.registry.options()).flatten().map(quote);
    let command = files.fold(command.to_owned(), |line, word| format!("{line} {word}"));
    run.on_end("continue", Rank::Advice, |run| async move {
        if run.has_left(Rank::Pool) {
            run.note(how_to_continue(&command));
        }
        Ok(Reverted::Done)
    });
}

/// Sets the channel, and the update service if one was named.
pub(crate) async fn set_channel(
    run: &Run,
    settings: &UpdateSettings,
    channel: Option<&Channel>,
) -> WorkflowResult<()> {
    if let Some(url) = settings.upstream.clone() {
        let upstream = SetUpstream { url: Some(url), seen: None };
        run.step(upstream).await?;
    }
    if let Some(channel) = channel.cloned() {
        run.step(SetChannel { channel }).await?;
    }
    Ok(())
}

pub(crate) async fn form_canary_waves(
    run: &Run,
    settings: &UpdateSettings,
) -> WorkflowResult<Vec<Wave>> {
    let left = &settings.left_waves;
    if !left.is_empty() {
        return canary::take_over(run, left).await.map(|()| left.clone());
    }
    match settings.canary.clone() {
        Some(spec) => canary::form(run, ChooseWaves { spec, starts_paused: false }).await,
        None => Ok(Vec::new()),
    }
}

/// Probes and soaks the pool, if it is a canary wave.
pub(crate) async fn soak_if_canary(
    run: &Run,
    settings: &UpdateSettings,
    pool: &PoolName,
    waves: &[Wave],
    baseline: WaveBaseline,
) -> WorkflowResult<()> {
    let Some(wave) = waves.iter().find(|it| it.pool == *pool) else {
        return Ok(());
    };
    let mut spec = settings.canary.clone();
    if spec.is_none() && run.patched_onward(Patch::LeftWavesSoak) {
        spec = Some(CanarySpec::of_left_waves());
    }
    match spec {
        Some(spec) => canary::verify(run, wave, &spec, settings.windows.as_ref(), baseline).await,
        None => Ok(()),
    }
}

/// Asks if the machine-config controller leaves a pool out. `name` is the step that follows.
pub(super) async fn refuse_skipped_pools(
    run: &Run,
    name: &str,
    find: FindSkippedPools,
) -> WorkflowResult<()> {
    if !run.patched_onward(Patch::SkippedPoolsAreFound) {
        return Ok(());
    }
    let step = run.step(find);
    step.or_ask(format!("configs-before-{name}")).await
}
