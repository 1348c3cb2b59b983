//! The point of no return of a restore: from the first write on, there are two histories.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::lasting::LastingWrite;
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::overtaken::already;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use crate::etcd::wait::AwaitEtcdHealthy;
use crate::limits;
use crate::scale::{ReadPlaneReplicas, ScalePlaneWorkload};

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

impl ClusterActivity for ResumeEtcdWriter {
    card!("resume-etcd-writer", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.marks(&[WorkMark::Mends(Harm::HostedApi)]);
    type Output = String;

    fn summary(&self) -> String {
        format!("start {} on the restored data", self.scale.workload)
    }

    fn requests(&self) -> Vec<String> {
        self.scale.requests()
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        self.scale.lasting_writes()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [AwaitEtcdHealthy::permissions(), ScalePlaneWorkload::permissions()].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        if self.is_started(cx.clone()).await? {
            return Ok(already(self.started()));
        }
        let verdict = self.healthy.observe(cx.world(), Duration::ZERO).await?;
        if !verdict.is_met() {
            return Err(ActivityError::transient("etcd-not-whole", verdict.to_string()));
        }
        self.scale.run(cx).await
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        Ok(if self.is_started(cx).await? {
            OutcomeCheck::Happened { output: self.started(), evidence: self.started() }
        } else {
            OutcomeCheck::DidNotHappen(format!("{} has 0 replicas", self.scale.workload))
        })
    }
}
