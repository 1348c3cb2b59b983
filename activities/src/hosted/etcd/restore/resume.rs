//! The point of no return of a restore: from the first write on, there are two histories.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Effect, OutcomeCheck,
};

use crate::card::{ActivityOptions, ClusterActivity, Planning, card};
use crate::hosted::etcd::wait::AwaitEtcdHealthy;
use crate::hosted::limits;
use crate::hosted::scale::{ReadPlaneReplicas, ScalePlaneWorkload};
use crate::rbac::Permission;
use crate::text::requests::ASSUMED;

/// Starts the first API server, if the restored etcd is still healthy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResumeEtcdWriter {
    #[serde(rename = "whole")]
    pub healthy: AwaitEtcdHealthy,
    pub scale: ScalePlaneWorkload,
}

impl ResumeEtcdWriter {
    async fn is_started(&self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let read = ReadPlaneReplicas {
            cluster: self.scale.cluster.clone(),
            workloads: vec![self.scale.workload.clone()],
        };
        let found = read.run(cx).await?;
        Ok(found.iter().any(|(_, replicas)| *replicas > 0))
    }

    fn started(&self) -> String {
        format!("{} is scaled up", self.scale.workload)
    }
}

impl Activity for ResumeEtcdWriter {
    const NAME: ActivityName = ActivityName::new("resume-etcd-writer");
    const EFFECT: Effect = Effect::Irreversible;
    type World = Cluster;
    type Output = String;

    fn summary(&self) -> String {
        format!("start {} on the restored data", self.scale.workload)
    }

    fn requests(&self) -> Vec<String> {
        self.scale.requests()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        if self.is_started(cx.clone()).await? {
            return Ok(self.started());
        }
        let verdict = self.healthy.observe(cx.world(), Duration::ZERO).await?;
        if !verdict.is_met() {
            return Err(ActivityError::transient(
                "etcd-not-whole",
                verdict.to_string(),
            ));
        }
        self.scale.run(cx).await
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        Ok(if self.is_started(cx).await? {
            OutcomeCheck::Happened {
                output: self.started(),
                evidence: self.started(),
            }
        } else {
            OutcomeCheck::DidNotHappen(format!("{} has 0 replicas", self.scale.workload))
        })
    }
}

impl ClusterActivity for ResumeEtcdWriter {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        [
            AwaitEtcdHealthy::permissions(),
            ScalePlaneWorkload::permissions(),
        ]
        .concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }
}
