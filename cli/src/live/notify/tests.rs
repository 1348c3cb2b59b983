use std::fs;
use std::path::Path;

use serde_json::Value;
use windlass_activities::condition::{Finding, Severity, WaitReport};
use windlass_engine::view::RunView;
use windlass_engine::{
    ActivityError, CommandId, Effect, Event, Json, ParkReason, Progress, Record, RunId, Timestamp,
};

use super::*;
use crate::output::ui::{Detail, Format};

/// A growing run and its notifier.
struct Harness {
    board: RunModel,
    dir: tempfile::TempDir,
    notifier: Notifier,
}

const RUN: [u8; 16] = [0xab; 16];

const KILLED: &str = "kill -9 $$";

/// Everything has lasted for hours by then.
const LATER: Timestamp = Timestamp::from_micros(36_000_000_000);

fn record(seq: u64, event: Event) -> Record {
    let at = Timestamp::from_micros(i64::try_from(seq).unwrap_or(0) * 60_000_000);
    Record { global: seq, run: RunId::from_bytes(RUN), seq, at, event }
}

fn notifier(dir: &Path, command: &str) -> Notifier {
    let channels =
        Channels { command: Some(command.to_owned()), is_typed: true, ..Channels::default() };
    Notifier::driving(&Ui::new(Format::Table, Detail::Normal, false), &channels, dir)
}

impl Harness {
    fn new() -> Self {
        let started = Event::RunStarted {
            workflow: "eus-update".to_owned(),
            revision: 1,
            build: "0.1.0".to_owned(),
            input: Json::null(),
            cluster: Some("c1".to_owned()),
            by: "ana@bastion".to_owned(),
        };
        let dir = tempfile::tempdir().unwrap();
        let notifier = notifier(dir.path(), &write_to(dir.path()));
        Self { board: RunModel::new(RunView::begin(&record(1, started)).unwrap()), dir, notifier }
    }

    /// Resumes the run as another process would.
    fn resume(&mut self) {
        self.notifier = notifier(self.dir.path(), &write_to(self.dir.path()));
    }

    fn happens(&mut self, event: Event) {
        assert!(self.board.apply(&record(self.board.view.state.next_seq, event)));
    }

    /// Checks twice, and returns the notifications sent since the last call.
    async fn calls(&mut self) -> Vec<Value> {
        for _ in 0..2 {
            assert_eq!(self.notifier.poll(&self.board, LATER), Vec::<String>::new());
        }
        assert_eq!(self.notifier.finish().await, Vec::<String>::new());
        let file = self.dir.path().join("calls");
        let text = fs::read_to_string(&file).unwrap_or_default();
        let _ = fs::remove_file(&file);
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

fn write_to(dir: &Path) -> String {
    format!("{{ cat; echo; }} >> {}/calls", dir.display())
}

fn wait(command: u32) -> Event {
    Event::ActivityScheduled {
        command: CommandId(command),
        activity: "await-pool".to_owned(),
        class: Effect::Observe,
        input: Json::null(),
        summary: "wait for pool worker".to_owned(),
        site: "eus.rs:1".to_owned(),
        approval: None,
    }
}

fn gate(command: u32) -> Event {
    Event::GateOpened {
        command: CommandId(command),
        gate: "go".to_owned(),
        text: "Unpause pool worker?\nIts nodes reboot.".to_owned(),
        site: "eus.rs:2".to_owned(),
    }
}

/// Catches: a gate, a parked run or a run's end notifies twice or not at all.
#[tokio::test]
async fn each_event_notifies_once() {
    let mut harness = Harness::new();
    assert!(harness.calls().await.is_empty());

    harness.happens(gate(0));
    let calls = harness.calls().await;
    let [call] = calls.as_slice() else { panic!("{calls:?}") };
    assert_eq!(
        (&call["event"], &call["gate"], &call["cluster"]),
        (&"gate".into(), &"go".into(), &"c1".into())
    );
    assert_eq!(call["text"], "gate go needs approval: Unpause pool worker? Its nodes reboot.");
    assert_eq!(call["next"], "windlass approve abababab go --reason '…'");
    harness.resume();
    assert!(harness.calls().await.is_empty(), "the gate has called already");

    harness.happens(wait(1));
    let error = ActivityError::transient("conflict", "it changed");
    let why = ParkReason::RetriesExhausted {
        command: CommandId(1),
        summary: "wait".to_owned(),
        attempts: 3,
        error,
    };
    harness.happens(Event::RunParked { why });
    let calls = harness.calls().await;
    assert_eq!(calls.iter().map(|call| &call["event"]).collect::<Vec<_>>(), ["parked"]);

    harness.happens(Event::RunFailed { error: "the graph moved".to_owned() });
    let calls = harness.calls().await;
    assert_eq!(calls.iter().map(|call| &call["event"]).collect::<Vec<_>>(), ["ended"]);
    assert!(calls[0]["text"].as_str().unwrap().ends_with(": the graph moved"), "{calls:?}");
}

/// Catches: a blocked drain never notifies, or notifies whenever its numbers change.
#[tokio::test]
async fn a_stuck_drain_notifies_once() {
    let mut harness = Harness::new();
    harness.happens(wait(0));
    let says = |harness: &mut Harness, severity, text: &str| {
        let since = Some(Timestamp::from_micros(0));
        let finding = Finding {
            severity,
            text: text.to_owned(),
            since,
            look: None,
            remedy: None,
            is_silent_node: false,
            may_yield: false,
        };
        let details =
            Json::of(&WaitReport { findings: vec![finding], ..WaitReport::default() }).unwrap();
        let run = RunId::from_bytes(RUN);
        let command = CommandId(0);
        let at = Timestamp::from_micros(0);
        harness.board.on_progress(&Progress {
            run,
            command,
            text: text.to_owned(),
            at,
            details: Some(details),
        });
    };
    says(&mut harness, Severity::Waiting, "node worker-1 drains");
    assert!(harness.calls().await.is_empty());
    says(&mut harness, Severity::Problem, "node worker-0 does not drain: 2 pods are left");
    let calls = harness.calls().await;
    assert_eq!(calls.iter().map(|call| &call["event"]).collect::<Vec<_>>(), ["stuck"]);
    assert_eq!(calls[0]["text"], "stuck: node worker-0 does not drain: 2 pods are left");
    says(&mut harness, Severity::Waiting, "the API server does not answer");
    assert!(harness.calls().await.is_empty());
    says(&mut harness, Severity::Problem, "node worker-0 does not drain: 1 pod is left");
    assert!(harness.calls().await.is_empty());
}

#[tokio::test]
async fn a_command_that_fails_is_only_reported() {
    let mut harness = Harness::new();
    harness.notifier = notifier(harness.dir.path(), "echo no such host >&2; exit 6");
    harness.happens(gate(0));
    harness.notifier.poll(&harness.board, LATER);
    let lines = harness.notifier.finish().await;
    assert_eq!(
        lines,
        ["the notify command failed (exit status: 6): no such host; the run continues"]
    );
    harness.resume();
    assert!(harness.calls().await.is_empty(), "it has got its call");
}

#[tokio::test]
async fn a_call_that_no_command_has_got_is_owed_by_the_next_runner() {
    let failed = || Event::RunFailed { error: "no".to_owned() };
    for (command, event, later, owed) in [
        (None, gate(0), None, "gate"),
        (Some(KILLED), gate(0), None, "gate"),
        (Some(KILLED), failed(), None, "ended"),
        (Some(KILLED), gate(0), Some(failed()), "ended"),
    ] {
        let mut harness = Harness::new();
        let channels = Channels { command: command.map(str::to_owned), ..Channels::default() };
        let ui = Ui::new(Format::Table, Detail::Normal, false);
        harness.notifier = Notifier::driving(&ui, &channels, harness.dir.path());
        harness.happens(event);
        harness.notifier.poll(&harness.board, LATER);
        harness.notifier.finish().await;
        if let Some(event) = later {
            harness.happens(event);
        }
        harness.resume();
        let calls = harness.calls().await;
        let events: Vec<_> = calls.iter().map(|call| &call["event"]).collect();
        assert_eq!(events, [owed], "{command:?}");
        harness.resume();
        assert!(harness.calls().await.is_empty(), "{command:?}");
    }
}

#[tokio::test]
async fn an_adopted_run_reports_only_new_interference() {
    let undone = Event::SignalReceived {
        signal: windlass_engine::UNDONE_SIGNAL.to_owned(),
        payload: Json::of(&serde_json::json!({"key": "pool", "what": "unpaused"})).unwrap(),
        by: "worker".to_owned(),
    };
    let mut harness = Harness::new();
    harness.happens(undone.clone());
    harness.happens(Event::RunAdopted {
        from: "the cluster".to_owned(),
        host: "laptop".to_owned(),
        by: "ben".to_owned(),
        reason: None,
    });
    assert!(harness.calls().await.is_empty());
    harness.happens(undone);
    assert_eq!(harness.calls().await[0]["event"], "interference");
}
