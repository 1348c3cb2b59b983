//! Rendered configs that nodes reference: whether they exist, and what switching between them
//! requires.

use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::systems::find_release;
use windlass_sim_common::releases::rules::RegistriesConf;
use windlass_sim_common::store::Preconditions;
use windlass_sim_common::store::resources::{CONFIGMAPS, MACHINECONFIGS, NODES};
use windlass_sim_common::world::config::MCO_IMAGES;
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{annotate, annotation, name, put, text};
use windlass_sim_common::world::placement::is_windows;
use windlass_sim_common::world::pools::mco;
use windlass_sim_common::world::render::PULL_SECRET;

/// Suffix of a node's error for a missing config.
const NOT_FOUND: &str = "not found";

/// The action a node needs to switch configs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ConfigChange {
    /// Only the name changes; the contents are identical.
    Rename,
    /// Only mirror rules, the pull secret or ssh keys change. At most CRI-O is reloaded.
    Reload { drains: bool },
    /// Rewrite the OS and reboot.
    Reboot,
    /// Impossible: this config is missing.
    Missing(String),
}

/// The release of the operator's pod.
pub(super) fn release(cx: &ReconcileContext<'_>) -> Release {
    let images = cx.store.get(&CONFIGMAPS, Some(MCO_IMAGES.0), MCO_IMAGES.1);
    let version = images.as_ref().map_or("", |m| text(m, "/data/releaseVersion"));
    find_release(cx, version)
}

/// The action that takes a node from its current config to `target`.
pub(super) fn change_on(cx: &ReconcileContext<'_>, node: &str, target: &str) -> ConfigChange {
    let node = cx.informer.nodes.get(node);
    let current = node.map_or("", |node| annotation(node, &mco("currentConfig")));
    let config =
        |name: &str| cx.store.get(&MACHINECONFIGS, None, name).ok_or_else(|| name.to_owned());
    match (config(current), config(target)) {
        (Err(missing), _) | (_, Err(missing)) => ConfigChange::Missing(missing),
        (Ok(old), Ok(new)) if old["spec"] == new["spec"] => ConfigChange::Rename,
        (Ok(old), Ok(new)) if needs_no_reboot(&old, &new) => {
            let drains =
                RegistriesConf::of_config(&old).drains_for(&RegistriesConf::of_config(&new));
            ConfigChange::Reload { drains }
        }
        (Ok(_), Ok(_)) => ConfigChange::Reboot,
    }
}

fn needs_no_reboot(old: &Value, new: &Value) -> bool {
    RegistriesConf::is_only_change(&without_credentials(old), &without_credentials(new))
}

/// The daemon writes a pull secret and ssh keys, and takes no further action.
fn without_credentials(config: &Value) -> Value {
    let mut rest = config.clone();
    put(&mut rest["spec"]["config"], "passwd", Value::Null);
    if let Some(Value::Array(files)) = rest.pointer_mut("/spec/config/storage/files") {
        files.retain(|file| file["path"] != PULL_SECRET);
    }
    rest
}

/// The daemon's error if this config has a file in `/usr`, which is read-only but for `/usr/local`.
pub(super) fn write_failure(cx: &ReconcileContext<'_>, config: &str) -> Option<String> {
    let config = cx.store.get(&MACHINECONFIGS, None, config)?;
    let files = config.pointer("/spec/config/storage/files")?.as_array()?;
    let mut paths = files.iter().filter_map(|file| file["path"].as_str());
    let path = paths.find(|it| it.starts_with("/usr/") && !it.starts_with("/usr/local/"))?;
    Some(format!("open {path}: read-only file system"))
}

/// A node's error for a missing config.
pub(super) fn not_found(config: &str) -> String {
    format!("machineconfig.machineconfiguration.openshift.io \"{config}\" {NOT_FOUND}")
}

/// Garbage-collects a deleted pool's rendered configs.
pub(super) fn collect(cx: &ReconcileContext<'_>, pool_uid: &Value) {
    delete_where(cx, |mc| mc.pointer("/metadata/ownerReferences/0/uid") == Some(pool_uid));
}

pub(super) fn delete_where(cx: &ReconcileContext<'_>, goes: impl Fn(&Value) -> bool) {
    for config in cx.store.list(&MACHINECONFIGS).iter().filter(|mc| goes(mc)) {
        if cx.store.delete(&MACHINECONFIGS, None, name(config), &Preconditions::default()).is_err()
        {
            tracing::debug!(config = name(config), "a machine config was already gone");
        }
    }
}

/// Flags nodes whose configs are missing, and recovers those whose configs are back.
pub(super) fn check_node_configs(cx: &ReconcileContext<'_>) {
    for (node, object) in cx.informer.nodes.iter().filter(|(_, object)| !is_windows(object)) {
        let named = ["currentConfig", "desiredConfig"].map(|key| annotation(object, &mco(key)));
        let missing =
            named.into_iter().find(|config| cx.store.get(&MACHINECONFIGS, None, config).is_none());
        let is_missing = annotation(object, &mco("reason")).ends_with(NOT_FOUND);
        let (state, reason) = match missing {
            Some(config) => ("Degraded", not_found(config)),
            None if is_missing => ("Done", String::new()),
            None => continue,
        };
        cx.modify(&NODES, None, node, |n| {
            annotate(n, &mco("state"), state);
            annotate(n, &mco("reason"), &reason);
        });
    }
}
