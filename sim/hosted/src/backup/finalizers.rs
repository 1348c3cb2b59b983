//! Reading and writing finalizers and owner references.

use serde_json::Value;
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::world::json::{annotation, name};

use super::filter::{extend, strings};
use crate::context::{CAPI_PAUSED, HostedContext, is_deleting};

/// The Agent provider honours the value `true` only.
pub(super) fn is_provider_paused(object: &Value) -> bool {
    annotation(object, CAPI_PAUSED) == "true"
}

pub(super) fn has_finalizer(object: &Value, finalizer: &str) -> bool {
    strings(&object["metadata"]["finalizers"]).contains(&finalizer)
}

/// Adds a finalizer, unless the object is being deleted.
pub(super) fn hold(cx: &HostedContext<'_>, r: &ResourceType, object: &Value, finalizer: &str) {
    if !has_finalizer(object, finalizer) && !is_deleting(object) {
        cx.edit(r, object, |object| {
            extend(&mut object["metadata"]["finalizers"], &[finalizer]);
        });
    }
}

pub(super) fn release(cx: &HostedContext<'_>, r: &ResourceType, object: &Value, finalizer: &str) {
    if has_finalizer(object, finalizer) {
        cx.finalize(r, object, finalizer);
    }
}

/// Deletes the selected objects of a namespace, and returns whether there were any.
pub(super) fn delete_where(
    cx: &HostedContext<'_>,
    r: &ResourceType,
    ns: &str,
    selected: impl Fn(&Value) -> bool,
) -> bool {
    let mut objects = cx.store.list_in(r, ns);
    objects.retain(|object| selected(object));
    for object in objects.iter().filter(|object| !is_deleting(object)) {
        cx.delete(r, ns, name(object));
    }
    !objects.is_empty()
}

pub(super) fn is_owned_by(object: &Value, owner: &Value) -> bool {
    let mut owners = object["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    owners.any(|one| one["uid"] == owner["metadata"]["uid"])
}
