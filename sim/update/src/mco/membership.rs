//! Pool membership of nodes, and the pools affected by node changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::node_facts::NodeFacts;
use windlass_sim_common::store::resources::{EVENTS, MACHINECONFIGPOOLS, MACHINECONFIGS, NODES};
use windlass_sim_common::world::json::{annotate, name, text};
use windlass_sim_common::world::pools::LABELS_APPLIED;

use super::pool::{PoolMembers, pool_of, pools_selecting};

/// Cached pool membership.
#[derive(Debug, Default)]
pub(super) struct PoolAssignments {
    /// Each node's pool at the last sync; `None` before the first.
    homes: Option<BTreeMap<String, String>>,
    members: BTreeMap<String, Arc<PoolMembers>>,
    /// Nodes that two pools claim.
    disputed: BTreeSet<String>,
}

impl PoolAssignments {
    /// Records node moves and returns their old and new pools. `reshaped` means the pools
    /// themselves changed.
    pub(super) fn follow(
        &mut self,
        cx: &ReconcileContext<'_>,
        pools: &[Arc<Value>],
        reshaped: bool,
    ) -> BTreeSet<String> {
        let primed = self.homes.is_some();
        let homes = self.homes.get_or_insert_default();
        let mut touched = BTreeSet::new();
        let all = reshaped.then(|| cx.informer.nodes.keys()).into_iter().flatten();
        for node in cx.change_set.nodes.iter().chain(all) {
            let object = cx.informer.nodes.get(node);
            let home = object.and_then(|o| pool_of(pools, o)).map(str::to_owned);
            let before = match &home {
                Some(pool) => homes.insert(node.clone(), pool.clone()),
                None => homes.remove(node),
            };
            if let Some(members) = before.as_ref().and_then(|pool| self.members.get_mut(pool)) {
                Arc::make_mut(members).remove(node);
            }
            if let (Some(pool), Some(facts)) = (&home, cx.informer.facts.get(node)) {
                let members = self.members.entry(pool.clone()).or_default();
                Arc::make_mut(members).insert(node.clone(), facts.clone());
            }
            match object.map(|o| (o, custom_pools(pools, o))) {
                Some((object, claims @ 2..)) if home.is_none() => {
                    if self.disputed.insert(node.clone()) {
                        warn(cx, node, object, claims);
                    }
                }
                _ => _ = self.disputed.remove(node),
            }
            if cx.change_set.nodes.contains(node) || (primed && home != before) {
                touched.extend(home.into_iter().chain(before));
            }
        }
        if !primed {
            touched.extend(pools.iter().filter(|p| !counts(p, homes)).map(|p| name(p).to_owned()));
        }
        touched
    }

    /// A node's pool; empty if it has none.
    pub(super) fn home_of(&self, node: &str) -> &str {
        let home = self.homes.as_ref().and_then(|homes| homes.get(node));
        home.map_or("", String::as_str)
    }

    /// The nodes of a pool as they are now.
    pub(super) fn nodes_of(&self, pool: &str) -> Arc<PoolMembers> {
        self.members.get(pool).cloned().unwrap_or_default()
    }
}

/// The custom pool that a node has booted into, unless it has been labelled for that.
pub(super) fn boot_pool(cx: &ReconcileContext<'_>, node: &NodeFacts) -> Option<String> {
    let config = node.first_config.as_ref()?;
    let config = cx.store.get(&MACHINECONFIGS, None, config)?;
    let owner = text(&config, "/metadata/ownerReferences/0/name");
    (!["", "master", "worker"].contains(&owner)).then(|| owner.to_owned())
}

/// Gives a node the labels that a pool selects, and marks it so that this happens only once.
pub(super) fn apply_labels(cx: &ReconcileContext<'_>, node: &str, pool: &str) {
    let pool = cx.store.get(&MACHINECONFIGPOOLS, None, pool);
    let pool = pool.unwrap_or_default();
    let labels = pool["spec"]["nodeSelector"]["matchLabels"].as_object();
    cx.modify(&NODES, None, node, |node| {
        for (key, value) in labels.into_iter().flatten() {
            node["metadata"]["labels"][key] = value.clone();
        }
        annotate(node, LABELS_APPLIED, "");
    });
}

/// Whether a pool's status matches its actual node count.
fn counts(pool: &Value, homes: &BTreeMap<String, String>) -> bool {
    let members = homes.values().filter(|home| *home == name(pool)).count();
    pool["status"]["machineCount"].as_u64() == u64::try_from(members).ok()
}

fn custom_pools(pools: &[Arc<Value>], node: &Value) -> usize {
    pools_selecting(pools, node).into_iter().filter(|p| *p != "worker").count()
}

/// Emits an event for a node that has no pool because several claim it.
fn warn(cx: &ReconcileContext<'_>, node: &str, object: &Value, claims: usize) {
    let at = rfc3339(cx.now);
    let involved = json!({
        "apiVersion": "v1",
        "kind": "Node",
        "name": node,
        "uid": object["metadata"]["uid"],
    });
    cx.create(
        &EVENTS,
        json!({
            "metadata": { "generateName": format!("{node}."), "namespace": "default" },
            "involvedObject": involved,
            "type": "Warning",
            "reason": "FailedToFindPool",
            "count": 1,
            "firstTimestamp": at,
            "lastTimestamp": at,
            "message": format!("node {node} belongs to {claims} custom roles, cannot proceed with this Node"),
            "source": { "component": "machineconfigcontroller-nodecontroller" },
        }),
    );
}
