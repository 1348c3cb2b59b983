//! The cluster's health, as a part of a recheck.

use windlass_cluster::Cluster;
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::Verdict;
use windlass_common::condition::health::{HealthFinding, NextStep, findings};
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

use super::{Obstacle, RecheckFindings};

/// Judges what the watches show now. That leaves out Ceph, which the check `storage` reads.
pub async fn read_health(
    cx: &ActivityContext<Cluster>,
    next: &NextStep,
    accepted: &AcceptedFindings,
) -> Result<Vec<HealthFinding>, ActivityError> {
    let seen = wait_for(cx, WaitOptions::default(), |_| Verdict::Met { evidence: String::new() });
    Ok(findings(&seen.await?.snapshot, &[], next, accepted))
}

impl RecheckFindings {
    /// The obstacles among these findings of [`read_health`].
    pub fn of_health(step: &str, health: Vec<HealthFinding>) -> Self {
        let obstacles = health.into_iter().filter_map(|it| Obstacle::of_health(step, it));
        Self { obstacles: obstacles.collect(), ..Self::default() }
    }
}
