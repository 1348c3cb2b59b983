//! Octavia v2: load balancers, with asynchronous operations.

use chrono::{DateTime, TimeDelta, Utc};
use http::Method;
use serde_json::{Value, json};
use windlass_sim_common::world::json::text;

use super::protocol::{ServiceError, ServiceRequest, ServiceResponse};
use super::state::{CloudKind, CloudState, Transition, TransitionTarget};

/// How long deleting a load balancer takes.
const DELETION: TimeDelta = TimeDelta::seconds(12);

impl Transition {
    /// Becomes active again at this time.
    pub(super) fn active(at: DateTime<Utc>) -> Self {
        Self { at, to: TransitionTarget::Active }
    }
}

impl CloudState {
    /// Applies due transitions.
    pub(super) fn settle(&mut self, now: DateTime<Utc>) {
        let due: Vec<(String, TransitionTarget)> = self
            .transitions
            .iter()
            .filter(|(_, next)| next.at <= now)
            .map(|(id, next)| (id.clone(), next.to))
            .collect();
        for (id, next) in due {
            self.transitions.remove(&id);
            match next {
                TransitionTarget::Active => set_status(self, &id, "ACTIVE"),
                TransitionTarget::Error => set_status(self, &id, "ERROR"),
                TransitionTarget::Gone => self.drop_load_balancer(&id),
            }
        }
    }

    /// Removes a load balancer and its VIP port.
    pub(super) fn drop_load_balancer(&mut self, id: &str) {
        let gone = self.remove(CloudKind::LoadBalancer, id);
        let port = gone.map_or_default(|balancer| text(&balancer, "/vip_port_id").to_owned());
        self.remove(CloudKind::Port, &port);
    }
}

fn set_status(state: &mut CloudState, id: &str, status: &str) {
    if let Some(balancer) = state.get_mut(CloudKind::LoadBalancer, id) {
        balancer["provisioning_status"] = json!(status);
    }
}

pub(super) fn answer(
    state: &mut CloudState,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let ["v2" | "v2.0", "lbaas", kind, path @ ..] = request.path else {
        return Err(ServiceError::no_such_path());
    };
    match (*kind, path, request.method) {
        ("listeners", [], &Method::POST) => return add_listener(state, request),
        ("loadbalancers", ..) => {}
        _ => return Err(ServiceError::no_such_path()),
    }
    match (path, request.method) {
        ([], &Method::GET) => list(state, request),
        ([], &Method::POST) => create(state, request),
        ([id], &Method::GET) => read(state, id),
        ([id], &Method::DELETE) => delete(state, id, request),
        ([] | [_], _) => Err(ServiceError::no_such_method()),
        _ => Err(ServiceError::no_such_path()),
    }
}

fn known<'s>(state: &'s CloudState, id: &str) -> Result<&'s Value, ServiceError> {
    let missing = || ServiceError::new(404, "Client", format!("Load Balancer {id} not found."));
    state.get(CloudKind::LoadBalancer, id).ok_or_else(missing)
}

/// Octavia reads tags last, in a separate transaction. A load balancer deleted in between shows no
/// tags.
fn read(state: &mut CloudState, id: &str) -> Result<ServiceResponse, ServiceError> {
    let mut shown = known(state, id)?.clone();
    if shown["provisioning_status"] == "PENDING_DELETE" && state.fleeting.remove(id) {
        shown["tags"] = json!([]);
        state.transitions.remove(id);
        state.drop_load_balancer(id);
    }
    Ok(ServiceResponse::new(200, json!({ "loadbalancer": shown })))
}

/// Attributes that support equality filters.
const ATTRIBUTES: [&str; 8] = [
    "id",
    "name",
    "project_id",
    "vip_network_id",
    "vip_subnet_id",
    "vip_port_id",
    "provisioning_status",
    "operating_status",
];
/// Other supported query parameters.
const WORDS: [&str; 8] =
    ["tags", "tags-any", "not-tags", "not-tags-any", "limit", "marker", "sort", "fields"];

fn list(state: &CloudState, request: &ServiceRequest<'_>) -> Result<ServiceResponse, ServiceError> {
    if request
        .query
        .iter()
        .any(|(key, _)| !ATTRIBUTES.contains(&key.as_str()) && !WORDS.contains(&key.as_str()))
    {
        return Err(ServiceError::new(
            400,
            "Client",
            "One or more arguments are either duplicate or invalid",
        ));
    }
    let tags = |key: &'static str| {
        request.values(key).flat_map(|tags| tags.split(',')).collect::<Vec<_>>()
    };
    let all = tags("tags");
    let any = tags("tags-any");
    let not = tags("not-tags-any");
    let fits = |balancer: &&Value| {
        let has = |tag: &&str| {
            balancer["tags"].as_array().is_some_and(|known| known.iter().any(|known| known == *tag))
        };
        all.iter().all(has)
            && (any.is_empty() || any.iter().any(has))
            && !not.iter().any(has)
            && ATTRIBUTES
                .iter()
                .all(|key| request.value(key).is_none_or(|value| balancer[*key] == value))
    };
    let mut found: Vec<&Value> = state.all(CloudKind::LoadBalancer).filter(fits).collect();
    if let Some(marker) = request.value("marker") {
        found.retain(|balancer| text(balancer, "/id") > marker);
    }
    let limit = request
        .value("limit")
        .and_then(|limit| limit.parse::<usize>().ok())
        .filter(|limit| *limit > 0);
    found.truncate(limit.unwrap_or(usize::MAX));
    let next =
        limit.filter(|limit| found.len() >= *limit).zip(found.last()).map(|(limit, last)| {
            let href = format!(
                "{}{}?limit={limit}&marker={}",
                request.base,
                request.whole_path,
                text(last, "/id")
            );
            json!({ "rel": "next", "href": href })
        });
    let links: Vec<Value> = next.into_iter().collect();
    Ok(ServiceResponse::new(200, json!({ "loadbalancers": found, "loadbalancers_links": links })))
}

/// How long creating or updating a load balancer takes.
const CHANGE: TimeDelta = TimeDelta::seconds(8);

fn create(
    state: &mut CloudState,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let asked = &request.body["loadbalancer"];
    let subnet = text(asked, "/vip_subnet_id");
    if subnet.is_empty() {
        let message = "Validation failure: VIP must contain one of: vip_port_id, vip_network_id, \
             vip_subnet_id.";
        return Err(ServiceError::new(400, "Client", message));
    }
    let id = state.id();
    let port = state.id();
    let project = state.project().to_owned();
    let network = state
        .get(CloudKind::Subnet, subnet)
        .map_or("", |subnet| text(subnet, "/network_id"))
        .to_owned();
    let tags: Vec<&str> =
        asked["tags"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let vip = [network.as_str(), subnet, port.as_str(), ""];
    let mut made = balancer(&id, text(asked, "/name"), &project, vip, &tags, request.now);
    for (key, value) in [
        ("listeners", json!([])),
        ("pools", json!([])),
        ("provisioning_status", json!("PENDING_CREATE")),
    ] {
        made[key] = value;
    }
    state.put(CloudKind::LoadBalancer, None, made.clone());
    state.transitions.insert(id, Transition::active(request.now + CHANGE));
    Ok(ServiceResponse::new(201, json!({ "loadbalancer": made })))
}

fn add_listener(
    state: &mut CloudState,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let balancer = text(&request.body["listener"], "/loadbalancer_id").to_owned();
    let status = text(known(state, &balancer)?, "/provisioning_status");
    if status != "ACTIVE" {
        let message = format!("Load Balancer {balancer} is immutable and cannot be updated.");
        return Err(ServiceError::new(409, "Client", message));
    }
    let id = state.id();
    if let Some(listeners) = state
        .get_mut(CloudKind::LoadBalancer, &balancer)
        .and_then(|one| one["listeners"].as_array_mut())
    {
        listeners.push(json!({ "id": id }));
    }
    set_status(state, &balancer, "PENDING_UPDATE");
    state.transitions.insert(balancer.clone(), Transition::active(request.now + CHANGE));
    let mut listener = request.body["listener"].clone();
    listener["id"] = json!(id);
    listener["loadbalancers"] = json!([{ "id": balancer }]);
    listener["provisioning_status"] = json!("PENDING_CREATE");
    Ok(ServiceResponse::new(201, json!({ "listener": listener })))
}

fn delete(
    state: &mut CloudState,
    id: &str,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let balancer = known(state, id)?;
    let cascade = request
        .value("cascade")
        .is_some_and(|value| matches!(value.to_lowercase().as_str(), "true" | "1" | "yes"));
    let has = |key: &str| balancer[key].as_array().is_some_and(|all| !all.is_empty());
    if !cascade && (has("listeners") || has("pools")) {
        let message =
            format!("Validation failure: Cannot delete Load Balancer {id} - it has children");
        return Err(ServiceError::new(400, "Client", message));
    }
    let status = text(balancer, "/provisioning_status");
    if !matches!(status, "ACTIVE" | "ERROR") {
        return Err(ServiceError::new(
            409,
            "Client",
            format!("Invalid state {status} of loadbalancer resource {id}"),
        ));
    }
    set_status(state, id, "PENDING_DELETE");
    let to =
        if state.stubborn.remove(id) { TransitionTarget::Error } else { TransitionTarget::Gone };
    state.transitions.insert(id.to_owned(), Transition { at: request.now + DELETION, to });
    Ok(ServiceResponse::empty(204))
}

/// A load balancer as Octavia shows it; `vip` names its network, subnet, port and address.
pub(crate) fn balancer(
    id: &str,
    name: &str,
    project: &str,
    vip: [&str; 4],
    tags: &[&str],
    at: DateTime<Utc>,
) -> Value {
    let [network, subnet, port, address] = vip;
    let child = |what: &str| {
        let hash = blake3::hash(format!("{id}/{what}").as_bytes());
        let bytes: [u8; 16] = std::array::from_fn(|i| hash.as_bytes()[i]);
        uuid::Builder::from_random_bytes(bytes).into_uuid().to_string()
    };
    let since = at.format("%Y-%m-%dT%H:%M:%S").to_string();
    json!({
        "id": id,
        "name": name,
        "description": "",
        "project_id": project,
        "admin_state_up": true,
        "provisioning_status": "ACTIVE",
        "operating_status": "ONLINE",
        "created_at": since,
        "updated_at": since,
        "vip_address": address,
        "vip_port_id": port,
        "vip_subnet_id": subnet,
        "vip_network_id": network,
        "additional_vips": [],
        "vip_qos_policy_id": null,
        "listeners": [{ "id": child("listener") }],
        "pools": [{ "id": child("pool") }],
        "provider": "ovn",
        "flavor_id": null,
        "availability_zone": null,
        "tags": tags,
    })
}
