//! What the operator reports while a node lacks the pods of its DaemonSets.

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::resources::CLUSTEROPERATORS;
use windlass_sim_common::world::graph::ordinal;
use windlass_sim_common::world::json::{ConditionValue, condition_is};
use windlass_sim_common::world::operators::NETWORK;

/// How long a DaemonSet that lacks a pod may keep the same status.
const PROGRESS_TIMEOUT: TimeDelta = TimeDelta::minutes(10);
/// From this minor release on, a missing pod counts only while its DaemonSet is being updated.
const ONLY_IN_UPDATES_SINCE: u64 = 22;

#[derive(Default)]
pub(super) struct DaemonPods {
    nodes: usize,
    missing: usize,
    changed_at: DateTime<Utc>,
}

impl DaemonPods {
    /// Counts the pods; returns when their rollout will count as hung.
    pub(super) fn follow(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let nodes = cx.informer.nodes.len();
        let missing = cx.informer.unready_nodes().count();
        if self.are_missing() && missing == 0 {
            cx.shared.wake("cvo");
        }
        if (nodes, missing) != (self.nodes, self.missing) {
            *self = Self { nodes, missing, changed_at: cx.now };
        }
        let limit = self.changed_at + PROGRESS_TIMEOUT;
        (self.are_missing() && limit > cx.now).then_some(limit)
    }

    pub(super) fn are_missing(&self) -> bool {
        self.missing > 0
    }

    /// `Degraded`, if the rollout is hung.
    pub(super) fn hung(&self, cx: &ReconcileContext<'_>) -> Option<ConditionValue> {
        if !self.are_missing() || cx.now < self.changed_at + PROGRESS_TIMEOUT {
            return None;
        }
        let operator = cx.store.get(&CLUSTEROPERATORS, None, NETWORK)?;
        if ordinal(&super::release(cx)) >= ONLY_IN_UPDATES_SINCE
            && !condition_is(&operator, "Progressing", "True")
        {
            return None;
        }
        let (namespace, set) = cx.deployed_plugin().daemon_set();
        let message = format!(
            "DaemonSet \"/{namespace}/{set}\" rollout is not making progress - last change {}",
            rfc3339(self.changed_at)
        );
        Some(ConditionValue::new("True", "RolloutHung", message))
    }
}
