//! The steps of `eus-update` and `cluster-update` around the hops.

use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use windlass_activities::preflight::Preflight;
use windlass_activities::update::accounts::Opened;
use windlass_activities::update::canary::{CanarySpec, Wave};
use windlass_activities::update::channel::SetChannel;
use windlass_activities::update::deadline::PausedPool;
use windlass_activities::update::health::ProbeHealth;
use windlass_activities::update::mirrored::MirrorFindings;
use windlass_activities::update::path::Hop;
use windlass_activities::update::pool::{ListPools, PoolState};
use windlass_activities::update::release::Release;
use windlass_activities::update::rendering::FindSkippedPools;
use windlass_activities::update::target::SetUpstream;
use windlass_activities::update::verify::{CheckHealth, FinalVerification};
use windlass_cluster::shell::quote;
use windlass_cluster::{Channel, PoolName};
use windlass_engine::{Either, WorkflowError, WorkflowResult};

use super::accounts::Accounts;
use super::backup::back_up_etcd;
use super::deadlines;
use super::guard::note_when_lifted;
use super::health_checks::{Reboots, pause_health_checks};
use super::new_pools::KnownPools;
use super::operators::Operators;
use super::pools::{UnplannedPools, is_single_node, pause_pool, pools_to_pause};
use super::prepull::unpin_images;
use super::rhel::RhelNodes;
use crate::canary;
use crate::declaration::{Activities, Purpose, cards};
use crate::run::{Rank, Reverted, Run, Step};
use crate::settings::UpdateSettings;

/// Activities used by both updates and their plans.
pub(crate) const ACTIVITIES: &[Activities] = &[
    Activities::Always(cards! {
        drain::{CheckDrains, FindBlockedDrains},
        operators::{ForecastOperators},
        preflight::{Preflight},
        update::accounts::{ReadNodes, ReportUnasked, WatchNodes},
        update::admin_ack::{AcknowledgeGate, ReadGates},
        update::canary::{FindLeftWaves},
        update::channel::{AwaitUpdatesRetrieved, SetChannel},
        update::control_plane::{AwaitControlPlane, ReadUpdateState, RequestUpdate},
        update::deadline::{ReadDeadlines},
        update::estimate::{ReadEstimates},
        update::gitops::{FindVersionManager},
        update::guard::{FindGuardObstacle},
        update::health::{ProbeHealth},
        update::inventory::{FindLayeredBehind, ReadInventory},
        update::max_unavailable::{SetMaxUnavailable},
        update::new_pools::{PauseNewPools, WatchNewPools},
        update::new_target::{FindNewTarget},
        update::path::{ResolveHop},
        update::pool::{AwaitPool, FindPools, ListPools, PausePool, ReleasePool},
        update::rendering::{FindSkippedPools},
        update::return_pool::{ReturnPool},
        update::round::{AwaitRound, FindRollout, OpenRound},
        update::target::{CheckRisks, SetUpstream},
        update::verify::{CheckHealth, FinalVerification},
        update::withdraw::{WithdrawUpdate},
        windows::{FindWindow, MissedWindow},
    }),
    Activities::Optional(
        Purpose::Disconnected,
        cards! { update::mirrored::{FindMirrored, FindPruned}, update::target::{CheckDisconnected} },
    ),
    Activities::Optional(
        Purpose::EnforcePause,
        cards! {
            update::enforce_pause::{AllowUnpause, DeletePausePolicy, EnforcePause},
            update::guard::{CloseHeldPools, GuardPools, LiftGuard, WatchGuard},
        },
    ),
];

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdateReport {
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
}

/// An update that has passed its preflight.
pub(crate) struct Update<'a> {
    pub(crate) run: &'a Run,
    pub(crate) settings: &'a UpdateSettings,
    /// The starting release.
    pub(crate) from: &'a Release,
    /// The hops, as far as they are known at the start.
    pub(crate) hops: &'a [Hop],
    /// The channel that offers the releases; none for a cluster without an update service.
    pub(crate) channel: Option<&'a Channel>,
    /// The evidence of the preflight, which the plan showed too.
    pub(crate) shown: String,
    /// What the mirror had at the start, if it was asked.
    pub(crate) mirror: Option<MirrorFindings>,
    /// Whether the releases come from no update service.
    pub(crate) by_digest: bool,
    pub(crate) operators: Operators<'a>,
    /// Whether each hop pauses the health checks for itself. Known once the pools are.
    pub(crate) hops_pause_checks: OnceLock<bool>,
    pub(crate) rhel: RhelNodes,
    pub(crate) unplanned: UnplannedPools,
    pub(crate) known_pools: KnownPools,
    pub(crate) accounts: Accounts,
}

pub(crate) struct PreflightOutcome {
    /// The evidence, which the plan showed too.
    pub(crate) shown: String,
    pub(crate) mirror: Option<MirrorFindings>,
    /// Never in a run of an earlier build.
    pub(super) asks_mirror: bool,
}

/// Checks for anything that would stop the update midway.
pub(crate) async fn preflight(run: &Run, checks: Preflight) -> WorkflowResult<PreflightOutcome> {
    let by_digest = checks.by_digest;
    run.status("checking the cluster before anything is changed");
    let report = run.step(checks).await?;
    report
        .refuse_blocked()
        .map_err(|error| WorkflowError::Failed(format!("preflight: {error}")))?;
    let evidence = report.checks.into_iter().flat_map(|check| check.evidence);
    Ok(PreflightOutcome {
        shown: evidence.collect::<Vec<_>>().join("\n"),
        mirror: None,
        asks_mirror: by_digest || report.has_mirror_rules,
    })
}

/// Names the command that continues the update, should the run end with pools still paused.
pub(crate) fn continued_by(run: &Run, settings: &UpdateSettings, command: &str) {
    let graphs = settings
        .graphs
        .iter()
        .map(|file| ["--graph", file.as_str()]);
    let files = graphs
        .chain(settings.registry.options())
        .flatten()
        .map(quote);
    let command = files.fold(command.to_owned(), |line, word| format!("{line} {word}"));
    run.on_end("continue", Rank::Advice, |run| async move {
        if run.has_left(Rank::Pool) {
            run.note(format!(
                "To continue with the pools that are still paused: {command}"
            ));
        }
        Ok(Reverted::Done)
    });
}

impl Update<'_> {
    /// Sets the channel, and the update service if one was named.
    pub(crate) async fn set_channel(&self, channel: Option<&Channel>) -> WorkflowResult<()> {
        if let Some(url) = self.settings.upstream.clone() {
            let upstream = SetUpstream {
                url: Some(url),
                seen: None,
            };
            self.run.step(upstream).await?;
        }
        if let Some(channel) = channel.cloned() {
            self.run.step(SetChannel { channel }).await?;
        }
        Ok(())
    }

    pub(crate) async fn form_canary_waves(&self) -> WorkflowResult<Vec<Wave>> {
        let left = &self.settings.left_waves;
        if !left.is_empty() {
            return canary::take_over(self.run, left)
                .await
                .map(|()| left.clone());
        }
        match &self.settings.canary {
            Some(spec) => canary::form(self.run, spec).await,
            None => Ok(Vec::new()),
        }
    }

    /// Returns the pools, in the order of their rollout. A single node has no health check paused,
    /// since no machine can be replaced while it is down. Holds the operators first.
    pub(crate) async fn pause_health_checks_and_pools(
        &self,
        waves: &[Wave],
    ) -> WorkflowResult<Vec<PoolState>> {
        let run = self.run;
        self.operators
            .await_rest(&self.settings.left_paused)
            .await?;
        self.operators.hold().await?;
        run.status("pausing the other pools and the health checks");
        let lists_first = run.patched("pools-before-health-checks");
        if !lists_first {
            pause_health_checks(run, Reboots::Rolling).await?;
        }
        let listed = run.step(ListPools {}).await?;
        let pauses_checks = lists_first && !is_single_node(&listed);
        if !(self.hops_pause_checks).get_or_init(|| pauses_checks && self.settings.rounds)
            && pauses_checks
        {
            pause_health_checks(run, Reboots::Rolling).await?;
        }
        self.guard_cluster(&listed, Opened::ControlPlane).await?;
        let mut pools = pools_to_pause(self.settings.resized(listed));
        for pool in &mut pools {
            pool.expect_new_target();
            pause_pool(run, pool, self.settings.left_paused.contains(&pool.name)).await?;
        }
        self.enforce_pause(self.from).await?;
        Ok(in_order(pools, waves))
    }

    /// From now on, a pool that is not `listed` is paused, and every reboot is accounted for.
    pub(super) async fn guard_cluster(
        &self,
        listed: &[PoolState],
        opened: Opened,
    ) -> WorkflowResult<()> {
        if !self.settings.guards_cluster {
            return Ok(());
        }
        self.known_pools.watch_for_others(self.run, listed);
        Box::pin(self.accounts.begin(opened)).await
    }

    /// Does the work, and follows the nodes, the guard and the deadlines of the paused pools.
    pub(crate) async fn keeping_watch<T>(
        &self,
        pools: &[PoolState],
        work: impl Future<Output = WorkflowResult<T>>,
    ) -> WorkflowResult<T> {
        let run = self.run;
        let guard = async {
            note_when_lifted(run).await?;
            std::future::pending().await
        };
        let new_pools = async {
            self.known_pools.record_others(run).await?;
            std::future::pending().await
        };
        let records = run.race(guard, new_pools);
        let work = self.warning_of_deadlines(pools, Box::pin(work));
        match run
            .race(work, run.race(records, self.accounts.follow()))
            .await
        {
            Either::First(outcome) => outcome,
            Either::Second(Either::First(Either::First(failed) | Either::Second(failed))) => failed,
        }
    }

    /// Opens a gate beside the work if a deadline comes close.
    async fn warning_of_deadlines<T>(
        &self,
        pools: &[PoolState],
        work: impl Future<Output = WorkflowResult<T>>,
    ) -> WorkflowResult<T> {
        let run = self.run;
        if !self.settings.deadlines {
            return work.await;
        }
        let paused = pools.iter().map(|pool| PausedPool {
            pool: pool.name.clone(),
            since: pool.pause.as_ref().map_or(run.now(), |pause| pause.since),
        });
        let paused: Vec<PausedPool> = paused.collect();
        run.alongside(deadlines::watch(run, &paused), work).await
    }

    /// Probes and soaks the pool, if it is a canary wave.
    pub(crate) async fn soak_if_canary(
        &self,
        pool: &PoolName,
        waves: &[Wave],
    ) -> WorkflowResult<()> {
        let Self { run, settings, .. } = *self;
        let Some(wave) = waves.iter().find(|it| it.pool == *pool) else {
            return Ok(());
        };
        let usual = || (run.patched_onward("left-waves-soak")).then(CanarySpec::of_left_waves);
        match settings.canary.clone().or_else(usual) {
            Some(spec) => canary::verify(run, wave, &spec, settings.windows.as_ref()).await,
            None => Ok(()),
        }
    }

    /// Waits until the cluster is healthy and the probes pass. `name` is the step that follows.
    pub(super) async fn check_health(&self, name: &str, before_hop: bool) -> WorkflowResult<()> {
        let Self { run, settings, .. } = *self;
        unpin_images(run).await?;
        Box::pin(self.pause_new_pools()).await?;
        Box::pin(self.accounts.settle()).await?;
        let mut accepted = settings.accepted_checks.iter();
        let check = CheckHealth {
            before_hop,
            ignore_hosted: accepted.any(|one| one.check == "hosted-clusters"),
        };
        run.step(check)
            .or_ask(format!("health-before-{name}"))
            .await?;
        if let Some(probe) = self.probe(name) {
            probe.or_ask(format!("probes-before-{name}")).await?;
        }
        Ok(())
    }

    /// Asks if the machine-config controller leaves a pool out. `name` is the step that follows.
    pub(super) async fn refuse_skipped_pools(
        &self,
        name: &str,
        find: FindSkippedPools,
    ) -> WorkflowResult<()> {
        if !self.run.patched_onward("skipped-pools-are-found") {
            return Ok(());
        }
        let step = self.run.step(find);
        step.or_ask(format!("configs-before-{name}")).await
    }

    /// The step that waits until the probes pass, if there are any.
    pub(super) fn probe(&self, name: &str) -> Option<Step<'_, ProbeHealth>> {
        (!self.settings.probes.is_empty()).then(|| {
            self.run.step(ProbeHealth {
                probes: self.settings.probes.clone(),
                label: format!("before {name}"),
            })
        })
    }

    /// Verifies that the whole cluster is at the last release that it went `through`.
    pub(crate) async fn verify(
        &self,
        through: Vec<Release>,
        pools: &[PoolState],
        waves: &[Wave],
    ) -> WorkflowResult<UpdateReport> {
        Box::pin(self.operators.await_deferred_drains()).await?;
        let last = FinalVerification {
            release: through.last().unwrap_or(self.from).clone(),
        };
        let verified = self.run.step(last).or_ask("final-verification").await?;
        if let Some(backup) = &self.settings.etcd_backup {
            back_up_etcd(self.run, backup, "at the end").await?;
        }
        self.operators.release().await?;
        let mut follow_up: Vec<String> = waves.iter().map(Wave::unused_configs).collect();
        follow_up.retain(|_| self.run.patched("unused-configs-named"));
        follow_up.extend(self.operators.follow_up());
        follow_up.extend(Box::pin(self.verify_hardware()).await?);
        follow_up.extend(Box::pin(self.confirm_commit()).await?);
        let mut pools: Vec<PoolName> = pools.iter().map(|pool| pool.name.clone()).collect();
        pools.retain(|name| waves.iter().all(|wave| wave.pool != *name));
        Ok(UpdateReport {
            from: self.from.clone(),
            through,
            pools,
            evidence: [verified.evidence, self.run.evidence()].concat(),
            follow_up,
        })
    }
}

/// The canary waves in their order, then the other pools in theirs.
pub(super) fn in_order(mut pools: Vec<PoolState>, waves: &[Wave]) -> Vec<PoolState> {
    let place = |pool: &PoolState| {
        waves
            .iter()
            .position(|wave| wave.pool == pool.name)
            .unwrap_or(usize::MAX)
    };
    pools.sort_by_key(place);
    pools
}
