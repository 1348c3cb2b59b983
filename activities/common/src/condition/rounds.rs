//! A pool that rests paused and rolls round by round. Its `Updating` condition is false throughout,
//! so only the nodes tell.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{Condition, MachineConfigPool, Node, View as _};
use windlass_cluster::{PoolNodes, Snapshot};
use windlass_engine::Timestamp;

use super::cure::{
    condition_cure, daemon_cure, has_left_drain_request, left_drain_request, way_back,
};
use super::health::is_new;
use super::nodes::{configuring, held_by_cordon, is_scaled_down, not_ready, subject};
use super::pools::{rolled_out_config, unfinished, waiting_for_their_turn};
use super::recorded::Symptom;
use super::{Concern, Reason, drains_blocked, fails_at_rest};

/// A slow node that begins this long before a window's last round may outlast the window.
const CLOSING: Duration = Duration::from_hours(1);

/// A node that has been down this long may not come back.
const OVERDUE: Duration = Duration::from_mins(30);
const LOST: Duration = Duration::from_hours(1);

/// The slowest firmware is back by then. A health check may replace a node that is not.
const NEVER_RETURNS: Duration = Duration::from_hours(2);

/// How readily a round starts beside the nodes under way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refill {
    /// When a tenth of the slots is free.
    Tenth,
    /// When half are, and not beside a held drain or a degraded operator.
    Closing,
}

impl Refill {
    pub fn at(now: Timestamp, latest_start: Option<Timestamp>) -> Self {
        if latest_start.is_some_and(|latest| now.plus(CLOSING) >= latest) {
            Self::Closing
        } else {
            Self::Tenth
        }
    }
}

/// The operating system image that belongs to a pool's target.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PoolImage {
    /// The release's own, since the pool is not in image mode.
    #[default]
    Release,
    /// Its build has not succeeded yet, so no node can start.
    Pending,
    Built(String),
}

impl PoolImage {
    pub fn is_release(&self) -> bool {
        *self == Self::Release
    }

    fn is_lacked_by(&self, node: &Node) -> bool {
        match self {
            Self::Release => node.desired_image().is_some(),
            Self::Pending => true,
            Self::Built(image) => node.desired_image() != Some(image),
        }
    }
}

/// Why a drain stands still.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DrainHold {
    /// A PDB that can yield by itself.
    Passing,
    /// Anything else.
    Lasting,
}

/// A pool's nodes, by how far they are.
pub struct Round<'a> {
    snapshot: &'a Snapshot,
    pub pool: &'a MachineConfigPool,
    pub nodes: PoolNodes<'a>,
    /// Chosen, and not back yet.
    pub under_way: Vec<&'a Node>,
    /// Chosen, and [not expected back](never_returned). These are out of service too.
    pub lost: Vec<&'a Node>,
    /// Cordoned, unfit or degraded, though not under way. Each takes a slot, and gets no round.
    out_of_service: Vec<&'a Node>,
    /// These wait in `worker` only because they lack the label of this pool, so they get no round.
    unlabelled: Vec<(&'a Node, &'a MachineConfigPool)>,
    /// `None` if images are not compared.
    image: Option<&'a PoolImage>,
    /// How many have not been chosen for the pool's target.
    pub waiting: usize,
}

impl<'a> Round<'a> {
    /// Goes by the configurations alone.
    pub fn of(snapshot: &'a Snapshot, pool: &'a MachineConfigPool) -> Self {
        Self::toward(snapshot, pool, None)
    }

    /// With an `image`, a node that has the pool's configuration but another image waits too.
    pub fn toward(
        snapshot: &'a Snapshot,
        pool: &'a MachineConfigPool,
        image: Option<&'a PoolImage>,
    ) -> Self {
        let nodes = snapshot.pool_nodes(pool);
        let grouped = if image.is_none_or(PoolImage::is_release) {
            nodes.grouped_without(&pool.spec.configuration.name)
        } else {
            nodes.count() - nodes.ungrouped.len()
        };
        let mut round = Self {
            snapshot,
            pool,
            under_way: Vec::new(),
            lost: Vec::new(),
            out_of_service: Vec::new(),
            unlabelled: Vec::new(),
            image,
            waiting: grouped,
            nodes,
        };
        let mut idle = Vec::new();
        for (config, group) in &round.nodes.groups {
            if custom_pool_of(snapshot, pool, config).is_some() {
                idle.extend(group.nodes());
            }
        }
        for node in round.nodes.ungrouped.clone() {
            round.waiting += usize::from(round.is_behind(node));
            if never_returned(node, snapshot.now) {
                round.lost.push(node);
                round.out_of_service.push(node);
            } else if moves(node) {
                round.under_way.push(node);
            } else if is_out_of_service(node) {
                round.out_of_service.push(node);
            } else {
                idle.push(node);
            }
        }
        let with_own_pool = |node| Some((node, booted_into(snapshot, pool, node)?));
        round.unlabelled = idle.into_iter().filter_map(with_own_pool).collect();
        round
    }

    /// How many more nodes may be down.
    pub fn free_slots(&self) -> usize {
        self.usable_slots().saturating_sub(self.under_way.len())
    }

    /// The ready, idle nodes that wait: by zone, age and name. upstream: order-of-choice
    pub fn choosable(&self) -> Vec<&'a Node> {
        let grouped = self.nodes.groups.iter().flat_map(|(_, it)| it.nodes());
        let mut nodes: Vec<&Node> = grouped.chain(self.nodes.ungrouped.clone()).collect();
        let others: BTreeSet<&str> = self.not_choosable().map(Node::name).collect();
        nodes.retain(|node| self.is_behind(node) && !others.contains(node.name()));
        nodes.sort_by_key(|&node| {
            let created = node.metadata.creation_timestamp.as_ref().map(|at| at.0);
            let (zone, name) = (node.zone(), node.name());
            (zone.is_none(), zone, created, name.len(), name)
        });
        nodes
    }

    fn not_choosable(&self) -> impl Iterator<Item = &'a Node> {
        let busy = self.under_way.iter().chain(&self.out_of_service).copied();
        busy.chain(self.unlabelled.iter().map(|(node, _)| *node))
    }

    /// Whether enough of the usable slots are free, or all that are still needed.
    pub fn has_room(&self, refill: Refill) -> bool {
        let share = if refill == Refill::Tenth { 10 } else { 2 };
        let enough = self.usable_slots().div_ceil(share);
        self.can_choose() && self.free_slots() >= enough.min(self.candidates())
    }

    /// Whether a round may start beside these drains. More nodes may queue up behind the same PDB,
    /// and still be draining at the close.
    pub fn tolerates(&self, holds: &[DrainHold], refill: Refill) -> bool {
        holds.is_empty()
            || refill != Refill::Closing
                && !holds.contains(&DrainHold::Lasting)
                && holds.len() * 2 < self.usable_slots()
    }

    /// Whether its nodes are down, and merely slow. A change that kills nodes must not get every slot.
    pub fn awaits_reboots(&self) -> bool {
        let since = self.under_way.iter().filter_map(|it| not_ready(it)?.since);
        let down: Vec<Duration> = since.map(|at| self.snapshot.now.since(at)).collect();
        let overdue = down.iter().filter(|it| **it >= OVERDUE).count();
        down.iter().max().is_some_and(|it| *it < LOST) && overdue * 2 < self.usable_slots()
    }

    /// Whether nodes of it have been down for too long to be merely slow.
    pub fn has_late_reboots(&self) -> bool {
        self.under_way.iter().any(|it| not_ready(it).is_some()) && !self.awaits_reboots()
    }

    /// The workers of other pools that are under way.
    pub fn under_way_elsewhere(&self) -> Vec<&'a Node> {
        let moving = self.snapshot.restless_nodes().filter(|node| {
            moves(node) && !node.is_control_plane() && !never_returned(node, self.snapshot.now)
        });
        moving.filter(|it| !self.is_under_way(it.name())).collect()
    }

    /// Whether every node has the pool's target. The status follows the last one by some seconds.
    pub fn is_done(&self) -> bool {
        self.waiting == 0
            && self.under_way.is_empty()
            && rolled_out_config(self.pool) == self.pool.spec.configuration.name
    }

    /// Whether no node moves, or would if the pool were open.
    pub fn is_idle(&self) -> bool {
        self.pool.is_observed() && self.under_way.is_empty() && !self.can_choose()
    }

    pub fn has_nodes_out_of_service(&self) -> bool {
        !self.out_of_service.is_empty()
    }

    fn can_choose(&self) -> bool {
        self.usable_slots() > 0 && self.candidates() > 0
    }

    fn usable_slots(&self) -> usize {
        let slots = self.pool.at_once(self.nodes.count());
        slots.saturating_sub(self.out_of_service.len())
    }

    fn candidates(&self) -> usize {
        let skipped = self.not_choosable().filter(|it| self.is_behind(it));
        self.waiting - skipped.count()
    }

    fn lacks_update(&self, node: &Node) -> bool {
        self.is_behind(node) || never_returned(node, self.snapshot.now)
    }

    /// Whether only nodes that never returned keep the rollout from its end.
    pub fn ends_at_lost_nodes(&self) -> bool {
        self.waiting == 0 && self.under_way.is_empty() && !self.lost.is_empty()
    }

    fn is_behind(&self, node: &Node) -> bool {
        node.desired_config() != self.pool.spec.configuration.name
            || self.image.is_some_and(|it| it.is_lacked_by(node))
    }

    /// The nodes that keep the pool from going on, although its update has not touched them: they
    /// use up `maxUnavailable`, or are all that is left.
    pub fn standstill(&self) -> Vec<Reason> {
        let mut holding = self.out_of_service.clone();
        if self.can_choose() || self.candidates() == 0 && !self.under_way.is_empty() {
            holding.clear();
        } else if self.candidates() == 0 && !self.pool.is_required_for_upgrade() {
            holding.retain(|node| self.lacks_update(node));
        }
        let effect = format!("pool {} can't go on", self.pool.name());
        let hold_up = |node: &&Node| hold_up(node, self.pool, self.snapshot.now, &effect);
        let mut reasons: Vec<Reason> = holding.iter().map(hold_up).collect();
        if self.pool.spec.paused && self.candidates() == 0 && self.under_way.is_empty() {
            reasons.extend(self.unlabelled.iter().map(|(node, own)| lacks_label(node, own)));
        }
        reasons
    }

    /// Whether the rollout can't end while this node is out of service.
    pub fn would_stop_at(&self, name: &str) -> bool {
        let node = self.out_of_service.iter().find(|node| node.name() == name);
        node.is_some_and(|it| self.lacks_update(it) || self.usable_slots() == 0 && self.waiting > 0)
    }

    /// What the nodes under way are doing, and how far the pool is.
    pub fn progress(&self) -> Vec<Reason> {
        let of_node = |node: &&Node| {
            let reason = not_ready(node).or_else(|| configuring(node));
            reason.unwrap_or_else(|| Reason::waiting(subject(node), "is not uncordoned yet"))
        };
        unfinished(self.pool)
            .into_iter()
            .chain(self.under_way.iter().map(of_node))
            .chain(self.blocked_drains())
            .chain(self.standstill())
            .chain(waiting_for_their_turn(self.snapshot, self))
            .collect()
    }

    /// Its drains that are old enough to count as blocked.
    pub fn blocked_drains(&self) -> Vec<Reason> {
        let mut blocked = drains_blocked(self.snapshot);
        blocked.retain(|reason| {
            matches!(&reason.concern, Concern::BlockedDrain(node) if self.is_under_way(node.as_str()))
        });
        blocked
    }

    pub fn is_under_way(&self, name: &str) -> bool {
        self.under_way.iter().any(|node| node.name() == name)
    }
}

/// Why a node is out of service, with the `effect` of that, and its cure.
fn hold_up(node: &Node, pool: &MachineConfigPool, now: Timestamp, effect: &str) -> Reason {
    if is_scaled_down(node) {
        return Reason::waiting(subject(node), "is being removed by the autoscaler");
    }
    if is_new(node, now) {
        return Reason::waiting(subject(node), "is joining");
    }
    let other_ways =
        if node.is_control_plane() { "" } else { "; or remove the node, or cancel the run" };
    if let Some(cordon) = held_by_cordon(node, effect) {
        let uncordon = format!("find out why, then `oc adm uncordon {}`", quote(node.name()));
        let cure = way_back(node, pool).unwrap_or(uncordon);
        return cordon.remedy(format!("{cure}{other_ways}"));
    }
    let cause = node.unfitness();
    if let Some(request) = left_drain_request(node).filter(|_| cause.is_none()) {
        return request;
    }
    let (what, cure) = match cause {
        Some(it) => (
            format!("has {}={:?} ({})", it.kind, it.status, it.explanation()),
            condition_cure(node).unwrap_or_default(),
        ),
        None if node.is_degraded() => (Symptom::Degraded.words().to_owned(), daemon_cure(node)),
        None => (
            "has no configuration".to_owned(),
            "see why its machine-config daemon has not set it up".to_owned(),
        ),
    };
    let cure = way_back(node, pool).unwrap_or(cure);
    // The cure for a silent node has its own other way.
    let other_ways = if node.silence().is_some() { "" } else { other_ways };
    Reason::waiting(subject(node), format!("{what}: {effect}"))
        .since(cause.and_then(Condition::since))
        .remedy(format!("{cure}{other_ways}"))
        .graded(Concern::Slow)
}

/// Why the pool will not choose this node as it is, unless that is about to pass.
pub(crate) fn never_chosen(
    node: &Node,
    pool: &MachineConfigPool,
    now: Timestamp,
) -> Option<Reason> {
    let stays_out = is_out_of_service(node) && !moves(node);
    let reason = stays_out.then(|| hold_up(node, pool, now, "it gets no update"))?;
    (reason.concern != Concern::Waiting).then_some(reason)
}

/// The custom pool of a configuration, if a node with that is in `worker`. Only a node that lacks
/// every custom pool's label is there.
fn custom_pool_of<'a>(
    snapshot: &'a Snapshot,
    pool: &MachineConfigPool,
    config: &str,
) -> Option<&'a MachineConfigPool> {
    let (name, _) = config.strip_prefix("rendered-")?.rsplit_once('-')?;
    let own = snapshot.pools.get(name)?;
    (pool.name() == "worker" && name != "worker" && !own.is_required_for_upgrade()).then_some(own)
}

/// The custom pool that a node has booted into, and whose label only an open `worker` would give it.
/// upstream: custom-pool-boot
fn booted_into<'a>(
    snapshot: &'a Snapshot,
    pool: &MachineConfigPool,
    node: &Node,
) -> Option<&'a MachineConfigPool> {
    let own = custom_pool_of(snapshot, pool, node.current_config())?;
    let first = custom_pool_of(snapshot, pool, node.unlabelled_first_config()?)?;
    (first.name() == own.name()).then_some(own)
}

fn lacks_label(node: &Node, own: &MachineConfigPool) -> Reason {
    let selector = own.spec.node_selector.iter();
    let labels = selector.flat_map(|it| {
        let needed = it.match_expressions.iter();
        let needed = needed.filter(|it| ["In", "Exists"].contains(&it.operator.as_str()));
        let needed = needed.map(|it| (&it.key, it.values.first().map_or("", String::as_str)));
        it.match_labels.iter().map(|(key, it)| (key, it.as_str())).chain(needed)
    });
    let labels = labels.map(|(key, value)| quote(format!("{key}={value}")));
    let (name, labels) = (quote(node.name()), labels.collect::<Vec<_>>().join(" "));
    let what = format!(
        "has booted into pool {}, and lacks its label: a round of pool worker would give it the \
         wrong configuration",
        own.name()
    );
    Reason::waiting(subject(node), what)
        .remedy(format!("label it: `oc label node {name} {labels}`"))
        .graded(Concern::Broken)
}

/// A node that a person has cordoned, that has just joined, or that is degraded without having been
/// chosen, is not about to reboot.
pub fn moves(node: &Node) -> bool {
    !node.is_at_rest()
        && !node.current_config().is_empty()
        && !fails_at_rest(node)
        && !has_left_drain_request(node)
        && (configuring(node).is_some()
            || node.is_drained_by_operator()
            || node.has_pending_drain_request())
}

/// Whether a worker went down for its update, and has not been ready for two hours. No wait is for
/// such a node any more, and so no health check stays paused for it. One whose drain has not ended
/// has its reboot still ahead, and a RHEL node may be down only because it awaits the playbook.
pub fn never_returned(node: &Node, now: Timestamp) -> bool {
    moves(node)
        && !node.is_control_plane()
        && !node.is_draining()
        && !is_rhel(node)
        && not_ready(node)
            .and_then(|it| it.since)
            .is_some_and(|since| now.since(since) > NEVER_RETURNS)
}

/// The label `os_id` does not tell: from 4.19 CoreOS has the same.
pub fn is_rhel(node: &Node) -> bool {
    let system = &node.status.node_info.os_image;
    system.starts_with("Red Hat Enterprise Linux") && !system.contains("CoreOS")
}

fn is_out_of_service(node: &Node) -> bool {
    node.spec.unschedulable || node.is_joining() || node.is_degraded() || node.unfitness().is_some()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
    use windlass_cluster::testing::fixtures::{at, healthy};

    use super::DrainHold::{Lasting, Passing};
    use super::Refill::{Closing, Tenth};
    use super::*;

    /// A pool of 500, with so many slots, nodes under way, nodes out of service and waiting nodes.
    fn ask(counts: [usize; 4], question: impl Fn(&Round<'_>) -> bool) -> bool {
        let [slots, under_way, out_of_service, waiting] = counts;
        let snapshot = healthy();
        let mut pool = snapshot.pools["worker"].as_ref().clone();
        pool.spec.max_unavailable = Some(IntOrString::Int(slots.try_into().unwrap()));
        let node = snapshot.nodes["worker-0"].as_ref();
        question(&Round {
            snapshot: &snapshot,
            pool: &pool,
            nodes: PoolNodes { groups: Vec::new(), ungrouped: vec![node; 500] },
            under_way: vec![node; under_way],
            lost: Vec::new(),
            out_of_service: vec![node; out_of_service],
            unlabelled: Vec::new(),
            image: None,
            waiting,
        })
    }

    #[test]
    fn rounds_refill_early_but_not_near_the_close() {
        for (latest_start, expect) in [(None, Tenth), (Some(61), Tenth), (Some(60), Closing)] {
            assert_eq!(Refill::at(at(0), latest_start.map(at)), expect);
        }
    }

    #[test]
    fn a_round_needs_its_share_of_the_usable_slots() {
        for (counts, refill, expect) in [
            ([1, 1, 0, 99], Tenth, false),
            ([3, 2, 0, 99], Tenth, true),
            ([3, 2, 1, 99], Tenth, false),
            ([3, 1, 1, 99], Tenth, true),
            ([3, 0, 3, 99], Tenth, false),
            ([50, 46, 0, 99], Tenth, false),
            ([50, 45, 0, 99], Tenth, true),
            ([50, 49, 0, 1], Tenth, true),
            ([3, 2, 0, 99], Closing, false),
            ([3, 1, 0, 99], Closing, true),
        ] {
            let has_room = ask(counts, |it| it.has_room(refill));
            assert_eq!(has_room, expect, "{counts:?} {refill:?}");
        }
    }

    #[test]
    fn rounds_go_on_beside_passing_holds_until_half_the_slots_are_held() {
        for (slots, out_of_service, holds, refill, expect) in [
            (1, 0, vec![], Closing, true),
            (2, 0, vec![Passing], Tenth, false),
            (3, 0, vec![Passing], Tenth, true),
            (3, 1, vec![Passing], Tenth, false),
            (12, 0, vec![Passing; 5], Tenth, true),
            (12, 0, vec![Passing; 6], Tenth, false),
            (12, 0, vec![Passing, Lasting], Tenth, false),
            (12, 0, vec![Passing], Closing, false),
        ] {
            let counts = [slots, holds.len(), out_of_service, 99];
            let goes_on = ask(counts, |it| it.tolerates(&holds, refill));
            assert_eq!(goes_on, expect, "{counts:?} {holds:?} {refill:?}");
        }
    }
}
