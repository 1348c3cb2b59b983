use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::view;

/// The cluster's desired and applied network config.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterNetwork {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: ClusterNetworkSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: ClusterNetworkState,
}
view! { ClusterNetwork: "config.openshift.io/v1", "networks", Cluster, kind = "Network" }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterNetworkSpec {
    /// `OVNKubernetes`, `OpenShiftSDN`, `Kuryr`.
    #[serde(deserialize_with = "super::nullable")]
    pub network_type: String,
    /// Pod address ranges.
    #[serde(deserialize_with = "super::nullable")]
    pub cluster_network: Vec<PodRange>,
    /// Service address ranges.
    #[serde(deserialize_with = "super::nullable")]
    pub service_network: Vec<String>,
}

/// A range of pod addresses.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodRange {
    /// `10.128.0.0/14`.
    pub cidr: String,
    /// The prefix length of each node's subnet.
    pub host_prefix: u8,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterNetworkState {
    /// `OVNKubernetes`, `OpenShiftSDN`, `Kuryr`: set when the operator applied it, before any node
    /// runs it.
    #[serde(deserialize_with = "super::nullable")]
    pub network_type: String,
    /// The pod MTU.
    #[serde(rename = "clusterNetworkMTU", deserialize_with = "super::nullable")]
    pub mtu: u32,
    /// The phases of a live migration.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<super::Condition>,
    /// The migration that the operator accepted.
    #[serde(deserialize_with = "super::nullable")]
    pub migration: Migration,
}

/// A migration to another plugin.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Migration {
    /// The plugin to migrate to; empty for none.
    #[serde(deserialize_with = "super::nullable")]
    pub network_type: String,
    /// `Live` for a live migration.
    #[serde(deserialize_with = "super::nullable")]
    pub mode: String,
    /// An MTU migration in progress, unparsed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<serde_json::Value>,
    #[serde(deserialize_with = "super::nullable")]
    pub features: MigrationFeatures,
}

/// The network operator migrates every feature that is not disabled.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationFeatures {
    #[serde(rename = "egressIP", skip_serializing_if = "Option::is_none")]
    pub egress_ip: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub egress_firewall: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub multicast: Option<bool>,
}

/// The network operator's config.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkOperator {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: NetworkOperatorSpec,
}
view! { NetworkOperator: "operator.openshift.io/v1", "networks", Cluster, kind = "Network" }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NetworkOperatorSpec {
    /// With `Unmanaged`, the operator applies nothing.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "String::is_empty")]
    pub management_state: String,
    /// The requested migration.
    #[serde(deserialize_with = "super::nullable")]
    pub migration: Migration,
    #[serde(deserialize_with = "super::nullable")]
    pub default_network: DefaultNetwork,
}

/// The settings of the plugins.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DefaultNetwork {
    /// The plugin that is managed.
    #[serde(rename = "type", deserialize_with = "super::nullable")]
    pub kind: String,
    #[serde(rename = "openshiftSDNConfig", skip_serializing_if = "Option::is_none")]
    pub sdn: Option<SdnConfig>,
    /// Kuryr's settings, unparsed.
    #[serde(rename = "kuryrConfig", skip_serializing_if = "Option::is_none")]
    pub kuryr: Option<serde_json::Value>,
    #[serde(rename = "ovnKubernetesConfig", skip_serializing_if = "Option::is_none")]
    pub ovn: Option<OvnConfig>,
}

/// Settings of OpenShift SDN.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SdnConfig {
    /// `NetworkPolicy`, `Multitenant`, `Subnet`; empty means the first.
    #[serde(deserialize_with = "super::nullable")]
    pub mode: String,
    /// The pod MTU, if set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// The port of its tunnels, 4789 if it is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vxlan_port: Option<u16>,
}

/// Settings of OVN-Kubernetes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OvnConfig {
    /// The pod MTU, if set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// The port of its tunnels, 6081 if it is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub geneve_port: Option<u16>,
    /// Defaults to 100.64.0.0/16.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub v4_internal_subnet: Option<String>,
    /// Defaults to `fd98::/64`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub v6_internal_subnet: Option<String>,
    /// Internal IPv4 ranges, since 4.14.
    #[serde(deserialize_with = "super::nullable")]
    pub ipv4: OvnSubnets,
    /// Internal IPv6 ranges, since 4.14.
    #[serde(deserialize_with = "super::nullable")]
    pub ipv6: OvnSubnets,
    /// How pods' traffic leaves a node.
    #[serde(deserialize_with = "super::nullable")]
    pub gateway_config: GatewayConfig,
    /// IPsec; without a mode it is enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ipsec_config: Option<serde_json::Value>,
}

impl OvnConfig {
    /// Whether traffic between pods is encrypted.
    pub fn encrypts(&self) -> bool {
        self.ipsec_config
            .as_ref()
            .is_some_and(|ipsec| matches!(ipsec["mode"].as_str(), None | Some("" | "Full")))
    }
}

/// OVN-Kubernetes' own ranges of one IP family; empty for the default.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OvnSubnets {
    /// Between its routers.
    #[serde(deserialize_with = "super::nullable")]
    pub internal_join_subnet: String,
    /// Between nodes.
    #[serde(deserialize_with = "super::nullable")]
    pub internal_transit_switch_subnet: String,
}

/// How pods' traffic leaves a node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayConfig {
    /// Whether it follows the host's routes.
    #[serde(deserialize_with = "super::nullable")]
    pub routing_via_host: bool,
    /// `Global`, or `Restricted`, the default from 4.14 on.
    #[serde(deserialize_with = "super::nullable")]
    pub ip_forwarding: String,
    /// The gateway's IPv4 range.
    #[serde(deserialize_with = "super::nullable")]
    pub ipv4: GatewaySubnet,
    /// The gateway's IPv6 range.
    #[serde(deserialize_with = "super::nullable")]
    pub ipv6: GatewaySubnet,
}

/// The gateway's range of one IP family; empty for the default.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewaySubnet {
    /// Between the gateway and its host.
    #[serde(deserialize_with = "super::nullable")]
    pub internal_masquerade_subnet: String,
}

/// A machine config, reduced to its systemd units.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineConfig {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: MachineConfigSpec,
}
view! { MachineConfig: "machineconfiguration.openshift.io/v1", "machineconfigs", Cluster }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineConfigSpec {
    #[serde(deserialize_with = "super::nullable")]
    pub config: Ignition,
    /// The operating system's image.
    #[serde(
        rename = "osImageURL",
        deserialize_with = "super::nullable",
        skip_serializing_if = "String::is_empty"
    )]
    pub os_image_url: String,
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "std::ops::Not::not")]
    pub fips: bool,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ignition {
    #[serde(deserialize_with = "super::nullable")]
    pub systemd: Systemd,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Systemd {
    #[serde(deserialize_with = "super::nullable")]
    pub units: Vec<Unit>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Unit {
    pub name: String,
    #[serde(deserialize_with = "super::nullable")]
    pub contents: String,
}

/// The desired host network config.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeNetworkPolicy {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: NodeNetworkPolicySpec,
}
view! {
    NodeNetworkPolicy: "nmstate.io/v1", "nodenetworkconfigurationpolicies", Cluster,
    kind = "NodeNetworkConfigurationPolicy"
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeNetworkPolicySpec {
    #[serde(deserialize_with = "super::nullable")]
    pub desired_state: DesiredState,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DesiredState {
    #[serde(deserialize_with = "super::nullable")]
    pub interfaces: Vec<HostInterface>,
}

/// An interface of a host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct HostInterface {
    pub name: String,
    /// Not always reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// `ethernet`, `bond`, `vlan`, `linux-bridge`, `ovs-bridge`.
    #[serde(rename = "type", deserialize_with = "super::nullable")]
    pub kind: String,
    /// The ports of a bond.
    #[serde(deserialize_with = "super::nullable")]
    pub link_aggregation: BondPorts,
    /// The ports of a bridge.
    #[serde(deserialize_with = "super::nullable")]
    pub bridge: BridgePorts,
    #[serde(deserialize_with = "super::nullable")]
    pub vlan: VlanBase,
    #[serde(deserialize_with = "unless_template")]
    pub ipv4: HostAddresses,
}

/// A policy may have a template (`{{ capture… }}`) in place of the addresses.
fn unless_template<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<HostAddresses, D::Error> {
    serde_json::Value::deserialize(deserializer)
        .map(|value| serde_json::from_value(value).unwrap_or_default())
}

impl HostInterface {
    /// Its underlying interfaces.
    pub fn below(&self) -> impl Iterator<Item = &str> {
        let bonded = self.link_aggregation.port.iter().map(String::as_str);
        let bridged = self.bridge.port.iter().map(|port| port.name.as_str());
        bonded
            .chain(bridged)
            .chain(Some(self.vlan.base_iface.as_str()).filter(|base| !base.is_empty()))
    }
}

/// The IP configuration of an interface.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostAddresses {
    #[serde(deserialize_with = "super::nullable")]
    pub address: Vec<HostAddress>,
}

/// An address of an interface.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostAddress {
    /// Without the prefix length.
    #[serde(deserialize_with = "super::nullable")]
    pub ip: String,
}

/// The ports of a bond.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BondPorts {
    #[serde(deserialize_with = "super::nullable")]
    pub port: Vec<String>,
}

/// The ports of a bridge.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BridgePorts {
    #[serde(deserialize_with = "super::nullable")]
    pub port: Vec<BridgePort>,
}

/// A port of a bridge.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BridgePort {
    pub name: String,
}

/// A VLAN's base interface.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct VlanBase {
    #[serde(deserialize_with = "super::nullable")]
    pub base_iface: String,
}

/// A node's observed host network, if nmstate is installed.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeNetworkState {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: NodeNetworkStatus,
}
view! { NodeNetworkState: "nmstate.io/v1beta1", "nodenetworkstates", Cluster }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeNetworkStatus {
    #[serde(deserialize_with = "super::nullable")]
    pub current_state: HostNetwork,
}

/// A host's interfaces and routes.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HostNetwork {
    #[serde(deserialize_with = "super::nullable")]
    pub interfaces: Vec<HostInterface>,
    #[serde(deserialize_with = "super::nullable")]
    pub routes: HostRoutes,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HostRoutes {
    /// The active routes.
    #[serde(deserialize_with = "super::nullable")]
    pub running: Vec<HostRoute>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct HostRoute {
    /// `0.0.0.0/0` for the default route.
    pub destination: String,
    #[serde(deserialize_with = "super::nullable")]
    pub next_hop_interface: String,
    /// The gateway; empty or all zeros for none.
    #[serde(deserialize_with = "super::nullable")]
    pub next_hop_address: String,
    #[serde(deserialize_with = "super::nullable")]
    pub table_id: u32,
    /// The smaller one wins.
    #[serde(deserialize_with = "super::nullable")]
    pub metric: i64,
}
