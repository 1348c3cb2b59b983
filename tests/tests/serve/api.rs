//! `/api/v1` and `/events`.

use std::process::Command;

use serde_json::{Value, json};
use windlass_engine::control::text_digest;
use windlass_engine::{Event, Json, RunId};
use windlass_tests::served::synthetic::{self, GATE, HOSTILE};
use windlass_tests::served::{HttpAnswer, Served, poll, try_seldom};

fn act(served: &Served, run: RunId, action: &str, body: &Value) -> HttpAnswer {
    served.post(&format!("/api/v1/runs/{run}/{action}"), body)
}

fn status(served: &Served, run: RunId) -> HttpAnswer {
    served.get(&format!("/api/v1/runs/{run}"))
}

fn objects(text: &str) -> Vec<Value> {
    let values = serde_json::Deserializer::from_str(text).into_iter();
    values.collect::<Result<_, _>>().expect("it is JSON")
}

fn open_gate(served: &Served, run: RunId) -> Option<Value> {
    let status = status(served, run).json();
    let gates = status["gates"].as_array()?;
    let gate = gates.iter().find(|gate| gate["state"] == "open")?;
    Some(json!({"gate": gate["gate"], "digest": gate["digest"]}))
}

#[test]
fn answers_equal_those_of_the_command_line() {
    let mut served = Served::new();
    let parked = synthetic::parked(&served.journal(), 1)[0];
    let gated = synthetic::gated(&served.journal(), "Unpause pool worker?");
    let hostile = synthetic::hostile(&served.journal());
    served.serve(&[]);
    let check = |path: &str, command: &[&str]| {
        // Ages in the text may tick between the two, and an obstacle may appear.
        windlass_tests::served::try_until(path, || {
            let answered = objects(&served.get(&format!("/api/v1/{path}")).body);
            let printed = objects(&served.succeed(&[command, &["-o", "json"]].concat()));
            let differs = || format!("{answered:#?}\n{printed:#?}");
            (answered == printed).then_some(()).ok_or_else(differs)
        });
    };
    check("runs", &["list"]);
    check("runs?open=true", &["list", "--open"]);
    check("runs/latest", &["status"]);
    for run in [parked, gated, hostile].map(|run| format!("{run:#}")) {
        check(&format!("runs/{run}"), &["status", &run]);
        check(&format!("runs/{run}/explain"), &["explain", &run]);
        check(&format!("runs/{run}/history"), &["history", &run]);
    }
    let after = served.records(parked).len() - 2;
    let last_two = ["history", &parked.to_string(), "-n", "2"];
    check(&format!("runs/{parked}/history?after={after}"), &last_two);
}

#[test]
fn a_run_is_approved_to_its_end() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2"]);
    served.serve(&[]);
    let run = served.start_gated(0);
    let plan = served.get(&format!("/api/v1/runs/{run}/plan")).json();
    let steps = plan["steps"].as_array().expect("a plan has steps");
    assert!(steps.iter().any(|step| step["gate"] == GATE), "{plan}");
    let mut approved = Vec::new();
    try_seldom("the run to complete", || {
        if let Some(gate) = open_gate(&served, run) {
            let answer = act(&served, run, "approve", &gate);
            assert_eq!(answer.status, 200, "{}", answer.body);
            approved.push(gate["gate"].clone());
        }
        let now = status(&served, run);
        let is_completed = now.json()["state"] == "completed";
        is_completed.then_some(()).ok_or(now.body)
    });
    assert_eq!(approved.last(), Some(&json!(GATE)));
    let printed = served.succeed(&["status", "-o", "json"]);
    assert_eq!(objects(&status(&served, run).body), objects(&printed));
    assert_eq!(served.get("/api/v1/runs?open=true").json(), json!([]));
    assert_eq!(act(&served, run, "cancel", &json!({})).status, 409);
    let log = served.log();
    assert!(log.contains(&format!("run {run:#}: ana@")), "{log}");
    assert!(log.contains(GATE), "{log}");
}

#[test]
fn the_documented_examples_work() {
    let mut served = Served::new();
    let run = synthetic::hostile(&served.journal());
    let before = served.records(run).len();
    served.serve(&[]);
    let blocks = include_str!("../../../docs/teams/apply.md").split("```sh\n").skip(1);
    let script: String = blocks.filter_map(|block| block.split("```").next()).collect();
    let output = Command::new("bash")
        .args(["-euc", &script])
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("URL", format!("http://{}", served.address()))
        .env("TOKEN", served.token())
        .env("RUN", format!("{run:#}"))
        .env("GATE", GATE)
        .env("DIGEST", text_digest(HOSTILE))
        .output()
        .expect("bash runs");
    assert!(output.status.success(), "{output:?}");
    let history = served.get(&format!("/api/v1/runs/{run}/history?after={before}"));
    let mut events = objects(&history.body);
    events.retain(|event| event["by"].is_string() && event["type"] != "RunUnparked");
    let recorded: Vec<_> = events.iter().map(|event| &event["type"]).collect();
    let expected = [
        "GateApproved",
        "RunPaused",
        "NoteAdded",
        "RunUnpaused",
        "RetryRequested",
        "CancelRequested",
    ];
    assert_eq!(recorded, expected);
    assert_eq!(events[0]["reason"], "CHG-4711");
}

#[test]
fn a_refused_request_says_why_and_records_nothing() {
    let mut served = Served::new();
    let run = synthetic::gated(&served.journal(), "the old text");
    synthetic::reword_gate(&served.journal(), run, "the new text");
    served.serve(&[]);
    let before = served.records(run).len();
    let stale = json!({"gate": GATE, "digest": text_digest("the old text")});
    for (action, body, code, message) in [
        ("approve", stale.clone(), 409, "has changed"),
        ("reject", stale, 409, "has changed"),
        ("approve", json!({"gate": GATE}), 400, "needs a digest"),
        ("approve", json!({"gate": "x", "digest": "0"}), 404, "is not open"),
        ("pause", json!({"reason": " "}), 400, "needs a reason"),
        ("retry", json!({"step": 1}), 400, "needs a reason"),
        ("retry", json!({"step": 99, "reason": "x"}), 404, "no open step"),
        ("unpause", json!({}), 409, "is not paused"),
        ("resume", json!({}), 409, "is not parked"),
        ("cancel", json!({"digets": "0"}), 400, "no field digets"),
        ("cancel", json!({"digest": ""}), 400, "is empty"),
        ("cancel", json!({"digest": null}), 400, "not a string"),
        ("cancel", json!([]), 400, "not a JSON object"),
        ("skip", json!({}), 400, "needs a cluster"),
        ("mark-done", json!({}), 404, "no route"),
        ("history", json!({}), 405, "only GET"),
    ] {
        let answer = act(&served, run, action, &body);
        let error = answer.json();
        assert_eq!(answer.status, code, "{action} {body}: {error}");
        assert!(error["message"].to_string().contains(message), "{action} {body}: {error}");
        assert!(error["next"].is_string(), "{error}");
    }
    for (path, code) in [
        (format!("runs/{run}/cancel"), 405),
        (format!("runs/{run}/plan"), 404),
        (format!("runs/{run}/history?after=x"), 400),
        ("runs/018f2b6c-1d2e-7a3b-8c4d-5e6f708192a3/history".to_owned(), 404),
        ("runs/zzzz".to_owned(), 404),
    ] {
        let answer = served.get(&format!("/api/v1/{path}"));
        assert_eq!(answer.status, code, "{path}: {}", answer.body);
    }
    assert_eq!(served.records(run).len(), before);
}

#[test]
fn an_action_is_bound_to_the_state_that_was_seen() {
    let mut served = Served::new();
    let run = synthetic::parked(&served.journal(), 1)[0];
    served.serve(&[]);
    let seen = |answer: &HttpAnswer| json!({"digest": answer.header("windlass-state-digest")});
    let first = seen(&status(&served, run));
    let noted = act(&served, run, "note", &json!({"text": "looking"}));
    assert_eq!(seen(&noted), first, "a note changes no decision");
    served.succeed(&["pause", &run.to_string(), "--reason", "do not touch"]);
    assert_eq!(act(&served, run, "cancel", &first).status, 409);
    let paused = seen(&status(&served, run));
    assert_eq!(seen(&act(&served, run, "unpause", &paused)), first);
    let resumed = act(&served, run, "resume", &first);
    assert_eq!(resumed.status, 200, "{}", resumed.body);
    assert_eq!(resumed.json()["parked"], Value::Null);
}

/// The password looks like one only in the last event.
#[test]
fn secrets_are_redacted_as_in_an_export() {
    let mut served = Served::new();
    let text = "Unpause the pool? The login is correct-horse";
    let template = synthetic::gated(&served.journal(), text);
    let records = served.records(template).into_iter();
    let mut events: Vec<Event> = records.map(|record| record.event).collect();
    events.push(Event::SignalReceived {
        signal: "login".to_owned(),
        payload: Json::of(&json!({"password": "correct-horse"})).expect("it is JSON"),
        by: "ana".to_owned(),
    });
    let run = synthetic::write(&served.journal(), [events])[0];
    served.serve(&[]);
    for route in ["", "/history", "/explain"] {
        let body = served.get(&format!("/api/v1/runs/{run}{route}")).body;
        assert!(body.contains("The login is REDACTED"), "{route}: {body}");
        assert!(!body.contains("correct-horse"), "{route}: {body}");
    }
    let mut approval = open_gate(&served, run).expect("the gate is open");
    approval["reason"] = json!("see https://ana:hunter2@example.com/");
    assert_eq!(act(&served, run, "approve", &approval).status, 200);
    let last = served.records(run).pop().expect("it has events").event;
    let Event::GateApproved { seen, reason, .. } = last else {
        panic!("{last:?}");
    };
    assert_eq!(seen, Some(text_digest(text)));
    assert_eq!(reason.as_deref(), Some("see https://ana:REDACTED@example.com/"));
}

#[test]
fn the_event_stream_names_changed_runs_and_ends_with_the_server() {
    let mut served = Served::new();
    let run = synthetic::parked(&served.journal(), 2)[1];
    served.serve(&[]);
    let mut stream = served.request("GET", "/events").bearer(served.token()).stream();
    let first = stream.next_event().expect("the stream is open");
    assert!(first.starts_with("event: reload\n"), "{first}");
    served.succeed(&["note", &run.to_string(), "hello"]);
    let seq = served.records(run).len();
    let data = json!({"run": run.to_string(), "seq": seq});
    let expected = format!("event: change\nid: {run}/{seq}\ndata: {data}");
    poll("the change", || stream.next_event().filter(|event| *event == expected));
    assert!(served.terminate().success());
    poll("the end of the stream", || stream.next_event().is_none().then_some(()));
}
