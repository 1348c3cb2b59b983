//! What people see and get when another actor undoes a change, a step expires, or a gate asks again.

use serde_json::{Value, json};
use windlass_engine::{ActivityError, CommandId, Effect, Event, Json, RunId, UNDONE_SIGNAL};
use windlass_tests::served::{Served, synthetic};

use crate::metrics::started;
use crate::notifications::{await_idle, await_lines, configure, types};
use crate::receiver::HookReceiver;

const WHAT: &str = "pool worker was unpaused by compliance-operator";
const KEY: &str = "pool/worker/paused";

fn with_paused_pool(served: &Served, events: Vec<Event>) -> RunId {
    let held = Event::ChangeHeld {
        command: CommandId(0),
        key: KEY.to_owned(),
        text: "pool worker is paused".to_owned(),
        prior: Json::of(&false).expect("it is JSON"),
    };
    let history = [vec![started(&json!({})), held], events].concat();
    synthetic::write(&served.journal(), [history])[0]
}

fn undone() -> Event {
    Event::SignalReceived {
        signal: UNDONE_SIGNAL.to_owned(),
        payload: Json::of(&json!({"key": KEY, "what": WHAT})).expect("it is JSON"),
        by: "windlass".to_owned(),
    }
}

fn scheduled(summary: &str) -> Event {
    Event::ActivityScheduled {
        command: CommandId(1),
        activity: "release-pool".to_owned(),
        class: Effect::Declare,
        input: Json::null(),
        summary: summary.to_owned(),
        site: String::new(),
        approval: None,
    }
}

/// Serves the journal with a webhook and with `notify.command`.
fn serve(served: &mut Served) -> HookReceiver {
    let receiver = HookReceiver::start();
    let hook = json!({"type": "webhook", "url": receiver.url("hook")});
    let script = r#"echo "$WINDLASS_EVENT: $WINDLASS_TEXT" >> calls"#;
    configure(served, &json!({"command": script, "targets": {"hook": hook}}));
    served.serve(&[]);
    await_idle(served, "hook");
    receiver
}

#[test]
fn an_undone_change_is_shown_everywhere_and_notified_once() {
    let mut served = Served::new();
    let run = with_paused_pool(&served, vec![scheduled("wait"), undone(), undone()]);
    let receiver = serve(&mut served);
    let id = run.to_string();
    let line = format!("{WHAT}; the run restores it");
    for command in ["history", "status", "explain"] {
        let text = served.succeed(&[command, &id]);
        assert!(text.contains(&line), "{text}");
        assert!(!text.contains("signal") && !text.contains("nothing is wrong"), "{text}");
    }
    let page = served.get(&format!("/runs/{id}")).body;
    assert_eq!(page.matches(&line).count(), 1, "{page}");
    let status: Value = serde_json::from_str(&served.succeed(&["-o", "json", "status"])).unwrap();
    assert_eq!(status["interference"][0]["what"], WHAT);
    assert_eq!(status["interference"][0]["times"], 2);

    let calls = await_lines(&served, "calls", 1);
    assert!(calls[0].contains(&format!("interference: {line} (seen 2 times or more")), "{calls:?}");
    served.terminate();
    served.restart();
    await_idle(&served, "hook");
    assert_eq!(types(&receiver.posts("hook")), ["windlass.run.interference"]);
}

#[test]
fn an_ended_run_promises_neither_a_restore_nor_a_revert() {
    let served = Served::new();
    let error = "the cluster refused".to_owned();
    with_paused_pool(&served, vec![undone(), Event::RunFailed { error }]);
    let status = served.succeed(&["status"]);
    assert!(status.contains(&format!("{WHAT} (seen at ")), "{status}");
    assert!(status.contains("temporary changes (not reverted)"), "{status}");
}

#[test]
fn an_expired_step_is_no_failure() {
    let mut served = Served::new();
    let expired = Event::ActivityFailed {
        command: CommandId(1),
        attempt: 1,
        error: ActivityError::permanent(ActivityError::EXPIRED, "its window has closed"),
    };
    let run = with_paused_pool(&served, vec![scheduled("unpause pool worker"), expired]);
    let receiver = serve(&mut served);
    let history = served.succeed(&["history"]);
    let line = "not started: #1 unpause pool worker: its window has closed";
    assert!(history.contains(line) && !history.contains("failed"), "{history}");
    let timeline = served.get(&format!("/runs/{run}/timeline")).body;
    assert!(timeline.contains("not started") && !timeline.contains(">failed<"), "{timeline}");
    assert!(receiver.posts("hook").is_empty());
}

#[test]
fn a_gate_that_asks_again_after_an_approval_in_advance_is_open() {
    let mut served = Served::new();
    let gate = synthetic::GATE;
    let approved = Event::GateApproved {
        gate: gate.to_owned(),
        by: "ana".to_owned(),
        reason: None,
        in_advance: true,
        seen: None,
        plan: None,
    };
    let opened = |command, text: &str| Event::GateOpened {
        command: CommandId(command),
        gate: gate.to_owned(),
        text: text.to_owned(),
        site: String::new(),
    };
    let news = "These drains hang";
    let run = with_paused_pool(&served, vec![approved, opened(1, "Go?"), opened(2, news)]);
    let receiver = serve(&mut served);
    for command in ["status", "explain"] {
        let text = served.succeed(&[command]);
        assert!(text.contains(news) && text.contains("windlass approve"), "{text}");
    }
    assert!(served.get(&format!("/runs/{run}")).body.contains(news));
    assert_eq!(types(&receiver.posts("hook")), ["windlass.gate.opened"]);
    let expect = format!("gate: gate {gate} needs approval: {news}");
    assert_eq!(await_lines(&served, "calls", 1), [expect]);
}

#[test]
fn without_a_worker_the_guard_is_explained_with_its_age_and_the_way_to_lift_it() {
    let served = Served::new();
    let guard = Event::ChangeHeld {
        command: CommandId(1),
        key: "admission-policy/windlass-tickets".to_owned(),
        text: "a policy refuses. To remove it by hand: oc delete it".to_owned(),
        prior: Json::null(),
    };
    with_paused_pool(&served, vec![guard]);
    let unchecked = String::from_utf8(served.run(&["leftovers"]).stdout).unwrap();
    for text in [served.succeed(&["status", "-v"]), served.succeed(&["explain"]), unchecked] {
        assert!(
            text.contains("a policy refuses") && text.contains("the journal's record of"),
            "{text}"
        );
    }
    assert!(served.succeed(&["explain"]).contains("oc delete it"));
}
