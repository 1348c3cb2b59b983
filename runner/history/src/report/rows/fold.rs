//! Turns a run's steps into rows, and weighs them.

use std::collections::BTreeSet;

use windlass_engine::view::{RunView, StepKind, StepState, StepView};
use windlass_engine::{CommandId, Effect, Record, Timestamp};

use super::activities::{has_failed_cluster, is_irreversible, is_key};
use super::rounds;
use super::row::{INSTANT, LONG, Row, Weight};
use crate::report::cause::{is_shown, is_watch, not_started};
use crate::report::cluster_history::finished_unseen;
use crate::report::recheck::step_title;

/// The rows in the order of the run. What only listens or sleeps in the background has none.
pub fn rows(view: &RunView, records: &[Record], now: Timestamp) -> Vec<Row> {
    let mut rows = rounds::nights(view, records);
    let in_rounds: BTreeSet<CommandId> = rows.iter().flat_map(|it| &it.steps).copied().collect();
    let has_row = |step: &&StepView| {
        let sleeps = is_watch(step) && step.attempts == 0;
        is_shown(step) && !sleeps && !in_rounds.contains(&step.command)
    };
    rows.extend(view.steps.iter().filter(has_row).map(|it| of_step(it, now)));
    rows.sort_by_key(Row::first_step);
    rows
}

fn of_step(step: &StepView, now: Timestamp) -> Row {
    let seen_at = step.ended_at.unwrap_or(now);
    let output = step.output.as_ref();
    let finished_at = output.and_then(|it| finished_unseen(it, step.started_at, seen_at));
    let mut row = Row {
        steps: vec![step.command],
        summary: step_title(step),
        weight: Weight::Routine,
        started_at: step.started_at,
        ended_at: finished_at.unwrap_or(seen_at),
        is_irreversible: false,
        is_done: step.state == StepState::Done,
        is_rounds: false,
        delays: Vec::new(),
    };
    if let StepKind::Activity { name, class, .. } = &step.kind
        && not_started(step).is_none()
    {
        row.is_irreversible = is_irreversible(*class);
        let is_usual = row.is_done || step.state == StepState::GivenUp;
        let is_smooth = row.is_done && step.attempts == 1 && !has_failed_cluster(step);
        if !is_usual || is_key(name, *class) || row.took() >= LONG {
            row.weight = Weight::Key;
        } else if *class == Effect::Observe && is_smooth && row.took() <= INSTANT {
            row.weight = Weight::Instant;
        }
    }
    row
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::report::scene::{done, records, step};
    use crate::report::test_events::{gate, timer};

    #[test]
    fn a_step_weighs_by_what_it_does_and_how_it_went() {
        let none = json!({});
        let read = |name| vec![step(0, name, &none), done(0, &none)];
        let write = |name| {
            let mut events = read(name);
            events[0]["ActivityScheduled"]["class"] = json!(Effect::Declare);
            events
        };
        let cases: [(Vec<Value>, u64, Option<Weight>); 9] = [
            (read("list-pools"), 30, Some(Weight::Instant)),
            (read("list-pools"), 31, Some(Weight::Routine)),
            (read("list-pools"), 600, Some(Weight::Key)),
            (read("await-pool"), 0, Some(Weight::Key)),
            (vec![step(0, "list-pools", &none)], 0, Some(Weight::Key)),
            (write("pause-pool"), 0, Some(Weight::Routine)),
            (write("yet-unknown"), 0, Some(Weight::Key)),
            (vec![gate(0, "go")], 600, Some(Weight::Routine)),
            (vec![timer(0, "the next deadline check", 900)], 600, None),
        ];
        for (events, seconds, expected) in cases {
            let mut records = records("w", &none, &events);
            let now = records[1].at.plus(std::time::Duration::from_secs(seconds));
            if let Some(end) = records.get_mut(2) {
                end.at = now;
            }
            let rows = rows(&RunView::fold(&records).unwrap(), &records, now);
            assert_eq!(rows.first().map(|it| it.weight), expected, "{events:?}");
        }
    }
}
