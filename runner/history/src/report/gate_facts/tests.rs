use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::windows::Calendar;
use windlass_cluster::lease::{Stop, StopKind};
use windlass_engine::OBSERVED_SIGNAL;
use windlass_workflows::PlacedStep;
use windlass_workflows::recorded::window_step;

use super::*;
use crate::report::scene::{done, minute, model, planned, step};

const ETCD: &str = "etcdHighFsyncDurations (critical, namespace openshift-etcd)";

fn gate(name: &str) -> Value {
    json!({"GateOpened": {"command": 9, "gate": name, "text": "Go?", "site": "a.rs:2"}})
}

fn at_gate(settings: &Value, events: &[Value]) -> RunModel {
    let events = [events, &[gate("go")]].concat();
    model("eus-update", &json!({"terms": settings}), &events)
}

fn watching(events: &[Value]) -> RunModel {
    at_gate(&json!({"extras": {"alerts": {}}}), events)
}

fn reading(command: u32, firing: &Value, notes: &[&str]) -> [Value; 2] {
    [
        step(command, "find-new-alerts", &json!({"since": null})),
        done(command, &json!({"firing": firing, "notes": notes})),
    ]
}

#[track_caller]
fn check(run: &RunModel, now: u64, expect: &str) {
    let text = lines(run, &run.view.gates[0], minute(now), usize::MAX).join("\n");
    assert!(text.contains(expect), "{text}");
}

#[test]
fn a_critical_alert_comes_first_with_its_age() {
    let before = reading(0, &json!(["Old (info)"]), &[]);
    let firing = json!([ETCD, "Fresh (warning, node a)", "Old (info)"]);
    let note = "new during hop-1: KubeAPIDown (critical), resolved; Blip (warning), resolved";
    let run = watching(&[before, reading(1, &firing, &[note])].concat());
    let expect = format!(
        "alerts    ! firing: {ETCD}, new in this run (as of 3 h ago)\n          critical, but \
         resolved: KubeAPIDown; new in this run: Fresh; others firing: Old (as of 3 h ago)\n"
    );
    check(&run, 220, &expect);
    let critical = ("etcdHighFsyncDurations".to_owned(), minute(40));
    assert_eq!(critical_alerts(&run), Some(critical));
}

#[test]
fn silence_is_never_shown_as_no_alerts() {
    let calm = reading(0, &json!([]), &[]);
    check(&watching(&calm), 30, "none fired (as of 10 min ago)");
    let blind = reading(1, &Value::Null, &["not checked: it answered 503"]);
    let run = watching(&[calm, blind].concat());
    check(&run, 50, "! unknown, not checked: it answered 503");
    let mut run = watching(&[]);
    check(&run, 10, "not read yet");
    run.alerts_in_plan = Some("etcd is slow".to_owned());
    check(&run, 10, "! the plan warned: etcd is slow (as of 10 min ago)");
    for settings in [json!({}), json!({"extras": {"alerts": {"mode": "off"}}})] {
        check(&at_gate(&settings, &[]), 10, "this run does not read them");
    }
}

#[test]
fn a_storm_of_alerts_leaves_the_question_on_the_screen() {
    let subjects = |severity| (0..100).map(move |it| format!("Alert{it} ({severity})"));
    let firing: Vec<String> = subjects("critical").chain(subjects("info")).collect();
    let run = watching(&reading(0, &json!(firing), &[]));
    check(&run, 30, "Alert2 (critical) and 97 more");
    assert!(lines(&run, &run.view.gates[0], minute(30), 80).len() < 10);
}

#[test]
fn the_previous_hop_is_set_against_its_plan() {
    let release = json!({"release": {"version": "4.17.11", "image": "quay.io/r@sha256:01"}});
    let output = json!({"evidence": "applied\nheld up for 5 min: operator dns is degraded"});
    let mut run = watching(&[step(0, "await-control-plane", &release), done(0, &output)]);
    run.planned = vec![planned("await-control-plane", 8)];
    let labels = [("version", "4.16.21"), ("target", "4.18.5")];
    run.view.state.labels = labels.map(|(key, it)| (key.into(), it.into())).into();
    let expect = "cluster   c1\n\
         release   the run goes from 4.16.21 to 4.18.5; control plane at 4.17.11 (as of 1 h ago)\n\
         previous  ! the hop to 4.17.11 took 10 min, planned 8 min; held up for 5 min: operator \
         dns is degraded (as of 1 h ago)";
    check(&run, 80, expect);
}

#[test]
fn a_pool_in_rounds_has_its_nodes_and_what_held_one_up() {
    let pool = |waiting| json!({"pool": "infra", "target": "r", "nodes": 3, "waiting": waiting});
    let holds = json!({"holds": [{"subject": "node a", "what": "does not drain"}]});
    let observed = json!({"SignalReceived": {"signal": OBSERVED_SIGNAL, "by": "",
        "payload": {"kind": windlass_activities::recorder::ClusterChanges::KIND, "what": holds}}});
    let follow = step(0, "await-round", &json!({"seen": pool(3), "goal": "room"}));
    let run = watching(&[follow.clone(), observed, done(0, &pool(0))]);
    let expect = "! pool infra (3 nodes) took 20 min; held up: node a does not drain";
    check(&run, 40, expect);
    let run = watching(&[follow, done(0, &pool(2))]);
    check(&run, 40, "(3 nodes, 2 to go) is not finished after 10 min");
}

/// Windows from 10:00 to 14:00, and a hop that needs three hours of one.
fn with_windows(steps: &[(&str, u64)], events: &[Value]) -> RunModel {
    let window = ["daily 10:00-14:00 UTC".to_owned()];
    let calendar = Calendar::from_flags(&window, &[], "UTC").unwrap().unwrap();
    let mut run = model("w", &json!({"windows": calendar}), events);
    let placement = calendar.place(minute(0), Duration::from_hours(3));
    run.placements = vec![PlacedStep { step: "hop".to_owned(), placement: placement.unwrap() }];
    run.planned = steps.iter().map(|(it, time)| planned(it, *time)).collect();
    run
}

#[test]
fn the_work_begins_in_the_first_window_that_has_room() {
    check(&watching(&[]), 10, "begins    at once");
    let steps = [("gate go", 0), (&*window_step("hop"), 0)];
    let mut run = with_windows(&steps, &[gate("go")]);
    let shown = |at| local_time::weekday_moment(minute(at));
    check(&run, 60, &format!("opens {}, in 9 h", shown(600)));
    check(&run, 630, &format!("latest safe start is {}", shown(660)));
    check(&run, 670, &format!("opens {}", shown(24 * 60 + 600)));
    let mut ack = planned("acknowledge ack-4.17-apis", 0);
    ack.class = Effect::Declare;
    run.planned.insert(1, ack);
    check(&run, 670, &format!("opens {}", shown(24 * 60 + 600)));
    run.is_driven = false;
    check(&run, 60, "not until the run is resumed");
    run.on_stops(vec![Stop { kind: StopKind::Freeze, by: "bo".to_owned(), ..Stop::default() }]);
    check(&run, 60, "not until the freeze of bo is lifted");
    let unplanned = with_windows(&steps[1..], &[gate("retry")]);
    check(&unplanned, 60, "at once, unless the next step needs a window");
}

#[test]
fn the_latest_start_is_that_of_the_window_in_which_the_run_reaches_the_step() {
    let wait = window_step("hop");
    let steps = [("first", 12 * 60), (&*wait, 0)];
    let run = with_windows(&steps, &[step(0, "first", &json!({}))]);
    let outlook = Forecast::of(run.at(minute(630))).window().unwrap();
    assert_eq!(outlook.latest_start.unwrap().1, minute(24 * 60 + 660));
}

#[test]
fn the_preparation_of_nodes_says_what_its_text_leaves_out() {
    let run = model(SDN_TO_OVN, &json!({}), &[gate(PREPARE_GATE)]);
    check(&run, 10, "egress IPs, if any, may stop now");
    let mut released = gate(PREPARE_GATE);
    released["GateOpened"]["text"] = json!("Each drains and reboots once, pool by pool; workloads");
    let run = model(SDN_TO_OVN, &json!({}), &[released]);
    check(&run, 10, "at the same time, not one after the other");
}

#[test]
fn a_gate_marks_what_the_work_has_broken() {
    let workload = |id, name, has_lasted| {
        json!({"id": id, "kind": "Deployment", "namespace": "pay", "name": name, "node": "a",
            "pods": {"all": 4, "ready": 3}, "since": minute(0), "reason": "Error",
            "has_lasted": has_lasted, "origin": "updated_nodes", "found_at": minute(0),
            "read_at": minute(0)})
    };
    let signal =
        |name, payload| json!({"SignalReceived": {"signal": name, "by": "", "payload": payload}});
    let lost = json!({"node": "b", "since": minute(0), "fate": "down"});
    let found = json!({"workloads": [workload(1, "api", true)], "nodes": [lost]});
    let worse = json!({"found": found, "suspects": [workload(2, "web", false)]});
    let undone = json!({"key": "pool", "what": "pool infra was unpaused"});
    let run = watching(&[signal("worse-than-before", worse), signal("change-undone", undone)]);
    for expect in [
        "worse     ! node b: went down after its update (as of 20 min ago)",
        "! Deployment pay/api: 3 of 4 pods ready since a was updated (Error) (as of",
        "! Deployment pay/web: 3 of 4 pods ready since a was updated (Error); it may recover",
        "others    ! interference: pool infra was unpaused (seen at",
    ] {
        check(&run, 30, expect);
    }
    let brief = " (! worse than before: node b: went down after its update; and more)";
    assert_eq!(harm_in_brief(&run), brief);
    assert_eq!(harm_lines(&watching(&[])), [""; 0]);
}

#[test]
fn the_next_approver_reads_who_has_withdrawn_and_why() {
    let payload = json!({"gate": "go", "seq": 1, "reason": "not tonight"});
    let signal = windlass_engine::control::WITHDRAWAL_SIGNAL;
    let withdrawal = json!({"SignalReceived": {"signal": signal, "payload": payload, "by": "ben"}});
    check(&watching(&[withdrawal]), 220, "withdrawn ! by ben: not tonight");
}
