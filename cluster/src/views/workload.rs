use std::collections::BTreeMap;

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
