//! The last that a run has recorded of each node.

use std::collections::BTreeMap;

use windlass_activities::recorder::{NodeStage, NodeState};
use windlass_engine::Timestamp;

#[derive(Clone, Default)]
pub struct RecordedNodes(BTreeMap<String, RecordedNode>);

#[derive(Clone)]
pub(crate) struct RecordedNode {
    pub(crate) state: NodeState,
    /// When it was first seen with its configuration, if it was seen with another before.
    changed_at: Option<Timestamp>,
}

impl RecordedNodes {
    pub(super) fn record(&mut self, states: Vec<NodeState>, at: Timestamp) {
        for state in states {
            let changed_at = match self.0.get(&state.name) {
                Some(known) if known.state.config != state.config => Some(at),
                known => known.and_then(|it| it.changed_at),
            };
            (self.0).insert(state.name.clone(), RecordedNode { state, changed_at });
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&RecordedNode> {
        self.0.get(name)
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// How many nodes are back with a configuration that they got `since`, and how many are on the
    /// way. Without a pool, it counts all.
    pub(crate) fn rollout(&self, pool: Option<&str>, since: Timestamp) -> (usize, usize) {
        let mut updated = 0;
        let mut under_way = 0;
        let nodes = self.0.values();
        for node in nodes.filter(|it| pool.is_none() || it.state.pool.as_deref() == pool) {
            let has_changed = node.changed_at >= Some(since);
            if node.is_settled() {
                updated += usize::from(has_changed);
            } else {
                under_way += usize::from(has_changed || node.state.target.is_some());
            }
        }
        (updated, under_way)
    }
}

impl RecordedNode {
    pub(crate) fn is_settled(&self) -> bool {
        self.state.stage == NodeStage::Settled
    }
}
