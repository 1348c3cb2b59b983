//! Creating and renaming objects, to the extent needed here.

use serde_json::{Value, json};
use windlass_sim_common::world::json::text;

use super::objects::{self, Common, Device};
use super::{known, trunks};
use crate::openstack::protocol::{ServiceError, ServiceRequest, ServiceResponse};
use crate::openstack::state::{CloudKind, CloudState};

/// Attributes that an update may set.
const MUTABLE: [&str; 6] =
    ["name", "description", "admin_state_up", "device_id", "device_owner", "security_groups"];

pub(super) fn update(
    state: &mut CloudState,
    kind: CloudKind,
    id: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let changes = request.body[kind.one()].as_object().cloned().unwrap_or_default();
    if let Some(object) = state.get_mut(kind, id) {
        for (key, value) in changes.into_iter().filter(|(key, _)| MUTABLE.contains(&key.as_str())) {
            object[key] = value;
        }
    }
    state.touch(kind, id, request.now);
    Ok(ServiceResponse::new(200, json!({ kind.one(): known(state, kind, id)? })))
}

pub(super) fn create(
    state: &mut CloudState,
    kind: CloudKind,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let asked = &request.body[kind.one()];
    if !asked.is_object() {
        let message = format!("Unable to find '{}' in request body", kind.one());
        return Err(ServiceError::new(400, "HTTPBadRequest", message));
    }
    let id = state.id();
    let project = state.project().to_owned();
    let common = Common {
        id: &id,
        name: text(asked, "/name"),
        project: &project,
        description: text(asked, "/description"),
        tags: &[],
        at: request.now,
    };
    let object = match kind {
        CloudKind::Network => objects::network(&common),
        CloudKind::Subnet => subnet(state, &common, asked)?,
        CloudKind::Port => port(state, &common, asked)?,
        CloudKind::Router => objects::router(&common),
        CloudKind::Trunk => trunk(state, &common, asked)?,
        CloudKind::SecurityGroup => objects::security_group(&common),
        CloudKind::SubnetPool => {
            let prefixes: Vec<&str> = asked["prefixes"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str)
                .collect();
            objects::subnet_pool(&common, &prefixes, 23)
        }
        CloudKind::FloatingIp | CloudKind::LoadBalancer | CloudKind::Server => {
            return Err(ServiceError::no_such_method());
        }
    };
    state.put(kind, None, object);
    Ok(ServiceResponse::new(201, json!({ kind.one(): known(state, kind, &id)? })))
}

fn subnet(
    state: &mut CloudState,
    common: &Common<'_>,
    asked: &Value,
) -> Result<Value, ServiceError> {
    let network = text(asked, "/network_id");
    known(state, CloudKind::Network, network)?;
    let pool = asked["subnetpool_id"].as_str();
    let cidr = match pool {
        None => text(asked, "/cidr"),
        Some(pool) => text(known(state, CloudKind::SubnetPool, pool)?, "/prefixes/0"),
    };
    let gateway = address(cidr, 1);
    let subnet = objects::subnet(common, network, cidr, &gateway, pool);
    if let Some(subnets) = state
        .get_mut(CloudKind::Network, network)
        .and_then(|network| network["subnets"].as_array_mut())
    {
        subnets.push(json!(common.id));
    }
    Ok(subnet)
}

fn port(state: &CloudState, common: &Common<'_>, asked: &Value) -> Result<Value, ServiceError> {
    let network = text(asked, "/network_id");
    let on = known(state, CloudKind::Network, network)?;
    let subnet = text(on, "/subnets/0");
    let cidr = state.get(CloudKind::Subnet, subnet).map_or("", |subnet| text(subnet, "/cidr"));
    let used = state.all(CloudKind::Port).filter(|port| super::is_on(port, subnet)).count();
    let address = address(cidr, u32::try_from(used).unwrap_or(u32::MAX - 2) + 2);
    let device = Device { id: text(asked, "/device_id"), owner: text(asked, "/device_owner") };
    let groups: Vec<&str> = asked["security_groups"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect();
    let mut port = objects::port(common, network, subnet, &address, &device, &groups);
    if subnet.is_empty() {
        port["fixed_ips"] = json!([]);
    }
    Ok(port)
}

fn trunk(
    state: &mut CloudState,
    common: &Common<'_>,
    asked: &Value,
) -> Result<Value, ServiceError> {
    let parent = text(asked, "/port_id");
    known(state, CloudKind::Port, parent)?;
    let mut trunk = objects::trunk(common, parent);
    let subs = asked["sub_ports"].as_array().cloned().unwrap_or_default();
    for sub in &subs {
        if let Some(port) = state.get_mut(CloudKind::Port, text(sub, "/port_id")) {
            port["device_owner"] = json!(trunks::SUB_PORT);
        }
    }
    trunk["sub_ports"] = json!(subs);
    Ok(trunk)
}

/// The nth address of a range.
fn address(cidr: &str, nth: u32) -> String {
    let base = cidr.split('/').next().and_then(|base| base.parse::<std::net::Ipv4Addr>().ok());
    base.map_or_else(String::new, |base| {
        std::net::Ipv4Addr::from(u32::from(base).wrapping_add(nth)).to_string()
    })
}
