use std::fmt;

use serde::{Deserialize, Serialize};

/// A cluster's pod network plugin.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum NetworkPlugin {
    #[serde(rename = "OVNKubernetes")]
    OvnKubernetes,
    /// Removed in 4.17.
    #[serde(rename = "OpenShiftSDN")]
    OpenShiftSdn,
    /// For OpenStack; removed in 4.15.
    #[serde(rename = "Kuryr")]
    Kuryr,
}

impl NetworkPlugin {
    /// Whether its machine config must wait until after the switch: OpenShift SDN's removes the
    /// OVN-Kubernetes bridges.
    pub fn is_prepared_after_switch(self) -> bool {
        self == Self::OpenShiftSdn
    }

    /// The workflow that migrates away from it.
    pub fn workflow(self) -> &'static str {
        match self {
            Self::OpenShiftSdn => "sdn-to-ovn",
            Self::OvnKubernetes => "ovn-to-sdn",
            Self::Kuryr => "kuryr-to-ovn",
        }
    }

    pub const ALL: [Self; 3] = [Self::OvnKubernetes, Self::OpenShiftSdn, Self::Kuryr];

    /// The name in the network objects: `OVNKubernetes`.
    pub fn name(self) -> &'static str {
        match self {
            Self::OvnKubernetes => "OVNKubernetes",
            Self::OpenShiftSdn => "OpenShiftSDN",
            Self::Kuryr => "Kuryr",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|plugin| plugin.name() == name)
    }

    /// The display name: `OVN-Kubernetes`.
    pub fn title(self) -> &'static str {
        match self {
            Self::OvnKubernetes => "OVN-Kubernetes",
            Self::OpenShiftSdn => "OpenShift SDN",
            Self::Kuryr => "Kuryr",
        }
    }

    /// The namespace that its pods live in.
    pub fn namespace(self) -> &'static str {
        match self {
            Self::OvnKubernetes => "openshift-ovn-kubernetes",
            Self::OpenShiftSdn => "openshift-sdn",
            Self::Kuryr => "openshift-kuryr",
        }
    }

    /// The DaemonSet that provides pod networking on each node.
    pub fn daemons(self) -> &'static str {
        match self {
            Self::OvnKubernetes => "ovnkube-node",
            Self::OpenShiftSdn => "sdn",
            Self::Kuryr => "kuryr-cni",
        }
    }

    /// Its settings field in `spec.defaultNetwork`.
    pub fn settings_field(self) -> &'static str {
        match self {
            Self::OvnKubernetes => "ovnKubernetesConfig",
            Self::OpenShiftSdn => "openshiftSDNConfig",
            Self::Kuryr => "kuryrConfig",
        }
    }

    /// The line of a machine configuration that prepares a host for it.
    pub(crate) fn exec_start(self) -> String {
        format!("ExecStart=/usr/local/bin/configure-ovs.sh {}", self.name())
    }
}

impl fmt::Display for NetworkPlugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.title())
    }
}
