//! The rows of a fleet's timeline: when each cluster waited, and when it worked.

use windlass_activities::fleet::{
    AwaitChild, AwaitRecheck, ChooseMember, RecheckCanary, StartChild,
};
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_engine::view::{RunView, StepKind, StepState, StepView};
use windlass_engine::{Activity as _, Record, RunEnd, Timestamp};
use windlass_history::report::fleet::{FleetRowState, FleetTable};
use windlass_history::report::fleet_audit::ClusterRun;
use windlass_history::run::model::RunModel;
use windlass_workflows::WINDOW_SIGNAL;
use windlass_workflows::fleet::{StepOutcome, step_outcome};

use super::rows::{self, RowKind, TimelineRow};
use crate::page::scale::{TimeSpan, length};

/// Between two waits, a run reads its cluster for a moment. That is not worth a row.
const SHORTEST_SECONDS: u64 = 60;

/// What has happened up to `now`, in order. For any other run than a fleet, these are its steps.
pub(super) fn past(
    run: &RunModel,
    records: &[Record],
    clusters: &[ClusterRun],
    now: Timestamp,
) -> Vec<TimelineRow> {
    if run.fleet.is_none() {
        return rows::past(run, records, now);
    }
    let mut own = run.clone();
    own.view.steps.retain(|step| !is_routine(step, clusters));
    let mut all = rows::past(&own, records, now);
    for cluster in clusters {
        all.extend(of_cluster(cluster, now));
    }
    all.sort_by_key(|row| row.span.0);
    all
}

/// The work that is expected of the clusters that have not begun.
pub(super) fn future(table: &FleetTable) -> Vec<TimelineRow> {
    let mut expected = Vec::new();
    for (number, row) in table.clusters.iter().enumerate() {
        if let Some((begins, ends)) = row.starts_at.zip(row.ends_at)
            && (begins > table.now || row.state == FleetRowState::Pending)
        {
            let label = format!("{}: {} {}", row.label, table.workflow, row.release());
            let id = format!("expected-{number}");
            expected.push(TimelineRow {
                is_expected: true,
                ..TimelineRow::new(id, RowKind::Work, label, (begins, ends))
            });
        }
    }
    expected.sort_by_key(|row| row.span.0);
    expected
}

/// Whether the rows of the clusters say all that this step of the fleet would.
fn is_routine(step: &StepView, clusters: &[ClusterRun]) -> bool {
    let StepKind::Activity { name, input, .. } = &step.kind else {
        return false;
    };
    let outcome = step.output.as_ref().and_then(|it| step_outcome(name, it));
    // The fleet also counts a cancelled run as a failure, which that run's rows don't say.
    if matches!(outcome, Some(StepOutcome::Failed(_))) {
        return false;
    }
    if name == AwaitChild::NAME.as_str() {
        let awaited = input.to::<AwaitChild>().ok().map(|wait| wait.run);
        let mut known = clusters.iter().filter(|it| !it.records.is_empty());
        return known.any(|it| Some(it.run) == awaited);
    }
    let went_well = step.state == StepState::Done;
    let quiet = [StartChild::NAME, ChooseMember::NAME, RecheckCanary::NAME];
    name == AwaitRecheck::NAME.as_str() || went_well && quiet.iter().any(|it| it.as_str() == name)
}

/// A row for each of the run's waits for a window or a person, and for the work between them.
fn of_cluster(cluster: &ClusterRun, now: Timestamp) -> Vec<TimelineRow> {
    let Some(view) = RunView::fold(&cluster.records) else {
        return Vec::new();
    };
    let end = view.ended_at.unwrap_or(now);
    let mut waits = rows::halts(&cluster.records, end);
    waits.extend(view.steps.iter().filter_map(|step| of_wait(step, end)));
    waits.retain(|row| row.is_open || length(&row.span).as_secs() >= SHORTEST_SECONDS);
    waits.sort_by_key(|row| row.span.0);
    let work = |span: TimeSpan| TimelineRow {
        state: ("done", "green"),
        ..TimelineRow::new(String::new(), RowKind::Work, view.state.workflow.clone(), span)
    };
    let mut all: Vec<TimelineRow> = Vec::new();
    let mut from = view.state.started_at;
    for wait in waits {
        let is_work = wait.span.0.since(from).as_secs() >= SHORTEST_SECONDS;
        all.extend(is_work.then(|| work((from, wait.span.0))));
        from = from.max(wait.span.1);
        match all.last_mut() {
            // A long wait for a window is renewed for each recheck.
            Some(last) if last.label == wait.label => {
                (last.span.1, last.state, last.is_open) = (wait.span.1, wait.state, wait.is_open);
            }
            Some(_) | None => all.push(wait),
        }
    }
    let last = match view.state.ended {
        None if all.iter().any(|row| row.is_open) => None,
        None => Some(("running", "blue")),
        Some(RunEnd::Completed(_)) if LeftOutage::of(&view.state).is_some() => {
            Some(("left an outage", "red"))
        }
        Some(RunEnd::Completed(_)) => Some(("done", "green")),
        Some(RunEnd::Failed(_)) => Some(("failed", "red")),
        Some(RunEnd::Cancelled(_)) => Some(("cancelled", "grey")),
    };
    all.extend(last.map(|state| TimelineRow {
        state,
        is_open: view.ended_at.is_none(),
        ..work((from, end))
    }));
    let began = cluster.began_at();
    for (number, row) in all.iter_mut().enumerate() {
        row.id = format!("run-{}-{number}", cluster.run);
        let has_begun = began.is_some_and(|at| at <= row.span.1);
        if row.kind == RowKind::Work && !has_begun {
            "preflight checks".clone_into(&mut row.label);
        }
        row.label = format!("{}: {}", cluster.label, row.label);
    }
    all
}

fn of_wait(step: &StepView, end: Timestamp) -> Option<TimelineRow> {
    let is_open = step.ended_at.is_none();
    let (label, colour) = match &step.kind {
        StepKind::Signal { name } if name == WINDOW_SIGNAL => {
            ("wait for a window".to_owned(), "violet")
        }
        StepKind::Gate { name } => (format!("gate {name}"), "amber"),
        StepKind::Signal { .. } | StepKind::Timer { .. } | StepKind::Activity { .. } => {
            return None;
        }
    };
    let span = (step.started_at, step.ended_at.unwrap_or(end));
    Some(TimelineRow {
        state: (if is_open { "waiting" } else { "waited" }, colour),
        is_open,
        ..TimelineRow::new(String::new(), RowKind::Wait, label, span)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_engine::RunId;

    use super::*;

    #[test]
    fn a_run_that_has_left_an_outage_is_not_green() {
        let run = RunId::from_bytes([1; 16]);
        let record = |(seq, event): (u64, Value)| Record {
            global: seq,
            run,
            seq,
            at: Timestamp::default(),
            event: serde_json::from_str(&event.to_string()).unwrap(),
        };
        let outage = json!({"outage": {"nodes": ["a"]}});
        for (output, colour) in [(json!({}), "green"), (outage, "red")] {
            let events = [
                json!({"RunStarted":
                    {"workflow": "w", "revision": 1, "build": "b", "input": {}, "by": "ana"}}),
                json!({"RunCompleted": {"output": output}}),
            ];
            let cluster = ClusterRun {
                cluster: "east".to_owned(),
                label: "east".to_owned(),
                run,
                records: (1..).zip(events).map(record).collect(),
            };
            let rows = of_cluster(&cluster, Timestamp::default());
            assert_eq!(rows[0].state.1, colour);
        }
    }
}
