//! Shared migration waits: for the operator, the pools and cluster health.

use std::time::Duration;

use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::operator::AwaitNetworkOperator;
use windlass_activities::update::pool::{AwaitPool, ListPools, PoolState};
use windlass_activities::update::verify::CheckHealth;
use windlass_engine::{RetryPolicy, WorkflowResult};

use super::MigrationRun;
use crate::limits::{HEALTH_LIMIT, WAIT_RETRIES};
use crate::retry_or_ask::retry_or_ask;

/// A node takes 5 minutes in a cloud and 18 on bare metal; a blocked drain turns degraded after an
/// hour.
const NODE_LIMIT: Duration = Duration::from_secs(45 * 60);

/// Covers rendering and the last node's recovery.
const POOL_MARGIN: Duration = Duration::from_secs(3600);

/// The operator applies a network change within a minute or two.
pub(super) const OPERATOR_LIMIT: Duration = Duration::from_secs(20 * 60);

/// The rollout timeout for a pool of this size.
pub(super) fn rollout_limit(nodes: u32) -> Duration {
    NODE_LIMIT * nodes.max(1) + POOL_MARGIN
}

impl MigrationRun<'_> {
    pub(super) async fn applied(
        &self,
        applied: NetworkPlugin,
        migration: Option<NetworkPlugin>,
        name: &str,
    ) -> WorkflowResult<()> {
        let wait = AwaitNetworkOperator { applied, migration };
        let step = |_| {
            self.ctx
                .run(wait.clone())
                .timeout(OPERATOR_LIMIT)
                .retry(WAIT_RETRIES)
        };
        retry_or_ask(self.ctx, &format!("operator-{name}"), step)
            .await
            .map(drop)
    }

    /// The non-empty pools and their current configurations.
    pub(super) async fn pools(&self) -> WorkflowResult<Vec<PoolState>> {
        let mut pools = self.ctx.run(ListPools {}).await?;
        pools.retain(|pool| pool.nodes > 0);
        Ok(pools)
    }

    /// Waits for all pools concurrently, since they roll out together. Each must get a new target.
    pub(super) async fn pools_rolled_out(
        &self,
        pools: &[PoolState],
        name: &str,
    ) -> WorkflowResult<()> {
        self.await_pools(pools, true, name).await
    }

    /// The same for pools that have their target already.
    pub(super) async fn pools_settled(
        &self,
        pools: &[PoolState],
        name: &str,
    ) -> WorkflowResult<()> {
        self.await_pools(pools, false, name).await
    }

    async fn await_pools(
        &self,
        pools: &[PoolState],
        moves: bool,
        name: &str,
    ) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let waits = pools.iter().map(|pool| async move {
            let wait = AwaitPool {
                pool: pool.name.clone(),
                was: moves.then(|| pool.target.clone()),
            };
            let limit = rollout_limit(pool.nodes);
            retry_or_ask(ctx, &format!("{name}-{}", pool.name), |_| {
                ctx.run(wait.clone()).timeout(limit).retry(WAIT_RETRIES)
            })
            .await
        });
        ctx.all(waits)
            .await
            .into_iter()
            .collect::<WorkflowResult<Vec<_>>>()
            .map(drop)
    }

    pub(crate) async fn healthy(&self, name: &str) -> WorkflowResult<()> {
        self.healthy_with(WAIT_RETRIES, name).await
    }

    pub(super) async fn healthy_with(&self, retry: RetryPolicy, name: &str) -> WorkflowResult<()> {
        let check = CheckHealth::default();
        retry_or_ask(self.ctx, &format!("health-{name}"), |_| {
            self.ctx
                .run(check.clone())
                .timeout(HEALTH_LIMIT)
                .retry(retry)
        })
        .await
        .map(drop)
    }
}
