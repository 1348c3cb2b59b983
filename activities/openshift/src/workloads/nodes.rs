//! Which nodes are updated, which are lost, and which flap.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::views::{Condition, Conditions as _, Node, Status, View as _, timestamp};
use windlass_cluster::{NodeName, Snapshot, membership};
use windlass_common::card::minutes;
use windlass_common::condition::{is_scaled_down, moves, never_returned};
use windlass_engine::Timestamp;

use super::comparison::{Baseline, Comparison, FOLLOWED};
use super::hashes::{Hashes, hash_of};
use super::report::{FlappingNode, LostNode, NodeFate, Worse};

/// A node that is not ready for this long is lost. Most health checks replace it then.
const LOST_AFTER: Duration = minutes(5);

/// A node that is this young when it is not ready may never have been.
const JOINING: Duration = minutes(2);

/// The pods of an updated node are read this long after its return. They arrive with the next drains.
const READ_AFTER: [Duration; 3] = [minutes(5), minutes(15), minutes(30)];

/// A cloud takes such a machine away at any time.
/// upstream: spot-nodes-are-labelled
const SPOT_LABELS: [&str; 2] = [
    "machine.openshift.io/interruptible-instance",
    "hypershift.openshift.io/interruptible-instance",
];

/// Its value is `spot` on such a machine. upstream: karpenter-removes-nodes
const CAPACITY_LABEL: &str = "karpenter.sh/capacity-type";

const NODE_POOL_LABEL: &str = "hypershift.openshift.io/nodePool";

/// What this runner has seen of the nodes.
#[derive(Clone, Default)]
pub(super) struct Nodes {
    all: BTreeMap<String, FollowedNode>,
    lost: Vec<LostNode>,
    flapping: Vec<FlappingNode>,
}

#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct FollowedNode {
    mark: u32,
    /// The hash of its configuration.
    config: u32,
    is_in_new_pool: bool,
    pub(super) is_updated: bool,
    /// `None` while it is down or under way.
    pub(super) ready_since: Option<Timestamp>,
    /// When it came back from its update, if that was in this work.
    returned_at: Option<Timestamp>,
    /// When it stopped being ready, unless that was intended or has nothing to do with its update.
    down_since: Option<Timestamp>,
    is_under_way: bool,
    /// Someone has cordoned or deleted it while it was ready, and so may shut it down.
    is_leaving: bool,
    /// When it last turned ready, unless it has been under way since. It outlasts an outage.
    turned_ready: Option<Timestamp>,
    /// When its first outage since its update ended.
    first_outage: Option<Timestamp>,
    read_at: Option<Timestamp>,
}

impl Nodes {
    pub(super) fn get(&self, name: &str) -> Option<&FollowedNode> {
        self.all.get(name)
    }

    /// Adds what only the history knows.
    pub(super) fn learn(&mut self, known: &Worse) {
        for one in &known.nodes {
            if !self.is_lost(one.node.as_str()) {
                self.lost.push(one.clone());
            }
        }
        for one in &known.flapping {
            match self.flapping.iter_mut().find(|it| it.node == one.node) {
                Some(seen) => seen.outages = seen.outages.max(one.outages),
                None => self.flapping.push(one.clone()),
            }
        }
    }

    /// What the history lacks.
    pub(super) fn news(&self, known: &Worse) -> Worse {
        let lost = self.lost.iter().filter(|it| !known.nodes.contains(it));
        let flapping = self.flapping.iter();
        let flapping = flapping.filter(|it| !known.flapping.contains(it));
        Worse {
            nodes: lost.cloned().collect(),
            flapping: flapping.cloned().collect(),
            ..Worse::default()
        }
    }

    /// Whether a node is lost that the history does not have.
    pub(super) fn has_new_loss(&self, known: &Worse) -> bool {
        let mut lost = self.lost.iter();
        lost.any(|one| known.nodes.iter().all(|it| it.node != one.node))
    }

    /// Forgets all but the nodes that are lost, or flap.
    pub(super) fn reset(&mut self) {
        self.all.clear();
    }

    /// Whether a node is down, and about to count as lost.
    pub(super) fn has_undecided(&self) -> bool {
        let mut all = self.all.iter();
        all.any(|(name, it)| it.down_since.is_some() && !it.is_under_way && !self.is_lost(name))
    }

    fn is_lost(&self, name: &str) -> bool {
        self.lost.iter().any(|it| it.node.as_str() == name)
    }

    /// The nodes whose pods should be read now. A full list at `listed_at` has read them all.
    pub(super) fn due(
        &self,
        listed_at: Timestamp,
        calm_since: Option<Timestamp>,
        now: Timestamp,
    ) -> Vec<String> {
        let [soonest, .., latest] = READ_AFTER;
        let have_pods_moved = calm_since.is_none_or(|it| now.since(it) <= latest);
        let is_due = |node: &FollowedNode| {
            let Some(returned) = node.returned_at.filter(|_| node.ready_since.is_some()) else {
                return false;
            };
            let last = node.read_at.map_or(listed_at, |it| it.max(listed_at));
            if node.is_in_new_pool {
                return have_pods_moved && now.since(last) >= soonest;
            }
            // A gate may follow the work, and must know of the pods on its last nodes.
            let at_rest = calm_since.filter(|it| it.since(returned) < latest);
            let times = READ_AFTER.into_iter().map(|after| returned.plus(after));
            let mut times = times.chain(at_rest.map(|it| it.max(returned)));
            times.any(|time| last < time && time <= now)
        };
        let due = self.all.iter().filter(|(_, node)| is_due(node));
        due.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn note_read(&mut self, name: &str, now: Timestamp) {
        if let Some(node) = self.all.get_mut(name) {
            node.read_at = Some(now);
        }
    }

    pub(super) fn observe(&mut self, seen: &Snapshot, comparison: &Comparison, now: Timestamp) {
        let Some(baseline) = &comparison.baseline else {
            return;
        };
        let is_first = self.all.is_empty();
        let mut losses = Vec::new();
        self.all.retain(|name, node| {
            let exists = seen.nodes.contains_key(name);
            if !exists {
                losses.extend(node.loss(name, NodeFate::Deleted));
            }
            exists
        });
        for (name, node) in seen.nodes.iter() {
            let mark = mark_of(node);
            let is_updated = !baseline.old_nodes.contains(mark)
                && (!comparison.by_pools || has_target(node, seen));
            let before = self.all.get(name);
            let mut next = FollowedNode {
                mark,
                config: hash_of(&[content_of(node.current_config())]),
                is_in_new_pool: is_in_new_pool(node, comparison),
                is_updated,
                is_under_way: moves(node),
                ..before.cloned().unwrap_or_default()
            };
            if node.says("Ready") == Status::True {
                next.see_ready(node, before, baseline, comparison.by_pools, now);
                if before.is_some_and(|it| next.is_back_from_outage(it, node)) {
                    next.count_outage(name, &mut self.flapping, now);
                }
            } else {
                // A new runner does not know when it returned, only that it was in this window.
                let is_unseen = is_first && !comparison.has_rested(down_since(node, now));
                next.see_down(node, is_unseen, baseline, now);
                let has_lasted = next.down_since.is_some_and(|it| now.since(it) >= LOST_AFTER);
                if has_lasted && (!next.is_under_way || never_returned(node, now)) {
                    losses.extend(next.loss(name, NodeFate::Down));
                }
            }
            if next.is_under_way {
                (next.turned_ready, next.first_outage) = (None, None);
            }
            match self.all.get_mut(name) {
                Some(known) => *known = next,
                None => drop(self.all.insert(name.clone(), next)),
            }
        }
        for loss in losses {
            match self.lost.iter_mut().find(|it| it.node == loss.node) {
                Some(known) if known.fate == NodeFate::Back => known.fate = loss.fate,
                Some(_) => {}
                None => self.add(loss, comparison),
            }
        }
        for lost in self.lost.iter_mut().filter(|it| it.fate == NodeFate::Down) {
            match seen.nodes.get(lost.node.as_str()) {
                None => lost.fate = NodeFate::Deleted,
                Some(node) if node.says("Ready") == Status::True => lost.fate = NodeFate::Back,
                Some(_) => {}
            }
        }
    }

    /// One lost canary stops the run. So do two other nodes, if they are a tenth of those that were
    /// updated in two hours.
    fn add(&mut self, mut loss: LostNode, comparison: &Comparison) {
        let time = loss.since;
        let is_near = |other: Timestamp| time.since(other).max(other.since(time)) <= FOLLOWED;
        loss.stops = comparison.is_canary_cluster || comparison.is_in_wave(loss.node.as_str());
        self.lost.push(loss);
        let dead = self.lost.iter().filter(|it| is_near(it.since)).count();
        let survivors = self
            .all
            .iter()
            .filter(|(name, it)| it.returned_at.is_some_and(is_near) && !self.is_lost(name))
            .count();
        if dead >= 2 && dead * 10 >= dead + survivors {
            for one in self.lost.iter_mut().filter(|it| is_near(it.since)) {
                one.stops = true;
            }
        }
    }
}

impl FollowedNode {
    fn see_ready(
        &mut self,
        node: &Node,
        before: Option<&Self>,
        baseline: &Baseline,
        by_pools: bool,
        now: Timestamp,
    ) {
        self.down_since = None;
        self.is_leaving = node.spec.unschedulable && !self.is_under_way
            || node.metadata.deletion_timestamp.is_some();
        if self.is_under_way {
            (self.ready_since, self.returned_at) = (None, None);
            return;
        }
        let ready = node.condition("Ready").and_then(Condition::since);
        let ready = ready.unwrap_or(baseline.since);
        (self.ready_since, self.turned_ready) = (Some(ready), Some(ready));
        let is_unchanged = before.is_some_and(|it| {
            it.mark == self.mark && (it.ready_since.is_some() || it.returned_at.is_some())
        });
        if !self.is_updated {
            self.returned_at = None;
        } else if before.is_none() {
            // A quick reboot leaves the condition as it was. Only a pool has nodes that were updated
            // before the work.
            let has_returned = ready >= baseline.began || self.is_in_new_pool || !by_pools;
            self.returned_at = has_returned.then_some(ready.max(baseline.since));
        } else if !is_unchanged {
            self.returned_at = Some(now);
        }
    }

    /// Whether it has been unready since the look `before`, soon after its update and by no one's wish.
    /// The time of its condition shows that, even if no look has seen it.
    fn is_back_from_outage(&self, before: &Self, node: &Node) -> bool {
        let (Some(returned), Some(last), Some(ready)) =
            (before.returned_at, before.turned_ready, self.ready_since)
        else {
            return false;
        };
        ready > last
            && ready.since(returned) <= FOLLOWED
            && self.config == before.config
            && !(before.is_leaving || self.is_leaving || is_expendable(node))
    }

    /// One short outage may be a restart of the kubelet. With the second, the node flaps.
    fn count_outage(&mut self, name: &str, flapping: &mut Vec<FlappingNode>, now: Timestamp) {
        if let Some(known) = flapping.iter_mut().find(|it| it.node.as_str() == name) {
            known.outages += 1;
        } else if let Some(since) = self.first_outage {
            flapping.push(FlappingNode { node: NodeName::new(name), since, outages: 2 });
        } else {
            self.first_outage = Some(self.ready_since.unwrap_or(now));
        }
    }

    fn see_down(&mut self, node: &Node, is_unseen: bool, baseline: &Baseline, now: Timestamp) {
        self.ready_since = None;
        let since = self.down_since.unwrap_or_else(|| down_since(node, now));
        // A health check cordons a node too, but only after it has failed.
        if self.down_since.is_none() && node.spec.unschedulable && !self.is_under_way {
            self.is_leaving |= node.cordoned_at().is_none_or(|at| at <= since);
        }
        let deleted = node.metadata.deletion_timestamp.as_ref().map(timestamp);
        self.is_leaving |= deleted.is_some_and(|at| at <= since);
        let is_intended = self.is_leaving || is_expendable(node);
        let created = node.metadata.creation_timestamp.as_ref().map(timestamp);
        let has_joined = created.is_none_or(|it| since.since(it) > JOINING);
        let follows_update = match self.returned_at {
            _ if self.is_under_way => true,
            Some(returned) => since.since(returned) <= FOLLOWED,
            None if self.down_since.is_some() => true,
            None => is_unseen && self.is_updated && has_joined && since >= baseline.listed_at,
        };
        let counts = follows_update && !is_intended && since >= baseline.since;
        self.down_since = counts.then_some(since);
    }

    fn loss(&self, name: &str, fate: NodeFate) -> Option<LostNode> {
        Some(LostNode {
            node: NodeName::new(name),
            since: self.down_since?,
            returned_at: self.returned_at,
            never_returned: self.is_under_way && self.returned_at.is_none(),
            fate,
            stops: false,
        })
    }
}

/// Whether an autoscaler is removing it, or its cloud may do so at any time.
fn is_expendable(node: &Node) -> bool {
    is_scaled_down(node)
        || SPOT_LABELS.iter().any(|label| node.has_label(label))
        || node.label(CAPACITY_LABEL) == Some("spot")
}

fn down_since(node: &Node, now: Timestamp) -> Timestamp {
    let since = node.condition("Ready").and_then(Condition::since);
    since.unwrap_or(now)
}

/// The nodes as they are before the work. Those that an earlier run has updated are left out.
pub(super) fn old_nodes(seen: &Snapshot, comparison: &Comparison) -> Hashes {
    let is_ahead = |node: &Node| {
        let pool = membership(node, seen.pools.values().map(AsRef::as_ref));
        pool.is_some_and(|it| it.spec.configuration.name != it.status.configuration.name)
            && has_target(node, seen)
    };
    let all = seen.nodes.values();
    let old = all.filter(|node| !(comparison.by_pools && is_ahead(node)));
    let old = old.filter(|node| !is_in_new_pool(node, comparison));
    Hashes(old.map(|node| mark_of(node)).collect())
}

fn is_in_new_pool(node: &Node, comparison: &Comparison) -> bool {
    let pool = comparison.new_pool.as_deref();
    pool.is_some() && node.label(NODE_POOL_LABEL) == pool
}

/// It changes with a reboot, a new configuration and a replacement.
fn mark_of(node: &Node) -> u32 {
    let boot = &node.status.node_info.boot_id;
    hash_of(&[node.name(), boot, content_of(node.current_config())])
}

/// True for a node in no pool.
fn has_target(node: &Node, seen: &Snapshot) -> bool {
    let pool = membership(node, seen.pools.values().map(AsRef::as_ref));
    pool.is_none_or(|it| {
        content_of(&it.spec.configuration.name) == content_of(node.current_config())
    })
}

/// A configuration's name ends in a hash of its content, which a move between pools keeps.
fn content_of(config: &str) -> &str {
    config.rsplit('-').next().unwrap_or(config)
}
