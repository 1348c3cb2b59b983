use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::{Egress, EgressObjects};
use crate::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, waits};
use crate::network::NetworkPlugin;
use crate::network::OPERATOR_LIMIT;
use crate::network::rbac::LIST_EGRESS;
use crate::rbac::Permission;

/// Poll interval.
const PAUSE: Duration = Duration::from_secs(10);

/// Waits until a plugin has all of the previous plugin's egress config. Bounded, because lost
/// config never reappears.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitEgress {
    pub plugin: NetworkPlugin,
    pub expected: Egress,
    /// Timeout.
    pub minutes: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EgressObservation {
    /// Missing, duplicated or changed items, one line each, with their previous values.
    pub astray: Vec<String>,
}

impl Activity for AwaitEgress {
    const NAME: ActivityName = ActivityName::new("await-egress");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = EgressObservation;

    fn summary(&self) -> String {
        format!(
            "check that all egress IPs, egress firewalls and multicast were migrated to {}",
            self.plugin
        )
    }

    fn assumed(&self) -> Option<EgressObservation> {
        Some(EgressObservation { astray: Vec::new() })
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EgressObservation, ActivityError> {
        let limit = Duration::from_secs(u64::from(self.minutes) * 60);
        let begun = cx.now();
        loop {
            let astray = EgressObjects::read(cx.world(), self.plugin)
                .await?
                .astray(&self.expected);
            if astray.is_empty() || cx.now().since(begun) >= limit {
                return Ok(EgressObservation { astray });
            }
            cx.progress(format!(
                "not everything has been migrated yet: {}",
                astray.join("; ")
            ));
            cx.sleep(PAUSE).await;
        }
    }
}

impl ClusterActivity for AwaitEgress {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        LIST_EGRESS.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(OPERATOR_LIMIT)
    }
}
