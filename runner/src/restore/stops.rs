//! A person's no in the positions on a cluster's lease. Fleets leave it only there, as did the runs
//! of releases up to 0.3.

use windlass_cluster::Cluster;
use windlass_cluster::lease::RunPositions;
use windlass_engine::RunId;

use super::course::RunPosition;
use super::witness::read_positions;
use crate::failure::Failure;
use crate::runner::RunnerFuture;

/// A cluster's last run, which a person has stopped.
#[derive(Clone, Debug)]
pub struct LeaseStop {
    pub run: RunId,
    /// `was cancelled at event 12 (2026-03-02 06:00 UTC)`
    pub position: String,
}

impl LeaseStop {
    /// `None` unless the last thing on the lease is a person's decision against a run.
    pub fn read(cluster: &Cluster) -> RunnerFuture<'_, Option<Self>> {
        Box::pin(async move {
            if cluster.is_none() {
                return Ok(None);
            }
            let positions = read_positions(cluster).await.map_err(|failure| Failure {
                message: format!("can't read the cluster's lease: {}", failure.message),
                next: "retry; `windlass rbac` prints the permissions that this login needs"
                    .to_owned(),
                ..failure
            })?;
            let last = positions.into_iter().max_by_key(|(_, it)| it.at());
            let stop = last.filter(|(_, position)| position.is_stop());
            Ok(stop.map(|(run, position)| Self { run, position: position.to_string() }))
        })
    }
}

/// The position of a fleet, if it was cancelled.
pub(crate) fn cancelled_on_lease(positions: &RunPositions, fleet: RunId) -> Option<String> {
    let position = RunPosition::parse(&positions.on_lease(fleet)?)?;
    position.is_cancellation().then(|| position.to_string())
}
