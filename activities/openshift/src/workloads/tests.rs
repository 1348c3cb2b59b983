//! What must stop a run, and what must not. `tests/tests/system/worse.rs` has the rows that need a
//! whole run.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_cluster::Snapshot;
use windlass_cluster::testing::fixtures::at;
use windlass_cluster::views::{Node, View as _};

use super::nodes::old_nodes;
use super::owners::Owners;
use super::report::Origin;
use super::tracker::Tracker;
use super::*;

mod pods;

/// The work begins at minute 0. Nodes return at 10, and their new pods start at 12.
const RETURNED: i64 = 10;
const STARTED: i64 = 12;
const LATER: i64 = 40;

/// The nodes 0 to 4 are updated, and these are not.
const OLD: usize = 5;
const NODES: usize = 10;

fn time(minute: i64) -> Value {
    at(minute).to_string().into()
}

fn node(number: usize, boot: &str, ready: &str, since: i64) -> Value {
    json!({
        "metadata": {"name": format!("worker-{number}"), "creationTimestamp": time(-9000)},
        "status": {
            "nodeInfo": {"bootID": boot},
            "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": time(since)}],
        },
    })
}

/// So many nodes, of which the first have returned from their update.
fn nodes(all: usize, updated: usize) -> Vec<Value> {
    let one = |number| {
        if number < updated {
            node(number, "new", "True", RETURNED)
        } else {
            node(number, "old", "True", -500)
        }
    };
    (0..all).map(one).collect()
}

fn with(mut object: Value, patch: &Value) -> Value {
    json_patch::merge(&mut object, patch);
    object
}

/// A ready pod of the Deployment `NAMESPACE/NAME`.
fn ready(workload: &str, node: usize) -> Value {
    let (namespace, name) = workload.split_once('/').unwrap();
    let started = time(if node < OLD { STARTED } else { -400 });
    let set = format!("{name}-7d9");
    json!({
        "metadata": {
            "namespace": namespace,
            "creationTimestamp": started,
            "labels": {"pod-template-hash": "7d9"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": set, "uid": "u"}],
        },
        "spec": {"nodeName": format!("worker-{node}"), "containers": [{}]},
        "status": {
            "phase": "Running",
            "startTime": started,
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": started}],
        },
    })
}

fn unready_since(pod: Value, minute: i64, reason: &str) -> Value {
    let condition = json!({"type": "Ready", "status": "False", "reason": reason, "lastTransitionTime": time(minute)});
    with(pod, &json!({"status": {"conditions": [condition]}}))
}

fn unready(workload: &str, node: usize) -> Value {
    unready_since(ready(workload, node), STARTED, "ContainersNotReady")
}

fn waiting(workload: &str, node: usize, reason: &str) -> Value {
    let container = json!({"restartCount": 6, "state": {"waiting": {"reason": reason}}});
    let status = json!({"status": {"containerStatuses": [container]}});
    with(unready(workload, node), &status)
}

fn crashing(workload: &str, node: usize) -> Value {
    waiting(workload, node, "CrashLoopBackOff")
}

/// Ready, because its container has started again at that minute. Its last run took a minute.
fn restarted(workload: &str, node: usize, minute: i64) -> Value {
    let container = json!({
        "restartCount": 8,
        "state": {"running": {"startedAt": time(minute)}},
        "lastState": {"terminated": {"startedAt": time(minute - 6), "finishedAt": time(minute - 5)}},
    });
    let status = json!({"status": {"containerStatuses": [container]}});
    with(ready(workload, node), &status)
}

fn owned_by(pod: Value, kind: &str, name: &str) -> Value {
    let owner = json!({"apiVersion": "v1", "kind": kind, "name": name, "uid": "u"});
    with(pod, &json!({"metadata": {"ownerReferences": [owner]}}))
}

/// `shop/cart`, with so many pods that crash on updated nodes, and so many that are ready on old ones.
fn cart(crash: usize, ready_on_old: usize) -> Vec<Value> {
    let crashing = (0..crash).map(|number| crashing("shop/cart", number % OLD));
    let ready = (0..ready_on_old).map(|_| ready("shop/cart", OLD));
    crashing.chain(ready).collect()
}

/// Single replicas in namespaces of their own, all on updated nodes. The first are made by `broken`.
fn singles(all: usize, failing: usize, broken: fn(&str, usize) -> Value) -> Vec<Value> {
    let one = |number| {
        let make = if number < failing { broken } else { ready };
        make(&format!("team-{number}/app"), number % OLD)
    };
    (0..all).map(one).collect()
}

/// A run's comparison, and its runner's memory.
struct Scene {
    comparison: Comparison,
    tracker: Tracker,
}

impl Scene {
    fn new(settings: &Value, nodes: &[Value], pods: &[Value]) -> Self {
        let settings = serde_json::from_value(settings.clone()).unwrap();
        let mut scene = Self {
            comparison: Comparison::new(settings, Place::Listed),
            tracker: Tracker::default(),
        };
        scene.comparison.take_in(WorkloadsRead {
            at: Some(at(0)),
            old_nodes: old_nodes(&snapshot(nodes), &Comparison::default()),
            ..WorkloadsRead::default()
        });
        scene.list(0, nodes, pods);
        scene
    }

    /// Each of these `pods` belongs to a workload that has run before the work.
    fn before(settings: &Value, pods: &[Value]) -> Self {
        let sound = ready("any/any", OLD);
        let sound = |pod: &Value| {
            let mut pod = pod.clone();
            pod["spec"]["nodeName"] = sound["spec"]["nodeName"].clone();
            pod["status"] = sound["status"].clone();
            pod
        };
        let pods: Vec<Value> = pods.iter().map(sound).collect();
        Self::new(settings, &nodes(NODES, 0), &pods)
    }

    /// Those of the `pods` that have a kind are owners.
    fn list(&mut self, minute: i64, nodes: &[Value], pods: &[Value]) {
        let Self { comparison, tracker } = self;
        tracker.see_nodes(&snapshot(nodes), comparison, at(minute));
        let mut census = tracker.census(comparison, at(minute));
        let mut owners = Owners::default();
        for object in pods {
            match object["kind"].as_str() {
                Some("ReplicaSet") => owners.add_replica_set(&view(object)),
                Some("StatefulSet") => owners.add_stateful_set(&view(object)),
                Some(_) => owners.add_machine(&view(object)),
                None => census.count(&view(object)),
            }
        }
        census.add_owners(&owners);
        let (tallies, restarts) = (census.tallies, census.restarts);
        tracker.note_restarts(restarts, true);
        let mut read = tracker.take_list(tallies, comparison, at(minute));
        read.changes = tracker.changes(comparison, true);
        // As a history keeps it.
        comparison.take_in(serde_json::from_value(json!(read)).unwrap());
    }

    fn see(&mut self, minute: i64, pods: &[Value]) -> Verdict {
        self.list(minute, &nodes(NODES, OLD), pods);
        self.verdict()
    }

    fn change_runner(&mut self) {
        self.tracker = Tracker::of_history(&self.comparison);
    }

    fn verdict(&self) -> Verdict {
        let comparison = &self.comparison;
        let mut workloads = comparison.worse.workloads.iter();
        if !comparison.stops(false).findings().is_empty() {
            Asks
        } else if workloads.any(|it| it.stop == Some(WorkloadStop::Soon)) {
            Waits
        } else if !comparison.stops(true).findings().is_empty() {
            KeepsWayBack
        } else if comparison.worse.summary().is_some() {
            Named
        } else {
            Nothing
        }
    }
}

fn view<K: serde::de::DeserializeOwned>(object: &Value) -> K {
    serde_json::from_value(object.clone()).unwrap()
}

fn snapshot(nodes: &[Value]) -> Snapshot {
    let nodes = nodes.iter().map(|it| {
        let node: Node = serde_json::from_value(it.clone()).unwrap();
        (node.name().to_owned(), Arc::new(node))
    });
    Snapshot { nodes: Arc::new(nodes.collect()), ..Snapshot::default() }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verdict {
    Nothing,
    Named,
    /// It is named, and the run asks before a step that can't be undone.
    KeepsWayBack,
    /// The next round waits, and no one is called.
    Waits,
    Asks,
}
use Verdict::{Asks, KeepsWayBack, Named, Nothing, Waits};

fn protected() -> Value {
    json!({"protect": ["sh*"]})
}

/// The verdicts without `--protect`, and with it.
#[track_caller]
fn check(case: &str, minute: i64, pods: &[Value], expected: [Verdict; 2]) {
    let found = [json!({}), protected()].map(|it| Scene::before(&it, pods).see(minute, pods));
    assert_eq!(found, expected, "{case}");
}

#[test]
fn these_workloads_stop_a_run() {
    check("two of six crash", LATER, &cart(2, 4), [Named, Asks]);
    check("one of two crashes", LATER, &cart(1, 1), [Named, Asks]);
    check("that has just begun", 15, &cart(1, 1), [Nothing, Waits]);
    check("all have crashed", LATER, &cart(6, 0), [KeepsWayBack, Asks]);
    let no_volume = |name: &str, node| waiting(name, node, "ContainerCreating");
    let pods = singles(100, 10, no_volume);
    check("a storage driver fails", LATER, &pods, [Asks, Asks]);
    let pods: Vec<Value> = (0..4).map(|node| unready("db/web", node)).collect();
    check("four pods are cut off", LATER, &pods, [KeepsWayBack; 2]);
    let pods = [restarted("shop/cart", 0, LATER), ready("shop/cart", OLD)];
    check("a crash loop that is ready", LATER, &pods, [Named, Asks]);
    let pods = [waiting("shop/cart", 0, "ImagePullBackOff"), ready("shop/cart", OLD)];
    check("an image that can't be pulled", LATER, &pods, [Named, Asks]);
}

#[test]
fn these_workloads_stop_no_run() {
    let pods = [unready("shop/cart", 0), unready("shop/cart", 1), ready("shop/cart", OLD)];
    check("a start of 15 minutes", STARTED + 15, &pods, [Nothing; 2]);
    let probe = json!({"startupProbe": {"periodSeconds": 60, "failureThreshold": 45}});
    let pods = pods.map(|it| with(it, &json!({"spec": {"containers": [probe]}})));
    check("a start within its probe", LATER, &pods, [Nothing; 2]);
    let pods = [restarted("shop/cart", 0, 30), ready("shop/cart", OLD)];
    check("crashes that are over", LATER, &pods, [Nothing; 2]);
    let mut pods = [restarted("shop/cart", 0, LATER), ready("shop/cart", OLD)];
    let ended = &mut pods[0]["status"]["containerStatuses"][0]["lastState"]["terminated"];
    ended["exitCode"] = json!(255);
    ended["reason"] = json!("Unknown");
    check("two reboots in a row", LATER, &pods, [Nothing; 2]);
    let unplaced = with(unready("shop/cart", 0), &json!({"spec": {"nodeName": null}}));
    let pods = [unplaced, ready("shop/cart", OLD)];
    check("a wait for room", STARTED + 15, &pods, [Nothing; 2]);
    check("a long wait for room", LATER, &pods, [Named; 2]);
    let pods = singles(100, 1, crashing);
    check("one single replica in a hundred", LATER, &pods, [Named; 2]);
    check("a single replica", LATER, &cart(1, 0), [Named; 2]);
    let mut pods = cart(2, 50);
    pods.extend((0..48).map(|number| ready("shop/cart", number % OLD)));
    check("two of 100 replicas", LATER, &pods, [Named; 2]);
    let paused = unready_since(ready("shop/vm", 0), STARTED, "ReadinessGatesNotReady");
    let pods = [owned_by(paused, "VirtualMachineInstance", "vm")];
    check("a paused VM", LATER, &pods, [Nothing; 2]);
    let pods = cart(2, 0).into_iter().map(|it| owned_by(it, "Job", "report"));
    check("a Job", LATER, &pods.collect::<Vec<_>>(), [Nothing; 2]);
    let late = |node| unready_since(ready("shop/cart", node), 100, "ContainersNotReady");
    let pods = [late(0), late(1), ready("shop/cart", OLD)];
    check("pods that have served first", 130, &pods, [Named; 2]);
}

/// Catches: slow pods and one dead replica add up to a broad failure.
#[test]
fn slow_pods_make_no_failure_broad() {
    let slow = |name: &str, node| {
        let pod = unready_since(ready(name, node), LATER - 10, "ContainersNotReady");
        with(pod, &json!({"status": {"startTime": time(LATER - 10)}}))
    };
    let mut pods = singles(10, 8, slow);
    pods.push(crashing("db/main", 0));
    check("slow starts", LATER, &pods, [Named; 2]);
}

#[test]
fn a_database_outage_is_named_also_once_its_pods_have_moved() {
    let apps = ["shop/cart", "shop-1/web", "shop-2/api"];
    let on = |nodes: [usize; 2]| -> Vec<Value> {
        let pods = apps.iter().flat_map(|app| nodes.map(|node| unready(app, node)));
        pods.collect()
    };
    let mut scene = Scene::before(&protected(), &on([0, OLD]));
    assert_eq!(scene.see(LATER, &on([0, OLD])), Named);
    scene.change_runner();
    assert_eq!(scene.see(LATER + 30, &on([0, 1])), Named);
    assert_eq!(scene.see(LATER + 60, &on([0, 1])), KeepsWayBack);
}

#[test]
fn what_has_not_run_before_or_has_no_pods_is_not_named() {
    let before = [crashing("shop/cart", OLD), crashing("shop/cart", OLD)];
    let before = before.map(|it| unready_since(it, -300, "ContainersNotReady"));
    let mut scene = Scene::new(&protected(), &nodes(NODES, 0), &before);
    assert_eq!(scene.see(LATER, &cart(2, 0)), Nothing, "crashed before");

    let revised = |pod| {
        let pod = owned_by(pod, "ReplicaSet", "cart-f00");
        with(pod, &json!({"metadata": {"labels": {"pod-template-hash": "f00"}}}))
    };
    let mut pods: Vec<Value> = cart(2, 0).into_iter().map(revised).collect();
    pods.extend(cart(0, 2));
    let mut scene = Scene::before(&protected(), &cart(0, 2));
    assert_eq!(scene.see(LATER, &pods), Nothing, "a bad revision");
    assert_eq!(scene.see(LATER + 1, &cart(2, 2)), Asks);
    assert_eq!(scene.see(LATER + 2, &[]), Nothing, "scaled to zero, or deleted");
}

#[test]
fn a_failure_outlasts_a_night_and_a_runner_until_it_heals() {
    let mut scene = Scene::before(&protected(), &cart(0, 6));
    assert_eq!(scene.see(LATER, &cart(6, 0)), Asks);
    let line =
        "Deployment shop/cart: 0 of 6 pods ready since worker-0 was updated (CrashLoopBackOff)";
    assert_eq!(scene.comparison.worse.lines(), [line]);
    scene.comparison.calm_since = Some(at(LATER));
    scene.change_runner();
    assert_eq!(scene.see(1440, &cart(6, 0)), Asks);
    assert_eq!(scene.see(1441, &cart(0, 6)), Nothing);
}

#[test]
fn a_failure_that_begins_at_rest_keeps_no_way_back() {
    let late = |node| unready_since(ready("shop/cart", node), 600, "ContainersNotReady");
    let pods = [late(OLD), late(OLD)];
    for (calm, expected) in [(590, KeepsWayBack), (100, Named)] {
        let mut scene = Scene::before(&protected(), &pods);
        scene.comparison.calm_since = Some(at(calm));
        assert_eq!(scene.see(680, &pods), expected, "calm since {calm}");
    }
}

#[test]
fn only_a_workload_that_the_work_has_left_without_a_ready_pod_is_an_outage() {
    let at_rest = |node| unready_since(ready("shop/cart", node), 600, "ContainersNotReady");
    let (default, warn) = (json!({}), json!({"mode": "warn"}));
    for (case, settings, minute, pods, is_outage) in [
        ("all have crashed", &default, LATER, cart(2, 0), true),
        ("one is ready", &default, LATER, cart(5, 1), false),
        ("a single replica", &default, LATER, cart(1, 0), false),
        ("it has just begun", &default, 15, cart(2, 0), false),
        ("--workloads warn", &warn, LATER, cart(2, 0), false),
        ("at rest", &default, 680, vec![at_rest(OLD); 2], false),
    ] {
        let mut scene = Scene::before(settings, &pods);
        scene.comparison.calm_since = (minute > 100).then_some(at(100));
        scene.see(minute, &pods);
        let outage = scene.comparison.left_outage().map(|it| it.to_string());
        let expected = is_outage.then_some("Deployment shop/cart has no ready pod");
        assert_eq!(outage.as_deref(), expected, "{case}");
    }
}

#[test]
fn a_lost_node_is_an_outage_only_while_it_is_down() {
    for (fate, expected) in
        [("down", Some("node worker-0 is down")), ("back", None), ("deleted", None)]
    {
        let mut scene = Scene::before(&json!({"mode": "warn"}), &[]);
        let lost = json!([{"node": "worker-0", "since": at(20), "fate": fate}]);
        scene.comparison.worse.nodes = serde_json::from_value(lost).unwrap();
        let outage = scene.comparison.left_outage().map(|it| it.to_string());
        assert_eq!(outage.as_deref(), expected, "{fate}");
    }
}

#[test]
fn a_pod_that_went_down_at_rest_excuses_no_others() {
    let at_rest = unready_since(ready("shop/cart", OLD), -100, "ContainersNotReady");
    let beside = |others: Vec<Value>| [vec![at_rest.clone()], others].concat();
    for (case, calm, at_work, expected) in [
        ("it has only moved", None, cart(1, 5), Named),
        ("others fail too", None, beside(cart(3, 2)), Asks),
        ("they fail at rest", Some(at(-200)), beside(cart(3, 2)), Named),
    ] {
        let mut scene = Scene::before(&protected(), &cart(0, 6));
        scene.comparison.calm_since = Some(at(-200));
        scene.list(25, &nodes(NODES, 0), &beside(cart(0, 5)));
        assert_eq!(scene.comparison.worse.workloads[0].origin, Origin::Later);
        scene.comparison.calm_since = calm;
        scene.change_runner();
        assert_eq!(scene.see(LATER + 10, &at_work), expected, "{case}");
    }
}

#[test]
fn one_pod_is_enough_on_a_canary_until_the_other_nodes_roll() {
    let mut pods = cart(1, 5);
    pods.extend([1, 2, 3].map(|node| ready("shop/cart", node)));
    for (is_past_canaries, expected) in [(false, Asks), (true, Named)] {
        let mut scene = Scene::before(&json!({}), &pods);
        scene.comparison.canaries = ["worker-0".into()].into();
        scene.comparison.is_past_canaries = is_past_canaries;
        assert_eq!(scene.see(LATER, &pods), expected);
    }
    let mut scene = Scene::before(&json!({}), &cart(1, 5));
    scene.comparison.is_canary_cluster = true;
    assert_eq!(scene.see(LATER, &cart(1, 5)), Asks);
}

#[test]
fn warn_overrules_protect_and_only_names() {
    let settings = json!({"mode": "warn", "protect": ["shop"]});
    let mut pods = singles(10, 10, crashing);
    pods.extend(cart(6, 0));
    assert_eq!(Scene::before(&settings, &pods).see(LATER, &pods), Named);
}

#[test]
fn an_acceptance_covers_its_own_workloads_and_not_the_way_back() {
    let mut pods = singles(10, 3, crashing);
    pods.extend(cart(2, 0));
    let mut scene = Scene::before(&json!({}), &pods);
    assert_eq!(scene.see(LATER, &pods), Asks);
    let asked = scene.comparison.stops(false).findings();
    scene.comparison.accepted = asked.into_iter().map(|it| it.key).collect();
    for (failing, expected) in [(4, KeepsWayBack), (6, Asks)] {
        let pods = [singles(10, failing, crashing), cart(2, 0)].concat();
        assert_eq!(scene.see(LATER + 1, &pods), expected, "{failing} fail");
    }
}

#[test]
fn rounds_wait_for_twenty_minutes_in_four_hours() {
    for (ended, seconds, expected) in [(14, 600, Waits), (14, 1200, Nothing), (-230, 1200, Waits)] {
        let mut scene = Scene::before(&protected(), &cart(1, 1));
        let hold = comparison::RoundHold { at: at(ended), seconds };
        scene.comparison.holds.push(hold);
        assert_eq!(scene.see(15, &cart(1, 1)), expected, "{ended} {seconds}");
    }
}

/// So many updated nodes, of which the first go down at minute 15. Returns them as they are then.
fn dying(updated: usize, dead: usize, patch: &Value) -> (Scene, Vec<Value>) {
    let mut scene = Scene::new(&json!({}), &nodes(updated + 1, 0), &[]);
    let mut all = nodes(updated + 1, updated);
    scene.list(RETURNED, &all, &[]);
    for (number, one) in all.iter_mut().enumerate().take(dead) {
        *one = with(node(number, "new", "Unknown", 15), patch);
    }
    (scene, all)
}

#[test]
fn two_lost_nodes_stop_a_run_if_they_are_a_tenth() {
    let cordon = |minute| {
        let taint = json!({"key": "node.kubernetes.io/unschedulable", "timeAdded": time(minute)});
        json!({"spec": {"unschedulable": true, "taints": [taint]}})
    };
    let spot = json!({"metadata": {"labels": {"machine.openshift.io/interruptible-instance": ""}}});
    let scaled = json!({"spec": {"taints": [{"key": "ToBeDeletedByClusterAutoscaler"}]}});
    let disrupted = json!({"spec": {"taints": [{"key": "karpenter.sh/disrupted"}]}});
    let capacity = |kind| json!({"metadata": {"labels": {"karpenter.sh/capacity-type": kind}}});
    let deleted = |minute| json!({"metadata": {"deletionTimestamp": time(minute)}});
    for (case, updated, dead, patch, minute, expected) in [
        ("Karpenter", 2, 2, disrupted, 20, Nothing),
        ("its spot machines", 2, 2, capacity("spot"), 20, Nothing),
        ("its other machines", 2, 2, capacity("on-demand"), 20, Asks),
        ("deleted, and then shut down", 2, 2, deleted(13), 20, Nothing),
        ("deleted for being down", 2, 2, deleted(18), 20, Asks),
        ("the first", 2, 1, json!({}), 20, Named),
        ("the second", 2, 2, json!({}), 20, Asks),
        ("two of 20", 20, 2, json!({}), 20, Asks),
        ("two of 100", 100, 2, json!({}), 20, Named),
        ("a short outage", 2, 2, json!({}), 19, Nothing),
        ("spot machines", 2, 2, spot, 20, Nothing),
        ("the autoscaler", 2, 2, scaled, 20, Nothing),
        ("drained and shut down", 2, 2, cordon(13), 20, Nothing),
        ("drained by a health check", 2, 2, cordon(20), 21, Asks),
    ] {
        let (mut scene, all) = dying(updated, dead, &patch);
        scene.list(minute, &all, &[]);
        assert_eq!(scene.verdict(), expected, "{case}");
    }
}

#[test]
fn a_replacement_heals_no_lost_node() {
    let (mut scene, mut all) = dying(2, 2, &json!({}));
    scene.list(16, &all, &[]);
    all.splice(..2, [7, 8].map(|it| node(it, "new", "True", 18)));
    scene.list(18, &all, &[]);
    scene.change_runner();
    scene.list(3000, &all, &[]);
    assert_eq!(scene.verdict(), Asks);
    let line = "node worker-0: went down 5 min after its update, and was deleted";
    assert_eq!(scene.comparison.worse.lines()[0], line);
}

#[test]
fn one_lost_canary_stops_a_run_also_under_a_new_runner() {
    let (mut scene, all) = dying(1, 1, &json!({}));
    scene.comparison.canaries = ["worker-0".into()].into();
    scene.change_runner();
    scene.list(60, &all, &[]);
    assert_eq!(scene.verdict(), Asks);
}

#[test]
fn an_old_node_an_outage_and_a_death_hours_later_are_no_losses() {
    let down = |boot, since| vec![node(0, boot, "Unknown", since), node(1, boot, "Unknown", since)];
    let mut scene = Scene::new(&json!({}), &nodes(2, 0), &[]);
    scene.list(30, &down("old", 15), &[]);
    assert_eq!(scene.verdict(), Nothing, "old nodes");

    let (mut scene, _) = dying(2, 0, &json!({}));
    scene.list(200, &down("new", 190), &[]);
    assert_eq!(scene.verdict(), Nothing, "three hours later");

    let (mut scene, all) = dying(2, 2, &json!({}));
    scene.comparison.count_from(at(30));
    scene.list(31, &all, &[]);
    assert_eq!(scene.verdict(), Nothing, "an outage");
}

#[test]
fn a_node_that_never_returns_is_lost() {
    let notes = json!({
        "machineconfiguration.openshift.io/currentConfig": "rendered-worker-a",
        "machineconfiguration.openshift.io/desiredConfig": "rendered-worker-b",
        "machineconfiguration.openshift.io/state": "Working",
    });
    let away = [with(node(0, "old", "Unknown", 5), &json!({"metadata": {"annotations": notes}}))];
    let mut scene = Scene::new(&json!({}), &nodes(1, 0), &[]);
    scene.list(100, &away, &[]);
    assert_eq!(scene.verdict(), Nothing);
    scene.list(130, &away, &[]);
    let lines = scene.comparison.worse.lines();
    assert_eq!(lines, ["node worker-0: did not return from its update"]);
}

#[test]
fn a_node_that_keeps_going_down_after_its_update_is_only_named() {
    let cordoned = json!({"spec": {"unschedulable": true}});
    let spot = json!({"metadata": {"labels": {"karpenter.sh/capacity-type": "spot"}}});
    let plain = json!({});
    for (case, boots, returns, patch, expected) in [
        ("one outage", ["new"; 2], [20, 20], &plain, Nothing),
        ("two outages", ["new"; 2], [20, 35], &plain, Named),
        ("two crashes", ["b", "c"], [20, 35], &plain, Named),
        ("hours later", ["new"; 2], [140, 155], &plain, Nothing),
        ("cordoned reboots", ["b", "c"], [20, 35], &cordoned, Nothing),
        ("a spot machine", ["new"; 2], [20, 35], &spot, Nothing),
    ] {
        let (mut scene, mut all) = dying(2, 0, &plain);
        for (boot, minute) in boots.into_iter().zip(returns) {
            all[0] = with(node(0, boot, "True", minute), patch);
            // An old node is no evidence against the update.
            all[2] = node(2, "old", "True", minute);
            scene.list(minute + 1, &all, &[]);
        }
        assert_eq!(scene.verdict(), expected, "{case}");
        if expected == Named {
            let line = "node worker-0: went down 2 times after its update, and came back each time";
            assert_eq!(scene.comparison.worse.lines(), [line], "{case}");
            assert_eq!(scene.comparison.left_outage(), None, "{case}");
        }
    }
}

#[test]
fn a_new_runner_follows_a_node_whose_reboot_was_too_quick_to_turn_it_unready() {
    let mut scene = Scene::new(&json!({}), &nodes(1, 0), &[]);
    scene.change_runner();
    scene.list(RETURNED, &[node(0, "new", "True", -500)], &[]);
    scene.list(21, &[node(0, "new", "Unknown", 15)], &[]);
    assert_eq!(scene.verdict(), Named);
}

#[test]
fn a_lost_node_that_returns_and_dies_again_is_an_outage() {
    let (mut scene, mut all) = dying(2, 1, &json!({}));
    scene.list(21, &all, &[]);
    for (ready, since, is_outage) in [("True", 25, false), ("Unknown", 35, true)] {
        all[0] = node(0, "new", ready, since);
        scene.list(since + 6, &all, &[]);
        assert_eq!(scene.comparison.left_outage().is_some(), is_outage);
    }
}

#[test]
fn a_young_failure_is_recorded_for_a_gate_and_guards_no_pod() {
    let slow = vec![unready("shop/cart", 0), ready("shop/cart", OLD)];
    for (case, pods, calm, expected) in [
        ("a crash", cart(1, 1), None, 1),
        ("a slow pod during the work", slow.clone(), None, 0),
        ("a slow pod after it", slow, Some(at(19)), 1),
    ] {
        let mut scene = Scene::before(&json!({}), &pods);
        scene.comparison.calm_since = calm;
        assert_eq!(scene.see(20, &pods), Nothing, "{case}");
        assert_eq!(scene.comparison.worse.suspects.len(), expected, "{case}");
        assert!(scene.comparison.guarded_workloads().is_empty(), "{case}");
        scene.see(21, &cart(0, 2));
        assert_eq!(scene.comparison.worse, Worse::default(), "{case}");
    }
}

#[test]
fn only_a_new_pod_of_the_runs_own_rollout_is_followed_and_named() {
    let running = json!({"state": {"running": {"startedAt": time(LATER)}}});
    let running = json!({"status": {"containerStatuses": [running]}});
    let young = with(ready("net/agent", 0), &running);
    let older = json!({"metadata": {"creationTimestamp": time(-400)}});
    let older = with(crashing("net/agent", 0), &older);
    for (case, pod, expected) in [
        ("it crashes", crashing("net/agent", 0), (false, 1)),
        ("it runs", ready("net/agent", 0), (false, 0)),
        ("it has just started", young, (true, 0)),
        ("it finds no room", unready("net/agent", 0), (false, 0)),
        ("it is older than the work", older, (false, 0)),
        ("another workload", crashing("net/other", 0), (false, 0)),
    ] {
        let mut scene = Scene::before(&json!({}), &[]);
        let own = [("net".to_owned(), ["agent".to_owned()].into())];
        scene.comparison.own_rollouts = own.into();
        let mut seen = rollouts::Rollouts::default();
        let pod = serde_json::from_value(pod).unwrap();
        seen.count(&pod, &scene.comparison, at(LATER));
        let is_followed = !seen.undecided.is_empty();
        assert_eq!((is_followed, seen.crashing().len()), expected, "{case}");
    }
}
