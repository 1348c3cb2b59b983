//! What a runner has seen for one run's comparison, and the reads that keep it current.
//!
//! The step and the watch share it through the run's memory. It holds more than the history, such
//! as each node's time of return, and failures that are too young to name. A new runner starts from
//! the history, and reads the pods of all nodes that have returned since the last list.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_cluster::glob;
use windlass_cluster::views::WorkloadPod;
use windlass_cluster::{Query, Snapshot};
use windlass_common::card::minutes;
use windlass_engine::{ActivityError, Observer, Timestamp};

use super::comparison::{Comparison, FOLLOWED, WorkloadsRead};
use super::hashes::Hashes;
use super::nodes::Nodes;
use super::owners::Owners;
use super::pod::{PATIENCE, WorkloadName};
use super::reader::Reader;
use super::report::{WorseChanges, WorseWorkload};
use super::rule::{Census, EarlierReads, OldRestarts, Tally, judge};

/// So many workloads are named at most, which keeps each record far below the journal's limit.
const MOST_WORKLOADS: usize = 500;
const MOST_SUSPECTS: usize = 20;
const MOST_RESTARTING: usize = 100;

/// Between two lists of all controllers during a disruption, and how much longer for each object.
const OWNERS_HOLD: Duration = minutes(4);
const PAUSE_PER_OWNER: Duration = Duration::from_millis(60);

/// The lists of single workloads, and of protected namespaces, in one look.
pub(super) const WORKLOADS_A_LOOK: usize = 50;
const NAMESPACES_A_LOOK: usize = 5;

/// Between two reads of a workload that may yet stop the run, and of one that is only named.
const OFTEN: Duration = minutes(2);
const SELDOM: Duration = minutes(10);

/// A mere change of a workload's numbers is recorded no more often.
const NUMBERS_HOLD: Duration = minutes(15);

/// The topic of the warning that nothing is compared.
pub(super) const UNREAD: &str = "unread";

#[derive(Clone, Default)]
pub(super) struct Tracker {
    /// The baseline's, when the nodes were last seen.
    since: Option<Timestamp>,
    pub(super) nodes: Nodes,
    pub(super) workloads: BTreeMap<u32, WorseWorkload>,
    /// Those with a pod that keeps restarting. No rule looks at them.
    restarting: BTreeMap<u32, WorseWorkload>,
    earlier: EarlierReads,
    /// When all controllers should be listed again.
    owners_due: Timestamp,
    /// The workloads of the baseline with a pod on an updated node, and when that was last seen.
    seen: BTreeMap<u32, Timestamp>,
    /// Those that the last list found without a ready pod, before any was down.
    pub(super) starting: BTreeMap<u32, (WorkloadName, Timestamp)>,
    /// The protected namespaces, and when each was read.
    protected: BTreeMap<String, Timestamp>,
    pub(super) warnings: BTreeMap<String, String>,
}

/// The workloads that lack a pod because it is refused, each with the date of its failure. The run's
/// memory has them long before its history does.
pub(crate) fn lacking_pods() -> BTreeMap<u32, Timestamp> {
    let of = |tracker: &mut Tracker| {
        let lacking = tracker.workloads.values().filter(|it| it.pods.refused > 0);
        lacking.map(|it| (it.name.id, it.since)).collect()
    };
    Observer::current().map_or_default(|it| it.with_memory(of))
}

impl Tracker {
    /// From the run's memory, with whatever only the history knows.
    pub(super) fn load(comparison: &Comparison) -> Self {
        let remembered = Observer::current().map(|it| it.with_memory(|it: &mut Self| it.clone()));
        remembered.unwrap_or_default().with_history(comparison)
    }

    pub(super) fn of_history(comparison: &Comparison) -> Self {
        Self::default().with_history(comparison)
    }

    fn with_history(mut self, comparison: &Comparison) -> Self {
        for known in &comparison.worse.workloads {
            let entry = if known.only_restarts() {
                self.restarting.entry(known.name.id)
            } else {
                self.workloads.entry(known.name.id)
            };
            entry.or_insert_with(|| known.clone());
        }
        self.nodes.learn(&comparison.worse);
        let named = comparison.settings.protect.iter();
        for namespace in named.filter(|it| !it.contains('*') && comparison.settings.blocks()) {
            self.protected.entry(namespace.clone()).or_default();
        }
        self
    }

    pub(super) fn store(&self) {
        if let Some(observer) = Observer::current() {
            observer.with_memory(|it: &mut Self| it.clone_from(self));
        }
    }

    /// Like [`Self::store`], but leaves the workloads to a list that is under way.
    pub(super) fn store_nodes(&self) {
        if let Some(observer) = Observer::current() {
            observer.with_memory(|it: &mut Self| {
                (it.since, it.nodes) = (self.since, self.nodes.clone());
            });
        }
    }

    pub(super) fn see_nodes(&mut self, seen: &Snapshot, comparison: &Comparison, now: Timestamp) {
        let since = comparison.baseline.as_ref().map(|it| it.since);
        if std::mem::replace(&mut self.since, since) != since {
            self.nodes.reset();
        }
        self.nodes.observe(seen, comparison, now);
    }

    /// Lists all pods. Returns how the baseline changes.
    pub(super) async fn read_all(
        &mut self,
        reader: &Reader<'_>,
        comparison: &Comparison,
        now: Timestamp,
    ) -> Result<WorkloadsRead, ActivityError> {
        let query =
            Query { fields: Some("status.phase!=Succeeded".to_owned()), ..Query::default() };
        let tallies = self.count(reader, &query, true, comparison, now).await?;
        Ok(self.take_list(tallies, comparison, now))
    }

    pub(super) fn take_list(
        &mut self,
        tallies: BTreeMap<u32, Tally>,
        comparison: &Comparison,
        now: Timestamp,
    ) -> WorkloadsRead {
        let baseline = comparison.baseline.iter().flat_map(|it| &it.workloads.0);
        let removed = baseline.filter(|id| !tallies.contains_key(id)).copied();
        let removed = Hashes(removed.collect());
        self.workloads.retain(|id, _| tallies.contains_key(id));
        self.restarting.retain(|id, _| tallies.contains_key(id));
        self.earlier.sizes = tallies.iter().map(|(id, it)| (*id, it.size)).collect();
        self.starting.clear();
        self.note_protected(&tallies, comparison);
        let is_first_list = comparison.is_first_list(now);
        let (mut added, mut restless) = (Hashes::default(), Hashes::default());
        let mut seen = BTreeMap::new();
        let mut all: Vec<(u32, Tally)> = tallies.into_iter().collect();
        // These come first if there are too many to name.
        all.sort_by_key(|(_, tally)| tally.pods.failing == 0);
        for (id, tally) in all {
            if comparison.has_run(id) {
                seen.extend((tally.pods.on_updated > 0).then_some((id, now)));
                if tally.has_none_ready() && tally.pods.down == 0 {
                    self.starting.insert(id, (tally.name.clone(), now));
                }
                self.take(id, Some(tally), comparison, now);
            } else if tally.runs(is_first_list) {
                added.0.insert(id);
                restless.0.extend(tally.restarts_often.then_some(id));
            }
        }
        judge(&mut self.workloads, &seen, comparison, now);
        WorkloadsRead { at: Some(now), added, restless, removed, ..WorkloadsRead::default() }
    }

    fn note_protected(&mut self, tallies: &BTreeMap<u32, Tally>, comparison: &Comparison) {
        let settings = &comparison.settings;
        for glob in settings.protect.iter().filter(|_| settings.blocks()) {
            let namespaces = tallies.values().map(|it| &it.name.namespace);
            let mut matches = namespaces.filter(|it| glob::matches(glob, it)).peekable();
            if matches.peek().is_none() {
                let text = format!("--protect {glob} matches no namespace that has a workload");
                self.warnings.insert(format!("protect {glob}"), text);
            }
            for namespace in matches {
                self.protected.entry(namespace.clone()).or_default();
            }
        }
    }

    /// Reads what is due: the pods of returned nodes, of protected namespaces, and of the workloads
    /// that fail.
    pub(super) async fn read_due(
        &mut self,
        reader: &Reader<'_>,
        comparison: &Comparison,
        now: Timestamp,
    ) -> Result<(), ActivityError> {
        let Some(baseline) = &comparison.baseline else {
            return Ok(());
        };
        if baseline.workloads.is_empty() {
            return Ok(());
        }
        let mut suspects = BTreeMap::new();
        let nodes = self.nodes.due(baseline.listed_at, comparison.calm_since, now);
        for node in &nodes {
            let pods = reader.pods_on(node).await?;
            suspects.append(&mut self.take_node(&pods, comparison, now));
        }
        let mut lacking = self.find_lacking(reader, comparison, now).await?;
        let with_owners: BTreeSet<u32> = lacking.keys().copied().collect();
        suspects.append(&mut lacking);
        for namespace in self.protected_due(comparison, now) {
            let query = Query { namespace: Some(namespace.clone()), ..Query::default() };
            for (id, tally) in self.count(reader, &query, false, comparison, now).await? {
                if comparison.has_run(id) {
                    self.take(id, Some(tally), comparison, now);
                }
            }
            self.protected.insert(namespace, now);
        }
        let room = MOST_WORKLOADS.saturating_sub(self.workloads.len());
        let new = suspects.into_values().take(room);
        let names: Vec<WorkloadName> = new.chain(self.workloads_due(comparison, now)).collect();
        for name in names {
            let (query, lacks) = (name.query(), with_owners.contains(&name.id));
            let mut tallies = self.count(reader, &query, lacks, comparison, now).await?;
            let tally = tallies.remove(&name.id);
            if tally.as_ref().is_some_and(|it| it.pods.refused > 0)
                && !self.workloads.contains_key(&name.id)
            {
                self.seen.insert(name.id, now);
            }
            let is_starting = |it: &Tally| it.has_none_ready() && it.pods.down == 0;
            if self.starting.remove(&name.id).is_some() && tally.as_ref().is_some_and(is_starting) {
                self.starting.insert(name.id, (name.clone(), now));
            }
            self.take(name.id, tally, comparison, now);
        }
        // Only now, so that a failed read loses no suspect.
        for node in &nodes {
            self.nodes.note_read(node, now);
        }
        self.judge(comparison, now);
        Ok(())
    }

    /// Lists all controllers if that is due, since no read of pods finds one that was never created.
    /// Returns the workloads that lack one, unless they are followed already.
    async fn find_lacking(
        &mut self,
        reader: &Reader<'_>,
        comparison: &Comparison,
        now: Timestamp,
    ) -> Result<BTreeMap<u32, WorkloadName>, ActivityError> {
        if comparison.calm_since.is_some() || now < self.owners_due {
            return Ok(BTreeMap::new());
        }
        let mut owners = Owners::default();
        owners.read_controllers(reader.cluster(), None).await?;
        self.note_owners(&owners, true, now);
        let census = self.census(comparison, now);
        let lacking = owners.controllers.into_iter();
        let lacking = lacking.filter(|(_, it)| census.uncreated(it) > 0);
        let new = lacking.filter(|(id, _)| !self.workloads.contains_key(id));
        Ok(new.map(|(id, it)| (id, it.name)).collect())
    }

    fn note_owners(&mut self, owners: &Owners, has_all: bool, now: Timestamp) {
        self.warnings.extend(owners.warnings.clone());
        if has_all {
            self.owners_due = now.plus(OWNERS_HOLD.max(PAUSE_PER_OWNER * owners.objects));
        }
    }

    pub(super) fn judge(&mut self, comparison: &Comparison, now: Timestamp) {
        self.seen.retain(|_, at| now.since(*at) <= FOLLOWED);
        judge(&mut self.workloads, &self.seen, comparison, now);
    }

    /// Returns the workloads with a pod that is down, unless they are followed already.
    pub(super) fn take_node(
        &mut self,
        pods: &[WorkloadPod],
        comparison: &Comparison,
        now: Timestamp,
    ) -> BTreeMap<u32, WorkloadName> {
        let mut census = self.census(comparison, now);
        for pod in pods {
            census.count(pod);
        }
        let (tallies, restarts) = (census.tallies, census.restarts);
        self.note_restarts(restarts, false);
        let mut suspects = BTreeMap::new();
        for (id, tally) in tallies {
            let is_suspect = tally.is_suspect(now);
            if !comparison.has_run(id) || tally.pods.on_updated == 0 && !is_suspect {
                continue;
            }
            self.seen.insert(id, now);
            if comparison.settings.protects(&tally.name.namespace) {
                let namespace = tally.name.namespace.clone();
                self.protected.entry(namespace).or_default();
            }
            let restarts = tally.keeps_restarting(comparison) && !self.restarting.contains_key(&id);
            if (is_suspect || restarts) && !self.workloads.contains_key(&id) {
                suspects.insert(id, tally.name);
            }
        }
        suspects
    }

    /// A pod may land on a node that returned hours ago, so these are read as a whole, in turn.
    fn protected_due(&self, comparison: &Comparison, now: Timestamp) -> Vec<String> {
        if comparison.calm_since.is_some() {
            return Vec::new();
        }
        let mut due: Vec<(&String, &Timestamp)> = self.protected.iter().collect();
        due.retain(|(_, at)| now.since(**at) >= OFTEN);
        due.sort_by_key(|(_, at)| **at);
        let due = due.into_iter().take(NAMESPACES_A_LOOK);
        due.map(|(namespace, _)| namespace.clone()).collect()
    }

    pub(super) fn workloads_due(
        &self,
        comparison: &Comparison,
        now: Timestamp,
    ) -> Vec<WorkloadName> {
        let mut due: Vec<(Timestamp, &WorkloadName)> = Vec::new();
        for one in self.workloads.values() {
            let is_guarded = comparison.is_canary_cluster
                || one.fails_in_wave(comparison)
                || one.is_failing_daemon()
                || one.pods.refused > 0
                || comparison.settings.protects(&one.name.namespace);
            let is_settled = one.has_lasted && one.stop.is_none() && !one.is_wholly_down();
            let pause = if is_settled && !is_guarded { SELDOM } else { OFTEN };
            // A wait for a young failure ends when that has lasted, and must not end without a read.
            let lasts_at = one.since.plus(PATIENCE);
            let mut next = one.read_at.plus(pause);
            if one.read_at < lasts_at {
                next = next.min(lasts_at);
            }
            due.push((next, &one.name));
        }
        let restarting = self.restarting.values();
        let restarting = restarting.filter(|it| !self.workloads.contains_key(&it.name.id));
        due.extend(restarting.map(|it| (it.read_at.plus(SELDOM), &it.name)));
        let starting = self.starting.values();
        due.extend(starting.map(|(name, read_at)| (read_at.plus(minutes(1)), name)));
        due.retain(|(at, _)| *at <= now);
        due.sort_by_key(|(at, _)| *at);
        let due = due.into_iter().take(WORKLOADS_A_LOOK);
        due.map(|(_, name)| name.clone()).collect()
    }

    pub(super) fn census<'a>(&'a self, comparison: &'a Comparison, now: Timestamp) -> Census<'a> {
        Census::new(comparison, &self.nodes, &self.earlier, &self.workloads, now)
    }

    pub(super) fn note_restarts(&mut self, restarts: BTreeMap<u32, OldRestarts>, has_all: bool) {
        if has_all {
            self.earlier.restarts.clear();
        }
        self.earlier.restarts.extend(restarts);
    }

    /// Reads the pods' owners too if that is `asked` for, or if a pod may be missing or paused.
    async fn count(
        &mut self,
        reader: &Reader<'_>,
        query: &Query,
        asked: bool,
        comparison: &Comparison,
        now: Timestamp,
    ) -> Result<BTreeMap<u32, Tally>, ActivityError> {
        let mut census = self.census(comparison, now);
        reader.each_pod(query, &mut |pod| census.count(&pod)).await?;
        let namespace = query.namespace.as_deref();
        let mut known = self.workloads.values();
        let lacks = known.any(|it| it.pods.refused > 0 && Some(&*it.name.namespace) == namespace);
        let mut owners = Owners::default();
        if asked || lacks || census.has_refusals() {
            Box::pin(owners.read_controllers(reader.cluster(), namespace)).await?;
        }
        if census.has_paused_machines() {
            Box::pin(owners.read_machines(reader.cluster(), namespace)).await?;
        }
        census.add_owners(&owners);
        let (tallies, restarts) = (census.tallies, census.restarts);
        self.note_restarts(restarts, namespace.is_none());
        self.note_owners(&owners, namespace.is_none(), now);
        Ok(tallies)
    }

    /// Takes in all pods of one workload. It has no `tally` if it has no pods.
    pub(super) fn take(
        &mut self,
        id: u32,
        tally: Option<Tally>,
        comparison: &Comparison,
        now: Timestamp,
    ) {
        let known = self.restarting.remove(&id);
        let restarts = tally.as_ref().and_then(|it| it.restart_finding(known, comparison, now));
        if self.restarting.len() < MOST_RESTARTING {
            self.restarting.extend(restarts.map(|it| (id, it)));
        }
        let known = self.workloads.remove(&id);
        let Some(found) = tally.and_then(|it| it.into_finding(known.as_ref(), comparison, now))
        else {
            return;
        };
        if self.workloads.len() < MOST_WORKLOADS {
            self.workloads.insert(id, found);
        } else {
            let text = format!("more workloads are worse than the {MOST_WORKLOADS} that are named");
            self.warnings.insert("too-many".to_owned(), text);
        }
    }

    /// The young failures for a gate, unless the history has the same. During the work, a pod that is
    /// merely slow is none, since each round would add an event.
    fn new_suspects(&self, comparison: &Comparison) -> Option<Vec<WorseWorkload>> {
        let is_suspect = |it: &&WorseWorkload| {
            let is_blamed =
                it.fails_on_updated_nodes() || it.fails_in_wave(comparison) || it.is_wholly_down();
            is_blamed && !it.has_lasted && (it.pods.crashing > 0 || comparison.calm_since.is_some())
        };
        let all = self.workloads.values().filter(is_suspect);
        let all: Vec<WorseWorkload> = all.take(MOST_SUSPECTS).cloned().collect();
        let known = comparison.worse.suspects.iter().map(|it| it.name.id);
        known.ne(all.iter().map(|it| it.name.id)).then_some(all)
    }

    /// What the history lacks. Only the last report of a step has every new number.
    pub(super) fn changes(&self, comparison: &Comparison, with_numbers: bool) -> WorseChanges {
        let known = &comparison.worse;
        let is_reported = |it: &&WorseWorkload| it.has_lasted || it.stop.is_some();
        let before: BTreeMap<u32, &WorseWorkload> =
            known.workloads.iter().map(|it| (it.name.id, it)).collect();
        // A pod that is down says more than one that restarts, and so comes last.
        let reported = self.restarting.values().chain(self.workloads.values());
        let reported = reported.filter(is_reported).map(|it| (it.name.id, it));
        let reported: BTreeMap<u32, &WorseWorkload> = reported.collect();
        let mut changes = WorseChanges {
            found: self.nodes.news(known),
            healed: Vec::new(),
            suspects: self.new_suspects(comparison),
        };
        for &one in reported.values() {
            let has_changed = before.get(&one.name.id).is_none_or(|old| {
                let may_count = with_numbers || one.read_at.since(old.read_at) >= NUMBERS_HOLD;
                let numbers = |it: &WorseWorkload| (it.pods.ready, it.pods.all);
                let verdict =
                    |it: &WorseWorkload| (it.has_lasted, it.origin, it.stop, it.needs_way_back);
                verdict(one) != verdict(old)
                    || one.only_restarts() != old.only_restarts()
                    || may_count && numbers(one) != numbers(old)
            });
            if has_changed {
                changes.found.workloads.push(one.clone());
            }
        }
        let is_over = |id: &u32| !reported.contains_key(id);
        changes.healed = before.into_keys().filter(is_over).collect();
        changes.found.warnings.clone_from(&self.warnings);
        let warnings = &mut changes.found.warnings;
        warnings.retain(|topic, _| !known.warnings.contains_key(topic));
        changes
    }
}
