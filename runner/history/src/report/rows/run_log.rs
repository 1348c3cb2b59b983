//! What a runner's log shows: the logbook without its routine, and the nodes that go and come back.

use std::time::Duration;

use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_engine::{Effect, Event, Record};
use windlass_workflows::paused_pool;

use super::activities::{RoundPart, is_always_logged, is_announced};
use crate::local_time;
use crate::report::cause::{is_watch, rough};
use crate::report::logbook::step_of;
use crate::report::rounds::{pool_before, pools_before};
use crate::run::kind::RunKind;
use crate::run::model::RunModel;
use crate::run::nodes::NodeMove;

/// A step that takes less says nothing of its progress or its end.
pub const QUICK: Duration = Duration::from_mins(2);

/// Whether only `-v` shows this text of the logbook. `view` has the record already.
#[expect(clippy::wildcard_enum_match_arm, reason = "all others are shown")]
pub fn is_routine(view: &RunView, record: &Record, text: &str) -> bool {
    match &record.event {
        // The steps that make and revert a change have their own lines. Only a pool may stay as it is.
        Event::ChangeHeld { .. } => true,
        Event::ChangeGivenBack { key, .. } => paused_pool(key).is_none(),
        // Further lines name a delay, a backup, or what a hook printed.
        Event::ActivityScheduled { .. }
        | Event::ActivityCompleted { attempt: 1, .. }
        | Event::CommandCancelled { .. }
            if !text.contains('\n') && RunKind::of(&view.state) == RunKind::Cluster =>
        {
            let step = step_of(&record.event).and_then(|command| view.step(command));
            step.is_some_and(|step| is_routine_step(view, step))
        }
        _ => false,
    }
}

fn is_routine_step(view: &RunView, step: &StepView) -> bool {
    let StepKind::Activity { name, class, .. } = &step.kind else {
        return false;
    };
    let part = RoundPart::of(name);
    if is_always_logged(name) {
        false
    } else if part == Some(RoundPart::Awaits) {
        true
    } else if let Some(ended_at) = step.ended_at {
        ended_at.since(step.started_at) < QUICK
    } else if part == Some(RoundPart::Opens) {
        follows_round(view, step)
    } else {
        *class == Effect::Observe && !is_announced(name)
    }
}

/// Whether the run has only read its cluster, or started other pools' nodes, since the last round of
/// this pool.
fn follows_round(view: &RunView, round: &StepView) -> bool {
    let writes = view.steps.iter().rev().filter(|step| {
        let is_read =
            matches!(&step.kind, StepKind::Activity { class, .. } if *class == Effect::Observe);
        step.command < round.command && !is_read && !is_watch(step)
    });
    let own = pool_before(round).map(|it| it.pool);
    writes.map_while(pool_before).any(|it| Some(it.pool) == own)
}

/// What stands for the question of a gate that had its approval when it opened.
pub fn passed_gate(view: &RunView, record: &Record) -> Option<String> {
    let Event::GateOpened { gate, .. } = &record.event else {
        return None;
    };
    let known = view.gates.iter().find(|it| it.name == *gate)?;
    let by = &known.decision.as_ref().filter(|it| it.approved)?.by;
    Some(format!("gate {gate}: approved in advance by {by}"))
}

/// A line for each node that has gone or come back in the run's latest record.
pub fn node_lines(run: &RunModel) -> Vec<String> {
    let line = |(node, what): &(String, NodeMove)| match what {
        NodeMove::Drains => format!("{node} drains"),
        // Only its boot ID will tell which, once it is back. Scripts match the first words.
        NodeMove::NotReady => format!("{node} is down or not ready"),
        NodeMove::ReadyAgain { took } => format!("{node} is ready again, after {}", rough(*took)),
        NodeMove::Back { took, is_updated } => {
            let tally = if *is_updated { tally(run, node) } else { None };
            let tally = tally.unwrap_or_default();
            format!("{node} is back, after {}{tally}", rough(*took))
        }
        NodeMove::RebootedUnseen(None) => format!("{node} has rebooted"),
        NodeMove::RebootedUnseen(Some(at)) => {
            let at = local_time::moment(*at);
            format!("{node} has rebooted, and was back at {at}")
        }
    };
    run.node_moves.iter().map(line).collect()
}

/// ` (9 of 22)`: the nodes of its pool that have its configuration.
fn tally(run: &RunModel, node: &str) -> Option<String> {
    let state = &run.nodes.get(node)?.state;
    let pool = state.pool.as_deref()?;
    let (updated, recorded) = run.nodes.with_config(pool, &state.config);
    // Only a round knows of nodes that were deleted.
    let mut rounds = run.view.current().flat_map(pools_before);
    let round = rounds.find(|it| it.pool.as_str() == pool);
    let total = round.map_or(recorded, |it| it.nodes as usize);
    Some(format!(" ({} of {total})", updated.min(total)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::report::scene::{done, model, records, step};
    use crate::report::test_events::{approved, gate, retry, timer};

    fn round(command: u32, pool: &str) -> Value {
        let seen = json!({"pool": pool, "target": "t", "nodes": 4, "waiting": 4});
        let mut event = step(command, "open-round", &seen);
        event["ActivityScheduled"]["class"] = json!(Effect::Irreversible);
        event
    }

    #[test]
    fn a_gate_asks_only_if_it_waits() {
        let events = [approved("go"), gate(0, "go"), gate(1, "go")];
        let all = records("w", &json!({}), &events);
        let line = |last: usize| passed_gate(&RunView::fold(&all[..=last]).unwrap(), &all[last]);
        assert_eq!(line(2).unwrap(), "gate go: approved in advance by ben");
        assert_eq!(line(3), None);
    }

    #[test]
    fn only_reads_and_further_rounds_are_routine() {
        let none = json!({});
        let read = |name| step(1, name, &none);
        let night = timer(1, "the window to unpause pool a", 90);
        for (events, expected) in [
            (vec![read("list-pools")], true),
            (vec![read("list-pools"), retry(1, 1, "no", 30)], false),
            (vec![read("check-health"), done(1, &none)], false),
            (vec![read("await-control-plane")], false),
            (vec![read("find-window-missed")], false),
            (vec![gate(1, "go")], false),
            (vec![round(0, "a")], false),
            (vec![read("await-round"), done(1, &none)], true),
            (vec![round(0, "a"), read("await-round"), round(2, "a")], true),
            (vec![round(0, "a"), night, round(2, "a")], false),
            (vec![round(0, "a"), round(1, "b")], false),
        ] {
            let view = model("eus-update", &none, &events).view;
            let last = records("eus-update", &none, &events).pop().unwrap();
            assert_eq!(is_routine(&view, &last, "a"), expected, "{events:?}");
            assert!(!is_routine(&view, &last, "a\nheld up"), "{events:?}");
        }
    }
}
