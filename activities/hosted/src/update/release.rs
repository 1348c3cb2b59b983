//! A change of the release image of a HostedCluster or a NodePool, and where it stands.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::views::{Conditions as _, Status, View as _};
use windlass_cluster::{Cluster, Patch, retry_on_conflict};
use windlass_common::overtaken::{OVERTAKEN, already, beyond, control_plane_beyond, overtaken};
use windlass_common::release::Release;
use windlass_common::text::requests::patch_line;
use windlass_common::undone::is_foreign;
use windlass_engine::{ActivityError, OutcomeCheck};

use super::path::as_cluster_version;
use crate::pools::hold::{HeldPool, rolls_with_control_plane};
use crate::pools::observation::{
    NodePoolObservation, failed_validation, is_held, is_paused_by_hand, read_pool, stays_paused,
};
use crate::state::{PREREQUISITES, condition_text, read_plane, reconcile_failure};
use crate::target::HostedRef;

const IMAGE: &str = "/spec/release/image";
const IMAGE_FIELD: &str = "/f:spec/f:release/f:image";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReleaseChange {
    pub cluster: HostedRef,
    /// Absent for the control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// The image in the spec before the change.
    pub from: String,
    pub to: Release,
    /// The request ends this hold in the same write, and its withdrawal restores it. Otherwise the
    /// nodes would roll for the control plane's release alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<HeldPool>,
    /// The request only ends the hold, for a new configuration. `to` is the pool's own image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_release: bool,
}

/// The spec, and the HyperShift operator's answer to it.
pub(super) struct ReleaseStatus {
    pub(super) image: String,
    pub(super) is_requested: bool,
    /// Why the release would be a downgrade by now.
    pub(super) beyond: Option<String>,
    pub(super) resource_version: String,
    pub(super) answer: OperatorAnswer,
}

pub(super) enum OperatorAnswer {
    /// It has passed the release on, and there is no way back.
    Accepted,
    /// It would still pass the release on once the cause is gone.
    Refused(String),
    /// It has found the release valid and failed later, so it may be trying again at this moment.
    Failing(String),
    /// It has seen the spec, without objection so far.
    Pending,
    Silent,
}

impl ReleaseChange {
    /// `the control plane`, `node pool shop-a`.
    pub fn subject(&self) -> String {
        let pool = self.pool.as_ref();
        pool.map_or_else(|| "the control plane".to_owned(), |pool| format!("node pool {pool}"))
    }

    /// `4.18.5`, `a new configuration`.
    pub fn what(&self) -> String {
        if self.keeps_release {
            return "a new configuration".to_owned();
        }
        self.to.version.to_string()
    }

    /// Whether the operator has passed it on to the pool's machines. It lifts their pause in the
    /// same write.
    pub(super) fn has_started(&self, seen: &NodePoolObservation) -> bool {
        if self.keeps_release {
            return seen.is_paused != Some(true);
        }
        seen.has_started(&self.to.version.to_string())
    }

    /// The command that puts the old image back.
    pub fn withdraw_command(&self) -> String {
        let name = &self.cluster.name;
        let object = match &self.pool {
            None => format!("hostedcluster {}", name.name),
            Some(pool) => format!("nodepool {pool}"),
        };
        let patch = self.old_spec().to_string();
        format!(
            "{} patch {object} --type=merge -p {}",
            self.cluster.oc_in(&name.namespace),
            windlass_cluster::shell::quote(&patch)
        )
    }

    fn old_spec(&self) -> Value {
        let mut patch = self.held.as_ref().map_or(json!({}), HeldPool::hold);
        patch["spec"]["release"]["image"] = json!(self.from);
        patch
    }

    /// Sets the image if the field at `path` still has `value`.
    fn patch(image: &str, (path, value): (&str, &str)) -> Patch {
        Patch::Json(json!([
            {"op": "test", "path": path, "value": value},
            {"op": "replace", "path": IMAGE, "value": image},
        ]))
    }

    /// The request for an object of this resource version; a plan has none.
    pub(super) fn request_patch(&self, version: Option<&str>) -> Patch {
        if self.held.is_none() {
            let from = version.map_or("", |_| &self.from);
            return Self::patch(&self.to.image, (IMAGE, from));
        }
        let mut patch = HeldPool::end(None);
        patch["spec"]["release"]["image"] = json!(self.to.image);
        Self::merge(patch, version)
    }

    pub(super) fn withdrawal_patch(&self, version: Option<&str>) -> Patch {
        match version {
            _ if self.held.is_some() => Self::merge(self.old_spec(), version),
            Some(version) => Self::patch(&self.from, ("/metadata/resourceVersion", version)),
            None => Self::patch(&self.from, (IMAGE, "")),
        }
    }

    fn merge(mut patch: Value, version: Option<&str>) -> Patch {
        if let Some(version) = version {
            patch["metadata"]["resourceVersion"] = json!(version);
        }
        Patch::Merge(patch)
    }

    pub(super) fn request_lines(&self, patch: &Patch) -> Vec<String> {
        let name = &self.cluster.name;
        let namespace = Some(name.namespace.as_str());
        vec![match &self.pool {
            None => patch_line::<HostedCluster>(namespace, &name.name, patch),
            Some(pool) => patch_line::<NodePool>(namespace, pool, patch),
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
            None => management.patch::<HostedCluster>(namespace, &name.name, patch).await.map(drop),
            Some(pool) => management.patch::<NodePool>(namespace, pool, patch).await.map(drop),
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

    /// Whether the request was made, by what the spec has.
    fn judge(&self, image: &str, is_held: bool) -> OutcomeCheck<String> {
        let evidence = format!("spec.release.image is {image}");
        if image != self.to.image && image != self.from {
            OutcomeCheck::CannotTell(self.retargeted(image))
        } else if image != self.to.image || is_held && self.held.is_some() {
            OutcomeCheck::DidNotHappen(evidence)
        } else {
            OutcomeCheck::Happened { output: evidence.clone(), evidence }
        }
    }

    /// The outcome, and the resource version that it is true of. Fails if the release would be a
    /// downgrade.
    async fn observe(
        &self,
        management: &Cluster,
    ) -> Result<(OutcomeCheck<String>, String), ActivityError> {
        let Some(pool) = &self.pool else {
            let hosted = self.cluster.read(management).await?;
            let outcome = self.judge(&hosted.spec.release.image, false);
            let beyond = control_plane_beyond(&as_cluster_version(&hosted), &self.to);
            let outcome =
                allow_for_others(outcome, beyond, is_foreign(&hosted.metadata, IMAGE_FIELD))?;
            return Ok((outcome, hosted.meta_version().to_owned()));
        };
        let pool = read_pool(&self.cluster, management, pool).await?;
        let outcome = self.judge(&pool.spec.release.image, is_held(&pool));
        let beyond = beyond(&self.subject(), &pool.status.version, &self.to);
        let by_other = self.held.is_none() && is_foreign(&pool.metadata, IMAGE_FIELD);
        let outcome = allow_for_others(outcome, beyond, by_other)?;
        Ok((outcome, pool.meta_version().to_owned()))
    }

    pub(super) async fn outcome(
        &self,
        world: &Cluster,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        let management = self.cluster.management(world).await?;
        match self.observe(&management).await {
            // The request is not in force, and the next attempt refuses it.
            Err(error) if error.code == OVERTAKEN => Ok(OutcomeCheck::DidNotHappen(error.message)),
            observed => Ok(observed?.0),
        }
    }

    pub(super) async fn request(&self, world: &Cluster) -> Result<String, ActivityError> {
        let management = self.cluster.management(world).await?;
        let observed = self.observe(&management).await?;
        // The request would end that pause together with the hold.
        if let Some(held) = &self.held
            && is_paused_by_hand(&read_pool(&self.cluster, &management, &held.name).await?)
        {
            let message = format!(
                "someone else has paused {}; find out who, and wait until that pause has ended",
                self.subject()
            );
            return Err(ActivityError::permanent("paused", message));
        }
        match observed {
            (OutcomeCheck::Happened { evidence, .. }, _) => Ok(already(evidence)),
            (OutcomeCheck::CannotTell(why), _) => Err(ActivityError::permanent("retargeted", why)),
            (OutcomeCheck::DidNotHappen(_), version) => {
                if self.pool.is_none() {
                    self.require_pools_at_rest(&management).await?;
                }
                let patch = self.request_patch(Some(&version));
                self.send(&management, &patch).await?;
                Ok(format!("spec.release.image is {}", self.to.image))
            }
        }
    }

    /// A proxy or a pool may have been added since the preflight.
    async fn require_pools_at_rest(&self, management: &Cluster) -> Result<(), ActivityError> {
        let hosted = self.cluster.read(management).await?;
        if !hosted.has_proxied_nodes() {
            return Ok(());
        }
        let mut pools = self.cluster.pools(management).await?;
        pools.retain(|pool| rolls_with_control_plane(&hosted, pool));
        let names: Vec<&str> = pools.iter().map(NodePool::name).collect();
        if names.is_empty() {
            return Ok(());
        }
        let message = format!(
            "behind spec.configuration.proxy, {} for the control plane would roll the nodes of {} \
             at once; end this run and start a new one, which pauses those pools first",
            self.to.version,
            names.join(", ")
        );
        Err(ActivityError::permanent("pools-would-roll", message))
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
        let answer = if plane.spec.release_image == self.to.image {
            OperatorAnswer::Accepted
        } else {
            unaccepted(&hosted)
        };
        Ok(ReleaseStatus {
            beyond: control_plane_beyond(&as_cluster_version(&hosted), &self.to),
            resource_version: hosted.meta_version().to_owned(),
            is_requested: hosted.spec.release.image == self.to.image,
            image: hosted.spec.release.image,
            answer,
        })
    }

    fn pool_status(&self, seen: &NodePoolObservation) -> ReleaseStatus {
        let pool = &seen.pool;
        let answer = match failed_validation(pool) {
            _ if self.has_started(seen) => OperatorAnswer::Accepted,
            Some(refusal) => OperatorAnswer::Refused(condition_text(refusal)),
            None if pool.current("ValidReleaseImage", pool.generation()).is_some() => {
                OperatorAnswer::Pending
            }
            None => OperatorAnswer::Silent,
        };
        ReleaseStatus {
            beyond: beyond(&self.subject(), &pool.status.version, &self.to),
            image: pool.spec.release.image.clone(),
            is_requested: pool.spec.release.image == self.to.image
                && !(self.from == self.to.image && self.held.is_some() && stays_paused(pool)),
            resource_version: pool.meta_version().to_owned(),
            answer,
        }
    }
}

/// Refuses a request for a subject that is `beyond` it, and claims none that was made `by_other`.
fn allow_for_others(
    outcome: OutcomeCheck<String>,
    beyond: Option<String>,
    by_other: bool,
) -> Result<OutcomeCheck<String>, ActivityError> {
    match (outcome, beyond) {
        (OutcomeCheck::Happened { evidence, .. }, _) if by_other => {
            Ok(OutcomeCheck::Happened { output: already(&evidence), evidence })
        }
        (OutcomeCheck::DidNotHappen(_) | OutcomeCheck::CannotTell(_), Some(why)) => {
            Err(overtaken(why))
        }
        (outcome, _) => Ok(outcome),
    }
}

/// Why the control plane does not have the release in the HostedCluster's spec.
fn unaccepted(hosted: &HostedCluster) -> OperatorAnswer {
    let current = |kind: &str| hosted.current(kind, hosted.generation());
    let failed = PREREQUISITES
        .iter()
        .filter_map(|kind| current(kind))
        .find(|condition| condition.status == Status::False);
    let blocked = current("Progressing").filter(|one| one.reason == "Blocked");
    if let Some(refusal) = failed.or(blocked) {
        return OperatorAnswer::Refused(condition_text(refusal));
    }
    // Some operators pull the release before they judge it.
    match (reconcile_failure(hosted), current("ValidReleaseImage")) {
        (Some(failure), None) => OperatorAnswer::Refused(condition_text(failure)),
        (Some(failure), Some(_)) => OperatorAnswer::Failing(condition_text(failure)),
        (None, Some(_)) => OperatorAnswer::Pending,
        (None, None) => OperatorAnswer::Silent,
    }
}

#[cfg(test)]
mod tests {
    use windlass_common::testing::view;

    use super::*;
    use crate::testing::shop;

    #[test]
    fn a_pool_with_a_newer_release_gets_no_request() {
        let wanted = windlass_common::testing::release("4.17.9");
        for (present, to, is_refused) in [
            ("4.17.8", &wanted, false),
            ("4.17.9", &wanted, false),
            ("4.17.10", &wanted, true),
            ("", &wanted, false),
            ("4.17.10", &Release::unnamed("its own"), false),
        ] {
            for outcome in [OutcomeCheck::DidNotHappen, OutcomeCheck::CannotTell] {
                let found =
                    allow_for_others(outcome(String::new()), beyond("a", present, to), false);
                assert_eq!(found.is_err(), is_refused, "{present} {to:?}");
            }
        }
    }

    #[test]
    fn a_failure_is_a_refusal_only_before_the_release_was_found_valid() {
        let answer = |failed_at: i64, valid_at: i64| {
            let conditions = json!([
                {"type": "ReconciliationSucceeded", "status": "False", "observedGeneration": failed_at},
                {"type": "ValidReleaseImage", "status": "True", "observedGeneration": valid_at},
            ]);
            unaccepted(&view(
                json!({"metadata": {"generation": 2}, "status": {"conditions": conditions}}),
            ))
        };
        assert!(matches!(answer(2, 1), OperatorAnswer::Refused(_)));
        assert!(matches!(answer(2, 2), OperatorAnswer::Failing(_)));
        assert!(matches!(answer(1, 2), OperatorAnswer::Pending));
        assert!(matches!(answer(1, 1), OperatorAnswer::Silent));
    }

    #[test]
    fn a_pool_without_its_ignition_endpoint_is_refused() {
        let missing = json!({"type": "IgnitionEndpointAvailable", "status": "False", "observedGeneration": 1});
        let pool =
            view(json!({"metadata": {"generation": 1}, "status": {"conditions": [missing]}}));
        assert!(failed_validation(&pool).is_some());
    }

    #[test]
    fn a_held_pool_has_its_request_only_once_it_is_unpaused() {
        let held = HeldPool {
            name: "a".to_owned(),
            paused_at: "old".to_owned(),
            is_inherited: false,
            prior: None,
        };
        let cases = [
            (None, "old", false, Some(false)),
            (None, "new", false, Some(true)),
            (None, "other", false, None),
            (Some(&held), "old", true, Some(false)),
            (Some(&held), "old", false, Some(false)),
            (Some(&held), "new", true, Some(false)),
            (Some(&held), "new", false, Some(true)),
            (Some(&held), "other", true, None),
        ];
        for (held, image, is_held, expected) in cases {
            let change = ReleaseChange {
                cluster: shop(),
                pool: Some("a".to_owned()),
                from: "old".to_owned(),
                to: Release::unnamed("new"),
                held: held.cloned(),
                keeps_release: false,
            };
            let has_happened = match change.judge(image, is_held) {
                OutcomeCheck::Happened { .. } => Some(true),
                OutcomeCheck::DidNotHappen(_) => Some(false),
                OutcomeCheck::CannotTell(_) => None,
            };
            assert_eq!(has_happened, expected, "{image} {is_held}");
        }
    }
}
