//! Redacted exports leak no secrets, and still verify and replay.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_engine::archive::Redactor;
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, CommandId, Effect, Event, Json,
    Registry, Timestamp, WorkflowContext, WorkflowResult, replay,
};

use crate::archive::support::{
    done, ended, failed, journal, ordinary, read_back, scheduled, started, try_export,
};

/// Must not appear in any file. The first is given explicitly; the others are detected.
const SECRETS: [&str; 9] = [
    "ACME \"Corp\"",
    "hunter2-and-more",
    "eyJhbGciOiJIUzI1.eyJzdWIiOiJ3.c2lnbmF0dXJl",
    "sha256~0123456789abcdefABCDEF",
    "dXNlcjpwYXNzd29yZA==",
    "MHcCAQEEIBkg4LVWM9nuwNSk3yByxZpYRTBnVJk5oPpbEPqrqJ5foAoGCCqGSM49",
    "0123456789abcdef.bearer",
    "swordfish99",
    "git-robot-pass",
];

/// A history with secrets everywhere. The context that identifies a secret often comes after its
/// first use.
fn leaky() -> Vec<Event> {
    let [named, password, jwt, oauth, auth, pem, bearer, quoted, robot] = SECRETS;
    let input = json!({
        "customer": named,
        "deep": [{"note": format!("ask {password} for it"), "list": [robot, 17]}],
    });
    let pem = format!("-----BEGIN EC PRIVATE KEY-----\n{pem}\n-----END EC PRIVATE KEY-----\n");
    let by_key = json!({
        "auths": {"quay.io": {"auth": auth}},
        "dbPassword": "swordfish99",
        "keyed": {named: 1, robot: 2},
    });
    let signal = "told".to_owned();
    let gate = "go".to_owned();
    vec![
        started(&input),
        scheduled(
            0,
            &json!({"url": format!("https://robot:{robot}@git.example.com/x"), "pem": pem}),
            &format!("call {named}"),
        ),
        failed(
            0,
            &format!(
                "401 for Authorization: Bearer {bearer}; body was {{\"password\":\"{password}\"}}"
            ),
        ),
        done(0, &by_key),
        Event::SignalReceived {
            signal,
            payload: Json::of(&json!(format!("token={oauth}&x=1"))).unwrap(),
            by: named.to_owned(),
        },
        Event::GateOpened {
            command: CommandId(1),
            gate: gate.clone(),
            text: format!("Is {jwt} right?\npassword = '{quoted}'"),
            site: "workflow.rs:9".to_owned(),
        },
        Event::GateApproved {
            gate,
            by: "ada".to_owned(),
            reason: Some(format!("{named} says {quoted}, and {}", json!({"x": named}))),
            in_advance: false,
            seen: None,
            plan: None,
        },
        ended(),
    ]
}

fn redactor(named: &[&str]) -> Redactor {
    Redactor::new(&named.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>()).unwrap()
}

// Catches: only `input` is redacted; one pass instead of two; field names are skipped; JSON-escaped
// forms are missed.
#[test]
fn no_secret_is_left_in_the_file() {
    let dir = journal(leaky());
    let (text, exported) = try_export(dir.path(), "test", Some(redactor(&SECRETS[..1]))).unwrap();
    for secret in SECRETS {
        let spelled = Value::from(secret).to_string();
        let twice = Value::from(spelled.as_str()).to_string();
        for spelling in [secret, &spelled[1..spelled.len() - 1], &twice[3..twice.len() - 3]] {
            let line = text.lines().position(|line| line.contains(spelling));
            assert_eq!(line, None, "{spelling} is still there\n{text}");
        }
    }
    let (archive, _) = read_back(text.as_bytes()).unwrap();
    assert_eq!((archive.redacted, exported.redacted), (vec![1, 2, 3, 4, 5, 6, 7], 7));
    // Everything else is there.
    for kept in
        ["https://robot:REDACTED-", "@git.example.com/x", "ask REDACTED-", "&x=1", " right?"]
    {
        assert!(text.contains(kept), "{kept}\n{text}");
    }
    let paths = |line: usize| {
        serde_json::from_str::<Value>(text.lines().nth(line).unwrap()).unwrap()["redacted"].clone()
    };
    assert_eq!(
        paths(2),
        json!([
            "ActivityScheduled.input.pem",
            "ActivityScheduled.input.url",
            "ActivityScheduled.summary"
        ])
    );
}

#[test]
fn a_value_has_the_same_placeholder_everywhere() {
    let dir = journal(leaky());
    let (text, _) =
        try_export(dir.path(), "test", Some(redactor(&["quay.io", "git-robot-pass"]))).unwrap();
    let event = |line: usize| {
        serde_json::from_str::<Value>(text.lines().nth(line).unwrap()).unwrap()["event"].clone()
    };
    let robot = event(1)["RunStarted"]["input"]["deep"][0]["list"][0].as_str().unwrap().to_owned();
    assert_eq!(robot, "REDACTED-2");
    assert_eq!(
        event(2)["ActivityScheduled"]["input"]["url"],
        json!(format!("https://robot:{robot}@git.example.com/x"))
    );
    assert_eq!(event(4)["ActivityCompleted"]["output"]["keyed"][&robot], json!(2));
    assert!(event(4)["ActivityCompleted"]["output"]["auths"].get("REDACTED-1").is_some());
}

#[test]
fn redacts_only_secrets_and_only_on_request() {
    let dir = journal(ordinary());
    let (text, exported) = try_export(dir.path(), "test", Some(redactor(&[]))).unwrap();
    assert_eq!((exported.redacted, exported.events), (0, 7));
    assert_eq!(
        text,
        try_export(dir.path(), "test", None).unwrap().0,
        "what is not redacted stands there as it was"
    );
    let leaky = journal(leaky());
    let (text, exported) = try_export(leaky.path(), "test", None).unwrap();
    assert!(exported.redacted == 0 && SECRETS[1..].iter().all(|secret| text.contains(secret)));
}

// Catches: the final check for leftovers is missing.
#[test]
fn redacting_an_essential_value_is_refused() {
    let check = |named: &[&str], seq: u64| {
        let dir = journal(ordinary());
        let error = try_export(dir.path(), "test", Some(redactor(named))).unwrap_err().to_string();
        assert!(
            error.starts_with(&format!("event {seq} can't be redacted: ")),
            "{named:?}: {error}"
        );
    };
    check(&["RunStarted"], 1);
    check(&["revision"], 1);
    check(&["true"], 1);
    check(&["declare"], 2);
    check(&["1700000009"], 3);
    check(&["worker", "REDACTED"], 1);
}

#[test]
fn an_empty_value_is_refused() {
    assert_eq!(
        Redactor::new(&[String::new()]).unwrap_err().to_string(),
        "can't redact an empty value"
    );
}

#[derive(Clone, Serialize, Deserialize)]
struct Call {
    url: String,
    token: String,
}

impl Activity for Call {
    const NAME: ActivityName = ActivityName::new("call");
    const EFFECT: Effect = Effect::Declare;
    type World = ();
    type Output = Value;

    fn summary(&self) -> String {
        format!("call {}", self.url)
    }

    async fn run(self, _: ActivityContext<()>) -> Result<Value, ActivityError> {
        Ok(Value::Null)
    }
}

async fn calls(ctx: WorkflowContext, token: String) -> WorkflowResult<()> {
    let seen = ctx
        .run(Call { url: format!("https://robot:{token}@git.example.com/x"), token: token.clone() })
        .await?;
    // The result passes on another secret.
    let next = seen["next"]["password"].as_str().unwrap_or_default().to_owned();
    ctx.run(Call { url: "https://git.example.com/y".to_owned(), token: next }).await?;
    Ok(())
}

// Catches: placeholders are numbered per event.
#[test]
fn a_redacted_history_replays() {
    let registry = Registry::new().workflow("call", 1, calls).activity::<Call>(&Arc::new(()));
    let token = "git-robot-pass";
    let call = |url: &str, token: &str| json!({"url": url, "token": token});
    let history = |second: &str| {
        vec![
            started(&json!(token)),
            scheduled(0, &call(&format!("https://robot:{token}@git.example.com/x"), token), "call"),
            done(0, &json!({"next": {"password": "swordfish99"}})),
            scheduled(1, &call("https://git.example.com/y", second), "call"),
        ]
    };
    let outcome = |second: &str| {
        let dir = journal(history(second));
        let (text, exported) = try_export(dir.path(), "test", Some(redactor(&[]))).unwrap();
        assert!(
            !text.contains(token) && !text.contains("swordfish99") && exported.redacted == 4,
            "{text}"
        );
        let (_, records) = read_back(text.as_bytes()).unwrap();
        replay(records, &registry).map(|step| step.asked.len())
    };
    assert_eq!(outcome("swordfish99"), Ok(0));
    // Another value has another placeholder, so that a deviation still shows.
    assert!(outcome("swordfish98").unwrap_err().message.contains("input.token"));
}

#[test]
fn timestamps_are_not_redacted() {
    let dir = journal(leaky());
    let (text, _) = try_export(dir.path(), "test", Some(redactor(&SECRETS[..1]))).unwrap();
    let (_, records) = read_back(text.as_bytes()).unwrap();
    let due = |event: &Event| matches!(event, Event::ActivityRetryScheduled { due_at, .. } if *due_at == Timestamp::from_micros(1_700_000_009_000_000));
    assert!(records.iter().any(|record| due(&record.event)));
}
