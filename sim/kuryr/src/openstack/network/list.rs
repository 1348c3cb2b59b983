//! Lists: filters, pages and fields.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use windlass_sim_common::world::json::text;

use super::not_found;
use crate::openstack::protocol::{ServiceError, ServiceRequest, ServiceResponse};
use crate::openstack::state::{CloudKind, CloudState};

/// Query parameters that are not attributes.
const WORDS: [&str; 11] = [
    "fields",
    "limit",
    "marker",
    "page_reverse",
    "sort_key",
    "sort_dir",
    "tags",
    "tags-any",
    "not-tags",
    "not-tags-any",
    "fixed_ips",
];

/// Returns a list, sorted by id for pagination.
pub(super) fn list(
    state: &CloudState,
    kind: CloudKind,
    request: &ServiceRequest<'_>,
) -> Result<ServiceResponse, ServiceError> {
    let filters = filters(kind, request)?;
    let matching = |object: &&Value| {
        filters.iter().all(|(key, values)| holds(object, key, values)) && is_tagged(object, request)
    };
    let mut found: Vec<&Value> = state.all(kind).filter(matching).collect();
    if let Some(marker) = request.value("marker") {
        state.get(kind, marker).ok_or_else(|| not_found(kind, marker))?;
        found.retain(|object| text(object, "/id") > marker);
    }
    let limit = request
        .value("limit")
        .and_then(|limit| limit.parse::<usize>().ok())
        .filter(|limit| *limit > 0);
    found.truncate(limit.unwrap_or(usize::MAX));
    let mut body = json!({
        kind.many(): found.iter().map(|object| only(object, request)).collect::<Vec<_>>(),
    });
    if let (Some(limit), Some(first), Some(last)) = (limit, found.first(), found.last()) {
        let mut links = vec![];
        if found.len() >= limit {
            links.push(json!({ "rel": "next", "href": link(request, text(last, "/id"), false) }));
        }
        links.push(json!({ "rel": "previous", "href": link(request, text(first, "/id"), true) }));
        body[format!("{}_links", kind.many())] = json!(links);
    }
    Ok(ServiceResponse::new(200, body))
}

/// An object's requested fields; all by default.
pub(super) fn only(object: &Value, request: &ServiceRequest<'_>) -> Value {
    let fields: Vec<&str> = request.values("fields").collect();
    if fields.is_empty() {
        return object.clone();
    }
    fields
        .into_iter()
        .filter(|field| !object[*field].is_null())
        .map(|field| (field.to_owned(), object[field].clone()))
        .collect()
}

fn filters<'q>(
    kind: CloudKind,
    request: &'q ServiceRequest<'_>,
) -> Result<BTreeMap<&'q str, Vec<&'q str>>, ServiceError> {
    let mut filters: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (key, value) in request.query.iter().filter(|(key, _)| !WORDS.contains(&key.as_str())) {
        filters.entry(key).or_default().push(value);
    }
    let unknown: Vec<&str> =
        filters.keys().copied().filter(|key| !is_attribute(kind, key)).collect();
    if unknown.is_empty() {
        return Ok(filters);
    }
    let named = unknown.iter().map(|key| format!("'{key}'")).collect::<Vec<_>>().join(", ");
    Err(ServiceError::new(
        400,
        "HTTPBadRequest",
        format!("[{named}] is invalid attribute for filtering"),
    ))
}

/// Whether a kind can be filtered by this attribute.
fn is_attribute(kind: CloudKind, key: &str) -> bool {
    let common = [
        "id",
        "name",
        "project_id",
        "tenant_id",
        "description",
        "revision_number",
        "admin_state_up",
        "status",
        "shared",
    ];
    let own: &[&str] = match kind {
        CloudKind::Network => &["router:external", "mtu"],
        CloudKind::Subnet => {
            &["network_id", "cidr", "gateway_ip", "ip_version", "enable_dhcp", "subnetpool_id"]
        }
        CloudKind::Port => &[
            "network_id",
            "device_id",
            "device_owner",
            "mac_address",
            "security_groups",
            "ip_allocation",
        ],
        CloudKind::FloatingIp => &[
            "port_id",
            "router_id",
            "floating_ip_address",
            "fixed_ip_address",
            "floating_network_id",
        ],
        CloudKind::Trunk => &["port_id"],
        CloudKind::SubnetPool => {
            &["address_scope_id", "ip_version", "default_prefixlen", "is_default"]
        }
        CloudKind::Router
        | CloudKind::SecurityGroup
        | CloudKind::LoadBalancer
        | CloudKind::Server => &[],
    };
    common.contains(&key) || own.contains(&key)
}

/// Whether an attribute, or any element if it is a list, is in `values`.
fn holds(object: &Value, key: &str, values: &[&str]) -> bool {
    let is = |value: &Value| match value {
        Value::String(text) => values.contains(&text.as_str()),
        Value::Bool(one) => values.iter().any(|value| value.eq_ignore_ascii_case(&one.to_string())),
        Value::Number(number) => values.contains(&number.to_string().as_str()),
        Value::Null | Value::Array(_) | Value::Object(_) => false,
    };
    object[key].as_array().map_or_else(|| is(&object[key]), |all| all.iter().any(is))
}

fn is_tagged(object: &Value, request: &ServiceRequest<'_>) -> bool {
    let has = |tag: &str| {
        object["tags"].as_array().is_some_and(|tags| tags.iter().any(|known| known == tag))
    };
    let asked = |key: &'static str| {
        request.values(key).map(|tags| tags.split(',').collect::<Vec<_>>()).collect::<Vec<_>>()
    };
    asked("tags").iter().all(|tags| tags.iter().all(|tag| has(tag)))
        && asked("tags-any").iter().all(|tags| tags.iter().any(|tag| has(tag)))
        && asked("not-tags").iter().all(|tags| !tags.iter().all(|tag| has(tag)))
        && asked("not-tags-any").iter().all(|tags| !tags.iter().any(|tag| has(tag)))
        && request.values("fixed_ips").all(|wanted| has_address(object, wanted))
}

/// Whether a port has an address matching `subnet_id=…` or `ip_address=…`.
fn has_address(port: &Value, wanted: &str) -> bool {
    let Some((key, value)) = wanted.split_once('=') else {
        return false;
    };
    port["fixed_ips"].as_array().into_iter().flatten().any(|ip| ip[key] == value)
}

fn link(request: &ServiceRequest<'_>, marker: &str, back: bool) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    for (key, value) in
        request.query.iter().filter(|(key, _)| key != "marker" && key != "page_reverse")
    {
        query.append_pair(key, value);
    }
    query.append_pair("marker", marker);
    if back {
        query.append_pair("page_reverse", "True");
    }
    format!("{}{}?{}", request.base, request.whole_path, query.finish())
}
