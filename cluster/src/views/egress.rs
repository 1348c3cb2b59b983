//! What plugins do for the traffic that leaves the cluster, each with kinds of its own.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{LabelSelector, view};

/// What OpenShift SDN knows of a namespace; of the same name.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NetNamespace {
    /// The object's metadata.
    pub metadata: ObjectMeta,
    /// The addresses that its traffic leaves the cluster with.
    #[serde(rename = "egressIPs", deserialize_with = "super::nullable")]
    pub egress_ips: Vec<String>,
}
view!(NetNamespace, Cluster, "network.openshift.io", "v1", "NetNamespace", "netnamespaces");

/// What OpenShift SDN knows of a node; of the same name.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HostSubnet {
    /// The object's metadata.
    pub metadata: ObjectMeta,
    /// The egress IPs that the node has.
    #[serde(rename = "egressIPs", deserialize_with = "super::nullable")]
    pub egress_ips: Vec<String>,
    /// The ranges of which it may be given some; none where a person gives them.
    #[serde(rename = "egressCIDRs", deserialize_with = "super::nullable")]
    pub egress_cidrs: Vec<String>,
}
view!(HostSubnet, Cluster, "network.openshift.io", "v1", "HostSubnet", "hostsubnets");

/// An egress firewall of OpenShift SDN.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressNetworkPolicy {
    /// The object's metadata.
    pub metadata: ObjectMeta,
    /// What is wished.
    #[serde(deserialize_with = "super::nullable")]
    pub spec: EgressRules,
}
view!(EgressNetworkPolicy, Namespaced, "network.openshift.io", "v1", "EgressNetworkPolicy", "egressnetworkpolicies");

/// An egress firewall of OVN-Kubernetes, always named `default`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressFirewall {
    /// The object's metadata.
    pub metadata: ObjectMeta,
    /// What is wished.
    #[serde(deserialize_with = "super::nullable")]
    pub spec: EgressRules,
}
view!(EgressFirewall, Namespaced, "k8s.ovn.org", "v1", "EgressFirewall", "egressfirewalls");

/// The rules of an egress firewall; the first that fits counts.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressRules {
    /// Each.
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
    /// Where the traffic goes.
    #[serde(deserialize_with = "super::nullable")]
    pub to: EgressPeer,
    /// Over which ports; all if there are none. OpenShift SDN does not know them.
    #[serde(deserialize_with = "super::nullable")]
    pub ports: Vec<EgressPort>,
}

/// Where the traffic of a rule goes: one of these.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EgressPeer {
    /// Addresses.
    #[serde(deserialize_with = "super::nullable")]
    pub cidr_selector: String,
    /// A name.
    #[serde(deserialize_with = "super::nullable")]
    pub dns_name: String,
    /// The cluster's own nodes, by label. OpenShift SDN does not know it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<LabelSelector>,
}

/// A port of a rule.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressPort {
    /// `TCP`, `UDP`, `SCTP`.
    pub protocol: String,
    /// Its number; every one if it is 0.
    #[serde(deserialize_with = "super::nullable")]
    pub port: u16,
}

/// Addresses that the traffic of some namespaces leaves the cluster with, on OVN-Kubernetes.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EgressIp {
    /// The object's metadata.
    pub metadata: ObjectMeta,
    /// What is wished.
    #[serde(deserialize_with = "super::nullable")]
    pub spec: EgressIpSpec,
}
view!(EgressIp, Cluster, "k8s.ovn.org", "v1", "EgressIP", "egressips");

/// Which addresses, and whose.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EgressIpSpec {
    /// The addresses.
    #[serde(rename = "egressIPs", deserialize_with = "super::nullable")]
    pub egress_ips: Vec<String>,
    /// Whose traffic.
    #[serde(deserialize_with = "super::nullable")]
    pub namespace_selector: LabelSelector,
    /// Which of their pods; all if it is empty.
    #[serde(deserialize_with = "super::nullable")]
    pub pod_selector: LabelSelector,
}
