//! The change that waits in a paused pool. Like [`crate::config_change`], it holds only names.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::views::{
    ClusterVersion, ConfigurationName, MachineConfigPool, Node, View as _,
};
use windlass_cluster::{Cluster, PoolName, Query, RenderedConfig, membership};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{LIST_POOLS, Permission, READ_VERSION, on};
use windlass_common::release::{Minor, Release, present};
use windlass_common::text::list;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::image_mode::ImageMode;
use windlass_openshift::pool::{PoolState, target};
use windlass_openshift::rendering::{READ_RENDERED, release_of};

use crate::config_change::{ConfigPart, ConfigParts, difference, read_parts};

/// A short plan counts the rest.
const MAX_NAMED: usize = 12;

/// How a pool's target differs from what its nodes have.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WaitingChange {
    pub pool: PoolName,
    pub target: RenderedConfig,
    pub nodes: u32,
    /// How many of them have not been chosen for the target.
    pub waiting: u32,
    /// How many of those reboot, unless a node disruption policy says otherwise.
    pub reboots: u32,
    /// Whether the others may drain.
    pub may_drain: bool,
    /// The cluster's release, if some nodes get it only with this change.
    pub release: Option<String>,
    /// The MachineConfigs that the difference comes from.
    pub sources: Vec<String>,
    pub what: Vec<String>,
    /// Whether a configuration is gone, or the login may not read it.
    pub is_unread: bool,
    /// What the count of reboots relies on.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub assumes: BTreeSet<String>,
}

/// The last part of a configuration's name. Pools with the same content share it.
pub fn content_of(config: &RenderedConfig) -> &str {
    config.as_str().rsplit('-').next().unwrap_or_default()
}

impl WaitingChange {
    /// The change in one line, without the release and the effect.
    pub fn names(&self) -> String {
        let what = if self.is_unread {
            "what differs is not known, since this login may not read the MachineConfigs, or one \
             is gone"
                .to_owned()
        } else if self.what.is_empty() {
            "nothing differs but the configuration's name".to_owned()
        } else {
            self.what.join(", ")
        };
        match self.sources.as_slice() {
            [] => what,
            [one] => format!("MachineConfig {one}: {what}"),
            several => format!("MachineConfigs {}: {what}", several.join(", ")),
        }
    }

    /// With only the first few of its names.
    #[must_use]
    pub fn abridged(&self) -> Self {
        Self {
            sources: list::entries(&self.sources, MAX_NAMED),
            what: list::entries(&self.what, MAX_NAMED),
            ..self.clone()
        }
    }

    pub fn effect(&self) -> String {
        let effect = match self.reboots {
            _ if self.is_unread => "its nodes may reboot".to_owned(),
            0 if self.may_drain => "by default no node reboots, but nodes may drain".to_owned(),
            0 => "by default no node drains or reboots".to_owned(),
            1 => "1 node reboots".to_owned(),
            nodes => format!("{nodes} nodes reboot"),
        };
        if self.assumes.is_empty() {
            return effect;
        }
        let assumes: Vec<&str> = self.assumes.iter().map(String::as_str).collect();
        format!("{effect} (assuming {})", assumes.join(" and "))
    }

    /// Those of the paused pools outside the control plane. Refuses one with its own image.
    pub(crate) async fn all(
        cluster: &Cluster,
        release: &Release,
    ) -> Result<Vec<Self>, ActivityError> {
        let mut pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        pools.sort_by(|a, b| a.name().cmp(b.name()));
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        refuse_images(cluster, &pools, &nodes).await?;
        let mut all = Vec::new();
        for pool in &pools {
            let members = members(pool, &pools, &nodes);
            let waits = members.iter().any(|node| lacks(node, target(pool)))
                || PoolState::of(pool).waits_for_update() && !members.is_empty();
            if waits && pool.spec.paused && !pool.is_required_for_upgrade() {
                all.push(Self::read(cluster, release, pool, target(pool), &members).await?);
            }
        }
        Ok(all)
    }

    fn none(pool: PoolName, target: RenderedConfig) -> Self {
        Self {
            pool,
            target,
            nodes: 0,
            waiting: 0,
            reboots: 0,
            may_drain: false,
            release: None,
            sources: Vec::new(),
            what: Vec::new(),
            is_unread: false,
            assumes: BTreeSet::new(),
        }
    }

    async fn read(
        cluster: &Cluster,
        release: &Release,
        pool: &MachineConfigPool,
        target: &str,
        members: &[&Node],
    ) -> Result<Self, ActivityError> {
        let mut by_config: BTreeMap<&str, Vec<&Node>> = BTreeMap::new();
        for &node in members.iter().filter(|node| lacks(node, target)) {
            let same = by_config.entry(node.desired_config()).or_default();
            same.push(node);
        }
        let mut change = Self::none(PoolName::new(pool.name()), RenderedConfig::new(target));
        change.nodes = count(members);
        let new = read_parts(cluster, target).await?;
        let version = release.version.to_string();
        let minor = Minor::of(&release.version);
        let kubelet = minor.kubernetes();
        let mut earlier = Vec::new();
        let mut changed = BTreeMap::new();
        for (config, nodes) in by_config {
            let old = read_parts(cluster, config).await?;
            changed.extend(change.add(old.as_ref().zip(new.as_ref()), &nodes, minor));
            earlier.extend(old);
            let is_behind = match release_of(cluster, config).await? {
                Some(theirs) => theirs != version,
                None => nodes.iter().any(|it| it.kubelet_minor().is_some_and(|it| it < kubelet)),
            };
            if is_behind {
                change.release = Some(version.clone());
            }
        }
        let what = changed.iter().map(|(part, how)| part.describe() + how);
        change.what = what.collect();
        let mut configs = Vec::new();
        for source in pool.spec.configuration.source.iter().filter(|_| !changed.is_empty()) {
            let parts = read_parts(cluster, &source.name).await?;
            configs.push((source.name.as_str(), parts.unwrap_or_default()));
        }
        let mut sources = added_and_removed(&pool.status.configuration, &pool.spec.configuration);
        if let Some(new) = &new {
            configs.retain(|(_, own)| earlier.iter().any(|old| contributes(own, old, new)));
            sources.extend(configs.into_iter().map(|(name, _)| name.to_owned()));
        }
        change.sources = Vec::from_iter(sources);
        Ok(change)
    }

    /// Counts the nodes that go from one configuration to another. Returns what differs, and how.
    fn add(
        &mut self,
        configs: Option<(&ConfigParts, &ConfigParts)>,
        nodes: &[&Node],
        release: Minor,
    ) -> Vec<(ConfigPart, &'static str)> {
        self.waiting += count(nodes);
        let Some((old, new)) = configs else {
            self.is_unread = true;
            self.reboots += count(nodes);
            return Vec::new();
        };
        let changed = difference(old, new);
        let is_spared_in = |minor| changed.iter().all(|part| part.needs_no_reboot(minor));
        // A pool with an image of its own may build a new one for any change.
        let has_image = nodes.iter().any(|node| node.desired_image().is_some());
        if has_image || !is_spared_in(release) {
            self.reboots += count(nodes);
        } else {
            self.may_drain |= changed.iter().any(ConfigPart::may_drain);
            // The later entries of the daemon's list may have come with a patch.
            if release <= Minor::new(4, 18) && !is_spared_in(Minor::new(4, 13)) {
                self.assumes.insert(format!("a recent patch of {release}"));
            }
        }
        if !changed.is_empty() && changed.iter().all(|part| part.follows_policy(release)) {
            self.assumes.insert("no node disruption policy".to_owned());
        }
        let how = |part: &ConfigPart| match (old.contains_key(part), new.contains_key(part)) {
            (false, _) => " (new)",
            (_, false) => " (removed)",
            (true, true) => "",
        };
        changed.iter().map(|it| (it.clone(), how(it))).collect()
    }
}

/// A new image keeps the name of the configuration, and approvals know only that name.
pub(crate) async fn refuse_images(
    cluster: &Cluster,
    pools: &[MachineConfigPool],
    nodes: &[Node],
) -> Result<(), ActivityError> {
    let with_image = ImageMode::read(cluster).await?.pools(pools, nodes);
    let Some(pool) = with_image.iter().find(|pool| pool.spec.paused) else {
        return Ok(());
    };
    let message = format!(
        "pool {} has its own image (MachineOSConfig), and --to current can't tell one build from \
         the next, so nodes could get a change without an approval; unpause that pool by hand when \
         its nodes may reboot, or name the release of an unfinished update with --to",
        pool.name()
    );
    Err(ActivityError::permanent("own-image", message))
}

fn count(nodes: &[&Node]) -> u32 {
    u32::try_from(nodes.len()).unwrap_or(u32::MAX)
}

/// A node that is still joining has no configuration yet.
fn lacks(node: &Node, target: &str) -> bool {
    !node.desired_config().is_empty() && node.desired_config() != target
}

fn members<'a>(
    pool: &MachineConfigPool,
    pools: &[MachineConfigPool],
    nodes: &'a [Node],
) -> Vec<&'a Node> {
    let is_in =
        |node: &&Node| membership(node, pools.iter()).is_some_and(|it| it.name() == pool.name());
    nodes.iter().filter(is_in).collect()
}

/// The pool itself says this, also to a login that may not read MachineConfigs.
fn added_and_removed(old: &ConfigurationName, new: &ConfigurationName) -> BTreeSet<String> {
    if old.source.is_empty() {
        return BTreeSet::new();
    }
    let added = new.source.iter().filter(|it| !old.source.contains(it));
    let removed = old.source.iter().filter(|it| !new.source.contains(it));
    let removed = removed.map(|it| format!("{} (removed)", it.name));
    added.map(|it| it.name.clone()).chain(removed).collect()
}

/// Whether a MachineConfig has a value that the `new` configuration has, and the `old` one lacks.
/// Its place among the others says little, since keys, arguments and drop-ins are merged.
fn contributes(own: &ConfigParts, old: &ConfigParts, new: &ConfigParts) -> bool {
    own.keys().any(|part| {
        let [own, old, new] =
            [own, old, new].map(|it| it.get(part).map_or_else(Vec::new, |it| leaves("", it)));
        own.iter().any(|it| new.contains(it) && !old.contains(it))
    })
}

/// The plain values in a field, each with the name of the nearest field.
fn leaves<'a>(name: &'a str, value: &'a Value) -> Vec<(&'a str, &'a Value)> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(items) => items.iter().flat_map(|it| leaves(name, it)).collect(),
        Value::Object(fields) => fields.iter().flat_map(|(key, it)| leaves(key, it)).collect(),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => vec![(name, value)],
    }
}

/// Reads how this target differs from what the pool's nodes have.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindWaitingChange {
    pub pool: PoolName,
    pub target: RenderedConfig,
}

impl ClusterActivity for FindWaitingChange {
    card!("find-waiting-change", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = WaitingChange;

    fn summary(&self) -> String {
        format!("find out what the nodes of pool {} would get", self.pool)
    }

    fn assumed(&self) -> Option<WaitingChange> {
        Some(WaitingChange::none(self.pool.clone(), self.target.clone()))
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION, LIST_POOLS, READ_RENDERED, on("list", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaitingChange, ActivityError> {
        let cluster = cx.world();
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let release = present(&version)?;
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let Some(pool) = pools.iter().find(|it| it.name() == self.pool.as_str()) else {
            return Ok(WaitingChange::none(self.pool, self.target));
        };
        let members = members(pool, &pools, &nodes);
        WaitingChange::read(cluster, &release, pool, self.target.as_str(), &members).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::config_change::parts;

    fn file(path: &str, contents: &str) -> Value {
        json!({"config": {"storage": {"files": [{"path": path, "contents": contents}]}}})
    }

    /// upstream: changes-that-reload
    #[test]
    fn a_change_has_names_and_an_effect_but_no_content() {
        let node: Node = from_value(json!({"metadata": {"name": "worker-0"}})).unwrap();
        let [secret, rules] = ["/var/lib/kubelet/config.json", "/etc/containers/registries.conf"];
        let arguments = |list: &[&str]| json!({"kernelArguments": list});
        for (old, new, what, effect) in [
            (
                arguments(&["nosmt", "audit=0"]),
                arguments(&["audit=1 key=\"a hunter2\""]),
                "kernel argument audit, kernel argument key (new), kernel argument nosmt (removed)",
                "1 node reboots",
            ),
            (
                arguments(&["a", "b"]),
                arguments(&["b", "a"]),
                "spec.kernelArguments",
                "1 node reboots",
            ),
            (
                file("/etc/chrony.conf", "a"),
                file("/etc/chrony.conf", "hunter2"),
                "file /etc/chrony.conf",
                "1 node reboots",
            ),
            (
                file(secret, "a"),
                file(secret, "hunter2"),
                "the pull secret",
                "by default no node drains or reboots",
            ),
            (
                file(rules, "a"),
                file(rules, "hunter2"),
                "file /etc/containers/registries.conf",
                "by default no node reboots, but nodes may drain",
            ),
        ] {
            let [old, new] = [old, new].map(|spec| parts(json!({"spec": spec})));
            let mut change = WaitingChange::none("worker".into(), "r".into());
            let changed = change.add(Some((&old, &new)), &[&node], Minor::new(4, 16));
            let named = changed.iter().map(|(part, how)| part.describe() + how);
            assert_eq!(named.collect::<Vec<_>>().join(", "), what);
            assert_eq!(change.effect(), effect);
        }
        let mut unread = WaitingChange::none("worker".into(), "r".into());
        assert!(unread.add(None, &[&node], Minor::new(4, 16)).is_empty());
        assert!(unread.names().contains("may not read the MachineConfigs"));
        assert_eq!(unread.effect(), "its nodes may reboot");
    }

    #[test]
    fn the_sources_are_those_added_or_removed_and_those_with_a_new_value() {
        let config = |names: &[&str]| -> ConfigurationName {
            let source: Vec<Value> = names.iter().map(|it| json!({"name": it})).collect();
            from_value(json!({"name": "r", "source": source})).unwrap()
        };
        let listed = |old, new| Vec::from_iter(added_and_removed(&config(old), &config(new)));
        assert_eq!(listed(&["a", "b"], &["a", "c"]), ["b (removed)", "c"]);
        assert_eq!(listed(&[], &["a"]), [""; 0]);

        let merged: [fn(&[&str]) -> Value; 4] = [
            |it| json!({"config": {"passwd": {"users": [{"name": "core", "sshAuthorizedKeys": it}]}}}),
            |it| json!({"config": {"systemd": {"units": [{"name": "crio.service", "dropins": it}]}}}),
            |it| json!({"kernelArguments": it}),
            |it| json!({"extensions": it}),
        ];
        for spec in merged {
            let with = |values: &[&str]| parts(json!({"spec": spec(values)}));
            let [old, new] = [with(&["a=1"]), with(&["a=2", "a=1"])];
            assert!(contributes(&with(&["a=2"]), &old, &new));
            assert!(!contributes(&with(&["a=1"]), &old, &new));
        }
        let with = |contents: &str| parts(json!({"spec": file("/a", contents)}));
        assert!(contributes(&with("new"), &with("old"), &with("new")));
        assert!(!contributes(&with("overridden"), &with("old"), &with("new")));
    }

    #[test]
    fn the_effect_depends_on_the_release_and_says_what_it_assumes() {
        let node: Node = from_value(json!({"metadata": {"name": "worker-0"}})).unwrap();
        let signatures = "/etc/containers/registries.d/a.yaml";
        let bundle = "/etc/pki/ca-trust/source/anchors/openshift-config-user-ca-bundle.crt";
        for (path, minor, reboots, end) in [
            (signatures, 15, 1, "1 node reboots"),
            (signatures, 16, 0, "(assuming a recent patch of 4.16)"),
            (bundle, 13, 1, "1 node reboots"),
            (bundle, 20, 0, "(assuming no node disruption policy)"),
            ("/etc/motd", 17, 1, "(assuming no node disruption policy)"),
        ] {
            let [old, new] = ["a", "b"].map(|it| parts(json!({"spec": file(path, it)})));
            let mut change = WaitingChange::none("worker".into(), "r".into());
            change.add(Some((&old, &new)), &[&node], Minor::new(4, minor));
            assert_eq!((change.reboots, change.may_drain), (reboots, false));
            assert!(change.effect().ends_with(end), "{}", change.effect());
        }
    }
}
