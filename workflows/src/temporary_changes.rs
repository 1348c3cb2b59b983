//! An update's temporary changes, and how they are reverted on any outcome.

use std::collections::BTreeSet;

use windlass_activities::update::machine_health::{
    HealthCheckResumed, ListHealthChecks, PauseHealthCheck, ResumeHealthCheck, is_ours,
};
use windlass_activities::update::node_health::{
    ListNodeHealthChecks, PauseNodeHealthCheck, ResumeNodeHealthCheck,
};
use windlass_activities::update::pool::{PausePool, PoolReturned, PoolState, ReturnPool};
use windlass_cluster::{HealthCheckName, PoolName};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

pub(crate) use crate::steps::health_checks::ACTIVITIES as HEALTH_CHECK_ACTIVITIES;
use crate::steps::pools::pool_key;

/// The temporary changes that have not been reverted yet.
#[derive(Default)]
pub(crate) struct TemporaryChanges {
    pools: BTreeSet<PoolName>,
    /// The pools that were already paused externally.
    found_paused: BTreeSet<PoolName>,
    /// Whether the pools stay paused and on record when the run ends.
    keeps_pools: bool,
    health_checks: BTreeSet<HealthCheckName>,
    node_health_checks: BTreeSet<HealthCheckName>,
    /// Descriptions of changes deliberately left in place.
    kept: Vec<String>,
    /// How to continue once the run has ended with pools still paused.
    continue_hint: String,
}

impl TemporaryChanges {
    /// Pauses only the health checks, for nodes that all reboot at once.
    pub(crate) async fn pause_health_checks_for_reboot(
        &mut self,
        ctx: &WorkflowContext,
    ) -> WorkflowResult<()> {
        self.pause_health_checks(ctx).await
    }

    /// The same for an adopted procedure. Checks that an ended run left paused are resumed when
    /// this one finishes.
    pub(crate) async fn adopt_health_checks(
        &mut self,
        ctx: &WorkflowContext,
    ) -> WorkflowResult<()> {
        for check in ctx.run(ListHealthChecks {}).await? {
            let is_left = check.paused.as_deref().is_some_and(is_ours);
            if check.paused.is_none() || is_left {
                self.pause(ctx, check.name, check.paused).await?;
            }
        }
        self.pause_node_health_checks(ctx).await
    }

    async fn pause_health_checks(&mut self, ctx: &WorkflowContext) -> WorkflowResult<()> {
        for check in ctx.run(ListHealthChecks {}).await? {
            if check.paused.is_none() {
                self.pause(ctx, check.name, None).await?;
            }
        }
        self.pause_node_health_checks(ctx).await
    }

    async fn pause_node_health_checks(&mut self, ctx: &WorkflowContext) -> WorkflowResult<()> {
        if !ctx.patched("node-health-checks") {
            return Ok(());
        }
        for check in ctx.run(ListNodeHealthChecks {}).await? {
            ctx.hold(
                node_health_key(&check.name),
                node_health_text(&check.name),
                &check.pause_requests,
            )?;
            self.node_health_checks.insert(check.name.clone());
            ctx.run(PauseNodeHealthCheck { name: check.name }).await?;
        }
        Ok(())
    }

    async fn pause(
        &mut self,
        ctx: &WorkflowContext,
        name: HealthCheckName,
        left_by: Option<String>,
    ) -> WorkflowResult<()> {
        ctx.hold(health_key(&name), health_text(&name), &None::<String>)?;
        self.health_checks.insert(name.clone());
        ctx.run(PauseHealthCheck { name, left_by }).await.map(drop)
    }

    /// Pauses pools, including the control plane's. Records `advice` in place of the unpause
    /// command.
    pub(crate) async fn pause_pools(
        &mut self,
        ctx: &WorkflowContext,
        pools: &[PoolState],
        advice: &str,
    ) -> WorkflowResult<()> {
        for PoolState { name, paused, .. } in pools {
            ctx.hold(
                pool_key(name),
                format!("pool {name} is paused. {advice}"),
                paused,
            )?;
            self.pools.insert(name.clone());
            if *paused {
                self.found_paused.insert(name.clone());
            } else {
                ctx.run(PausePool {
                    pool: name.clone(),
                    even_required: true,
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Sets whether an early end leaves the pools paused, even those with nothing to roll out yet.
    pub(crate) fn keep_pools(&mut self, keep: bool) {
        self.keeps_pools = keep;
    }

    /// Records that a pool was released by its own step.
    pub(crate) fn mark_pool_released(&mut self, ctx: &WorkflowContext, pool: &PoolName) {
        if self.pools.remove(pool) {
            ctx.mark_reverted(pool_key(pool));
        }
    }

    /// Resumes the health checks that this run paused.
    pub(crate) async fn resume_health_checks(
        &mut self,
        ctx: &WorkflowContext,
    ) -> WorkflowResult<()> {
        while let Some(name) = self.health_checks.first().cloned() {
            let outcome = ctx.run(ResumeHealthCheck { name: name.clone() }).await?;
            self.health_checks.remove(&name);
            match outcome {
                HealthCheckResumed::Resumed
                | HealthCheckResumed::AlreadyActive
                | HealthCheckResumed::PausedByOther { .. }
                | HealthCheckResumed::Gone => ctx.mark_reverted(health_key(&name)),
            }
        }
        while let Some(name) = self.node_health_checks.first().cloned() {
            ctx.run(ResumeNodeHealthCheck { name: name.clone() })
                .await?;
            self.node_health_checks.remove(&name);
            ctx.mark_reverted(node_health_key(&name));
        }
        Ok(())
    }

    /// Keeps this run's health checks paused and recorded. `why` is reported when the run ends.
    pub(crate) fn keep_health_checks(&mut self, why: &str) {
        let names: Vec<&str> = self
            .health_checks
            .iter()
            .chain(&self.node_health_checks)
            .map(HealthCheckName::as_str)
            .collect();
        let names = if names.is_empty() {
            String::new()
        } else {
            format!(" ({})", names.join(", "))
        };
        self.kept.push(format!("{why}{names}"));
        self.health_checks.clear();
        self.node_health_checks.clear();
    }

    /// Reverts everything that needs no reboot; the rest stays recorded. Returns notes that the
    /// record does not cover.
    async fn revert(&mut self, ctx: &WorkflowContext) -> WorkflowResult<Vec<String>> {
        if self.keeps_pools {
            self.pools.clear();
        }
        let checks = self.health_checks.len() + self.node_health_checks.len();
        if !self.pools.is_empty() || checks > 0 {
            ctx.status("reverting the temporary changes");
        }
        let mut notes = Vec::new();
        let mut behind = false;
        for pool in std::mem::take(&mut self.pools) {
            if self.found_paused.contains(&pool) && ctx.patched("found-paused-stays-paused") {
                ctx.mark_reverted(pool_key(&pool));
                notes.push(format!(
                    "Pool {pool} is still paused, as it was before this run."
                ));
                behind = true;
                continue;
            }
            match ctx.run(ReturnPool { pool: pool.clone() }).await? {
                PoolReturned::Returned | PoolReturned::AlreadyReturned | PoolReturned::Gone => {
                    ctx.mark_reverted(pool_key(&pool));
                }
                PoolReturned::Owed { .. } => behind = true,
            }
        }
        self.resume_health_checks(ctx).await?;
        if behind && !self.continue_hint.is_empty() {
            notes.push(std::mem::take(&mut self.continue_hint));
        }
        Ok(notes)
    }

    /// Ends a run on any outcome: reverts what it can, and appends notes for the user to the error.
    pub(crate) async fn end<T>(
        mut self,
        ctx: &WorkflowContext,
        outcome: WorkflowResult<T>,
    ) -> WorkflowResult<T> {
        let mut notes = self.revert(ctx).await?;
        notes.append(&mut self.kept);
        let notes = notes.join("\n");
        match outcome {
            outcome if notes.is_empty() => outcome,
            Err(WorkflowError::Cancelled) => Err(WorkflowError::Failed(notes)),
            Err(error) => Err(WorkflowError::Failed(format!("{error}\n{notes}"))),
            Ok(done) => Ok(done),
        }
    }
}

fn health_key(check: &HealthCheckName) -> String {
    format!("machine-health-check/{check}/paused")
}

fn health_text(check: &HealthCheckName) -> String {
    format!(
        "machine health check {check} is paused. To resume it by hand: oc -n \
         openshift-machine-api annotate mhc/{check} cluster.x-k8s.io/paused-"
    )
}

fn node_health_key(check: &HealthCheckName) -> String {
    format!("node-health-check/{check}/paused")
}

fn node_health_text(check: &HealthCheckName) -> String {
    format!(
        "node health check {check} is paused. To resume it by hand: oc edit nodehealthcheck \
         {check}, and remove windlass/… from pauseRequests"
    )
}
