use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{
    Affinity, Condition, Container, Quantity, Requests, Status, Toleration, View as _, Volume, view,
};

/// The annotation of a static pod's mirror.
pub(super) const MIRROR: &str = "kubernetes.io/config.mirror";

/// A pod: where it runs and who owns it.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Pod {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: PodSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: PodStatus,
}
view! { Pod: "v1", "pods", Namespaced; numerous }

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodSpec {
    pub node_name: Option<String>,
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "std::ops::Not::not")]
    pub host_network: bool,
    /// Labels that its node must have.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "is_default")]
    pub affinity: Affinity,
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub tolerations: Vec<Toleration>,
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub containers: Vec<Container>,
    #[serde(deserialize_with = "super::nullable", skip_serializing)]
    pub init_containers: Vec<Container>,
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Volume>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub termination_grace_period_seconds: Option<u64>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PodStatus {
    /// `Pending`, `Running`, `Succeeded`, `Failed`.
    pub phase: Option<String>,
    /// Why it failed as a whole: `OutOfpods`, `DeadlineExceeded`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::optional_short_message")]
    pub message: Option<String>,
    /// Ready, PodScheduled.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The address of its node.
    #[serde(rename = "hostIP", skip_serializing_if = "Option::is_none")]
    pub host_ip: Option<String>,
    #[serde(
        rename = "containerStatuses",
        deserialize_with = "super::nullable",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub containers: Vec<ContainerStatus>,
    #[serde(
        rename = "initContainerStatuses",
        deserialize_with = "super::nullable",
        skip_serializing
    )]
    pub init_containers: Vec<ContainerStatus>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ContainerStatus {
    pub name: String,
    pub restart_count: u32,
    #[serde(deserialize_with = "super::nullable")]
    pub state: ContainerState,
    /// How it ended the last time.
    #[serde(deserialize_with = "super::nullable")]
    pub last_state: ContainerState,
}

/// The state of a container that is not running.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerState {
    /// For example, waiting for its image or a restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<WaitingContainer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub terminated: Option<EndedContainer>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WaitingContainer {
    /// `CrashLoopBackOff`, `ImagePullBackOff`, `ContainerCreating`.
    #[serde(deserialize_with = "super::nullable")]
    pub reason: String,
    #[serde(deserialize_with = "super::short_message")]
    pub message: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EndedContainer {
    pub exit_code: i32,
    /// `Error`, `OOMKilled`, `Completed`.
    #[serde(deserialize_with = "super::nullable")]
    pub reason: String,
    /// The termination message, if the pod is configured to keep one.
    #[serde(deserialize_with = "super::short_message")]
    pub message: String,
}

impl Pod {
    /// Whether a controller would recreate it.
    pub fn has_controller(&self) -> bool {
        self.metadata
            .owner_references
            .as_deref()
            .unwrap_or_default()
            .iter()
            .any(|owner| owner.controller != Some(false))
    }

    /// Whether it has an owner of that kind.
    pub fn is_owned_by(&self, kind: &str) -> bool {
        self.metadata
            .owner_references
            .as_deref()
            .unwrap_or_default()
            .iter()
            .any(|owner| owner.kind == kind)
    }

    pub fn is_ready(&self) -> bool {
        self.status
            .conditions
            .iter()
            .any(|condition| condition.kind == "Ready" && condition.status == Status::True)
    }

    /// Whether it is running and not terminating.
    pub fn runs(&self) -> bool {
        self.status.phase.as_deref() == Some("Running")
            && self.metadata.deletion_timestamp.is_none()
    }

    /// Whether it has terminated and holds no node resources.
    pub fn has_ended(&self) -> bool {
        matches!(self.status.phase.as_deref(), Some("Succeeded" | "Failed"))
    }

    /// In thousandths of a core.
    pub fn requested_cpu(&self) -> i128 {
        self.requested(|requests| requests.cpu.as_ref())
    }

    /// In thousandths of a byte.
    pub fn requested_memory(&self) -> i128 {
        self.requested(|requests| requests.memory.as_ref())
    }

    /// The sum over its containers. Unparsable values count as zero.
    fn requested(&self, resource: fn(&Requests) -> Option<&Quantity>) -> i128 {
        let containers = self.spec.containers.iter();
        containers.filter_map(|container| resource(&container.resources.requests)?.milli()).sum()
    }

    /// Whether its eviction asks no PDB: it has not started, has ended or is terminating.
    pub fn skips_budgets(&self) -> bool {
        self.has_ended()
            || self.status.phase.as_deref() == Some("Pending")
            || self.metadata.deletion_timestamp.is_some()
    }

    /// Whether it mirrors a pod that the kubelet runs from a file.
    pub fn is_static(&self) -> bool {
        self.annotation(MIRROR).is_some()
    }

    /// Whether a drain has to evict it: not finished, not a static pod, not a daemon set's.
    pub fn must_be_evicted(&self) -> bool {
        !self.has_ended() && !self.is_static() && !self.is_owned_by("DaemonSet")
    }
}
