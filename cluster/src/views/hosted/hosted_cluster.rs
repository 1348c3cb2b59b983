use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;

use super::etcd::{HostedEtcdSpec, SecretEncryption};
use crate::ids::HostedName;
use crate::views::{
    ClusterVersionStatus, Condition, Conditions, MirrorRule, View as _, nullable, view,
};

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HostedCluster {
    pub metadata: ObjectMeta,
    pub spec: HostedClusterSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: HostedClusterStatus,
}
view! { HostedCluster: "hypershift.openshift.io/v1beta1", "hostedclusters", Namespaced }

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostedClusterSpec {
    pub release: ReleaseImage,
    /// Overrides the release on the management side, without any validation.
    pub control_plane_release: Option<ReleaseImage>,
    #[serde(deserialize_with = "nullable")]
    pub channel: String,
    /// `true`, `false` or an RFC 3339 time.
    pub paused_until: Option<String>,
    #[serde(rename = "infraID")]
    pub infra_id: String,
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// `HighlyAvailable`, `SingleReplica`.
    pub controller_availability_policy: String,
    pub platform: HostedPlatform,
    pub etcd: HostedEtcdSpec,
    pub secret_encryption: Option<SecretEncryption>,
    /// Where the update graph is served; the vendor's own service if absent.
    pub update_service: Option<String>,
    pub pull_secret: LocalReference,
    #[serde(deserialize_with = "nullable")]
    pub image_content_sources: Vec<MirrorRule>,
    pub networking: HostedNetworking,
    #[serde(deserialize_with = "nullable")]
    pub configuration: HostedConfiguration,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HostedConfiguration {
    #[serde(deserialize_with = "nullable")]
    pub proxy: HostedProxy,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostedProxy {
    /// May hold a password.
    pub https_proxy: String,
    /// Separated by commas.
    pub no_proxy: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostedNetworking {
    pub network_type: String,
    #[serde(deserialize_with = "nullable")]
    pub service_network: Vec<HostedNetwork>,
    #[serde(deserialize_with = "nullable")]
    pub cluster_network: Vec<HostedNetwork>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HostedNetwork {
    pub cidr: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReleaseImage {
    pub image: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HostedPlatform {
    /// `AWS`, `Agent`, `KubeVirt`, `None`, and others.
    #[serde(rename = "type")]
    pub kind: String,
    pub agent: Option<AgentPlatform>,
    pub aws: Option<AwsPlatform>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AwsPlatform {
    /// `Public` if absent; `PublicAndPrivate`, `Private`.
    pub endpoint_access: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AgentPlatform {
    pub agent_namespace: String,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostedClusterStatus {
    /// A copy of the hosted ClusterVersion's status, without its conditions.
    #[serde(deserialize_with = "nullable")]
    pub version: ClusterVersionStatus,
    /// The Secret with the admin kubeconfig, in the HostedCluster's namespace.
    pub kubeconfig: Option<LocalReference>,
    /// `AMD64`, `ARM64`, `Multi`, and others; empty with older operators.
    pub payload_arch: String,
    #[serde(deserialize_with = "nullable")]
    pub conditions: Vec<Condition>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct LocalReference {
    pub name: String,
}

impl HostedCluster {
    pub fn hosted_name(&self) -> HostedName {
        HostedName::new(self.namespace_name(), self.name())
    }

    /// The `endpointAccess` of an AWS cluster whose nodes use a private link.
    pub fn private_access(&self) -> Option<&str> {
        let access = self.spec.platform.aws.as_ref()?.endpoint_access.as_deref();
        access.filter(|access| *access != "Public")
    }

    /// Whether the nodes reach the API through the cluster-wide proxy. Older operators do not exempt
    /// the API's own host name.
    pub fn has_proxied_nodes(&self) -> bool {
        let proxy = &self.spec.configuration.proxy;
        let networking = &self.spec.networking;
        let networks = [&networking.service_network, &networking.cluster_network];
        let mut exceptions = proxy.no_proxy.split(',').map(str::trim);
        let exempts_api = |entry: &str| {
            let mut first = networks.iter().filter_map(|all| all.first());
            entry.contains("kubernetes") || first.any(|network| network.cidr == entry)
        };
        !proxy.https_proxy.is_empty()
            && self.private_access().is_none()
            && !exceptions.any(exempts_api)
    }

    pub fn is_single_replica(&self) -> bool {
        self.spec.controller_availability_policy == "SingleReplica"
    }
}

impl Conditions for HostedCluster {
    fn conditions(&self) -> &[Condition] {
        &self.status.conditions
    }
}

/// Has the name of its HostedCluster, in the control plane's namespace.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HostedControlPlane {
    pub metadata: ObjectMeta,
    pub spec: HostedControlPlaneSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: HostedControlPlaneStatus,
}
view! { HostedControlPlane: "hypershift.openshift.io/v1beta1", "hostedcontrolplanes", Namespaced }

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostedControlPlaneSpec {
    /// Set once the HyperShift operator has accepted a release.
    pub release_image: String,
    pub paused_until: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HostedControlPlaneStatus {
    #[serde(deserialize_with = "nullable")]
    pub conditions: Vec<Condition>,
}

impl Conditions for HostedControlPlane {
    fn conditions(&self) -> &[Condition] {
        &self.status.conditions
    }
}

/// Cluster API's Cluster, named after the infra ID. The platform `None` has none.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct CapiCluster {
    pub metadata: ObjectMeta,
    pub spec: CapiClusterSpec,
}
view! { CapiCluster: "cluster.x-k8s.io/v1beta1", "clusters", Namespaced, kind = "Cluster" }

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct CapiClusterSpec {
    #[serde(deserialize_with = "nullable")]
    pub paused: bool,
}

/// One part of a control plane. Older releases have none.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ControlPlaneComponent {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "nullable")]
    pub status: ControlPlaneComponentStatus,
}
view! {
    ControlPlaneComponent: "hypershift.openshift.io/v1beta1", "controlplanecomponents", Namespaced
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ControlPlaneComponentStatus {
    /// Set when a rollout completes.
    pub version: String,
    /// Available, RolloutComplete.
    #[serde(deserialize_with = "nullable")]
    pub conditions: Vec<Condition>,
}

impl Conditions for ControlPlaneComponent {
    fn conditions(&self) -> &[Condition] {
        &self.status.conditions
    }
}
