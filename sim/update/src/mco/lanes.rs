//! What the judge needs to know of the other pools, when a client chooses a node.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::ledger::{PoolClass, UnfinishedChoice};
use windlass_sim_common::controllers::node_facts::NodeFacts;
use windlass_sim_common::world::json::{has_annotation, label, name};
use windlass_sim_common::world::pools::REQUIRED;

use super::membership::PoolAssignments;

/// Every node of a side pool has one of these labels.
const SIDE_LABELS: [&str; 2] =
    ["node-role.kubernetes.io/infra", "cluster.ocs.openshift.io/openshift-storage"];

/// A run puts this annotation on the pool that it creates for a canary wave.
const WAVE_OWNER: &str = "windlass.dev/owner";

/// Returns `None` for a pool without nodes, and for one that updates with the control plane.
pub(super) fn class_of(
    cx: &ReconcileContext<'_>,
    pool: &Value,
    membership: &PoolAssignments,
) -> Option<PoolClass> {
    let members = membership.nodes_of(name(pool));
    let has_side_label = |node: &Arc<Value>| SIDE_LABELS.iter().any(|it| label(node, it).is_some());
    let mut nodes = members.keys().filter_map(|it| cx.informer.nodes.get(it));
    if members.is_empty() || label(pool, REQUIRED).is_some() {
        None
    } else if has_annotation(pool, WAVE_OWNER) {
        Some(PoolClass::Wave)
    } else if nodes.all(has_side_label) {
        Some(PoolClass::Side)
    } else {
        Some(PoolClass::General)
    }
}

/// The nodes that clients have chosen, and that are not back yet.
#[derive(Default)]
pub(super) struct ChosenNodes(BTreeMap<String, ChosenNode>);

struct ChosenNode {
    /// The place of its choice in the ledger.
    choice: usize,
    pool: String,
    down_since: Option<DateTime<Utc>>,
    /// The longest of its outages that have ended.
    longest_outage: TimeDelta,
}

impl ChosenNode {
    fn longest_outage_at(&self, now: DateTime<Utc>) -> TimeDelta {
        let current = now - self.down_since.unwrap_or(now);
        self.longest_outage.max(current)
    }
}

impl ChosenNodes {
    pub(super) fn add(&mut self, node: &NodeFacts, pool: &str, choice: usize, now: DateTime<Utc>) {
        let chosen = ChosenNode {
            choice,
            pool: pool.to_owned(),
            down_since: None,
            longest_outage: TimeDelta::zero(),
        };
        self.0.insert(node.name.clone(), chosen);
        self.follow(node, now);
    }

    /// Notes a change of any node.
    pub(super) fn follow(&mut self, node: &NodeFacts, now: DateTime<Utc>) {
        if node.done {
            self.remove(&node.name);
        } else if let Some(chosen) = self.0.get_mut(&node.name) {
            if node.ready {
                chosen.longest_outage = chosen.longest_outage_at(now);
                chosen.down_since = None;
            } else {
                chosen.down_since.get_or_insert(now);
            }
        }
    }

    pub(super) fn remove(&mut self, node: &str) {
        self.0.remove(node);
    }

    /// Lists the choices of the nodes that are under way in the other pools.
    pub(super) fn outside(&self, pool: &str, now: DateTime<Utc>) -> Vec<UnfinishedChoice> {
        let others = self.0.values().filter(|it| it.pool != pool);
        let unfinished = others.map(|it| UnfinishedChoice {
            choice: it.choice,
            longest_outage: it.longest_outage_at(now),
        });
        unfinished.collect()
    }
}
