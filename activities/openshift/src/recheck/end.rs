//! The recheck before the end of an update. No node drains any more, so only health counts.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::Verdict;
use windlass_common::condition::health::{NextStep, findings};
use windlass_common::rbac::{Permission, WAIT};
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

use super::{Obstacle, Recheck, RecheckFindings, RecheckSubject};
use crate::preflight::RunActivities;

pub type FindEndObstacles = Recheck<EndChecks>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EndChecks {}

const STEP: &str = "final-verification";

impl RecheckSubject for EndChecks {
    const ACTIVITY: &'static str = "find-end-obstacles";

    fn steps(&self) -> Vec<String> {
        vec![STEP.to_owned()]
    }

    fn watched_step(&self) -> Option<NextStep> {
        Some(NextStep::End)
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    async fn find(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        _: &RunActivities,
    ) -> Result<RecheckFindings, ActivityError> {
        let seen = wait_for(cx, WaitOptions::default(), |_| Verdict::Met {
            evidence: String::new(),
        });
        let found = findings(&seen.await?.snapshot, &[], &NextStep::End, accepted).into_iter();
        Ok(RecheckFindings {
            obstacles: found
                .filter_map(|it| Obstacle::of_health(STEP, it))
                .collect(),
            ..RecheckFindings::default()
        })
    }
}
