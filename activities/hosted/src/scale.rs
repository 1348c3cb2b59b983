//! Scaling the workloads of a paused control plane.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{Deployment, LabelSelector, Pod, StatefulSet, View as _};
use windlass_cluster::{Cluster, Patch};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::rbac::{Permission, within};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::{poll, undone};
use windlass_engine::{ActivityContext, ActivityError};

use crate::pods::stuck_pods;
use crate::rbac::{CONTROL_PLANE, LIST_EVENTS};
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
}

impl ScalePlaneWorkload {
    fn patch(&self) -> Patch {
        Patch::Merge(json!({"spec": {"replicas": self.replicas}}))
    }
}

impl ClusterActivity for ScalePlaneWorkload {
    card!("scale-plane-workload", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!(
            "scale {} of {} to {}",
            self.workload, self.cluster, self.replicas
        )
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

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let patches = READ_WORKLOADS.map(|read| Permission {
            verb: "patch",
            ..read
        });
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
        match &self.workload {
            _ if replicas == self.replicas => {}
            PlaneWorkload::Deployment(name) => {
                drop(
                    management
                        .patch::<Deployment>(namespace, name, &patch)
                        .await?,
                );
            }
            PlaneWorkload::StatefulSet(name) => {
                drop(
                    management
                        .patch::<StatefulSet>(namespace, name, &patch)
                        .await?,
                );
            }
        }
        Ok(format!(
            "{} wants {} replicas",
            self.workload, self.replicas
        ))
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let found = self.workload.read(&management, &self.cluster).await?;
        let changed = found.filter(|(replicas, ..)| *replicas != self.replicas);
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
        let pods: Vec<Pod> = management
            .list(&self.cluster.in_control_plane(None))
            .await?;
        let mut left = Vec::new();
        for workload in &self.workloads {
            let Some((replicas, selector, _)) = workload.read(&management, &self.cluster).await?
            else {
                continue;
            };
            if replicas > 0 {
                let message = format!(
                    "{workload} of {} wants {replicas} replicas again; find what scaled it up, \
                     then run `{} scale {workload} --replicas=0`",
                    self.cluster,
                    self.cluster.oc()
                );
                return Ok(Verdict::Failed {
                    code: "scaled-up",
                    message,
                });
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
        Ok(Verdict::from_reasons(reasons, || {
            format!("no pod is left of {}", self.listed())
        }))
    }

    fn listed(&self) -> String {
        let names: Vec<String> = self.workloads.iter().map(ToString::to_string).collect();
        names.join(", ")
    }
}

impl ClusterActivity for AwaitPlaneStopped {
    card!("await-plane-stopped", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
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
        permissions.extend([within(CONTROL_PLANE, "list", "", "pods"), LIST_EVENTS]);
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
