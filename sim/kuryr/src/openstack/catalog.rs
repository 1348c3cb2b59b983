//! Service discovery: a token's catalog and the version documents.

use http::Method;
use serde_json::{Value, json};

use super::account::Account;
use super::protocol::{CloudApi, ServiceRequest, ServiceResponse};

/// The catalog, using the scheme and host of the request.
pub(super) fn catalog(account: &Account, base: &str) -> Value {
    let entry = |service: CloudApi| {
        let (kind, name, path) = match service {
            CloudApi::Identity => ("identity", "keystone", "identity"),
            CloudApi::Network => ("network", "neutron", "network"),
            CloudApi::LoadBalancer => ("load-balancer", "octavia", "load-balancer"),
            CloudApi::Compute => ("compute", "nova", "compute/v2.1"),
        };
        let endpoint = |interface: &str| {
            let id = &blake3::hash(format!("{name}/{interface}").as_bytes()).to_hex()[..32];
            json!({
                "id": id,
                "interface": interface,
                "region": account.region,
                "region_id": account.region,
                "url": format!("{base}/{path}"),
            })
        };
        let id = &blake3::hash(name.as_bytes()).to_hex()[..32];
        let endpoints = ["public", "internal", "admin"].map(endpoint);
        json!({ "id": id, "name": name, "type": kind, "endpoints": endpoints })
    };
    json!(CloudApi::ALL.map(entry))
}

/// A service's version documents, which need no token.
pub(super) fn versions(service: CloudApi, request: &ServiceRequest<'_>) -> Option<ServiceResponse> {
    if !matches!(*request.method, Method::GET | Method::HEAD) {
        return None;
    }
    let base = request.base;
    let link = |path: &str| json!([{ "rel": "self", "href": format!("{base}/{path}/") }]);
    let answer = match (service, request.path) {
        (CloudApi::Identity, []) => ServiceResponse::new(
            300,
            json!({ "versions": { "values": [keystone(&link("identity/v3"))] } }),
        ),
        (CloudApi::Identity, ["v3"]) => {
            ServiceResponse::new(200, json!({ "version": keystone(&link("identity/v3")) }))
        }
        (CloudApi::Network, []) => {
            let version =
                json!({ "id": "v2.0", "status": "CURRENT", "links": link("network/v2.0") });
            ServiceResponse::new(200, json!({ "versions": [version] }))
        }
        (CloudApi::LoadBalancer, []) => {
            let version = |id: &str, status: &str| {
                json!({
                    "id": id,
                    "status": status,
                    "updated": "2021-07-23T00:00:00Z",
                    "links": link("load-balancer/v2"),
                })
            };
            ServiceResponse::new(
                200,
                json!({ "versions": [version("v2.0", "SUPPORTED"), version("v2.26", "CURRENT")] }),
            )
        }
        (CloudApi::Compute, []) => {
            ServiceResponse::new(200, json!({ "versions": [nova(&link("compute/v2.1"))] }))
        }
        (CloudApi::Compute, ["v2.1"]) => {
            ServiceResponse::new(200, json!({ "version": nova(&link("compute/v2.1")) }))
        }
        _ => return None,
    };
    Some(answer)
}

fn keystone(links: &Value) -> Value {
    json!({
        "id": "v3.14",
        "status": "stable",
        "updated": "2020-04-07T00:00:00Z",
        "links": links,
        "media-types": [{
            "base": "application/json",
            "type": "application/vnd.openstack.identity-v3+json",
        }],
    })
}

fn nova(links: &Value) -> Value {
    json!({
        "id": "v2.1",
        "status": "CURRENT",
        "version": "2.93",
        "min_version": "2.1",
        "updated": "2013-07-23T11:33:21Z",
        "links": links,
    })
}
