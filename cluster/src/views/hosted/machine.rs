//! Cluster API's objects in a control plane's namespace.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;

use super::hosted_cluster::LocalReference;
use crate::views::{Condition, Conditions, View as _, nullable, view};

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CapiMachine {
    pub metadata: ObjectMeta,
    pub spec: CapiMachineSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: CapiMachineStatus,
}
view! { CapiMachine: "cluster.x-k8s.io/v1beta1", "machines", Namespaced, kind = "Machine" }

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CapiMachineSpec {
    /// The OpenShift version that it was created with.
    #[serde(deserialize_with = "nullable")]
    pub version: String,
    pub infrastructure_ref: LocalReference,
    pub bootstrap: MachineBootstrap,
    /// A Go duration; zero or absent means no limit.
    pub node_volume_detach_timeout: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineBootstrap {
    /// Ends with the hash of the pool's release and configuration.
    #[serde(deserialize_with = "nullable")]
    pub data_secret_name: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CapiMachineStatus {
    pub phase: String,
    pub node_ref: Option<LocalReference>,
    /// Set if its provider has given up.
    pub failure_message: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub conditions: Vec<Condition>,
}

impl CapiMachine {
    /// The name of its NodePool.
    pub fn pool(&self) -> Option<&str> {
        let (_, name) = self.annotation("hypershift.openshift.io/nodePool")?.split_once('/')?;
        Some(name)
    }

    pub fn node(&self) -> Option<&str> {
        self.status.node_ref.as_ref().map(|node| node.name.as_str())
    }
}

impl Conditions for CapiMachine {
    fn conditions(&self) -> &[Condition] {
        &self.status.conditions
    }
}

/// Has the name of its Replace pool.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CapiMachineDeployment {
    pub metadata: ObjectMeta,
    pub spec: MachineGroupSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: MachineGroupStatus,
}
view! {
    CapiMachineDeployment: "cluster.x-k8s.io/v1beta1", "machinedeployments", Namespaced,
    kind = "MachineDeployment"
}

/// The one of an InPlace pool has the pool's name.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CapiMachineSet {
    pub metadata: ObjectMeta,
    pub spec: MachineGroupSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: MachineGroupStatus,
}
view! { CapiMachineSet: "cluster.x-k8s.io/v1beta1", "machinesets", Namespaced, kind = "MachineSet" }

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineGroupSpec {
    pub replicas: Option<i32>,
    pub template: MachineTemplate,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineTemplate {
    pub spec: CapiMachineSpec,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineGroupStatus {
    pub observed_generation: i64,
    #[serde(deserialize_with = "nullable")]
    pub conditions: Vec<Condition>,
}

/// Has the name of its pool. The `cluster.x-k8s.io/paused` annotation pauses it.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CapiHealthCheck {
    pub metadata: ObjectMeta,
}
view! {
    CapiHealthCheck: "cluster.x-k8s.io/v1beta1", "machinehealthchecks", Namespaced,
    kind = "MachineHealthCheck"
}
