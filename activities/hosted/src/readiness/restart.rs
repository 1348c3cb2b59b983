//! The checks before a restart.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::PlanFindings;

use super::facts::PlaneFacts;
use super::{cluster, management};
use crate::limits;
use crate::target::HostedRef;

/// Needs no hosted API: a restart is often meant to bring it back.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckHostedRestart {
    pub cluster: HostedRef,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestartFindings {
    pub findings: PlanFindings,
    pub single_replica: bool,
}

impl ClusterActivity for CheckHostedRestart {
    card!("check-hosted-restart", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|found: &mut RestartFindings| &mut found.findings);
    type Output = RestartFindings;

    fn summary(&self) -> String {
        format!("check whether {} is ready for a restart", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        PlaneFacts::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RestartFindings, ActivityError> {
        let facts = Box::pin(PlaneFacts::read(&cx, &self.cluster, false)).await?;
        let state = &facts.state;
        let checks = vec![
            cluster::health(state, false, None),
            cluster::leftovers(&facts, &[], false),
            cluster::replicas(state),
            management::room(&facts),
            management::operator(&facts),
            management::images(state, &[]),
            cluster::certificates(&facts, true),
        ];
        Ok(RestartFindings {
            findings: PlanFindings::of(checks).fact("hosted cluster", facts.describe()),
            single_replica: state.hosted.is_single_replica(),
        })
    }
}
