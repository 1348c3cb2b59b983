//! Tells a recheck which steps a rollout has ahead.

use windlass_activities::hosted::pools::NodePoolSummary;
use windlass_activities::hosted::recheck::{
    CheckedStep, HostedChecks, HostedWork, PoolChecks, RolloutChecks, RolloutStep,
};

use super::PoolRollout;

impl PoolRollout<'_> {
    /// For these steps of an update, then the change of the HostedCluster, and then all pools.
    pub(crate) fn checks_after(&self, mut steps: Vec<CheckedStep>) -> HostedChecks {
        if let Some(work) = self.config.filter(|_| self.changes_cluster()) {
            steps.push(CheckedStep {
                name: "config".to_owned(),
                kind: RolloutStep::Config(work.spec.clone()),
                excused: self.excused(None),
            });
        }
        steps.extend(self.pools.iter().map(|pool| self.pool_step(pool)));
        self.checks_of(steps)
    }

    /// For the pool at this index, as it was `approved`, and the pools after it.
    pub(super) fn checks_from_pool(
        &self,
        index: usize,
        approved: &NodePoolSummary,
    ) -> HostedChecks {
        let pools = std::iter::once(approved).chain(&self.pools[index + 1..]);
        self.checks_of(pools.map(|pool| self.pool_step(pool)).collect())
    }

    fn pool_step(&self, pool: &NodePoolSummary) -> CheckedStep {
        let checks = PoolChecks {
            approved: pool.clone(),
            change: self.change_of(pool),
            config: self.config_of(&pool.name).cloned(),
        };
        CheckedStep {
            name: format!("pool-{}", pool.name),
            kind: RolloutStep::Pool(Box::new(checks)),
            excused: self.excused(Some(&pool.name)),
        }
    }

    fn checks_of(&self, steps: Vec<CheckedStep>) -> HostedChecks {
        let checks =
            RolloutChecks { with_api: self.with_api, changes: self.changes.clone(), steps };
        self.run.checks_of(HostedWork::Rollout(Box::new(checks)))
    }
}
