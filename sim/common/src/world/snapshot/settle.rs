//! Brings a snapshot taken during an update to a state from which a run can do the rest.
//!
//! The simulated operators start idle, so the control plane is fast-forwarded to its target. The
//! nodes of other pools stay on their release, and their pools are paused.

use std::collections::{BTreeMap, BTreeSet};

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::{SnapshotFile, pool_of, rank};
use crate::clock::rfc3339;
use crate::store::resources::{MACHINECONFIGPOOLS, MACHINECONFIGS, NODES};
use crate::store::{ApiError, Store};
use crate::world::graph::Release;
use crate::world::json::{
    ConditionValue, annotate, annotation, condition, condition_is, name, node_ready, set_condition,
    text, time,
};
use crate::world::pools::{WAITING_TAINT, mco};
use crate::world::render::{prepared_for, rendered_object, selected};

/// A pod that has not been ready for longer than this is broken, not starting.
const POD_START: TimeDelta = TimeDelta::minutes(10);
/// A node that has not been ready for longer than this is lost, not rebooting.
const NODE_BOOT: TimeDelta = TimeDelta::minutes(30);
/// Stands for a configuration that the new release has not rendered yet.
const COMING_CONFIG: &str = "rendered-later";

impl SnapshotFile {
    /// Whether the version operator was applying a release.
    pub(super) fn is_updating(&self) -> bool {
        let partial = |v: &Value| text(v, "/status/history/0/state") == "Partial";
        self.one("ClusterVersion")
            .is_some_and(|v| condition_is(v, "Progressing", "True") || partial(v))
    }

    /// The same cluster with nothing under way.
    pub(super) fn settled(mut self) -> Self {
        let previous = self.repeats_from().map(str::to_owned);
        self.rest_operators();
        self.start_displaced_pods();
        self.stop_pools();
        let updating = self.is_updating();
        let moving = self.moving_nodes();
        let taken = rfc3339(self.taken);
        for object in &mut self.objects {
            match object["kind"].as_str() {
                Some("ClusterVersion") if updating => complete(object, &taken),
                Some("Node") if moving.contains(name(object)) => arrive(object),
                _ => {}
            }
        }
        if let Some(previous) = previous {
            self.take_back(&previous);
        }
        self
    }

    /// Whether the update has yet to reach the machine-config operator, which comes last.
    fn is_before_rendering(&self) -> bool {
        let Some(version) = self.one("ClusterVersion") else {
            return false;
        };
        let operator = self.of("ClusterOperator").find(|it| name(it) == "machine-config");
        let versions = operator.and_then(|it| it["status"]["versions"].as_array());
        let target = &version["status"]["desired"]["version"];
        let mut pools = self.of("MachineConfigPool");
        self.is_updating()
            && versions.into_iter().flatten().all(|it| it["version"] != *target)
            && !pools.any(|pool| name(pool) == "master" && has_new_target(pool))
    }

    /// By pool outside the control plane: the nodes that have yet to get the cluster's release.
    pub(super) fn unfinished_pools(&self) -> BTreeMap<String, BTreeSet<String>> {
        let is_early = self.is_before_rendering();
        let mut pools: Vec<&Value> = self.of("MachineConfigPool").collect();
        pools.sort_by_key(|pool| (rank(name(pool)), name(pool)));
        let mut unfinished = BTreeMap::<String, BTreeSet<String>>::new();
        for node in self.of("Node") {
            let home = pool_of(&pools, node).filter(|it| !matches!(*it, "master" | "arbiter"));
            let Some(pool) = pools.iter().find(|pool| Some(name(pool)) == home) else {
                continue;
            };
            let is_behind = has_new_target(pool)
                && annotation(node, &mco("currentConfig"))
                    != text(pool, "/spec/configuration/name");
            if (is_early || is_behind) && self.older_release(node).is_some() {
                let nodes = unfinished.entry(name(pool).to_owned()).or_default();
                nodes.insert(name(node).to_owned());
            }
        }
        unfinished
    }

    /// Makes the pods ready that were just starting, or whose node was rebooting.
    fn start_displaced_pods(&mut self) {
        let mut rebooting = self.moving_nodes();
        let is_busy = !rebooting.is_empty() || self.is_updating();
        for node in self.of("Node").filter(|node| node_ready(node)) {
            rebooting.remove(name(node));
        }
        for pod in self.objects.iter_mut().filter(|it| it["kind"] == "Pod") {
            let since = condition(pod, "Ready").and_then(|it| time(it, "/lastTransitionTime"));
            if since.map_or(is_busy, |since| self.taken - since < POD_START)
                || rebooting.contains(text(pod, "/spec/nodeName"))
            {
                pod["status"]["conditions"] = json!([{ "type": "Ready", "status": "True" }]);
            }
        }
    }

    /// Pauses the unfinished pools. A node that was draining or rebooting starts again.
    fn stop_pools(&mut self) {
        let is_early = self.is_before_rendering();
        let pools = self.unfinished_pools();
        let taken = rfc3339(self.taken);
        let lost = self.lost_nodes();
        for object in &mut self.objects {
            if object["kind"] == "MachineConfigPool" && pools.contains_key(name(object)) {
                if is_early {
                    object["spec"]["configuration"] = json!({ "name": COMING_CONFIG });
                }
                pause(object, &taken);
            } else if object["kind"] == "Node" && pools.values().any(|it| it.contains(name(object)))
            {
                let current = annotation(object, &mco("currentConfig")).to_owned();
                if annotation(object, &mco("desiredConfig")) != current {
                    annotate(object, &mco("desiredConfig"), &current);
                    if !lost.contains(name(object)) {
                        return_to_service(object);
                    }
                }
            }
        }
    }

    /// The newest of the cluster's earlier releases that fits a node's kubelet, if that is known.
    fn older_release(&self, node: &Value) -> Option<Release> {
        let history = self.one("ClusterVersion")?["status"]["history"].as_array()?;
        let kubelet = text(node, "/status/nodeInfo/kubeletVersion");
        let target = self.version_field("/status/desired/version");
        for entry in history.iter().skip(1) {
            let mut release = Release::unlisted(text(entry, "/version"));
            // A change of architecture keeps the version. Any other payload can stand for the old one.
            release.multi = release.version == target;
            if kubelet.is_empty() || minor(&release.kubelet()) == minor(kubelet) {
                return Some(release);
            }
        }
        None
    }

    /// The oldest release of a paused pool, if one is behind the control plane.
    pub fn unfinished_since(&self) -> Option<String> {
        let oldest = self.held_back().into_values().min_by_key(Release::ordinal)?;
        Some(oldest.version)
    }

    /// Nodes that the machine-config operator was updating, or would have: those behind the target
    /// of a pool that is not paused.
    pub(super) fn moving_nodes(&self) -> BTreeSet<String> {
        let mut pools: Vec<&Value> = self.of("MachineConfigPool").collect();
        pools.sort_by_key(|pool| (rank(name(pool)), name(pool)));
        let behind = |node: &&Value| {
            let pool = pools.iter().find(|pool| Some(name(pool)) == pool_of(&pools, node));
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
        let lost = self.lost_nodes();
        self.of("Node")
            .filter(behind)
            .map(|node| name(node).to_owned())
            .filter(|node| !lost.contains(node))
            .collect()
    }

    fn lost_nodes(&self) -> BTreeSet<String> {
        let mut lost = BTreeSet::new();
        for node in self.of("Node").filter(|node| !node_ready(node)) {
            let since = condition(node, "Ready").and_then(|it| time(it, "/lastTransitionTime"));
            if since.is_some_and(|since| self.taken - since > NODE_BOOT) {
                lost.insert(name(node).to_owned());
            }
        }
        lost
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
        let paused = self
            .of("MachineConfigPool")
            .filter(|pool| pool["spec"]["paused"] == true && has_new_target(pool));
        let running = |pool: &Value| {
            let first = nodes.get(name(pool))?.first()?;
            let node = self.of("Node").find(|node| name(node) == first)?;
            Some((name(pool).to_owned(), self.older_release(node)?))
        };
        paused.filter_map(running).collect()
    }

    /// Keeps the waiting nodes of paused pools on their old release.
    pub(super) fn hold_back(&self, store: &Store) -> Result<(), ApiError> {
        let nodes = self.waiting_nodes();
        let lacks_kubelet =
            |node: &&Value| text(node, "/status/nodeInfo/kubeletVersion").is_empty();
        let unversioned: BTreeSet<&str> = self.of("Node").filter(lacks_kubelet).map(name).collect();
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
            if config == target {
                continue;
            }
            store.create(&MACHINECONFIGS, old)?;
            for node in nodes.get(&pool).into_iter().flatten() {
                store.modify(&NODES, None, node, |node| {
                    for key in ["currentConfig", "desiredConfig"] {
                        annotate(node, &mco(key), &config);
                    }
                    // Without a kubelet in the snapshot, the node was given the control plane's.
                    if unversioned.contains(name(node)) {
                        node["status"]["nodeInfo"]["kubeletVersion"] = json!(release.kubelet());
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

fn has_new_target(pool: &Value) -> bool {
    text(pool, "/spec/configuration/name") != text(pool, "/status/configuration/name")
}

/// Pauses a pool as an earlier run would have, so that the next one continues it.
fn pause(pool: &mut Value, now: &str) {
    if pool["spec"]["paused"] == true {
        return;
    }
    pool["spec"]["paused"] = json!(true);
    pool["metadata"]["managedFields"] = json!([{
        "manager": "windlass",
        "operation": "Update",
        "time": now,
        "fieldsV1": { "f:spec": { "f:paused": {} } },
    }]);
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

/// Clears a node's update state: the cordon, the reboot and the previous version.
fn arrive(node: &mut Value) {
    return_to_service(node);
    if let Some(info) = node["status"]["nodeInfo"].as_object_mut() {
        info.retain(|key, _| key == "architecture");
    }
}

fn return_to_service(node: &mut Value) {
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
}
