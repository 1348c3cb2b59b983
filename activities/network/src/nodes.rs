//! The health check of a rollback, while its paused pools keep an operator degraded.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::condition::nodes_healthy;
use windlass_common::rbac::{Permission, WAIT};
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::{SETTLED, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

/// Waits until every node is ready and at rest. Returns the evidence.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindNodesReady {}

impl ClusterActivity for FindNodesReady {
    card!("find-nodes-ready", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "wait until every node is ready".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        Ok(wait_for(&cx, SETTLED, nodes_healthy).await?.evidence)
    }
}
