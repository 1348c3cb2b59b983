//! Waits for the network operator, the pools and the cluster's health.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use windlass_activities::card::{HEALTH_LIMIT, THROUGH_OUTAGE, minutes, waits_for_healing};
use windlass_activities::condition::health::NextStep;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::infer::Inferred;
use windlass_activities::network::operator::AwaitNetworkOperator;
use windlass_activities::openshift::pool::{ListPools, PoolState};
use windlass_activities::openshift::verify::CheckHealth;
use windlass_engine::{Either, WorkflowError, WorkflowResult};

use super::Migration;
use crate::patch::Patch;
use crate::run::{Checked, LONG_WAIT, Rest};
use crate::steps::pools::await_pool;

/// While the new plugin settles, a node that is back may be unready once more.
const SETTLING: Duration = minutes(30);

impl Migration<'_> {
    /// Waits until the operator reports this plugin and this migration.
    pub(super) async fn await_operator(
        &self,
        applied: NetworkPlugin,
        migration: Option<NetworkPlugin>,
        name: &str,
    ) -> WorkflowResult<()> {
        let wait = self.run.step(AwaitNetworkOperator { applied, migration });
        let found = wait.or_ask(format!("operator-{name}")).await?;
        self.seen().stall = found.stall;
        Ok(())
    }

    pub(crate) async fn await_request_accepted(&self, name: &str) -> WorkflowResult<()> {
        self.await_operator(self.from, Some(self.to), name).await
    }

    /// The pools that have nodes, and their current configurations.
    pub(super) async fn list_pools(&self) -> WorkflowResult<Vec<PoolState>> {
        let mut pools = self.run.step(ListPools {}).await?;
        pools.retain(|pool| pool.nodes > 0);
        self.seen().pools.clone_from(&pools);
        Ok(pools)
    }

    /// Waits until each pool has got a new target, and has rolled it out. It leaves out those that go in
    /// rounds.
    pub(crate) async fn await_rollouts(
        &self,
        pools: &[PoolState],
        name: &str,
    ) -> WorkflowResult<()> {
        let ((), healthy) = self.run.checks(self.await_pools(pools, true, name)).await?;
        self.nodes_are_back();
        self.note_health(healthy);
        Ok(())
    }

    /// The same for pools of which some have their target already.
    pub(crate) async fn await_found_rollouts(
        &self,
        found: &Inferred,
        suffix: &str,
    ) -> WorkflowResult<()> {
        let prepared = format!("prepared{suffix}");
        let settled = format!("settled{suffix}");
        self.await_rollouts(&found.unrendered, &prepared).await?;
        self.await_pools(&found.rendered, false, &settled).await
    }

    async fn await_pools(
        &self,
        pools: &[PoolState],
        moves: bool,
        name: &str,
    ) -> WorkflowResult<()> {
        // A cancel that came during a write reaches only the first wait.
        let is_cancelled = &AtomicBool::new(false);
        let open = pools.iter().filter(|pool| !self.is_in_rounds(pool));
        let waits = open.map(|pool| async move {
            if is_cancelled.load(Ordering::Relaxed)
                && self.run.patched_onward(Patch::CancelReachesEveryPool)
            {
                return Err(WorkflowError::Cancelled);
            }
            let was = moves.then_some(&pool.target);
            let waited = await_pool(self.run, pool, was, &format!("{name}-{}", pool.name)).await;
            is_cancelled.fetch_or(waited == Err(WorkflowError::Cancelled), Ordering::Relaxed);
            waited
        });
        // A pool looks idle until it has its target.
        let _rolling = self.run.block_rest();
        self.run.despite_pause(self.run.side_by_side(waits)).await
    }

    /// No acceptance passes it, and the steps that earlier releases have recorded name none.
    pub(super) fn health(&self) -> CheckHealth {
        let mut health = self.run.health_before(NextStep::AllNodes);
        health.accepted.clear();
        health
    }

    fn note_health(&self, healthy: Checked) {
        let mut seen = self.seen();
        (seen.healthy, seen.is_rechecked) = (healthy, false);
    }

    /// No outage waits for it, so it lasts until the cluster has healed, and never parks the run.
    pub(crate) async fn await_health(&self, name: &str) -> WorkflowResult<()> {
        let wait = self.run.step(self.health());
        let wait = wait.retry(waits_for_healing(HEALTH_LIMIT).retry);
        let wait = wait.or_ask(format!("health-{name}")).into_future();
        let wait = self.run.resting(Rest::After(LONG_WAIT), wait);
        let (_, healthy) = self.run.checks(wait).await?;
        self.note_health(healthy);
        Ok(())
    }

    /// The API may go down again while operators and API servers settle.
    pub(crate) async fn await_health_after_outage(&self) -> WorkflowResult<()> {
        let wait = self.run.step(self.health()).retry(THROUGH_OUTAGE);
        let wait = Box::pin(async { wait.or_ask("health-after-reboots").await });
        let wait = self.run.resting(Rest::After(SETTLING), wait);
        let Either::First(waited) = self.run.race(wait, self.accounts.follow()).await;
        waited.map(drop)
    }
}
