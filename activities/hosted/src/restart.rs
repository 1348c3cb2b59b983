//! Restarts the pods of a control plane by giving its restart annotation a new value.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{Conditions as _, View as _};
use windlass_cluster::{Cluster, Patch, retry_on_conflict};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::lasting::LastingWrite;
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};
use windlass_openshift::machine_health::owner_of;

use crate::limits;
use crate::rbac::{GET_HOSTED, PATCH_HOSTED};
use crate::readiness::cluster::lines;
use crate::state::{
    API_SERVER, HostedObservation, PlaneRollout, READ_PLANE, RESTART_DATE, about_hosted,
    add_new_subjects,
};
use crate::target::HostedRef;

/// On the HostedControlPlane: the HostedCluster's value that was passed on last.
const SYNCED: &str = "hypershift.openshift.io/previous-restart-date";

/// The API servers roll first, one pod at a time; then the rest at once.
pub const RESTART_TIME: Spread = Spread::minutes(12, 25);

/// Reads the restart annotation, the baseline for recognizing a later restart.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadRestartValue {
    pub cluster: HostedRef,
}

impl ClusterActivity for ReadRestartValue {
    card!("read-hosted-restart", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Option<String>;

    fn summary(&self) -> String {
        format!("read the last restart of {}", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let hosted = self.cluster.read(&management).await?;
        Ok(hosted.annotation(RESTART_DATE).map(str::to_owned))
    }
}

/// Sets the annotation to a value that names the run, so no attempt can cause a second restart.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestartControlPlane {
    pub cluster: HostedRef,
    /// The annotation before the restart.
    pub seen: Option<String>,
}

impl RestartControlPlane {
    fn patch(value: &str, resource_version: Option<&str>) -> Patch {
        Patch::Merge(json!({
            "metadata": {"annotations": {RESTART_DATE: value}, "resourceVersion": resource_version},
        }))
    }

    fn outcome(&self, hosted: &HostedCluster, value: &str) -> OutcomeCheck<String> {
        match hosted.annotation(RESTART_DATE) {
            Some(now) if now == value => OutcomeCheck::Happened {
                output: value.to_owned(),
                evidence: format!("restart-date is {value}"),
            },
            now if now == self.seen.as_deref() => {
                OutcomeCheck::DidNotHappen("restart-date is as before".to_owned())
            }
            now => OutcomeCheck::CannotTell(format!(
                "someone else changed restart-date of {} to {:?}; find out who, and whether \
                 another restart is needed",
                self.cluster,
                now.unwrap_or_default()
            )),
        }
    }
}

impl ClusterActivity for RestartControlPlane {
    card!("restart-hosted-control-plane", Once);
    const PLANNING: Planning<Self> = Planning::Assume;
    /// The annotation's new value.
    type Output = String;

    fn summary(&self) -> String {
        format!("restart the control plane of {}", self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        let name = &self.cluster.name;
        let patch = Self::patch("windlass/RUN", None);
        vec![patch_line::<HostedCluster>(Some(&name.namespace), &name.name, &patch)]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        LastingWrite::advising(&self.requests(), "that would cause a second restart")
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, PATCH_HOSTED]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let value = owner_of(cx.attempt().run);
        let management = self.cluster.management(cx.world()).await?;
        let hosted = self.cluster.read(&management).await?;
        match self.outcome(&hosted, &value) {
            OutcomeCheck::Happened { .. } => {}
            OutcomeCheck::CannotTell(why) => {
                return Err(ActivityError::permanent("restarted-by-other", why));
            }
            OutcomeCheck::DidNotHappen(_) => {
                let patch = Self::patch(&value, Some(hosted.meta_version()));
                management
                    .patch::<HostedCluster>(Some(hosted.namespace_name()), hosted.name(), &patch)
                    .await
                    .map_err(retry_on_conflict)?;
            }
        }
        Ok(value)
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let hosted = self.cluster.read(&management).await?;
        Ok(self.outcome(&hosted, &owner_of(cx.attempt().run)))
    }
}

/// Waits until the control plane has rolled out with the HostedCluster's restart value.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitRestart {
    pub cluster: HostedRef,
}

impl AwaitRestart {
    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let state = HostedObservation::read(&self.cluster, world, false).await?;
        Ok(restarted(&state))
    }
}

fn restarted(state: &HostedObservation) -> Verdict {
    let Some(wanted) = state.hosted.annotation(RESTART_DATE) else {
        return Verdict::Failed {
            code: "restart-removed",
            message: format!(
                "{} has no restart-date annotation; check whether a GitOps tool removes it, then \
                 start a new run",
                state.cluster
            ),
        };
    };
    // The operator overwrites the value when it restarts for a certificate. The oldest operators
    // only copy it.
    let value = state.plane.annotation(RESTART_DATE);
    if state.plane.annotation(SYNCED).or(value) != Some(wanted) {
        let waiting = about_hosted(
            &state.cluster,
            "waits for the HyperShift operator to pass the restart on",
        );
        let reasons = [state.paused(), Some(waiting)].into_iter().flatten();
        return Verdict::from_reasons(reasons.chain(state.bad_conditions()).collect(), String::new);
    }
    // Releases without components leave some workloads alone, etcd among them.
    let must_restart = |one: &&PlaneRollout| {
        let is_component = state.components.iter().any(|part| part.name() == one.name);
        one.wanted > 0
            && (is_component || one.name == API_SERVER || one.annotation(RESTART_DATE).is_some())
    };
    let restarting: Vec<&PlaneRollout> = state.workloads.iter().filter(must_restart).collect();
    let mut reasons = state.rollouts();
    reasons.extend(state.paused());
    let pending = restarting
        .iter()
        .filter(|one| one.annotation(RESTART_DATE) != value)
        .map(|one| state.about_workload(one, "has not started its restart"));
    add_new_subjects(&mut reasons, pending);
    if restarting.iter().all(|one| one.name != API_SERVER) {
        reasons.push(Reason::waiting("component kube-apiserver", "has no pods"));
    }
    // A restart does not cure an operator on the nodes, which the other conditions also report.
    let bad = state.bad_conditions();
    if !reasons.is_empty() || state.hosted.holds("Available").is_none() {
        reasons.extend(bad.iter().cloned());
    }
    Verdict::from_reasons(reasons, || {
        let restarted = format!(
            "{} components restarted, and the control plane is available",
            restarting.len()
        );
        match &lines(bad)[..] {
            [] => restarted,
            left => format!("{restarted}; not cured so far: {}", left.join("; ")),
        }
    })
}

impl ClusterActivity for AwaitRestart {
    card!("await-hosted-restart", Observe, Unstoppable);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until the control plane of {} has restarted", self.cluster)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        READ_PLANE.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        RESTART_TIME
    }

    fn limits(&self) -> ActivityOptions {
        limits::waits_for(RESTART_TIME)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 3, &|| Box::pin(self.observe(cx.world()))).await
    }
}
