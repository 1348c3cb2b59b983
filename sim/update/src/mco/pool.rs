//! A pool's nodes, update candidates and status.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::node_facts::NodeFacts;
use windlass_sim_common::world::json::{
    ConditionValue, condition_is, name, selects, set_condition, text,
};
use windlass_sim_common::world::placement::is_windows;
use windlass_sim_common::world::pools::spell_out_conditions;

use super::image::Image;

pub(super) const PINNING_DEGRADED: &str = "PinnedImageSetsDegraded";
const BUILD_DEGRADED: &str = "ImageBuildDegraded";

/// The pools that select a node; none for a Windows node.
pub(super) fn pools_selecting<'a>(pools: &'a [Arc<Value>], node: &Value) -> Vec<&'a str> {
    if is_windows(node) {
        return vec![];
    }
    // A pool without a selector selects nothing.
    let selecting = |p: &&Arc<Value>| {
        let selector = &p["spec"]["nodeSelector"];
        selector.is_object() && selects(selector, &node["metadata"]["labels"])
    };
    pools.iter().filter(selecting).map(|p| name(p)).collect()
}

/// The pool of a node: a custom pool wins over `worker`, and `master` over everything; a node that
/// two custom pools select has none.
pub(super) fn pool_of<'a>(pools: &'a [Arc<Value>], node: &Value) -> Option<&'a str> {
    let selecting = pools_selecting(pools, node);
    if let Some(master) = selecting.iter().find(|p| **p == "master") {
        return Some(master);
    }
    let custom: Vec<&str> = selecting.iter().copied().filter(|p| *p != "worker").collect();
    match custom.as_slice() {
        [] => selecting.first().copied(),
        [one] => Some(one),
        [..] => None,
    }
}

/// How many nodes of a pool of this size may be unavailable: at least one.
pub(super) fn max_unavailable(pool: &Value, size: usize) -> usize {
    let limit = match &pool["spec"]["maxUnavailable"] {
        Value::Number(n) => n.as_u64().and_then(|n| usize::try_from(n).ok()),
        Value::String(s) => s
            .trim_end_matches('%')
            .parse::<usize>()
            .ok()
            .map(|p| if s.ends_with('%') { size * p / 100 } else { p }),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    };
    limit.unwrap_or(1).max(1)
}

fn updated(node: &NodeFacts, target: &str, image: &Image) -> bool {
    node.done && *node.current_config == *target && image.is_desired_by(node)
}

/// Whether a node has yet to be chosen.
pub(super) fn is_waiting(node: &NodeFacts, target: &str, image: &Image) -> bool {
    *node.desired_config != *target || !image.is_desired_by(node)
}

/// The free slots of a pool, and the nodes that could take one. Unavailable nodes take slots.
pub(super) fn candidates<'a>(
    nodes: &[&'a NodeFacts],
    target: &str,
    image: &Image,
    allowed: usize,
) -> (usize, Vec<&'a NodeFacts>) {
    let (mut free, taken): (Vec<&NodeFacts>, Vec<&NodeFacts>) =
        nodes.iter().partition(|n| n.is_available());
    let room = allowed.saturating_sub(taken.len());
    if room == 0 {
        return (0, vec![]);
    }
    free.retain(|n| is_waiting(n, target, image));
    (room, free)
}

/// The candidates to update next: by zone, then oldest first.
pub(super) fn first_in_turn(room: usize, mut waiting: Vec<&NodeFacts>) -> Vec<String> {
    if room < waiting.len() {
        waiting.select_nth_unstable_by_key(room, |n| (&n.turn, &n.name));
        waiting.truncate(room);
    }
    waiting.sort_by_key(|n| (&n.turn, &n.name));
    waiting.into_iter().map(|n| n.name.clone()).collect()
}

/// The nodes of a pool, by name.
pub(super) type PoolMembers = BTreeMap<String, Arc<NodeFacts>>;

/// What a pool's status says of its nodes.
#[derive(Default, PartialEq, Eq)]
pub(super) struct NodeCounts {
    all: usize,
    updated: usize,
    ready: usize,
    unavailable: usize,
    /// Each with the reason.
    failing: Vec<(String, String)>,
}

impl NodeCounts {
    pub(super) fn of(pool: &Value, nodes: &PoolMembers, image: &Image) -> Self {
        let target = text(pool, "/spec/configuration/name");
        let mut counts = Self::default();
        for node in nodes.values() {
            let is_updated = updated(node, target, image);
            counts.all += 1;
            counts.updated += usize::from(is_updated);
            counts.ready += usize::from(is_updated && node.is_fit && !node.cordoned);
            counts.unavailable += usize::from(!node.is_available());
            let failure = node.failure.clone();
            counts.failing.extend(failure.map(|why| (node.name.clone(), why)));
        }
        counts
    }
}

/// Writes a pool's status.
pub(super) fn write_status(pool: &mut Value, counts: &NodeCounts, now: DateTime<Utc>) {
    let target = text(pool, "/spec/configuration/name").to_owned();
    let paused = pool["spec"]["paused"] == true;
    let &NodeCounts { all, updated, ready, unavailable, ref failing } = counts;
    let settled = updated == all && ready == all && unavailable == 0;
    let generation = pool["metadata"]["generation"].clone();
    let status = &mut pool["status"];
    status["machineCount"] = json!(all);
    status["updatedMachineCount"] = json!(updated);
    status["readyMachineCount"] = json!(ready);
    status["unavailableMachineCount"] = json!(unavailable);
    status["degradedMachineCount"] = json!(failing.len());
    status["observedGeneration"] = generation;
    if settled {
        status["configuration"] = json!({ "name": target });
    }
    let (is_updated, is_updating) = update_conditions(&target, settled, paused);
    let reports: Vec<String> =
        failing.iter().map(|(node, why)| format!("Node {node} is reporting: \"{why}\"")).collect();
    let node_degraded = if failing.is_empty() {
        ConditionValue::no()
    } else {
        let reason = format!("{} nodes are reporting degraded status on sync", failing.len());
        ConditionValue::new("True", reason, reports.join(", "))
    };
    for (kind, value) in
        [("Updated", is_updated), ("Updating", is_updating), ("NodeDegraded", node_degraded)]
    {
        set_condition(pool, kind, &value, now);
    }
    show_degraded(pool, now);
    spell_out_conditions(pool);
}

/// A pool's `Updated` and `Updating` conditions.
fn update_conditions(
    target: &str,
    settled: bool,
    paused: bool,
) -> (ConditionValue, ConditionValue) {
    match (settled, paused) {
        (true, _) => (
            ConditionValue::new(
                "True",
                "",
                format!("All nodes are updated with MachineConfig {target}"),
            ),
            ConditionValue::no(),
        ),
        (false, true) => (
            ConditionValue::no(),
            ConditionValue::new(
                "False",
                "",
                format!("Pool is paused; will not update to {target}"),
            ),
        ),
        (false, false) => (
            ConditionValue::no(),
            ConditionValue::new(
                "True",
                "",
                format!("All nodes are updating to MachineConfig {target}"),
            ),
        ),
    }
}

/// Reports the pool's failed build. A pool that has never had one lacks the condition.
pub(super) fn show_build(pool: &mut Value, failed: Option<&str>, now: DateTime<Utc>) {
    if let Some(build) = failed {
        let message = format!("The image of pool {} was not built: {build}", name(pool));
        let value = ConditionValue::new("True", "BuildFailed", message);
        set_condition(pool, BUILD_DEGRADED, &value, now);
    } else if condition_is(pool, BUILD_DEGRADED, "True") {
        set_condition(pool, BUILD_DEGRADED, &ConditionValue::no(), now);
    }
}

/// Writes the condition that sums up why a pool is degraded.
pub(super) fn show_degraded(pool: &mut Value, now: DateTime<Utc>) {
    let degraded = ["RenderDegraded", "NodeDegraded", PINNING_DEGRADED, BUILD_DEGRADED]
        .iter()
        .any(|kind| condition_is(pool, kind, "True"));
    set_condition(
        pool,
        "Degraded",
        &if degraded { ConditionValue::yes() } else { ConditionValue::no() },
        now,
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use windlass_sim_common::world::pools::mco;

    fn node(name: &str, zone: &str, config: &str, ready: bool, cordoned: bool) -> NodeFacts {
        NodeFacts::read(&json!({
            "metadata": {
                "name": name,
                "creationTimestamp": "2025-01-01T00:00:00Z",
                "labels": { "topology.kubernetes.io/zone": Some(zone).filter(|z| !z.is_empty()) },
                "annotations": {
                    mco("currentConfig"): config,
                    mco("desiredConfig"): config,
                    mco("state"): "Done",
                },
            },
            "spec": { "unschedulable": cordoned },
            "status": {
                "conditions": [{
                    "type": "Ready",
                    "status": if ready { "True" } else { "Unknown" },
                }],
            },
        }))
    }

    fn check(nodes: &[NodeFacts], allowed: usize, expected: &[&str]) {
        let nodes: Vec<&NodeFacts> = nodes.iter().collect();
        let (room, waiting) = candidates(&nodes, "r1", &Image::Plain, allowed);
        assert_eq!(first_in_turn(room, waiting), expected);
    }

    /// upstream: order-of-choice
    #[test]
    fn unavailable_nodes_count_against_budget_and_zones_go_in_order() {
        let fresh = |name, zone| node(name, zone, "r0", true, false);
        check(&[fresh("b", "2"), fresh("a", "2"), fresh("c", "1")], 1, &["c"]);
        check(&[fresh("b", "2"), fresh("a", "2"), fresh("c", "1")], 2, &["c", "a"]);
        check(&[fresh("a", ""), fresh("b", "2")], 1, &["b"]);
        check(&[fresh("a", "1"), node("b", "1", "r0", true, true)], 1, &[]);
        check(&[fresh("a", "1"), node("b", "1", "r1", false, false)], 1, &[]);
        check(&[fresh("a", "1"), node("b", "1", "r1", true, false)], 1, &["a"]);
    }

    #[test]
    fn a_node_is_in_one_pool_or_in_none() {
        let pool = |name: &str, selector: Value| {
            Arc::new(json!({ "metadata": { "name": name }, "spec": { "nodeSelector": selector } }))
        };
        let role = |role: &str| json!({ "matchLabels": { role: "" } });
        let mut pools: Vec<Arc<Value>> =
            ["master", "worker", "canary", "gpu"].iter().map(|p| pool(p, role(p))).collect();
        pools.push(pool("unfinished", Value::Null));
        for (labels, expected) in [
            (&["worker"][..], Some("worker")),
            (&["worker", "canary"], Some("canary")),
            (&["canary"], Some("canary")),
            (&["worker", "canary", "gpu"], None),
            (&["master", "worker", "canary", "gpu"], Some("master")),
            (&[], None),
        ] {
            let labels_of: serde_json::Map<String, Value> =
                labels.iter().map(|l| ((*l).to_owned(), json!(""))).collect();
            assert_eq!(
                pool_of(&pools, &json!({ "metadata": { "labels": labels_of } })),
                expected,
                "{labels:?}"
            );
        }
    }

    #[test]
    fn max_unavailable_is_a_count_or_percentage_and_never_zero() {
        for (limit, size, expected) in [
            (json!(null), 6, 1),
            (json!(0), 6, 1),
            (json!(2), 6, 2),
            (json!("10%"), 100, 10),
            (json!("10%"), 6, 1),
            (json!("50%"), 6, 3),
        ] {
            assert_eq!(
                max_unavailable(&json!({ "spec": { "maxUnavailable": limit } }), size),
                expected,
                "{limit} of {size}"
            );
        }
    }

    #[test]
    fn a_paused_pool_is_neither_updated_nor_updating() {
        let write = |pool: &mut Value, nodes: &[&NodeFacts]| {
            let named = |&node: &&NodeFacts| (node.name.clone(), Arc::new(node.clone()));
            let nodes: PoolMembers = nodes.iter().map(named).collect();
            let counts = NodeCounts::of(pool, &nodes, &Image::Plain);
            write_status(pool, &counts, DateTime::UNIX_EPOCH);
        };
        let old = node("a", "1", "r0", true, false);
        let new = node("b", "1", "r1", true, false);
        let mut pool = json!({
            "metadata": { "generation": 3 },
            "spec": { "paused": true, "configuration": { "name": "r1" } },
            "status": { "configuration": { "name": "r0" } },
        });
        write(&mut pool, &[&old, &new]);
        assert!(
            condition_is(&pool, "Updated", "False") && condition_is(&pool, "Updating", "False")
        );
        assert_eq!(pool["status"]["configuration"]["name"], "r0");
        pool["spec"]["paused"] = json!(false);
        write(&mut pool, &[&old, &new]);
        assert!(condition_is(&pool, "Updated", "False") && condition_is(&pool, "Updating", "True"));
        write(&mut pool, &[&new]);
        assert!(condition_is(&pool, "Updated", "True") && condition_is(&pool, "Updating", "False"));
        assert_eq!(pool["status"]["configuration"]["name"], "r1");
    }
}
