//! The check of an update by digest in runs of earlier builds.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_common::release::Release;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::mirrored::FindMirrored;
use windlass_openshift::preflight::{AcceptChecks as _, Check};
use windlass_openshift::registry::RegistryAccess;

/// [`FindMirrored`], with the result that those runs expect.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckDisconnected {
    pub release: Release,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Disconnected {
    pub findings: Vec<DisconnectedFinding>,
    pub evidence: Vec<String>,
}

/// A missing prerequisite.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DisconnectedFinding {
    pub what: String,
    pub remedy: String,
}

impl ClusterActivity for CheckDisconnected {
    card!("check-disconnected", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Disconnected;

    fn summary(&self) -> String {
        format!("check the signature and the mirrors of {}", self.release.title())
    }

    fn permissions() -> Vec<Permission> {
        FindMirrored::permissions()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Disconnected, ActivityError> {
        let find = FindMirrored {
            releases: vec![self.release],
            unpinned: Vec::new(),
            registry: RegistryAccess::default(),
        };
        let report = find.run(cx).await?.findings.report(&[]);
        let finding = |check: &Check| DisconnectedFinding {
            what: check.evidence.join("; "),
            remedy: check.remedy.clone().unwrap_or_default(),
        };
        Ok(Disconnected {
            findings: report.blockers().map(finding).collect(),
            evidence: report.checks.iter().map(Check::line).collect(),
        })
    }
}
