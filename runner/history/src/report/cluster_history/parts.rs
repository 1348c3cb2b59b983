//! The parts of a cluster's history.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_activities::update::watch::WatchLog;
use windlass_engine::{CommandId, Timestamp};

/// What the cluster did during a run, each list in the order of time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterHistory {
    pub hops: Vec<Hop>,
    /// A control-plane node has one for each hop.
    pub nodes: Vec<NodeUpdate>,
    pub pools: Vec<PoolUpdate>,
    /// Empty unless the run is a watch.
    pub watch: WatchLog,
}

/// A time on the cluster's clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Moment {
    pub at: Timestamp,
    /// The cluster keeps no time for it: this is when windlass saw it, and it may be earlier.
    pub is_seen: bool,
}

/// One update of the control plane.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hop {
    pub from: Option<String>,
    pub version: String,
    pub started_at: Timestamp,
    pub completed_at: Option<Timestamp>,
    pub operators: Vec<OperatorUpdate>,
}

/// An operator's part in a hop.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OperatorUpdate {
    pub operator: String,
    pub started: Option<Moment>,
    pub ended: Option<Moment>,
    /// What delayed it.
    pub holds: Vec<String>,
}

/// One update or reboot of a node. A time is absent if no wait saw it in time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeUpdate {
    pub node: String,
    pub pool: Option<String>,
    /// The configuration that it moved to.
    pub config: String,
    /// The cordon, with which the drain starts.
    pub started: Option<Moment>,
    pub drained: Option<Moment>,
    /// When it stopped being ready.
    pub down: Option<Moment>,
    /// When it was ready again.
    pub back: Option<Moment>,
    pub uncordoned: Option<Moment>,
    pub is_done: bool,
    /// Whether it has a new boot ID.
    pub has_rebooted: bool,
    /// Whether it has its earlier configuration and no other target. No rollout has caused that.
    pub keeps_config: bool,
    /// The step that began it. Only `traced_history` sets this and the approvers.
    pub step: Option<CommandId>,
    pub approved_by: Vec<String>,
    /// What delayed it.
    pub holds: Vec<String>,
}

/// The rollout of one configuration to a pool.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PoolUpdate {
    pub pool: String,
    pub config: String,
    /// The earliest time of any of its nodes.
    pub started_at: Timestamp,
    /// If not, the rollout began at some time before `started_at`.
    pub is_start_known: bool,
    pub completed_at: Option<Timestamp>,
}

impl ClusterHistory {
    pub fn is_empty(&self) -> bool {
        self.hops.is_empty() && self.nodes.is_empty()
    }

    pub fn nodes_of<'a>(&'a self, pool: &'a PoolUpdate) -> impl Iterator<Item = &'a NodeUpdate> {
        self.nodes.iter().filter(|node| pool.has(node))
    }

    /// A node counts once, though a migration reboots it twice on one configuration.
    pub(crate) fn size_of(&self, pool: &PoolUpdate) -> usize {
        let names: BTreeSet<&String> = self.nodes_of(pool).map(|it| &it.node).collect();
        names.len()
    }

    pub fn nodes_without_pool(&self) -> impl Iterator<Item = &NodeUpdate> {
        self.nodes.iter().filter(|node| node.pool.is_none())
    }

    /// Whether a node's time says something about the next update. That of a crash does not, nor of
    /// a change without a reboot, nor of an update of which a watch missed a part.
    pub fn is_typical(&self, node: &NodeUpdate) -> bool {
        if !node.has_rebooted || node.started.is_none() {
            return false;
        }
        if self.watch.stage.is_none() {
            return true;
        }
        let (Some(first), Some(_), Some(last)) = (node.started, node.down, node.moments().last())
        else {
            return false;
        };
        let mut gaps = self.watch.gaps.iter();
        Some(first.at) > self.watch.joined_at
            && gaps.all(|gap| gap.to < first.at || last.at <= gap.from)
    }

    /// The nodes of a pool whose whole update was seen, the quickest first.
    pub fn timed_nodes<'a>(&'a self, pool: &'a PoolUpdate) -> Vec<(&'a NodeUpdate, Duration)> {
        let timed = |node: &'a NodeUpdate| Some((node, node.took()?));
        let mut nodes: Vec<_> = self.nodes_of(pool).filter_map(timed).collect();
        nodes.sort_by_key(|(_, took)| *took);
        nodes
    }

    /// What to add to a figure of [`timed_nodes`](Self::timed_nodes), unless those are all.
    pub(crate) fn among_timed(&self, pool: &PoolUpdate) -> Option<String> {
        among(self.timed_nodes(pool).len(), self.nodes_of(pool).count())
    }
}

impl Hop {
    pub fn took(&self) -> Option<Duration> {
        Some(self.completed_at?.since(self.started_at))
    }

    pub fn slowest(&self) -> Option<(&OperatorUpdate, Duration)> {
        let timed = self.operators.iter();
        timed
            .filter_map(|operator| Some((operator, operator.took()?)))
            .max_by_key(|(_, took)| *took)
    }

    /// What to add to the [`slowest`](Self::slowest), unless every operator was timed.
    pub(crate) fn among_timed(&self) -> Option<String> {
        let timed = self.operators.iter().filter_map(OperatorUpdate::took);
        among(timed.count(), self.operators.len())
    }
}

impl OperatorUpdate {
    pub fn took(&self) -> Option<Duration> {
        between(self.started, self.ended)
    }
}

impl NodeUpdate {
    /// Its known times, in order.
    pub fn moments(&self) -> impl Iterator<Item = Moment> {
        let all = [self.started, self.drained, self.down, self.back, self.uncordoned];
        all.into_iter().flatten()
    }

    /// From its cordon until it was back in service. `None` unless both are known.
    pub fn took(&self) -> Option<Duration> {
        let end = self.uncordoned.or(self.back).filter(|_| self.is_done);
        between(self.started.or(self.down), end)
    }

    /// Whether it is known if anything held it up.
    pub(crate) fn was_watched(&self) -> bool {
        !self.is_done || self.uncordoned.is_some() || !self.holds.is_empty()
    }

    pub fn drain(&self) -> Option<Duration> {
        between(self.started, self.drained)
    }

    /// How long it was not ready.
    pub fn reboot(&self) -> Option<Duration> {
        between(self.down, self.back)
    }
}

impl PoolUpdate {
    pub fn has(&self, node: &NodeUpdate) -> bool {
        node.pool.as_ref() == Some(&self.pool) && node.config == self.config
    }

    pub fn took(&self) -> Option<Duration> {
        let end = self.completed_at.filter(|_| self.is_start_known)?;
        Some(end.since(self.started_at))
    }
}

/// ` of the 3 timed`, if a figure leaves out some operators or nodes.
fn among(timed: usize, all: usize) -> Option<String> {
    (timed < all).then(|| format!(" of the {timed} timed"))
}

fn between(from: Option<Moment>, until: Option<Moment>) -> Option<Duration> {
    Some(until?.at.since(from?.at))
}
