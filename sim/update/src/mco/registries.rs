//! The controller that turns mirror rules into machine configs.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::releases::rules::{RULES, RegistriesConf};
use windlass_sim_common::store::resources::{CONFIGMAPS, IMAGETAGMIRRORSETS, MACHINECONFIGS};
use windlass_sim_common::world::config::ADMIN_GATES;
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{name, put};
use windlass_sim_common::world::pools::GENERATED_REGISTRIES;

/// The minor release that has the gate.
const GATED: u64 = 20;
const GATE: &str = "ack-4.20-sigstore-in-4.21";
const GATE_TEXT: &str = "This cluster has mirrors. From 4.21, each mirror of \
     quay.io/openshift-release-dev/ocp-release must hold the Sigstore signatures of its releases.";

pub(super) fn sync(cx: &ReconcileContext<'_>, release: &Release) {
    if RULES.iter().any(|(kind, _)| cx.change_set.of(kind)) {
        generate(cx);
    }
    if release.ordinal() == GATED {
        sync_gate(cx);
    }
}

/// Rules that contradict each other leave the configs as they are.
fn generate(cx: &ReconcileContext<'_>) {
    let lists = RULES.map(|(kind, _)| cx.store.list(kind));
    let objects: Vec<&Value> = lists.iter().flatten().map(Arc::as_ref).collect();
    let Some(rules) = RegistriesConf::of_objects(&objects) else {
        return;
    };
    for config in cx.store.list(&MACHINECONFIGS) {
        if name(&config).ends_with(GENERATED_REGISTRIES) {
            cx.modify(&MACHINECONFIGS, None, name(&config), |it| rules.write(it));
        }
    }
}

/// Any mirror by digest raises it, whatever its source.
fn sync_gate(cx: &ReconcileContext<'_>) {
    let mut by_digest = RULES.iter().filter(|it| *it.0 != IMAGETAGMIRRORSETS);
    let is_needed = by_digest.any(|(kind, _)| !cx.store.list(kind).is_empty());
    let (namespace, map) = ADMIN_GATES;
    let gates = cx.store.get(&CONFIGMAPS, Some(namespace), map);
    if gates.is_some_and(|gates| gates["data"][GATE].is_string() != is_needed) {
        cx.modify(&CONFIGMAPS, Some(namespace), map, |gates| {
            let text = json!(is_needed.then_some(GATE_TEXT));
            put(&mut gates["data"], GATE, text);
        });
    }
}
