//! All runs, one line each.

use serde::Serialize;
use windlass_engine::journal::LockOwner;
use windlass_engine::view::RunStatus;
use windlass_engine::{OpenCommand, OpenRun, ParkReason, RunId, Timestamp};
use windlass_workflows::fleet::CLUSTER_SIGNAL;
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::{WATCH, WINDOW_SIGNAL};

use crate::report::columns::columns;
use crate::report::format;
use crate::{JournalWorkers, is_interrupted, labels, local_time, short_ids};

/// The JSON form of a run; a public contract.
#[derive(Serialize)]
pub struct ListedRun {
    run: String,
    workflow: String,
    state: RunStatus,
    cluster: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fleet_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hosted_cluster: Option<String>,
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
    }
}

/// A run in a list. Its `state` is that of its history, which does not know whether a worker drives
/// the run.
#[derive(Serialize)]
pub struct Item {
    #[serde(flatten)]
    row: ListedRun,
    /// Whether it should be running but has no worker.
    interrupted: bool,
    /// Why its history can't be read to the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    damage: Option<String>,
}

impl Item {
    /// Summarizes a run, given the journal's current worker.
    pub fn of(run: &OpenRun, worker: Option<&LockOwner>) -> Self {
        Self {
            row: ListedRun::of(run),
            interrupted: is_interrupted(run, worker),
            damage: None,
        }
    }

    /// Adds an obstacle, if that is damage.
    #[must_use]
    pub fn behind(self, obstacle: Option<&str>) -> Self {
        let damage = obstacle.filter(|why| crate::is_damage(why));
        Self {
            damage: damage.map(str::to_owned),
            ..self
        }
    }
}

/// `eus-update`, or `hosted-update of clusters/shop`.
pub fn subject(run: &OpenRun) -> String {
    match hosted_cluster(&run.input) {
        Some(hosted) => format!("{} of {hosted}", run.workflow),
        None => run.workflow.clone(),
    }
}

/// Describes the run's current step.
pub fn step(run: &OpenRun) -> Option<String> {
    if run.awaits_recovery() {
        let how = if crate::can_only_end(run) {
            "ends"
        } else {
            "continues"
        };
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
        OpenCommand::Timer { due_at } => format!("wait until {}", local_time::moment(*due_at)),
        OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL => {
            "wait for the maintenance window".to_owned()
        }
        OpenCommand::Signal { signal } if signal == CLUSTER_SIGNAL => {
            "wait for its clusters".to_owned()
        }
        OpenCommand::Signal { signal } => format!("wait for signal {signal}"),
        OpenCommand::Gate { gate, .. } => format!("gate {gate}"),
    })
}

/// A one-word status that also reflects whether a worker drives the run.
pub fn state(run: &OpenRun, worker: Option<&LockOwner>) -> &'static str {
    let status = RunStatus::of(run);
    let special = [
        (run.awaits_recovery(), "held"),
        (run.parked.is_none() && run.paused.is_some(), "paused"),
        (is_interrupted(run, worker), "interrupted"),
        (run.cancelling, "cancelling"),
        (run.workflow == WATCH && run.parked.is_none(), "watching"),
    ];
    special
        .into_iter()
        .find(|(applies, _)| *applies && !status.is_end())
        .map_or(status.as_str(), |(_, word)| word)
}

/// The word for a run that an obstacle keeps from going on.
pub fn held_up(run: &OpenRun, obstacle: Option<&str>) -> Option<&'static str> {
    if crate::is_damage(obstacle?) {
        return Some("damaged");
    }
    (run.ended.is_none() && !run.needs_input()).then_some("blocked")
}

/// A wider step column makes lines unreadable.
const STEP_WIDTH: usize = 60;

/// The runs as a table, newest last. Lines never exceed the terminal width.
pub fn table(runs: &[OpenRun], workers: &JournalWorkers, width: Option<usize>) -> String {
    let ids: Vec<RunId> = runs.iter().map(|run| run.run).collect();
    let zones: Vec<String> = runs
        .iter()
        .map(|run| local_time::zone(run.started_at))
        .collect();
    // Show the zone once, unless the clocks changed in between.
    let zone = zones
        .first()
        .filter(|first| zones.iter().all(|zone| zone == *first));
    let started = zone.map_or_else(|| "STARTED".to_owned(), |zone| format!("STARTED ({zone})"));
    let header = [
        "RUN".to_owned(),
        "WORKFLOW".to_owned(),
        "STATE".to_owned(),
        "CLUSTER".to_owned(),
        started,
        "STEP".to_owned(),
    ];
    let row = |(run, name): (&OpenRun, String)| {
        let started = if zone.is_some() {
            local_time::minute(run.started_at)
        } else {
            local_time::moment(run.started_at)
        };
        let step = step(run).map_or_else(
            || "-".to_owned(),
            |step| format::one_line(&step, STEP_WIDTH),
        );
        [
            name,
            subject(run),
            held_up(run, workers.obstacle(run.run))
                .unwrap_or_else(|| state(run, workers.of(run)))
                .to_owned(),
            labels::cell(run),
            started,
            step,
        ]
    };
    let rows: Vec<[String; 6]> = std::iter::once(header)
        .chain(runs.iter().zip(short_ids(&ids)).map(row))
        .collect();
    columns(&rows, width)
}

/// Formats the time since `at`.
pub fn ago(at: Timestamp, now: Timestamp) -> String {
    format!("{} ago", format::duration(now.since(at)))
}
