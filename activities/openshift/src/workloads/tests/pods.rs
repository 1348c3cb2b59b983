//! When a failure began, and the harm that no pod shows by staying down.

use super::*;

fn with_container(pod: Value, container: &Value) -> Value {
    with(pod, &json!({"status": {"containerStatuses": [container]}}))
}

/// A ready pod of `shop/cart`, whose last run was between these minutes.
fn ran(node: usize, restarts: u32, from: i64, until: i64) -> Value {
    let ended = json!({"startedAt": time(from), "finishedAt": time(until), "reason": "OOMKilled"});
    let container = json!({
        "restartCount": restarts,
        "state": {"running": {"startedAt": time(until)}},
        "lastState": {"terminated": ended},
    });
    with_container(ready("shop/cart", node), &container)
}

/// A pod of `shop/cart` without a probe, which has just crashed at that minute.
fn backing_off(node: usize, restarts: u32, minute: i64, delay: &str) -> Value {
    let message = format!("back-off {delay} restarting failed container=app");
    let container = json!({
        "restartCount": restarts,
        "state": {"waiting": {"reason": "CrashLoopBackOff", "message": message}},
        "lastState": {"terminated": {"startedAt": time(minute), "finishedAt": time(minute)}},
    });
    let pod = unready_since(ready("shop/cart", node), minute, "ContainersNotReady");
    with_container(pod, &container)
}

/// The pod as that of a DaemonSet, which has outlived its node's reboot.
fn daemon(pod: Value) -> Value {
    let pod = with(pod, &json!({"status": {"startTime": time(-9000)}}));
    owned_by(pod, "DaemonSet", "agent")
}

fn beside_old(pod: Value) -> [Value; 2] {
    [pod, ready("shop/cart", OLD)]
}

#[test]
fn a_crash_loop_is_dated_by_its_own_restarts() {
    for (case, pod, expected) in [
        ("it has served first", backing_off(0, 2, 40, "40s"), Waits),
        ("old restarts", backing_off(0, 40, 40, "1m20s"), Waits),
        ("from its start", backing_off(0, 10, 40, "5m0s"), Asks),
        ("two restarts, and then peace", ran(0, 2, 14, 23), Waits),
    ] {
        let pods = beside_old(pod);
        let found = Scene::before(&protected(), &pods).see(LATER, &pods);
        assert_eq!(found, expected, "{case}");
    }

    let mut scene = Scene::before(&json!({}), &cart(0, 1));
    assert_eq!(scene.see(30, &[ran(OLD, 40, -300, -299)]), Nothing);
    let looping = |restarts, minute| [backing_off(OLD, restarts, minute, "5m0s")];
    assert_eq!(scene.see(100, &looping(45, 100)), Nothing, "five minutes");
    assert_eq!(scene.see(115, &looping(48, 115)), Named, "twenty minutes");
}

/// Catches: the last wait ends between two reads, and the result omits the workload.
#[test]
fn a_young_failure_is_read_as_soon_as_it_has_lasted() {
    let mut scene = Scene::before(&json!({}), &cart(1, 1));
    assert_eq!(scene.see(STARTED + 19, &cart(1, 1)), Nothing);
    let due = scene.tracker.workloads_due(&scene.comparison, at(STARTED + 20));
    assert_eq!(due.len(), 1);
}

#[test]
fn one_crash_after_a_reboot_is_no_loop() {
    let pods = beside_old(ran(0, 4, RETURNED, RETURNED + 9)).map(daemon);
    let mut scene = Scene::before(&protected(), &pods);
    assert_eq!(scene.see(RETURNED + 22, &pods), Nothing);
    assert!(scene.tracker.workloads.is_empty());
}

#[test]
fn a_pod_that_keeps_restarting_on_an_updated_node_is_only_named() {
    let killed = beside_old(ran(0, 3, 34, 45));
    check("three kills", 50, &killed, [Named; 2]);
    check("short runs", 40, &[ran(0, 3, 29, 38)], [Named; 2]);
    check("the kills are over", 70, &killed, [Nothing; 2]);
    for (case, pod) in [
        ("two kills", ran(0, 2, 34, 45)),
        ("an old node", ran(OLD, 3, 34, 45)),
        ("a short loop, and one kill", ran(0, 6, 15, 45)),
        ("a reboot, and two kills", daemon(ran(0, 3, 34, 45))),
    ] {
        check(case, 50, &[pod], [Nothing; 2]);
    }

    let before = [ran(OLD, 9, -40, -5)];
    let mut scene = Scene::new(&json!({}), &nodes(NODES, 0), &before);
    scene.change_runner();
    assert_eq!(scene.see(50, &killed), Nothing, "it always did");

    let before = [daemon(ran(0, 5, -900, -800))];
    let mut scene = Scene::new(&json!({}), &nodes(NODES, 0), &before);
    assert_eq!(scene.see(50, &[daemon(ran(0, 8, 25, 45))]), Nothing);
    assert_eq!(scene.see(70, &[daemon(ran(0, 9, 45, 65))]), Named);

    let mut scene = Scene::before(&protected(), &killed);
    scene.see(50, &killed);
    let line = "Deployment shop/cart: 1 of 2 pods restarting again and again since worker-0 was \
                updated (OOMKilled)";
    assert_eq!(scene.comparison.worse.lines(), [line]);
    assert!(scene.comparison.guarded_workloads().is_empty());
    scene.change_runner();
    let blip = beside_old(backing_off(0, 4, 57, "10s"));
    assert_eq!(scene.see(57, &blip), Named);
    let mut failures = scene.tracker.workloads.values();
    assert_eq!(failures.next().map(|it| it.since), Some(at(57)));
}

fn replica_set(wanted: u32, created: u32, failure: Option<(i64, &str)>) -> Value {
    let condition = failure.map(|(minute, message)| {
        json!({
            "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate",
            "message": message, "lastTransitionTime": time(minute),
        })
    });
    json!({
        "kind": "ReplicaSet",
        "metadata": {"namespace": "shop", "name": "cart-7d9", "labels": {"pod-template-hash": "7d9"}},
        "spec": {"replicas": wanted},
        "status": {"replicas": created, "conditions": Vec::from_iter(condition)},
    })
}

/// The verdicts without `--protect` and with it, for `shop/cart` that had three pods.
#[track_caller]
fn check_cart(case: &str, objects: &[Value], expected: [Verdict; 2]) {
    let see = |it| Scene::before(&it, &cart(0, 3)).see(LATER, objects);
    assert_eq!([json!({}), protected()].map(see), expected, "{case}");
}

/// upstream: replica-failure
#[test]
fn a_pod_that_admission_refuses_is_down() {
    let (denied, quota) = ("denied the request", "exceeded quota: compute");
    for (case, wanted, left, failure, expected) in [
        ("all are gone", 3, 0, Some((5, denied)), [KeepsWayBack, Asks]),
        ("two are gone", 3, 1, Some((5, denied)), [Named, Asks]),
        ("a short outage", 3, 1, Some((35, denied)), [Nothing, Waits]),
        ("a scale-up", 6, 3, Some((5, denied)), [Nothing; 2]),
        ("a scale-up into a quota", 6, 3, Some((5, quota)), [Nothing; 2]),
        ("scaled to zero", 0, 0, None, [Nothing; 2]),
    ] {
        let mut objects = cart(0, left as usize);
        objects.push(replica_set(wanted, left, failure));
        check_cart(case, &objects, expected);
    }

    let mut scene = Scene::before(&json!({}), &cart(0, 3));
    scene.change_runner();
    let full = [cart(0, 3), vec![replica_set(6, 3, Some((5, quota)))]].concat();
    assert_eq!(scene.see(LATER, &full), Nothing, "a new runner");
    let gone = [replica_set(6, 0, Some((5, quota)))];
    assert_eq!(scene.see(LATER + 1, &gone), Nothing, "it has just begun");
    assert_eq!(scene.see(LATER + 21, &gone), KeepsWayBack);
    assert!(scene.comparison.worse.lines()[0].contains(": 0 of 3 pods ready since "));
    assert_eq!(scene.see(LATER + 22, &full), Nothing, "they are back");
}

#[test]
fn a_stateful_set_lacks_a_pod_unless_it_waits_for_another() {
    let member = |pod| {
        let labels = json!({"pod-template-hash": null, "controller-revision-hash": "db-1"});
        let pod = with(pod, &json!({"metadata": {"labels": labels}}));
        owned_by(pod, "StatefulSet", "db")
    };
    let set = json!({
        "kind": "StatefulSet",
        "metadata": {"namespace": "shop", "name": "db"},
        "spec": {"replicas": 2},
        "status": {"replicas": 1, "updateRevision": "db-1"},
    });
    let probe = json!({"startupProbe": {"periodSeconds": 60, "failureThreshold": 90}});
    let slow = with(unready("shop/db", 0), &json!({"spec": {"containers": [probe]}}));
    let before = vec![member(ready("shop/db", OLD)); 2];
    for (other, expected) in [(ready("shop/db", OLD), Named), (slow, Nothing)] {
        let mut scene = Scene::before(&json!({}), &before);
        let objects = [member(other), set.clone()];
        assert_eq!(scene.see(LATER, &objects), Nothing);
        assert_eq!(scene.see(LATER + 20, &objects), expected);
    }
}

fn refused(node: usize, minute: i64) -> Value {
    let mut pod = ready("shop/cart", node);
    pod["status"] = json!({
        "phase": "Failed", "reason": "SysctlForbidden", "message": "Pod was rejected: no",
        "startTime": time(minute),
    });
    pod
}

/// upstream: kubelet-refuses-pods
#[test]
fn a_pod_that_its_kubelet_keeps_refusing_is_down() {
    let until = |end: i64| (STARTED..=end).step_by(2).map(|it| refused(0, it)).collect();
    let mut next = ready("shop/cart", 0);
    next["metadata"]["creationTimestamp"] = time(LATER);
    next["status"] = json!({"phase": "Pending"});
    let set = || vec![replica_set(3, 3, None)];
    for (case, parts, expected) in [
        ("two of three", [until(LATER), cart(0, 1), set()], [Named, Asks]),
        ("no owner", [until(LATER), cart(0, 1), vec![next]], [Named, Asks]),
        ("it runs elsewhere", [until(LATER), cart(0, 3), set()], [Nothing; 2]),
        ("leftovers", [until(30), cart(0, 1), vec![]], [Nothing; 2]),
        ("only one", [vec![refused(0, LATER)], cart(0, 1), set()], [Nothing; 2]),
    ] {
        check_cart(case, &parts.concat(), expected);
    }

    let replaced = |minute| {
        let pods = (0..3).map(|node| refused(node, minute)).chain(cart(0, 1));
        pods.map(|it| owned_by(it, "DaemonSet", "agent")).collect::<Vec<_>>()
    };
    let mut scene = Scene::before(&json!({}), &replaced(0));
    assert_eq!(scene.see(15, &replaced(14)), Waits);
    assert_eq!(scene.see(35, &replaced(34)), Asks, "a new pod is no new failure");
}

/// upstream: io-error-pauses-vms
#[test]
fn a_vm_is_down_if_an_io_error_has_paused_it() {
    let pod = unready_since(ready("shop/vm", 0), STARTED, "ReadinessGatesNotReady");
    let labels = json!({"metadata": {"labels": null}});
    let pod = owned_by(with(pod, &labels), "VirtualMachineInstance", "vm");
    for (reason, node, expected) in [
        ("PausedIOError", "worker-0", Named),
        ("PausedIOError", "worker-1", Nothing),
        ("PausedByUser", "worker-0", Nothing),
    ] {
        let paused = json!({"type": "Paused", "status": "True", "reason": reason});
        let machine = json!({
            "kind": "VirtualMachineInstance",
            "metadata": {"namespace": "shop", "name": "vm"},
            "status": {"nodeName": node, "conditions": [paused]},
        });
        let mut scene = Scene::before(&json!({}), std::slice::from_ref(&pod));
        let found = scene.see(LATER, &[pod.clone(), machine]);
        assert_eq!(found, expected, "{reason} on {node}");
    }
}

#[test]
fn a_daemon_set_that_fails_on_three_updated_nodes_and_no_old_one_stops_a_run() {
    let (default, warn) = (json!({}), json!({"mode": "warn"}));
    let (crash, pull) = ("CrashLoopBackOff", "ImagePullBackOff");
    for (case, settings, failing, reason, minute, expected) in [
        ("three", &default, &[0, 1, 2][..], crash, LATER, Asks),
        ("that has just begun", &default, &[0, 1, 2], crash, 15, Waits),
        ("two", &default, &[0, 1], crash, LATER, Named),
        ("an old one too", &default, &[0, 1, 2, OLD], crash, LATER, Named),
        ("a rate limit", &default, &[0, 1, 2], pull, LATER, Named),
        ("--workloads warn", &warn, &[0, 1, 2], crash, LATER, Named),
    ] {
        let pod = |node| {
            if failing.contains(&node) {
                waiting("logs/agent", node, reason)
            } else {
                ready("logs/agent", node)
            }
        };
        let pods: Vec<Value> = (0..NODES).map(pod).map(daemon).collect();
        let found = Scene::before(settings, &pods).see(minute, &pods);
        assert_eq!(found, expected, "{case}");
    }
}

#[test]
fn an_owners_name_and_kind_are_cut() {
    let long = |end| format!("{}{end}", "x".repeat(100_000));
    let of = |end| view(&owned_by(ready("shop/cart", 0), &long('k'), &long(end)));
    let [one, other] = ['a', 'b'].map(|end| WorkloadName::of(&of(end)).unwrap());
    assert!(json!(one).to_string().len() < 500);
    assert_ne!(one.id, other.id);
}
