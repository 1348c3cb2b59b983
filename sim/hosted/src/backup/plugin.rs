//! What OADP's plugin `hypershift` does during a backup.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::store::resources::{
    CLUSTERDEPLOYMENTS, HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, NODEPOOLS,
};
use windlass_sim_common::world::json::{annotate, name, namespace, put};
use windlass_sim_common::world::shape::hosted_backup::HypershiftPlugin;

use super::bucket::ArchivedItem;
use super::filter::strings;
use crate::context::HostedContext;

/// Marks a HostedCluster that came from a backup, until it has recovered.
pub(super) const RESTORED: &str = "hypershift.openshift.io/restored-from-backup";
const PAUSED_BY: &str = "oadp.openshift.io/paused-by";
const PAUSED_AT: &str = "oadp.openshift.io/paused-at";

/// Runs the plugin on the items of a backup, and returns how many of them it fails.
pub(super) fn back_up(
    cx: &HostedContext<'_>,
    spec: &Value,
    items: &mut Vec<ArchivedItem>,
) -> usize {
    let namespaces = strings(&spec["includedNamespaces"]);
    if cx.state.shape.backup.plugin == HypershiftPlugin::Absent || namespaces.is_empty() {
        return 0;
    }
    let has_control_plane = |ns: &&str| !cx.store.list_in(&HOSTEDCONTROLPLANES, ns).is_empty();
    if !namespaces.iter().any(has_control_plane) {
        return std::mem::take(items).len();
    }
    // For a boot disk the plugin returns no item, which Velero takes as "unchanged".
    for item in items {
        if *item.resource == HOSTEDCLUSTERS {
            annotate(Arc::make_mut(&mut item.object), RESTORED, "");
        } else if *item.resource == CLUSTERDEPLOYMENTS {
            // The live object changes; the backup keeps the old value.
            let object = &item.object;
            cx.modify(item.resource, namespace(object), name(object), |live| {
                put(&mut live["spec"], "preserveOnDelete", Value::Null);
            });
        }
    }
    0
}

/// The older plugin's pause. It also lifts pauses that were there before the backup.
pub(super) fn set_paused(cx: &HostedContext<'_>, spec: &Value, paused: bool) {
    if cx.state.shape.backup.plugin != HypershiftPlugin::Pausing {
        return;
    }
    for r in [&HOSTEDCLUSTERS, &NODEPOOLS] {
        let first = strings(&spec["includedNamespaces"])
            .into_iter()
            .map(|ns| cx.store.list_in(r, ns))
            .find(|objects| !objects.is_empty());
        for object in first.unwrap_or_default() {
            cx.modify(r, namespace(&object), name(&object), |object| {
                if !paused {
                    put(&mut object["spec"], "pausedUntil", Value::Null);
                    if let Some(marks) = object["metadata"].get_mut("annotations") {
                        put(marks, PAUSED_BY, Value::Null);
                        put(marks, PAUSED_AT, Value::Null);
                    }
                } else if object["spec"]["pausedUntil"] != "true" {
                    object["spec"]["pausedUntil"] = json!("true");
                    annotate(object, PAUSED_BY, "hypershift-oadp-plugin");
                    annotate(object, PAUSED_AT, &rfc3339(cx.now));
                }
            });
        }
    }
}
