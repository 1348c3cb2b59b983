//! Counts a workload's pods, and decides which workloads stop a run.
//!
//! A run stops only where going on would do more harm:
//!
//! 1. One workload fails on updated nodes, and there is something to save. On a shared cluster some
//!    application always does, so this holds only on canaries and in protected namespaces.
//! 2. Workloads of several namespaces fail on updated nodes.
//! 3. A workload is wholly down, and the next step can't be undone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_cluster::NodeName;
use windlass_cluster::views::WorkloadPod;
use windlass_common::card::minutes;
use windlass_engine::Timestamp;

use super::comparison::{Comparison, FOLLOWED};
use super::nodes::Nodes;
use super::pod::{PodState, WorkloadName};
use super::report::{Origin, PodCounts, WorkloadStop, WorseWorkload};

/// A pod that has served for longer than this is no evidence against its node.
const SOON_AFTER_START: Duration = minutes(30);

/// A failure that begins later than this after a disruption is only named.
const SOON_AFTER_WORK: Duration = minutes(60);

/// A workload that is down on old nodes may only have lost a service that it needs. Most such outages
/// end within an hour, and its pods then need one more back-off.
pub(super) const USUAL_OUTAGE: Duration = minutes(70);

/// The failures in so many namespaces are broad, if they are a tenth of the workloads that were seen.
const BROAD_NAMESPACES: usize = 3;

/// So many failing workloads are broad on a cluster of any size.
const BROAD_ANYWHERE: usize = 100;

/// The pods of some workloads, as one read has found them. It keeps no pod.
pub(super) struct Census<'a> {
    comparison: &'a Comparison,
    nodes: &'a Nodes,
    now: Timestamp,
    pub(super) tallies: BTreeMap<u32, Tally>,
}

pub(super) struct Tally {
    pub(super) name: WorkloadName,
    pub(super) pods: PodCounts,
    has_lasted: bool,
    first: Option<FirstFailure>,
}

struct FirstFailure {
    since: Timestamp,
    node: Option<NodeName>,
    reason: String,
}

impl<'a> Census<'a> {
    pub(super) fn new(comparison: &'a Comparison, nodes: &'a Nodes, now: Timestamp) -> Self {
        Self {
            comparison,
            nodes,
            now,
            tallies: BTreeMap::new(),
        }
    }

    pub(super) fn count(&mut self, pod: &WorkloadPod) {
        let Some(name) = WorkloadName::of(pod) else {
            return;
        };
        let tally = self.tallies.entry(name.id).or_insert_with(|| Tally {
            name,
            pods: PodCounts::default(),
            has_lasted: false,
            first: None,
        });
        let baseline = self.comparison.baseline.as_ref();
        // At the first list, what counts is how long a pod has been down before it.
        let mut floor = baseline
            .filter(|it| it.since < self.now)
            .map_or_default(|it| it.since);
        let node = pod.spec.node_name.as_deref().filter(|it| !it.is_empty());
        let mut is_updated = false;
        if let Some(node) = node {
            let followed = self.nodes.get(node);
            // A pod on a node that is down or under way says nothing about its workload.
            let Some(ready_since) = followed.and_then(|it| it.ready_since) else {
                return;
            };
            floor = floor.max(ready_since);
            is_updated = followed.is_some_and(|it| it.is_updated);
        }
        let Some(state) = PodState::of(pod, floor, self.now) else {
            return;
        };
        let is_old = node.is_some() && !is_updated;
        let pods = &mut tally.pods;
        pods.all += 1;
        pods.on_updated += u32::from(is_updated);
        match state {
            PodState::Starting => {}
            PodState::Ready => {
                pods.ready += 1;
                pods.ready_on_old += u32::from(is_old);
            }
            PodState::Down {
                started,
                since,
                has_lasted,
                is_crashing,
                reason,
            } => {
                pods.down += 1;
                pods.down_on_old += u32::from(is_old);
                let blamed =
                    node.filter(|_| is_updated && since.since(started) <= SOON_AFTER_START);
                if let Some(node) = blamed {
                    pods.failing += 1;
                    pods.crashing += u32::from(is_crashing);
                    pods.overdue += u32::from(has_lasted);
                    pods.on_canaries += u32::from(self.comparison.is_in_wave(node));
                }
                tally.has_lasted |= has_lasted;
                if tally.first.as_ref().is_none_or(|it| since < it.since) {
                    let node = blamed.map(NodeName::new);
                    tally.first = Some(FirstFailure {
                        since,
                        node,
                        reason,
                    });
                }
            }
        }
    }
}

impl Tally {
    /// Whether it belongs into the baseline. Before the work, a pod that is starting is a scale-up.
    /// Later it may be a broken pod that a drain has moved.
    pub(super) fn runs(&self, is_first_list: bool) -> bool {
        let PodCounts {
            all, ready, down, ..
        } = self.pods;
        ready > 0 && down == 0 && (is_first_list || ready == all)
    }

    /// Whether it may turn out to be wholly down.
    pub(super) fn has_none_ready(&self) -> bool {
        self.pods.all >= 2 && self.pods.ready == 0
    }

    /// `None` if no pod is down. `known` is what an earlier read has found.
    pub(super) fn into_finding(
        self,
        known: Option<&WorseWorkload>,
        comparison: &Comparison,
        now: Timestamp,
    ) -> Option<WorseWorkload> {
        let pods = self.pods;
        let Some(first) = self.first else {
            // The pods that replace failed ones prove nothing until they are ready.
            let known = known.filter(|it| pods.ready <= it.pods.ready && pods.ready < pods.all);
            return known.map(|it| WorseWorkload {
                read_at: now,
                ..it.clone()
            });
        };
        // A pod that went down at rest must not excuse those that the next work then breaks.
        let calm = comparison.calm_since;
        let is_at_work = calm.is_none_or(|it| now.since(it) <= SOON_AFTER_WORK);
        let has_spread = |it: &WorseWorkload| {
            let has_grown = pods.down > it.pods.down && pods.failing > it.pods.failing;
            it.origin == Origin::Later && is_at_work && has_grown
        };
        let earlier = known.filter(|it| !has_spread(it));
        let mut origin = earlier.map_or(Origin::UpdatedNodes, |it| it.origin);
        if pods.down_on_old > 0 && pods.down_on_old >= pods.ready_on_old {
            origin = origin.max(Origin::AnyNode);
        }
        if known.is_none() && calm.is_some_and(|it| first.since.since(it) > SOON_AFTER_WORK) {
            origin = Origin::Later;
        }
        let node = known.and_then(|it| it.node.clone()).or(first.node);
        Some(WorseWorkload {
            name: self.name,
            pods,
            since: known.map_or(first.since, |it| it.since),
            node: node.filter(|_| origin == Origin::UpdatedNodes),
            reason: first.reason,
            has_lasted: self.has_lasted || known.is_some_and(|it| it.has_lasted),
            origin,
            stop: known.and_then(|it| it.stop),
            needs_way_back: false,
            found_at: known.map_or(now, |it| it.found_at),
            read_at: now,
        })
    }
}

impl WorseWorkload {
    /// Whether most of its pods on updated nodes fail, and nothing shows another cause.
    pub(super) fn fails_on_updated_nodes(&self) -> bool {
        self.origin == Origin::UpdatedNodes && 2 * self.pods.failing > self.pods.on_updated
    }

    /// A wave is smaller than the control plane, so its pods can't be most of those on updated nodes.
    pub(super) fn fails_in_wave(&self, comparison: &Comparison) -> bool {
        self.origin == Origin::UpdatedNodes
            && self.pods.on_canaries > 0
            && !comparison.is_past_canaries
    }

    pub(super) fn is_wholly_down(&self) -> bool {
        let PodCounts {
            all, ready, down, ..
        } = self.pods;
        self.origin != Origin::Later && all >= 2 && ready == 0 && down > 0
    }

    /// Rule 1. A workload whose last pod has failed still stops the run, since the old nodes are
    /// where it can run again.
    fn own_stop(&self, comparison: &Comparison, may_hold: bool) -> Option<WorkloadStop> {
        let pods = self.pods;
        let is_in_wave = self.fails_in_wave(comparison);
        let is_on_canary = is_in_wave || comparison.is_canary_cluster;
        let stop = if comparison.settings.protects(&self.name.namespace) {
            WorkloadStop::Protected
        } else if is_on_canary {
            WorkloadStop::Canary
        } else {
            return None;
        };
        // A DaemonSet's pod has run on that very node, and so needs no other as its control.
        let is_one_enough = (is_in_wave && self.name.kind == "DaemonSet")
            || (pods.ready_on_old > 0 && (is_on_canary || 2 * pods.failing >= pods.all));
        if !(is_in_wave || self.fails_on_updated_nodes()) || !(pods.failing >= 2 || is_one_enough) {
            None
        } else if pods.overdue > 0 {
            Some(stop)
        } else {
            let is_at_risk = pods.ready_on_old > 0 && 2 * pods.crashing >= pods.all;
            let is_accepted = comparison.accepted.contains(&self.key());
            (is_at_risk && may_hold && !is_accepted).then_some(WorkloadStop::Soon)
        }
    }
}

/// Applies the three rules. `seen` has the workloads whose pods were lately seen on updated nodes.
pub(super) fn judge(
    all: &mut BTreeMap<u32, WorseWorkload>,
    seen: &BTreeMap<u32, Timestamp>,
    comparison: &Comparison,
    now: Timestamp,
) {
    let blocks = comparison.settings.blocks();
    let may_hold = !comparison.hold_left(now).is_zero();
    let broad = broad_failure(all, seen, comparison, now);
    for (id, one) in all.iter_mut() {
        let was_broad = one.stop == Some(WorkloadStop::Broad) && one.fails_on_updated_nodes();
        one.stop = if !blocks {
            None
        } else if was_broad || broad.contains(id) {
            Some(WorkloadStop::Broad)
        } else {
            one.own_stop(comparison, may_hold)
        };
        let is_no_outage = one.fails_on_updated_nodes() || now.since(one.since) >= USUAL_OUTAGE;
        one.needs_way_back = blocks && one.has_lasted && one.is_wholly_down() && is_no_outage;
    }
    // A broad failure is over when it is down to a namespace or two.
    let is_broad = |it: &WorseWorkload| it.stop == Some(WorkloadStop::Broad);
    if namespaces(all.values().filter(|it| is_broad(it))) < BROAD_NAMESPACES {
        for one in all.values_mut().filter(|it| is_broad(it)) {
            one.stop = one.own_stop(comparison, may_hold);
        }
    }
}

/// Rule 2. It counts only the last two hours, so that the odd failures of many nights don't add up,
/// and the sound workloads of those nights hide nothing. A pod that is merely slow doesn't count.
fn broad_failure(
    all: &BTreeMap<u32, WorseWorkload>,
    seen: &BTreeMap<u32, Timestamp>,
    comparison: &Comparison,
    now: Timestamp,
) -> BTreeSet<u32> {
    let failing: Vec<&WorseWorkload> = all
        .values()
        .filter(|it| it.fails_on_updated_nodes() && it.pods.crashing + it.pods.overdue > 0)
        .filter(|it| seen.contains_key(&it.name.id) && now.since(it.found_at) <= FOLLOWED)
        .filter(|it| !comparison.accepted.contains(&it.key()))
        .collect();
    let is_broad = failing.iter().any(|it| it.pods.overdue > 0)
        && namespaces(failing.iter().copied()) >= BROAD_NAMESPACES
        && (failing.len() * 10 >= seen.len() || failing.len() >= BROAD_ANYWHERE);
    if !is_broad {
        return BTreeSet::new();
    }
    failing.iter().map(|it| it.name.id).collect()
}

fn namespaces<'a>(workloads: impl Iterator<Item = &'a WorseWorkload>) -> usize {
    let all: BTreeSet<&str> = workloads.map(|it| it.name.namespace.as_str()).collect();
    all.len()
}
