//! One pass of the node controller over a pool. It decides by what it read at its start, and then
//! takes as long as its requests do. A pause that comes in between does not stop it.

use std::collections::VecDeque;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use windlass_sim_common::controllers::ledger::NodeTarget;
use windlass_sim_common::controllers::node_facts::NodeFacts;

use super::image::Image;
use super::pool::{self, PoolMembers};

/// From a change of a pool or of its nodes to the start of the sync.
pub(super) const SYNC_DELAY: TimeDelta = TimeDelta::seconds(5);

/// The controller's client sends this many requests at once, and then five a second.
const BURST: usize = 10;
const PER_REQUEST: TimeDelta = TimeDelta::milliseconds(200);

/// A node is read before it is patched.
const REQUESTS_PER_WRITE: usize = 2;

/// From this minor release on, the status costs one request for each node.
const READS_EACH_NODE_SINCE: u64 = 20;

pub(super) enum Step {
    /// Adds the taint to the nodes marked true, and takes it off the others.
    Taint(Vec<(String, bool)>),
    /// Gives a node the labels of the custom pool that it has booted into.
    Label {
        node: String,
        pool: String,
    },
    Choose(Choice),
    /// Lists the nodes for the status.
    Count,
    /// Writes the status from that list, and from the pool as it is by then.
    Report(Arc<PoolMembers>),
}

pub(super) struct Choice {
    pub(super) node: String,
    pub(super) target: NodeTarget,
}

/// What is left of a pool's sync, in order. Empty between two syncs.
#[derive(Default)]
pub(super) struct Steps(VecDeque<(DateTime<Utc>, Step)>);

impl Steps {
    /// `boot_pool` is the custom pool that a node has booted into, and is yet to be labelled for.
    pub(super) fn plan(
        pool: &Value,
        nodes: &[&NodeFacts],
        image: &Image,
        boot_pool: impl Fn(&NodeFacts) -> Option<String>,
        now: DateTime<Utc>,
    ) -> Self {
        let is_open = pool["spec"]["paused"] != true;
        let Some(wanted) = image.target_of(pool).filter(|_| is_open) else {
            return Self([(now, Step::Count)].into());
        };
        let target = wanted.config.as_str();
        let taints: Vec<(String, bool)> = nodes
            .iter()
            .filter(|node| node.has_waiting_taint != pool::is_waiting(node, target, image))
            .map(|node| (node.name.clone(), !node.has_waiting_taint))
            .collect();
        let mut writes = taints.len();
        let after = |writes| now + time_of(writes * REQUESTS_PER_WRITE);
        let mut steps = VecDeque::from([(after(writes), Step::Taint(taints))]);
        let allowed = pool::max_unavailable(pool, nodes.len());
        let (room, mut waiting) = pool::candidates(nodes, target, image, allowed);
        waiting.retain(|facts| {
            let Some(pool) = boot_pool(facts) else {
                return true;
            };
            writes += 1;
            let node = facts.name.clone();
            steps.push_back((after(writes), Step::Label { node, pool }));
            false
        });
        for node in pool::first_in_turn(room, waiting) {
            writes += 1;
            let target = wanted.clone();
            let choice = Choice { node, target };
            steps.push_back((after(writes), Step::Choose(choice)));
        }
        steps.push_back((after(writes), Step::Count));
        Self(steps)
    }

    /// The end of a sync on this minor release, once it has listed the nodes.
    pub(super) fn report(nodes: Arc<PoolMembers>, ordinal: u64, now: DateTime<Utc>) -> Self {
        let reads = nodes.len() * usize::from(ordinal >= READS_EACH_NODE_SINCE);
        Self([(now + time_of(reads), Step::Report(nodes))].into())
    }

    /// Drops the choices that are left. The status is still written.
    pub(super) fn stop_choosing(&mut self, now: DateTime<Utc>) {
        self.0 = [(now, Step::Count)].into();
    }

    pub(super) fn due(&self) -> Option<DateTime<Utc>> {
        self.0.front().map(|(at, _)| *at)
    }

    pub(super) fn take_due(&mut self, now: DateTime<Utc>) -> Option<Step> {
        self.due().filter(|at| *at <= now)?;
        self.0.pop_front().map(|(_, step)| step)
    }
}

fn time_of(requests: usize) -> TimeDelta {
    PER_REQUEST * i32::try_from(requests.saturating_sub(BURST)).unwrap_or(i32::MAX)
}
