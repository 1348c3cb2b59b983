//! The component types of a shape.

use serde::{Deserialize, Serialize};

/// The capacity of each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeSize {
    /// Whole CPUs.
    pub cpus: u64,
    pub memory_gib: u64,
    /// Maximum pod count.
    pub pods: u64,
}

impl Default for NodeSize {
    fn default() -> Self {
        Self { cpus: 8, memory_gib: 31, pods: 250 }
    }
}

/// Resource requests of each application pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PodRequests {
    /// Millicores.
    pub cpu_millis: u64,
    pub memory_mib: u64,
}

impl Default for PodRequests {
    fn default() -> Self {
        Self { cpu_millis: 50, memory_mib: 128 }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Platform {
    #[default]
    #[serde(rename = "AWS")]
    Aws,
    Azure,
    #[serde(rename = "GCP")]
    Gcp,
    VSphere,
    /// Machines that the platform manages through their BMCs.
    BareMetal,
    OpenStack,
    /// No platform integration.
    None,
}

impl Platform {
    /// The value of the Infrastructure's `status.platform`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Aws => "AWS",
            Self::Azure => "Azure",
            Self::Gcp => "GCP",
            Self::VSphere => "VSphere",
            Self::BareMetal => "BareMetal",
            Self::OpenStack => "OpenStack",
            Self::None => "None",
        }
    }

    /// The Secret in `kube-system` that holds the cloud's root credentials, where the platform has
    /// one.
    pub fn root_secret(self) -> Option<&'static str> {
        match self {
            Self::Aws => Some("aws-creds"),
            Self::Azure => Some("azure-credentials"),
            Self::Gcp => Some("gcp-credentials"),
            Self::VSphere => Some("vsphere-creds"),
            Self::OpenStack => Some("openstack-credentials"),
            Self::BareMetal | Self::None => None,
        }
    }

    /// The kind of `spec.providerSpec` in a CredentialsRequest, where the platform has one.
    pub fn provider_spec(self) -> Option<&'static str> {
        match self {
            Self::Aws => Some("AWSProviderSpec"),
            Self::Azure => Some("AzureProviderSpec"),
            Self::Gcp => Some("GCPProviderSpec"),
            Self::VSphere => Some("VSphereProviderSpec"),
            Self::OpenStack => Some("OpenStackProviderSpec"),
            Self::BareMetal | Self::None => None,
        }
    }
}

/// Optional platform features.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Extra {
    /// The Azure Red Hat OpenShift operator. It is not part of any release; its version is a
    /// commit.
    Aro,
    /// The machine health check that this operator owns.
    AroHealthCheck,
    /// The multi-arch payload.
    MultiArch,
}

/// How the cluster's components get cloud credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CredentialsShape {
    /// `spec.credentialsMode`.
    pub mode: CredentialsMode,
    /// Whether the root credentials are still in `kube-system`.
    pub root_secret: bool,
    /// `spec.serviceAccountIssuer` of the Authentication: set where ccoctl made short-lived
    /// credentials.
    pub issuer: String,
    /// The minor version that the administrator declared as prepared, e.g. `4.17.11`; empty for
    /// none.
    pub upgradeable_to: String,
}

impl Default for CredentialsShape {
    fn default() -> Self {
        Self {
            mode: CredentialsMode::Default,
            root_secret: true,
            issuer: String::new(),
            upgradeable_to: String::new(),
        }
    }
}

/// `spec.credentialsMode` of the CloudCredential.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CredentialsMode {
    /// Empty: the operator detects the root credentials' permissions.
    #[default]
    Default,
    /// Creates separate credentials for each component.
    Mint,
    /// Passes the root credentials through.
    Passthrough,
    /// Leaves them to the administrator.
    Manual,
}

impl CredentialsMode {
    /// The serialized value.
    pub fn text(self) -> &'static str {
        match self {
            Self::Default => "",
            Self::Mint => "Mint",
            Self::Passthrough => "Passthrough",
            Self::Manual => "Manual",
        }
    }
}

/// One mirror of an image repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorShape {
    /// The repository whose images are mirrored.
    pub source: String,
    /// Where they are pulled from.
    pub mirrors: Vec<String>,
    /// Whether to use the legacy ImageContentSourcePolicy instead of an ImageDigestMirrorSet.
    #[serde(default)]
    pub policy: bool,
}

/// An alert that fires regardless of the simulated cluster's state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AlertShape {
    pub name: String,
    /// `critical`, `warning` or `info`.
    pub severity: String,
    /// The namespace it is about; empty for none.
    #[serde(default)]
    pub namespace: String,
    #[serde(default)]
    pub summary: String,
    /// When it starts firing, in minutes from the start.
    #[serde(default)]
    pub from_minutes: f64,
    /// How long it fires; indefinitely if absent.
    #[serde(default)]
    pub minutes: Option<f64>,
}

/// The pod network plugin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum NetworkPlugin {
    /// OVN-Kubernetes.
    #[default]
    #[serde(rename = "OVNKubernetes")]
    Ovn,
    /// OpenShift SDN, removed in 4.17.
    #[serde(rename = "OpenShiftSDN")]
    Sdn,
    /// Kuryr on OpenStack, removed in 4.15.
    Kuryr,
}

impl NetworkPlugin {
    pub const ALL: [Self; 3] = [Self::Ovn, Self::Sdn, Self::Kuryr];

    /// Its name in the network objects.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ovn => "OVNKubernetes",
            Self::Sdn => "OpenShiftSDN",
            Self::Kuryr => "Kuryr",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|plugin| plugin.name() == name)
    }

    /// Namespace and name of its DaemonSet.
    pub fn daemon_set(self) -> (&'static str, &'static str) {
        match self {
            Self::Ovn => ("openshift-ovn-kubernetes", "ovnkube-node"),
            Self::Sdn => ("openshift-sdn", "sdn"),
            Self::Kuryr => ("openshift-kuryr", "kuryr-cni"),
        }
    }
}
