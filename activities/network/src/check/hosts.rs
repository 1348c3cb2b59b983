//! Checks for dependencies on host networking. OVN-Kubernetes moves the default interface into its
//! bridge and bypasses host routes.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use windlass_cluster::views::{HostRoute, NodeNetworkState, View as _};

use super::facts::{items, text};
use super::{ByMode, CheckMigration, NODE_IP, NetworkFacts, patch_command};
use crate::NetworkPlugin;
use crate::egress::named;
use crate::machines::{default_interface, is_default};
use crate::policies::taken_interfaces;

pub(super) fn check(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    if asked.to != NetworkPlugin::OvnKubernetes {
        return;
    }
    // Kuryr's pods never used the hosts' routes.
    if asked.from == NetworkPlugin::OpenShiftSdn {
        found.both.warnings.extend(static_routes(facts));
    }
    found.live.block_acceptably(NODE_IP, node_ip_elsewhere(facts));
    let taken = taken_interfaces(&facts.states);
    // Without nmstate, any interface may be the default one.
    let is_taken =
        |interface: &str| interface.is_empty() || taken.is_empty() || taken.contains(interface);
    let uses = if taken.is_empty() { "may use" } else { "use" };
    let mut warn =
        |what: &str, objects: &[Value], interfaces: fn(&Value) -> Vec<String>, remedy: &str| {
            let affected = objects
                .iter()
                .filter(|object| interfaces(object).iter().any(|interface| is_taken(interface)));
            let name = |object: &Value| {
                format!(
                    "{}/{}",
                    text(&object["metadata"]["namespace"]),
                    text(&object["metadata"]["name"])
                )
            };
            let names: Vec<String> = affected.map(name).collect();
            if !names.is_empty() {
                found.both.warnings.push(format!(
                    "{what} {uses} the hosts' default interface, which OVN-Kubernetes moves into \
                     br-ex: {}; {remedy}",
                    named(&names)
                ));
            }
        };
    let remedy = "remove them from that interface first";
    warn("secondary networks of pods", &facts.attachments, attached_interfaces, remedy);
    warn("SR-IOV virtual functions", &facts.sriov_states, sriov_interfaces, remedy);
    warn(
        "PTP profiles over UDP",
        &facts.ptp_configs,
        ptp_udp_interfaces,
        "use network_transport L2, or another interface",
    );
}

fn static_routes(facts: &NetworkFacts) -> Option<String> {
    let gateway = facts.ovn().gateway_config;
    let restricts_forwarding = facts.is_at_least(14);
    if gateway.routing_via_host && (gateway.ip_forwarding == "Global" || !restricts_forwarding) {
        return None;
    }
    let routes = facts.states.iter().flat_map(other_gateways);
    let routes: BTreeSet<String> = routes
        .map(|route| format!("{} via {}", route.destination, route.next_hop_address))
        .collect();
    let mut needed = json!({"routingViaHost": true});
    if restricts_forwarding {
        needed["ipForwarding"] = json!("Global");
    }
    (!routes.is_empty()).then(|| {
        format!(
            "hosts have static routes that pods on OVN-Kubernetes will not follow: {}; if pods \
             need them, first run {}",
            named(&Vec::from_iter(routes)),
            patch_command(&json!({"gatewayConfig": needed}))
        )
    })
}

/// A host's IPv4 routes through a non-default gateway, excluding plugin and link-local routes.
fn other_gateways(state: &NodeNetworkState) -> impl Iterator<Item = &HostRoute> {
    let routes = &state.status.current_state.routes.running;
    let default = routes
        .iter()
        .filter(|route| is_default(route) && route.destination.contains('.'))
        .min_by_key(|route| route.metric);
    routes.iter().filter(move |route| {
        route
            .next_hop_address
            .parse::<std::net::Ipv4Addr>()
            .is_ok_and(|gateway| !gateway.is_unspecified())
            && !is_default(route)
            && default.is_none_or(|default| default.next_hop_address != route.next_hop_address)
            && !route.destination.starts_with("169.254.")
            && !matches!(route.next_hop_interface.as_str(), "tun0" | "ovn-k8s-mp0")
    })
}

fn node_ip_elsewhere(facts: &NetworkFacts) -> Option<String> {
    let elsewhere = facts.states.iter().filter_map(|state| {
        let node = facts.nodes.iter().find(|node| node.name() == state.name())?;
        let addresses = &default_interface(state)?.ipv4.address;
        let has_node_ip = node
            .internal_addresses()
            .any(|ip| addresses.iter().any(|address| address.ip.parse() == Ok(ip)));
        (!addresses.is_empty() && !has_node_ip).then(|| node.name())
    });
    let nodes: Vec<&str> = elsewhere.collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "the node IP of {} is not on the interface with the default route, which a live \
             migration requires; migrate offline",
            named(&nodes)
        )
    })
}

/// The host interfaces of a NetworkAttachmentDefinition; an empty name is the default interface.
fn attached_interfaces(attachment: &Value) -> Vec<String> {
    // Without JSON here, the configuration is a file on the hosts or attaches nothing.
    let config: Value =
        serde_json::from_str(text(&attachment["spec"]["config"])).unwrap_or_default();
    let plugins = items(&config["plugins"]).iter().chain([&config]);
    let interfaces = plugins.filter_map(|plugin| match text(&plugin["type"]) {
        "macvlan" | "ipvlan" if plugin["linkInContainer"] != true => Some(text(&plugin["master"])),
        "bridge" | "cnv-bridge" => plugin["bridge"].as_str(),
        _ => None,
    });
    interfaces.map(str::to_owned).collect()
}

fn sriov_interfaces(state: &Value) -> Vec<String> {
    let divided = items(&state["spec"]["interfaces"])
        .iter()
        .filter(|interface| interface["numVfs"].as_u64() > Some(0));
    divided.filter_map(|interface| interface["name"].as_str()).map(str::to_owned).collect()
}

/// ptp4l uses UDP unless its options, or else its file, choose Ethernet. The file has a section for
/// each interface.
fn ptp_udp_interfaces(config: &Value) -> Vec<String> {
    let mut interfaces = Vec::new();
    for profile in items(&config["spec"]["profile"]) {
        let lines = || text(&profile["ptp4lConf"]).lines().map(str::trim);
        let option = text(&profile["ptp4lOpts"])
            .split_whitespace()
            .rfind(|option| matches!(*option, "-2" | "-4" | "-6"));
        let transports: Vec<&str> = lines()
            .filter_map(|line| line.strip_prefix("network_transport"))
            .map(str::trim)
            .collect();
        let udp_by_file = transports.is_empty()
            || transports.iter().any(|transport| transport.starts_with("UDP"));
        if option.map_or(udp_by_file, |option| option != "-2") {
            let sections = lines().filter_map(|line| line.strip_prefix('[')?.strip_suffix(']'));
            let names = sections
                .chain([text(&profile["interface"])])
                .filter(|name| !matches!(*name, "" | "global"));
            interfaces.extend(names.map(str::to_owned));
        }
    }
    interfaces
}
