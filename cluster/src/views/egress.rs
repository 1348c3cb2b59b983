//! Each network plugin's egress kinds.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{LabelSelector, view};

/// OpenShift SDN's record for the namespace of the same name.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NetNamespace {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    /// Its egress source addresses.
    #[serde(rename = "egressIPs", deserialize_with = "super::nullable")]
    pub egress_ips: Vec<String>,
}
view! { NetNamespace: "network.openshift.io/v1", "netnamespaces", Cluster }

/// OpenShift SDN's record for the node of the same name.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HostSubnet {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    /// The egress IPs that the node has.
    #[serde(rename = "egressIPs", deserialize_with = "super::nullable")]
    pub egress_ips: Vec<String>,
    /// Ranges for automatic assignment; empty for manual assignment.
    #[serde(rename = "egressCIDRs", deserialize_with = "super::nullable")]
    pub egress_cidrs: Vec<String>,
}
view! { HostSubnet: "network.openshift.io/v1", "hostsubnets", Cluster }

/// An egress firewall of OpenShift SDN.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressNetworkPolicy {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: EgressRules,
}
view! { EgressNetworkPolicy: "network.openshift.io/v1", "egressnetworkpolicies", Namespaced }

/// An egress firewall of OVN-Kubernetes, always named `default`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressFirewall {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: EgressRules,
}
view! { EgressFirewall: "k8s.ovn.org/v1", "egressfirewalls", Namespaced }

/// Egress firewall rules; the first match wins.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressRules {
    #[serde(deserialize_with = "super::nullable")]
    pub egress: Vec<EgressRule>,
}

/// A rule of an egress firewall.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressRule {
    /// `Allow` or `Deny`.
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(deserialize_with = "super::nullable")]
    pub to: EgressPeer,
    /// Absent or empty means all. OpenShift SDN refuses even an empty list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ports: Option<Vec<EgressPort>>,
}

/// A rule's destination; one field is set.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EgressPeer {
    #[serde(deserialize_with = "super::nullable")]
    pub cidr_selector: String,
    #[serde(deserialize_with = "super::nullable")]
    pub dns_name: String,
    /// Cluster nodes by label. Not supported by OpenShift SDN.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<LabelSelector>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressPort {
    /// `TCP`, `UDP`, `SCTP`.
    pub protocol: String,
    /// 0 means all ports.
    #[serde(deserialize_with = "super::nullable")]
    pub port: u16,
}

/// OVN-Kubernetes egress source addresses for selected namespaces.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressIp {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: EgressIpSpec,
}
view! { EgressIp: "k8s.ovn.org/v1", "egressips", Cluster, kind = "EgressIP" }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EgressIpSpec {
    #[serde(rename = "egressIPs", deserialize_with = "super::nullable")]
    pub egress_ips: Vec<String>,
    #[serde(deserialize_with = "super::nullable")]
    pub namespace_selector: LabelSelector,
    /// Empty means all pods.
    #[serde(deserialize_with = "super::nullable")]
    pub pod_selector: LabelSelector,
}
