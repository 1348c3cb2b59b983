//! Small typed views of cluster objects. They model only the fields we use and ignore the rest.
//!
//! The views of numerous kinds, such as pods, lack `managedFields`.
//!
//! Views are read-only. Writes are patches of the changed fields.

mod budget;
mod certificate;
mod cluster_version;
mod condition;
mod config_map;
mod credentials;
mod egress;
pub mod hosted;
mod kuryr;
mod label_query;
mod layered;
mod machine;
mod message;
mod metadata;
mod mirror;
mod mounts;
mod network;
mod node;
mod node_settings;
mod olm;
mod operator;
mod os_config;
mod pinned_images;
mod pod;
mod pod_outline;
mod pool;
mod proxy;
mod raw;
mod request_count;
mod resource;
mod scheduling;
mod selector;
mod storage;
mod virtual_machine;
mod webhook;
mod workload;

pub use budget::{Budget, BudgetSpec, BudgetStatus};
pub use certificate::{SigningRequest, SigningRequestSpec, SigningRequestStatus, TlsSecret};
pub use cluster_version::{
    AcceptedRisk, Channels, ClusterVersion, ClusterVersionSpec, ClusterVersionStatus,
    ComponentOverride, ConditionalRisk, ConditionalUpdate, DesiredUpdate, HistoryEntry,
    HistoryState, PublishedRelease,
};
pub use condition::{Condition, Conditions, Status};
pub use config_map::{ConfigMap, Namespace, NamespaceStatus};
pub use credentials::{
    Authentication, AuthenticationSpec, CloudCredential, CloudCredentialSpec, CredentialsRequest,
    CredentialsRequestSpec, Infrastructure, InfrastructureStatus, PlatformStatus, SecretRef,
};
pub use egress::{
    EgressFirewall, EgressIp, EgressIpSpec, EgressNetworkPolicy, EgressPeer, EgressPort,
    EgressRule, EgressRules, HostSubnet, NetNamespace,
};
pub use kuryr::{
    CloudId, KuryrLoadBalancer, KuryrLoadBalancerStatus, KuryrNetwork, KuryrNetworkPolicy,
    KuryrNetworkPolicyStatus, KuryrNetworkStatus, KuryrPort, KuryrPublicIp, NetworkPolicy,
};
pub use label_query::LabelQuery;
pub use layered::{
    BareMetalHost, BareMetalHostSpec, CephCluster, CephClusterSpec, CephClusterStatus, CephDetail,
    CephHealth, EtcdOperator, EtcdOperatorStatus, ExternalCeph, Lease, LeaseSpec,
    ManagementController, NodeHealthCheck, NodeHealthCheckSpec, NodeHealthCheckStatus,
    RenderedConfig,
};
pub use machine::{Machine, MachineHealthCheck, MachineHealthCheckSpec, MachineStatus, NodeRef};
pub use message::excerpt;
pub(crate) use message::{optional_short_message, short_message};
pub(crate) use metadata::plain_metadata;
pub use mirror::{
    ContentSourcePolicy, ContentSourceSpec, DigestMirrorSet, DigestMirrorSpec, MirrorRule,
    SignatureMap,
};
pub use mounts::{DeploymentMounts, PodMounts};
pub use network::{
    ClusterNetwork, ClusterNetworkSpec, ClusterNetworkState, DefaultNetwork, DesiredState,
    GatewayConfig, GatewaySubnet, HostAddress, HostAddresses, HostInterface, HostNetwork,
    HostRoute, HostRoutes, Ignition, MachineConfig, MachineConfigSpec, Migration,
    MigrationFeatures, NetworkOperator, NetworkOperatorSpec, NodeNetworkPolicy,
    NodeNetworkPolicySpec, NodeNetworkState, NodeNetworkStatus, OvnConfig, OvnSubnets, PodRange,
    SdnConfig, Systemd, Unit,
};
pub use node::{Node, NodeAddress, NodeInfo, NodeSpec, NodeStatus, Taint};
pub use node_settings::{
    ContainerRuntimeConfig, KubeletConfig, NodeSettingsSpec, NodeSettingsStatus,
};
pub use olm::{
    BundleVersion, CatalogConnection, CatalogContent, CatalogImage, CatalogSource,
    CatalogSourceSpec, CatalogSourceStatus, ClusterCatalog, ClusterCatalogSpec,
    ClusterCatalogStatus, ClusterExtension, ClusterExtensionSpec, ClusterExtensionStatus,
    ExtensionFilter, ExtensionInstall, ExtensionSource, HeadDescription, InstallPlan,
    InstallPlanSpec, InstallPlanStatus, InstalledOperator, InstalledOperatorSpec,
    InstalledOperatorStatus, OperatorCondition, OperatorConditionSpec, OperatorConditionStatus,
    PackageChannel, PackageManifest, PackageManifestStatus, Subscription, SubscriptionSpec,
    SubscriptionStatus,
};
pub use operator::{ClusterOperator, ClusterOperatorStatus, OperandVersion};
pub use os_config::{
    MachineOsBuild, MachineOsBuildSpec, MachineOsBuildStatus, MachineOsConfig, MachineOsConfigSpec,
    MachineOsConfigStatus, ObjectName,
};
pub use pinned_images::{
    MachineConfigNode, MachineConfigNodeSpec, MachineConfigNodeStatus, PinnedImageSet,
    PinnedImageSetProgress, PinnedImageSetSpec,
};
pub use pod::{
    ContainerState, ContainerStatus, EndedContainer, Pod, PodSpec, PodStatus, WaitingContainer,
};
pub(crate) use pod_outline::PodOutline;
pub use pool::{
    CertificateExpiry, ConfigurationName, ConfigurationSource, MachineConfigPool, PoolSpec,
    PoolStatus,
};
pub use proxy::{Proxy, ProxyStatus};
pub use raw::{RawClusterNetwork, RawNetworkOperator, RawNodeNetworkPolicy};
pub use request_count::{
    ApiRequestCount, ApiRequestCountStatus, HourlyRequests, NodeRequests, UserRequests,
};
pub use resource::{ApiResource, ListPage};
pub(crate) use resource::{PageSummary, group_and_version};
pub use scheduling::{
    Affinity, ClaimReference, Container, EnvironmentVariable, NodeAffinity, NodeSelector,
    NodeSelectorTerm, Quantity, Requests, Resources, Toleration, Volume,
};
pub use selector::{LabelSelector, Requirement};
pub use storage::{
    LocalDisk, ObjectReference, PersistentVolume, PersistentVolumeSpec, VolumeNodeAffinity,
};
pub use virtual_machine::{
    VirtualMachineInstance, VirtualMachineInstanceSpec, VirtualMachineInstanceStatus,
};
pub use webhook::{
    AdmissionPolicy, AdmissionPolicyBinding, AdmissionPolicySpec, AdmissionRequest,
    MutatingWebhooks, PolicyVariable, ValidatingWebhooks, Webhook, WebhookClient, WebhookRule,
    fail_open_command, unreachable_webhook,
};
pub use workload::{
    ContainerProbes, ContainerRun, ContainerRunFacts, ContainerRuns, DaemonSet, DaemonSetSpec,
    DaemonSetStatus, Deployment, DeploymentSpec, DeploymentStatus, PodTemplate, ProbeTiming,
    ReplicaSet, ReplicaSpec, ReplicasMade, ReplicasWanted, ReplicationController, Service,
    ServiceSpec, StatefulSet, StatefulSetStatus, UpdateStrategy, WorkloadPod, WorkloadPodSpec,
    WorkloadPodStatus,
};

use serde::{Deserialize, Deserializer};

/// A kind that the procedures read: its kube resource type and metadata.
pub trait View:
    kube::Resource<DynamicType = ()>
    + serde::de::DeserializeOwned
    + Clone
    + std::fmt::Debug
    + Send
    + Sync
    + 'static
{
    const RESOURCE: ApiResource<'static>;

    /// It takes `&str` to share its parser with kube's watches.
    fn from_json(text: &str) -> serde_json::Result<Self> {
        serde_json::from_str(text)
    }

    fn page_from_json(text: &str) -> serde_json::Result<ListPage<Self>> {
        serde_json::from_str(text)
    }

    /// The object's name; empty if the server sent none.
    fn name(&self) -> &str {
        self.meta().name.as_deref().unwrap_or_default()
    }

    /// The object's namespace; empty for cluster-scoped kinds.
    fn namespace_name(&self) -> &str {
        self.meta().namespace.as_deref().unwrap_or_default()
    }

    fn annotation(&self, key: &str) -> Option<&str> {
        self.meta().annotations.as_ref()?.get(key).map(String::as_str)
    }

    fn label(&self, key: &str) -> Option<&str> {
        self.meta().labels.as_ref()?.get(key).map(String::as_str)
    }

    /// Whether the object carries a label, whatever its value.
    fn has_label(&self, key: &str) -> bool {
        self.meta().labels.as_ref().is_some_and(|labels| labels.contains_key(key))
    }

    /// The object's uid; empty if the server sent none.
    fn uid_text(&self) -> &str {
        self.meta().uid.as_deref().unwrap_or_default()
    }

    /// The resource version; empty if the server sent none.
    fn meta_version(&self) -> &str {
        self.meta().resource_version.as_deref().unwrap_or_default()
    }

    /// Counts changes to the object's `spec`.
    fn generation(&self) -> i64 {
        self.meta().generation.unwrap_or_default()
    }
}

/// Declares a view's API version, plural and scope. Its kind is the name of its type, unless `kind`
/// gives another.
///
/// `numerous` compiles its parser in this crate, which every build optimises. Other parsers are
/// compiled where they are used, which keeps a first build short.
///
/// ```text
/// view! { Pod: "v1", "pods", Namespaced; numerous }
/// view! { EtcdOperator: "operator.openshift.io/v1", "etcds", Cluster, kind = "Etcd" }
/// ```
macro_rules! view {
    ($view:ident: $api_version:literal, $plural:literal, $scope:ident $(; $numerous:ident)?) => {
        crate::views::view! { $view: $api_version, $plural, $scope, kind = stringify!($view) $(; $numerous)? }
    };
    ($view:ident: $api_version:literal, $plural:literal, $scope:ident, kind = $kind:expr $(; $numerous:ident)?) => {
        impl kube::Resource for $view {
            type DynamicType = ();
            type Scope = crate::views::scope::$scope;

            fn kind((): &()) -> std::borrow::Cow<'_, str> {
                $kind.into()
            }

            fn group((): &()) -> std::borrow::Cow<'_, str> {
                crate::views::group_and_version($api_version).0.into()
            }

            fn version((): &()) -> std::borrow::Cow<'_, str> {
                crate::views::group_and_version($api_version).1.into()
            }

            fn plural((): &()) -> std::borrow::Cow<'_, str> {
                $plural.into()
            }

            fn meta(&self) -> &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta {
                &self.metadata
            }

            fn meta_mut(
                &mut self,
            ) -> &mut k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta {
                &mut self.metadata
            }
        }

        impl crate::views::View for $view {
            const RESOURCE: crate::views::ApiResource<'static> = crate::views::ApiResource {
                api_version: $api_version,
                plural: $plural,
            };

            $(crate::views::view! { $numerous })?
        }
    };
    (numerous) => {
        #[inline(never)]
        fn from_json(text: &str) -> serde_json::Result<Self> {
            serde_json::from_str(text)
        }

        #[inline(never)]
        fn page_from_json(text: &str) -> serde_json::Result<crate::views::ListPage<Self>> {
            serde_json::from_str(text)
        }
    };
}
pub(crate) use view;

/// Readable scope names for `view!`.
pub(crate) mod scope {
    pub(crate) use kube::core::{
        ClusterResourceScope as Cluster, NamespaceResourceScope as Namespaced,
    };
}

/// Converts a metadata timestamp.
pub fn timestamp(
    at: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Time,
) -> windlass_engine::Timestamp {
    windlass_engine::Timestamp::from_micros(at.0.as_microsecond())
}

/// Reads `null` as the default: several of these APIs send it for an empty list.
pub fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::<T>::deserialize(deserializer).map(Option::unwrap_or_default)
}

#[cfg(test)]
mod tests;
