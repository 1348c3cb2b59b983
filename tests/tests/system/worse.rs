//! A run notices the harm that its own work does. These are the cases that need a whole run; the
//! tables of the rule itself are in `activities/openshift/src/workloads/tests.rs`.

use serde_json::{Value, json};
use windlass_activities::openshift::workloads::{
    Comparison, FindWorkloads, Place, WORSE_SIGNAL, WorkloadSettings,
};
use windlass_engine::{Event, RunEnd};
use windlass_history::report::logbook::Logbook;
use windlass_history::report::result::result;
use windlass_history::run::worse::WorseLog;
use windlass_sim::store::resources::{NAMESPACES, PODS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::migration::to_ovn;
use windlass_tests::{TestCluster, on_paused_time};

use crate::late_findings::disturb;
use crate::shapes::lean;

async fn wait(cluster: &TestCluster, minutes: u64) {
    let time = std::time::Duration::from_secs(60 * minutes);
    cluster.sim.clock().sleep(time).await;
}

fn scenario(api: Value) -> Scenario {
    Scenario { api: serde_json::from_value(api).expect("they are faults"), ..Scenario::calm() }
}

/// Six workers that take ten minutes each, and `shop/cart` with so many replicas and no PDB.
async fn six_workers(replicas: u32, scenario: Scenario) -> TestCluster {
    let mut shape: ClusterShape = lean().with_pools("worker=6").expect("it can be");
    shape.timing.operators_minutes = 5.0;
    shape.timing.reboot_minutes = 7.0;
    let cluster = TestCluster::new("cluster-update", shape.with_version("4.18.4"), scenario);
    let added = json!({"kind": "workload-added", "workload": "shop/cart", "replicas": replicas});
    disturb(&cluster, added);
    wait(&cluster, 2).await;
    cluster
}

fn fail_cart(cluster: &TestCluster, how: &str) {
    let fault =
        json!({"kind": "pods-fail", "workload": "shop/cart", "how": how, "on": "updated-nodes"});
    disturb(cluster, fault);
}

/// The input of an update that rolls its pool in rounds, all in one long window.
fn in_rounds(workloads: &Value) -> Value {
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    let slots = json!([{"days": days, "from": "00:00", "until": "23:00"}]);
    let mut input = at_once(workloads);
    input["terms"]["windows"] = json!({"zone": "UTC", "slots": slots});
    input
}

/// The input of an update whose pool is simply unpaused.
fn at_once(workloads: &Value) -> Value {
    json!({"wanted": "newest", "pause_days": 14, "terms": {"extras": {"workloads": workloads}}})
}

fn approvals() -> Vec<String> {
    vec!["release-pool-worker".to_owned()]
}

fn protect() -> Value {
    json!({"protect": ["shop"]})
}

fn ready_carts(cluster: &TestCluster) -> usize {
    let pods = cluster.sim.store().list(&PODS);
    let carts = pods.iter().filter(|it| it["metadata"]["namespace"] == "shop");
    let running = carts.map(|it| &it["status"]["containerStatuses"][0]);
    running.filter(|it| it["ready"] == true && it["restartCount"] == 0).count()
}

fn rebooted_workers(cluster: &TestCluster) -> usize {
    let mut nodes = cluster.sim.reboot_counts();
    nodes.retain(|name, times| name.starts_with("worker-") && *times > 0);
    nodes.len()
}

fn worse(cluster: &TestCluster) -> Vec<String> {
    WorseLog::of(&cluster.history()).now.lines()
}

fn log(cluster: &TestCluster) -> String {
    let mut logbook = Logbook::plain();
    let history = cluster.history();
    history.iter().map(|it| logbook.lines(it)).collect()
}

fn outcome(cluster: &TestCluster) -> String {
    cluster.assert_completed();
    let ended = cluster.state().and_then(|it| it.ended);
    let Some(RunEnd::Completed(output)) = ended else {
        return String::new();
    };
    result(&output).unwrap_or_default()
}

/// The name of the one open gate, which asks about this.
#[track_caller]
fn assert_asks_about(cluster: &TestCluster, words: &str) -> String {
    let state = cluster.state().expect("it has started");
    let gates: Vec<&str> = state.open_gates().collect();
    assert_eq!(gates.len(), 1, "{:?}\n{}", cluster.ending(), log(cluster));
    let text = cluster.gate_text(gates[0]);
    assert!(text.contains(words), "{text}");
    gates[0].to_owned()
}

#[test]
fn the_second_node_that_dies_stops_the_run_though_both_were_replaced() {
    on_paused_time(async {
        let cluster = six_workers(1, Scenario::calm()).await;
        let input = in_rounds(&json!({}));
        disturb(&cluster, json!({"kind": "nodes-die", "after_minutes": 5}));
        cluster.run(&input, &approvals()).await;
        wait(&cluster, 180).await;
        cluster.resume(None).await.unwrap();
        assert_asks_about(&cluster, "after its update, and was deleted");
        assert!(rebooted_workers(&cluster) <= 3, "{}", log(&cluster));
    });
}

#[test]
fn a_protected_workload_keeps_pods_on_old_nodes() {
    for (replicas, has_rounds, kept) in [(6, true, 2), (6, false, 2), (2, true, 1)] {
        on_paused_time(async {
            let cluster = six_workers(replicas, Scenario::calm()).await;
            let input = if has_rounds { in_rounds(&protect()) } else { at_once(&protect()) };
            fail_cart(&cluster, "crash");
            cluster.run(&input, &approvals()).await;
            let gate = assert_asks_about(&cluster, "Deployment shop/cart");
            assert!(ready_carts(&cluster) >= kept, "{}", log(&cluster));

            cluster.approve(&gate).await.unwrap();
            assert!(outcome(&cluster).ends_with("; 1 workload is worse than before"));
        });
    }
}

#[test]
fn any_other_workload_is_named_and_the_run_goes_on_until_its_last_pod() {
    on_paused_time(async {
        let cluster = six_workers(6, Scenario::calm()).await;
        let input = in_rounds(&json!({}));
        fail_cart(&cluster, "crash");
        cluster.run(&input, &approvals()).await;
        let gate = assert_asks_about(&cluster, "last ready pods");
        assert_eq!((ready_carts(&cluster), rebooted_workers(&cluster)), (1, 5));
        cluster.approve(&gate).await.unwrap();
        assert!(outcome(&cluster).ends_with("; 1 workload is worse than before"));
        let lines = worse(&cluster);
        assert!(lines[0].starts_with("Deployment shop/cart: 0 of 6 pods ready since worker-"));
        assert!(lines[0].ends_with(" was updated (CrashLoopBackOff)"), "{lines:?}");
        let log = log(&cluster);
        let named = log.find("worse than before: Deployment shop/cart");
        assert!(named.is_some() && named < log.rfind("worker-"), "{log}");
    });
}

/// Catches: the drains take an application whose pods never come back for a single replica.
#[test]
fn a_workload_whose_pods_are_refused_keeps_its_last_one_until_a_person_decides() {
    for (how, reason) in [("not-admitted", "(FailedCreate)"), ("refused", "(SysctlForbidden)")] {
        on_paused_time(async {
            let cluster = six_workers(3, Scenario::calm()).await;
            let fault = json!({"kind": "pods-fail", "workload": "shop/cart", "how": how});
            disturb(&cluster, fault);
            cluster.run(&in_rounds(&json!({})), &approvals()).await;
            let gate = assert_asks_about(&cluster, "Deployment shop/cart: 1 of 3 pods ready");
            assert_eq!(ready_carts(&cluster), 1, "{}", log(&cluster));
            cluster.approve(&gate).await.unwrap();
            let lines = worse(&cluster);
            assert!(lines[0].contains(": 0 of 3 pods ready"), "{lines:?}");
            assert!(lines[0].ends_with(reason), "{lines:?}");
        });
    }
}

/// Catches: the next runner opens a round before its watch has looked.
#[test]
fn the_runner_after_a_dead_one_asks_before_another_node_goes() {
    on_paused_time(async {
        let cluster = six_workers(6, Scenario::calm()).await;
        let input = in_rounds(&protect());
        fail_cart(&cluster, "unready");
        let gates = approvals();
        let has_failed = async {
            while ready_carts(&cluster) > 4 {
                wait(&cluster, 1).await;
            }
            wait(&cluster, 2).await;
        };
        tokio::select! {
            () = cluster.run(&input, &gates) => {}
            () = has_failed => {}
        }
        assert_eq!(worse(&cluster), [""; 0], "the first runner has seen it");
        wait(&cluster, 60).await;
        let rebooted = rebooted_workers(&cluster);
        cluster.resume(None).await.unwrap();
        assert_asks_about(&cluster, "Deployment shop/cart");
        assert_eq!(rebooted_workers(&cluster), rebooted, "{}", log(&cluster));
    });
}

#[test]
fn slow_pods_add_nothing_to_the_lists_before_the_hop_after_it_and_at_the_end() {
    on_paused_time(async {
        let cluster = six_workers(6, Scenario::calm()).await;
        let input = in_rounds(&protect());
        let slow = json!({
            "kind": "pods-fail", "workload": "shop/cart", "how": "unready", "on": "new-pods",
            "pod_minutes": 15,
        });
        disturb(&cluster, slow);
        cluster.run(&input, &approvals()).await;
        assert!(!outcome(&cluster).contains("worse"));
        let is_ours = |event: &Event| {
            matches!(event, Event::ActivityScheduled { activity, .. } if activity == "find-workloads")
                || matches!(event, Event::SignalReceived { signal, .. } if signal == WORSE_SIGNAL)
        };
        let events = cluster.history().into_iter().map(|it| it.event);
        assert_eq!(events.filter(is_ours).count(), 3, "{}", log(&cluster));
    });
}

/// The simulated seconds from the first worker's reboot to the last one's.
async fn seconds_of_rollout(fault: Option<Value>) -> i64 {
    let cluster = six_workers(6, Scenario::calm()).await;
    if let Some(fault) = fault {
        disturb(&cluster, fault);
    }
    cluster.run(&in_rounds(&json!({})), &approvals()).await;
    cluster.assert_completed();
    let mut reboots = cluster.sim.reboots();
    reboots.retain(|it| it.node.starts_with("worker-"));
    assert_eq!(reboots.len(), 6);
    (reboots[5].at - reboots[0].at).num_seconds()
}

#[test]
fn pods_that_start_slowly_or_wait_for_room_do_not_slow_the_rounds() {
    on_paused_time(async {
        let calm = seconds_of_rollout(None).await;
        for how in ["unready", "no-room"] {
            let fault = json!({
                "kind": "pods-fail", "workload": "shop/cart", "how": how, "on": "new-pods",
                "pod_minutes": 15,
            });
            let slow = seconds_of_rollout(Some(fault)).await;
            assert!(slow * 100 <= calm * 110, "{how}: {slow} s, not {calm} s");
        }
    });
}

/// Whether the last step is a list that waits for these failures.
fn awaits(cluster: &TestCluster, failures: &str) -> bool {
    let history = cluster.history();
    let mut steps = history.iter().rev().filter_map(|it| match &it.event {
        Event::ActivityScheduled { input, .. } => Some(input.to_value()),
        _ => None,
    });
    steps.next().is_some_and(|it| it["awaits"] == failures)
}

/// A node that dies in the wait for that workload is reported at once. That ends the wait, but
/// excuses no workload.
#[test]
fn a_workload_that_the_hop_has_broken_holds_the_next_hop_until_it_heals() {
    on_paused_time(async {
        let cluster = TestCluster::new("eus-update", crate::shapes::quick(), Scenario::calm());
        let added = json!({"kind": "workload-added", "workload": "shop/cart", "replicas": 2});
        disturb(&cluster, added);
        let fault = json!({
            "kind": "pods-fail", "workload": "shop/cart", "how": "crash", "minutes": 240,
            "when": {"update": 1, "after_minutes": 5},
        });
        disturb(&cluster, fault);
        wait(&cluster, 2).await;
        let input = json!({"target": "4.18", "channel": "eus-4.18", "pause_days": 30});
        let gates = ["ack-hop-1", "ack-hop-2", "release-pool-worker", "release-pool-infra"];
        let gates = gates.map(str::to_owned);
        let kill_a_node = async {
            while !awaits(&cluster, "way_back") {
                wait(&cluster, 1).await;
            }
            let off = json!({"kind": "node-off", "node": "master-0", "minutes": 12});
            disturb(&cluster, off);
            wait(&cluster, 9).await;
            (worse(&cluster), awaits(&cluster, "way_back"))
        };
        let ((), (lines, still_waits)) = tokio::join!(cluster.run(&input, &gates), kill_a_node);
        let is_lost = lines.iter().any(|it| it.starts_with("node master-0: went"));
        assert!(is_lost && !still_waits, "{}", log(&cluster));
        assert!(outcome(&cluster).ends_with("; 1 node is worse than before"));
        // The first gate was about the pods of the dead node.
        let text = cluster.gate_text("despite-2");
        assert!(text.contains("the next step can't be undone"), "{text}");
        assert!(text.contains("hop-2"), "{text}");
    });
}

#[test]
fn a_workload_that_the_switch_cuts_off_keeps_the_old_plugin_but_delays_no_reboot() {
    on_paused_time(async {
        let proof = to_ovn().quick_on("worker=2");
        let cluster = TestCluster::new(proof.workflow, proof.shape, Scenario::calm());
        let added = json!({
            "kind": "workload-added", "workload": "shop/cart", "replicas": 4, "probe": "readiness",
        });
        disturb(&cluster, added);
        let fault = json!({
            "kind": "pods-fail", "workload": "shop/cart", "how": "unready",
            "when": {"switched": true},
        });
        disturb(&cluster, fault);
        wait(&cluster, 2).await;
        cluster.run(&proof.input, &proof.approvals).await;
        let gate = assert_asks_about(&cluster, "Deployment shop/cart: 0 of 4 pods ready");
        windlass_tests::migration::assert_each_rebooted(&cluster.sim, 2, "at the gate");
        let store = cluster.sim.store();
        assert!(store.get(&NAMESPACES, None, "openshift-sdn").is_some());

        cluster.approve(&gate).await.unwrap();
        assert!(outcome(&cluster).ends_with("; 1 workload is worse than before"));
    });
}

#[test]
fn a_pod_that_fails_on_a_canary_fails_its_wave_and_is_asked_about_once() {
    on_paused_time(async {
        let cluster = six_workers(6, Scenario::calm()).await;
        let mut input = at_once(&json!({}));
        let waves = json!([{"name": "first", "select": {"nodes": ["worker-0", "worker-1"]}}]);
        input["terms"]["canary"] = json!({"waves": waves, "soak_minutes": 30});
        fail_cart(&cluster, "crash");
        let gates = ["release-pool-workerpool-first", "release-pool-worker"];
        cluster.run(&input, &gates.map(str::to_owned)).await;
        let gate = assert_asks_about(&cluster, "it fails on a canary");
        assert_eq!(gate, "canary-first");
        cluster.approve(&gate).await.unwrap();
        cluster.assert_completed();
    });
}

#[test]
fn to_accept_a_lost_canary_excuses_no_workload_that_fails_in_its_wave() {
    on_paused_time(async {
        let cluster = six_workers(6, Scenario::calm()).await;
        let mut input = at_once(&json!({}));
        let waves = json!([{"name": "first", "select": {"nodes": ["worker-0", "worker-1"]}}]);
        input["terms"]["canary"] = json!({"waves": waves, "soak_minutes": 3});
        let gates = ["release-pool-workerpool-first", "release-pool-worker"].map(str::to_owned);
        let kill_a_node = async {
            let is_soak = |it: &Event| match it {
                Event::TimerStarted { why, .. } => why.iter().any(|it| it.contains("soak")),
                _ => false,
            };
            while !cluster.history().iter().any(|it| is_soak(&it.event)) {
                wait(&cluster, 1).await;
            }
            fail_cart(&cluster, "crash");
            for _ in 0..10 {
                wait(&cluster, 1).await;
                if awaits(&cluster, "suspects") {
                    let off = json!({"kind": "node-off", "node": "worker-1", "minutes": 8});
                    return disturb(&cluster, off);
                }
            }
        };
        tokio::join!(cluster.run(&input, &gates), kill_a_node);
        let gate = assert_asks_about(&cluster, "node worker-1: went down");
        let text = cluster.gate_text(&gate);
        assert!(!text.contains("shop/cart"), "{}", log(&cluster));
        cluster.approve(&gate).await.unwrap();
        assert_eq!(assert_asks_about(&cluster, "it fails on a canary"), gate);
    });
}

#[test]
fn a_node_that_an_earlier_wave_has_lost_drains_no_later_wave() {
    on_paused_time(async {
        let cluster = six_workers(1, Scenario::calm()).await;
        let mut input = at_once(&json!({}));
        let wave = |name, node| json!({"name": name, "select": {"nodes": [node]}});
        let waves = [wave("first", "worker-0"), wave("second", "worker-1")];
        input["terms"]["canary"] =
            json!({"waves": waves, "soak_minutes": 60, "on_failure": "drain"});
        disturb(&cluster, json!({"kind": "nodes-die", "after_minutes": 85}));
        let gates = ["first", "second"].map(|it| format!("release-pool-workerpool-{it}"));
        cluster.run(&input, &gates).await;
        let gate = assert_asks_about(&cluster, "node worker-0: went down");
        assert_eq!(gate, "canary-second");
        assert!(!log(&cluster).contains("drain node"), "{}", log(&cluster));
    });
}

#[test]
fn without_the_right_to_list_owners_a_run_says_so_and_compares_the_pods() {
    on_paused_time(async {
        let forbidden =
            json!({"on": {"verbs": ["list"], "resource": "replicasets*"}, "effect": "forbidden"});
        let cluster = six_workers(1, scenario(json!([forbidden]))).await;
        let step = FindWorkloads {
            comparison: Comparison::new(WorkloadSettings::default(), Place::Watched),
            awaits: None,
            must_read: true,
        };
        let read = cluster.run_alone(step, drop).await.unwrap().unwrap();
        assert!(json!(read)["added"].is_array());
        let warnings = Vec::from_iter(read.changes.found.warnings.into_values());
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].contains("may not list replicasets"), "{warnings:?}");
    });
}

#[test]
fn without_the_right_to_list_pods_a_run_warns_once_and_protect_blocks_its_plan() {
    on_paused_time(async {
        let forbidden =
            json!({"on": {"verbs": ["list"], "resource": "pods"}, "effect": "forbidden"});
        let cluster = six_workers(1, scenario(json!([forbidden]))).await;
        let blockers = cluster.blockers(&at_once(&protect())).await.unwrap();
        let is_ours = |line: &String| line.contains("--protect needs to list the pods");
        assert!(blockers.iter().any(is_ours), "{blockers:?}");

        let mut comparison = Comparison::new(WorkloadSettings::default(), Place::Watched);
        let mut warnings = 0;
        for _ in 0..2 {
            let step =
                FindWorkloads { comparison: comparison.clone(), awaits: None, must_read: false };
            let read = cluster.run_alone(step, drop).await.unwrap().unwrap();
            warnings += read.changes.found.warnings.len();
            comparison.take_in(read);
        }
        assert_eq!(warnings, 1);
        assert!(comparison.listed_at().is_some(), "the nodes are followed");
    });
}

#[test]
fn a_client_that_crashes_after_the_run_has_patched_it_is_named() {
    on_paused_time(async {
        let shape = ClusterShape {
            kube_ovn: Some(windlass_sim::ovn_central::KubeOvnShape::default()),
            ..ClusterShape::default()
        };
        let shape = shape.with_nodes("3+2").expect("it can be");
        let cluster = TestCluster::new("ovn-central-add", shape, Scenario::calm());
        let fault = json!({
            "kind": "pods-fail", "workload": "kube-system/kube-ovn-controller", "how": "crash",
            "on": "new-pods", "when": {"changed": true},
        });
        disturb(&cluster, fault);
        cluster.run(&json!({"node": "worker-0"}), &[]).await;
        let result = outcome(&cluster);
        assert!(result.contains("1 workload is worse than before"), "{result}");
        let line = &worse(&cluster)[0];
        assert!(line.contains("kube-ovn-controller"), "{line}");
        assert!(line.contains("since its rollout"), "{line}");
    });
}
