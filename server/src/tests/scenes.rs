//! A run in each state. All its events are at time zero, and it is looked at three hours later.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::update::watch::{Overview, Warning};
use windlass_activities::windows::Calendar;
use windlass_cluster::lease::{Stop, StopKind};
use windlass_engine::view::RunView;
use windlass_engine::{
    ActivityError, CommandId, OBSERVED_SIGNAL, Progress, Record, RunId, Timestamp,
};
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::START_HOLD;
use windlass_workflows::fleet::{FleetInput, MemberState};
use windlass_workflows::stops::STOPS_SIGNAL;
use windlass_workflows::{PlannedStep, WINDOW_SIGNAL};

pub(super) const LATER: Duration = Duration::from_hours(3);

pub(super) fn now() -> Timestamp {
    Timestamp::default().plus(LATER)
}

pub(super) fn run_of(workflow: &str, input: &Value, events: &[Value]) -> RunModel {
    let start = json!({"RunStarted":
        {"workflow": workflow, "revision": 1, "build": "b", "input": input, "by": "ana"}});
    let record = |(seq, event): (u64, &Value)| Record {
        global: seq,
        run: RunId::from_bytes([1; 16]),
        seq,
        at: Timestamp::default(),
        event: serde_json::from_str(&event.to_string()).expect("an event"),
    };
    let mut run = RunModel::new(RunView::begin(&record((1, &start))).expect("a start"));
    for record in (2..).zip(events).map(record) {
        run.apply(&record);
    }
    run
}

fn run(events: &[Value]) -> RunModel {
    run_of("eus-update", &json!({}), events)
}

fn step_with(command: u32, activity: &str, input: &Value) -> Value {
    json!({"ActivityScheduled": {"command": command, "activity": activity, "class": "observe",
        "input": input, "summary": activity, "site": "a.rs:1"}})
}

fn step(command: u32, activity: &str) -> Value {
    step_with(command, activity, &json!({}))
}

fn done(command: u32, output: &Value) -> Value {
    json!({"ActivityCompleted": {"command": command, "attempt": 1, "output": output}})
}

pub(super) fn gate(command: u32) -> Value {
    json!({"GateOpened": {"command": command, "gate": "go", "text": "Go?", "site": "a.rs:2"}})
}

pub(super) fn pause(by: &str, reason: &str) -> Value {
    json!({"RunPaused": {"by": by, "reason": reason}})
}

fn parked() -> Value {
    json!({"RunParked": {"why": {"Unsupported": {"message": "no such step"}}}})
}

fn cancelled(error: &str) -> Value {
    json!({"RunCancelled": {"error": error}})
}

pub(super) fn held(command: u32, key: &str, text: &str) -> Value {
    json!({"ChangeHeld": {"command": command, "key": key, "text": text, "prior": null}})
}

pub(super) fn reporting(mut run: RunModel, text: &str) -> RunModel {
    run.on_progress(&Progress {
        run: run.view.state.run,
        command: CommandId(0),
        text: text.to_owned(),
        at: Timestamp::default(),
        details: None,
    });
    run
}

fn behind(mut run: RunModel, obstacle: &str) -> RunModel {
    run.on_obstacle(Some(obstacle.to_owned()), Timestamp::default());
    run
}

/// Its link has broken just after a round's unpause.
pub(super) fn cut_off_in_round(is_paused: bool) -> RunModel {
    let seen = json!({"pool": "worker", "target": "t", "nodes": 4, "waiting": 4});
    let mut events = vec![step_with(0, "open-round", &seen)];
    events.extend(is_paused.then(|| pause("ana", "INC-1")));
    behind(run(&events), &"can't reach the API server ".repeat(20))
}

pub(super) fn undriven(mut run: RunModel) -> RunModel {
    run.is_driven = false;
    run
}

pub(super) fn planning(mut run: RunModel, steps: &[(&str, Option<&str>, u64)]) -> RunModel {
    for (summary, gate, seconds) in steps {
        run.planned.push(PlannedStep {
            gate: gate.map(str::to_owned),
            p50_seconds: *seconds,
            p90_seconds: 2 * seconds,
            ..PlannedStep::from_summary(summary)
        });
    }
    run
}

pub(super) fn working(more: &[Value]) -> RunModel {
    run(&[&[step(0, "wait")], more].concat())
}

/// After the switch of an offline migration.
pub(super) fn outage(more: &[Value]) -> RunModel {
    let migration = "the migration of the network to OVN-Kubernetes is not finished. To continue: \
                     windlass adopt-procedure sdn-to-ovn";
    let check = "machine health check a is paused. To resume it by hand: oc annotate mhc/a";
    let begun = [
        held(0, "machine-health-check/a/paused", check),
        held(1, "network-migration", migration),
        step(2, "switch-network-plugin"),
        done(2, &Value::Null),
        step(3, "await-multus"),
    ];
    run_of("sdn-to-ovn", &json!({}), &[&begun, more].concat())
}

pub(super) fn cancelled_outage() -> RunModel {
    outage(&[cancelled("cancelled")])
}

pub(super) fn outage_at_gate() -> RunModel {
    outage(&[done(3, &Value::Null), gate(4)])
}

pub(super) fn rebooting() -> RunModel {
    outage(&[done(3, &Value::Null), step(4, "await-reboots")])
}

pub(super) fn vm_off() -> RunModel {
    let text = "the VM of node a may be off. To start it by hand: govc vm.power -on a";
    working(&[held(1, "vsphere-vm/a/off", text)])
}

/// The calendar, and the events of a search for its next window.
fn window_search() -> (Calendar, [Value; 2]) {
    let window = ["daily 22:00-23:00 UTC".to_owned()];
    let calendar = Calendar::from_flags(&window, &[], "UTC").ok().flatten().expect("a calendar");
    let placed = calendar.place(now(), Duration::from_secs(60));
    let asked = json!({"calendar": calendar, "step": "reboot", "need_seconds": 60});
    let found = done(0, &json!(placed.expect("it fits")));
    (calendar, [step_with(0, "find-window", &asked), found])
}

fn awaiting_window() -> RunModel {
    let (_, [asked, found]) = window_search();
    run(&[
        asked,
        found,
        json!({"TimerStarted": {"command": 1, "due_at": now().plus(LATER), "site": "a"}}),
        json!({"SignalAwaited": {"command": 2, "signal": WINDOW_SIGNAL, "site": "a.rs:3"}}),
    ])
}

/// At the timer that is renewed each day.
pub(super) fn frozen(until: Option<Timestamp>) -> RunModel {
    run(&freeze(until))
}

/// The freeze has come after the search for a window, in which an hour of work was to begin.
pub(super) fn frozen_before_window(until: Timestamp) -> RunModel {
    let (calendar, search) = window_search();
    let events = [search, freeze(Some(until))].concat();
    let run = run_of("eus-update", &json!({"windows": calendar}), &events);
    let mut run = planning(run, &[("find-window", None, 0), ("reboot", None, 3600)]);
    run.planned[0].window_to = Some("reboot".to_owned());
    run
}

fn freeze(until: Option<Timestamp>) -> [Value; 2] {
    let freeze = Stop {
        id: "freeze-1".to_owned(),
        kind: StopKind::Freeze,
        by: "ben".to_owned(),
        reason: "INC-7".to_owned(),
        until: until.map(Stop::date),
        ..Stop::default()
    };
    let why = "the freeze by ben (INC-7) to be lifted";
    let due_at = Timestamp::default().plus(8 * LATER);
    [
        json!({"SignalReceived": {"signal": STOPS_SIGNAL, "by": "windlass",
            "payload": {"lease": "a", "freezes": [freeze]}}}),
        json!({"TimerStarted": {"command": 1, "due_at": due_at, "site": "a", "why": why}}),
    ]
}

fn watch(warnings: &Value) -> RunModel {
    let stage = json!({"kind": "control_plane", "version": "4.17.11"});
    let last = json!({"last": {"stage": stage, "at": now(), "overview": Overview::default()}});
    let observed = json!({"SignalReceived": {"signal": OBSERVED_SIGNAL, "by": "",
        "payload": {"kind": Warning::KIND, "what": warnings}}});
    let events = [step_with(0, "follow-update", &last), observed];
    run_of("watch", &json!({}), &events)
}

fn fleet_with_failure() -> RunModel {
    let east = json!({"name": "east", "id": "e", "login": "east", "input": {}, "plan": "p",
        "expected_seconds": 60});
    let mut input = json!(FleetInput::default());
    input["waves"] = json!([{"name": "all", "clusters": [east]}]);
    let mut run = run_of("fleet", &input, &[]);
    let fleet = run.fleet.as_mut().expect("a fleet");
    fleet.progress.members[0].state = MemberState::Failed { is_accepted: false };
    run
}

pub(super) fn all() -> Vec<(&'static str, RunModel)> {
    let retry = json!({"ActivityRetryScheduled": {"command": 0, "attempt": 1,
        "error": ActivityError::transient("busy", "busy"), "due_at": now().plus(LATER)}});
    let timer = json!({"TimerStarted": {"command": 0, "due_at": now().plus(LATER), "site": "a"}});
    let cancel = json!({"CancelRequested": {"by": "ana"}});
    let completed = json!({"RunCompleted": {"output": null}});
    let lunch = || pause("ana", "lunch");
    let restored = pause("windlass restore check", "the journal was restored");
    let damage = "event 3 is unreadable; `windlass journal set-aside 01010101` ends the run";
    let warning = json!([{"kind": "not_paused", "pool": "a", "text": "pool a is not paused",
        "remedy": "oc patch"}]);
    let calm = || watch(&json!([]));
    let half_changed = held(0, "ovn-central-members", "it is not finished");
    let moved = "moved to journal 01900000-0000-7000-8000-000000000001 at /a by ana";
    let over = "the network outage is over";
    let mut outage_over = cancelled_outage();
    outage_over.is_outage_over = true;
    vec![
        ("working", working(&[])),
        ("timer", run(&[timer])),
        ("window", awaiting_window()),
        ("frozen", frozen(None)),
        ("retry", working(&[retry])),
        ("cancelling", working(&[cancel])),
        ("gate", run(&[gate(0)])),
        ("gate, no runner", undriven(run(&[gate(0)]))),
        ("gate beside step", working(&[gate(1)])),
        ("new plan", run(&[pause("windlass start", START_HOLD)])),
        ("restored", working(&[restored])),
        ("repaired", working(&[pause("windlass repair", "cut")])),
        ("paused", working(&[lunch()])),
        ("parked", working(&[parked()])),
        ("parked, paused", working(&[parked(), lunch()])),
        ("stuck", reporting(working(&[]), "!! node a does not drain")),
        (
            "overdue",
            planning(reporting(working(&[]), "the pool is moving"), &[("wait", None, 600)]),
        ),
        ("cluster away", behind(working(&[]), "no answer")),
        ("damaged", behind(working(&[]), damage)),
        ("no runner", undriven(working(&[]))),
        ("window, no runner", undriven(awaiting_window())),
        ("cluster failed", fleet_with_failure()),
        ("watch", calm()),
        ("watch warns", watch(&warning)),
        ("watch stuck", reporting(calm(), "!! node a does not drain")),
        ("watch away", behind(calm(), "no answer")),
        ("completed", run(&[completed])),
        ("failed", run(&[json!({"RunFailed": {"error": "no"}})])),
        ("cancelled", run(&[cancelled("cancelled")])),
        ("outage", outage(&[])),
        ("outage, paused", outage(&[done(3, &Value::Null), lunch()])),
        ("outage, parked", outage(&[parked()])),
        ("outage, no runner", undriven(outage(&[]))),
        ("outage, cancelled", cancelled_outage()),
        ("outage, overtaken", outage(&[pause("windlass cluster check", over)])),
        ("outage, said over", outage(&[done(3, &Value::Null), pause("ana", over)])),
        ("outage, over", outage_over),
        ("outage, moved", outage(&[cancelled(moved)])),
        ("quorum, cancelled", run(&[half_changed, cancelled("no")])),
        ("VM off, no runner", undriven(vm_off())),
    ]
}
