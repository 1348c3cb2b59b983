use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{Condition, Conditions, View as _, view};

/// Requests an on-cluster OS image build for one pool ("image mode").
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineOsConfig {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: MachineOsConfigSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: MachineOsConfigStatus,
}
view! {
    MachineOsConfig: "machineconfiguration.openshift.io/v1", "machineosconfigs", Cluster,
    kind = "MachineOSConfig"
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineOsConfigSpec {
    /// The pool whose nodes run the image.
    #[serde(deserialize_with = "super::nullable")]
    pub machine_config_pool: ObjectName,
}

/// Names an object of a known kind.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ObjectName {
    pub name: String,
}

/// The newest image.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineOsConfigStatus {
    /// The generation that the newest image was built from.
    pub observed_generation: i64,
    /// The newest image, by digest; empty until the first build has ended.
    #[serde(deserialize_with = "super::nullable")]
    pub current_image_pull_spec: String,
    /// The build that it comes from; absent before 4.21.
    #[serde(rename = "machineOSBuild")]
    pub build: Option<ObjectName>,
}

/// Names the newest build, finished or not.
const CURRENT_BUILD: &str = "machineconfiguration.openshift.io/current-machine-os-build";

impl MachineOsConfig {
    /// Whether another image is being built, or is about to be. Before 4.21, it misses a build for a
    /// new rendered configuration, of which only the [newest build](Self::newest_build) tells.
    pub fn is_building(&self) -> bool {
        let built = self.status.build.as_ref().map(|build| build.name.as_str());
        let another =
            self.newest_build().is_some_and(|newest| built.is_some_and(|built| built != newest));
        another
            || self.status.observed_generation < self.generation()
            || self.status.current_image_pull_spec.is_empty()
    }

    pub fn newest_build(&self) -> Option<&str> {
        self.annotation(CURRENT_BUILD)
    }
}

/// One build of a pool's image.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineOsBuild {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: MachineOsBuildSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: MachineOsBuildStatus,
}
view! {
    MachineOsBuild: "machineconfiguration.openshift.io/v1", "machineosbuilds", Cluster,
    kind = "MachineOSBuild"
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineOsBuildSpec {
    /// The rendered configuration that the image contains.
    #[serde(deserialize_with = "super::nullable")]
    pub machine_config: ObjectName,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineOsBuildStatus {
    /// The image, once it is built.
    #[serde(deserialize_with = "super::nullable")]
    pub digested_image_push_spec: String,
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}

impl Conditions for MachineOsBuild {
    fn conditions(&self) -> &[Condition] {
        &self.status.conditions
    }
}
