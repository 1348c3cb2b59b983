//! Reads and writes that OLM's controllers share.

use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::resources::{CLUSTEROPERATORS, DEPLOYMENTS};
use windlass_sim_common::store::{Preconditions, ResourceType};
use windlass_sim_common::world::json::{name, namespace, text};

fn scope<'a>(r: &ResourceType, object: &'a Value) -> Option<&'a str> {
    r.namespaced.then(|| namespace(object))
}

/// Changes an object that was read before; returns whether that made a difference.
pub(super) fn change(
    cx: &ReconcileContext<'_>,
    r: &ResourceType,
    object: &Value,
    f: impl FnOnce(&mut Value),
) -> bool {
    let changed = cx.modify(r, scope(r, object), name(object), f);
    changed.is_some_and(|new| {
        new["metadata"]["resourceVersion"] != object["metadata"]["resourceVersion"]
    })
}

pub(super) fn delete(cx: &ReconcileContext<'_>, r: &ResourceType, object: &Value) {
    let unconditional = Preconditions::default();
    if let Err(error) = cx.store.delete(r, scope(r, object), name(object), &unconditional) {
        tracing::debug!(%error, "what OLM deletes was already gone");
    }
}

/// Creates an object, or replaces the status of the one that exists.
pub(super) fn publish(cx: &ReconcileContext<'_>, r: &ResourceType, object: &Value) {
    if cx.create(r, object.clone()).is_none() {
        change(cx, r, object, |old| {
            old["status"] = object["status"].clone();
        });
    }
}

/// Creates a Deployment, or takes over the one that exists.
pub(super) fn deploy(cx: &ReconcileContext<'_>, deployment: &Value) {
    if cx.create(&DEPLOYMENTS, deployment.clone()).is_none() {
        change(cx, &DEPLOYMENTS, deployment, |old| {
            old["metadata"]["labels"] = deployment["metadata"]["labels"].clone();
            old["spec"] = deployment["spec"].clone();
        });
    }
}

/// The release that a cluster operator runs.
pub(super) fn release_of(cx: &ReconcileContext<'_>, operator: &str) -> Option<String> {
    let object = cx.store.get(&CLUSTEROPERATORS, None, operator)?;
    let mut versions = object["status"]["versions"].as_array()?.iter();
    let own = versions.find(|one| one["name"] == "operator")?;
    Some(text(own, "/version").to_owned())
}
