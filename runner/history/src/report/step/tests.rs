use serde_json::{Value, json};
use windlass_engine::{CommandId, OBSERVED_SIGNAL};

use super::StepDetail;
use crate::report::printable::TextStyle;
use crate::report::scene::{done, records, step};
use crate::report::test_events::{approved, gate, retry};

fn write(command: u32, approval: Option<&str>) -> Value {
    let mut event = step(command, "reboot", &json!({"node": "worker-0"}));
    event["ActivityScheduled"]["class"] = json!("irreversible");
    event["ActivityScheduled"]["approval"] = json!(approval);
    event
}

fn approved_by(by: &str, gate: &str) -> Value {
    json!({"GateApproved": {"gate": gate, "by": by}})
}

fn request(step: u32, target: &str) -> Value {
    let what = json!({"method": "PATCH", "target": target, "body": {"a": 1}, "answer": "ok"});
    let payload = json!({"step": step, "kind": "request", "what": what});
    json!({"SignalReceived": {"signal": OBSERVED_SIGNAL, "by": "windlass", "payload": payload}})
}

fn text(events: &[Value], command: u32, verbose: bool) -> String {
    let records = records("w", &json!({}), events);
    let style = TextStyle { verbose, ..TextStyle::default() };
    let detail = StepDetail::find(&records, CommandId(command)).unwrap();
    detail.text(style)
}

#[test]
fn a_step_shows_what_was_recorded_about_it_and_nothing_of_others() {
    let events = [
        gate(0, "go"),
        approved("go"),
        write(1, Some("go")),
        step(2, "other", &json!({})),
        request(1, "/nodes/worker-0"),
        request(2, "/other"),
        retry(1, 1, "busy\nFORGED\x1b[2J", 90),
        retry(2, 1, "other error", 90),
        json!({"ActivityStarted": {"command": 1, "attempt": 2}}),
        json!({"ActivityCompleted": {"command": 1, "attempt": 2, "output": {"boot": "b2"},
            "evidence": "it has booted"}}),
    ];
    let text = text(&events, 1, false);
    for part in [
        "#1 reboot\nstate      done after 1 h 10 min\n",
        "activity   reboot [irreversible]\nsource     a.rs:1 in build b\n",
        "ben approved gate go, which is step #0\n",
        "attempt 1 failed (refused): busy\n",
        "attempt 2 succeeded\n",
        "PATCH /nodes/worker-0  (ok)\n             {\"a\":1}\n",
        "evidence   it has booted\n",
        "\"node\": \"worker-0\"",
        "\"boot\": \"b2\"",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    for part in ["other", "\nFORGED", "\x1b"] {
        assert!(!text.contains(part), "{part}: {text}");
    }
}

#[test]
fn a_step_has_the_answer_to_the_opening_that_it_followed() {
    let first = json!({"by": "dee", "subject": {"gate": {"name": "go", "step": 3}}});
    let first = json!({"SignalReceived": {"signal": "first-approval", "by": "dee",
        "payload": first}});
    let events = [
        approved_by("ana", "go"),
        gate(0, "go"),
        write(1, Some("go")),
        write(2, None),
        gate(3, "go"),
        first,
        approved_by("ben", "go"),
        // This one is for the next opening.
        approved_by("cy", "go"),
        gate(4, "other"),
        json!({"GateRejected": {"gate": "other", "by": "eve"}}),
        write(5, Some("go")),
        write(6, None),
        step(7, "read", &json!({})),
        gate(8, "withdrawn"),
        json!({"CommandCancelled": {"command": 9, "target": 8}}),
        approved_by("fay", "withdrawn"),
    ];
    let records = records("w", &json!({}), &events);
    for (command, expected) in [
        (0, json!([["gate", "ana", true]])),
        (1, json!([["gate", "ana", true]])),
        (2, json!([["last_gate", "ana", true]])),
        (4, json!([["gate", "eve", false]])),
        (5, json!([["gate", "dee", false], ["gate", "ben", false]])),
        (6, json!([["last_gate", "dee", false], ["last_gate", "ben", false]])),
        (7, json!([])),
        (8, json!([])),
    ] {
        let detail = StepDetail::find(&records, CommandId(command)).unwrap();
        let all = detail.approvals.iter().map(super::StepApproval::object);
        let found: Value = all.map(|it| json!([it["of"], it["by"], it["in_advance"]])).collect();
        assert_eq!(found, expected, "#{command}");
    }
    for missing in [9, 10] {
        assert!(StepDetail::find(&records, CommandId(missing)).is_none());
    }
}

#[test]
fn a_long_result_is_cut_unless_all_is_asked_for() {
    let output = json!((1000..1100).collect::<Vec<_>>());
    let events = [step(0, "read", &json!({})), done(0, &output)];
    assert!(text(&events, 0, false).ends_with("… 72 more lines; -v shows all\n"));
    assert!(text(&events, 0, true).contains("1099"));
}
