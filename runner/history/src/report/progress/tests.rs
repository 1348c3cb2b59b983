use serde_json::{Value, json};
use windlass_activities::card::{ClusterActivity as _, Spread};
use windlass_activities::hosted::pools::AwaitNodePool;
use windlass_activities::hosted::update::{
    AwaitHostedControlPlane, CheckHostedUpdate, RequestHostedRelease, RequestPoolRelease,
    WithdrawHostedRelease,
};
use windlass_activities::openshift::pool::{AwaitPool, PoolState};
use windlass_activities::openshift::round::{AwaitRound, PoolProgress};
use windlass_activities::recorder::ClusterChanges;
use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::windows::Calendar;
use windlass_cluster::PoolName;
use windlass_cluster::lease::{Stop, StopKind};
use windlass_engine::{LABELS_FIELD, OBSERVED_SIGNAL};

use super::{ClusterProgress, release_reached, table};
use crate::report::forecast::Forecast;
use crate::report::scene::{self, done, minute, step};
use crate::run::model::RunModel;

fn release(version: &str) -> Value {
    json!({"release": {"version": version, "image": "quay.io/release@sha256:0123"}})
}

fn round(waiting: u32, under_way: &Value) -> Value {
    json!({"pool": "worker", "target": "new", "nodes": 500, "waiting": waiting,
        "under_way": under_way})
}

fn node(name: &str, stage: &str, config: &str, target: Option<&str>) -> Value {
    let node = json!({"name": name, "pool": "worker", "stage": stage, "config": config,
        "target": target, "boot": config, "ready_changed_at": null});
    json!({"SignalReceived": {"signal": OBSERVED_SIGNAL, "by": "",
        "payload": {"kind": ClusterChanges::KIND, "what": {"nodes": [node]}}}})
}

/// An update whose control plane has reached its target, and then `more`.
fn after_hop(more: &[Value]) -> RunModel {
    let pool =
        |name: &str, nodes| PoolState { nodes, ..PoolState::unseen(&PoolName::new(name), false) };
    let labels = json!({LABELS_FIELD: {"version": "4.16.21", "target": "4.16.25"}});
    let events = [
        json!({"SignalReceived": {"signal": "labels", "by": "ana", "payload": labels}}),
        step(0, "list-pools", &json!({})),
        done(0, &json!([pool("master", 3), pool("worker", 500)])),
        json!({"ChangeHeld": {"command": 1, "key": "pool/worker/paused", "text": "", "prior": null}}),
        step(2, "await-control-plane", &release("4.16.25")),
        done(2, &Value::Null),
    ];
    let windows = Calendar::from_flags(&["daily 22:00-04:00 UTC".to_owned()], &[], "UTC");
    let input =
        json!({"wanted": "newest", "pause_days": 60, "terms": {"windows": windows.unwrap()}});
    scene::model("cluster-update", &input, &[&events, more].concat())
}

/// Without the notes, which have local times.
fn rows(run: &RunModel) -> Vec<String> {
    let mut parts = ClusterProgress::of(run, minute(600)).parts;
    for part in &mut parts {
        part.note.clear();
    }
    let words = |line: &String| line.split_whitespace().collect::<Vec<_>>().join(" ");
    table(&parts, None).iter().map(words).collect()
}

#[test]
fn a_pool_in_rounds_is_counted_from_the_history() {
    let opened = [
        step(3, "open-round", &round(200, &json!({}))),
        done(3, &round(198, &json!({"a": 0, "b": 0}))),
    ];
    let rested = [step(4, "open-round", &round(198, &json!({}))), done(4, &round(198, &json!({})))];
    let cancelled = [json!({"RunCancelled": {"error": "stopped"}})];
    for (events, expected) in [
        (
            [opened.as_slice(), &cancelled].concat(),
            "was updating 300 of 500 nodes 2 under way when the run ended",
        ),
        (Vec::new(), "paused 0 of 500 nodes"),
        (opened.to_vec(), "updating 300 of 500 nodes 2 under way"),
        ([opened, rested].concat(), "paused 302 of 500 nodes"),
    ] {
        let pool = format!("pool worker {expected}");
        assert_eq!(rows(&after_hop(&events)), ["control plane updated 4.16.25", pool.as_str()]);
    }
}

#[test]
fn a_node_counts_as_updated_before_its_step_ends() {
    let seen = round(198, &json!({"a": 0, "b": 0}));
    let run = after_hop(&[
        step(3, "open-round", &seen),
        node("a", "settled", seen["target"].as_str().unwrap(), None),
        node("b", "settled", "old", None),
    ]);
    assert_eq!(rows(&run)[1], "pool worker updating 301 of 500 nodes 1 under way");
}

#[test]
fn a_request_that_was_withdrawn_leaves_the_control_plane_at_its_release() {
    let mut request = release("4.17.11");
    request["seen"] = json!({"generation": 1});
    for (answer, expected) in [
        ("withdrawn", "control plane updated 4.16.25"),
        ("too_late", "control plane updating 4.16.25 to 4.17.11"),
    ] {
        let run = after_hop(&[
            step(3, "request-update", &request),
            done(3, &Value::Null),
            step(4, "withdraw-update", &release("4.17.11")),
            done(4, &json!(answer)),
        ]);
        assert_eq!(rows(&run)[0], expected);
    }
}

#[test]
fn the_nodes_that_are_left_are_spread_over_the_windows() {
    let mut run = after_hop(&[]);
    // On unknown hardware, these are 28 rounds of 18 minutes, with 18 nodes each.
    let rounds = "follow the nodes of pool worker, round by round";
    run.planned = vec![scene::planned("wait until the control plane is at 4.16.25", 0)];
    run.view.steps[1].summary = run.planned[0].summary.clone();
    run.planned.push(scene::planned(rounds, 100 * 5));
    let progress = ClusterProgress::of(&run, minute(600));
    let forecast = Forecast::of(run.at(minute(600)));
    let reboots = forecast.reboots(&run, &progress);
    let nights: Vec<_> = reboots.iter().map(|it| (it.at, it.nodes.clone())).collect();
    let night = |hour: u64, nodes: usize| (minute(hour * 60), Some(("worker".to_owned(), nodes)));
    // The scene reserves no time for a round, so 21 start in six hours.
    assert_eq!(nights, [night(22, 378), night(46, 122)]);
    let (_, text) = forecast.next_window(&run, &progress).unwrap();
    assert!(text.ends_with(": about 378 nodes reboot"), "{text}");

    let release = json!({"version": "4.16.25", "image": "r"});
    let keys = json!({"pool": "worker", "target": "r", "nodes": 500, "waiting": 500, "reboots": 0,
        "may_drain": false, "sources": [], "what": [], "is_unread": false});
    let input = json!({"wanted": "newest", "pause_days": 14, "planned": {
        "from": release, "release": release, "source": "", "notes": [], "risks": [],
        "disconnected": false, "changes": [keys]}});
    let mut spared = after_hop(&[]);
    spared.view.state.input = windlass_engine::Json::of(&input).unwrap();
    let (_, text) = forecast.next_window(&spared, &progress).unwrap();
    assert!(text.ends_with("change reaches about 378 nodes"), "{text}");
}

#[test]
fn between_two_rounds_the_rounds_are_still_ahead() {
    let seen = round(500, &json!({}));
    let follow = json!({"goal": "room", "seen": seen});
    let mut run = after_hop(&[
        step(3, "open-round", &seen),
        done(3, &seen),
        step(4, "await-round", &follow),
        done(4, &seen),
    ]);
    let rounds = "follow the nodes of pool worker, round by round";
    run.planned = vec![scene::planned(rounds, 500)];
    run.view.steps[3].summary = rounds.to_owned();
    assert_eq!(Forecast::of(run.at(minute(600))).ahead().len(), 1);
}

#[test]
fn a_rest_before_the_first_round_leaves_the_reboots_to_come() {
    let rest = json!({"goal": "rest", "seen": round(500, &json!({}))});
    let mut run = after_hop(&[step(3, "await-round", &rest), done(3, &rest["seen"])]);
    let rounds = "follow the nodes of pool worker, round by round";
    let last = "wait until no node of pool worker is under way";
    run.planned = vec![scene::planned(rounds, 500), scene::planned(last, 0)];
    run.view.steps[2].summary = last.to_owned();
    let progress = ClusterProgress::of(&run, minute(600));
    let forecast = Forecast::of(run.at(minute(600)));
    assert_eq!(forecast.reached(), 0);
    assert!(!forecast.reboots(&run, &progress).is_empty());
}

#[test]
fn a_stop_between_two_rounds_keeps_the_nodes_that_are_due() {
    let rested = round(100, &json!({}));
    let mut run = after_hop(&[
        step(3, "open-round", &round(500, &json!({}))),
        done(3, &rested),
        step(4, "await-round", &json!({"goal": "rest", "seen": rested})),
        done(4, &rested),
    ]);
    let rounds = "follow the nodes of pool worker, round by round";
    let last = "wait until no node of pool worker is under way";
    run.planned = vec![scene::planned(rounds, 500), scene::planned(last, 0)];
    run.view.steps[3].summary = last.to_owned();
    let now = minute(600);
    let due = |run: &RunModel| -> Vec<_> {
        let reboots = Forecast::of(run.at(now)).reboots(run, &ClusterProgress::of(run, now));
        reboots.into_iter().map(|it| (it.at, it.nodes)).collect()
    };
    let nodes = Some(("worker".to_owned(), 100));
    assert_eq!(due(&run), [(minute(22 * 60), nodes.clone())]);
    run.on_stops(vec![Stop {
        kind: StopKind::Freeze,
        until: Some(Stop::date(minute(23 * 60))),
        ..Stop::default()
    }]);
    assert_eq!(due(&run), [(minute(23 * 60), nodes)]);
    assert!(Forecast::of(run.at(now)).ends() > Some(minute(24 * 60)));
}

#[test]
fn a_pool_that_rolls_as_a_whole_is_counted_from_its_recorded_nodes() {
    let run = after_hop(&[
        node("a", "settled", "old", None),
        node("b", "settled", "old", None),
        node("c", "down", "old", None),
        step(3, "release-pool", &json!({"pool": "worker", "was": "old"})),
        done(3, &Value::Null),
        step(4, "await-pool", &json!({"pool": "worker"})),
        node("a", "settled", "new", None),
        node("b", "draining", "old", Some("new")),
    ]);
    assert_eq!(rows(&run)[1], "pool worker updating 1 of 500 nodes 1 under way");
}

#[test]
fn a_paused_pool_without_a_change_waits_for_nothing() {
    let pool = |name: &str| PoolState { nodes: 2, ..PoolState::unseen(&PoolName::new(name), true) };
    let events =
        [step(0, "list-pools", &json!({})), done(0, &json!([pool("infra"), pool("worker")]))];
    let mut run = scene::model("cluster-update", &json!({}), &events);
    let rounds = "follow the nodes of pool infra, round by round";
    run.planned = vec![scene::planned(rounds, 10)];
    assert_eq!(rows(&run), ["pool infra pending 0 of 2 nodes", "pool worker updated 2 of 2 nodes"]);
}

#[test]
fn a_hosted_update_has_the_release_of_each_part() {
    let old = &release("4.16.21")["release"];
    let new = &release("4.17.12")["release"];
    let cluster = json!({"name": "clusters/lab"});
    let expected = Spread::ZERO;
    let pool = json!({"name": "a", "image": "", "version": "4.16.21", "nodes": 2,
        "style": "on_delete", "platform": "AWS"});
    let found = json!({"findings": {}, "image": "", "pools": [pool],
        "path": {"from": old, "hops": [new], "source": ""}, "left_behind": [], "with_api": true,
        "single_replica": false});
    let change = |pool: Value| json!({"cluster": cluster, "pool": pool, "from": "", "to": new});
    let hop = json!({"cluster": cluster, "release": new, "with_api": true, "expected": expected});
    let rollout = json!({"cluster": cluster, "pool": "a", "goal": {"updated": new},
        "with_api": true, "expected": expected});
    let history = [
        (CheckHostedUpdate::NAME, json!({}), found),
        (RequestHostedRelease::NAME, change(Value::Null), json!("")),
        (AwaitHostedControlPlane::NAME, hop, json!("")),
        (RequestPoolRelease::NAME, change(json!("a")), json!("")),
        (WithdrawHostedRelease::NAME, change(json!("a")), json!("withdrawn")),
        (AwaitNodePool::NAME, rollout, json!("")),
    ];
    let mut events = Vec::new();
    for (command, (name, input, output)) in (0..).zip(&history) {
        events.extend([step(command, name.as_str(), input), done(command, output)]);
    }
    let before = "pending at 4.16.21";
    let during = "updating 4.16.21 to 4.17.12";
    let after = "updated 4.17.12";
    for (count, control_plane, pool) in [
        (3, before, before),
        (4, during, before),
        (6, after, before),
        (8, after, during),
        (10, after, before),
        (11, after, during),
        (12, after, after),
    ] {
        let run = scene::model("hosted-update", &json!({}), &events[..count]);
        let expected = [format!("control plane {control_plane}"), format!("pool a {pool}")];
        assert_eq!(rows(&run), expected, "after {count} events");
    }
}

#[test]
fn a_note_of_windlass_leaves_that_of_a_person_in_view() {
    let note = |by: &str| json!({"NoteAdded": {"by": by, "text": "hello"}});
    let run = after_hop(&[note("ben"), note("windlass")]);
    assert_eq!(run.note.unwrap().by, "ben");
}

#[test]
fn a_note_does_not_make_the_table_younger() {
    let run = after_hop(&[json!({"NoteAdded": {"by": "ben", "text": "hello"}})]);
    assert_eq!(ClusterProgress::of(&run, minute(600)).as_of, Some(minute(60)));
    assert_eq!(release_reached(&run.view), Some(("4.16.25".to_owned(), minute(60))));
}

#[test]
fn a_migration_has_its_phase_and_counts_the_nodes_that_have_rebooted() {
    let boots = json!([{"node": "a", "boot_id": "old-1"}, {"node": "b", "boot_id": "old-2"}]);
    let events = [
        node("a", "settled", "old", None),
        node("b", "settled", "old", None),
        step(0, "switch-network-plugin", &json!({})),
        done(0, &Value::Null),
        step(1, "await-reboots", &json!({"boots": boots, "outage_minutes": 60})),
        node("a", "settled", "new", None),
    ];
    let after = |workflow, count| rows(&scene::model(workflow, &json!({}), &events[..count]));
    assert_eq!(
        after("sdn-to-ovn", 6),
        [
            "prepare nodes done 2 of 2 nodes",
            "switch network done",
            "reboot nodes under way 1 of 2 nodes 1 under way",
            "clean up pending",
        ]
    );
    let skip =
        json!({"StepSkipped": {"command": 1, "output": null, "by": "ana", "reason": "lost"}});
    let skipped = scene::model("sdn-to-ovn", &json!({}), &[&events[..], &[skip]].concat());
    assert_eq!(rows(&skipped)[2], "reboot nodes done 1 of 2 nodes");
    assert_eq!(
        after("ovn-to-sdn", 4),
        [
            "switch network done",
            "reboot nodes pending 0 of 2 nodes",
            "update nodes pending 0 of 2 nodes",
            "clean up pending",
        ]
    );
}

#[test]
fn a_plan_knows_the_steps_that_reboot() {
    let seen: PoolProgress = serde_json::from_value(round(1, &json!({}))).unwrap();
    let rounds = json!({"seen": seen, "goal": "room"});
    let rounds: AwaitRound = serde_json::from_value(rounds).unwrap();
    let whole: AwaitPool = serde_json::from_value(json!({"pool": "worker"})).unwrap();
    for summary in [rounds.released_summary(), whole.released_summary()] {
        assert_eq!(scene::planned(&summary, 1).pool.as_deref(), Some("worker"));
    }
    let hop: AwaitControlPlane = serde_json::from_value(release("4.16.25")).unwrap();
    assert!(scene::planned(&hop.released_summary(), 1).is_hop());
}
