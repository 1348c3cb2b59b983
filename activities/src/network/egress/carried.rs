use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::{Egress, EgressObjects};
use crate::card::{ClusterActivity, PlanState, Planning, Spread, card};
use crate::network::NetworkPlugin;
use crate::network::rbac::LIST_EGRESS;
use crate::rbac::Permission;

/// How soon the objects are listed again.
const PAUSE: Duration = Duration::from_secs(10);

/// Waits until a plugin has all that the one before had, but not for ever: what is lost does not come by itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitEgress {
    /// The plugin.
    pub plugin: NetworkPlugin,
    /// What it is to have.
    pub expected: Egress,
    /// How long at most.
    pub minutes: u32,
}

/// What came over.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EgressObservation {
    /// What is not there, is there twice or differs, one line each, with what there was before.
    pub astray: Vec<String>,
}

impl Activity for AwaitEgress {
    const NAME: ActivityName = ActivityName::new("await-egress");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = EgressObservation;

    fn summary(&self) -> String {
        format!("check that all egress IPs, egress firewalls and multicast were migrated to {}", self.plugin)
    }

    fn assumed(&self) -> Option<EgressObservation> {
        Some(EgressObservation { astray: Vec::new() })
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EgressObservation, ActivityError> {
        let limit = Duration::from_secs(u64::from(self.minutes) * 60);
        let begun = cx.now();
        loop {
            let astray = EgressObjects::read(cx.world(), self.plugin).await?.astray(&self.expected);
            if astray.is_empty() || cx.now().since(begun) >= limit {
                return Ok(EgressObservation { astray });
            }
            cx.progress(format!("not everything has been migrated yet: {}", astray.join("; ")));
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
}
