use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{Condition, LabelSelector, PodSpec, view};

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Deployment {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: DeploymentSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: DeploymentStatus,
}
view! { Deployment: "apps/v1", "deployments", Namespaced; numerous }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DeploymentSpec {
    /// Defaults to 1.
    pub replicas: Option<i32>,
    #[serde(deserialize_with = "super::nullable")]
    pub selector: LabelSelector,
    #[serde(deserialize_with = "super::nullable")]
    pub template: PodTemplate,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DeploymentStatus {
    pub observed_generation: i64,
    pub replicas: i32,
    pub updated_replicas: i32,
    pub ready_replicas: i32,
    pub available_replicas: i32,
    /// Available, Progressing, ReplicaFailure.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DaemonSet {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: DaemonSetSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: DaemonSetStatus,
}
view! { DaemonSet: "apps/v1", "daemonsets", Namespaced }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DaemonSetSpec {
    #[serde(deserialize_with = "super::nullable")]
    pub selector: LabelSelector,
    #[serde(deserialize_with = "super::nullable")]
    pub template: PodTemplate,
    #[serde(deserialize_with = "super::nullable")]
    pub update_strategy: UpdateStrategy,
}

/// How pods of an older template are replaced.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UpdateStrategy {
    /// `RollingUpdate`, `OnDelete`.
    #[serde(rename = "type", deserialize_with = "super::nullable")]
    pub kind: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DaemonSetStatus {
    pub observed_generation: i64,
    pub desired_number_scheduled: i32,
    pub updated_number_scheduled: i32,
    pub number_available: i32,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PodTemplate {
    /// Their labels and annotations.
    #[serde(deserialize_with = "super::nullable")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: PodSpec,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StatefulSet {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: ReplicaSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: StatefulSetStatus,
}
view! { StatefulSet: "apps/v1", "statefulsets", Namespaced }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicaSpec {
    /// Defaults to 1.
    pub replicas: Option<i32>,
    #[serde(deserialize_with = "super::nullable")]
    pub selector: LabelSelector,
    #[serde(deserialize_with = "super::nullable")]
    pub template: PodTemplate,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StatefulSetStatus {
    pub observed_generation: i64,
    pub replicas: i32,
    pub updated_replicas: i32,
    pub ready_replicas: i32,
    pub current_revision: String,
    pub update_revision: String,
}

/// The part of a ReplicaSet that shows whether it gets its pods.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReplicaSet {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: ReplicasWanted,
    #[serde(deserialize_with = "super::nullable")]
    pub status: ReplicasMade,
}
view! { ReplicaSet: "apps/v1", "replicasets", Namespaced; numerous }

/// A DeploymentConfig has one for each revision, as a Deployment has a [`ReplicaSet`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReplicationController {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: ReplicasWanted,
    #[serde(deserialize_with = "super::nullable")]
    pub status: ReplicasMade,
}
view! { ReplicationController: "v1", "replicationcontrollers", Namespaced }

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReplicasWanted {
    /// Defaults to 1.
    pub replicas: Option<i32>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReplicasMade {
    /// Pods that have ended or are being deleted don't count.
    pub replicas: i32,
    /// ReplicaFailure.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: ServiceSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: k8s_openapi::api::core::v1::ServiceStatus,
}
view! { Service: "v1", "services", Namespaced; numerous }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceSpec {
    /// `ClusterIP`, `LoadBalancer`.
    #[serde(rename = "type", deserialize_with = "super::nullable")]
    pub kind: String,
    /// The external address that is requested, if any.
    #[serde(rename = "loadBalancerIP", deserialize_with = "super::nullable")]
    pub load_balancer_ip: String,
    #[serde(rename = "externalIPs", deserialize_with = "super::nullable")]
    pub external_ips: Vec<String>,
    /// Set if a controller other than the cloud's is to provide the load balancer.
    #[serde(deserialize_with = "super::nullable")]
    pub load_balancer_class: String,
    /// Empty if endpoints are managed externally.
    #[serde(deserialize_with = "super::nullable")]
    pub selector: BTreeMap<String, String>,
}

/// The part of a pod that shows whether its workload runs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct WorkloadPod {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: WorkloadPodSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: WorkloadPodStatus,
}
view! { WorkloadPod: "v1", "pods", Namespaced, kind = "Pod"; numerous }

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkloadPodSpec {
    pub node_name: Option<String>,
    /// `Always`, `OnFailure`, `Never`.
    pub restart_policy: Option<String>,
    #[serde(deserialize_with = "super::nullable")]
    pub host_network: bool,
    #[serde(deserialize_with = "super::nullable")]
    pub containers: Vec<ContainerProbes>,
    #[serde(deserialize_with = "super::nullable")]
    pub init_containers: Vec<ContainerProbes>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ContainerProbes {
    pub startup_probe: Option<ProbeTiming>,
    pub readiness_probe: Option<ProbeTiming>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ProbeTiming {
    pub initial_delay_seconds: Option<u32>,
    pub period_seconds: Option<u32>,
    pub failure_threshold: Option<u32>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkloadPodStatus {
    pub phase: Option<String>,
    /// Why the whole pod has failed: `Evicted`, `SysctlForbidden`.
    pub reason: Option<String>,
    pub message: Option<String>,
    /// When its node accepted it. A reboot without a drain does not change that.
    pub start_time: Option<DateTime<Utc>>,
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
    #[serde(deserialize_with = "super::nullable")]
    pub container_statuses: Vec<ContainerRuns>,
    #[serde(deserialize_with = "super::nullable")]
    pub init_container_statuses: Vec<ContainerRuns>,
}

/// A container's present run, and the one before it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ContainerRuns {
    pub restart_count: u32,
    #[serde(deserialize_with = "super::nullable")]
    pub state: ContainerRun,
    #[serde(deserialize_with = "super::nullable")]
    pub last_state: ContainerRun,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ContainerRun {
    pub waiting: Option<ContainerRunFacts>,
    pub running: Option<ContainerRunFacts>,
    pub terminated: Option<ContainerRunFacts>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ContainerRunFacts {
    /// `CrashLoopBackOff`, `OOMKilled`.
    #[serde(deserialize_with = "super::nullable")]
    pub reason: String,
    #[serde(deserialize_with = "super::nullable")]
    pub message: String,
    pub exit_code: Option<i32>,
    pub started_at: Option<DateTime<Utc>>,
    pub finished_at: Option<DateTime<Utc>>,
}
