//! Keeps checks from taking what a dump lacks for something that the cluster has lost.
//!
//! Such a check still reports its other findings, and can't pass: its gaps are known by then.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use windlass_sim::FrozenCluster;
use windlass_sim::store::resources::{
    CLUSTERVERSIONS, MACHINECONFIGPOOLS, MACHINECONFIGS, MUTATINGWEBHOOKS, NODES, PODS, SERVICES,
    WEBHOOKS,
};

const CONFIG_NAMES: [&str; 3] = [
    "/spec/configuration/name",
    "/metadata/annotations/machineconfiguration.openshift.io~1currentConfig",
    "/metadata/annotations/machineconfiguration.openshift.io~1desiredConfig",
];

pub(super) fn add(dump: &mut FrozenCluster) {
    // People remove the id before they share a dump.
    let mut versions: Vec<Value> = dump.of(&CLUSTERVERSIONS).cloned().collect();
    for version in &mut versions {
        if version["spec"]["clusterID"].as_str().is_none_or(str::is_empty) {
            version["spec"]["clusterID"] = json!("unknown");
        }
    }
    dump.replace(&CLUSTERVERSIONS, versions);
    // A snapshot has no boot IDs, which a migration needs only when it reboots the nodes.
    let mut nodes: Vec<Value> = dump.of(&NODES).cloned().collect();
    for node in &mut nodes {
        if let Some(Value::Object(info)) = node.pointer_mut("/status/nodeInfo") {
            info.entry("bootID").or_insert(json!("unknown"));
        }
    }
    dump.replace(&NODES, nodes);
    if !dump.covers(&MACHINECONFIGS, "", "") {
        dump.replace(&MACHINECONFIGS, assumed_configs(dump));
    }
    for resource in [&MUTATINGWEBHOOKS, &WEBHOOKS] {
        let mut configurations: Vec<Value> = dump.of(resource).cloned().collect();
        for configuration in &mut configurations {
            if let Some(Value::Array(hooks)) = configuration.get_mut("webhooks") {
                hooks.retain(|hook| has_backend(dump, hook));
            }
        }
        dump.replace(resource, configurations);
    }
}

/// The dump's configurations, and an empty one for each other that is in use.
fn assumed_configs(dump: &FrozenCluster) -> Vec<Value> {
    let mut names = BTreeSet::new();
    for user in dump.of(&MACHINECONFIGPOOLS).chain(dump.of(&NODES)) {
        names.extend(CONFIG_NAMES.iter().filter_map(|at| user.pointer(at)?.as_str()));
    }
    let mut configs: Vec<Value> = dump.of(&MACHINECONFIGS).cloned().collect();
    for name in names {
        if !dump.covers(&MACHINECONFIGS, "", name) {
            configs.push(json!({
                "apiVersion": "machineconfiguration.openshift.io/v1",
                "kind": "MachineConfig",
                "metadata": { "name": name },
                "spec": {},
            }));
        }
    }
    configs
}

/// Whether the dump shows what is behind a webhook.
fn has_backend(dump: &FrozenCluster, hook: &Value) -> bool {
    let namespace = hook["clientConfig"]["service"]["namespace"].as_str();
    namespace.is_none_or(|it| dump.covers(&SERVICES, it, "") && dump.covers(&PODS, it, ""))
}
