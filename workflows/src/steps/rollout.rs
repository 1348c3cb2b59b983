//! The rollout of a paused pool in an update: approval, window, health check, unpause.

use std::sync::Arc;
use std::time::Duration;

use windlass_activities::hooks::StageKind;
use windlass_activities::update::accounts::Opened;
use windlass_activities::update::canary::Wave;
use windlass_activities::update::max_unavailable::SetMaxUnavailable;
use windlass_activities::update::pool::{FindPools, PoolState, ReleasePool};
use windlass_activities::update::rendering::FindSkippedPools;
use windlass_activities::update::round::{FindRollout, PoolProgress};
use windlass_cluster::RenderedConfig;
use windlass_engine::{Approval, WorkflowResult};

use super::enforce_pause::allow_unpause;
use super::gitops::is_guard_a_freeze;
use super::guard::is_guarded;
use super::health_checks::{Reboots, pause_health_checks};
use super::mirror::Mirror;
use super::pool_gate::{PoolGate, TARGET_SIGNAL};
use super::pools::{UNPAUSE, hold_size, name_unpause, pool_key, size_key, unpause_if_idle};
use super::rhel::Playbooks;
use super::rounds;
use super::safeguards::Safeguards;
use super::update::refuse_skipped_pools;
use crate::run::{Basis, Clearance, Rank, Run};
use crate::settings::UpdateSettings;
use crate::vsphere::ride::{reset_hardware, schedule_hardware};

/// Rolls out the pools that are paused while the control plane updates.
pub(crate) struct WorkerPools<'a> {
    pub(crate) run: &'a Run,
    pub(crate) settings: &'a UpdateSettings,
    /// The evidence of the preflight, which the plan showed too.
    pub(crate) shown: &'a str,
    pub(crate) mirror: &'a Mirror<'a>,
    pub(crate) safeguards: &'a Safeguards<'a>,
    pub(crate) playbooks: &'a Playbooks<'a>,
}

impl WorkerPools<'_> {
    /// Approval, window and health check; then the pool is unpaused, and its nodes reboot.
    pub(crate) async fn approve_and_unpause_pool(
        &self,
        pool: &PoolState,
        waves: &[Wave],
    ) -> WorkflowResult<()> {
        Rollout::approve(self, pool, &pool.target, waves)
            .await?
            .run()
            .await
    }

    /// Ends the pauses of the unplanned pools. One whose nodes would reboot has its gate and its
    /// rollout like any other. Returns those. No pool is held after that, so it lifts the guard.
    pub(crate) async fn unpause_other_pools(
        &self,
        waves: &[Wave],
    ) -> WorkflowResult<Vec<PoolState>> {
        let Self { run, settings, .. } = *self;
        Box::pin(self.safeguards.unplanned.pause_new()).await?;
        let mut rolled_out = Vec::new();
        // The list can grow during a rollout.
        for index in 0.. {
            let Some(before) = self.safeguards.unplanned.get(index) else {
                break;
            };
            let was_paused_by_others =
                before.paused && !settings.left_paused.contains(&before.name);
            if !was_paused_by_others && unpause_if_idle(run, &before).await? {
                continue;
            }
            let mut listed = settings.resized(run.step(FindPools {}).await?).into_iter();
            let pool = match listed.find(|now| now.name == before.name) {
                // Its status may not count a node yet that has just joined.
                Some(now) if now.nodes > 0 || !was_paused_by_others => PoolState {
                    nodes: now.nodes.max(1),
                    max_unavailable: now.max_unavailable,
                    ..before
                },
                Some(_) | None => {
                    run.settle(&pool_key(&before.name));
                    continue;
                }
            };
            if !settings.rounds {
                pause_health_checks(run, Reboots::Rolling).await?;
            }
            Box::pin(self.approve_and_unpause_pool(&pool, waves)).await?;
            rolled_out.push(pool);
        }
        run.revert(Rank::NewPools).await?;
        if !is_guard_a_freeze(run, settings) {
            run.revert(Rank::Guard).await?;
        }
        Ok(rolled_out)
    }
}

/// A pool that has its approval, its window and a healthy cluster.
pub(crate) struct Rollout<'a> {
    pub(super) workers: &'a WorkerPools<'a>,
    pub(super) pool: &'a PoolState,
    pub(super) approval: Approval,
    pub(super) clearance: Clearance<'a>,
    pub(super) gate: Arc<PoolGate<'a>>,
    /// The configuration that its nodes leave.
    was: &'a RenderedConfig,
    /// What was approved, if it rolls in rounds.
    approved: Option<PoolProgress>,
}

impl<'a> Rollout<'a> {
    pub(crate) async fn approve(
        workers: &'a WorkerPools<'a>,
        pool: &'a PoolState,
        was: &'a RenderedConfig,
        waves: &[Wave],
    ) -> WorkflowResult<Self> {
        let WorkerPools { run, settings, .. } = *workers;
        run.status(format!("pool {}", pool.name));
        workers.playbooks.nodes.follow(waves);
        let gate = Arc::new(PoolGate::new(workers, pool, waves));
        let name = format!("pool-{}", pool.name);
        let rendered = FindSkippedPools::Rendered(pool.name.clone());
        Box::pin(refuse_skipped_pools(run, &name, rendered)).await?;
        let whole = settings.estimates().pool(pool.nodes, &pool.max_unavailable);
        let checked = gate.clone();
        let mut disruption = run
            .disruption(&name, format!("unpause pool {}", pool.name))
            .of_kind(StageKind::Pool)
            .within(
                settings.windows.as_ref(),
                Duration::from_secs(whole.p90_seconds),
            )
            .checking(move |_| {
                let gate = checked.clone();
                let name = name.clone();
                async move {
                    workers.mirror.check_before(&name, None).await?;
                    gate.ask_again_if_drains_hang().await?;
                    gate.compare_wave().await?;
                    workers.safeguards.check_health(&name, false).await
                }
            });
        if settings.windows.is_some() {
            gate.compare_wave().await?;
        }
        let mut approved = None;
        if settings.rounds {
            let needs =
                settings.round_needs(pool.nodes, &[]) + workers.playbooks.reserve(&pool.name);
            disruption = disruption
                .within(settings.windows.as_ref(), needs)
                .in_rounds();
            let find = FindRollout {
                pool: pool.name.clone(),
                was: was.clone(),
            };
            let seen = run
                .step(find)
                .or_ask(format!("rollout-{}", pool.name))
                .await?;
            gate.approve_only(&seen.target);
            approved = Some(seen);
            let gate = gate.clone();
            disruption = disruption.answering(TARGET_SIGNAL, move || {
                let gate = gate.clone();
                async move { gate.ask_about_new_targets().await }
            });
        }
        // With windows, the approval comes first, in working hours.
        let (approval, clearance) = if settings.windows.is_some() {
            let approval = gate.ask(Vec::new()).await?;
            (approval, disruption.ready(Basis::Nothing).await?)
        } else {
            let clearance = disruption.ready(Basis::Nothing).await?;
            (gate.ask(Vec::new()).await?, clearance)
        };
        Ok(Self {
            workers,
            pool,
            approval,
            clearance,
            gate,
            was,
            approved,
        })
    }

    /// Returns when every node is back, and the pool is as it was found.
    pub(crate) async fn run(mut self) -> WorkflowResult<()> {
        let workers = self.workers;
        let WorkerPools { run, settings, .. } = *workers;
        let pool = &self.pool.name;
        if let Some(value) = settings.max_unavailable.get(pool) {
            hold_size(run, pool)?;
            let resize = SetMaxUnavailable {
                pool: pool.clone(),
                value: Some(value.clone()),
            };
            run.step(resize).or_ask(format!("rollout-{pool}")).await?;
        }
        Box::pin(schedule_hardware(
            run,
            settings,
            self.clearance.name(),
            pool.as_str(),
        ))
        .await?;
        match self.approved.take() {
            Some(approved) => rounds::roll(self, approved).await?,
            None => self.roll_at_once().await?,
        }
        run.stop_keeping(TARGET_SIGNAL);
        Box::pin(workers.playbooks.run_on_pool(pool, false)).await?;
        reset_hardware(run).await?;
        run.revert_one(&size_key(pool)).await?;
        run.finish_disruption().await
    }

    async fn roll_at_once(self) -> WorkflowResult<()> {
        let Self { pool, was, .. } = self;
        let run = self.workers.run;
        allow_unpause(run, &pool.name).await?;
        let release = ReleasePool {
            pool: pool.name.clone(),
            was: was.clone(),
            is_guarded: is_guarded(run),
        };
        let accounts = &self.workers.safeguards.accounts;
        accounts.open(Opened::PoolOnceUnpaused(pool.name.clone()));
        let step = run.step(release).approved(&self.approval);
        step.starts(&self.clearance)
            .ends(pool_key(&pool.name))
            .await?;
        accounts.open(Opened::Pool(pool.name.clone()));
        name_unpause(run, &[pool.name.as_str()]);
        self.workers
            .playbooks
            .await_rollout(pool, Some(was))
            .await?;
        run.settle_request(UNPAUSE);
        Box::pin(accounts.settle_and_open(Opened::Nothing)).await
    }
}
