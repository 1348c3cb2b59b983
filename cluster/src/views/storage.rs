use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{NodeSelector, view};

/// The parts of a persistent volume that can tie a pod to a node.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PersistentVolume {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: PersistentVolumeSpec,
}
view! { PersistentVolume: "v1", "persistentvolumes", Cluster }

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PersistentVolumeSpec {
    /// The bound claim.
    pub claim_ref: Option<ObjectReference>,
    /// The nodes that can access it; absent means all.
    pub node_affinity: Option<VolumeNodeAffinity>,
    /// Set for a node-local disk.
    pub local: Option<LocalDisk>,
    /// Set for a volume of the in-tree vSphere driver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vsphere_volume: Option<serde_json::Value>,
}

/// A node-local disk.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LocalDisk {
    /// Where it is mounted.
    pub path: String,
}

/// Names an object in a namespace.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ObjectReference {
    #[serde(deserialize_with = "super::nullable")]
    pub namespace: String,
    #[serde(deserialize_with = "super::nullable")]
    pub name: String,
}

/// The nodes that can access a volume.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeNodeAffinity {
    /// One of its terms must hold.
    #[serde(deserialize_with = "super::nullable")]
    pub required: NodeSelector,
}

impl PersistentVolume {
    /// The bound claim's namespace and name.
    pub fn claim(&self) -> Option<(&str, &str)> {
        self.spec.claim_ref.as_ref().map(|claim| (claim.namespace.as_str(), claim.name.as_str()))
    }

    /// The nodes that can access it, if restricted.
    pub fn tie(&self) -> Option<&NodeSelector> {
        self.spec.node_affinity.as_ref().map(|affinity| &affinity.required)
    }
}
