//! Neutron v2.0: networks and related resources.

mod creation;
mod deletion;
mod floating;
mod interfaces;
mod list;
pub(crate) mod objects;
mod trunks;

use http::Method;
use serde_json::{Value, json};

use super::protocol::{ServiceError, ServiceRequest, ServiceResponse};
use super::state::{CloudKind, CloudState};
use list::only;

pub(super) fn answer(
    state: &mut CloudState,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let (first, path) = request.path.split_first().ok_or_else(ServiceError::no_such_path)?;
    if *first != "v2.0" {
        return Err(ServiceError::no_such_path());
    }
    let (named, path) = path.split_first().ok_or_else(ServiceError::no_such_path)?;
    let kind = CloudKind::NETWORK
        .into_iter()
        .find(|kind| kind.in_path() == *named)
        .ok_or_else(ServiceError::no_such_path)?;
    match path {
        [] if *request.method == Method::GET => list::list(state, kind, request),
        [] if *request.method == Method::POST => creation::create(state, kind, request),
        [id] => one(state, kind, id, request),
        [id, action] => {
            known(state, kind, id)?;
            act(state, kind, id, action, request)
        }
        _ => Err(ServiceError::no_such_path()),
    }
}

fn one(
    state: &mut CloudState,
    kind: CloudKind,
    id: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let object = known(state, kind, id)?;
    match *request.method {
        Method::GET => Ok(ServiceResponse::new(200, json!({ kind.one(): only(object, request) }))),
        Method::PUT => creation::update(state, kind, id, request),
        Method::DELETE => deletion::delete(state, kind, id).map(|()| ServiceResponse::empty(204)),
        _ => Err(ServiceError::no_such_method()),
    }
}

fn act(
    state: &mut CloudState,
    kind: CloudKind,
    id: &str,
    action: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    match (kind, action, request.method) {
        (_, "tags", &Method::GET) => {
            let tags = state.get(kind, id).map_or(Value::Null, |object| object["tags"].clone());
            Ok(ServiceResponse::new(200, json!({ "tags": tags })))
        }
        (_, "tags", &Method::PUT) => {
            let tags = request.body["tags"].clone();
            if let Some(object) = state.get_mut(kind, id) {
                object["tags"] = tags.clone();
            }
            state.touch(kind, id, request.now);
            Ok(ServiceResponse::new(200, json!({ "tags": tags })))
        }
        (CloudKind::Router, "add_router_interface", &Method::PUT) => {
            interfaces::add(state, id, request)
        }
        (CloudKind::Router, "remove_router_interface", &Method::PUT) => {
            interfaces::remove(state, id, request)
        }
        (CloudKind::Trunk, "get_subports", &Method::GET) => trunks::sub_ports(state, id),
        (CloudKind::Trunk, "add_subports", &Method::PUT) => trunks::add(state, id, request),
        (CloudKind::Trunk, "remove_subports", &Method::PUT) => trunks::remove(state, id, request),
        _ => Err(ServiceError::no_such_path()),
    }
}

/// The object with this id, or a not-found error.
fn known<'s>(state: &'s CloudState, kind: CloudKind, id: &str) -> Result<&'s Value, ServiceError> {
    state.get(kind, id).ok_or_else(|| not_found(kind, id))
}

fn not_found(kind: CloudKind, id: &str) -> ServiceError {
    let (name, message) = match kind {
        CloudKind::Network => ("NetworkNotFound", format!("Network {id} could not be found.")),
        CloudKind::Subnet => ("SubnetNotFound", format!("Subnet {id} could not be found.")),
        CloudKind::Port => ("PortNotFound", format!("Port {id} could not be found.")),
        CloudKind::Router => ("RouterNotFound", format!("Router {id} could not be found")),
        CloudKind::Trunk => ("TrunkNotFound", format!("Trunk {id} could not be found.")),
        CloudKind::SecurityGroup => {
            ("SecurityGroupNotFound", format!("Security group {id} does not exist"))
        }
        CloudKind::SubnetPool => {
            ("SubnetPoolNotFound", format!("Subnet pool {id} could not be found."))
        }
        CloudKind::FloatingIp => {
            ("FloatingIPNotFound", format!("Floating IP {id} could not be found"))
        }
        CloudKind::LoadBalancer | CloudKind::Server => {
            ("HTTPNotFound", "The resource could not be found.".to_owned())
        }
    };
    ServiceError::new(404, name, message)
}

/// Device owners of router interface ports, for all router types.
const ROUTER_PORTS: [&str; 3] = [
    "network:router_interface",
    "network:router_interface_distributed",
    "network:ha_router_replicated_interface",
];
/// Device owner of a router's external port.
const GATEWAY: &str = "network:router_gateway";
/// Ports created and deleted with their network.
const AUTOMATIC: [&str; 2] = ["network:dhcp", "network:distributed"];

fn owner_of(port: &Value) -> &str {
    windlass_sim_common::world::json::text(port, "/device_owner")
}

fn is_on(port: &Value, subnet: &str) -> bool {
    port["fixed_ips"].as_array().into_iter().flatten().any(|ip| ip["subnet_id"] == subnet)
}
