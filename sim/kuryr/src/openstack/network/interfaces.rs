//! Routers' interfaces on subnets.

use serde_json::{Value, json};
use windlass_sim_common::world::json::text;

use super::deletion::forget_port;
use super::objects::{Common, Device, SNAT, port};
use super::{ROUTER_PORTS, is_on, known, owner_of};
use crate::openstack::protocol::{ServiceError, ServiceRequest, ServiceResponse};
use crate::openstack::state::{CloudKind, CloudState};

const NEITHER: &str = "Either subnet_id or port_id must be specified";

pub(super) fn add(
    state: &mut CloudState,
    router: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let subnet_id = text(request.body, "/subnet_id").to_owned();
    if subnet_id.is_empty() {
        let port = named_port(state, request)?;
        let subnet =
            text(known(state, CloudKind::Port, &port)?, "/fixed_ips/0/subnet_id").to_owned();
        if let Some(port) = state.get_mut(CloudKind::Port, &port) {
            port["device_id"] = json!(router);
            port["device_owner"] = json!(ROUTER_PORTS[0]);
        }
        return Ok(shown(state, router, &port, &subnet));
    }
    let subnet = known(state, CloudKind::Subnet, &subnet_id)?;
    let network = text(subnet, "/network_id").to_owned();
    let gateway = text(subnet, "/gateway_ip").to_owned();
    if state.all(CloudKind::Port).any(|port| port["device_id"] == router && is_on(port, &subnet_id))
    {
        let message =
            format!("Bad router request: Router already has a port on subnet {subnet_id}.");
        return Err(ServiceError::new(400, "BadRequest", message));
    }
    let id = state.id();
    let project = state.project().to_owned();
    let common = Common {
        id: &id,
        name: "",
        project: &project,
        description: "",
        tags: &[],
        at: request.now,
    };
    let device = Device { id: router, owner: ROUTER_PORTS[0] };
    state.put(CloudKind::Port, None, port(&common, &network, &subnet_id, &gateway, &device, &[]));
    Ok(shown(state, router, &id, &subnet_id))
}

pub(super) fn remove(
    state: &mut CloudState,
    router: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let subnet = text(request.body, "/subnet_id").to_owned();
    let port = if request.body["port_id"].is_string() {
        let port = named_port(state, request)?;
        let is_own =
            state.get(CloudKind::Port, &port).is_some_and(|found| is_interface(found, router));
        if !is_own {
            let message = format!("Router {router} does not have an interface with id {port}");
            return Err(ServiceError::new(404, "RouterInterfaceNotFound", message));
        }
        port
    } else if subnet.is_empty() {
        return Err(ServiceError::new(
            400,
            "BadRequest",
            format!("Bad router request: {NEITHER}."),
        ));
    } else {
        known(state, CloudKind::Subnet, &subnet)?;
        let found = state
            .all(CloudKind::Port)
            .find(|port| is_interface(port, router) && is_on(port, &subnet));
        let message = || format!("Router {router} has no interface on subnet {subnet}");
        text(
            found.ok_or_else(|| {
                ServiceError::new(404, "RouterInterfaceNotFoundForSubnet", message())
            })?,
            "/id",
        )
        .to_owned()
    };
    let on = text(known(state, CloudKind::Port, &port)?, "/fixed_ips/0/subnet_id").to_owned();
    if state.routes_floating_ip(router, &on) {
        let why = "as it is required by one or more floating IPs";
        let message = format!(
            "Router interface for subnet {on} on router {router} cannot be deleted, {why}."
        );
        return Err(ServiceError::new(409, "RouterInterfaceInUseByFloatingIP", message));
    }
    let snat = state
        .all(CloudKind::Port)
        .find(|port| port["device_id"] == router && owner_of(port) == SNAT && is_on(port, &on));
    if let Some(snat) = snat.map(|port| text(port, "/id").to_owned()) {
        forget_port(state, &snat);
    }
    let answer = shown(state, router, &port, &on);
    forget_port(state, &port);
    Ok(answer)
}

fn named_port(state: &CloudState, request: &ServiceRequest<'_>) -> Result<String, ServiceError> {
    let port = text(request.body, "/port_id");
    if port.is_empty() {
        return Err(ServiceError::new(
            400,
            "BadRequest",
            format!("Bad router request: {NEITHER}."),
        ));
    }
    known(state, CloudKind::Port, port).map(|_| port.to_owned())
}

fn is_interface(port: &Value, router: &str) -> bool {
    port["device_id"] == router && ROUTER_PORTS.contains(&owner_of(port))
}

fn shown(state: &CloudState, router: &str, port: &str, subnet: &str) -> ServiceResponse {
    let network =
        state.get(CloudKind::Port, port).map_or(Value::Null, |port| port["network_id"].clone());
    ServiceResponse::new(
        200,
        json!({ "id": router, "tenant_id": state.project(), "port_id": port, "network_id": network,
            "subnet_id": subnet, "subnet_ids": [subnet] }),
    )
}
