//! Gauges of the open runs and their clusters. A run's series end with the run, unless it leaves a
//! pool paused or something unfinished.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use windlass_engine::view::{StepKind, StepView};
use windlass_engine::{OpenRun, Timestamp};
use windlass_history::report::schedule::RunSchedule;
use windlass_history::report::watch::WatchStatus;
use windlass_history::run::kind::is_watch;
use windlass_history::run::needs::RunNeed;
use windlass_history::run::recorded::PauseCause;
use windlass_history::run::replica::ReplicaStatus;
use windlass_history::run::state::RunState;
use windlass_runner::{Failure, replica_statuses};

use super::exposition::Exposition;
use crate::tracker::{TrackedRun, Tracker};

const WORKING: &str = "working";
const WAITING_FOR_WINDOW: &str = "waiting_for_window";
const WAITING_FOR_PERSON: &str = "waiting_for_person";
const BLOCKED: &str = "blocked";
const PARKED: &str = "parked";
const PAUSED: &str = "paused";
const STATES: [&str; 6] =
    [WORKING, WAITING_FOR_WINDOW, WAITING_FOR_PERSON, BLOCKED, PARKED, PAUSED];

struct MeasuredRun<'a> {
    tracked: &'a TrackedRun,
    id: String,
    schedule: RunSchedule,
    state: &'static str,
}

pub(super) fn write(out: &mut Exposition, tracker: &Tracker) {
    let open = tracker.open();
    gauges(out, &open, &tracker.left(), |run| tracker.drivers.is_own(run));
    out.gauge("windlass_mirror_behind_events", "Events that the replica does not have yet.");
    if let Err(failure) = replicas(out, tracker, &open) {
        tracing::warn!(cause = failure.message, "could not measure the replica's lag");
    }
}

/// `left` are the ended runs that still matter.
pub(crate) fn gauges(
    out: &mut Exposition,
    open: &[Arc<TrackedRun>],
    left: &[Arc<TrackedRun>],
    is_own: impl Fn(&OpenRun) -> bool,
) {
    let runs: Vec<_> = open.iter().map(|run| MeasuredRun::of(run)).collect();
    let left: Vec<_> = left.iter().map(|run| MeasuredRun::of(run)).collect();
    let all: Vec<_> = runs.iter().chain(&left).collect();
    states(out, &runs);
    needs(out, &all);
    steps(out, &runs);
    times(out, &runs);
    changes(out, &all);
    claims(out, &runs, is_own);
    watches(out, &runs);
}

/// The values of the label `state` are released, and fewer than the states.
fn state_label(tracked: &TrackedRun) -> &'static str {
    match tracked.watched.state_at(tracked.now()) {
        RunState::Parked => PARKED,
        // An approval would not get this run moving.
        RunState::AtGate { .. } if tracked.obstacle().is_some() => BLOCKED,
        RunState::Paused(PauseCause::PlanUnapproved) | RunState::AtGate { is_working: false } => {
            WAITING_FOR_PERSON
        }
        RunState::Paused(
            PauseCause::Restored { .. }
            | PauseCause::HistoryInDoubt
            | PauseCause::Overtaken
            | PauseCause::Person,
        )
        | RunState::Ended(_) => PAUSED,
        RunState::Damaged | RunState::Blocked(_) | RunState::Interrupted => BLOCKED,
        RunState::WaitingForWindow => WAITING_FOR_WINDOW,
        RunState::AtGate { is_working: true }
        | RunState::Watching(_)
        | RunState::Stuck
        | RunState::Overdue
        | RunState::ClusterFailed
        | RunState::Cancelling
        | RunState::Retrying
        | RunState::Frozen
        | RunState::Waiting
        | RunState::Working => WORKING,
    }
}

impl<'a> MeasuredRun<'a> {
    fn of(tracked: &'a TrackedRun) -> Self {
        let view = &tracked.watched.view;
        Self {
            tracked,
            id: view.state.run.to_string(),
            schedule: RunSchedule::of(view),
            state: state_label(tracked),
        }
    }

    fn watch(&self) -> Option<WatchStatus<'a>> {
        self.tracked.watched.watch_status(self.tracked.now())
    }

    fn labels<'b>(&'b self, more: &[(&'b str, &'b str)]) -> Vec<(&'b str, &'b str)> {
        [&[("run", self.id.as_str()), ("cluster", &self.tracked.cluster)], more].concat()
    }

    /// The oldest step of each activity in progress. Steps of a run that is not working don't run.
    fn activities(&self) -> BTreeMap<&'a str, &'a StepView> {
        let mut oldest = BTreeMap::new();
        for step in self.tracked.watched.view.current().filter(|_| self.state == WORKING) {
            if let StepKind::Activity { name, .. } = &step.kind {
                oldest.entry(name.as_str()).or_insert(step);
            }
        }
        oldest
    }
}

fn states(out: &mut Exposition, runs: &[MeasuredRun<'_>]) {
    out.gauge("windlass_runs", "Open runs.");
    let workflows: BTreeSet<_> = runs.iter().map(|run| &run.tracked.state().workflow).collect();
    for workflow in workflows {
        let its = runs.iter().filter(|run| run.tracked.state().workflow == *workflow);
        for state in STATES {
            let count = its.clone().filter(|run| run.state == state).count();
            out.sample(&[("workflow", workflow), ("state", state)], count);
        }
    }
    out.gauge("windlass_run_info", "1 for each open run; the labels have its state.");
    for run in runs {
        let workflow = &run.tracked.state().workflow;
        out.sample(&run.labels(&[("workflow", workflow), ("state", run.state)]), 1);
    }
}

fn needs(out: &mut Exposition, runs: &[&MeasuredRun<'_>]) {
    out.gauge(
        "windlass_run_needs_person",
        "1 while a run needs a person; the label says for what.",
    );
    for run in runs {
        if let Some(need) = run.tracked.need() {
            out.sample(&run.labels(&[("need", need.as_str())]), 1);
        }
    }
    out.gauge(
        "windlass_run_needed_by_timestamp_seconds",
        "The earliest deadline of what a run needs from a person.",
    );
    for run in runs {
        let now = run.tracked.now();
        let mut needs = run.tracked.watched.shown_needs(now);
        needs.retain(|need| !need.is_pending(now));
        if let Some(at) = needs.iter().filter_map(RunNeed::needed_by).min() {
            out.sample(&run.labels(&[]), unix_seconds(at));
        }
    }
}

fn steps(out: &mut Exposition, runs: &[MeasuredRun<'_>]) {
    out.gauge("windlass_step_started_timestamp_seconds", "When a step in progress started.");
    for run in runs {
        for (activity, step) in run.activities() {
            out.sample(&run.labels(&[("activity", activity)]), unix_seconds(step.started_at));
        }
    }
    out.gauge("windlass_step_expected_seconds", "The plan's P90 for a long step in progress.");
    for run in runs {
        let situation = run.tracked.watched.at(run.tracked.now());
        for (activity, step) in run.activities() {
            if let Some(planned) = situation.expected(step) {
                out.sample(&run.labels(&[("activity", activity)]), planned.p90_seconds);
            }
        }
    }
}

fn times(out: &mut Exposition, runs: &[MeasuredRun<'_>]) {
    out.gauge("windlass_gate_opened_timestamp_seconds", "When an unanswered gate opened.");
    for run in runs {
        for gate in run.tracked.watched.view.open_gates() {
            let opened = unix_seconds(gate.opened_at.unwrap_or_default());
            out.sample(&run.labels(&[("gate", &gate.name)]), opened);
        }
    }
    out.gauge("windlass_window_end_timestamp_seconds", "When the open maintenance window ends.");
    for run in runs {
        let now = run.tracked.now();
        let window = run.schedule.calendar().and_then(|calendar| calendar.windows_from(now).next());
        if let Some(window) = window.filter(|window| window.begins <= now) {
            out.sample(&run.labels(&[]), unix_seconds(window.ends));
        }
    }
}

fn changes(out: &mut Exposition, runs: &[&MeasuredRun<'_>]) {
    out.gauge("windlass_held_changes", "Temporary changes that have not been reverted.");
    for run in runs {
        out.sample(&run.labels(&[]), run.tracked.state().held.len());
    }
    out.gauge("windlass_deadline_timestamp_seconds", "The cluster's nearest deadline.");
    for run in runs {
        // A person may have unpaused the pools of an ended run, so its alert must end by itself.
        let is_open = run.tracked.state().ended.is_none();
        let mut deadlines = run.schedule.known_deadlines().iter();
        if let Some(deadline) = deadlines.find(|it| is_open || run.tracked.now() < it.at) {
            out.sample(&run.labels(&[]), unix_seconds(deadline.at));
        } else if let Some(at) = run.watch().and_then(|watch| watch.deadline()) {
            out.sample(&run.labels(&[]), unix_seconds(at));
        }
    }
}

fn watches(out: &mut Exposition, runs: &[MeasuredRun<'_>]) {
    let watches: Vec<_> =
        runs.iter().filter_map(|run| Some((run.labels(&[]), run.watch()?))).collect();
    out.gauge("windlass_watch_sees_cluster", "1 if a watch can read its cluster now.");
    for (labels, watch) in &watches {
        out.sample(labels, u8::from(watch.sees_cluster()));
    }
    out.gauge("windlass_watch_stuck", "1 if a lasting problem holds a watched update.");
    for (labels, watch) in &watches {
        let is_stuck = watch.sees_cluster() && watch.situation.trouble().is_some();
        out.sample(labels, u8::from(is_stuck));
    }
    out.gauge("windlass_watch_warnings", "A watch's warnings that are in force.");
    for (labels, watch) in &watches {
        out.sample(labels, watch.log.warnings.len());
    }
}

/// A cluster whose runs are all parked or paused has none that could continue, so it has no series.
fn claims(out: &mut Exposition, runs: &[MeasuredRun<'_>], is_own: impl Fn(&OpenRun) -> bool) {
    out.gauge(
        "windlass_cluster_claimed",
        "0 if a run could continue, but this server drives none.",
    );
    let mut claimed = BTreeMap::<&str, bool>::new();
    for run in runs
        .iter()
        .filter(|run| !run.tracked.state().is_suspended() && !is_watch(run.tracked.state()))
    {
        let is_driven = run.tracked.obstacle().is_none() && is_own(run.tracked.state());
        *claimed.entry(&run.tracked.cluster).or_default() |= is_driven;
    }
    for (cluster, is_claimed) in claimed {
        out.sample(&[("cluster", cluster)], u8::from(is_claimed));
    }
}

fn replicas(
    out: &mut Exposition,
    tracker: &Tracker,
    runs: &[Arc<TrackedRun>],
) -> Result<(), Failure> {
    if tracker.runner().is_shared() {
        return Ok(());
    }
    let journal = tracker.runner().view()?;
    let clusters: BTreeMap<_, _> = runs
        .iter()
        .filter(|run| !is_watch(run.state()))
        .map(|run| (&run.cluster, run.state().cluster.as_deref()))
        .collect();
    let ids: Vec<_> = clusters.values().copied().collect();
    for (cluster, status) in clusters.keys().zip(replica_statuses(&journal, &ids)?) {
        // A role that does not allow the default replica is no reason for an alert.
        let is_in_use = |status: &ReplicaStatus| !status.is_default || status.state.held_to > 0;
        if let Some(status) = status.filter(is_in_use) {
            out.sample(&[("cluster", cluster)], status.behind);
        }
    }
    Ok(())
}

fn unix_seconds(at: Timestamp) -> i64 {
    at.to_datetime().timestamp()
}
