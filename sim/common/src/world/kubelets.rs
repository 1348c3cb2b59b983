//! Kubelet settings: KubeletConfigs, and the machine configs that are generated for each pool.

use serde_json::{Value, json};

use super::graph::Release;
use super::json::{annotate, name, selects, text};
use super::render::{GENERATED_BY, controller_version, file, machine_config};

/// The kubelet's configuration. Each machine config that has it replaces it as a whole.
const KUBELET_CONF: &str = "/etc/kubernetes/kubelet.conf";
/// How the only simulated setting begins in that file.
const MAX_PODS: &str = "maxPods%3A%20";
pub(crate) const DEFAULT_MAX_PODS: u32 = 250;
/// Part of the name of every generated machine config.
pub const GENERATED: &str = "-generated-kubelet";
/// The prefixes of the machine configs with default settings, and the first minor release that
/// generates each on a cluster with default features.
const DEFAULTS: [(u8, u64); 2] = [(97, 13), (98, 16)];

/// The file with these settings.
pub(crate) fn settings(max_pods: u32) -> Value {
    file(KUBELET_CONF, &format!("{MAX_PODS}{max_pods}"))
}

/// `maxPods` of a kubelet that starts with this rendered config.
pub(crate) fn max_pods(rendered: &Value) -> u32 {
    let files = rendered["spec"]["config"]["storage"]["files"].as_array();
    let mut files = files.into_iter().flatten();
    files
        .find(|file| file["path"] == KUBELET_CONF)
        .and_then(|file| text(file, "/contents/source").split_once(MAX_PODS))
        .and_then(|(_, number)| number.parse().ok())
        .unwrap_or(DEFAULT_MAX_PODS)
}

/// Reports a node's new `maxPods`. Until it changes, the node keeps the size of its shape.
pub(crate) fn show_max_pods(node: &mut Value, before: u32, now: u32) {
    if before != now {
        for key in ["capacity", "allocatable"] {
            node["status"][key]["pods"] = json!(now.to_string());
        }
    }
}

/// The KubeletConfig of one pool.
pub(crate) fn kubelet_config(pool: &str, labels: &Value, max_pods: u32) -> Value {
    json!({
        "metadata": { "name": format!("{pool}-max-pods") },
        "spec": {
            "machineConfigPoolSelector": { "matchLabels": labels },
            "kubeletConfig": { "maxPods": max_pods },
        },
    })
}

/// The machine configs with default settings, which every pool gets under its own role.
pub fn defaults(pool: &str, release: &Release) -> Vec<Value> {
    let present = DEFAULTS.iter().filter(|(_, since)| release.ordinal() >= *since);
    present
        .map(|(prefix, _)| {
            let config = format!("{prefix}-{pool}{GENERATED}");
            generated(&config, pool, DEFAULT_MAX_PODS, release)
        })
        .collect()
}

/// The machine configs of the KubeletConfigs that select a pool by its labels.
pub fn requested<'a>(
    pool: &str,
    labels: &Value,
    kubelet_configs: impl Iterator<Item = &'a Value>,
    release: &Release,
) -> Vec<Value> {
    let mut selecting: Vec<&Value> = kubelet_configs
        .filter(|config| {
            let selector = &config["spec"]["machineConfigPoolSelector"];
            selector.is_object() && selects(selector, labels)
        })
        .collect();
    selecting.sort_by_key(|config| (text(config, "/metadata/creationTimestamp"), name(config)));
    let of = |(index, config): (usize, &Value)| {
        let suffix = if index == 0 { String::new() } else { format!("-{index}") };
        let asked = config["spec"]["kubeletConfig"]["maxPods"].as_u64();
        let max_pods = asked.and_then(|n| u32::try_from(n).ok());
        let max_pods = max_pods.unwrap_or(DEFAULT_MAX_PODS);
        generated(&format!("99-{pool}{GENERATED}{suffix}"), pool, max_pods, release)
    };
    selecting.into_iter().enumerate().map(of).collect()
}

fn generated(name: &str, pool: &str, max_pods: u32, release: &Release) -> Value {
    let mut config = machine_config(name, pool, &settings(max_pods));
    annotate(&mut config, GENERATED_BY, &controller_version(release));
    config
}
