//! A shape's overlays on the generated objects.

use serde_json::{Value, json};

use super::json::{name, namespace, text};
use crate::store::resources::{self, NAMESPACES};
use crate::store::{ApiError, ResourceType, Store};

/// Merges an object into the stored one of the same kind and name (RFC 7386), or creates it along
/// with its namespace.
pub fn apply(store: &Store, object: &Value) -> Result<(), ApiError> {
    let version = text(object, "/apiVersion");
    let kind = text(object, "/kind");
    let resource = served_as(version, kind).ok_or_else(|| {
        ApiError::bad_request(format!(
            "the object {kind} {}: the simulated cluster has no such kind in apiVersion \
             {version:?}",
            name(object)
        ))
    })?;
    let ns = resource.namespaced.then_some(namespace(object));
    if store.get(resource, ns, name(object)).is_some() {
        return store
            .modify(resource, ns, name(object), |stored| {
                json_patch::merge(stored, object);
            })
            .map(drop);
    }
    if let Some(ns) = ns.filter(|ns| store.get(&NAMESPACES, None, ns).is_none()) {
        store.create(
            &NAMESPACES,
            json!({ "metadata": { "name": ns }, "status": { "phase": "Active" } }),
        )?;
    }
    store.create(resource, object.clone()).map(drop)
}

/// The resource under which a kind is served.
pub(crate) fn served_as(api_version: &str, kind: &str) -> Option<&'static ResourceType> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    resources::loadable().find(|r| r.kind == kind && r.group == group && r.version == version)
}
