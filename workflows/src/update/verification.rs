//! The end of an update: it reverts what is left of its changes, and verifies the cluster.

use std::sync::atomic::Ordering;

use windlass_activities::openshift::pool::PoolState;
use windlass_activities::openshift::recheck::EndChecks;
use windlass_activities::openshift::verify::{FinalVerification, Verified};
use windlass_activities::release::Release;
use windlass_activities::update::canary::Wave;
use windlass_cluster::PoolName;
use windlass_engine::WorkflowResult;

use super::canary;
use super::gitops::{confirm_commit, is_guard_a_freeze};
use super::parts::Update;
use super::steps::UpdateReport;
use crate::patch::Patch;
use crate::run::{Rank, Rechecked};
use crate::steps::backup::back_up_etcd;
use crate::steps::health_checks::resume_health_checks;
use crate::steps::pools::guard_outlasts_waves;
use crate::vsphere::ride::verify_hardware;

impl Update<'_> {
    /// Follows the rollout of the planned `pools`.
    pub(super) async fn clean_up_and_verify(
        &self,
        through: Vec<Release>,
        pools: &[PoolState],
        waves: &[Wave],
    ) -> WorkflowResult<UpdateReport> {
        let others = self.workers.unpause_other_pools(waves).await?;
        let lifts_guard = !is_guard_a_freeze(self.run, self.settings);
        if lifts_guard && !guard_outlasts_waves(self.run) {
            self.run.revert(Rank::Guard).await?;
        }
        canary::dissolve(self.run, waves).await?;
        // With `--keep-paused`, this pauses the sources of the waves again.
        self.run.revert(Rank::Wave).await?;
        if lifts_guard {
            self.run.revert(Rank::Guard).await?;
        }
        resume_health_checks(self.run).await?;
        let pools = [pools, &others].concat();
        self.verify(through, &pools, waves).await
    }

    async fn await_verified(&self, release: &Release) -> WorkflowResult<Verified> {
        let run = self.run;
        let mut ends_when_held = run.patched_onward(Patch::UpdatesRecheck);
        loop {
            let last = FinalVerification {
                release: release.clone(),
                allows_paused: self.route.changes.is_some()
                    || self.workers.has_left_pause.load(Ordering::Relaxed),
                ends_when_held,
                accepted: run.accepted_findings(),
            };
            let verified = run.step(last).or_ask("final-verification").await?;
            if !verified.is_held {
                return Ok(verified);
            }
            // The skip of a wait verifies nothing. A person can skip the verification itself next.
            ends_when_held = run.recheck(&EndChecks {}).await? != Rechecked::Skipped;
            run.end_rechecks();
        }
    }

    /// Verifies that the whole cluster is at the last release that it went `through`.
    async fn verify(
        &self,
        through: Vec<Release>,
        pools: &[PoolState],
        waves: &[Wave],
    ) -> WorkflowResult<UpdateReport> {
        let Self { run, settings, route, .. } = *self;
        self.operators.await_deferred_drains().await?;
        let release = through.last().unwrap_or(route.from);
        let verified = self.await_verified(release).await?;
        if let Some(backup) = &settings.etcd_backup {
            back_up_etcd(run, backup, "at-the-end", "at the end").await?;
        }
        self.operators.release().await?;
        let remaining = verified.remaining.iter();
        let mut follow_up: Vec<_> = remaining.map(|it| format!("at the end, {it}")).collect();
        if !waves.is_empty() && run.patched(Patch::UnusedConfigsNamed) {
            follow_up.extend(waves.iter().map(Wave::unused_configs));
        }
        follow_up.extend(self.operators.follow_up());
        follow_up.extend(verify_hardware(run, settings.vsphere_hardware.as_ref()).await?);
        if route.has_release() {
            follow_up.extend(confirm_commit(run, settings, self.operators).await?);
        }
        let mut pools: Vec<PoolName> = pools.iter().map(|pool| pool.name.clone()).collect();
        pools.retain(|name| waves.iter().all(|wave| wave.pool != *name));
        let (summary, next) = route.changes.map(|it| it.report(&pools)).unzip();
        if !self.workers.has_left_pause.load(Ordering::Relaxed) {
            follow_up.extend(next.flatten());
        }
        Ok(UpdateReport {
            summary,
            from: route.from.clone(),
            through,
            pools,
            evidence: [verified.evidence, run.evidence()].concat(),
            follow_up,
            accepted: run.accepted_findings(),
        })
    }
}
