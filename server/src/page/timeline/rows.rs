//! Turns a run's steps, halts and plan into the rows of its timeline.

use std::collections::HashMap;
use std::time::Duration;

use windlass_engine::view::{StepKind, StepState, StepView};
use windlass_engine::{CommandId, Effect, Event, Record, Timestamp};
use windlass_history::report::cause::{not_started, released_summary};
use windlass_history::report::forecast::{ExpectedStep, Forecast};
use windlass_history::report::logbook::park_reason;
use windlass_history::report::rows::activities::has_failed_cluster;
use windlass_history::report::rows::fold::rows;
use windlass_history::report::rows::row::{INSTANT, Row, Weight};
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::is_renewed;

use crate::page::scale::TimeSpan;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RowKind {
    Work,
    /// An instant read-only step, or several in a row.
    Read,
    /// A timer, a signal, a gate or a pause.
    Wait,
    /// No work is done, although a step is open.
    Parked,
}

pub(super) struct TimelineRow {
    /// Stays the same while the run goes on.
    pub(super) id: String,
    pub(super) kind: RowKind,
    pub(super) label: String,
    /// Its state, and the stylesheet's class for that.
    pub(super) state: (&'static str, &'static str),
    pub(super) span: TimeSpan,
    pub(super) is_open: bool,
    pub(super) is_expected: bool,
    /// Its number in the logbook.
    pub(super) step: Option<CommandId>,
    /// The plan's median duration, or the length of a timer that is still running.
    pub(super) planned: Option<Duration>,
    /// From each failed attempt to the next one.
    pub(super) retries: Vec<TimeSpan>,
    /// The labels of the reads that follow this one.
    pub(super) folded: Vec<String>,
}

impl TimelineRow {
    pub(super) fn new(id: String, kind: RowKind, label: String, span: TimeSpan) -> Self {
        Self {
            id,
            kind,
            label,
            state: ("", "grey"),
            span,
            is_open: false,
            is_expected: false,
            step: None,
            planned: None,
            retries: Vec::new(),
            folded: Vec::new(),
        }
    }
}

/// What has happened up to `now`, in order.
pub(super) fn past(run: &RunModel, records: &[Record], now: Timestamp) -> Vec<TimelineRow> {
    let planned = run.planned.iter().rev();
    let medians: HashMap<&str, u64> =
        planned.map(|step| (step.released_summary(), step.p50_seconds)).collect();
    let mut retries = retries(records, now);
    let of_row = |row: Row| {
        let step = run.view.step(row.first_step())?;
        let failed = row.steps.iter().filter_map(|step| retries.remove(&step.0));
        Some(TimelineRow {
            planned: planned_length(step, &medians).filter(|_| !row.is_rounds),
            retries: failed.flatten().collect(),
            ..of_past(row, step, run.view.state.parked.is_some())
        })
    };
    let rows = rows(&run.view, records, now).into_iter();
    let mut rows: Vec<TimelineRow> = rows.filter_map(of_row).collect();
    rows.extend(halts(records, now));
    rows.sort_by_key(|row| row.span.0);
    fold(rows)
}

/// What the plan expects after `now`.
pub(super) fn future(run: &RunModel, now: Timestamp) -> Vec<TimelineRow> {
    let forecast = Forecast::of(run.at(now));
    let steps = (forecast.reached()..).zip(forecast.steps());
    fold(steps.map(|(number, step)| of_expected(number, &step, run)).collect())
}

fn of_expected(number: usize, step: &ExpectedStep<'_>, run: &RunModel) -> TimelineRow {
    let planned = step.planned;
    let median = step.takes;
    let (kind, state) = match &planned.gate {
        _ if step.is_window_wait => (RowKind::Wait, ("", "violet")),
        Some(gate) if median.is_zero() && run.view.state.approved.contains(gate) => {
            (RowKind::Wait, ("approved in advance", "grey"))
        }
        Some(_) if median.is_zero() => (RowKind::Wait, ("will ask", "amber")),
        _ if planned.class == Effect::Observe && median <= INSTANT => (RowKind::Read, ("", "grey")),
        _ => (RowKind::Work, ("", "grey")),
    };
    let id = format!("expected-{number}");
    let span = (step.at, step.at.plus(median));
    TimelineRow {
        state,
        is_expected: true,
        ..TimelineRow::new(id, kind, planned.summary.clone(), span)
    }
}

/// `step` is the row's first one.
fn of_past(row: Row, step: &StepView, is_parked: bool) -> TimelineRow {
    let kind = match step.kind {
        _ if row.weight == Weight::Instant => RowKind::Read,
        StepKind::Activity { .. } => RowKind::Work,
        StepKind::Timer { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => RowKind::Wait,
    };
    let is_gate = matches!(step.kind, StepKind::Gate { .. });
    let state = match step.state {
        _ if row.is_rounds => ("done", "green"),
        StepState::Done if has_failed_cluster(step) => ("failed", "red"),
        StepState::Waiting if is_gate => ("waiting for approval", "amber"),
        StepState::Done if is_gate => ("approved", "amber"),
        StepState::Failed if is_gate => ("rejected", "red"),
        StepState::Done if kind == RowKind::Wait => ("waited", "violet"),
        StepState::Done if kind == RowKind::Read => ("", "grey"),
        StepState::Done => ("done", "green"),
        StepState::Waiting => ("waiting", "violet"),
        StepState::Running => ("running", "blue"),
        StepState::RetryDue { .. } if is_parked => ("out of retries", "red"),
        StepState::RetryDue { .. } => ("retry due", "red"),
        StepState::InDoubt => ("outcome unknown", "red"),
        StepState::Failed if not_started(step).is_some() => ("not started", "grey"),
        StepState::Failed => ("failed", "red"),
        StepState::Skipped => ("skipped", "grey"),
        StepState::GivenUp => ("stopped", "grey"),
    };
    let id = format!("step-{}", step.command.0);
    TimelineRow {
        state,
        is_open: step.ended_at.is_none(),
        step: (!is_gate).then_some(step.command),
        ..TimelineRow::new(id, kind, row.summary, (row.started_at, row.ended_at))
    }
}

fn planned_length(step: &StepView, medians: &HashMap<&str, u64>) -> Option<Duration> {
    let length = match step.kind {
        StepKind::Timer { due_at } if step.ended_at.is_none() && !is_renewed(step) => {
            due_at.since(step.started_at)
        }
        StepKind::Activity { .. } => {
            Duration::from_secs(*medians.get(released_summary(step).as_str())?)
        }
        StepKind::Timer { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => return None,
    };
    (length > INSTANT).then_some(length)
}

fn retries(records: &[Record], now: Timestamp) -> HashMap<u32, Vec<TimeSpan>> {
    let mut retries: HashMap<u32, Vec<TimeSpan>> = HashMap::new();
    for record in records {
        if let Event::ActivityRetryScheduled { command, due_at, .. } = record.event {
            let span = (record.at, due_at.min(now));
            retries.entry(command.0).or_default().push(span);
        }
    }
    retries
}

/// The times during which the run was parked or paused.
pub(super) fn halts(records: &[Record], now: Timestamp) -> Vec<TimelineRow> {
    let mut rows: Vec<TimelineRow> = Vec::new();
    let mut parked = None;
    let mut paused = None;
    for Record { seq, at, event, .. } in records {
        let ended = [
            parked.take_if(|_| unparks(event)),
            paused.take_if(|_| matches!(event, Event::RunUnpaused { .. }) || event.ends_run()),
        ];
        for index in ended.into_iter().flatten() {
            let row: &mut TimelineRow = &mut rows[index];
            row.span.1 = *at;
            row.is_open = false;
        }
        let (slot, kind, state, label) = if let Event::RunParked { why } = event {
            (&mut parked, RowKind::Parked, ("parked", "red"), park_reason(why))
        } else if let Event::RunPaused { by, reason } = event {
            let label = format!("paused by {by}: {reason}");
            (&mut paused, RowKind::Wait, ("paused", "grey"), label)
        } else {
            continue;
        };
        slot.get_or_insert_with(|| {
            let mut row = TimelineRow::new(format!("halt-{seq}"), kind, label, (*at, now));
            row.state = state;
            row.is_open = true;
            rows.push(row);
            rows.len() - 1
        });
    }
    rows
}

fn unparks(event: &Event) -> bool {
    event.ends_run()
        || matches!(
            event,
            Event::RunUnparked { .. }
                | Event::RetryRequested { .. }
                | Event::StepSkipped { .. }
                | Event::StepMarkedDone { .. }
                | Event::CancelRequested { .. }
        )
}

/// Joins reads that follow each other at once.
fn fold(rows: Vec<TimelineRow>) -> Vec<TimelineRow> {
    let mut folded: Vec<TimelineRow> = Vec::new();
    for row in rows {
        let joins = |last: &&mut TimelineRow| {
            last.kind == RowKind::Read
                && row.kind == RowKind::Read
                && row.span.0.since(last.span.1) <= INSTANT
        };
        match folded.last_mut().filter(joins) {
            Some(last) => {
                last.span.1 = last.span.1.max(row.span.1);
                last.folded.push(row.label);
            }
            None => folded.push(row),
        }
    }
    folded
}
