//! The health check of a rollback, while its paused pools keep an operator degraded.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use crate::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use crate::condition::nodes_healthy;
use crate::rbac::{Permission, WAIT};
use crate::text::requests::ASSUMED;
use crate::update::verify::SETTLED;
use crate::wait::wait_for;

/// Waits until every node is ready and at rest. Returns the evidence.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindNodesReady {}

impl Activity for FindNodesReady {
    const NAME: ActivityName = ActivityName::new("find-nodes-ready");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = String;

    fn summary(&self) -> String {
        "wait until every node is ready".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        Ok(wait_for(&cx, SETTLED, nodes_healthy).await?.evidence)
    }
}

impl ClusterActivity for FindNodesReady {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }
}
