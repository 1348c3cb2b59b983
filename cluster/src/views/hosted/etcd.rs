//! A hosted cluster's etcd settings, and the objects around its members.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;

use crate::views::{Condition, Conditions, Quantity, nullable, view};

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostedEtcdSpec {
    /// `Managed`, `Unmanaged`.
    pub management_type: String,
    #[serde(deserialize_with = "nullable")]
    pub managed: ManagedEtcdSpec,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ManagedEtcdSpec {
    /// Further etcd clusters that hold some of the resources.
    #[serde(deserialize_with = "nullable")]
    pub shards: Vec<Value>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SecretEncryption {
    /// `aescbc`, `kms`.
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(deserialize_with = "nullable")]
    pub aescbc: AesKeys,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AesKeys {
    pub active_key: Option<KeySecret>,
    pub backup_key: Option<KeySecret>,
}

/// A Secret in the HostedCluster's namespace.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct KeySecret {
    pub name: String,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct VolumeClaim {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "nullable")]
    pub status: VolumeClaimStatus,
}
view! { VolumeClaim: "v1", "persistentvolumeclaims", Namespaced, kind = "PersistentVolumeClaim" }

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct VolumeClaimStatus {
    #[serde(deserialize_with = "nullable")]
    pub capacity: BTreeMap<String, Quantity>,
}

impl VolumeClaim {
    /// The size of its volume, once it is bound.
    pub fn bytes(&self) -> Option<u64> {
        let milli = self.status.capacity.get("storage")?.milli()?;
        u64::try_from(milli / 1000).ok()
    }
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct BatchJob {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "nullable")]
    pub spec: BatchJobSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: BatchJobStatus,
}
view! { BatchJob: "batch/v1", "jobs", Namespaced, kind = "Job" }

impl BatchJob {
    /// Whether it fails for good once each of its running pods has been evicted.
    /// upstream: eviction-fails-job
    pub fn fails_by_eviction(&self) -> bool {
        const DEFAULT_LIMIT: u64 = 6;
        let rules = self.spec.pod_failure_policy["rules"].as_array();
        let ignores_evictions = rules.into_iter().flatten().any(|rule| {
            let mut conditions = rule["onPodConditions"].as_array().into_iter().flatten();
            rule["action"] == "Ignore" && conditions.any(|it| it["type"] == "DisruptionTarget")
        });
        let failures = self.status.failed.saturating_add(self.status.active.max(1));
        let is_spent = failures > self.spec.backoff_limit.unwrap_or(DEFAULT_LIMIT);
        !ignores_evictions && (is_spent || self.spec.backoff_limit_per_index == Some(0))
    }
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BatchJobSpec {
    backoff_limit: Option<u64>,
    backoff_limit_per_index: Option<u64>,
    pod_failure_policy: Value,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct BatchJobStatus {
    #[serde(deserialize_with = "nullable")]
    active: u64,
    #[serde(deserialize_with = "nullable")]
    failed: u64,
    /// `Complete`, `Failed`.
    #[serde(deserialize_with = "nullable")]
    pub conditions: Vec<Condition>,
}

impl Conditions for BatchJob {
    fn conditions(&self) -> &[Condition] {
        &self.status.conditions
    }
}

/// A pod with its whole spec, to copy settings from.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RawPod {
    pub metadata: ObjectMeta,
    pub spec: Value,
}
view! { RawPod: "v1", "pods", Namespaced, kind = "Pod" }

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RawStatefulSet {
    pub metadata: ObjectMeta,
    pub spec: Value,
}
view! { RawStatefulSet: "apps/v1", "statefulsets", Namespaced, kind = "StatefulSet" }
