use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::NetworkOperator;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, waits,
};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use super::{Egress, EgressObjects, refuse_stalled};
use crate::rbac::FIND_STALL;
use crate::settings::Features;
use crate::{CLUSTER, NetworkPlugin, OPERATOR_LIMIT};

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

impl ClusterActivity for AwaitEgress {
    card!("await-egress", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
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

    fn permissions() -> Vec<Permission> {
        FIND_STALL.concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(OPERATOR_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EgressObservation, ActivityError> {
        refuse_stalled(cx.world()).await?;
        let limit = Duration::from_secs(u64::from(self.minutes) * 60);
        poll::until(&cx, PAUSE, Limit::After(limit), || async {
            let astray = EgressObjects::read(cx.world(), self.plugin).await?.astray(&self.expected);
            if astray.is_empty() {
                return Ok(Look::Done(EgressObservation { astray }));
            }
            Ok(Look::NotYet {
                why: format!("not everything has been migrated yet: {}", astray.join("; ")),
                at_limit: Ok(EgressObservation { astray }),
            })
        })
        .await
    }
}

/// Reads what the old plugin's objects still have of the features that the migration keeps.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindOldEgress {
    pub plugin: NetworkPlugin,
}

impl ClusterActivity for FindOldEgress {
    card!("find-old-egress", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Egress;

    fn summary(&self) -> String {
        format!("read the egress objects of {}", self.plugin)
    }

    fn permissions() -> Vec<Permission> {
        FIND_STALL.concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Egress, ActivityError> {
        let operator: NetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        let objects = EgressObjects::read(cx.world(), self.plugin).await?;
        let egress = objects.egress().unwrap_or_default();
        Ok(egress.carried(Features::requested(&operator)))
    }
}

/// The same before the switch. A plan can't know it, and gets `None`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindCurrentEgress {
    pub plugin: NetworkPlugin,
    /// Those that the run requests.
    #[serde(default, skip_serializing_if = "Features::is_default")]
    pub features: Features,
}

impl ClusterActivity for FindCurrentEgress {
    card!("find-current-egress", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<Egress>;

    fn summary(&self) -> String {
        "check whether the backups are up to date".to_owned()
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        FindOldEgress::permissions()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let Self { plugin, features } = self;
        let egress = FindOldEgress { plugin }.run(cx).await?;
        Ok(Some(egress.carried(features)))
    }
}
