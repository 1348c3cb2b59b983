//! Whether a run can have the guard, and whether it still has it.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::{AdmissionPolicy, AdmissionPolicyBinding};
use windlass_common::card::{ClusterActivity, PlanState, Planning, Spread, card, minutes};
use windlass_common::rbac::RBAC_COMMAND;
use windlass_common::rbac::{Permission, lacking};
use windlass_engine::{ActivityContext, ActivityError, Upkeep};

use super::policy::TICKETS;
use super::{GuardPools, LiftGuard, rights};

/// Says why this login can't have the guard.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindGuardObstacle {}

impl ClusterActivity for FindGuardObstacle {
    card!("find-guard-obstacle", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Option<String>;

    fn summary(&self) -> String {
        "find out whether this login may create admission policies".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let needed = [GuardPools::permissions(), LiftGuard::permissions()].concat();
        let lacking = lacking(cx.world(), &needed.into_iter().collect()).await?;
        let why = || format!("the admission policies need the roles that `{RBAC_COMMAND}` prints");
        Ok((!lacking.is_empty()).then(why))
    }
}

/// Says so if the policy on nodes is no longer in force.
pub async fn find_lifted(cluster: &Cluster) -> Result<Option<String>, ActivityError> {
    let exists = cluster.get::<AdmissionPolicy>(None, TICKETS).await?.is_some()
        && cluster.get::<AdmissionPolicyBinding>(None, TICKETS).await?.is_some();
    Ok((!exists).then(|| {
        format!("admission policy {TICKETS} was lifted, so only their pauses hold the pools")
    }))
}

/// Says that a person has lifted the guard. Roles allow no watch on policies, so it reads them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WatchGuard {}

impl ClusterActivity for WatchGuard {
    card!("watch-guard", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const UPKEEP: Upkeep = Upkeep::Always;
    type Output = Option<String>;

    fn summary(&self) -> String {
        format!("check that admission policy {TICKETS} exists")
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        rights(&["get"])
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        find_lifted(cx.world()).await
    }

    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        cx.sleep(minutes(10)).await;
    }
}
