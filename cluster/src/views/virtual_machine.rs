use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{Condition, Status, view};

/// The drain-relevant parts of a running KubeVirt VM.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VirtualMachineInstance {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: VirtualMachineInstanceSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: VirtualMachineInstanceStatus,
}
view! { VirtualMachineInstance: "kubevirt.io/v1", "virtualmachineinstances", Namespaced }

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VirtualMachineInstanceSpec {
    /// `LiveMigrate`, `LiveMigrateIfPossible`, `None`, `External`.
    #[serde(deserialize_with = "super::nullable")]
    pub eviction_strategy: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VirtualMachineInstanceStatus {
    #[serde(deserialize_with = "super::nullable")]
    pub node_name: String,
    /// LiveMigratable, Ready.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}

impl VirtualMachineInstance {
    /// The condition reporting that it cannot be migrated, if any.
    pub fn immovable(&self) -> Option<&Condition> {
        self.status
            .conditions
            .iter()
            .find(|one| one.kind == "LiveMigratable" && one.status == Status::False)
    }

    /// Whether it blocks a drain: it must migrate but cannot.
    pub fn blocks_drain(&self) -> bool {
        self.spec.eviction_strategy == "LiveMigrate" && self.immovable().is_some()
    }
}
