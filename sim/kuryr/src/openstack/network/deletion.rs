//! Deletions and their blockers.

use serde_json::{Value, json};
use windlass_sim_common::world::json::text;

use super::objects::SNAT;
use super::{AUTOMATIC, GATEWAY, ROUTER_PORTS, is_on, known, owner_of};
use crate::openstack::protocol::ServiceError;
use crate::openstack::state::{CloudKind, CloudState};

/// Deletes a Neutron object, or returns why it can't.
pub(super) fn delete(
    state: &mut CloudState,
    kind: CloudKind,
    id: &str,
) -> Result<(), ServiceError> {
    known(state, kind, id)?;
    match kind {
        CloudKind::Network => network(state, id)?,
        CloudKind::Subnet => subnet(state, id)?,
        CloudKind::Port => return port(state, id),
        CloudKind::Router => router(state, id)?,
        CloudKind::Trunk => trunk(state, id)?,
        CloudKind::SecurityGroup => security_group(state, id)?,
        CloudKind::SubnetPool => subnet_pool(state, id)?,
        CloudKind::FloatingIp => {}
        CloudKind::LoadBalancer | CloudKind::Server => return Err(ServiceError::no_such_method()),
    }
    state.remove(kind, id);
    Ok(())
}

/// Deleting a network also deletes its subnets and automatic ports, but no other ports.
fn network(state: &mut CloudState, id: &str) -> Result<(), ServiceError> {
    let (automatic, others) = ports(state, |port| port["network_id"] == id);
    if !others.is_empty() {
        let message = format!(
            "Unable to complete operation on network {id}. There are one or more ports still in \
             use on the network, id for these ports is: {}.",
            others.join(",")
        );
        return Err(ServiceError::new(409, "NetworkInUse", message));
    }
    for port in automatic {
        forget_port(state, &port);
    }
    let subnets: Vec<String> = state
        .all(CloudKind::Subnet)
        .filter(|s| s["network_id"] == id)
        .map(|s| text(s, "/id").to_owned())
        .collect();
    for subnet in subnets {
        state.remove(CloudKind::Subnet, &subnet);
    }
    Ok(())
}

fn subnet(state: &mut CloudState, id: &str) -> Result<(), ServiceError> {
    let (automatic, others) = ports(state, |port| is_on(port, id));
    if !others.is_empty() {
        let why = "One or more ports have an IP allocation from this subnet";
        let message = format!("Unable to complete operation on subnet {id}: {why}.");
        return Err(ServiceError::new(409, "SubnetInUse", message));
    }
    for port in automatic {
        if let Some(port) = state.get_mut(CloudKind::Port, &port) {
            remove_entries(&mut port["fixed_ips"], |ip| ip["subnet_id"] == id);
        }
    }
    let network = state
        .get(CloudKind::Subnet, id)
        .map_or_default(|subnet| text(subnet, "/network_id").to_owned());
    if let Some(network) = state.get_mut(CloudKind::Network, &network) {
        remove_entries(&mut network["subnets"], |known| known == id);
    }
    Ok(())
}

/// Removes matching entries from a list.
fn remove_entries(list: &mut Value, goes: impl Fn(&Value) -> bool) {
    if let Some(list) = list.as_array_mut() {
        list.retain(|entry| !goes(entry));
    }
}

fn port(state: &mut CloudState, id: &str) -> Result<(), ServiceError> {
    let port = known(state, CloudKind::Port, id)?;
    let owner = owner_of(port);
    let is_router_port = ROUTER_PORTS.contains(&owner) || owner == GATEWAY || owner == SNAT;
    let has_router = state.get(CloudKind::Router, text(port, "/device_id")).is_some();
    let has_address = port["fixed_ips"].as_array().is_some_and(|ips| !ips.is_empty());
    if is_router_port && has_router && has_address {
        let message = format!(
            "Port {id} cannot be deleted directly via the port API: has device owner {owner}."
        );
        return Err(ServiceError::new(409, "ServicePortInUse", message));
    }
    for trunk in state.all(CloudKind::Trunk) {
        let (kind, role) = if is_sub_port(trunk, id) {
            ("PortInUseAsSubPort", "a subport")
        } else if trunk["port_id"] == id {
            ("PortInUseAsTrunkParent", "a parent port")
        } else {
            continue;
        };
        let message = format!("Port {id} is currently {role} for trunk {}.", text(trunk, "/id"));
        return Err(ServiceError::new(409, kind, message));
    }
    forget_port(state, id);
    Ok(())
}

/// Removes a port unconditionally.
pub(super) fn forget_port(state: &mut CloudState, id: &str) {
    state.remove(CloudKind::Port, id);
}

fn is_sub_port(trunk: &Value, port: &str) -> bool {
    trunk["sub_ports"].as_array().into_iter().flatten().any(|sub| sub["port_id"] == port)
}

fn router(state: &mut CloudState, id: &str) -> Result<(), ServiceError> {
    let attached = state
        .all(CloudKind::Port)
        .filter(|port| port["device_id"] == id && ROUTER_PORTS.contains(&owner_of(port)));
    let attached: Vec<&str> = attached.map(|port| text(port, "/id")).collect();
    if !attached.is_empty() {
        let message = format!("Router {id} has ports still attached: {}", attached.join(", "));
        return Err(ServiceError::new(409, "RouterInUse", message));
    }
    let gateways: Vec<String> = state
        .all(CloudKind::Port)
        .filter(|port| port["device_id"] == id && owner_of(port) == GATEWAY)
        .map(|port| text(port, "/id").to_owned())
        .collect();
    for port in gateways {
        forget_port(state, &port);
    }
    Ok(())
}

/// A trunk can be deleted if its parent port has no device. Its sub-ports become ordinary ports.
fn trunk(state: &mut CloudState, id: &str) -> Result<(), ServiceError> {
    let trunk = known(state, CloudKind::Trunk, id)?;
    let parent = state.get(CloudKind::Port, text(trunk, "/port_id"));
    if parent.is_some_and(|port| !text(port, "/device_id").is_empty()) {
        return Err(ServiceError::new(
            409,
            "TrunkInUse",
            format!("Trunk {id} is currently in use."),
        ));
    }
    let subs: Vec<String> = trunk["sub_ports"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|sub| text(sub, "/port_id").to_owned())
        .collect();
    for port in subs {
        release(state, &port);
    }
    Ok(())
}

/// Makes a sub-port an ordinary port.
pub(super) fn release(state: &mut CloudState, port: &str) {
    if let Some(port) = state.get_mut(CloudKind::Port, port) {
        port["device_owner"] = json!("");
        port["status"] = json!("DOWN");
    }
}

fn security_group(state: &CloudState, id: &str) -> Result<(), ServiceError> {
    let group = known(state, CloudKind::SecurityGroup, id)?;
    if group["name"] == "default" {
        let message = "Insufficient rights for removing default security group.";
        return Err(ServiceError::new(409, "SecurityGroupCannotRemoveDefault", message));
    }
    let uses = |port: &Value| {
        port["security_groups"]
            .as_array()
            .is_some_and(|groups| groups.iter().any(|group| group == id))
    };
    if state.all(CloudKind::Port).any(uses) {
        return Err(ServiceError::new(
            409,
            "SecurityGroupInUse",
            format!("Security Group {id} in use."),
        ));
    }
    Ok(())
}

fn subnet_pool(state: &CloudState, id: &str) -> Result<(), ServiceError> {
    if state.all(CloudKind::Subnet).any(|subnet| subnet["subnetpool_id"] == id) {
        let message = "Unable to delete subnet pool: Subnet pool has existing allocations.";
        return Err(ServiceError::new(400, "SubnetPoolDeleteError", message));
    }
    Ok(())
}

/// The ids of ports matching `on`: automatic ones, and the rest.
fn ports(state: &CloudState, on: impl Fn(&Value) -> bool) -> (Vec<String>, Vec<String>) {
    let all = state.all(CloudKind::Port).filter(|port| on(port));
    let (automatic, others): (Vec<&Value>, Vec<&Value>) =
        all.partition(|port| AUTOMATIC.contains(&owner_of(port)));
    let ids =
        |ports: Vec<&Value>| ports.into_iter().map(|port| text(port, "/id").to_owned()).collect();
    (ids(automatic), ids(others))
}
