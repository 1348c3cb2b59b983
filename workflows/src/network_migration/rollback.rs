//! The offline rollback to OpenShift SDN. Its machine config removes the bridges that
//! OVN-Kubernetes needs, so the pools stay paused until the plugin is switched and every node has
//! rebooted.
//!
//! Nothing here waits for a healthy cluster while the pools are paused: the machine-config operator
//! is degraded while the control-plane pool is paused with a pending config.

use windlass_activities::network::infer::{Inferred, MigrationStep};
use windlass_activities::network::operator::POOL_NOT_PAUSED;
use windlass_activities::update::pool::{PausePool, PoolState, ReleasePool, ReturnPool};
use windlass_engine::{Gate, WorkflowError, WorkflowResult};

use super::prepare::{FIRST_NODE_P90, PREPARE_GATE};
use super::{MigrationRun, UNFINISHED_KEY};
use crate::declaration::{Activities, cards};
use crate::retry_or_ask::retry_or_ask;
use crate::run::window::in_window;
use crate::temporary_changes::TemporaryChanges;

pub(super) const ACTIVITIES: &[Activities] = &[Activities::Conditional(cards![
    PausePool,
    ReleasePool,
    ReturnPool
])];

const ADVICE: &str = "To continue (unpaused before the switch, its nodes lose their network): \
     windlass adopt-procedure ovn-to-sdn";

impl MigrationRun<'_> {
    /// Runs from earlier builds replay in the forward migration's order, and are stopped before
    /// requesting the rollback.
    pub(super) fn is_rollback(&self) -> bool {
        self.to.is_prepared_after_switch() && self.ctx.patched("pools-paused-for-the-way-back")
    }

    pub(super) async fn roll_back(&mut self, changes: &mut TemporaryChanges) -> WorkflowResult<()> {
        let approval = self.ask_to_switch("nothing was changed yet").await?;
        self.outage_window(|| self.healthy("in-window")).await?;
        changes.pause_health_checks_for_reboot(self.ctx).await?;
        self.ctx.status("pausing all pools");
        let pools = self.pools().await?;
        changes.pause_pools(self.ctx, &pools, ADVICE).await?;
        self.record_unfinished()?;
        // The new configuration is rendered up to a minute after the request, and a pool looks safe
        // to unpause until then.
        changes.keep_pools(true);
        let requested = self.ctx.run(self.prepare_request()).await;
        if matches!(&requested, Err(WorkflowError::Activity { error, .. }) if error.code == POOL_NOT_PAUSED)
        {
            changes.keep_pools(false);
            self.ctx.mark_reverted(UNFINISHED_KEY);
        }
        requested?;
        self.applied(self.from, Some(self.to), "accepted").await?;
        let boots = self.switch_now(&approval).await?;
        self.rebooted(&boots).await?;
        self.unpause(&pools, changes).await?;
        self.pools_rolled_out(&pools, "prepared").await?;
        self.arrived().await
    }

    /// Continues from a step that someone else reached.
    pub(super) async fn continue_rollback(
        &mut self,
        found: &Inferred,
        changes: &mut TemporaryChanges,
    ) -> WorkflowResult<()> {
        let paused: Vec<PoolState> = found
            .unrendered
            .iter()
            .chain(&found.rendered)
            .filter(|pool| pool.paused)
            .cloned()
            .collect();
        changes.keep_pools(true);
        changes.pause_pools(self.ctx, &paused, ADVICE).await?;
        if found.step <= Some(MigrationStep::Prepared) {
            self.applied(self.from, Some(self.to), "accepted").await?;
            let approval = self.ask_to_switch("the pools stay paused").await?;
            self.outage_window(|| async { Ok(()) }).await?;
            let boots = self.switch_now(&approval).await?;
            self.rebooted(&boots).await?;
        } else if found.step == Some(MigrationStep::Switched) {
            self.check_logins().await?;
            let boots = self.request_reboots(found.left.clone()).await?;
            self.rebooted(&boots).await?;
        }
        self.unpause(&paused, changes).await?;
        self.pools_rolled_out(&found.unrendered, "prepared").await?;
        self.pools_settled(&found.rendered, "settled").await?;
        self.arrived().await
    }

    async fn unpause(
        &self,
        pools: &[PoolState],
        changes: &mut TemporaryChanges,
    ) -> WorkflowResult<()> {
        if pools.is_empty() {
            return Ok(());
        }
        let ctx = self.ctx;
        let names: Vec<&str> = pools.iter().map(|pool| pool.name.as_str()).collect();
        let question = format!(
            "Unpause the pools {}?\nPods run on {} now. Each of the {} nodes drains and reboots \
             once more, to remove the bridges of {}; workloads keep running. Until then the \
             machine-config operator is degraded. Rejecting ends the run; the pools stay paused.",
            names.join(", "),
            self.to,
            pools.iter().map(|pool| pool.nodes).sum::<u32>(),
            self.from
        );
        let approval = ctx.gate(Gate::new(PREPARE_GATE, question)).await?;
        if let Some(calendar) = &self.input.windows {
            in_window(
                ctx,
                calendar,
                "unpause",
                "unpause the pools",
                FIRST_NODE_P90,
            )
            .await?;
        }
        ctx.status(format!(
            "removing the bridges of {} from all nodes",
            self.from
        ));
        for pool in pools {
            let release = ReleasePool {
                pool: pool.name.clone(),
                was: pool.rolled_out.clone(),
            };
            retry_or_ask(ctx, &format!("unpause-{}", pool.name), |_| {
                ctx.run(release.clone()).approved(&approval)
            })
            .await?;
            changes.mark_pool_released(ctx, &pool.name);
        }
        Ok(())
    }
}
