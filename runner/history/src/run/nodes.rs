//! The last that a run has recorded of each node.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_activities::recorder::{NodeStage, NodeState};
use windlass_engine::Timestamp;

/// A node is in service within minutes of being ready. If we see that later, we were away.
const UNCORDON_LIMIT: Duration = Duration::from_mins(10);

#[derive(Clone, Default)]
pub struct RecordedNodes(BTreeMap<String, RecordedNode>);

#[derive(Clone)]
pub(crate) struct RecordedNode {
    pub(crate) state: NodeState,
    /// When it was first seen with its configuration, if it was seen with another before.
    changed_at: Option<Timestamp>,
    absence: Absence,
}

/// What a node has done since it was last in service.
#[derive(Clone, Copy, Default)]
struct Absence {
    since: Option<Timestamp>,
    was_drained: bool,
    has_booted: bool,
    is_updated: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeMove {
    Drains,
    /// Without a drain. Only a new boot ID would show that it was down.
    NotReady,
    /// Without a drain, a reboot or an update.
    ReadyAgain {
        took: Duration,
    },
    Back {
        took: Duration,
        is_updated: bool,
    },
    /// With the time at which it was ready again, if the cluster has kept that.
    RebootedUnseen(Option<Timestamp>),
}

impl RecordedNodes {
    /// `seen_at` is by the cluster's clock.
    pub(super) fn record(
        &mut self,
        states: Vec<NodeState>,
        at: Timestamp,
        seen_at: Timestamp,
    ) -> Vec<(String, NodeMove)> {
        let mut moves = Vec::new();
        for state in states {
            let name = state.name.clone();
            let node = self.0.entry(name.clone()).or_insert_with(|| RecordedNode {
                state: state.clone(),
                changed_at: None,
                absence: Absence::default(),
            });
            if node.state.config != state.config {
                node.changed_at = Some(at);
            }
            moves.extend(node.move_to(&state, seen_at).map(|it| (name, it)));
            node.state = state;
        }
        moves
    }

    /// How many nodes of a pool are in service with this configuration, and how many it has.
    pub(crate) fn with_config(&self, pool: &str, config: &str) -> (usize, usize) {
        let nodes = self.0.values();
        let nodes = nodes.filter(|it| it.state.pool.as_deref() == Some(pool));
        let total = nodes.clone().count();
        let updated = nodes.filter(|it| it.is_settled() && it.state.config == config);
        (updated.count(), total)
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
    fn move_to(&mut self, next: &NodeState, now: Timestamp) -> Option<NodeMove> {
        let Self { state, absence, .. } = self;
        let is_replaced = state.uid.is_some() && next.uid.is_some() && state.uid != next.uid;
        // A node without a configuration is only joining.
        if is_replaced || state.config.is_empty() {
            return None;
        }
        absence.was_drained |= matches!(next.stage, NodeStage::Draining | NodeStage::Drained);
        absence.has_booted |= next.boot != state.boot;
        absence.is_updated |= next.config != state.config;
        if next.stage != NodeStage::Settled {
            if next.stage == NodeStage::Working || absence.since.is_some() || absence.has_booted {
                return None;
            }
            absence.since = Some(next.cordoned_at.unwrap_or(now));
            return Some(if next.stage == NodeStage::Down {
                NodeMove::NotReady
            } else {
                NodeMove::Drains
            });
        }
        let Absence { since, was_drained, has_booted, is_updated } = std::mem::take(absence);
        let ready_at = next.ready_changed_at.filter(|at| Some(*at) != state.ready_changed_at);
        let is_late = ready_at.is_some_and(|at| now.since(at) > UNCORDON_LIMIT);
        if has_booted && (since.is_none() || is_late) {
            return Some(NodeMove::RebootedUnseen(ready_at));
        }
        let took = now.since(since?);
        Some(if was_drained || has_booted || is_updated {
            NodeMove::Back { took, is_updated }
        } else {
            NodeMove::ReadyAgain { took }
        })
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.state.stage == NodeStage::Settled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_micros(minute * 60_000_000)
    }

    #[test]
    fn a_reboot_is_reported_once_however_much_of_it_was_seen() {
        use NodeStage::{Down, Drained, Draining, Settled, Working};
        let drains = NodeMove::Drains;
        let back = NodeMove::Back { took: Duration::from_mins(8), is_updated: false };
        let unseen = NodeMove::RebootedUnseen(Some(at(8)));
        for (seen, expected) in [
            (
                vec![(1, Draining), (2, Drained), (3, Down), (8, Drained), (9, Settled)],
                vec![drains, back],
            ),
            (vec![(1, Down), (9, Settled), (20, Settled)], vec![NodeMove::NotReady, back]),
            (
                vec![(1, Down), (2, Settled)],
                vec![NodeMove::NotReady, NodeMove::ReadyAgain { took: Duration::from_secs(60) }],
            ),
            (vec![(1, Draining), (90, Settled)], vec![drains, unseen]),
            (vec![(8, Drained), (9, Settled)], vec![NodeMove::RebootedUnseen(None)]),
            (vec![(90, Settled)], vec![unseen]),
            (vec![(1, Working), (2, Settled)], vec![]),
        ] {
            let mut nodes = RecordedNodes::default();
            let mut moves = Vec::new();
            for &(minute, stage) in [(0, Settled)].iter().chain(&seen) {
                let booted = if minute < 8 { 0 } else { 8 };
                let state = NodeState {
                    name: "a".to_owned(),
                    pool: None,
                    stage,
                    config: "c".to_owned(),
                    target: None,
                    boot: booted.to_string(),
                    uid: None,
                    cordoned_at: None,
                    ready_changed_at: Some(at(booted)),
                };
                let new = nodes.record(vec![state], at(minute), at(minute));
                moves.extend(new.into_iter().map(|(_, what)| what));
            }
            assert_eq!(moves, expected, "{seen:?}");
        }
    }
}
