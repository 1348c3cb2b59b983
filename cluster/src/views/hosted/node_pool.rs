use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::Deserialize;

use super::hosted_cluster::{LocalReference, ReleaseImage};
use crate::views::{Condition, Conditions, LabelSelector, nullable, view};

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodePool {
    pub metadata: ObjectMeta,
    pub spec: NodePoolSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: NodePoolStatus,
}
view! { NodePool: "hypershift.openshift.io/v1beta1", "nodepools", Namespaced }

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodePoolSpec {
    pub cluster_name: String,
    pub release: ReleaseImage,
    /// Absent with autoscaling.
    pub replicas: Option<i32>,
    pub auto_scaling: Option<NodePoolAutoScaling>,
    pub paused_until: Option<String>,
    pub arch: String,
    pub management: NodePoolManagement,
    /// A Go duration; zero or absent means no limit. Only Replace pools heed it.
    pub node_drain_timeout: Option<String>,
    pub platform: NodePoolPlatform,
    /// ConfigMaps in the pool's namespace.
    #[serde(deserialize_with = "nullable")]
    pub config: Vec<LocalReference>,
    #[serde(deserialize_with = "nullable")]
    pub tuning_config: Vec<LocalReference>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodePoolAutoScaling {
    pub min: i32,
    pub max: i32,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodePoolManagement {
    /// `Replace`, `InPlace`.
    pub upgrade_type: String,
    #[serde(deserialize_with = "nullable")]
    pub replace: ReplaceUpgrade,
    #[serde(deserialize_with = "nullable")]
    pub in_place: RolloutLimits,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplaceUpgrade {
    /// `RollingUpdate`, `OnDelete`.
    pub strategy: String,
    #[serde(deserialize_with = "nullable")]
    pub rolling_update: RolloutLimits,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutLimits {
    pub max_surge: Option<IntOrString>,
    pub max_unavailable: Option<IntOrString>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodePoolPlatform {
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(deserialize_with = "nullable")]
    pub agent: AgentPoolPlatform,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AgentPoolPlatform {
    #[serde(deserialize_with = "nullable")]
    pub agent_label_selector: LabelSelector,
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
