//! The settings from which controllers generate machine configs.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{Condition, LabelSelector, view};

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KubeletConfig {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: NodeSettingsSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: NodeSettingsStatus,
}
view! { KubeletConfig: "machineconfiguration.openshift.io/v1", "kubeletconfigs", Cluster }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerRuntimeConfig {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: NodeSettingsSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: NodeSettingsStatus,
}
view! {
    ContainerRuntimeConfig:
    "machineconfiguration.openshift.io/v1", "containerruntimeconfigs", Cluster
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeSettingsSpec {
    pub machine_config_pool_selector: Option<LabelSelector>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeSettingsStatus {
    pub observed_generation: i64,
    /// A log, with the newest last.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}
