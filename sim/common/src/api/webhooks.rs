//! Admission webhooks that fail closed, and that the API server can't reach.
//!
//! They are called for the two requests that end an outage of the pod network: `exec`, and a write
//! to a Lease. A webhook that answers allows everything. `matchConditions` count as true.

use std::time::Duration;

use serde_json::{Value, json};

use super::incoming::IncomingRequest;
use super::request::{RequestedResource, Verb};
use crate::store::resources::{
    LEASES, MUTATINGWEBHOOKS, NAMESPACES, NODES, PODS, SERVICES, WEBHOOKS,
};
use crate::store::{ApiError, Store};
use crate::world::json::{condition_is, name, selects, text};
use crate::world::network::is_connected;

const DEFAULT_TIMEOUT_SECONDS: u64 = 10;

/// The answer to a request whose webhook could not be called.
pub(super) struct FailedCall {
    pub(super) after: Duration,
    pub(super) error: ApiError,
}

/// The first webhook that fails this request.
pub(super) fn failing_for(store: &Store, incoming: &IncomingRequest) -> Option<FailedCall> {
    let target = incoming.target.as_ref()?;
    let operation = match incoming.verb {
        _ if incoming.is_exec() => "CONNECT",
        _ if *target.resource != LEASES => return None,
        Verb::Create => "CREATE",
        Verb::Update | Verb::Patch => "UPDATE",
        Verb::Delete | Verb::DeleteCollection => "DELETE",
        Verb::Get | Verb::List | Verb::Watch => return None,
    };
    let configurations = [store.list(&MUTATINGWEBHOOKS), store.list(&WEBHOOKS)].concat();
    configurations
        .iter()
        .flat_map(|configuration| items(&configuration["webhooks"]))
        .filter(|hook| hook["failurePolicy"] != "Ignore")
        .filter(|hook| items(&hook["rules"]).any(|rule| covers(rule, operation, target)))
        .filter(|hook| selects_target(store, hook, target))
        .find_map(|hook| call(store, hook))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// `*` stands for all resources, but for none of their subresources.
fn covers(rule: &Value, operation: &str, target: &RequestedResource) -> bool {
    let lists = |key: &str, wanted: &str| items(&rule[key]).any(|it| it == "*" || it == wanted);
    let subresource = target.subresource.as_deref().unwrap_or_default();
    let names_resource = |pattern: &str| {
        let (resource, sub) = pattern.split_once('/').unwrap_or((pattern, ""));
        ["*", target.resource.plural].contains(&resource) && ["*", subresource].contains(&sub)
    };
    rule["scope"] != "Cluster"
        && lists("operations", operation)
        && lists("apiGroups", target.resource.group)
        && lists("apiVersions", target.resource.version)
        && items(&rule["resources"]).filter_map(Value::as_str).any(names_resource)
}

fn selects_target(store: &Store, hook: &Value, target: &RequestedResource) -> bool {
    let ns = target.ns().unwrap_or_default();
    let namespace = store.get(&NAMESPACES, None, ns).unwrap_or_default();
    let mut labels = namespace["metadata"]["labels"].clone();
    labels["kubernetes.io/metadata.name"] = json!(ns);
    let selector = &hook["objectSelector"];
    let selects_object = if *target.resource == LEASES {
        let name = target.name.as_deref().unwrap_or_default();
        let lease = store.get(&LEASES, Some(ns), name).unwrap_or_default();
        selects(selector, &lease["metadata"]["labels"])
    } else {
        // The object of an `exec` is its options, which no selector with a term matches.
        let labels = selector["matchLabels"].as_object();
        labels.is_none_or(serde_json::Map::is_empty)
            && items(&selector["matchExpressions"]).next().is_none()
    };
    selects_object && selects(&hook["namespaceSelector"], &labels)
}

/// `None` if the webhook answers, as one with a URL always does.
fn call(store: &Store, hook: &Value) -> Option<FailedCall> {
    let reference = hook["clientConfig"].get("service")?;
    let (ns, service) = (text(reference, "/namespace"), text(reference, "/name"));
    let seconds = hook["timeoutSeconds"].as_u64();
    let seconds = seconds.unwrap_or(DEFAULT_TIMEOUT_SECONDS);
    let (after, cause) = match store.get(&SERVICES, Some(ns), service) {
        None => (0, format!("service \"{service}\" not found")),
        Some(object) => match endpoints(store, ns, &object).as_slice() {
            [] => (0, format!("no endpoints available for service \"{service}\"")),
            reached if reached.contains(&true) => return None,
            _ => (seconds, "context deadline exceeded".to_owned()),
        },
    };
    let message = format!(
        "Internal error occurred: failed calling webhook \"{}\": failed to call webhook: Post \
         \"https://{service}.{ns}.svc:{}{}?timeout={seconds}s\": {cause}",
        text(hook, "/name"),
        reference["port"].as_u64().unwrap_or(443),
        reference["path"].as_str().unwrap_or("/"),
    );
    Some(FailedCall {
        after: Duration::from_secs(after),
        error: ApiError::new(500, "InternalError", message),
    })
}

/// For each ready pod of a Service, whether packets reach it. A Service without a selector stands
/// for one pod on each node.
fn endpoints(store: &Store, ns: &str, service: &Value) -> Vec<bool> {
    let reaches = |node: &str, needs_pod_network: bool| {
        !store.reach.is_host_down(node) && (!needs_pod_network || store.reach.has_pod_network(node))
    };
    let labels = &service["spec"]["selector"];
    if labels.is_null() {
        let nodes = store.list(&NODES);
        return nodes.iter().map(|node| reaches(name(node), true)).collect();
    }
    let selector = json!({ "matchLabels": labels });
    let pods = store.list_in(&PODS, ns);
    pods.iter()
        .filter(|pod| selects(&selector, &pod["metadata"]["labels"]))
        .filter(|pod| condition_is(pod, "Ready", "True"))
        .map(|pod| reaches(text(pod, "/spec/nodeName"), is_connected(pod)))
        .collect()
}
