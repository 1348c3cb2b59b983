//! The network's own checks, for a run that is under way.

use windlass_cluster::Cluster;
use windlass_engine::ActivityError;
use windlass_openshift::pool::PoolState;
use windlass_openshift::recheck::RecheckFindings;

use super::{ByMode, CheckMigration, NetworkFacts, OUTAGE_IMAGES, OUTAGE_WEBHOOKS, TOKEN, state};
use crate::recheck::MigrationStage;

impl CheckMigration {
    /// `None` once anyone has switched the network. No check may prolong that outage.
    pub(crate) async fn repeat(
        &self,
        cluster: &Cluster,
        next: MigrationStage,
    ) -> Result<Option<RecheckFindings>, ActivityError> {
        let mut facts = NetworkFacts::read_required(cluster, self.from).await?;
        let unread = facts.read_what_blocks(cluster, self).await;
        let found = self.obstacles(&facts, next);
        Ok(found.map(|found| RecheckFindings { unread, ..found }))
    }

    pub(super) fn obstacles(
        &self,
        facts: &NetworkFacts,
        next: MigrationStage,
    ) -> Option<RecheckFindings> {
        // A request that the run keeps is no earlier migration, and its features count.
        let keeps_request = !self.live
            && next != MigrationStage::TakeBack
            && facts.offline_migration() == Some(self.to.name());
        let mut asked = Self { adopt: self.adopt || keeps_request, ..self.clone() };
        if !self.live && next == MigrationStage::Rollouts {
            // The start has found no such pause, so it is this run's, and its history has lost it.
            let pools = facts.pools.iter().map(PoolState::of);
            let own = pools.filter(|pool| pool.paused && pool.is_paused_by_us());
            asked.in_rounds.extend(own.map(|pool| pool.name));
        }
        let mut report = asked.judge(facts);
        if report.is_switched {
            return None;
        }
        // That does not heal, and the step that would lose them refuses by itself.
        let lost = facts.egress.egress_ips_lost(&facts.moved_egress);
        report.blockers.retain(|line| Some(line) != lost.as_ref());
        if keeps_request {
            // Only a run that was adopted is spared these.
            let mut more = ByMode::default();
            state::further_rollouts(self, facts, &mut more);
            state::nodes(self, facts, &mut more);
            for part in [more.both, more.offline] {
                report.blockers.extend(part.blockers);
                report.check_ids.extend(part.check_ids);
            }
        }
        let step = next.name();
        let mut found = RecheckFindings::default();
        found.add_checks(step, &report.findings().checks);
        let policies = report.host_policies.iter();
        found.obstacles.extend(policies.map(|it| it.obstacle(step)));
        if self.to.is_prepared_after_switch() && !self.live {
            // A rollback may be what repairs the cluster, so only an outage without an end holds it.
            // A live one can't be stopped, and the operator would refuse it or stall on the others.
            let ids = [OUTAGE_IMAGES, OUTAGE_WEBHOOKS, TOKEN];
            let obstacles = &mut found.obstacles;
            obstacles.retain(|it| ids.contains(&it.key.check.as_str()));
        }
        Some(found)
    }
}
