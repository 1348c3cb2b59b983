use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;

use super::{ObjectName, view};

/// Images that the nodes of a pool pull and keep.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PinnedImageSet {
    pub metadata: ObjectMeta,
    pub spec: PinnedImageSetSpec,
}
view! { PinnedImageSet: "machineconfiguration.openshift.io/v1", "pinnedimagesets", Cluster }

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PinnedImageSetSpec {
    /// By digest.
    #[serde(deserialize_with = "super::nullable")]
    pub pinned_images: Vec<ObjectName>,
}

/// What the machine-config daemon reports about its node.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct MachineConfigNode {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    pub spec: MachineConfigNodeSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: MachineConfigNodeStatus,
}
view! { MachineConfigNode: "machineconfiguration.openshift.io/v1", "machineconfignodes", Cluster }

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct MachineConfigNodeSpec {
    /// The node's primary pool.
    pub pool: ObjectName,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineConfigNodeStatus {
    /// Only those of its primary pool.
    #[serde(deserialize_with = "super::nullable")]
    pub pinned_image_sets: Vec<PinnedImageSetProgress>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PinnedImageSetProgress {
    pub name: String,
    /// Zero until the node has all images.
    pub current_generation: i64,
    pub desired_generation: i64,
    #[serde(deserialize_with = "super::nullable")]
    pub last_failed_generation_error: String,
}
