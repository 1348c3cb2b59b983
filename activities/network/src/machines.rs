//! Host addresses and MTUs, as far as the cluster reports them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;
use serde::Deserialize;
use windlass_cluster::views::{
    ConfigMap, HostInterface, HostRoute, Node, NodeNetworkState, View as _,
};
use windlass_common::text::list;

/// The ConfigMap with the install config.
pub(crate) const INSTALL_CONFIG: (&str, &str) = ("kube-system", "cluster-config-v1");
const KEY: &str = "install-config";

/// Maximum hosts listed per line.
const MAX_LISTED: usize = 5;

#[derive(Deserialize, Default)]
#[serde(default)]
struct InstallConfig {
    networking: Networking,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct Networking {
    machine_network: Vec<MachineRange>,
    /// As installers before 4.4 wrote it.
    #[serde(rename = "machineCIDR")]
    machine_cidr: Option<String>,
}

#[derive(Deserialize)]
struct MachineRange {
    cidr: String,
}

/// The install config's machine network, plus addresses outside it from nodes added later.
pub(crate) fn ranges(installed: Option<&ConfigMap>, nodes: &[Node]) -> Vec<IpNet> {
    let text = installed.and_then(|map| map.data.get(KEY));
    // An unreadable config is not fatal: the node addresses are still available.
    let config: InstallConfig =
        text.and_then(|text| serde_saphyr::from_str(text).ok()).unwrap_or_default();
    let networking = config.networking;
    let named = networking
        .machine_network
        .into_iter()
        .map(|range| range.cidr)
        .chain(networking.machine_cidr);
    let mut ranges: Vec<IpNet> = named.filter_map(|cidr| cidr.parse().ok()).collect();
    ranges.sort();
    ranges.dedup();
    let outside = |address: &IpAddr| !ranges.iter().any(|range| range.contains(address));
    let others: Vec<IpNet> =
        nodes.iter().flat_map(Node::internal_addresses).filter(outside).map(IpNet::from).collect();
    ranges.into_iter().chain(others).collect()
}

/// Hosts grouped by the MTU of their default interface; empty without interface data.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct HostMtus {
    sizes: BTreeMap<u32, Vec<String>>,
    /// The new plugin's per-packet overhead.
    overhead: u32,
}

impl HostMtus {
    pub(crate) fn of(states: &[NodeNetworkState], overhead: u32) -> Self {
        let mut sizes: BTreeMap<u32, Vec<String>> = BTreeMap::new();
        for state in states {
            if let Some(size) = default_interface(state).and_then(|interface| interface.mtu) {
                sizes.entry(size).or_default().push(state.name().to_owned());
            }
        }
        Self { sizes, overhead }
    }

    pub(crate) fn smallest(&self) -> Option<u32> {
        self.sizes.keys().next().copied()
    }

    /// Reports hosts whose MTU is too small for this size plus tunnel overhead.
    pub(crate) fn troubles(&self, wished: u32) -> Vec<String> {
        let too_small = self.sizes.iter().filter(|(size, _)| wished + self.overhead > **size);
        let trouble = |(size, hosts): (&u32, &Vec<String>)| {
            let most = size.saturating_sub(self.overhead);
            format!(
                "an MTU of {wished} is too large for {}: its interface with the default route has \
                 {size}, which leaves {most}; plan again with --mtu {most}",
                some(hosts)
            )
        };
        too_small.map(trouble).collect()
    }

    /// Warns that without an explicit MTU, the operator uses that of whichever host it probes.
    pub(crate) fn unequal(&self) -> Option<String> {
        let (least, hosts) = self.sizes.first_key_value()?;
        let (most, _) = self.sizes.last_key_value()?;
        let named = least.saturating_sub(self.overhead);
        (least != most).then(|| {
            format!(
                "the hosts have different MTUs: {} has {least}, others up to {most}; the operator \
                 uses the MTU of just one of them, so set the smallest: --mtu {named}",
                some(hosts)
            )
        })
    }
}

/// Whether it is a default route of the main table, which nmstate calls 254 or 0.
pub(crate) fn is_default(route: &HostRoute) -> bool {
    matches!(route.destination.as_str(), "0.0.0.0/0" | "::/0") && matches!(route.table_id, 0 | 254)
}

/// The interface of a host's default route.
pub(crate) fn default_interface(state: &NodeNetworkState) -> Option<&HostInterface> {
    let current = &state.status.current_state;
    let route = current
        .routes
        .running
        .iter()
        .filter(|route| is_default(route))
        .min_by_key(|route| route.metric)?;
    // An Open vSwitch bridge has the same name as its interface.
    current.interfaces.iter().find(|interface| {
        interface.name == route.next_hop_interface && interface.kind != "ovs-bridge"
    })
}

fn some(hosts: &[String]) -> String {
    list::and_more(hosts, MAX_LISTED)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn node(address: &str) -> Node {
        serde_json::from_value(
            json!({"status": {"addresses": [{"type": "InternalIP", "address": address}]}}),
        )
        .unwrap()
    }

    /// Catches: addresses inside the range are listed separately; the legacy field is not read.
    #[test]
    fn machine_network_is_install_config_plus_later_nodes() {
        let nodes = [node("10.0.24.4"), node("192.168.7.9")];
        let check = |text: &str, expect: &[&str]| {
            let map = ConfigMap {
                data: [(KEY.to_owned(), text.to_owned())].into(),
                ..ConfigMap::default()
            };
            let found: Vec<String> =
                ranges(Some(&map), &nodes).iter().map(ToString::to_string).collect();
            assert_eq!(found, expect, "{text}");
        };
        let addresses = ["10.0.24.4/32", "192.168.7.9/32"];
        check(
            "networking:\n  machineNetwork:\n  - cidr: 10.0.0.0/16\n",
            &["10.0.0.0/16", "192.168.7.9/32"],
        );
        check("networking:\n  machineCIDR: 10.0.0.0/16\n", &["10.0.0.0/16", "192.168.7.9/32"]);
        check("metadata:\n  name: harbour\n", &addresses);
        check("networking: [no, map]\n", &addresses);
        check(": {", &addresses);
        assert_eq!(ranges(None, &nodes).len(), 2);
    }

    fn state(name: &str, interfaces: &Value, routes: &Value) -> NodeNetworkState {
        let current = json!({"interfaces": interfaces, "routes": {"running": routes}});
        serde_json::from_value(
            json!({"metadata": {"name": name}, "status": {"currentState": current}}),
        )
        .unwrap()
    }

    fn host(name: &str, mtu: u32) -> NodeNetworkState {
        let interfaces = json!([
            {"name": "lo", "mtu": 65536},
            {"name": "eth0", "mtu": mtu},
            {"name": "eth1", "mtu": 9000},
        ]);
        let way = |to: &str, metric| {
            json!({
                "destination": "0.0.0.0/0",
                "next-hop-interface": to,
                "metric": metric,
            })
        };
        let local = json!({"destination": "10.0.0.0/16", "next-hop-interface": "lo", "metric": 1});
        state(name, &interfaces, &json!([local, way("eth1", 200), way("eth0", 100)]))
    }

    /// Catches: any interface is treated as the default one; tunnel overhead is omitted.
    #[test]
    fn smallest_host_mtu_decides_and_is_reported() {
        let packets = HostMtus::of(&[host("a", 1500), host("b", 9001), host("c", 9001)], 100);
        assert_eq!(packets.troubles(1400), Vec::<String>::new());
        let [small] = packets.troubles(1401).try_into().unwrap();
        assert!(
            small.starts_with("an MTU of 1401 is too large for a: ")
                && small.ends_with("plan again with --mtu 1400"),
            "{small}"
        );
        assert_eq!(packets.troubles(8950).len(), 2);
        assert!(
            packets
                .unequal()
                .unwrap()
                .starts_with("the hosts have different MTUs: a has 1500, others up to 9001")
        );
        assert_eq!(HostMtus::of(&[host("a", 1500), host("b", 1500)], 100).unequal(), None);
        let mute = [
            state("a", &json!([{"name": "eth0"}]), &json!([])),
            state("b", &Value::Null, &Value::Null),
        ];
        assert_eq!(HostMtus::of(&mute, 100).smallest(), None);
    }
}
