use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{Condition, view};

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigMap {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub data: BTreeMap<String, String>,
}
view! { ConfigMap: "v1", "configmaps", Namespaced }

/// A namespace; its uid identifies a cluster that has no ClusterVersion id.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Namespace {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: NamespaceStatus,
}
view! { Namespace: "v1", "namespaces", Cluster }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NamespaceStatus {
    /// NamespaceContentRemaining, NamespaceFinalizersRemaining, and failures.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}
