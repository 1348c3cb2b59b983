//! Writes the history of a run, event by event, as its workflow would.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::windows::Calendar;
use windlass_engine::view::RunView;
use windlass_engine::{Record, RunId, Timestamp, Undone};
use windlass_history::report::interference::Interference;
use windlass_history::run::model::RunModel;
use windlass_workflows::{PlacedStep, PlannedStep};

pub(super) fn minutes(count: u64) -> Duration {
    Duration::from_secs(count * 60)
}

pub(super) fn daily(window: &str) -> Calendar {
    let flags = [format!("daily {window}")];
    Calendar::from_flags(&flags, &[], "UTC").unwrap().unwrap()
}

/// A finding against the run's next step.
pub(super) fn finding(check: &str, object: &str, is_firm: bool, since: Timestamp) -> Value {
    json!({"step": "next", "check": check, "object": object, "symptom": "bad", "text": object,
        "is_firm": is_firm, "since": since})
}

pub(super) struct RunStage {
    pub(super) run: RunModel,
    pub(super) now: Timestamp,
    calendar: Option<Calendar>,
    commands: u32,
    reported: Value,
    /// The open gate `despite-N`, and the findings that it shows.
    despite: Option<(u32, BTreeSet<String>)>,
}

impl RunStage {
    pub(super) fn new(calendar: Option<Calendar>, now: Timestamp) -> Self {
        let start = json!({"RunStarted": {"workflow": "eus-update", "revision": 1, "build": "b",
            "input": {"windows": calendar}, "by": "ana"}});
        Self {
            run: RunModel::new(RunView::begin(&record(1, now, &start)).unwrap()),
            now,
            calendar,
            commands: 0,
            reported: json!({"obstacles": [], "alerts": []}),
            despite: None,
        }
    }

    pub(super) fn record(&mut self, event: &Value) {
        let seq = self.run.view.state.next_seq;
        assert!(self.run.apply(&record(seq, self.now, event)));
    }

    /// Records a command, and returns its number.
    fn command(&mut self, kind: &str, mut fields: Value) -> u32 {
        fields["command"] = json!(self.commands);
        fields["site"] = json!("a.rs:1");
        self.record(&json!({kind: fields}));
        self.commands += 1;
        self.commands - 1
    }

    pub(super) fn cancel(&mut self, target: u32) {
        let event = json!({"CommandCancelled": {"command": self.commands, "target": target}});
        self.record(&event);
        self.commands += 1;
    }

    pub(super) fn begin(&mut self, activity: &str, input: &Value) -> u32 {
        let fields =
            json!({"activity": activity, "class": "observe", "input": input, "summary": activity});
        self.command("ActivityScheduled", fields)
    }

    pub(super) fn end(&mut self, command: u32, output: &Value) {
        let fields = json!({"command": command, "attempt": 1, "output": output});
        self.record(&json!({"ActivityCompleted": fields}));
    }

    pub(super) fn find_window(&mut self, need: Duration) {
        let Some(calendar) = self.calendar.clone() else {
            return;
        };
        let asked = json!({"calendar": calendar, "step": "work", "need_seconds": need.as_secs()});
        let step = self.begin("find-window", &asked);
        self.end(step, &json!(calendar.place(self.now, need).unwrap()));
    }

    pub(super) fn await_signal(&mut self, signal: &str) -> u32 {
        self.command("SignalAwaited", json!({"signal": signal}))
    }

    pub(super) fn open_gate(&mut self, name: &str) -> u32 {
        self.command("GateOpened", json!({"gate": name, "text": "Go?"}))
    }

    /// Opens a gate before a step that needs this much of a window.
    pub(super) fn open_planned_gate(&mut self, name: &str, need: Duration) -> u32 {
        self.run
            .planned
            .push(PlannedStep { gate: Some(name.to_owned()), ..PlannedStep::from_summary("ask") });
        if let Some(calendar) = &self.calendar {
            self.run.planned.push(PlannedStep {
                window_to: Some(name.to_owned()),
                ..PlannedStep::from_summary("wait")
            });
            self.run.placements.push(PlacedStep {
                step: name.to_owned(),
                placement: calendar.place(self.now, need).unwrap(),
            });
        }
        self.open_gate(name)
    }

    /// Answers the open gate `despite-N`.
    pub(super) fn answer_despite(&mut self, event: &str) {
        let (number, _) = self.despite.take().unwrap();
        self.record(&json!({event: {"gate": format!("despite-{number}"), "by": "ben"}}));
    }

    pub(super) fn approve(&mut self, name: &str) {
        self.record(&json!({"GateApproved": {"gate": name, "by": "ben"}}));
    }

    /// Records a recheck if it has other findings, and asks about those that are not firm.
    pub(super) fn report(&mut self, obstacles: &[Value], alerts: &[Value]) {
        let found = json!({"obstacles": obstacles, "alerts": alerts});
        if found == self.reported {
            return;
        }
        let input = json!({"worse": {"workloads": self.run.worse.now.workloads}});
        let report = json!({"at": self.now, "steps": ["next"], "found": found, "activity": "",
            "input": input});
        let signal = json!({"signal": "recheck", "by": "windlass", "payload": report});
        self.record(&json!({"SignalReceived": signal}));
        self.reported = found;
        let asked = obstacles.iter().filter(|it| it["is_firm"] == false);
        let asked: BTreeSet<String> = asked.map(|it| it["object"].to_string()).collect();
        let is_outdated = |(_, shown): &mut (u32, _)| asked.is_empty() || !asked.is_subset(shown);
        if let Some((gate, _)) = self.despite.take_if(is_outdated) {
            self.cancel(gate);
        }
        if self.despite.is_none() && !asked.is_empty() {
            let gate = self.open_gate(&format!("despite-{}", self.commands));
            self.despite = Some((gate, asked));
        }
    }

    pub(super) fn interfere(&mut self, key: &str, what: &str) {
        self.record(&json!({"NoteAdded": {"by": "windlass", "text": what}}));
        let (key, what) = (key.to_owned(), what.to_owned());
        self.run.interference.push(Interference {
            undone: Undone { key, what },
            times: 1,
            last_at: self.now,
            last_seq: self.run.view.state.next_seq,
            is_inherited: false,
        });
    }
}

fn record(seq: u64, at: Timestamp, event: &Value) -> Record {
    Record {
        global: seq,
        run: RunId::from_bytes([1; 16]),
        seq,
        at,
        event: serde_json::from_str(&event.to_string()).unwrap(),
    }
}
