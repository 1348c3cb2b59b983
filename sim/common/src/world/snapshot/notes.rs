//! Differences between a snapshot and its simulated cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{CapturedKind, SnapshotFile, describe};
use crate::world::json::{condition_is, name, text};
use crate::world::operators::OPERATORS;
use crate::world::placement::is_windows;
use crate::world::render::ROLE;

impl SnapshotFile {
    /// Describes how a rehearsal will differ from the real cluster, one line each.
    pub fn notes(&self) -> Vec<String> {
        let mut notes: Vec<String> = self.unread.iter().map(|what| unread(what)).collect();
        notes.extend(self.gaps.iter().cloned());
        if !self.incomplete.is_empty() {
            let missing = self.incomplete.join(", ");
            notes.push(format!("the dump does not have all {missing}, so a real run may differ"));
        }
        if self.graph.is_none() {
            notes.push(
                "the update graph is not in the snapshot; it is generated from the version"
                    .to_owned(),
            );
        }
        notes.extend(self.foreign());
        notes.extend(self.version());
        notes.extend(self.operators());
        notes.extend(self.passing_note());
        notes.extend(self.pools());
        notes.extend(self.nodes());
        notes.extend(self.workloads());
        notes
    }

    fn foreign(&self) -> Option<String> {
        let foreign: BTreeSet<&str> = self
            .objects
            .iter()
            .filter(|o| CapturedKind::of(o).is_none())
            .map(|o| text(o, "/kind"))
            .collect();
        (!foreign.is_empty())
            .then(|| format!("kinds that are not simulated are left out: {}", joined(foreign)))
    }

    fn version(&self) -> Vec<String> {
        let Some(version) = self.one("ClusterVersion") else {
            return vec![];
        };
        let mut notes = vec![];
        if let Some(channel) = self.substitute_channel() {
            notes.push(match text(version, "/spec/channel") {
                "" => format!("the cluster has no channel; the rehearsal uses {channel}"),
                own => format!("channel {own} is not simulated; the rehearsal uses {channel}"),
            });
        }
        if let Some(previous) = self.repeats_from() {
            notes.push(format!(
                "an update was in progress, with only the control plane left; the rehearsal \
                 repeats that update from {previous}"
            ));
        } else if self.is_updating() && version["status"]["history"][1].is_null() {
            notes.push(
                "the installation was not finished; the rehearsal starts after it".to_owned(),
            );
        } else if self.is_updating() {
            notes.push(format!(
                "an update was in progress; the rehearsal starts with {} installed on the control \
                 plane",
                text(version, "/status/desired/version")
            ));
        }
        if !text(version, "/spec/upstream").is_empty() {
            notes
                .push("the cluster uses its own update service, which is not simulated".to_owned());
        }
        notes
    }

    fn operators(&self) -> Vec<String> {
        let here: BTreeSet<&str> = self.of("ClusterOperator").map(name).collect();
        let known: BTreeSet<&str> = OPERATORS.iter().map(|operator| operator.name).collect();
        let more: Vec<&str> = here.difference(&known).copied().collect();
        let fewer: Vec<&str> = known.difference(&here).copied().collect();
        let mut notes = vec![];
        if !more.is_empty() {
            notes.push(format!(
                "cluster operators that are not simulated are left out: {}",
                more.join(", ")
            ));
        }
        if !fewer.is_empty() && !here.is_empty() {
            notes.push(format!(
                "cluster operators that are simulated, but not in the snapshot: {}",
                fewer.join(", ")
            ));
        }
        notes
    }

    fn pools(&self) -> Vec<String> {
        let mut notes = vec![];
        let unfinished = self.unfinished_pools();
        for pool in self.of("MachineConfigPool") {
            let pool_name = name(pool);
            let wanted = text(pool, "/spec/configuration/name");
            let has = text(pool, "/status/configuration/name");
            let is_paused = pool["spec"]["paused"] == true;
            if !is_paused && unfinished.contains_key(pool_name) {
                notes.push(format!(
                    "pool {pool_name} was not paused; the rehearsal pauses it, and then updates \
                     its remaining nodes"
                ));
            } else if !is_paused && wanted != has && !has.is_empty() {
                notes.push(format!(
                    "pool {pool_name} was being updated; the rehearsal starts with the pool up \
                     to date"
                ));
            }
            let selector = &pool["spec"]["machineConfigSelector"];
            if !matches!(pool_name, "master" | "worker")
                && !selector.is_null()
                && !is_usual_selector(selector, pool_name)
            {
                notes.push(format!(
                    "pool {pool_name} has a custom machineConfigSelector; simulated with the \
                     configs of worker and its own"
                ));
            }
        }
        notes
    }

    fn nodes(&self) -> Vec<String> {
        let pools = self.nodes_by_pool();
        let placed: BTreeSet<&String> = pools.iter().flat_map(|(_, nodes)| nodes).collect();
        let homeless: Vec<&str> = self
            .of("Node")
            .filter(|node| !is_windows(node))
            .map(name)
            .filter(|node| !placed.contains(&(*node).to_owned()))
            .collect();
        let moving = self.moving_nodes();
        let down: Vec<&str> = self
            .of("Node")
            .filter(|n| !condition_is(n, "Ready", "True") && !moving.contains(name(n)))
            .map(name)
            .collect();
        let mut notes = vec![];
        if !homeless.is_empty() {
            notes.push(format!("nodes without a pool are left out: {}", homeless.join(", ")));
        }
        if !down.is_empty() {
            notes.push(format!(
                "nodes that were not ready stay not ready until they reboot: {}",
                down.join(", ")
            ));
        }
        notes
    }

    fn workloads(&self) -> Vec<String> {
        let mut notes = vec![];
        let sets = self.of("StatefulSet").count();
        if sets > 0 {
            notes.push(format!(
                "{sets} stateful sets are simulated as replica sets: their pods are recreated in \
                 no particular order"
            ));
        }
        let real: BTreeSet<&str> = self.of("Node").map(name).collect();
        let mut lost = vec![];
        let mut strange = BTreeMap::<&str, usize>::new();
        for pod in self.of("Pod") {
            if !real.contains(text(pod, "/spec/nodeName")) {
                lost.push(describe(pod));
                continue;
            }
            let owner = text(pod, "/metadata/ownerReferences/0/kind");
            if !matches!(
                owner,
                "" | "ReplicaSet"
                    | "StatefulSet"
                    | "DaemonSet"
                    | "Node"
                    | "VirtualMachineInstance"
                    | "Cluster"
            ) {
                *strange.entry(owner).or_default() += 1;
            }
        }
        if let Some(first) = lost.first() {
            notes.push(format!("{} pods without a node are left out, e.g. {first}", lost.len()));
        }
        for (owner, pods) in strange {
            notes.push(format!(
                "{pods} pods of {owner} objects are not recreated after an eviction"
            ));
        }
        notes
    }
}

/// How a rehearsal differs when a kind could not be read.
const MISSING: [(&str, &str); 4] = [
    (
        "replicasets",
        "pods of Deployments are not recreated after an eviction, so a budget may block drains \
         that succeed on the real cluster",
    ),
    ("statefulsets", "pods of StatefulSets are not recreated after an eviction"),
    ("poddisruptionbudgets", "no drain waits for a budget"),
    ("pods", "nodes drain immediately"),
];

fn unread(what: &str) -> String {
    let plural = what.split(' ').next().unwrap_or_default();
    let effect = MISSING
        .iter()
        .find(|(kind, _)| *kind == plural)
        .map_or_else(String::new, |(_, effect)| format!(": {effect}"));
    format!(
        "{what} could not be read for the snapshot{effect}; `windlass rbac snapshot` prints the \
         permissions"
    )
}

fn is_usual_selector(selector: &Value, pool: &str) -> bool {
    let values = selector.pointer("/matchExpressions/0/values").and_then(Value::as_array);
    let usual = values.is_some_and(|v| {
        v.len() == 2 && v.iter().any(|r| r == "worker") && v.iter().any(|r| r == pool)
    });
    usual
        && text(selector, "/matchExpressions/0/key") == ROLE
        && text(selector, "/matchExpressions/0/operator") == "In"
}

fn joined(words: BTreeSet<&str>) -> String {
    words.into_iter().collect::<Vec<_>>().join(", ")
}
