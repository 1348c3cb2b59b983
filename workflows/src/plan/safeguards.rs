//! Finds the safeguards that a planned run would go without, because its login lacks their rights.

use std::collections::BTreeSet;

use windlass_activities::alerts::{self, AlertSettings, FindAlerts};
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::guard::FindGuardObstacle;
use windlass_activities::openshift::workloads::{FindWorkloads, Place};
use windlass_activities::preflight::CheckVerdict;
use windlass_activities::rbac::{MIRROR, lacking};
use windlass_cluster::{CallError, Cluster};

use super::oracle::Draft;
use super::predicted::{input, predicted, results};

/// A protection that an open run does without if its login does not allow it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Safeguard {
    Replica,
    Policies,
    Alerts,
    Workloads,
}

impl Draft {
    /// Leaves out those that the run's options decline, or that its cluster can't have.
    pub async fn missing_safeguards(
        &self,
        cluster: &Cluster,
        has_replica_in_cluster: bool,
    ) -> Result<Vec<Safeguard>, CallError> {
        let steps = || predicted(&self.dry_run).map(|(asked, _)| asked);
        let reads_alerts = steps().filter_map(input::<FindAlerts>).any(|it| it.settings.reads());
        // The workloads of a hosted cluster are read with another login.
        let compares = steps()
            .filter_map(input::<FindWorkloads>)
            .filter(|step| !step.is_only_for_rollouts())
            .map(|step| step.comparison)
            .any(|it| it.settings.reads() && !matches!(it.place, Place::Hosted { .. }));
        let mut wanted = Vec::new();
        wanted.extend(has_replica_in_cluster.then(|| (Safeguard::Replica, MIRROR.to_vec())));
        wanted.extend(reads_alerts.then(|| (Safeguard::Alerts, FindAlerts::permissions())));
        wanted.extend(compares.then(|| (Safeguard::Workloads, FindWorkloads::permissions())));

        let all: BTreeSet<_> = wanted.iter().flat_map(|(_, it)| it).copied().collect();
        let lacking = lacking(cluster, &all).await?;
        wanted.retain(|(_, rights)| rights.iter().any(|one| lacking.contains(one)));
        let mut missing: Vec<Safeguard> = wanted.into_iter().map(|(it, _)| it).collect();
        if missing.contains(&Safeguard::Alerts) && Box::pin(can_read_alerts(cluster)).await {
            missing.retain(|it| *it != Safeguard::Alerts);
        }
        if results::<FindGuardObstacle>(&self.dry_run).any(|obstacle| obstacle.is_some()) {
            missing.push(Safeguard::Policies);
        }
        Ok(missing)
    }
}

/// A login whose own token the cluster's monitoring accepts needs no role of ours for that.
async fn can_read_alerts(cluster: &Cluster) -> bool {
    let check = alerts::check(cluster, &AlertSettings::default()).await;
    check.verdict != CheckVerdict::NotChecked
}
