//! Counts a workload's pods, and decides which workloads stop a run.
//!
//! A run stops only where going on would do more harm:
//!
//! 1. One workload fails on updated nodes, and there is something to save. On a shared cluster some
//!    application always does, so this holds only on canaries and in protected namespaces.
//! 2. Workloads of several namespaces fail on updated nodes.
//! 3. A workload is wholly down, and the next step can't be undone.
//! 4. A DaemonSet fails on several updated nodes and on no old one, so each further node would lose it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_cluster::NodeName;
use windlass_cluster::views::{View as _, WorkloadPod};
use windlass_common::card::minutes;
use windlass_engine::Timestamp;

use super::comparison::{Comparison, FOLLOWED};
use super::hashes::hash_of;
use super::nodes::Nodes;
use super::owners::{FAILED_CREATE, IO_ERROR, Owners, PodOwner};
use super::pod::{
    DAEMON_SET, PodPast, PodState, VM, WorkloadName, cut_word, is_held_back, is_live,
    keeps_restarting, refusal, restarts_of, restarts_often, start_of,
};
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

/// A DaemonSet stops the run if it fails on so many nodes, and those are a tenth of the updated ones.
const DAEMON_NODES: u32 = 3;

/// No more pods of one workload are counted as refused.
const MOST_REFUSED: u32 = 10_000;

/// What this runner's earlier reads have found.
#[derive(Clone, Default)]
pub(super) struct EarlierReads {
    /// By a hash of each pod that has restarted.
    pub(super) restarts: BTreeMap<u32, OldRestarts>,
    /// How many pods each workload had at the last list.
    pub(super) sizes: BTreeMap<u32, u32>,
}

/// A pod's restarts when it was last found ready, and when its node was last found old.
#[derive(Clone, Copy, Default)]
pub(super) struct OldRestarts {
    when_ready: u32,
    before_update: u32,
}

/// The pods of some workloads, as one read has found them. It keeps only those of paused VMs.
pub(super) struct Census<'a> {
    comparison: &'a Comparison,
    nodes: &'a Nodes,
    earlier: &'a EarlierReads,
    failing: &'a BTreeMap<u32, WorseWorkload>,
    now: Timestamp,
    pub(super) tallies: BTreeMap<u32, Tally>,
    pub(super) restarts: BTreeMap<u32, OldRestarts>,
}

pub(super) struct Tally {
    pub(super) name: WorkloadName,
    pub(super) pods: PodCounts,
    has_lasted: bool,
    first: Option<FirstFailure>,
    /// Its pods on any node, with those that are refused.
    pub(super) size: u32,
    pub(super) restarts_often: bool,
    /// Each pod that keeps restarting on an updated node.
    restarting: Vec<FirstFailure>,
    /// Where each pod is that no kubelet has seen yet.
    unseen: Vec<Site>,
    /// By node.
    refusals: BTreeMap<String, Refusals>,
    /// A hash of each node on which a pod is ready.
    ready_nodes: Vec<u32>,
    /// The pods of a VM that is paused, each with its floor.
    held: Vec<(WorkloadPod, Site, Timestamp)>,
}

struct FirstFailure {
    since: Timestamp,
    node: Option<NodeName>,
    reason: String,
}

/// Where a pod is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Site {
    Unplaced,
    Old,
    Updated,
    Canary,
    /// It was never created. Each further drain would take another pod, as if updated nodes broke it.
    Nowhere,
}

impl Site {
    fn is_updated(self) -> bool {
        matches!(self, Self::Updated | Self::Canary | Self::Nowhere)
    }
}

/// The pods of one workload that one kubelet has refused since its node's return.
struct Refusals {
    site: Site,
    times: BTreeSet<Timestamp>,
    pods: u32,
    reason: String,
}

impl Refusals {
    /// When the refusals began that still go on. One alone is what a reboot or an eviction leaves.
    fn since(&self, name: &WorkloadName, now: Timestamp) -> Option<Timestamp> {
        let mut since = None;
        for at in self.times.iter().rev() {
            if !name.is_still_refused(*at, since.unwrap_or(now)) {
                break;
            }
            since = Some(*at);
        }
        since.filter(|_| self.pods >= 2 || name.replaces_in_place())
    }
}

impl<'a> Census<'a> {
    pub(super) fn new(
        comparison: &'a Comparison,
        nodes: &'a Nodes,
        earlier: &'a EarlierReads,
        failing: &'a BTreeMap<u32, WorseWorkload>,
        now: Timestamp,
    ) -> Self {
        Self {
            comparison,
            nodes,
            earlier,
            failing,
            now,
            tallies: BTreeMap::new(),
            restarts: BTreeMap::new(),
        }
    }

    pub(super) fn count(&mut self, pod: &WorkloadPod) {
        let Some(name) = WorkloadName::of(pod) else {
            return;
        };
        let (id, now) = (name.id, self.now);
        let node = pod.spec.node_name.as_deref().filter(|it| !it.is_empty());
        let place = self.place(node);
        let is_before_update =
            self.comparison.is_first_list(now) || place.is_some_and(|(site, _)| !site.is_updated());
        let tally = self.tallies.entry(id).or_insert_with(|| Tally::new(name));
        tally.size += u32::from(is_live(pod));

        let restarts = restarts_of(pod);
        let mut unused = OldRestarts::default();
        let old = if restarts == 0 {
            &mut unused
        } else {
            let key = key_of(pod);
            let old = self.earlier.restarts.get(&key).copied();
            self.restarts.entry(key).or_insert(old.unwrap_or_default())
        };
        let Some((site, floor)) = place else { return };
        if is_before_update {
            old.before_update = restarts;
        }
        let past = PodPast {
            restarts: old.when_ready,
            failing_since: self.failing.get(&id).map(|it| it.since),
        };
        let Some(state) = PodState::after(past, pod, floor, now) else {
            return tally.note_unjudged(pod, site, floor);
        };
        tally.restarts_often |= restarts_often(pod, now);
        if site.is_updated()
            && let Some(reason) = keeps_restarting(pod, old.before_update, floor, now)
        {
            tally.restarting.push(FirstFailure {
                since: start_of(pod).max(floor),
                node: node.map(NodeName::new),
                reason: cut_word(reason),
            });
        }
        if state == PodState::Ready {
            old.when_ready = restarts;
            tally.ready_nodes.extend(node.map(|it| hash_of(&[it])));
        } else if state == PodState::Starting && pod.status.start_time.is_none() {
            tally.unseen.push(site);
        }
        tally.add(state, site, node);
    }

    /// Where a pod of that node is, and the time before which nothing counts. `None` for a node that
    /// is down or under way, whose pods say nothing about their workloads.
    fn place(&self, node: Option<&str>) -> Option<(Site, Timestamp)> {
        let baseline = self.comparison.baseline.as_ref();
        // At the first list, what counts is how long a pod has been down before it.
        let floor = baseline.filter(|it| it.since < self.now).map_or_default(|it| it.since);
        let Some(node) = node else {
            return Some((Site::Unplaced, floor));
        };
        let followed = self.nodes.get(node)?;
        let site = if !followed.is_updated {
            Site::Old
        } else if self.comparison.is_in_wave(node) {
            Site::Canary
        } else {
            Site::Updated
        };
        Some((site, floor.max(followed.ready_since?)))
    }

    /// Whether a kubelet has refused a pod. Its controller then knows best how many are missing.
    pub(super) fn has_refusals(&self) -> bool {
        self.tallies.values().any(|it| it.is_refused(self.now))
    }

    pub(super) fn has_paused_machines(&self) -> bool {
        self.tallies.values().any(|it| !it.held.is_empty())
    }

    /// Call this after the last pod. It counts the pods that are down without saying so themselves.
    pub(super) fn add_owners(&mut self, owners: &Owners) {
        let (comparison, now) = (self.comparison, self.now);
        for (id, owner) in &owners.controllers {
            if self.uncreated(owner) > 0 {
                let entry = self.tallies.entry(*id);
                entry.or_insert_with(|| Tally::new(owner.name.clone()));
            }
        }
        let mut tallies = std::mem::take(&mut self.tallies);
        for (id, tally) in &mut tallies {
            for (pod, site, floor) in std::mem::take(&mut tally.held) {
                if owners.has_io_error(*id, &pod) {
                    let state = PodState::held_down(&pod, IO_ERROR, floor, now);
                    tally.add(state, site, pod.spec.node_name.as_deref());
                }
            }
            let known = self.failing.get(id).filter(|it| it.pods.refused > 0);
            let known = known.map(|it| it.since);
            let owner = owners.controllers.get(id);
            tally.add_refused(owner, known, now);
            let is_at_peace = tally.pods.ready == tally.pods.all;
            if let Some(owner) = owner.filter(|it| is_at_peace || !it.may_wait()) {
                let floor = comparison.baseline.as_ref().map_or(now, |it| it.since);
                let since = owner.refused_since().filter(|it| *it >= floor);
                let since = since.or(known).unwrap_or(now);
                for _ in 0..self.uncreated(owner) {
                    tally.add_missing(since, FAILED_CREATE, Site::Nowhere, None, now);
                }
            }
        }
        self.tallies = tallies;
    }

    /// How many pods a workload of the baseline has lost, because they are not created again.
    pub(super) fn uncreated(&self, owner: &PodOwner) -> u32 {
        let id = owner.name.id;
        let baseline = self.comparison.baseline.as_ref();
        let Some(baseline) = baseline.filter(|it| it.workloads.contains(id)) else {
            return 0;
        };
        let known = self.failing.get(&id).map(|it| it.pods.all);
        let before = self.earlier.sizes.get(&id).copied().or(known);
        owner.uncreated(before, baseline.began).min(MOST_REFUSED)
    }
}

/// The pod of a StatefulSet has the name of the one before it.
fn key_of(pod: &WorkloadPod) -> u32 {
    let started = start_of(pod).as_micros().to_string();
    let node = pod.spec.node_name.as_deref().unwrap_or_default();
    hash_of(&[pod.namespace_name(), pod.name(), node, &started])
}

impl Tally {
    fn new(name: WorkloadName) -> Self {
        Self {
            name,
            pods: PodCounts::default(),
            has_lasted: false,
            first: None,
            size: 0,
            restarts_often: false,
            restarting: Vec::new(),
            unseen: Vec::new(),
            refusals: BTreeMap::new(),
            ready_nodes: Vec::new(),
            held: Vec::new(),
        }
    }

    fn add(&mut self, state: PodState, site: Site, node: Option<&str>) {
        let is_old = site == Site::Old;
        let pods = &mut self.pods;
        pods.all += 1;
        pods.on_updated += u32::from(site.is_updated());
        match state {
            PodState::Starting => {}
            PodState::Ready => {
                pods.ready += 1;
                pods.ready_on_old += u32::from(is_old);
            }
            PodState::Down { started, since, has_lasted, is_crashing, reason } => {
                pods.down += 1;
                pods.down_on_old += u32::from(is_old);
                let is_blamed = site.is_updated() && since.since(started) <= SOON_AFTER_START;
                if is_blamed {
                    let is_pull = reason.contains("ImagePull") || reason == "RegistryUnavailable";
                    pods.failing += 1;
                    pods.crashing += u32::from(is_crashing);
                    pods.overdue += u32::from(has_lasted);
                    pods.pulling += u32::from(is_pull);
                    pods.on_canaries += u32::from(site == Site::Canary);
                }
                self.has_lasted |= has_lasted;
                if self.first.as_ref().is_none_or(|it| since < it.since) {
                    self.first = Some(FirstFailure {
                        since,
                        node: node.filter(|_| is_blamed).map(NodeName::new),
                        reason,
                    });
                }
            }
        }
    }

    /// Keeps what matters of a pod that has no state of its own.
    fn note_unjudged(&mut self, pod: &WorkloadPod, site: Site, floor: Timestamp) {
        if let Some(reason) = refusal(pod) {
            let at = start_of(pod);
            if at < floor && !self.name.replaces_in_place() {
                return;
            }
            let node = pod.spec.node_name.clone().unwrap_or_default();
            let refusals = self.refusals.entry(node).or_insert_with(|| Refusals {
                site,
                times: BTreeSet::new(),
                pods: 0,
                reason: cut_word(reason),
            });
            refusals.times.insert(at.max(floor));
            refusals.pods += 1;
        } else if self.name.kind == VM && is_live(pod) && is_held_back(pod) {
            self.held.push((pod.clone(), site, floor));
        }
    }

    fn is_refused(&self, now: Timestamp) -> bool {
        let mut all = self.refusals.values();
        all.any(|it| it.since(&self.name, now).is_some())
    }

    /// Counts the pods that kubelets keep refusing, in place of their next replacements. Without its
    /// `owner`, that is one for each such node without a ready pod.
    fn add_refused(&mut self, owner: Option<&PodOwner>, known: Option<Timestamp>, now: Timestamp) {
        let refusals = std::mem::take(&mut self.refusals);
        let nodes: Vec<(&String, &Refusals, Timestamp)> = refusals
            .iter()
            .filter(|(node, _)| owner.is_some() || !self.ready_nodes.contains(&hash_of(&[node])))
            .filter_map(|(node, it)| Some((node, it, it.since(&self.name, now)?)))
            .collect();
        if nodes.is_empty() {
            return;
        }
        for site in std::mem::take(&mut self.unseen) {
            self.size -= 1;
            self.pods.all -= 1;
            self.pods.on_updated -= u32::from(site.is_updated());
        }
        let missing = owner.map(|it| it.wanted.saturating_sub(self.size).min(MOST_REFUSED));
        let missing = missing.map_or(nodes.len(), |it| it as usize);
        for (node, refused, since) in nodes.iter().cycle().take(missing) {
            let since = known.map_or(*since, |it| it.min(*since));
            self.add_missing(since, &refused.reason, refused.site, Some(node), now);
        }
    }

    fn add_missing(
        &mut self,
        since: Timestamp,
        reason: &str,
        site: Site,
        node: Option<&str>,
        now: Timestamp,
    ) {
        self.size += 1;
        self.pods.refused += 1;
        self.add(PodState::failed(since, since, reason, now), site, node);
    }

    /// Whether the pods of one node are a reason to read the whole workload, and its owner.
    pub(super) fn is_suspect(&self, now: Timestamp) -> bool {
        self.pods.down > 0 || !self.held.is_empty() || self.is_refused(now)
    }

    pub(super) fn keeps_restarting(&self, comparison: &Comparison) -> bool {
        !self.restarting.is_empty() && !comparison.was_restless(self.name.id)
    }

    /// `None` unless a pod keeps restarting. What is `known` holds while one is between two runs.
    pub(super) fn restart_finding(
        &self,
        known: Option<WorseWorkload>,
        comparison: &Comparison,
        now: Timestamp,
    ) -> Option<WorseWorkload> {
        let PodCounts { all, ready, .. } = self.pods;
        let first = self.restarting.iter().min_by_key(|it| it.since);
        let Some(first) = first.filter(|_| self.keeps_restarting(comparison)) else {
            let known = known.filter(|_| ready < all);
            return known.map(|it| WorseWorkload { read_at: now, ..it });
        };
        Some(WorseWorkload {
            name: self.name.clone(),
            pods: PodCounts {
                all,
                ready,
                restarting: u32::try_from(self.restarting.len()).unwrap_or(all),
                ..PodCounts::default()
            },
            since: first.since,
            node: first.node.clone(),
            reason: first.reason.clone(),
            has_lasted: true,
            origin: Origin::UpdatedNodes,
            stop: None,
            needs_way_back: false,
            found_at: known.map_or(now, |it| it.found_at),
            read_at: now,
        })
    }

    /// Whether it belongs into the baseline. Before the work, a pod that is starting is a scale-up.
    /// Later it may be a broken pod that a drain has moved.
    pub(super) fn runs(&self, is_first_list: bool) -> bool {
        let PodCounts { all, ready, down, .. } = self.pods;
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
            return known.map(|it| WorseWorkload { read_at: now, ..it.clone() });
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
        let PodCounts { all, ready, down, .. } = self.pods;
        self.origin != Origin::Later && all >= 2 && ready == 0 && down > 0
    }

    /// Whether rule 4 may come to apply.
    pub(super) fn is_failing_daemon(&self) -> bool {
        self.name.kind == DAEMON_SET
            && self.origin == Origin::UpdatedNodes
            && self.pods.down_on_old == 0
    }

    fn own_stop(&self, comparison: &Comparison, may_hold: bool) -> Option<WorkloadStop> {
        let may_hold = may_hold && !comparison.accepted.contains(&self.key());
        let stops = [self.guarded_stop(comparison), self.daemon_stop()];
        let stops = stops.into_iter().flatten();
        let stops = stops.filter(|it| may_hold || *it != WorkloadStop::Soon);
        stops.min_by_key(|it| *it == WorkloadStop::Soon)
    }

    /// Rule 4. No failed pull counts, since a pod need not show that its registry only limits the
    /// rate. upstream: pull-back-off-hides-its-cause
    fn daemon_stop(&self) -> Option<WorkloadStop> {
        let pods = self.pods;
        let is_evidence = |count: u32| count.saturating_sub(pods.pulling) >= DAEMON_NODES;
        if !self.is_failing_daemon() || 10 * pods.failing < pods.on_updated {
            None
        } else if is_evidence(pods.overdue) {
            Some(WorkloadStop::DaemonSet)
        } else {
            is_evidence(pods.crashing).then_some(WorkloadStop::Soon)
        }
    }

    /// Rule 1. A workload whose last pod has failed still stops the run, since the old nodes are
    /// where it can run again.
    fn guarded_stop(&self, comparison: &Comparison) -> Option<WorkloadStop> {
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
        let is_one_enough = (is_in_wave && self.name.kind == DAEMON_SET)
            || (pods.ready_on_old > 0 && (is_on_canary || 2 * pods.failing >= pods.all));
        if !(is_in_wave || self.fails_on_updated_nodes()) || !(pods.failing >= 2 || is_one_enough) {
            None
        } else if pods.overdue > 0 {
            Some(stop)
        } else {
            let is_at_risk = pods.ready_on_old > 0 && 2 * pods.crashing >= pods.all;
            is_at_risk.then_some(WorkloadStop::Soon)
        }
    }
}

/// Applies the rules. `seen` has the workloads whose pods were lately seen on updated nodes.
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
