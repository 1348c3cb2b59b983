//! What the scheduler knows about the pods of ovn-central.

use std::net::Ipv4Addr;

use serde_json::Value;

use crate::world::json::label;
use crate::world::nodes::address_of;

/// The Deployment's name, `app` label and container.
pub const CENTRAL: &str = "ovn-central";

/// Whether this is an ovn-central pod.
pub fn is_central(pod: &Value) -> bool {
    label(pod, "app") == Some(CENTRAL)
}

/// Whether an ovn-central pod's start script would not find the node's address in `NODE_IPS`.
pub(crate) fn crashes_on(pod: &Value, node: &Value) -> bool {
    !address_of(node).parse().is_ok_and(|address| node_ips(pod).contains(&address))
}

/// `NODE_IPS` of a pod's container.
pub fn node_ips(pod: &Value) -> Vec<Ipv4Addr> {
    let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    let env = containers
        .filter(|c| c["name"] == CENTRAL)
        .flat_map(|c| c["env"].as_array().into_iter().flatten());
    let value = env
        .filter(|e| e["name"] == "NODE_IPS")
        .find_map(|e| e["value"].as_str())
        .unwrap_or_default();
    value.split(',').filter_map(|ip| ip.trim().parse().ok()).collect()
}
