//! The volumes of a Deployment, which the common view leaves out to keep lists of pods small.

use kube::core::ObjectMeta;
use serde::Deserialize;

use super::view;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DeploymentMounts {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: DeploymentMountsSpec,
}
view! { DeploymentMounts: "apps/v1", "deployments", Namespaced, kind = "Deployment" }

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DeploymentMountsSpec {
    #[serde(deserialize_with = "super::nullable")]
    pub template: TemplateMounts,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TemplateMounts {
    #[serde(deserialize_with = "super::nullable")]
    pub spec: PodMounts,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodMounts {
    #[serde(deserialize_with = "super::nullable")]
    pub containers: Vec<ContainerMounts>,
    #[serde(deserialize_with = "super::nullable")]
    pub volumes: Vec<NamedVolume>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ContainerMounts {
    #[serde(deserialize_with = "super::nullable")]
    pub name: String,
    #[serde(deserialize_with = "super::nullable")]
    pub volume_mounts: Vec<VolumeMount>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VolumeMount {
    #[serde(deserialize_with = "super::nullable")]
    pub name: String,
    #[serde(deserialize_with = "super::nullable")]
    pub mount_path: String,
    pub sub_path: Option<String>,
    pub sub_path_expr: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NamedVolume {
    #[serde(deserialize_with = "super::nullable")]
    pub name: String,
    pub host_path: Option<HostPathSource>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostPathSource {
    #[serde(deserialize_with = "super::nullable")]
    pub path: String,
}
