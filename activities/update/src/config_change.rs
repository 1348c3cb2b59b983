//! Says how two rendered configurations differ. They hold secrets, so only names leave this file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::views::{MachineConfig, MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, PoolName, Query, RenderedConfig, membership};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{LIST_POOLS, Permission, on};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::rendering::{READ_RENDERED, release_of};

const PULL_SECRET: &str = "/var/lib/kubelet/config.json";
const MIRROR_RULES: &str = "/etc/containers/registries.conf";
const KERNEL_ARGUMENTS: &str = "kernelArguments";
const ALWAYS: Minor = Minor::new(4, 0);

/// The files and directories that need no reboot, and since which release.
const WITHOUT_REBOOT: [(&str, Minor); 9] = [
    (PULL_SECRET, ALWAYS),
    (MIRROR_RULES, ALWAYS),
    ("/etc/kubernetes/kubelet-ca.crt", ALWAYS),
    ("/etc/containers/policy.json", ALWAYS),
    ("/etc/machine-config-daemon/no-reboot/containers-gpg.pub", ALWAYS),
    ("/etc/pki/ca-trust/source/anchors/openshift-config-user-ca-bundle.crt", Minor::new(4, 14)),
    ("/etc/containers/registries.d", Minor::new(4, 16)),
    ("/etc/nmstate/openshift", Minor::new(4, 16)),
    ("/etc/crio/policies", Minor::new(4, 18)),
];

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindConfigChange {
    pub pool: PoolName,
    pub from: RenderedConfig,
    pub to: RenderedConfig,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ConfigChange {
    /// Empty if a configuration is gone, or the login may not read it.
    pub what: Vec<String>,
    /// How many nodes of the pool get to the new one without a drain or a reboot.
    pub spared: u32,
    /// How many others have the earlier one.
    pub again: u32,
}

impl ClusterActivity for FindConfigChange {
    card!("find-config-change", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ConfigChange;

    fn summary(&self) -> String {
        format!("find out what has changed for pool {}", self.pool)
    }

    fn assumed(&self) -> Option<ConfigChange> {
        Some(ConfigChange::default())
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_POOLS, READ_RENDERED, on("list", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ConfigChange, ActivityError> {
        let cluster = cx.world();
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let mut by_config = BTreeMap::from([(self.from.as_str(), 0_u32)]);
        for node in &nodes {
            if membership(node, pools.iter()).is_some_and(|it| it.name() == self.pool.as_str()) {
                *by_config.entry(node.desired_config()).or_default() += 1;
            }
        }
        by_config.retain(|config, _| !config.is_empty() && *config != self.to.as_str());
        let new = read_parts(cluster, self.to.as_str()).await?;
        let version = release_of(cluster, self.to.as_str()).await?;
        let release = version.and_then(|it| it.parse().ok()).map_or(ALWAYS, |it| Minor::of(&it));
        let mut change = ConfigChange::default();
        for (config, count) in by_config {
            let changed = match (read_parts(cluster, config).await?, &new) {
                (Some(old), Some(new)) => difference(&old, new),
                (None, _) | (_, None) => BTreeSet::new(),
            };
            let is_spared = !changed.is_empty()
                && changed.iter().all(|it| it.needs_no_reboot(release) && !it.may_drain());
            if is_spared {
                change.spared += count;
            }
            if config == self.from.as_str() {
                change.what = names(&changed);
                change.again = if is_spared { 0 } else { count };
            }
        }
        Ok(change)
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConfigPart {
    /// Of the `spec`, such as `kernelArguments`; `config` is the rest of the Ignition config.
    Field(String),
    /// Without its value, which may be a secret.
    KernelArgument(String),
    Unit(String),
    File(String),
    Users,
}

pub(crate) type ConfigParts = BTreeMap<ConfigPart, Value>;

impl ConfigPart {
    /// Unless a node disruption policy says otherwise.
    pub(crate) fn needs_no_reboot(&self, release: Minor) -> bool {
        match self {
            Self::File(path) => WITHOUT_REBOOT
                .iter()
                .any(|(known, since)| *since <= release && Path::new(path).starts_with(known)),
            Self::Users => true,
            Self::Field(_) | Self::KernelArgument(_) | Self::Unit(_) => false,
        }
    }

    /// Whether the daemon may drain for it even without a reboot.
    pub(crate) fn may_drain(&self) -> bool {
        matches!(self, Self::File(path) if path == MIRROR_RULES)
    }

    /// Whether a node disruption policy can say what it takes.
    pub(crate) fn follows_policy(&self, release: Minor) -> bool {
        release >= Minor::new(4, 17) && matches!(self, Self::File(_) | Self::Unit(_) | Self::Users)
    }

    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Field(name) => format!("spec.{}", name.escape_debug()),
            Self::KernelArgument(name) => format!("kernel argument {}", name.escape_debug()),
            Self::Unit(name) => format!("unit {}", name.escape_debug()),
            Self::File(path) if path == PULL_SECRET => "the pull secret".to_owned(),
            Self::File(path) => format!("file {}", path.escape_debug()),
            Self::Users => "SSH keys or passwords".to_owned(),
        }
    }
}

pub(crate) async fn read_parts(
    cluster: &Cluster,
    name: &str,
) -> Result<Option<ConfigParts>, ActivityError> {
    match cluster.get_value(MachineConfig::RESOURCE, None, name).await {
        Err(error) if error.is_forbidden() => Ok(None),
        read => Ok(read?.map(parts)),
    }
}

pub(crate) fn parts(mut config: Value) -> ConfigParts {
    let mut take = |parent: &str, key: &str| {
        let fields = config.pointer_mut(parent).and_then(Value::as_object_mut);
        fields.and_then(|it| it.remove(key)).unwrap_or_default()
    };
    let users = take("/spec/config", "passwd");
    let files = take("/spec/config/storage", "files");
    let units = take("/spec/config/systemd", "units");
    let mut parts = BTreeMap::from([(ConfigPart::Users, users)]);
    for file in files.as_array().into_iter().flatten() {
        let path = file["path"].as_str().unwrap_or_default();
        parts.insert(ConfigPart::File(path.to_owned()), file.clone());
    }
    for unit in units.as_array().into_iter().flatten() {
        let name = unit["name"].as_str().unwrap_or_default();
        parts.insert(ConfigPart::Unit(name.to_owned()), unit.clone());
    }
    let entries = config["spec"][KERNEL_ARGUMENTS].as_array();
    let entries = entries.into_iter().flatten().filter_map(Value::as_str);
    for argument in entries.flat_map(arguments) {
        let name = argument.split('=').next().unwrap_or_default();
        let part = parts.entry(ConfigPart::KernelArgument(name.to_owned()));
        if let Value::Array(values) = part.or_insert_with(|| Value::Array(Vec::new())) {
            values.push(argument.into());
        }
    }
    for (name, value) in config["spec"].as_object().into_iter().flatten() {
        parts.insert(ConfigPart::Field(name.clone()), value.clone());
    }
    parts
}

/// An entry may hold several, and a value in quotes may hold spaces.
fn arguments(entry: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let words = entry.split(move |sign: char| {
        is_quoted ^= sign == '"';
        sign.is_whitespace() && !is_quoted
    });
    words.filter(|word| !word.is_empty())
}

pub(crate) fn difference(old: &ConfigParts, new: &ConfigParts) -> BTreeSet<ConfigPart> {
    let all = old.keys().chain(new.keys());
    let changed = all.filter(|part| old.get(*part) != new.get(*part));
    let mut changed: BTreeSet<ConfigPart> = changed.cloned().collect();
    // The field alone stands for another order.
    if changed.iter().any(|part| matches!(part, ConfigPart::KernelArgument(_))) {
        changed.remove(&ConfigPart::Field(KERNEL_ARGUMENTS.to_owned()));
    }
    changed
}

fn names(changed: &BTreeSet<ConfigPart>) -> Vec<String> {
    changed.iter().map(ConfigPart::describe).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// upstream: changes-without-reboot
    #[test]
    fn a_change_is_named_without_its_content() {
        let old = json!({"spec": {"kernelArguments": [], "config": {
            "passwd": {"users": []},
            "storage": {"files": [{"path": PULL_SECRET, "contents": ""}, {"path": "/a", "mode": 1}]},
            "systemd": {"units": [{"name": "b.service", "contents": ""}]},
        }}});
        for (field, name, is_spared) in [
            ("/config/storage/files/0/contents", "the pull secret", true),
            ("/config/passwd/users", "SSH keys or passwords", true),
            ("/config/storage/files/1/mode", "file /a", false),
            ("/config/systemd/units/0/contents", "unit b.service", false),
            ("/kernelArguments", "spec.kernelArguments", false),
        ] {
            let mut new = old.clone();
            *new["spec"].pointer_mut(field).unwrap() = json!("secret");
            let changed = difference(&parts(old.clone()), &parts(new));
            assert_eq!(names(&changed), [name]);
            assert_eq!(changed.iter().all(|it| it.needs_no_reboot(ALWAYS)), is_spared);
        }
    }
}
