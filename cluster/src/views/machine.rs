use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{LabelSelector, view};

/// A Machine API machine.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Machine {
    /// A deletion timestamp means it is being replaced.
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: MachineStatus,
}
view! { Machine: "machine.openshift.io/v1beta1", "machines", Namespaced }

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineStatus {
    /// `Running`, `Deleting`, `Failed`.
    pub phase: Option<String>,
    pub node_ref: Option<NodeRef>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeRef {
    pub name: String,
}

/// Unless paused, deletes machines whose nodes stay unhealthy, even if they are only rebooting.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineHealthCheck {
    /// The `cluster.x-k8s.io/paused` annotation pauses it, whatever its value.
    pub metadata: ObjectMeta,
    pub spec: MachineHealthCheckSpec,
}
view! { MachineHealthCheck: "machine.openshift.io/v1beta1", "machinehealthchecks", Namespaced }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineHealthCheckSpec {
    /// The machines it watches.
    pub selector: LabelSelector,
    #[serde(deserialize_with = "super::nullable")]
    pub unhealthy_conditions: Vec<UnhealthyCondition>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UnhealthyCondition {
    /// How long a node may have the condition: `300s`, `15m`.
    pub timeout: String,
}
