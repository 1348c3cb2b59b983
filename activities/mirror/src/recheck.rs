//! The checks of the mirror rules, repeated until they are added.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::ClusterActivity as _;
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::NextStep;
use windlass_common::rbac::{Permission, WAIT};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{RunActivities, shared};
use windlass_openshift::recheck::{Recheck, RecheckFindings, RecheckSubject, read_health};

use crate::FindRules;

pub type FindRuleObstacles = Recheck<RuleChecks>;

/// As hooks name it.
const STEP: &str = "mirror-rules";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RuleChecks {
    pub wanted: FindRules,
}

impl RecheckSubject for RuleChecks {
    const ACTIVITY: &'static str = "find-rule-obstacles";

    fn steps(&self) -> Vec<String> {
        vec![STEP.to_owned()]
    }

    fn watched_step(&self) -> Option<NextStep> {
        Some(NextStep::Other)
    }

    fn permissions() -> Vec<Permission> {
        [WAIT.to_vec(), FindRules::permissions()].concat()
    }

    async fn find(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        _: &RunActivities,
    ) -> Result<RecheckFindings, ActivityError> {
        let change = Box::pin(self.wanted.read(cx.world())).await?;
        let mut found = RecheckFindings::default();
        found.add_checks(STEP, &change.findings.checks);
        // Otherwise the nodes only reload CRI-O, which no PDB or operator can make harmful.
        if change.drains.is_some() {
            let health = read_health(cx, &NextStep::Other, accepted).await?;
            found.merge(RecheckFindings::of_health(STEP, health));
            found.merge(Box::pin(shared::recheck_reboots(cx, &[].into(), STEP, true)).await?);
        }
        Ok(found)
    }
}
