//! Single cases: deadlines, a runner's exit, targets that don't group, and stored state.

use std::collections::BTreeSet;
use std::ops::Range;

use chrono::{DateTime, Utc};
use serde_json::json;
use windlass_activities::condition::READING;
use windlass_activities::openshift::workloads::WORSE_SIGNAL;
use windlass_engine::{CommandId, Progress, Timestamp};
use windlass_history::run::needs::{NeedDeadline, NotifyEvent};
use windlass_workflows::{PlannedStep, UNASKED_SIGNAL, WINDOW_SIGNAL};

use super::stage::{RunStage, daily, finding, minutes};
use crate::notify::calls::{Call, RunNeeds};
use crate::notify::notice::Notice;
use crate::notify::policy::CallPolicy;
use crate::notify::run_calls::CallLogs;
use crate::notify::wake::WakeWatch;

fn at(time: &str) -> Timestamp {
    let time: DateTime<Utc> = format!("2026-03-{time}:00Z").parse().unwrap();
    time.into()
}

/// A run whose last step has needed three hours of a window from 22:00 to 02:00, and one target.
struct Desk {
    stage: RunStage,
    policy: CallPolicy,
    logs: CallLogs,
}

impl Desk {
    fn new(time: &str) -> Self {
        let mut stage = RunStage::new(Some(daily("22:00-02:00 UTC")), at(time));
        stage.find_window(minutes(180));
        Self { stage, policy: CallPolicy::default(), logs: CallLogs::default() }
    }

    fn calls(&mut self, needs: &RunNeeds) -> Vec<Call> {
        let none = BTreeSet::new();
        self.logs.advance(self.policy, |_| true, &none, needs).0
    }

    fn poll(&mut self, time: &str) -> Vec<Call> {
        self.stage.now = at(time);
        self.calls(&RunNeeds::of(&self.stage.run, at(time)))
    }

    fn events(&mut self, time: &str) -> Vec<NotifyEvent> {
        self.poll(time).iter().map(|call| call.event).collect()
    }

    fn deadline(&self) -> NeedDeadline {
        self.stage.run.needs(self.stage.now)[0].deadline
    }
}

#[test]
fn a_gate_is_urgent_only_if_its_own_step_still_fits_tonight() {
    for (next_step, opening) in [(180, "03T22:00"), (15, "02T22:00")] {
        let mut desk = Desk::new("02T22:00");
        desk.stage.now = at("02T23:23");
        desk.stage.open_planned_gate("go", minutes(next_step));
        assert_eq!(desk.deadline(), NeedDeadline::At(at(opening)));
    }
}

#[test]
fn a_step_that_may_start_outside_its_window_has_no_time() {
    let mut desk = Desk::new("02T03:00");
    desk.stage.await_signal(WINDOW_SIGNAL);
    desk.stage.report(&[finding("budgets", "web", true, at("02T02:00"))], &[]);
    assert_eq!(desk.deadline(), NeedDeadline::At(at("02T22:00")));
    let signal = json!({"signal": WINDOW_SIGNAL, "by": "ana", "payload": {}});
    desk.stage.record(&json!({"SignalReceived": signal}));
    assert_eq!(desk.deadline(), NeedDeadline::Now);
}

#[test]
fn a_dead_node_that_holds_a_step_calls_within_ten_minutes_despite_an_earlier_call() {
    let mut desk = Desk::new("02T22:00");
    desk.stage.interfere("pool/worker/paused", "it was unpaused");
    assert_eq!(desk.events("02T22:01"), [NotifyEvent::Interference]);
    desk.stage.now = at("02T22:09");
    desk.stage.report(&[finding("nodes", "node a", true, at("02T22:01"))], &[]);
    assert_eq!(desk.events("02T22:09"), [NotifyEvent::Blocked]);
}

#[test]
fn an_outage_by_day_hides_none_in_the_middle_of_a_step() {
    let mut desk = Desk::new("02T21:10");
    let cut_off = |desk: &mut Desk, why: Option<&str>, time| {
        desk.stage.run.on_obstacle(why.map(str::to_owned), at(time));
    };
    cut_off(&mut desk, Some("no route"), "02T21:10");
    assert_eq!(desk.events("02T21:15"), [NotifyEvent::Blocked]);
    cut_off(&mut desk, None, "02T21:50");
    assert_eq!(desk.events("02T22:00"), []);
    desk.stage.begin("await-control-plane", &json!({}));
    cut_off(&mut desk, Some("no route"), "02T22:10");
    assert_eq!(desk.events("02T22:15"), [NotifyEvent::Blocked]);
}

#[test]
fn one_outage_calls_once_while_steps_begin_and_end() {
    for begins_in_step in [true, false] {
        let mut desk = Desk::new("02T22:00");
        let step = begins_in_step.then(|| desk.stage.begin("await-control-plane", &json!({})));
        let why = Some("the login has ended".to_owned());
        desk.stage.run.on_obstacle(why, at("02T22:10"));
        assert_eq!(desk.events("02T22:15"), [NotifyEvent::Blocked]);
        if let Some(step) = step {
            desk.stage.end(step, &json!({}));
        } else {
            desk.stage.now = at("02T22:16");
            desk.stage.begin("read-nodes", &json!({}));
        }
        assert_eq!(desk.events("02T22:50"), []);
    }
}

#[test]
fn last_nights_outage_hides_none_from_the_next_runner() {
    let mut desk = Desk::new("02T22:00");
    let cut_off = |desk: &mut Desk, why: Option<&str>, time| {
        desk.stage.run.on_obstacle(why.map(str::to_owned), at(time));
    };
    desk.stage.begin("await-control-plane", &json!({}));
    cut_off(&mut desk, Some("no route"), "02T22:10");
    assert_eq!(desk.events("02T22:15"), [NotifyEvent::Blocked]);
    desk.logs = serde_json::from_str(&serde_json::to_string(&desk.logs).unwrap()).unwrap();
    cut_off(&mut desk, None, "03T21:50");
    assert_eq!(desk.events("03T21:50"), []);
    cut_off(&mut desk, Some("no route"), "03T22:30");
    assert_eq!(desk.events("03T22:35"), [NotifyEvent::Blocked]);
}

#[test]
fn a_need_that_stands_is_not_resolved_when_its_start_moves() {
    for is_restarted in [false, true] {
        let mut desk = Desk::new("02T10:00");
        let found = |since| [finding("budgets", "web", true, at(since))];
        desk.stage.report(&found("02T09:00"), &[]);
        assert_eq!(desk.events("02T10:00"), [NotifyEvent::Blocked]);
        if is_restarted {
            desk.logs = serde_json::from_str(&serde_json::to_string(&desk.logs).unwrap()).unwrap();
        }
        desk.stage.now = at("02T15:00");
        desk.stage.report(&found("02T15:00"), &[]);
        assert_eq!(desk.events("02T15:00"), []);
        assert_eq!(desk.events("02T15:30").len(), usize::from(is_restarted));
    }
}

#[test]
fn a_finding_that_another_gate_has_named_calls_when_it_asks_itself() {
    let mut desk = Desk::new("02T21:00");
    desk.stage.open_planned_gate("go", minutes(180));
    let found = |is_firm| [finding("budgets", "web", is_firm, at("02T20:00"))];
    desk.stage.report(&found(true), &[]);
    let call = desk.poll("02T21:00").remove(0);
    assert_eq!((call.event, call.needs.len()), (NotifyEvent::Gate, 2));
    desk.stage.approve("go");
    desk.stage.report(&found(false), &[]);
    assert_eq!(desk.events("02T21:30"), [NotifyEvent::Gate]);
}

#[test]
fn a_gate_is_new_again_only_after_an_answer_or_with_another_question() {
    let mut desk = Desk::new("02T10:00");
    let gate = desk.stage.open_planned_gate("go", minutes(180));
    assert_eq!(desk.events("02T10:00"), [NotifyEvent::Gate]);
    desk.stage.cancel(gate);
    desk.stage.open_gate("go");
    assert_eq!(desk.events("02T10:01"), []);
    desk.stage.approve("go");
    desk.stage.open_gate("go");
    assert_eq!(desk.events("02T10:02"), [NotifyEvent::Gate]);
    "Go, although it has changed?".clone_into(&mut desk.stage.run.view.gates[0].text);
    assert_eq!(desk.events("02T10:03"), [NotifyEvent::Gate]);
}

#[test]
fn a_runner_that_exits_sends_what_waits_for_the_morning() {
    let mut desk = Desk::new("02T03:00");
    desk.stage.interfere(UNASKED_SIGNAL, "a node drained");
    desk.stage.report(&[finding("budgets", "web", false, at("02T03:00"))], &[]);
    assert_eq!(desk.events("02T03:01"), []);
    let calls = desk.calls(&RunNeeds::without_runner(&desk.stage.run, at("02T03:02")));
    let events: Vec<_> = calls.iter().map(|call| call.event).collect();
    assert_eq!(events, [NotifyEvent::Gate, NotifyEvent::Interference]);
    let notice = Notice::of_call(&desk.stage.run, &calls[0]);
    assert!(notice.text.contains("web; fix or accept it before "), "{notice:?}");
    assert!(notice.text.contains(" | also: interference: a node"), "{notice:?}");
    assert!(!notice.urgent && notice.gate.starts_with("despite-"), "{notice:?}");
    assert!(notice.needed_by.unwrap().starts_with("2026-03-02T22:00:00"));
}

#[test]
fn news_lasts_until_it_is_sent_and_is_never_resolved() {
    let mut desk = Desk::new("02T03:00");
    desk.stage.interfere(UNASKED_SIGNAL, "a node drained");
    assert_eq!(desk.events("02T03:01"), []);
    desk.stage.run.interference.clear();
    desk.logs = serde_json::from_str(&serde_json::to_string(&desk.logs).unwrap()).unwrap();
    assert_eq!(desk.events("02T08:00"), [NotifyEvent::Interference]);
    assert_eq!([desk.events("02T13:00"), desk.events("02T15:00")], [[], []]);
}

#[test]
fn a_call_that_never_arrived_is_owed_again() {
    let mut desk = Desk::new("02T10:00");
    desk.stage.open_planned_gate("go", minutes(180));
    let call = desk.poll("02T10:00").remove(0);
    desk.logs.withdraw(&call.id);
    assert_eq!(desk.events("02T10:01"), [NotifyEvent::Gate]);
}

#[test]
fn a_target_that_does_not_group_gets_each_gate_once_and_at_once() {
    let mut desk = Desk::new("02T03:00");
    desk.policy.is_grouped = false;
    let found = ["a", "b", "c"].map(|it| finding("budgets", it, false, at("02T03:00")));
    desk.stage.report(&found[..2], &[]);
    assert_eq!(desk.events("02T03:00"), [NotifyEvent::Gate]);
    desk.stage.report(&found, &[]);
    desk.stage.open_planned_gate("go", minutes(180));
    assert_eq!(desk.events("02T03:01"), [NotifyEvent::Gate; 2]);
    assert_eq!([desk.events("02T08:00"), desk.events("02T21:00")], [[], []]);
}

#[test]
fn the_message_of_a_gate_names_a_critical_alert() {
    let mut desk = Desk::new("02T10:00");
    let seen = json!({"firing": ["etcdNoLeader (critical)", "Slow (warning)"], "notes": []});
    let step = desk.stage.begin("find-new-alerts", &json!({}));
    desk.stage.end(step, &seen);
    desk.stage.open_gate("go");
    let call = desk.poll("02T10:00").remove(0);
    assert!(call.needs[0].text.ends_with(": etcdNoLeader): Go?"), "{call:?}");
}

#[test]
fn a_lost_node_wakes_a_person_and_a_named_workload_waits_for_the_morning() {
    let mut desk = Desk::new("02T23:00");
    let worse = |desk: &mut Desk, changes| {
        let signal = json!({"signal": WORSE_SIGNAL, "by": "windlass", "payload": changes});
        desk.stage.record(&json!({"SignalReceived": signal}));
    };
    let now = at("02T23:00");
    let workloads = [1, 2].map(|id| {
        json!({"id": id, "kind": "Deployment", "namespace": "shop", "name": format!("w{id}"),
            "pods": {}, "since": now, "reason": "Error", "has_lasted": true,
            "origin": "updated_nodes", "found_at": now, "read_at": now})
    });
    desk.stage.interfere("pool/worker/paused", "it was unpaused");
    assert_eq!(desk.events("02T23:00"), [NotifyEvent::Interference]);
    let node = json!({"node": "a", "since": now, "fate": "down"});
    worse(&mut desk, json!({"found": {"nodes": [node]}}));
    let calls = desk.poll("02T23:01");
    assert!(calls[0].is_urgent && calls[0].needs[0].key == "lost/a", "{calls:?}");
    worse(&mut desk, json!({"found": {"workloads": workloads}}));
    assert_eq!(desk.events("03T07:59"), []);
    worse(&mut desk, json!({"healed": [1]}));
    let calls = desk.poll("03T08:00");
    assert!(!calls[0].is_urgent && calls[0].needs.len() == 1, "{calls:?}");
    assert!(calls[0].needs[0].text.contains("shop/w2"), "{calls:?}");
}

#[test]
fn a_planned_gate_in_the_middle_of_work_has_no_time() {
    let mut desk = Desk::new("02T03:00");
    desk.stage.open_planned_gate("go", minutes(180));
    assert_eq!(desk.deadline(), NeedDeadline::At(at("02T22:00")));
    let mut last = desk.stage.run.clone();
    last.planned.pop();
    assert_eq!(last.needs(at("02T03:00"))[0].deadline, NeedDeadline::Now);
    let key = "machine-health-check/a/paused";
    let held = json!({"command": 2, "key": key, "text": "it is paused", "prior": null});
    desk.stage.record(&json!({"ChangeHeld": held}));
    assert_eq!(desk.deadline(), NeedDeadline::Now);
}

#[test]
fn an_accepted_finding_that_returns_calls_again() {
    let mut desk = Desk::new("02T22:10");
    let found = [finding("workloads", "cart", false, at("02T21:00"))];
    desk.stage.report(&found, &[]);
    assert_eq!(desk.events("02T22:10"), [NotifyEvent::Gate]);
    desk.stage.answer_despite("GateApproved");
    desk.stage.report(&[], &[]);
    assert_eq!(desk.events("02T22:40"), []);
    desk.stage.report(&found, &[]);
    assert_eq!(desk.events("02T22:41"), [NotifyEvent::Gate]);
}

#[test]
fn a_rejected_finding_calls_only_when_it_turns_urgent() {
    let mut desk = Desk::new("02T09:00");
    desk.stage.report(&[finding("budgets", "web", false, at("02T08:00"))], &[]);
    assert_eq!(desk.events("02T09:00"), [NotifyEvent::Gate]);
    desk.stage.answer_despite("GateRejected");
    assert_eq!(desk.events("02T20:59"), []);
    assert_eq!(desk.events("02T21:00"), [NotifyEvent::Blocked]);
    assert_eq!(desk.events("02T22:00"), []);
}

#[test]
fn no_interval_delays_a_finding_in_the_last_hour_before_the_latest_start() {
    let mut desk = Desk::new("02T22:05");
    desk.stage.report(&[finding("budgets", "web", true, at("02T22:05"))], &[]);
    desk.stage.interfere("pool/worker/paused", "it was unpaused");
    assert_eq!(desk.events("02T22:24"), [NotifyEvent::Interference]);
    assert_eq!(desk.events("02T22:25"), [NotifyEvent::Blocked]);
}

#[test]
fn a_protected_workload_that_dies_in_a_hop_calls_before_any_recheck() {
    let mut desk = Desk::new("02T22:00");
    desk.stage.begin("await-control-plane", &json!({}));
    let since = at("02T22:10");
    let workload = json!({"id": 1, "kind": "Deployment", "namespace": "shop", "name": "cart",
        "pods": {}, "since": since, "reason": "Error", "has_lasted": true, "stop": "protected",
        "origin": "updated_nodes", "found_at": since, "read_at": since});
    let changes = json!({"found": {"workloads": [workload]}});
    let signal = json!({"signal": WORSE_SIGNAL, "by": "windlass", "payload": changes});
    desk.stage.record(&json!({"SignalReceived": signal}));
    let calls = desk.poll("02T22:30");
    assert!(calls[0].is_urgent && calls[0].needs[0].text.contains("shop/cart"), "{calls:?}");
}

#[test]
fn a_server_that_fails_calls_about_work_that_a_restart_would_not() {
    for (is_requested, expected) in [(true, vec![]), (false, vec![(NotifyEvent::Stopped, true)])] {
        let mut desk = Desk::new("02T22:00");
        desk.stage.begin("await-control-plane", &json!({}));
        let needs = RunNeeds::at_server_exit(&desk.stage.run, at("02T22:30"), is_requested);
        let calls = desk.calls(&needs);
        let calls: Vec<_> = calls.iter().map(|it| (it.event, it.is_urgent)).collect();
        assert_eq!(calls, expected);
    }
}

/// Looks three times in each of these minutes, after `happen`. Returns the minute of the first call.
fn first_call(
    desk: &mut Desk,
    awake: [Range<u64>; 2],
    happen: impl Fn(&mut RunStage, u64),
) -> Option<u64> {
    let start = desk.stage.now;
    let mut wake = WakeWatch::default();
    awake.into_iter().flatten().find(|minute| {
        desk.stage.now = start.plus(minutes(*minute));
        happen(&mut desk.stage, *minute);
        (0..3).any(|third| {
            let now = desk.stage.now.plus(minutes(third) / 3);
            let needs = wake.hold(&desk.stage.run, RunNeeds::of(&desk.stage.run, now), now);
            !desk.calls(&needs).is_empty()
        })
    })
}

#[test]
fn an_overdue_step_calls_only_once_its_runner_has_read_the_cluster() {
    const MOVING: &str = "the pool is moving";
    // Each row has the minutes in which the runner is awake, what its wait reports in which minute,
    // and the minute of the call. The step is overdue after an hour.
    for (awake, reports, expected) in [
        ([0..30, 30..99], &[(0, MOVING)][..], 60),
        ([0..30, 80..99], &[(0, MOVING), (80, READING), (85, MOVING)], 85),
        ([0..30, 80..99], &[(0, MOVING)], 90),
        ([0..0, 80..99], &[], 82),
        ([0..0, 80..99], &[(80, MOVING)], 80),
        ([0..0, 80..99], &[(80, READING), (83, MOVING)], 83),
    ] {
        let mut desk = Desk::new("02T22:00");
        desk.stage.run.planned.push(PlannedStep {
            p50_seconds: 3000,
            p90_seconds: 3600,
            ..PlannedStep::from_summary("wait")
        });
        let step = desk.stage.begin("wait", &json!({}));
        let called = first_call(&mut desk, awake, |stage, minute| {
            if let Some((_, text)) = reports.iter().find(|(at, _)| *at == minute) {
                stage.run.on_progress(&Progress {
                    run: stage.run.view.state.run,
                    command: CommandId(step),
                    text: (*text).to_owned(),
                    at: stage.now,
                    details: None,
                });
            }
        });
        assert_eq!(called, Some(expected), "{reports:?}");
    }
}

#[test]
fn a_finding_from_before_a_sleep_calls_only_once_it_is_read_again() {
    // The finding is due after 20 minutes. The recheck in minute 83 sees these objects.
    for (awake, seen_later, expected) in [
        ([0..10, 10..99], None, Some(20)),
        ([0..10, 80..99], Some(&[][..]), None),
        ([0..0, 80..99], Some(&[]), None),
        ([0..10, 80..99], Some(&["web", "cart"]), Some(83)),
        ([0..10, 80..99], None, Some(90)),
    ] {
        let mut desk = Desk::new("02T10:00");
        let found = |object: &&str| finding("budgets", object, true, at("02T10:00"));
        desk.stage.report(&[found(&"web")], &[]);
        let called = first_call(&mut desk, awake, |stage, minute| {
            if let Some(objects) = seen_later.filter(|_| minute == 83) {
                stage.report(&objects.iter().map(found).collect::<Vec<_>>(), &[]);
            }
        });
        assert_eq!(called, expected, "{seen_later:?}");
    }
}

#[test]
fn a_finding_about_a_later_step_wakes_no_one_and_a_hop_outdates_it() {
    for is_firm in [true, false] {
        let mut desk = Desk::new("02T22:01");
        let mut found = finding("pools", "node a", is_firm, at("02T21:30"));
        found["step"] = json!("later");
        let report = json!({"at": desk.stage.now, "steps": ["next", "later"],
            "found": {"obstacles": [found]}, "activity": "", "input": {}});
        let signal = json!({"signal": "recheck", "by": "windlass", "payload": report});
        desk.stage.record(&json!({"SignalReceived": signal}));
        assert_eq!(desk.events("02T22:01"), []);
        let hop = desk.stage.begin("await-control-plane", &json!({}));
        assert_eq!(desk.events("02T23:00"), []);
        desk.stage.end(hop, &json!({}));
        assert_eq!([desk.events("02T23:01"), desk.events("03T08:00")], [[], []]);
    }
}

#[test]
fn a_run_at_rest_wakes_a_person_only_for_an_outage_on_updated_nodes() {
    let since = at("02T23:00");
    let down = |origin: &str| {
        json!({"id": 1, "kind": "Deployment", "namespace": "shop", "name": "cart", "pods": {},
            "since": since, "reason": "Error", "has_lasted": true, "origin": origin,
            "found_at": since, "read_at": since})
    };
    // Each row has what has failed, whether that holds the next step, and the number of calls at
    // 00:15 and at 08:00.
    for (origin, holds_step, expected) in [
        ("updated_nodes", true, [1, 1]),
        ("any_node", true, [0, 1]),
        ("any_node", false, [0, 1]),
        ("later", false, [0, 0]),
        ("an alert", true, [0, 1]),
    ] {
        let mut desk = Desk::new("03T00:15");
        if origin == "an alert" {
            let alert = json!({"subject": "etcd", "text": "etcd has no leader"});
            desk.stage.report(&[], &[alert]);
        } else {
            let changes = json!({"found": {"workloads": [down(origin)]}});
            let signal = json!({"signal": WORSE_SIGNAL, "by": "windlass", "payload": changes});
            desk.stage.record(&json!({"SignalReceived": signal}));
            let key = desk.stage.run.worse.now.workloads[0].way_back_key();
            let mut found = finding(&key.check, &key.object, false, since);
            found["symptom"] = json!(key.symptom);
            desk.stage.report(holds_step.then_some(found).as_slice(), &[]);
        }
        let calls = ["03T00:15", "03T08:00"].map(|time| desk.poll(time).len());
        assert_eq!(calls, expected, "{origin}");
    }
}

#[test]
fn the_next_command_of_a_message_is_escaped() {
    let run = Desk::new("02T22:00").stage.run;
    let notice = Notice::new(NotifyEvent::Gate, &run, "", "oc --context 'a\u{1b}b'");
    assert_eq!(notice.next, r"oc --context 'a\u{1b}b'");
}
