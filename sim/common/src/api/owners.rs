//! What the admission plugin `OwnerReferencesPermissionEnforcement` asks of a login. OpenShift
//! enables it. The simulator has no roles, so it only reports the rights.

use std::sync::Arc;

use serde_json::Value;

use super::request::{ApiRequest, Verb};
use crate::audit::AuditedAccess;
use crate::store::{Store, resources};
use crate::world::json::{meta, text};

/// The object in a request's path.
pub(super) fn stored(store: &Store, request: &ApiRequest) -> Option<Arc<Value>> {
    let target = &request.target;
    store.get(target.resource, target.ns(), target.name.as_deref()?)
}

/// For a write that has been carried out; `old` is the object before it.
pub(super) fn needed_rights(
    store: &Store,
    request: &ApiRequest,
    old: Option<&Value>,
) -> Vec<AuditedAccess> {
    let new = if request.verb == Verb::Create {
        request.json().ok().map(Arc::new)
    } else {
        stored(store, request)
    };
    let Some(new) = new else {
        return Vec::new();
    };
    let target = &request.target;
    let before = old.map_or_default(owners);
    let mut needed = Vec::new();
    if old.is_some() && before != owners(&new) {
        needed.push(AuditedAccess {
            verb: Verb::Delete.to_string(),
            resource: target.label(),
            namespace: target.namespace.clone(),
            name: target.name.clone(),
        });
    }
    for owner in owners(&new).iter().filter(|it| blocks(it)) {
        if !before.iter().any(|it| it["uid"] == owner["uid"] && blocks(it)) {
            needed.extend(to_finalize(owner, target.ns()));
        }
    }
    needed
}

fn owners(object: &Value) -> &[Value] {
    meta(object, "ownerReferences").as_array().map_or_default(Vec::as_slice)
}

fn blocks(owner: &Value) -> bool {
    owner["blockOwnerDeletion"] == true
}

fn to_finalize(owner: &Value, namespace: Option<&str>) -> Option<AuditedAccess> {
    let kind = resources::every().find(|it| {
        it.kind == text(owner, "/kind") && it.api_version() == text(owner, "/apiVersion")
    })?;
    Some(AuditedAccess {
        verb: Verb::Update.to_string(),
        resource: format!("{}/finalizers", kind.qualified()),
        namespace: if kind.namespaced { namespace.map(str::to_owned) } else { None },
        name: Some(text(owner, "/name").to_owned()),
    })
}
