//! Applications that fail, start slowly and change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    DEPLOYMENTS, PODS, REPLICASETS, VIRTUALMACHINEINSTANCEMIGRATIONS, VIRTUALMACHINEINSTANCES,
};

use crate::support::{advance_minutes, condition, disturb, request_update, small, start, until};

/// A cluster with two ready pods of `shop/cart`.
async fn with_cart(probe: &str, stateful: bool) -> Sim {
    let sim = start(small(), vec![]);
    let added = json!({
        "kind": "workload-added", "workload": "shop/cart", "replicas": 2,
        "probe": probe, "stateful": stateful,
    });
    disturb(&sim, added);
    advance_minutes(&sim, 1).await;
    assert_eq!(states(&sim), ["ready"; 2]);
    sim
}

fn pods(sim: &Sim) -> Vec<Arc<Value>> {
    sim.store().list_in(&PODS, "shop")
}

fn state(pod: &Value) -> String {
    let container = &pod["status"]["containerStatuses"][0];
    let (scheduled, why_not, _) = condition(pod, "PodScheduled");
    if scheduled == "False" {
        why_not
    } else if let Some(reason) = container["state"]["waiting"]["reason"].as_str() {
        reason.to_owned()
    } else if condition(pod, "Ready").0 == "True" {
        "ready".to_owned()
    } else if container["started"] == false {
        "starting".to_owned()
    } else {
        "unready".to_owned()
    }
}

fn states(sim: &Sim) -> Vec<String> {
    let mut all: Vec<String> = pods(sim).iter().map(|pod| state(pod)).collect();
    all.sort();
    all
}

#[tokio::test(start_paused = true)]
async fn a_new_pod_shows_its_failure_until_it_recovers() {
    for (how, probe, shown) in [
        ("crash", "readiness", "CrashLoopBackOff"),
        ("unready", "readiness", "unready"),
        ("unready", "startup", "starting"),
        ("image-pull", "none", "ImagePullBackOff"),
        ("no-volume", "none", "ContainerCreating"),
        ("no-room", "none", "Unschedulable"),
    ] {
        let sim = with_cart(probe, false).await;
        let fault = json!({
            "kind": "pods-fail", "workload": "sh*/cart", "how": how, "on": "new-pods", "pod_minutes": 15,
        });
        disturb(&sim, fault);
        disturb(&sim, json!({"kind": "workload-scaled", "workload": "shop/cart", "replicas": 3}));
        advance_minutes(&sim, 14).await;
        let mut expected = [shown, "ready", "ready"];
        expected.sort_unstable();
        assert_eq!(states(&sim), expected);
        advance_minutes(&sim, 7).await;
        assert_eq!(states(&sim), ["ready"; 3], "{how}");
    }
}

/// upstream: kubelet-refuses-pods
/// upstream: replica-failure
#[tokio::test(start_paused = true)]
async fn a_refused_pod_is_missing_until_the_refusals_end() {
    for (how, stateful, leaves_failed) in [
        ("refused", false, true),
        ("refused", true, true),
        ("not-admitted", false, false),
        ("not-admitted", true, false),
    ] {
        let sim = with_cart("none", stateful).await;
        let fault =
            json!({"kind": "pods-fail", "workload": "shop/cart", "how": how, "minutes": 10});
        disturb(&sim, fault);
        let scaled = json!({"kind": "workload-scaled", "workload": "shop/cart", "replicas": 3});
        disturb(&sim, scaled);
        advance_minutes(&sim, 1).await;
        let (mut failed, mut sets) = (pods(&sim), sim.store().list_in(&REPLICASETS, "shop"));
        failed.retain(|it| it["status"]["reason"] == "SysctlForbidden");
        assert_eq!(!failed.is_empty(), leaves_failed, "{how}");
        sets.retain(|it| condition(it, "ReplicaFailure").1 == "FailedCreate");
        assert_eq!(sets.len(), usize::from(!leaves_failed && !stateful), "{how}");
        assert!(leaves_failed || states(&sim) == ["ready"; 2], "{how}");
        advance_minutes(&sim, 14).await;
        assert_eq!(states(&sim), ["ready"; 3], "{how}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_fills_its_memory_is_ready_between_its_restarts() {
    let sim = with_cart("readiness", false).await;
    let fault = json!({"kind": "pods-fail", "workload": "shop/cart", "how": "out-of-memory"});
    disturb(&sim, fault);
    advance_minutes(&sim, 35).await;
    assert_eq!(states(&sim), ["ready"; 2]);
    let container = &pods(&sim)[0]["status"]["containerStatuses"][0];
    assert_eq!(container["restartCount"], 3);
    assert_eq!(container["lastState"]["terminated"]["reason"], "OOMKilled");
}

/// upstream: io-error-pauses-vms
#[tokio::test(start_paused = true)]
async fn an_io_error_pauses_a_vm_and_gates_its_pod() {
    let sim = start(small(), vec![]);
    disturb(&sim, json!({"kind": "vms-started", "node": "worker-0", "count": 1}));
    advance_minutes(&sim, 1).await;
    let fault =
        json!({"kind": "pods-fail", "workload": "machines/*", "how": "io-error", "minutes": 5});
    disturb(&sim, fault);
    for expected in [["PausedIOError", "ReadinessGatesNotReady"], [""; 2]] {
        advance_minutes(&sim, 3).await;
        let vm = &sim.store().list(&VIRTUALMACHINEINSTANCES)[0];
        let pod = &sim.store().list_in(&PODS, "machines")[0];
        assert_eq!([condition(vm, "Paused").1, condition(pod, "Ready").1], expected);
    }
}

/// upstream: crash-back-off
#[tokio::test(start_paused = true)]
async fn a_crashing_pod_without_a_probe_flaps_ever_more_slowly() {
    let sim = with_cart("none", false).await;
    disturb(&sim, json!({"kind": "pods-fail", "workload": "shop/cart", "how": "crash", "pods": 1}));
    advance_minutes(&sim, 15).await;
    assert_eq!(states(&sim), ["CrashLoopBackOff", "ready"]);
    let pod = pods(&sim).into_iter().find(|pod| state(pod) != "ready").unwrap();
    let container = &pod["status"]["containerStatuses"][0];
    assert_eq!(container["restartCount"], 6);
    assert_eq!(container["lastState"]["terminated"]["exitCode"], 1);
    let message = container["state"]["waiting"]["message"].as_str().unwrap();
    assert!(message.starts_with("back-off 5m0s restarting"), "{message}");
    let mut ready_seconds = 0;
    for _ in 0..308 {
        sim.clock().sleep(Duration::from_secs(1)).await;
        ready_seconds += u32::from(states(&sim) == ["ready"; 2]);
    }
    assert!((7..=9).contains(&ready_seconds), "{ready_seconds}");
}

#[tokio::test(start_paused = true)]
async fn pods_fail_only_on_updated_nodes() {
    let sim = with_cart("readiness", false).await;
    let fault =
        json!({"kind": "pods-fail", "workload": "shop/*", "how": "crash", "on": "updated-nodes"});
    disturb(&sim, fault);
    request_update(&sim, "4.16.25").await;
    let crashes = |sim: &Sim| states(sim).contains(&"CrashLoopBackOff".to_owned());
    until(&sim, 600, "a crash", crashes).await;
    for pod in pods(&sim).iter().filter(|pod| state(pod) == "CrashLoopBackOff") {
        assert!(sim.reboots().iter().any(|it| pod["spec"]["nodeName"] == it.node));
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_boot_restarts_the_containers_of_a_node() {
    for (kind, restarts) in [("node-silent", 0), ("node-off", 1)] {
        let sim = with_cart("none", false).await;
        let node = pods(&sim)[0]["spec"]["nodeName"].clone();
        disturb(&sim, json!({"kind": kind, "node": node, "minutes": 2}));
        advance_minutes(&sim, 4).await;
        assert_eq!(states(&sim), ["ready"; 2]);
        let status = &pods(&sim)[0]["status"];
        let container = &status["containerStatuses"][0];
        assert_eq!(container["restartCount"], restarts);
        let is_first_start = container["state"]["running"]["startedAt"] == status["startTime"];
        assert_eq!(is_first_start, restarts == 0);
    }
}

/// upstream: stateful-set-order
#[tokio::test(start_paused = true)]
async fn a_broken_revision_stalls_its_rollout_until_a_sound_one_follows() {
    for (stateful, hash, stalled) in [
        (false, "pod-template-hash", &["ImagePullBackOff", "ready", "ready"][..]),
        (true, "controller-revision-hash", &["ImagePullBackOff", "ready"]),
    ] {
        let sim = with_cart("none", stateful).await;
        let revisions = || -> BTreeSet<String> {
            let of = |pod: &Value| pod["metadata"]["labels"][hash].as_str().unwrap().to_owned();
            pods(&sim).iter().map(|pod| of(pod)).collect()
        };
        let first = revisions();
        let fault = json!({
            "kind": "workload-redeployed", "workload": "shop/cart", "broken": "image-pull", "minutes": 30,
        });
        disturb(&sim, fault);
        advance_minutes(&sim, 20).await;
        assert_eq!(states(&sim), stalled);
        assert!(!stateful || state(&pods(&sim)[0]) == "ready");
        advance_minutes(&sim, 20).await;
        assert_eq!(states(&sim), ["ready"; 2]);
        assert!(revisions().len() == 1 && revisions() != first);
    }
}

#[tokio::test(start_paused = true)]
async fn the_pods_of_a_deleted_deployment_go_too() {
    let sim = with_cart("none", false).await;
    let store = sim.store();
    store.delete(&DEPLOYMENTS, Some("shop"), "cart", &Preconditions::default()).unwrap();
    advance_minutes(&sim, 2).await;
    assert!(pods(&sim).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_large_vm_migrates_for_its_minutes() {
    let sim = start(small(), vec![]);
    let vm =
        json!({"kind": "vms-started", "node": "worker-0", "count": 1, "migration_minutes": 18});
    disturb(&sim, vm);
    advance_minutes(&sim, 1).await;
    let evacuate = |vm: &mut Value| vm["status"]["evacuationNodeName"] = json!("worker-0");
    let store = sim.store();
    store.modify(&VIRTUALMACHINEINSTANCES, Some("machines"), "vm-0", evacuate).unwrap();
    for (minutes, phase) in [(17, "Running"), (2, "Succeeded")] {
        advance_minutes(&sim, minutes).await;
        assert_eq!(store.list(&VIRTUALMACHINEINSTANCEMIGRATIONS)[0]["status"]["phase"], phase);
    }
}

#[tokio::test(start_paused = true)]
async fn the_tenants_of_a_busy_cluster_fail_in_every_way() {
    let sim = start(small().with_pools("worker=30").unwrap(), vec![]);
    disturb(&sim, json!({"kind": "busy"}));
    let mut seen = BTreeSet::new();
    let all = ["CrashLoopBackOff", "ImagePullBackOff", "ready", "starting", "unready"];
    for _ in 0..24 * 12 {
        advance_minutes(&sim, 5).await;
        for team in 0..10 {
            let pods = sim.store().list_in(&PODS, &format!("team-{team}"));
            seen.extend(pods.iter().map(|pod| state(pod)));
        }
    }
    assert!(all.iter().all(|it| seen.contains(*it)), "{seen:?}");
}
