//! Scaling the workloads of a paused control plane.

use std::fmt;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{Condition, Deployment, LabelSelector, Pod, StatefulSet, View as _};
use windlass_cluster::{Cluster, Patch};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::lasting::LastingWrite;
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::overtaken::already;
use windlass_common::rbac::{Permission, within};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::{poll, undone};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use crate::etcd::STATEFUL_SET;
use crate::pods::stuck_pods;
use crate::premises;
use crate::rbac::{CONTROL_PLANE, LIST_EVENTS};
use crate::silent::FIND_STRANDED;
use crate::state::add_new_subjects;
use crate::target::HostedRef;

/// A workload in a control plane's namespace.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PlaneWorkload {
    Deployment(String),
    StatefulSet(String),
}

impl fmt::Display for PlaneWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deployment(name) => write!(f, "deployment/{name}"),
            Self::StatefulSet(name) => write!(f, "statefulset/{name}"),
        }
    }
}

impl PlaneWorkload {
    /// `oc scale` needs a right that the run's roles lack, and this command does not.
    pub(crate) fn scale_command(&self, cluster: &HostedRef, replicas: usize) -> String {
        let patch = json!({"spec": {"replicas": replicas}});
        format!("{} patch {self} --type=merge -p '{patch}'", cluster.oc())
    }

    /// The desired replicas and the pod selector; `None` if the workload does not exist.
    async fn read(
        &self,
        management: &Cluster,
        cluster: &HostedRef,
    ) -> Result<Option<(i32, LabelSelector, ObjectMeta)>, ActivityError> {
        let namespace = cluster.name.control_plane_namespace();
        let found = match self {
            Self::Deployment(name) => management
                .get::<Deployment>(Some(&namespace), name)
                .await?
                .map(|found| (found.spec.replicas, found.spec.selector, found.metadata)),
            Self::StatefulSet(name) => management
                .get::<StatefulSet>(Some(&namespace), name)
                .await?
                .map(|found| (found.spec.replicas, found.spec.selector, found.metadata)),
        };
        Ok(found.map(|(replicas, selector, metadata)| (replicas.unwrap_or(1), selector, metadata)))
    }
}

const READ_WORKLOADS: [Permission; 2] = [
    within(CONTROL_PLANE, "get", "apps", "deployments"),
    within(CONTROL_PLANE, "get", "apps", "statefulsets"),
];

/// Reads the desired replicas of workloads. Leaves out those that this control plane lacks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadPlaneReplicas {
    pub cluster: HostedRef,
    pub workloads: Vec<PlaneWorkload>,
}

impl ClusterActivity for ReadPlaneReplicas {
    card!("read-plane-replicas", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Vec<(PlaneWorkload, i32)>;

    fn summary(&self) -> String {
        format!("read the replicas in the control plane of {}", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        READ_WORKLOADS.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let mut found = Vec::new();
        for workload in self.workloads {
            if let Some((replicas, ..)) = workload.read(&management, &self.cluster).await? {
                found.push((workload, replicas));
            }
        }
        Ok(found)
    }
}

/// Sets a workload's replicas. Does nothing if it no longer exists.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ScalePlaneWorkload {
    pub cluster: HostedRef,
    pub workload: PlaneWorkload,
    pub replicas: i32,
    /// For a kept stop that yields to a rescue: when the workload was stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub yields_since: Option<Timestamp>,
}

/// A runner restores a stop within a minute or two. Pods that have served for this long were
/// started in its absence, and clients rely on them.
const RESCUED_AFTER: Duration = minutes(5);

/// Whether a pod became ready after its workload was stopped, and has been serving since.
fn is_rescued(pod: &Pod, stopped: Timestamp, now: Timestamp) -> bool {
    let ready = pod.status.conditions.iter().find(|it| it.kind == "Ready");
    let since = ready.and_then(Condition::since);
    pod.runs()
        && pod.is_ready()
        && since.is_some_and(|since| since > stopped && now.since(since) >= RESCUED_AFTER)
}

impl ScalePlaneWorkload {
    fn scales(&self, deployment: &str) -> bool {
        matches!(&self.workload, PlaneWorkload::Deployment(name) if name == deployment)
    }

    fn patch(&self) -> Patch {
        Patch::Merge(json!({"spec": {"replicas": self.replicas}}))
    }
}

impl ClusterActivity for ScalePlaneWorkload {
    card!("scale-plane-workload", Declare, TwoWay);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .establishes(|step, _| {
            let is_stopped = step.scales(premises::OPERATOR) && step.replicas == 0;
            Vec::from_iter(is_stopped.then(|| premises::operator_stopped(&step.cluster.name)))
        })
        .marks_by(|step, _| match (step.scales("kube-apiserver"), step.replicas) {
            (true, 0) => vec![WorkMark::Begins(Harm::HostedApi)],
            (true, _) => vec![WorkMark::FindsNone(Harm::HostedApi)],
            (false, _) => Vec::new(),
        });
    type Output = String;

    fn summary(&self) -> String {
        format!("scale {} of {} to {}", self.workload, self.cluster, self.replicas)
    }

    fn requests(&self) -> Vec<String> {
        let namespace = self.cluster.name.control_plane_namespace();
        vec![match &self.workload {
            PlaneWorkload::Deployment(name) => {
                patch_line::<Deployment>(Some(&namespace), name, &self.patch())
            }
            PlaneWorkload::StatefulSet(name) => {
                patch_line::<StatefulSet>(Some(&namespace), name, &self.patch())
            }
        }]
    }

    /// The workloads belong to HyperShift, which the run has paused.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        Vec::new()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let patches = READ_WORKLOADS.map(|read| Permission { verb: "patch", ..read });
        [READ_WORKLOADS, patches].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let Some((replicas, ..)) = self.workload.read(&management, &self.cluster).await? else {
            return Ok(format!("{} no longer exists", self.workload));
        };
        let namespace = self.cluster.name.control_plane_namespace();
        let namespace = Some(namespace.as_str());
        let patch = self.patch();
        let evidence = format!("{} wants {} replicas", self.workload, self.replicas);
        match &self.workload {
            _ if replicas == self.replicas => return Ok(already(evidence)),
            PlaneWorkload::Deployment(name) => {
                drop(management.patch::<Deployment>(namespace, name, &patch).await?);
            }
            PlaneWorkload::StatefulSet(name) => {
                drop(management.patch::<StatefulSet>(namespace, name, &patch).await?);
            }
        }
        Ok(evidence)
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let found = self.workload.read(&management, &self.cluster).await?;
        let changed = found.filter(|(replicas, ..)| *replicas != self.replicas);
        if let Some(((_, selector, _), stopped)) = changed.as_ref().zip(self.yields_since) {
            // The wait that follows every stop has this permission.
            let mut pods: Vec<Pod> = management.list(&self.cluster.in_control_plane(None)).await?;
            pods.retain(|pod| selector.selects(pod.metadata.labels.as_ref()));
            if pods.iter().any(|pod| is_rescued(pod, stopped, management.time())) {
                return Ok(None);
            }
        }
        Ok(changed.map(|(replicas, _, metadata)| {
            let by = undone::by(&metadata, "/f:spec/f:replicas");
            format!("{} was scaled to {replicas} by {by}", self.workload)
        }))
    }
}

/// Waits until workloads want no replica and have no pod, not even a terminating one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitPlaneStopped {
    pub cluster: HostedRef,
    pub workloads: Vec<PlaneWorkload>,
}

impl AwaitPlaneStopped {
    /// Met while the workloads are stopped. For guards that must ask again right before a write.
    pub async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(world).await?;
        let pods: Vec<Pod> = management.list(&self.cluster.in_control_plane(None)).await?;
        let mut left = Vec::new();
        for workload in &self.workloads {
            let Some((replicas, selector, _)) = workload.read(&management, &self.cluster).await?
            else {
                continue;
            };
            if replicas > 0 {
                let message = format!(
                    "{workload} of {} wants {replicas} replicas again; find what scaled it up, \
                     then run `{}`",
                    self.cluster,
                    workload.scale_command(&self.cluster, 0)
                );
                return Ok(Verdict::Failed { code: "scaled-up", message });
            }
            let running = pods
                .iter()
                .filter(|pod| selector.selects(pod.metadata.labels.as_ref()))
                .filter(|pod| !matches!(pod.status.phase.as_deref(), Some("Succeeded" | "Failed")));
            left.extend(running.cloned());
        }
        let mut reasons = stuck_pods(&self.cluster, &management, &left).await?;
        let stopping = left.iter().map(|pod| {
            let look = format!("{} describe pod {}", self.cluster.oc(), pod.name());
            Reason::waiting(format!("pod {}", pod.name()), "has not stopped yet").look(look)
        });
        add_new_subjects(&mut reasons, stopping);
        Ok(Verdict::from_reasons(reasons, || format!("no pod is left of {}", self.listed())))
    }

    fn listed(&self) -> String {
        let names: Vec<String> = self.workloads.iter().map(ToString::to_string).collect();
        names.join(", ")
    }
}

impl ClusterActivity for AwaitPlaneStopped {
    card!("await-plane-stopped", Observe, ConfirmsOutage);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.establishes(|step, _| {
        let etcd = PlaneWorkload::StatefulSet(STATEFUL_SET.to_owned());
        let has_etcd = step.workloads.contains(&etcd);
        Vec::from_iter(has_etcd.then(|| premises::etcd_stopped(&step.cluster, STATEFUL_SET)))
    });
    type Output = String;

    fn summary(&self) -> String {
        match self.workloads.len() {
            ..=2 => format!("wait until no pod is left of {}", self.listed()),
            many => format!("wait until no pod is left of these {many} workloads"),
        }
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let mut permissions = READ_WORKLOADS.to_vec();
        permissions.extend(FIND_STRANDED);
        permissions.push(LIST_EVENTS);
        permissions
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    /// An API server takes 135 s to stop.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
    }
}

#[cfg(test)]
mod tests {
    use windlass_common::testing::view;

    use super::*;

    #[test]
    fn only_a_pod_that_has_served_for_a_while_since_the_stop_is_a_rescue() {
        let at = |minute| Timestamp::default().plus(minutes(minute));
        for (status, since, expected) in
            [("True", 20, true), ("True", 58, false), ("True", 5, false), ("False", 20, false)]
        {
            let time = at(since).to_datetime();
            let ready = json!({"type": "Ready", "status": status, "lastTransitionTime": time});
            let pod = view(json!({"status": {"phase": "Running", "conditions": [ready]}}));
            assert_eq!(is_rescued(&pod, at(10), at(60)), expected, "{ready}");
        }
    }
}
