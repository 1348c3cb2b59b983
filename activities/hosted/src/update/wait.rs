//! Waits for a control-plane update. It compares images: the HostedCluster's conditions carry the
//! newest generation even when their content is old, and `Progressing` ends in the middle.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::{Conditions as _, HistoryState, Status, View as _};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::meaning::{Meaning, ReleaseStage};
use windlass_common::overtaken::{OVERTAKEN, control_plane_beyond};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::release::Release;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use super::path::as_cluster_version;
use crate::limits;
use crate::state::{
    API_SERVER, HostedObservation, RELEASE_IMAGE, about_hosted, add_new_subjects, state_permissions,
};
use crate::target::HostedRef;

/// The control plane, then the operands on the nodes. Modelled, not measured.
pub const HOP_TIME: Spread = Spread::minutes(25, 60);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitHostedControlPlane {
    pub cluster: HostedRef,
    pub release: Release,
    /// Whether the hosted API must answer.
    pub with_api: bool,
    pub expected: Spread,
}

impl AwaitHostedControlPlane {
    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let state = HostedObservation::read(&self.cluster, world, self.with_api).await?;
        Ok(self.judge(&state))
    }

    /// The status has the digest of a release that the spec names by tag.
    fn is_ours(&self, version: &str, image: &str) -> bool {
        version == self.release.version.to_string()
            && (!self.release.image.contains('@') || image.ends_with(self.release.digest()))
    }

    fn judge(&self, state: &HostedObservation) -> Verdict {
        let wanted = &self.release.version;
        let asked = &state.hosted.spec.release.image;
        if *asked != self.release.image {
            if let Some(message) =
                control_plane_beyond(&as_cluster_version(&state.hosted), &self.release)
            {
                let code = OVERTAKEN;
                return Verdict::Failed { code, message };
            }
            return Verdict::Failed {
                code: "retargeted",
                message: format!(
                    "someone else changed the release of the control plane to {asked}; find out \
                     who (a GitOps tool?), then plan again"
                ),
            };
        }
        let status = &state.hosted.status.version;
        let has_begun = self.is_ours(&status.desired.version, &status.desired.image);
        let is_complete = status.history.first().is_some_and(|entry| {
            entry.state == HistoryState::Completed && self.is_ours(&entry.version, &entry.image)
        }) && state.hosted.says("ClusterVersionProgressing") != Status::True;
        // An operator that fails after its update is for the next step's recheck to judge.
        let mut reasons = if is_complete { state.own_troubles() } else { state.plane_troubles() };
        add_new_subjects(&mut reasons, self.outdated(state, is_complete).into_iter());
        if !has_begun {
            let what = format!("starts on {wanted} once the API servers have it");
            reasons.push(Reason::waiting("the hosted version operator", what));
        } else if !is_complete && state.has_nodes() {
            let progress = state.hosted.condition("ClusterVersionProgressing");
            let progress = progress.map_or("no progress is reported", |one| one.explanation());
            let what = format!("has not completed {wanted}: {progress}");
            reasons.push(about_hosted(&self.cluster, what));
            reasons.extend(state.guest_troubles());
        }
        Verdict::from_reasons(reasons, || {
            if is_complete {
                return format!("{} has completed {wanted}", self.cluster);
            }
            format!(
                "the control plane is at {wanted}; the history stays Partial until {} has nodes \
                 for its operators",
                self.cluster
            )
        })
    }

    /// The components that have not started to roll. Once the update is complete, a workload with
    /// another release is one that this release no longer manages. Without nodes, the network
    /// operator does not update its own workloads.
    fn outdated(&self, state: &HostedObservation, is_complete: bool) -> Vec<Reason> {
        let version = self.release.version.to_string();
        let what = format!("has not started on {version}");
        let workloads = state.workloads.iter().filter(|one| {
            one.wanted > 0
                && (!is_complete && state.has_nodes() || one.name == API_SERVER)
                && one.annotation(RELEASE_IMAGE).is_some_and(|image| image != self.release.image)
        });
        let components = state.components.iter();
        let components =
            components.filter(|one| one.status.version != version && state.can_roll(one.name()));
        workloads
            .map(|one| state.about_workload(one, &what))
            .chain(components.map(|one| state.about_component(one.name(), &what)))
            .collect()
    }
}

impl ClusterActivity for AwaitHostedControlPlane {
    card!("await-hosted-control-plane", Observe, KeyRead, OwnLine, Unstoppable);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .moves_release(|step, _| Some(ReleaseStage::Awaited.of(None, &step.release)));
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until the control plane is at {}", self.release.version)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        state_permissions()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        self.expected
    }

    fn limits(&self) -> ActivityOptions {
        limits::waits_for(self.expected)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 3, &|| Box::pin(self.observe(cx.world()))).await
    }
}
