//! Trunks' sub-ports.

use serde_json::{Value, json};
use windlass_sim_common::world::json::text;

use super::deletion::release;
use super::known;
use crate::openstack::protocol::{ServiceError, ServiceRequest, ServiceResponse};
use crate::openstack::state::{CloudKind, CloudState};

/// Device owner of a sub-port.
pub(super) const SUB_PORT: &str = "trunk:subport";

pub(super) fn sub_ports(state: &CloudState, id: &str) -> Result<ServiceResponse, ServiceError> {
    let trunk = known(state, CloudKind::Trunk, id)?;
    Ok(ServiceResponse::new(200, json!({ "sub_ports": trunk["sub_ports"] })))
}

pub(super) fn add(
    state: &mut CloudState,
    id: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let asked = request.body["sub_ports"].as_array().cloned().unwrap_or_default();
    for sub in &asked {
        let port = text(sub, "/port_id");
        known(state, CloudKind::Port, port)?;
        if state.all(CloudKind::Trunk).any(|trunk| holds(trunk, port)) {
            return Err(ServiceError::new(
                409,
                "TrunkPortInUse",
                format!("Port {port} is in use by another trunk."),
            ));
        }
    }
    for sub in &asked {
        if let Some(port) = state.get_mut(CloudKind::Port, text(sub, "/port_id")) {
            port["device_owner"] = json!(SUB_PORT);
        }
    }
    if let Some(all) =
        state.get_mut(CloudKind::Trunk, id).and_then(|trunk| trunk["sub_ports"].as_array_mut())
    {
        all.extend(asked);
    }
    state.touch(CloudKind::Trunk, id, request.now);
    Ok(ServiceResponse::new(200, known(state, CloudKind::Trunk, id)?.clone()))
}

/// Removes the given sub-ports, all or nothing.
pub(super) fn remove(
    state: &mut CloudState,
    id: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let asked: Vec<&str> = request.body["sub_ports"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|sub| text(sub, "/port_id"))
        .collect();
    let trunk = known(state, CloudKind::Trunk, id)?;
    for port in &asked {
        if !holds(trunk, port) {
            let message = format!("SubPort {port} on trunk {id} could not be found.");
            return Err(ServiceError::new(404, "SubPortNotFound", message));
        }
    }
    for port in &asked {
        release(state, port);
    }
    if let Some(all) =
        state.get_mut(CloudKind::Trunk, id).and_then(|trunk| trunk["sub_ports"].as_array_mut())
    {
        all.retain(|sub| !asked.contains(&text(sub, "/port_id")));
    }
    state.touch(CloudKind::Trunk, id, request.now);
    Ok(ServiceResponse::new(200, known(state, CloudKind::Trunk, id)?.clone()))
}

fn holds(trunk: &Value, port: &str) -> bool {
    trunk["sub_ports"].as_array().into_iter().flatten().any(|sub| sub["port_id"] == port)
}
