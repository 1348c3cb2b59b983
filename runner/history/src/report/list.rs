//! All runs, one line each.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;
use windlass_engine::journal::LockOwner;
use windlass_engine::view::{RunStatus, RunView};
use windlass_engine::{OpenCommand, OpenRun, ParkReason, RunId, Timestamp};
use windlass_workflows::WINDOW_SIGNAL;
use windlass_workflows::fleet::CLUSTER_SIGNAL;
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::login::LOGIN_SIGNAL;
use windlass_workflows::stops::STOPS_SIGNAL;
use windlass_workflows::update::EusUpdate;

use crate::local_time;
use crate::report::adviser::Adviser;
use crate::report::columns::columns;
use crate::report::format;
use crate::report::suggestion::Suggestion;
use crate::report::unfinished::Alarm;
use crate::run::labels;
use crate::run::model::RunModel;
use crate::run::needs::Need;
use crate::run::recorded::{
    EndCause, ObstacleKind, PauseCause, gate_title, is_renewed, outcome_there,
};
use crate::run::standing::RunStanding;
use crate::run::state::{RunState, WatchState};

/// The JSON form of a run; a public contract.
#[derive(Serialize)]
pub struct ListedRun {
    run: String,
    workflow: String,
    /// `running`, `waiting`, `parked` (also if paused), `completed`, `failed` or `cancelled`.
    state: RunStatus,
    /// The cluster's id.
    cluster: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fleet_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hosted_cluster: Option<String>,
    /// The `--reason` of the start, up to 200 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    started_at: String,
    step: Option<String>,
    /// Whether it is held after a restore of the journal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    awaits_recovery: bool,
}

impl ListedRun {
    pub fn of(run: &OpenRun) -> Self {
        Self {
            run: run.run.to_string(),
            workflow: run.workflow.clone(),
            state: RunStatus::of(run),
            cluster: run.cluster.clone(),
            cluster_name: labels::cluster(run).map(str::to_owned),
            fleet_name: labels::name(run).filter(|_| run.cluster.is_none()),
            reason: labels::reason(run).map(str::to_owned),
            hosted_cluster: hosted_cluster(&run.input).map(String::from),
            started_at: format::rfc3339(run.started_at),
            step: step(run),
            awaits_recovery: run.awaits_recovery(),
        }
        .ended_as(run.ended.as_ref().and_then(outcome_there))
    }

    /// With the step as the run's history has it.
    #[must_use]
    pub(crate) fn with_view(self, view: Option<&RunView>) -> Self {
        match view.filter(|_| self.step.is_some()) {
            Some(view) => Self { step: step_in(view), ..self },
            None => self,
        }
    }

    /// For a copy of a run that has ended in another journal.
    #[must_use]
    pub(crate) fn ended_as(self, end: Option<EndCause>) -> Self {
        let state = match end {
            Some(EndCause::Completed) => RunStatus::Completed,
            Some(EndCause::Failed) => RunStatus::Failed,
            Some(EndCause::Cancelled | EndCause::Abandoned | EndCause::Moved) => {
                RunStatus::Cancelled
            }
            None => return self,
        };
        Self { state, step: None, ..self }
    }
}

/// Whether a run needs a person, as JSON; a public contract.
#[derive(Serialize)]
pub struct Attention {
    /// The kind of its most pressing need.
    needs_person: Option<&'static str>,
    /// What must be finished.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unfinished: Vec<Alarm>,
    /// Set unless this journal's history of the run is current.
    #[serde(skip_serializing_if = "Option::is_none")]
    copy: Option<Value>,
}

impl Attention {
    /// For a fleet, whose own history lacks the needs of its clusters.
    #[must_use]
    pub(crate) fn needing(self, need: Option<Need>) -> Self {
        Self { needs_person: need.map(Need::as_str), ..self }
    }

    pub fn of(run: &RunModel, now: Timestamp) -> Self {
        Self {
            needs_person: run.need_at(now).map(Need::as_str),
            unfinished: Alarm::of(run, now),
            copy: run.standing.as_ref().and_then(RunStanding::object),
        }
    }
}

/// A run in a list. Its `state` is that of its history, which does not know whether a worker drives
/// the run.
#[derive(Serialize)]
pub struct Item {
    #[serde(flatten)]
    row: ListedRun,
    /// Whether it should be running but has no runner.
    interrupted: bool,
    /// Why its history can't be read to the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    damage: Option<String>,
    #[serde(flatten)]
    attention: Attention,
}

/// A run to be listed. One that has ended needs no model, unless it has left something unfinished.
#[derive(Clone, Copy)]
pub struct ListEntry<'a> {
    pub run: &'a OpenRun,
    pub model: Option<&'a RunModel>,
    /// What is known to be in its way, also without a model.
    pub obstacle: Option<&'a str>,
    pub now: Timestamp,
}

impl ListEntry<'_> {
    pub fn state(&self) -> RunState {
        if self.obstacle.map(ObstacleKind::of) == Some(ObstacleKind::Damage) {
            return RunState::Damaged;
        }
        let state = self.model.map(|model| model.state_at(self.now));
        // An open run lacks its model only if its history can't be read.
        state.or_else(|| RunState::of_ended(self.run)).unwrap_or(RunState::Damaged)
    }

    pub fn item(&self, worker: Option<&LockOwner>) -> Item {
        let is_damaged = self.state() == RunState::Damaged;
        Item {
            row: ListedRun::of(self.run)
                .with_view(self.model.map(|it| &it.view))
                .ended_as(self.standing().and_then(RunStanding::ended_elsewhere)),
            interrupted: is_interrupted(self.run, worker) && !self.is_old_copy(),
            damage: self.obstacle.filter(|_| is_damaged).map(str::to_owned),
            attention: Attention {
                needs_person: self.need().map(Need::as_str),
                unfinished: self.alarms(),
                copy: self.standing().and_then(RunStanding::object),
            },
        }
    }

    pub fn standing(&self) -> Option<&RunStanding> {
        self.model?.standing.as_ref()
    }

    /// How this journal's copy differs from the run, and what to type. `None` if it is current.
    pub fn copy_note(&self) -> Option<String> {
        let summary = self.standing()?.summary()?;
        // That `resume` compares the copy, and lifts no pause.
        let next = Adviser::of(self.model?).next(Suggestion::MakeSafe);
        if self.standing()?.ended_elsewhere().is_some() {
            return Some(format!("{summary}; to close this copy: {next}"));
        }
        Some(format!("{summary}; next: {next}"))
    }

    /// Whether it is interrupted, and `resume` continues it.
    pub fn awaits_resume(&self) -> bool {
        let fitted = self.model.and_then(|it| Adviser::of(it).fit(Suggestion::Resume));
        self.state() == RunState::Interrupted
            && matches!(fitted, Some(Suggestion::Resume | Suggestion::CatchUp))
    }

    fn is_old_copy(&self) -> bool {
        self.model.is_some_and(RunModel::is_old_copy)
    }

    fn need(&self) -> Option<Need> {
        if self.state() == RunState::Damaged {
            return Some(Need::Damage);
        }
        self.model?.need_at(self.now)
    }

    fn alarms(&self) -> Vec<Alarm> {
        let alarms = self.model.map(|model| Alarm::of(model, self.now));
        alarms.unwrap_or_default()
    }
}

/// `eus-update`, or `hosted-update of clusters/shop`.
pub fn subject(run: &OpenRun) -> String {
    match hosted_cluster(&run.input) {
        Some(hosted) => format!("{} of {hosted}", run.workflow),
        None => run.workflow.clone(),
    }
}

/// ` to 4.18`, or ` to 4.18.3`. Empty for a run that is no update.
pub fn to_release(run: &OpenRun) -> String {
    let update = run.input.to::<EusUpdate>().ok();
    if let Some(exact) = update.as_ref().and_then(EusUpdate::exact_target) {
        return format!(" to {exact}");
    }
    let input = run.input.to_value();
    // The cluster has its planned release already.
    if input["wanted"] == "current" {
        return " to current".to_owned();
    }
    let targets =
        [&input["target"], &input["planned"]["release"]["version"], &input["wanted"]["version"]];
    let target = targets.into_iter().find_map(|target| target.as_str());
    target.map_or_else(String::new, |target| format!(" to {target}"))
}

/// Describes the run's current step.
pub fn step_in(view: &RunView) -> Option<String> {
    describe_step(&view.state, |due_at| {
        let renewed = view.current().find(|step| is_renewed(step));
        renewed.map_or_else(|| wait_until(due_at), |step| step.summary.clone())
    })
}

/// The same without its history, which alone tells the wait for a freeze from other timers.
pub fn step(run: &OpenRun) -> Option<String> {
    let is_window =
        |it: &OpenCommand| matches!(it, OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL);
    let may_be_renewed = run.has_unread_signal(STOPS_SIGNAL) || run.has_unread_signal(LOGIN_SIGNAL);
    describe_step(run, |due_at| {
        if !may_be_renewed || run.open.values().any(is_window) {
            wait_until(due_at)
        } else {
            "wait for a freeze or a timer to end".to_owned()
        }
    })
}

fn wait_until(due_at: Timestamp) -> String {
    format!("wait until {}", local_time::moment(due_at))
}

fn describe_step(run: &OpenRun, timer: impl Fn(Timestamp) -> String) -> Option<String> {
    if run.is_overtaken() && run.ended.is_none() {
        return Some("the cluster has moved on; see `windlass explain`".to_owned());
    }
    if let Some(PauseCause::Restored { only_ends }) = PauseCause::of_run(run) {
        let how = if only_ends { "ends" } else { "continues" };
        return Some(format!("journal restored; `windlass recover` {how} it"));
    }
    if let Some(
        ParkReason::RetriesExhausted { summary, .. } | ParkReason::InDoubt { summary, .. },
    ) = &run.parked
    {
        return Some(summary.clone());
    }
    // Rank gates first, then activities, then waits; the soonest wins a tie.
    let rank = |open: &&OpenCommand| match open {
        OpenCommand::Gate { opened_at, .. } => (0, *opened_at),
        OpenCommand::Activity(activity) => (1, activity.scheduled_at),
        OpenCommand::Timer { due_at } => (2, *due_at),
        OpenCommand::Signal { .. } => (3, run.last_at),
    };
    run.open.values().min_by_key(rank).map(|open| match open {
        OpenCommand::Activity(activity) => activity.summary.clone(),
        // No timer fires during a pause.
        OpenCommand::Timer { .. } if run.paused.is_some() => "wait to be unpaused".to_owned(),
        OpenCommand::Timer { due_at } => timer(*due_at),
        OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL => {
            "wait for the maintenance window".to_owned()
        }
        OpenCommand::Signal { signal } if signal == CLUSTER_SIGNAL => {
            "wait for its clusters".to_owned()
        }
        OpenCommand::Signal { signal } => format!("wait for signal {signal}"),
        OpenCommand::Gate { gate, .. } => gate_title(gate),
    })
}

/// The state in one word, so that a script can cut the table into columns.
fn word(state: RunState) -> &'static str {
    let label = state.label();
    match state {
        RunState::Paused(PauseCause::PlanUnapproved)
        | RunState::AtGate { .. }
        | RunState::WaitingForWindow => "waiting",
        RunState::Watching(WatchState::NoView { .. }) => "blind",
        RunState::ClusterFailed => "failing",
        RunState::Ended(_)
        | RunState::Damaged
        | RunState::Paused(_)
        | RunState::Parked
        | RunState::Blocked(_)
        | RunState::Interrupted
        | RunState::Watching(_)
        | RunState::Stuck
        | RunState::Overdue
        | RunState::Cancelling
        | RunState::Retrying
        | RunState::Frozen
        | RunState::Waiting
        | RunState::Working => label,
    }
}

/// The lines above the table: what must be finished.
pub fn alarms(entries: &[ListEntry<'_>]) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in entries {
        let run = entry.run;
        for alarm in entry.alarms() {
            let cluster = labels::cell(run);
            lines.push(format!("{cluster}, run {:#}: {}", run.run, alarm.line()));
        }
    }
    lines
}

/// The lines below the table: which runs need a person, and for what.
pub fn needs(entries: &[ListEntry<'_>]) -> Vec<String> {
    let mut by_task = BTreeMap::<&str, Vec<String>>::new();
    for entry in entries {
        if let Some(need) = entry.need() {
            let ids = by_task.entry(need.task()).or_default();
            ids.push(format!("{:#}", entry.run.run));
        }
    }
    let line = |(task, mut ids): (&str, Vec<String>)| {
        if ids.len() > NAMED {
            let more = ids.split_off(NAMED).len();
            ids.push(format!("and {more} more"));
        }
        format!("needs a person to {task}: {}", ids.join(", "))
    };
    by_task.into_iter().map(line).collect()
}

/// More runs with the same need are counted.
const NAMED: usize = 5;

/// A wider step column makes lines unreadable.
const STEP_WIDTH: usize = 60;

/// The runs as a table, newest last. Lines never exceed the terminal width.
pub fn table(entries: &[ListEntry<'_>], width: Option<usize>) -> String {
    let runs: Vec<&OpenRun> = entries.iter().map(|entry| entry.run).collect();
    let ids: Vec<RunId> = runs.iter().map(|run| run.run).collect();
    let zones: Vec<String> = runs.iter().map(|run| local_time::zone(run.started_at)).collect();
    // Show the zone once, unless the clocks changed in between.
    let zone = zones.first().filter(|first| zones.iter().all(|zone| zone == *first));
    let started = zone.map_or_else(|| "STARTED".to_owned(), |zone| format!("STARTED ({zone})"));
    let header = [
        "RUN".to_owned(),
        "WORKFLOW".to_owned(),
        "STATE".to_owned(),
        "CLUSTER".to_owned(),
        started,
        "STEP".to_owned(),
    ];
    let row = |(entry, name): (&ListEntry<'_>, String)| {
        let run = entry.run;
        let started = if zone.is_some() {
            local_time::minute(run.started_at)
        } else {
            local_time::moment(run.started_at)
        };
        let step = entry.model.map_or_else(|| step(run), |it| step_in(&it.view));
        let step = step
            .filter(|_| !entry.is_old_copy())
            .map_or_else(|| "-".to_owned(), |step| format::one_line(&step, STEP_WIDTH));
        [name, subject(run), word(entry.state()).to_owned(), labels::cell(run), started, step]
    };
    let rows: Vec<[String; 6]> =
        std::iter::once(header).chain(entries.iter().zip(short_ids(&ids)).map(row)).collect();
    columns(&rows, width)
}

/// Formats the time since `at`.
pub fn ago(at: Timestamp, now: Timestamp) -> String {
    format!("{} ago", format::duration(now.since(at)))
}

/// Display names for runs: short IDs, lengthened where they collide.
pub fn short_ids(runs: &[RunId]) -> Vec<String> {
    let ids: Vec<String> = runs.iter().map(ToString::to_string).collect();
    let name = |(run, id): (&RunId, &String)| {
        let short = format!("{run:#}");
        let shared = |end: &str| ids.iter().filter(|other| other.ends_with(end)).count() > 1;
        let mut ends = (0..=id.len() - short.len())
            .rev()
            .map(|from| &id[from..])
            .filter(|end| !end.starts_with('-'));
        ends.find(|end| !shared(end)).unwrap_or(id).to_owned()
    };
    runs.iter().zip(&ids).map(name).collect()
}

/// Whether an active run has no worker, after a stop, crash or reboot.
pub fn is_interrupted(run: &OpenRun, worker: Option<&LockOwner>) -> bool {
    // A worker records picking up a run; without that record, it is serving another run.
    worker.is_none_or(|worker| run.last_at < worker.since)
        && run.ended.is_none()
        && !run.needs_input()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::report::scene;

    #[test]
    fn a_timer_has_its_end_unless_it_may_be_that_of_a_freeze() {
        let events = [
            json!({"TimerStarted": {"command": 0, "due_at": scene::minute(60), "site": "a.rs:1"}}),
            json!({"SignalReceived": {"signal": STOPS_SIGNAL, "by": "windlass", "payload": {}}}),
        ];
        let records = scene::records("eus-update", &json!({}), &events);
        let after = |count: usize| step(&OpenRun::fold(&records[..count]).unwrap()).unwrap();
        assert!(after(2).starts_with("wait until "));
        assert_eq!(after(3), "wait for a freeze or a timer to end");
    }

    #[test]
    fn a_run_without_a_hop_names_no_release() {
        for (wanted, expected) in [("newest", " to 4.16.25"), ("current", " to current")] {
            let input = json!({"wanted": wanted, "planned": {"release": {"version": "4.16.25"}}});
            let records = scene::records("cluster-update", &input, &[]);
            assert_eq!(to_release(&OpenRun::fold(&records).unwrap()), expected);
        }
    }

    #[test]
    fn a_paused_run_does_not_wait_for_its_timer() {
        let events = [
            json!({"TimerStarted": {"command": 0, "due_at": scene::minute(60), "site": "a.rs:1"}}),
            json!({"RunPaused": {"by": "ana", "reason": "incident"}}),
        ];
        let records = scene::records("eus-update", &json!({}), &events);
        let after = |count: usize| step_in(&RunView::fold(&records[..count]).unwrap()).unwrap();
        assert!(after(2).starts_with("wait until "));
        assert_eq!(after(3), "wait to be unpaused");
    }
}
