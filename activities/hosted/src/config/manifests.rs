//! What the manifests in ConfigMaps mean for a pool. Pure.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::changes::{CONFIG, NodeConfigMap, PROFILE, documents};
use super::spec::short_hash;
use crate::pools::in_place::REROLL;

/// The `data` of a ConfigMap.
pub(super) type MapData = BTreeMap<String, String>;

/// The parts of an Ignition configuration that only a first boot applies.
const FIRST_BOOT_ONLY: [(&str, &str); 8] = [
    ("kernelArguments", "shouldExist"),
    ("kernelArguments", "shouldNotExist"),
    ("passwd", "groups"),
    ("storage", "directories"),
    ("storage", "disks"),
    ("storage", "filesystems"),
    ("storage", "links"),
    ("storage", "raid"),
];

/// Those that can be read; the operator reports the others.
pub(super) fn manifests(data: &MapData) -> Vec<Value> {
    let all = data.values().flat_map(|text| documents(text).unwrap_or_default());
    all.map(|(_, manifest)| manifest).collect()
}

/// `MachineConfig 50-chrony`.
fn title(manifest: &Value) -> String {
    let kind = manifest["kind"].as_str().unwrap_or_default();
    let name = manifest["metadata"]["name"].as_str().unwrap_or_default();
    format!("{kind} {name}")
}

/// Whether they differ only in layout and comments.
pub(super) fn have_same_values(one: &MapData, other: &MapData) -> bool {
    manifests(one) == manifests(other) && ambiguous_words(one) == ambiguous_words(other)
}

/// The operator reads `0644` as octal and `no` as false, unless they are quoted. Our parser may not
/// tell those forms apart.
fn ambiguous_words(data: &MapData) -> Vec<&str> {
    let mut words = Vec::new();
    for line in data.values().flat_map(|text| text.lines()) {
        let all = line.split([' ', '\t', ',', '{', '}', '[', ']']);
        words.extend(all.take_while(|word| !word.starts_with('#')));
    }
    words.retain(|word| {
        word.parse::<u32>().is_ok()
            || ["y", "n", "yes", "no", "on", "off"].contains(&word.to_lowercase().as_str())
    });
    words
}

/// A MachineConfig that changes nothing on a node. It is named after the hash that the pool counts
/// as rolled out, so a configuration with it has another hash.
pub(super) fn reroll_map(rolled_out: &str) -> NodeConfigMap {
    let manifest = json!({
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "MachineConfig",
        "metadata": {"name": format!("99-{REROLL}-{}", short_hash(rolled_out))},
        "spec": {"config": {"ignition": {"version": "3.2.0"}}},
    });
    NodeConfigMap {
        name: REROLL.to_owned(),
        data: [(CONFIG.to_owned(), manifest.to_string())].into(),
    }
}

/// Why a pool can't take these manifests beside the ConfigMaps that it keeps. Each follows its name.
pub(super) fn objections(
    new: &[Value],
    kept: &BTreeMap<String, MapData>,
    is_in_place: bool,
) -> Vec<String> {
    let mut found = Vec::new();
    let kubelets: Vec<String> = new.iter().filter(|it| sets_kubelet(it)).map(title).collect();
    let one_only = "takes one KubeletConfig or PerformanceProfile";
    if kubelets.len() > 1 {
        found.push(format!("{one_only}; merge {}", kubelets.join(" and ")));
    }
    for (name, data) in kept {
        for old in manifests(data) {
            let its = title(&old);
            // The operator joins a pool's manifests unchecked, and the old one of a name may win.
            if new.iter().any(|it| title(it) == its) {
                found.push(format!("would have {its} twice; add --remove-config {name}"));
            } else if sets_kubelet(&old) && !kubelets.is_empty() {
                found.push(format!(
                    "{one_only}, and has {its}; merge them, and add --remove-config {name}"
                ));
            }
        }
    }
    found.extend(new.iter().filter_map(ignored_field));
    if is_in_place {
        found.extend(new.iter().filter_map(first_boot_part));
    }
    found
}

/// A PerformanceProfile generates a KubeletConfig.
fn sets_kubelet(manifest: &Value) -> bool {
    manifest["kind"] == "KubeletConfig" || manifest["kind"] == PROFILE
}

/// No API server sees these manifests, and the operator drops what it does not know.
fn ignored_field(manifest: &Value) -> Option<String> {
    let known: &[&str] = match manifest["kind"].as_str()? {
        "MachineConfig" => &[
            "baseOSExtensionsContainerImage",
            "config",
            "extensions",
            "fips",
            "kernelArguments",
            "kernelType",
            "osImageURL",
        ],
        "KubeletConfig" => &[
            "autoSizingReserved",
            "kubeletConfig",
            "logLevel",
            "machineConfigPoolSelector",
            "tlsSecurityProfile",
        ],
        "ContainerRuntimeConfig" => &["containerRuntimeConfig", "machineConfigPoolSelector"],
        _ => return None,
    };
    let mut fields = manifest["spec"].as_object()?.keys();
    let field = fields.find(|field| !known.contains(&field.as_str()))?;
    Some(format!(
        "would ignore spec.{field} of {}; keep only {}",
        title(manifest),
        known.join(", ")
    ))
}

fn first_boot_part(manifest: &Value) -> Option<String> {
    let ignition = &manifest["spec"]["config"];
    let mut parts = FIRST_BOOT_ONLY.into_iter();
    let (section, part) = parts.find(|&(section, part)| !ignition[section][part][0].is_null())?;
    Some(format!(
        "is updated in place, and a change of {section}.{part} in {} degrades its nodes; leave that \
         out, or accept this check if the nodes were installed with it",
        title(manifest)
    ))
}
