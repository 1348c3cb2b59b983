use serde_json::{Value, json};

use super::*;

/// A run with its plan, on a cluster whose list it shares.
struct Scene {
    word: RunWord,
    now: Timestamp,
}

impl Scene {
    fn start(key: &str, workflow: &str, overrules: &[&str]) -> Self {
        let mut scene = Self {
            word: RunWord::new(RunId::of_key("test", key)),
            now: Timestamp::from_micros(1_000_000),
        };
        scene.record(&json!({"RunStarted": {
            "workflow": workflow, "revision": 1, "build": "1", "input": null, "by": "ana",
        }}));
        let approved = json!({"by": "ana", "digest": "d", "seen": "s", "overrules": overrules});
        scene.record(&json!({"SignalReceived": {
            "signal": "plan", "payload": {"approved": approved}, "by": "ana",
        }}));
        scene
    }

    fn record(&mut self, event: &Value) {
        self.now = self.now.plus(std::time::Duration::from_secs(1));
        let event = serde_json::from_str(&event.to_string()).unwrap();
        self.word.apply(self.now, &event);
    }

    fn pause(&mut self, by: &str, reason: &str) {
        self.record(&json!({"RunPaused": {"by": by, "reason": reason}}));
    }

    fn unpause(&mut self) {
        self.record(&json!({"RunUnpaused": {"by": "ana"}}));
    }

    fn cancel(&mut self, reason: &str) {
        self.record(&json!({"CancelRequested": {"by": "ana", "reason": reason}}));
    }

    /// What a runner does. Returns what the run was sent.
    fn settle(&mut self, list: &mut StopList) -> Vec<String> {
        let mut sent = Vec::new();
        loop {
            list.stops = self.word.amended(list, self.now);
            let Some(Request { by, reason, what, .. }) = self.word.next_request(list, self.now)
            else {
                return sent;
            };
            if let Action::Signal { signal, payload } = what {
                let event = json!({"SignalReceived": {
                    "signal": signal, "payload": payload.to_value(), "by": by,
                }});
                self.record(&event);
                sent.push(format!("told of {}", self.word.told.stops().count()));
            } else if matches!(what, Action::Pause) {
                self.pause(&by, &reason.unwrap());
                sent.push(format!("paused by {by}"));
            } else {
                self.cancel(&reason.unwrap());
                sent.push(format!("cancelled by {by}"));
            }
            assert!(sent.len() < 5, "{sent:?}");
        }
    }
}

fn list() -> StopList {
    StopList { lease: "first".to_owned(), ..StopList::default() }
}

fn freeze() -> Stop {
    Stop { id: "sale".to_owned(), ..Stop::default() }
}

#[test]
fn a_run_without_stops_gets_no_event() {
    let mut list = list();
    assert!(Scene::start("a", "eus-update", &[]).settle(&mut list).is_empty());
    assert!(list.stops.is_empty());
}

#[test]
fn pauses_add_up_and_each_is_lifted_by_itself() {
    let mut run = Scene::start("a", "eus-update", &[]);
    let mut list = list();
    run.pause("ana", "lunch");
    assert!(run.settle(&mut list).is_empty());
    list.stops.push(run.word.new_pause(run.now, "ben", "incident"));
    assert_eq!(run.settle(&mut list), ["told of 1"]);
    run.unpause();
    assert_eq!(run.settle(&mut list), ["paused by ben", "told of 0"]);
    assert_eq!(list.stops.len(), 1);
    run.unpause();
    assert!(run.settle(&mut list).is_empty() && list.stops.is_empty());
    // The same words again are a new pause.
    list.stops.push(run.word.new_pause(run.now, "ben", "incident"));
    assert_eq!(run.settle(&mut list), ["paused by ben"]);
}

#[test]
fn a_repeated_pause_is_lifted_with_the_first_only_if_the_run_knew_of_it() {
    for (is_known, expected) in [(true, "told of 0"), (false, "paused by ben")] {
        let mut run = Scene::start("a", "eus-update", &[]);
        let mut list = list();
        list.stops = vec![run.word.new_pause(run.now, "ben", "incident")];
        run.settle(&mut list);
        list.stops = vec![run.word.new_pause(run.now, "ben", "incident")];
        if is_known {
            run.settle(&mut list);
        }
        run.unpause();
        assert_eq!(run.settle(&mut list), [expected]);
    }
}

#[test]
fn another_copy_of_a_run_obeys_its_pause_and_its_cancel() {
    let mut list = list();
    let [mut first, mut copy] = ["a", "a"].map(|key| Scene::start(key, "eus-update", &[]));
    first.pause("ana", "lunch");
    first.settle(&mut list);
    assert_eq!(copy.settle(&mut list), ["paused by ana"]);
    first.cancel("bad release");
    first.settle(&mut list);
    assert_eq!(copy.settle(&mut list), ["cancelled by ana"]);
    assert_eq!(kinds(&list), [StopKind::Pause, StopKind::Cancel]);
}

fn kinds(list: &StopList) -> Vec<StopKind> {
    list.stops.iter().map(|stop| stop.kind).collect()
}

#[test]
fn a_pause_outlasts_its_run_and_holds_its_goal_until_it_is_lifted() {
    let completed = json!({"RunCompleted": {"output": null}});
    let replaced = json!({"CancelRequested": {"by": "ana", "reason": windlass_history::run::recorded::FILE_CHANGED}});
    let is_lost = json!({"NoteAdded": {"by": "ana", "text": "its last event"}});
    for end in [completed, replaced, is_lost] {
        let mut list = list();
        let mut first = Scene::start("a", "eus-update", &[]);
        first.pause("ben", "incident");
        first.settle(&mut list);
        first.record(&end);
        first.settle(&mut list);
        let mut other = Scene::start("b", "sdn-to-ovn", &[]);
        assert!(other.settle(&mut list).is_empty(), "{end}");
        let mut next = Scene::start("c", "cluster-update", &[]);
        assert_eq!(next.settle(&mut list), ["paused by ben"], "{end}");
        next.unpause();
        assert!(next.settle(&mut list).is_empty() && list.stops.is_empty());
    }
}

#[test]
fn a_pause_reaches_the_list_with_its_runs_cancel_and_stays_lifted() {
    let mut list = list();
    let mut run = Scene::start("a", "eus-update", &[]);
    run.pause("ana", "offline");
    run.cancel("bad release");
    run.settle(&mut list);
    assert_eq!(kinds(&list), [StopKind::Cancel, StopKind::Pause]);
    list.stops.pop();
    run.settle(&mut list);
    assert_eq!(kinds(&list), [StopKind::Cancel]);
}

#[test]
fn a_pause_of_release_0_4_gets_its_goal_from_its_run() {
    let mut list = list();
    let mut run = Scene::start("a", "eus-update", &[]);
    list.stops.push(Stop { goal: None, ..run.word.new_pause(run.now, "ben", "incident") });
    assert!(Scene::start("b", "eus-update", &[]).settle(&mut list).is_empty());
    assert_eq!(run.settle(&mut list), ["paused by ben"]);
    assert_eq!(list.stops[0].goal.as_deref(), Some("update"));
}

#[test]
fn a_cancel_holds_its_goal_until_a_person_has_seen_it() {
    let mut list = list();
    let mut cancelled = Scene::start("a", "eus-update", &[]);
    cancelled.cancel("bad release");
    cancelled.settle(&mut list);
    let id = list.stops[0].id.clone();
    let mut settle =
        |key, workflow, seen: &[&str]| Scene::start(key, workflow, seen).settle(&mut list);
    assert_eq!(settle("b", "cluster-update", &[]), ["paused by ana"]);
    assert!(settle("c", "sdn-to-ovn", &[]).is_empty());
    assert!(settle("d", "cluster-update", &[&id]).is_empty());
    assert!(settle("e", "cluster-update", &[]).is_empty());
    // A machine that comes back late still learns that its run was cancelled.
    assert_eq!(settle("a", "eus-update", &[]), ["cancelled by ana"]);
}

#[test]
fn a_rejection_is_a_stop_only_if_it_ends_its_run() {
    let mut run = Scene::start("a", "eus-update", &[]);
    let mut list = list();
    for (gate, stops) in [("deadline-1", 0), ("release-pool-worker", 1)] {
        run.record(&json!({"GateRejected": {"gate": gate, "by": "ana"}}));
        assert!(run.settle(&mut list).is_empty());
        assert_eq!((list.stops.len(), run.word.is_ending), (stops, stops == 1));
    }
}

#[test]
fn a_rollback_holds_the_migration_and_not_itself() {
    let mut list = list();
    let mut settle = |key, workflow| Scene::start(key, workflow, &[]).settle(&mut list);
    assert!(settle("a", "ovn-to-sdn").is_empty());
    assert_eq!(settle("b", "sdn-to-ovn"), ["paused by ana"]);
}

#[test]
fn a_run_passes_the_freeze_that_its_starter_named_and_no_later_one() {
    let mut run = Scene::start("a", "ovn-central-replace", &[]);
    let approved = json!({"by": "ana", "digest": "d", "seen": "s", "despite_freezes": [freeze()]});
    run.record(&json!({"SignalReceived": {
        "signal": "plan", "payload": {"approved": approved}, "by": "ana",
    }}));
    let later = Some(Stop::date(run.now));
    let end = Some(Stop::date(Timestamp::from_micros(1 << 50)));
    for (id, since, until, holds) in [
        ("sale", None, None, false),
        ("sale", None, end, false),
        ("sale", later, None, true),
        ("incident", None, None, true),
    ] {
        let mut list = list();
        list.stops.push(Stop { id: id.to_owned(), since, until, ..freeze() });
        run.settle(&mut list);
        let known = run.word.told.stops().count();
        assert_eq!(known, usize::from(holds), "{:?}", list.stops);
        assert_eq!(run.word.freezes(&list.stops, run.now).len(), known);
    }
}

#[test]
fn a_freeze_that_vanishes_with_its_lease_is_put_back() {
    let mut run = Scene::start("a", "eus-update", &[]);
    let mut list = list();
    list.stops.push(freeze());
    assert_eq!(run.settle(&mut list), ["told of 1"]);
    list.lease = "second".to_owned();
    list.stops.clear();
    assert!(run.word.next_request(&list, run.now).is_none());
    assert_eq!(run.word.other_stops(&list, run.now), [freeze()]);
    assert_eq!(run.settle(&mut list), ["told of 1"]);
    assert_eq!(list.stops, [freeze()]);
    list.stops.clear();
    assert_eq!(run.settle(&mut list), ["told of 0"]);
    assert!(list.stops.is_empty());
}
