//! Compares the cluster's workloads and nodes with what they were before the run's work.
//!
//! No procedure asks for this. The first disruption takes a baseline, and a watch then follows the
//! nodes that return. Whatever it finds is named. A finding that also stops the run expires the
//! clearance, and the recheck that follows asks about it like about any other. The activities judge
//! everything; this file only decides when they read.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use windlass_activities::card::minutes;
use windlass_activities::check::{AcceptedFindings, FindingKey};
use windlass_activities::condition::health::NextStep;
use windlass_activities::hooks::StageKind;
use windlass_activities::openshift::recheck::RecheckSubject;
use windlass_activities::openshift::workloads::{
    Awaited, Comparison, FindWorkloads, LeftOutage, LostNode, NODE_CHECK, Place, StopFinding,
    Stops, WORKLOAD_CHECK, WORSE_SIGNAL, WatchWorkloads, WorkloadStop, Worse, WorseChanges,
    WorseWorkload,
};
use windlass_cluster::{ClusterId, NodeName};
use windlass_engine::{Either, Timestamp, WorkflowError, WorkflowResult};

use super::disruption::CHECKS_HOLD;
use super::rest::until;
use super::stage::Stage;
use super::{Boxed, Run};
use crate::activities::{Activities, cards};
use crate::patch::Patch;

/// A run does without their permissions, so no role or preflight derives from this list.
pub(crate) const ACTIVITIES: &[Activities] =
    &[Activities::Conditional(cards! { openshift::workloads::{FindWorkloads, WatchWorkloads} })];

/// A disruption lists all pods again after so long a rest, and in any case after so long. That comes
/// to once in a window.
const LONG_REST: Duration = minutes(2 * 60);
const LIST_HOLDS: Duration = minutes(12 * 60);

/// After so long a rest, the watch has only workloads left to follow.
const WATCH_OUTLASTS_WORK: Duration = minutes(3 * 60);

/// What a disruption is to the comparison.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    /// It takes a baseline, and findings stop it.
    Work,
    /// It takes a baseline if that can't delay it, and nothing stops it.
    Repair,
    /// It takes none, since it is harmless or a part of other work.
    Aside,
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct WorseState {
    comparison: Comparison,
    signals_read: usize,
    /// The stops that have arrived since the last recheck began.
    unjudged: AcceptedFindings,
    /// When the young failures were last followed to their end, unless work has started since.
    settled_at: Option<Timestamp>,
    /// The `revision` and `is_listing` that the watch was started with. `None` if there is no watch.
    watched: Option<(u64, bool)>,
    /// Counts the changes of the comparison.
    revision: u64,
    is_listing: bool,
    /// Whether a lost node has ended the last list's wait, which must then be repeated.
    is_cut_short: bool,
    /// Whether its first list had no result, as in a plan.
    was_skipped: bool,
    own_rollouts: BTreeMap<String, BTreeSet<String>>,
    is_in_outage: bool,
    was_finishing: bool,
    /// Whether the last disruption with a baseline was a repair.
    is_repair: bool,
    is_waived: bool,
}

impl WorseState {
    fn change(&mut self) -> &mut Comparison {
        self.revision += 1;
        &mut self.comparison
    }

    fn note_stops(&mut self, changes: &WorseChanges) {
        let found = &changes.found;
        let workloads = found.workloads.iter().filter(|it| it.stop.is_some());
        self.unjudged.extend(workloads.map(WorseWorkload::key));
        let nodes = found.nodes.iter().filter(|it| it.stops);
        self.unjudged.extend(nodes.map(LostNode::key));
    }

    fn has_hold(&self) -> bool {
        let mut workloads = self.comparison.worse.workloads.iter();
        workloads.any(|it| it.stop == Some(WorkloadStop::Soon))
    }
}

impl Run {
    /// Says where the workloads are. Nothing is read before the first disruption.
    pub(crate) fn compare_workloads_at(&self, place: Place) {
        let mut comparison = Comparison::new(self.extras.workloads.clone(), place);
        comparison.is_canary_cluster = self.extras.is_canary_cluster;
        self.state().worse.comparison = comparison;
    }

    /// The hosted cluster now answers on the management cluster of this context.
    pub(crate) fn follow_workloads_to(&self, context: &str, cluster: &ClusterId) {
        if let Place::Hosted { moved_to, .. } = &mut self.state().worse.change().place {
            *moved_to = Some((context.to_owned(), cluster.clone()));
        }
    }

    /// The nodes of this node pool count as updated, though they are there before the first drain.
    pub(crate) fn note_new_pool(&self, name: &str) {
        self.state().worse.change().new_pool = Some(name.to_owned());
    }

    /// The run rolls out these workloads, or any of the namespace if it names none.
    pub(crate) fn note_own_rollout(&self, namespace: &str, names: &[&str]) {
        let own = &mut self.state().worse.own_rollouts;
        let known = own.entry(namespace.to_owned()).or_default();
        known.extend(names.iter().map(ToString::to_string));
    }

    /// Names the nodes of all canary waves, and says whether the pool that rolls next is one.
    pub(crate) fn note_canaries(&self, nodes: impl Iterator<Item = NodeName>, is_wave: bool) {
        let nodes: Vec<NodeName> = nodes.collect();
        if !nodes.is_empty() {
            let mut state = self.state();
            let comparison = state.worse.change();
            comparison.canaries.extend(nodes);
            comparison.is_past_canaries = !is_wave;
        }
    }

    /// Whether the node is in any canary wave.
    pub(crate) fn is_canary(&self, node: &NodeName) -> bool {
        self.state().worse.comparison.canaries.contains(node)
    }

    /// Pods and nodes are meant to be down from now until the next [finishing](Self::finishing) work
    /// has ended. That work itself says so too.
    pub(crate) fn expect_outage(&self) {
        self.state().worse.is_in_outage = true;
    }

    /// A step is about to disturb a calm cluster.
    pub(super) async fn compare_before_work(
        &self,
        work: &Stage,
        intent: Intent,
    ) -> WorkflowResult<()> {
        let now = self.now();
        let wants_list = {
            let state = &mut self.state().worse;
            let comparison = &mut state.comparison;
            let is_hosted = matches!(comparison.place, Place::Hosted { .. });
            comparison.by_pools |=
                !is_hosted && matches!(work.kind, StageKind::Hop | StageKind::Pool);
            let has_rested = comparison.calm_since.is_some_and(|it| now.since(it) > LONG_REST);
            let is_due = comparison.listed_at().is_none_or(|at| {
                now.since(at) > LIST_HOLDS || has_rested && now.since(at) > CHECKS_HOLD
            });
            if intent != Intent::Aside {
                state.is_repair = intent == Intent::Repair;
            }
            // A hosted cluster that needs repair may not answer.
            is_due && (intent == Intent::Work || intent == Intent::Repair && !is_hosted)
        };
        if wants_list && self.patched_onward(Patch::WorkloadsAreCompared) {
            self.list_workloads(None, intent == Intent::Work).await?;
        }
        let state = &mut self.state().worse;
        state.change().calm_since = None;
        state.settled_at = None;
        Ok(())
    }

    /// The disruption is over, or rests. A hop or an operator brings new revisions of workloads, and
    /// may break one on any node.
    pub(super) async fn compare_after_work(&self) -> WorkflowResult<()> {
        let now = self.now();
        self.state().worse.change().calm_since = Some(now);
        let kind = self.current_disruption().map(|stage| stage.kind);
        if self.has_baseline() && matches!(kind, Some(StageKind::Hop | StageKind::Operators)) {
            self.list_workloads(None, false).await?;
        }
        Ok(())
    }

    /// Before a recheck: follows the failures that are too young to judge, if they may stop its step.
    pub(super) async fn compare_before_recheck(
        &self,
        subject: &impl RecheckSubject,
    ) -> WorkflowResult<()> {
        self.follow_worse();
        if !self.heeds_worse(subject) || !self.has_baseline() {
            return Ok(());
        }
        let settled_at = self.state().worse.settled_at;
        let is_settled = settled_at.is_some_and(|at| self.now().since(at) <= CHECKS_HOLD);
        let has_hold = self.state().worse.has_hold();
        if subject.is_point_of_no_return() && !is_settled && self.extras.workloads.blocks() {
            self.list_workloads(Some(Awaited::WayBack), true).await?;
            let now = self.now();
            let state = &mut self.state().worse;
            state.settled_at = (!state.is_cut_short).then_some(now);
        } else if has_hold {
            self.list_workloads(Some(Awaited::Stops), true).await?;
        }
        self.forget_new_stops();
        Ok(())
    }

    /// Lists all pods for a verdict on the work so far. [`Self::stop_findings`] then has it.
    /// Returns whether it is due again after the answer about those, since its wait was cut short.
    pub(crate) async fn compare_now(&self) -> WorkflowResult<bool> {
        let mut is_due = self.has_baseline();
        while is_due {
            self.list_workloads(Some(Awaited::Suspects), true).await?;
            is_due = self.take_cut_wait();
            if !self.stop_findings().is_empty() {
                break;
            }
        }
        Ok(is_due)
    }

    /// Whether a lost node has ended the last wait for workloads, so that they are still to be judged.
    pub(super) fn take_cut_wait(&self) -> bool {
        std::mem::take(&mut self.state().worse.is_cut_short)
    }

    /// The last list, once nothing is left to revert. It waits only if something is down.
    pub(super) async fn compare_at_end(&self) -> WorkflowResult<()> {
        let own = std::mem::take(&mut self.state().worse.own_rollouts);
        let is_wanted = self.extras.workloads.reads() && !self.state().worse.was_skipped;
        if is_wanted && !own.is_empty() && self.patched_onward(Patch::OwnRolloutsAreJudged) {
            self.state().worse.change().own_rollouts = own;
        } else if !self.has_baseline() {
            return Ok(());
        }
        let awaits = (!self.state().worse.is_repair).then_some(Awaited::All);
        self.list_workloads(awaits, false).await?;
        self.state().worse.change().own_rollouts.clear();
        while self.take_cut_wait() {
            self.list_workloads(awaits, false).await?;
        }
        let warnings = self.state().worse.comparison.worse.warnings.clone();
        for warning in warnings.into_values() {
            self.notice(warning);
        }
        Ok(())
    }

    pub(super) fn worse(&self) -> Worse {
        self.state().worse.comparison.worse.clone()
    }

    pub(super) fn left_outage(&self) -> Option<LeftOutage> {
        self.state().worse.comparison.left_outage()
    }

    /// What stops any further disruption, and no one has accepted.
    pub(crate) fn stop_findings(&self) -> Vec<StopFinding> {
        self.follow_worse();
        self.state().worse.comparison.stops(false).findings()
    }

    /// The IDs of the workloads that are worse than before, and that no one has accepted.
    pub(crate) fn guarded_workloads(&self) -> BTreeSet<u32> {
        self.follow_worse();
        self.state().worse.comparison.guarded_workloads()
    }

    /// Has the rechecks ask about exactly these workloads, whose last ready pods would go next.
    pub(crate) fn ask_before_last_pods(&self, workloads: BTreeSet<u32>) {
        self.state().worse.comparison.last_pods = workloads;
    }

    /// For a recheck's input. `None` in a run that has found nothing, as in those of earlier releases.
    pub(super) fn stops_for(&self, subject: &impl RecheckSubject) -> Option<Box<Stops>> {
        self.follow_worse();
        if !self.heeds_worse(subject) {
            return None;
        }
        let is_final = subject.is_point_of_no_return();
        let stops = self.state().worse.comparison.stops(is_final);
        (!stops.is_empty()).then(|| Box::new(stops))
    }

    /// At the end there is nothing left to save, unless the last step takes the way back.
    fn heeds_worse(&self, subject: &impl RecheckSubject) -> bool {
        let is_waived = self.state().worse.is_waived;
        let is_end = matches!(subject.watched_step(), Some(NextStep::End))
            && !subject.is_point_of_no_return();
        !(is_waived || is_end || subject.is_repair() || self.is_finishing())
    }

    /// Has the rechecks of `work` leave out workloads and lost nodes, since it disrupts no further node.
    pub(crate) async fn despite_worse<T>(&self, work: impl Future<Output = T>) -> T {
        self.state().worse.is_waived = true;
        let done = work.await;
        self.state().worse.is_waived = false;
        done
    }

    /// Whether a stop has arrived that no recheck has seen.
    pub(super) fn has_new_stop(&self) -> bool {
        let state = self.state();
        let mut new = state.worse.unjudged.iter();
        new.any(|key| !state.accepted.contains(key))
    }

    /// Call this as a recheck begins. Checks that have passed before a stop arrived don't count.
    pub(super) fn forget_new_stops(&self) {
        if self.has_new_stop() {
            self.state().passed_checks = None;
        }
        self.state().worse.unjudged.clear();
    }

    /// Follows a rollout that goes on by itself. Returns `None` as soon as a stop arrives.
    pub(crate) async fn unless_worse<T>(
        &self,
        wait: impl Future<Output = WorkflowResult<Option<T>>>,
    ) -> WorkflowResult<Option<T>> {
        match self.race(wait, until(|| self.has_new_stop())).await {
            Either::First(waited) => waited,
            Either::Second(()) => Ok(None),
        }
    }

    /// Ends when other workloads or nodes stop the run than now. This is no command, so use it only in
    /// a race with one.
    pub(super) async fn stops_change(&self) {
        let keys = || -> Vec<FindingKey> {
            let stops = self.state().worse.comparison.stops(true);
            let open = stops.findings().into_iter().map(|it| it.key);
            let mut keys: Vec<FindingKey> = open.chain(stops.still_accepted).collect();
            keys.sort();
            keys
        };
        let before = keys();
        until(|| keys() != before).await;
    }

    /// Answers the watch's signals whenever `work` is polled, which it is after each of them.
    /// Nothing is recorded.
    pub(super) async fn following_worse<F: Future>(&self, work: F) -> F::Output {
        let mut work = pin!(work);
        poll_fn(|cx| {
            self.follow_worse();
            let polled = work.as_mut().poll(cx);
            self.follow_worse();
            polled
        })
        .await
    }

    fn has_baseline(&self) -> bool {
        self.state().worse.comparison.listed_at().is_some()
    }

    /// `may_ask` says whether a run with protected namespaces waits for a person if it can't read.
    fn list_workloads(&self, awaits: Option<Awaited>, may_ask: bool) -> Boxed<'_, ()> {
        Box::pin(async move {
            let _listing = Listing::begin(self);
            let must_read = may_ask && self.extras.workloads.must_read();
            let comparison = self.state().worse.comparison.clone();
            let step = self.step(FindWorkloads { comparison, awaits, must_read });
            let step = step.fail_when_exhausted();
            let outcome = if must_read { step.or_ask(WORKLOAD_CHECK).await } else { step.await };
            match outcome {
                Ok(Some(read)) => {
                    let state = &mut self.state().worse;
                    state.is_cut_short = read.is_cut_short;
                    state.note_stops(&read.changes);
                    state.change().take_in(read);
                }
                Ok(None) if self.has_baseline() => {}
                Ok(None) => self.state().worse.was_skipped = true,
                Err(WorkflowError::Activity { error, .. }) if !must_read => {
                    self.notice(format!("workloads were not compared: {}", error.message));
                }
                Err(ending) => return Err(ending),
            }
            Ok(())
        })
    }

    /// Takes in the watch's signals, and gives it what has changed since it started.
    fn follow_worse(&self) {
        let now = self.now();
        let is_finishing = self.is_finishing();
        let read = self.state().worse.signals_read;
        let mut more = self.more_unread(WORSE_SIGNAL, read);
        let has_more = Pin::new(&mut more).poll(&mut Context::from_waker(Waker::noop()));
        let signals = match has_more {
            Poll::Ready(()) => self.unread(WORSE_SIGNAL).split_off(read),
            Poll::Pending => Vec::new(),
        };
        let mut guard = self.state();
        let is_ours = |key: &&FindingKey| [WORKLOAD_CHECK, NODE_CHECK].contains(&&*key.check);
        let accepted: AcceptedFindings = guard.accepted.iter().filter(is_ours).cloned().collect();
        let state = &mut guard.worse;
        if accepted != state.comparison.accepted {
            state.change().accepted = accepted;
        }
        for signal in signals {
            state.signals_read += 1;
            // The watch has ended with it. The next one finds again what this build can't read.
            let changes: WorseChanges = signal.to().unwrap_or_default();
            state.note_stops(&changes);
            state.change().worse.apply(changes);
        }
        state.is_in_outage |= is_finishing;
        if std::mem::replace(&mut state.was_finishing, is_finishing) && !is_finishing {
            state.is_in_outage = false;
            state.settled_at = None;
            state.change().count_from(now);
        }
        let comparison = &state.comparison;
        let is_over = comparison.worse.workloads.is_empty()
            && comparison.calm_since.is_some_and(|it| now.since(it) > WATCH_OUTLASTS_WORK);
        let watches = comparison.listed_at().is_some() && !(is_over || state.is_in_outage);
        let wanted = watches.then_some((state.revision, state.is_listing));
        if std::mem::replace(&mut state.watched, wanted) == wanted {
            return;
        }
        let watch = watches.then(|| WatchWorkloads {
            comparison: state.comparison.clone(),
            is_beside_list: state.is_listing,
        });
        drop(guard);
        match watch {
            Some(watch) => self.watch(WORSE_SIGNAL, &watch),
            None => self.stop_keeping(WORSE_SIGNAL),
        }
    }
}

/// Keeps the watch to the nodes during a list, since both would change the workloads that the runner
/// remembers.
struct Listing<'a>(&'a Run);

impl<'a> Listing<'a> {
    fn begin(run: &'a Run) -> Self {
        run.state().worse.is_listing = true;
        run.follow_worse();
        Self(run)
    }
}

impl Drop for Listing<'_> {
    fn drop(&mut self) {
        self.0.state().worse.is_listing = false;
    }
}
