//! Fast-forwards a snapshot taken during an update to the end of that update.
//!
//! The simulated operators start idle. Paused pools are not part of the update and stay on their
//! nodes' release.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{SnapshotFile, pool_of, rank};
use crate::clock::rfc3339;
use crate::store::resources::{MACHINECONFIGPOOLS, MACHINECONFIGS, NODES};
use crate::store::{ApiError, Store};
use crate::world::graph::Release;
use crate::world::json::{
    ConditionValue, annotate, annotation, condition_is, name, set_condition, text,
};
use crate::world::pools::{WAITING_TAINT, mco};
use crate::world::render::{prepared_for, rendered_object, selected};

impl SnapshotFile {
    /// Whether the version operator was applying a release.
    pub(super) fn is_updating(&self) -> bool {
        let partial = |v: &Value| text(v, "/status/history/0/state") == "Partial";
        self.one("ClusterVersion")
            .is_some_and(|v| condition_is(v, "Progressing", "True") || partial(v))
    }

    /// The same cluster with the update completed.
    pub(super) fn settled(mut self) -> Self {
        let updating = self.is_updating();
        let moving = self.moving_nodes();
        let taken = rfc3339(self.taken);
        for object in &mut self.objects {
            match object["kind"].as_str() {
                Some("ClusterVersion") if updating => complete(object, &taken),
                Some("ClusterOperator") if updating => rest(object),
                Some("Node") if moving.contains(name(object)) => arrive(object),
                _ => {}
            }
        }
        self
    }

    /// Nodes that the machine-config operator was updating, or would have: those behind the target
    /// of a pool that is not paused.
    fn moving_nodes(&self) -> BTreeSet<String> {
        let mut pools: Vec<&Value> = self.of("MachineConfigPool").collect();
        pools.sort_by_key(|pool| (rank(name(pool)), name(pool)));
        let behind = |node: &&Value| {
            let pool = pools
                .iter()
                .find(|pool| Some(name(pool)) == pool_of(&pools, node));
            let target = pool
                .filter(|pool| pool["spec"]["paused"] != true)
                .map(|pool| text(pool, "/spec/configuration/name"));
            let config = |key: &str| annotation(node, &mco(key));
            !config("currentConfig").is_empty()
                && (config("currentConfig") != config("desiredConfig")
                    || target.is_some_and(|target| {
                        !target.is_empty() && target != config("currentConfig")
                    }))
        };
        self.of("Node")
            .filter(behind)
            .map(|node| name(node).to_owned())
            .collect()
    }

    /// By pool: the nodes that have not been chosen for its target.
    fn waiting_nodes(&self) -> BTreeMap<String, Vec<String>> {
        let desired: BTreeMap<&str, &str> = self
            .of("Node")
            .map(|node| (name(node), annotation(node, &mco("desiredConfig"))))
            .collect();
        let mut all: BTreeMap<_, _> = self.nodes_by_pool().into_iter().collect();
        for pool in self.of("MachineConfigPool") {
            let target = text(pool, "/spec/configuration/name");
            if let Some(nodes) = all.get_mut(name(pool)) {
                nodes.retain(|node| desired.get(node.as_str()) != Some(&target));
            }
        }
        all
    }

    /// Paused pools whose nodes run an older release than the control plane, with that release.
    fn held_back(&self) -> BTreeMap<String, Release> {
        let nodes = self.waiting_nodes();
        let history = self
            .one("ClusterVersion")
            .and_then(|v| v["status"]["history"].as_array())
            .into_iter()
            .flatten();
        let older: Vec<Release> = history
            .skip(1)
            .map(|entry| Release::unlisted(text(entry, "/version")))
            .collect();
        let paused = self.of("MachineConfigPool").filter(|pool| {
            pool["spec"]["paused"] == true
                && text(pool, "/spec/configuration/name")
                    != text(pool, "/status/configuration/name")
        });
        let running = |pool: &Value| {
            let first = nodes.get(name(pool))?.first()?;
            let kubelet = text(
                self.of("Node").find(|node| name(node) == first)?,
                "/status/nodeInfo/kubeletVersion",
            );
            let release = older
                .iter()
                .find(|release| minor(&release.kubelet()) == minor(kubelet))?;
            Some((name(pool).to_owned(), release.clone()))
        };
        paused.filter_map(running).collect()
    }

    /// Keeps the waiting nodes of paused pools on their old release.
    pub(super) fn hold_back(&self, store: &Store) -> Result<(), ApiError> {
        let nodes = self.waiting_nodes();
        for (pool, release) in self.held_back() {
            let Some(object) = store.get(&MACHINECONFIGPOOLS, None, &pool) else {
                continue;
            };
            let configs = store.list(&MACHINECONFIGS);
            let target = text(&object, "/spec/configuration/name");
            let plugin = configs
                .iter()
                .find(|config| name(config) == target)
                .and_then(|config| prepared_for(config));
            let old = rendered_object(
                &pool,
                &selected(
                    &object["spec"]["machineConfigSelector"],
                    configs.iter().map(|config| &**config),
                ),
                &release,
                plugin.unwrap_or_default().into(),
            );
            let config = name(&old).to_owned();
            store.create(&MACHINECONFIGS, old)?;
            for node in nodes.get(&pool).into_iter().flatten() {
                store.modify(&NODES, None, node, |node| {
                    for key in ["currentConfig", "desiredConfig"] {
                        annotate(node, &mco(key), &config);
                    }
                })?;
            }
            let size = object["status"]["machineCount"].as_u64().unwrap_or(0);
            let updated = size.saturating_sub(nodes.get(&pool).map_or(0, Vec::len) as u64);
            store.modify(&MACHINECONFIGPOOLS, None, &pool, |pool| {
                let waits = ConditionValue::new(
                    "False",
                    "",
                    format!("Pool is paused; will not update to {target}"),
                );
                pool["status"]["configuration"] = json!({ "name": config });
                pool["status"]["updatedMachineCount"] = json!(updated);
                pool["status"]["readyMachineCount"] = json!(updated);
                set_condition(pool, "Updated", &ConditionValue::no(), self.taken);
                set_condition(pool, "Updating", &waits, self.taken);
            })?;
        }
        Ok(())
    }
}

/// The minor version of a kubelet, as text.
fn minor(kubelet: &str) -> Option<&str> {
    kubelet.split('.').nth(1)
}

/// Marks the release that was being applied as completed.
fn complete(version: &mut Value, now: &str) {
    let desired = version["status"]["desired"].clone();
    let history = version["status"]["history"].as_array_mut();
    if let Some(newest) = history
        .and_then(|history| history.first_mut())
        .filter(|entry| entry["version"] == desired["version"])
    {
        newest["state"] = json!("Completed");
        newest["completionTime"] = json!(now);
    }
}

/// Marks an operator as done progressing. Its other conditions may outlast the update.
fn rest(operator: &mut Value) {
    let conditions = operator["status"]["conditions"]
        .as_array_mut()
        .into_iter()
        .flatten();
    for condition in conditions
        .filter(|condition| condition["type"] == "Progressing" && condition["status"] == "True")
    {
        (condition["status"], condition["reason"]) = (json!("False"), json!("AsExpected"));
    }
}

/// Clears a node's update state: the cordon, the reboot and the previous version.
fn arrive(node: &mut Value) {
    let spec = node["spec"].as_object_mut();
    spec.map(|spec| spec.remove("unschedulable"));
    if let Some(taints) = node["spec"]["taints"].as_array_mut() {
        taints.retain(|taint| {
            let key = text(taint, "/key");
            key != WAITING_TAINT && !key.starts_with("node.kubernetes.io/")
        });
    }
    if let Some(status) = node["status"].as_object_mut() {
        status.remove("conditions");
    }
    if let Some(info) = node["status"]["nodeInfo"].as_object_mut() {
        info.retain(|key, _| key == "architecture");
    }
}
