//! Which of several needs comes first, what leads `explain`, and which of them are listed.

use serde_json::{Value, json};
use windlass_activities::update::watch::Overview;
use windlass_engine::{CommandId, Progress};

use super::Need;
use crate::report::scene::{minute, model, step};
use crate::report::test_events::gate;
use crate::run::model::RunModel;
use crate::run::standing::{CopyState, RunOwner, RunStanding};

/// The facts are joined by `+`. The run's events are followed by what only its runner knows.
fn run_with(facts: &str) -> RunModel {
    let has = |fact: &str| facts.split('+').any(|it| it == fact);
    let workflow = if has("watch") { "watch" } else { "eus-update" };
    let events: Vec<Value> = facts.split('+').filter_map(event).collect();
    let mut run = model(workflow, &json!({}), &events);
    run.is_driven = !has("no runner");
    run.standing = has("old copy").then(|| RunStanding {
        owner: RunOwner::Other { journal: None, who: "ben".to_owned(), is_live: true },
        copy: CopyState::Behind,
        ..RunStanding::unknown(run.view.state.run)
    });
    if has("stuck") {
        run.on_progress(&Progress {
            run: run.view.state.run,
            command: CommandId(0),
            text: "!! node a does not drain".to_owned(),
            at: minute(10),
            details: None,
        });
    }
    let damage = "event 3 is unreadable; `windlass journal set-aside 01010101` ends the run";
    for (fact, obstacle) in [("cut off", "no answer"), ("damage", damage)] {
        if has(fact) {
            run.on_obstacle(Some(obstacle.to_owned()), minute(40));
        }
    }
    run
}

fn event(fact: &str) -> Option<Value> {
    Some(match fact {
        "work" => step(0, "wait", &json!({})),
        "watch" => {
            let stage = json!({"kind": "control_plane", "version": "4.17.11"});
            let last = json!({"stage": stage, "at": minute(0), "overview": Overview::default()});
            step(0, "follow-update", &json!({"last": last}))
        }
        "gate" => gate(1, "go"),
        "signal" => json!({"SignalAwaited": {"command": 1, "signal": "go", "site": "a"}}),
        "pause" => json!({"RunPaused": {"by": "ana", "reason": "lunch"}}),
        "repair" => json!({"RunPaused": {"by": "windlass repair", "reason": "cut"}}),
        "park" => json!({"RunParked": {"why": {"Unsupported": {"message": "no such step"}}}}),
        "finding" => {
            let found = json!({"obstacles": [{"step": "hop-1", "check": "budgets",
                "object": "web", "symptom": "full", "text": "web"}]});
            json!({"SignalReceived": {"signal": "recheck", "by": "windlass", "payload":
                {"at": minute(10), "steps": ["hop-1"], "activity": "find-update-obstacles",
                    "input": {}, "found": found}}})
        }
        _ => return None,
    })
}

/// The facts; the first need; the first word of the headline; the events of the listed needs.
const TABLE: &str = "
work                   | -            | -           |
work+stuck             | Stuck        | -           | stuck
work+stuck+finding     | Stuck        | -           | blocked stuck
work+stuck+no runner   | Runner       | Interrupted | stuck stopped
watch+stuck            | Stuck        | -           | stuck
watch+stuck+no runner  | Runner       | Interrupted | blocked stopped
work+cut off           | Blocked      | -           | blocked
work+cut off+no runner | Blocked      | Held        | blocked stopped
signal+no runner       | Runner       | Interrupted |
work+finding           | Finding      | -           | blocked
signal+finding         | Finding      | Hop         | blocked
gate                   | Gate         | Waiting     | gate
gate+finding           | Gate         | Waiting     | gate blocked
gate+cut off           | Gate         | Waiting     | gate blocked
work+gate              | Gate         | -           | gate
work+gate+no runner    | Gate         | Interrupted | gate stopped
gate+pause             | -            | Paused      | gate
gate+park              | Parked       | Parked      | parked gate
gate+park+pause        | Parked       | Parked      | parked gate
gate+park+repair       | HistoryCheck | Paused      | parked parked gate
work+repair            | HistoryCheck | Paused      | parked
work+repair+old copy   | -            | Paused      |
work+pause+damage      | Damage       | Damaged     |
";

#[test]
fn the_gravest_need_is_the_first_one() {
    let now = minute(180);
    let mut differing = Vec::new();
    for row in TABLE.trim().lines() {
        let expected: Vec<&str> = row.split('|').map(str::trim).collect();
        let run = run_with(expected[0]);
        let name = |need: Need| format!("{need:?}");
        let first = run.need_at(now).map_or_else(|| "-".to_owned(), name);
        let headline = run.headline(now).unwrap_or_else(|| "-".to_owned());
        let word = headline.split([' ', ':']).next().unwrap();
        let listed: Vec<&str> = run.needs(now).iter().map(|it| it.event.as_str()).collect();
        let found = [expected[0], &first, word, &listed.join(" ")].join(" | ");
        if found != expected.join(" | ") {
            differing.push(found);
        }
    }
    assert!(differing.is_empty(), "{differing:#?}");
}
