//! The release that a node boots.

use serde_json::Value;

use crate::controllers::ReconcileContext;
use crate::store::resources::MACHINECONFIGS;
use crate::world::graph::{Release, parse};
use crate::world::json::annotation;
use crate::world::render::{OVERRIDDEN, RELEASE};

pub fn find_release(cx: &ReconcileContext<'_>, version: &str) -> Release {
    cx.shared.graph.release(version).cloned().unwrap_or_else(|| Release::unlisted(version))
}

/// The release whose system and kubelet a rendered config boots. An administrator's own image
/// counts as built on the release that first rendered it.
pub fn system_of(cx: &ReconcileContext<'_>, rendered: &Value) -> Release {
    let own = annotation(rendered, RELEASE);
    if annotation(rendered, OVERRIDDEN).is_empty() {
        return find_release(cx, own);
    }
    let configs = cx.store.list(&MACHINECONFIGS);
    let first = configs
        .iter()
        .filter(|mc| mc["spec"]["osImageURL"] == rendered["spec"]["osImageURL"])
        .map(|mc| annotation(mc, RELEASE))
        .filter(|version| !version.is_empty())
        .min_by_key(|version| parse(version));
    find_release(cx, first.unwrap_or(own))
}
