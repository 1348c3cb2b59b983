//! The rollout of a paused pool in an update: approval, window, health check, unpause.

use std::sync::Arc;
use std::time::Duration;

use windlass_activities::hooks::StageKind;
use windlass_activities::update::accounts::Opened;
use windlass_activities::update::canary::{FindLeftWaves, Wave};
use windlass_activities::update::max_unavailable::SetMaxUnavailable;
use windlass_activities::update::pool::{ListPools, PoolState, ReleasePool};
use windlass_activities::update::rendering::FindSkippedPools;
use windlass_activities::update::round::{FindRollout, PoolProgress};
use windlass_cluster::RenderedConfig;
use windlass_engine::{Approval, WorkflowResult};

use super::enforce_pause::allow_unpause;
use super::guard::is_guarded;
use super::health_checks::{Reboots, pause_health_checks, resume_health_checks};
use super::pool_gate::{PoolGate, TARGET_SIGNAL};
use super::pools::{
    UNPAUSE, adopt_pool, hold_size, name_unpause, pool_key, pools_to_pause, size_key,
};
use super::rounds;
use super::update::{Update, UpdateReport, in_order};
use crate::canary;
use crate::run::{Basis, Clearance};

impl Update<'_> {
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

    /// Continues an update that stopped with the control plane at its target.
    pub(crate) async fn finish_paused_pools(&self) -> WorkflowResult<UpdateReport> {
        let run = self.run;
        run.status("finding the pools that are still behind");
        let waves = run.step(FindLeftWaves {}).await?;
        let listed = run.step(ListPools {}).await?;
        let all = pools_to_pause(self.settings.resized(listed.clone()));
        let mut pools = all.clone();
        pools.retain(PoolState::waits_for_update);
        pools.iter().try_for_each(|pool| adopt_pool(run, pool))?;
        self.adopt_other_pools(&all)?;
        self.guard_cluster(&listed, Opened::Nothing).await?;
        self.enforce_pause(self.from).await?;
        let pools = in_order(pools, &waves);
        self.keeping_watch(&pools, async {
            Box::pin(self.finish_left_rhel_nodes(&all)).await?;
            Box::pin(self.finish_operators(&all)).await?;
            // A previously failed wave is observed again before the others follow.
            for wave in &waves {
                if pools.iter().all(|pool| pool.name != wave.pool) {
                    self.soak_if_canary(&wave.pool, &waves).await?;
                }
            }
            if pools.is_empty() {
                if run.patched_onward("left-checks-without-pools") {
                    pause_health_checks(run, Reboots::Over).await?;
                }
                canary::take_over(run, &waves).await?;
            }
            for (index, pool) in pools.iter().enumerate() {
                let rollout = Rollout::approve(self, pool, &pool.rolled_out, &waves).await?;
                // Nothing changes until the first pool has its approval and its window.
                if index == 0 {
                    if !self.settings.rounds {
                        pause_health_checks(run, Reboots::Rolling).await?;
                    }
                    canary::take_over(run, &waves).await?;
                }
                rollout.run().await?;
                self.soak_if_canary(&pool.name, &waves).await?;
            }
            let others = Box::pin(self.unpause_other_pools(&waves)).await?;
            canary::dissolve(run, &waves).await?;
            resume_health_checks(run).await?;
            let pools = [pools.as_slice(), &others].concat();
            self.verify(Vec::new(), &pools, &waves).await
        })
        .await
    }
}

/// A pool that has its approval, its window and a healthy cluster.
pub(super) struct Rollout<'a> {
    pub(super) update: &'a Update<'a>,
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
    async fn approve(
        update: &'a Update<'a>,
        pool: &'a PoolState,
        was: &'a RenderedConfig,
        waves: &[Wave],
    ) -> WorkflowResult<Self> {
        let Update { run, settings, .. } = *update;
        run.status(format!("pool {}", pool.name));
        update.rhel.follow(waves);
        let gate = Arc::new(PoolGate::new(update, pool, waves));
        let name = format!("pool-{}", pool.name);
        let rendered = FindSkippedPools::Rendered(pool.name.clone());
        Box::pin(update.refuse_skipped_pools(&name, rendered)).await?;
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
                    update.check_mirror_again(&name, None).await?;
                    gate.ask_again_if_drains_hang().await?;
                    gate.compare_wave().await?;
                    update.check_health(&name, false).await
                }
            });
        if settings.windows.is_some() {
            gate.compare_wave().await?;
        }
        let mut approved = None;
        if settings.rounds {
            let needs = settings.round_needs(pool.nodes, &[]) + update.rhel_reserve(&pool.name);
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
            update,
            pool,
            approval,
            clearance,
            gate,
            was,
            approved,
        })
    }

    /// Returns when every node is back, and the pool is as it was found.
    async fn run(mut self) -> WorkflowResult<()> {
        let update = self.update;
        let Update { run, settings, .. } = *update;
        let pool = &self.pool.name;
        if let Some(value) = settings.max_unavailable.get(pool) {
            hold_size(run, pool)?;
            let resize = SetMaxUnavailable {
                pool: pool.clone(),
                value: Some(value.clone()),
            };
            run.step(resize).or_ask(format!("rollout-{pool}")).await?;
        }
        Box::pin(update.schedule_hardware(self.clearance.name(), pool.as_str())).await?;
        match self.approved.take() {
            Some(approved) => rounds::roll(self, approved).await?,
            None => self.roll_at_once().await?,
        }
        run.stop_keeping(TARGET_SIGNAL);
        Box::pin(update.run_playbooks(pool, false)).await?;
        update.reset_hardware().await?;
        run.revert_one(&size_key(pool)).await?;
        run.finish_disruption().await
    }

    async fn roll_at_once(self) -> WorkflowResult<()> {
        let Self { pool, was, .. } = self;
        let run = self.update.run;
        allow_unpause(run, &pool.name).await?;
        let release = ReleasePool {
            pool: pool.name.clone(),
            was: was.clone(),
            is_guarded: is_guarded(run),
        };
        let accounts = &self.update.accounts;
        accounts.open(Opened::PoolOnceUnpaused(pool.name.clone()));
        let step = run.step(release).approved(&self.approval);
        step.starts(&self.clearance)
            .ends(pool_key(&pool.name))
            .await?;
        accounts.open(Opened::Pool(pool.name.clone()));
        name_unpause(run, &[pool.name.as_str()]);
        self.update.await_rollout(pool, Some(was)).await?;
        run.settle_request(UNPAUSE);
        Box::pin(accounts.settle_and_open(Opened::Nothing)).await
    }
}
