//! Waits for the HyperShift operator that a new multicluster engine installs.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::ConfigMap;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::{Permission, within};
use windlass_common::release::Minor;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use crate::readiness::facts::OPERATOR_NAMESPACE;
use crate::readiness::management::supported_minors;

const SUPPORTED: &str = "supported-versions";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitHostedSupport {
    pub minor: Minor,
}

impl AwaitHostedSupport {
    async fn observe(&self, cluster: &Cluster) -> Result<Verdict, ActivityError> {
        let map: Option<ConfigMap> = cluster.get(Some(OPERATOR_NAMESPACE), SUPPORTED).await?;
        let minor = self.minor;
        // Without the list, the preflight has said that it can't tell.
        if map.is_none_or(|map| supported_minors(&map).contains(&minor)) {
            let evidence = format!("the HyperShift operator does not rule out {minor}");
            return Ok(Verdict::Met { evidence });
        }
        let what = format!("does not support {minor} yet; the engine's add-on reinstalls it");
        let look = format!("oc -n {OPERATOR_NAMESPACE} get pods");
        Ok(Verdict::not_yet(Reason::waiting("the HyperShift operator", what).look(look)))
    }
}

impl ClusterActivity for AwaitHostedSupport {
    card!("await-hosted-support", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until the HyperShift operator supports {}", self.minor)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![within(OPERATOR_NAMESPACE, "get", "", "configmaps").named(SUPPORTED)]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
    }
}
