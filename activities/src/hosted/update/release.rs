//! A change of the release image of a HostedCluster or a NodePool, and where it stands.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::views::{Conditions as _, Status, View as _};
use windlass_cluster::{Cluster, Patch, retry_on_conflict};
use windlass_engine::{ActivityError, OutcomeCheck};

use crate::hosted::pools::observation::{NodePoolObservation, failed_validation, read_pool};
use crate::hosted::state::{PREREQUISITES, condition_text, read_plane};
use crate::hosted::target::HostedRef;
use crate::text::requests::patch_line;
use crate::update::release::Release;

const IMAGE: &str = "/spec/release/image";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReleaseChange {
    pub cluster: HostedRef,
    /// Absent for the control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// The image in the spec before the change.
    pub from: String,
    pub to: Release,
}

/// The spec, and the HyperShift operator's answer to it.
pub(super) struct ReleaseStatus {
    pub(super) image: String,
    pub(super) resource_version: String,
    pub(super) answer: OperatorAnswer,
}

pub(super) enum OperatorAnswer {
    /// It has passed the release on, and there is no way back.
    Accepted,
    /// It would still pass the release on once the cause is gone.
    Refused(String),
    /// It has seen the spec, without objection so far.
    Pending,
    Silent,
}

impl ReleaseChange {
    /// `the control plane`, `node pool shop-a`.
    pub fn subject(&self) -> String {
        let pool = self.pool.as_ref();
        pool.map_or_else(
            || "the control plane".to_owned(),
            |pool| format!("node pool {pool}"),
        )
    }

    /// The command that puts the old image back.
    pub fn withdraw_command(&self) -> String {
        let name = &self.cluster.name;
        let object = match &self.pool {
            None => format!("hostedcluster {}", name.name),
            Some(pool) => format!("nodepool {pool}"),
        };
        let patch = json!({"spec": {"release": {"image": self.from}}}).to_string();
        format!(
            "{} patch {object} --type=merge -p {}",
            self.cluster.oc_in(&name.namespace),
            windlass_cluster::shell::quote(&patch)
        )
    }

    /// Sets the image if the field at `path` still has `value`.
    pub(super) fn patch(image: &str, (path, value): (&str, &str)) -> Patch {
        Patch::Json(json!([
            {"op": "test", "path": path, "value": value},
            {"op": "replace", "path": IMAGE, "value": image},
        ]))
    }

    pub(super) fn request_lines(&self, image: &str) -> Vec<String> {
        let name = &self.cluster.name;
        let namespace = Some(name.namespace.as_str());
        let patch = Self::patch(image, (IMAGE, ""));
        vec![match &self.pool {
            None => patch_line::<HostedCluster>(namespace, &name.name, &patch),
            Some(pool) => patch_line::<NodePool>(namespace, pool, &patch),
        }]
    }

    pub(super) async fn send(
        &self,
        management: &Cluster,
        patch: &Patch,
    ) -> Result<(), ActivityError> {
        let name = &self.cluster.name;
        let namespace = Some(name.namespace.as_str());
        let sent = match &self.pool {
            None => management
                .patch::<HostedCluster>(namespace, &name.name, patch)
                .await
                .map(drop),
            Some(pool) => management
                .patch::<NodePool>(namespace, pool, patch)
                .await
                .map(drop),
        };
        sent.map_err(retry_on_conflict)
    }

    pub(super) fn retargeted(&self, image: &str) -> String {
        format!(
            "someone else changed the release of {} to {image}; find out who (a GitOps tool?), \
             then plan again",
            self.subject()
        )
    }

    pub(super) async fn outcome(
        &self,
        world: &Cluster,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        let management = self.cluster.management(world).await?;
        let image = match &self.pool {
            None => self.cluster.read(&management).await?.spec.release.image,
            Some(pool) => {
                read_pool(&self.cluster, &management, pool)
                    .await?
                    .spec
                    .release
                    .image
            }
        };
        let evidence = format!("spec.release.image is {image}");
        Ok(if image == self.to.image {
            OutcomeCheck::Happened {
                output: evidence.clone(),
                evidence,
            }
        } else if image == self.from {
            OutcomeCheck::DidNotHappen(evidence)
        } else {
            OutcomeCheck::CannotTell(self.retargeted(&image))
        })
    }

    pub(super) async fn request(&self, world: &Cluster) -> Result<String, ActivityError> {
        match self.outcome(world).await? {
            OutcomeCheck::Happened { output, .. } => Ok(output),
            OutcomeCheck::CannotTell(why) => Err(ActivityError::permanent("retargeted", why)),
            OutcomeCheck::DidNotHappen(_) => {
                let management = self.cluster.management(world).await?;
                let patch = Self::patch(&self.to.image, (IMAGE, &self.from));
                self.send(&management, &patch).await?;
                Ok(format!("spec.release.image is {}", self.to.image))
            }
        }
    }

    pub(super) async fn status(
        &self,
        management: &Cluster,
    ) -> Result<ReleaseStatus, ActivityError> {
        if let Some(pool) = &self.pool {
            let seen = NodePoolObservation::read(&self.cluster, management, pool).await?;
            return Ok(self.pool_status(&seen));
        }
        let hosted = self.cluster.read(management).await?;
        let plane = read_plane(&self.cluster, management).await?;
        let current = |kind: &str| hosted.current(kind, hosted.generation());
        let failed = PREREQUISITES
            .iter()
            .filter_map(|kind| current(kind))
            .find(|condition| condition.status == Status::False);
        let blocked = current("Progressing").filter(|one| one.reason == "Blocked");
        let answer = match failed.or(blocked) {
            _ if plane.spec.release_image == self.to.image => OperatorAnswer::Accepted,
            Some(refusal) => OperatorAnswer::Refused(condition_text(refusal)),
            None if current("ValidReleaseImage").is_some() => OperatorAnswer::Pending,
            None => OperatorAnswer::Silent,
        };
        Ok(ReleaseStatus {
            resource_version: hosted.meta_version().to_owned(),
            image: hosted.spec.release.image,
            answer,
        })
    }

    fn pool_status(&self, seen: &NodePoolObservation) -> ReleaseStatus {
        let pool = &seen.pool;
        let answer = match failed_validation(pool) {
            _ if seen.has_started(&self.to.version.to_string()) => OperatorAnswer::Accepted,
            Some(refusal) => OperatorAnswer::Refused(condition_text(refusal)),
            None if pool
                .current("ValidReleaseImage", pool.generation())
                .is_some() =>
            {
                OperatorAnswer::Pending
            }
            None => OperatorAnswer::Silent,
        };
        ReleaseStatus {
            image: pool.spec.release.image.clone(),
            resource_version: pool.meta_version().to_owned(),
            answer,
        }
    }
}
