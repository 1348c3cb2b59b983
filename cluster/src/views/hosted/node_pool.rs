use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;

use super::hosted_cluster::ReleaseImage;
use crate::views::{Condition, Conditions, nullable, view};

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodePool {
    pub metadata: ObjectMeta,
    pub spec: NodePoolSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: NodePoolStatus,
}
view!(
    NodePool,
    Namespaced,
    "hypershift.openshift.io",
    "v1beta1",
    "NodePool",
    "nodepools"
);

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodePoolSpec {
    pub cluster_name: String,
    pub release: ReleaseImage,
    /// Absent with autoscaling.
    pub replicas: Option<i32>,
    pub paused_until: Option<String>,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodePoolStatus {
    /// Available nodes.
    pub replicas: i32,
    /// Changes only when all nodes have the version.
    pub version: String,
    #[serde(deserialize_with = "nullable")]
    pub conditions: Vec<Condition>,
}

impl Conditions for NodePool {
    fn conditions(&self) -> &[Condition] {
        &self.status.conditions
    }
}
