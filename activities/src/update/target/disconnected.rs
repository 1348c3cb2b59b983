//! The check of an update by digest in runs of earlier builds.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use crate::card::{ClusterActivity, Planning, card};
use crate::preflight::Check;
use crate::rbac::Permission;
use crate::registry::RegistryAccess;
use crate::update::mirrored::FindMirrored;
use crate::update::release::Release;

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

impl Activity for CheckDisconnected {
    const NAME: ActivityName = ActivityName::new("check-disconnected");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = Disconnected;

    fn summary(&self) -> String {
        format!(
            "check the signature and the mirrors of {}",
            self.release.title()
        )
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

impl ClusterActivity for CheckDisconnected {
    const PLANNING: Planning<Self> = Planning::Run;
    card!();

    fn permissions() -> Vec<Permission> {
        FindMirrored::permissions()
    }
}
