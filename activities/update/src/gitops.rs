//! Finds the GitOps tool that would write an older release back into the ClusterVersion.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::ClusterVersion;
use windlass_common::card::{ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::rbac::{Permission, READ_VERSION};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::reconcilers::managed;

use crate::control_plane::RequestedRelease;

/// Says whether a GitOps tool manages the ClusterVersion. The owner of `desiredUpdate` does not show
/// that: the run's own request has taken the field.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindVersionManager {}

/// A ClusterVersion that a GitOps tool manages.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ManagedVersion {
    /// A sentence that names the tool.
    pub evidence: String,
    /// What was requested last, or else what the cluster runs.
    pub release: RequestedRelease,
    pub channel: String,
}

impl ClusterActivity for FindVersionManager {
    card!("find-version-manager", Observe);
    // The gate that follows from it always asks, so it is not among those of a plan.
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<ManagedVersion>;

    fn summary(&self) -> String {
        "find out whether a GitOps tool manages the ClusterVersion".to_owned()
    }

    fn assumed(&self) -> Option<Option<ManagedVersion>> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let Some(evidence) = managed(&version, "clusterversion") else {
            return Ok(None);
        };
        let accepted = &version.status.desired;
        let release = match &version.spec.desired_update {
            Some(asked) if !asked.image.is_empty() && asked.image != accepted.image => {
                RequestedRelease { version: asked.version.clone(), image: asked.image.clone() }
            }
            Some(_) | None => RequestedRelease {
                version: accepted.version.clone(),
                image: accepted.image.clone(),
            },
        };
        Ok(Some(ManagedVersion { evidence, release, channel: version.spec.channel.clone() }))
    }
}
