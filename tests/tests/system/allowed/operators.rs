//! An update beside operators that lag, generate configs and flap as OpenShift's own do.

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_sim::Scenario;
use windlass_sim::store::resources::{CLUSTEROPERATORS, MACHINECONFIGPOOLS, NODES};
use windlass_tests::{TestCluster, on_paused_time};

use super::{
    GATES, MINUTE, drive, is_open, is_updating, patch_as, rebooted_workers, until, update, version,
};
use crate::shapes::lean;

const WAVE: &str = "workerpool-first";
const WAVE_GATE: &str = "release-pool-workerpool-first";

fn canary() -> Value {
    json!({"canary": {"waves": [{"name": "first", "select": {"nodes": ["worker-1"]}}]}})
}

fn with_large_workers() -> TestCluster {
    let shape = lean().with_max_pods("worker", 500);
    TestCluster::new("eus-update", shape, Scenario::default())
}

fn has_said(cluster: &TestCluster, words: &str) -> bool {
    cluster.progress_log().iter().any(|it| it.contains(words))
}

fn disturb(cluster: &TestCluster, fault: Value) {
    let fault = serde_json::from_value(fault).expect("it is a fault");
    cluster.sim.disturb(fault);
}

/// upstream: generated-configs-come-and-go
#[test]
fn a_canary_boots_once_and_with_the_kubelet_settings_of_the_workers() {
    on_paused_time(async {
        let cluster = with_large_workers();
        let gates = [&GATES[..], &[WAVE_GATE]].concat();
        drive(&cluster, canary(), &gates, async {}).await;
        cluster.assert_completed();
        let boots = cluster.sim.reboots().into_iter();
        let own = boots.filter(|it| it.node == "worker-1");
        assert_eq!(own.map(|it| it.max_pods).collect::<Vec<_>>(), [500]);
        let end = windlass_history::report::result::follow_up(&cluster.state().unwrap()).concat();
        assert!(end.contains("98-workerpool-first-generated-kubelet"), "{end}");
    });
}

#[test]
fn a_wave_that_renders_differently_after_the_hops_does_not_boot() {
    on_paused_time(async {
        let cluster = with_large_workers();
        let gates = [&GATES[..], &[WAVE_GATE]].concat();
        let select = async |roles: Value| {
            let key = "machineconfiguration.openshift.io/role";
            let role = json!({"key": key, "operator": "In", "values": roles});
            let patch = json!({"spec": {"machineConfigSelector": {"matchExpressions": [role]}}});
            let pool =
                format!("/apis/machineconfiguration.openshift.io/v1/machineconfigpools/{WAVE}");
            patch_as(&cluster.sim, "", "oc", &pool, patch).await;
        };
        drive(&cluster, canary(), &gates, async {
            until(&cluster.sim, || is_updating(&cluster.sim)).await;
            select(json!(["worker", WAVE])).await;
        })
        .await;
        cluster.assert_at_gate("retry-config-of-first");
        assert_eq!(rebooted_workers(&cluster.sim), [""; 0]);
        let text = cluster.gate_text("retry-config-of-first");
        assert!(text.contains("oc patch mcp workerpool-first"), "{text}");

        select(json!(["worker"])).await;
        cluster.sim.clock().sleep(MINUTE).await;
        cluster.approve("retry-config-of-first").await.unwrap();
        cluster.assert_completed();
        assert_eq!(cluster.sim.reboot_counts()["worker-1"], 1);
    });
}

#[test]
fn a_wave_that_was_left_between_the_hops_goes_first_soaks_and_is_dissolved() {
    for settings in [canary(), json!({})] {
        on_paused_time(async {
            let cluster = update(Scenario::default());
            drive(&cluster, canary(), &["ack-hop-1"], async {}).await;
            cluster.send(Action::Cancel).unwrap().unwrap();
            cluster.resume(None).await.unwrap();
            let cluster = cluster.next_run("eus-update");
            let gates = [&GATES[..], &[WAVE_GATE]].concat();
            drive(&cluster, settings, &gates, async {}).await;
            cluster.assert_completed();
            assert_eq!(rebooted_workers(&cluster.sim)[0], "worker-1");
            assert!(is_open(&cluster, "await-wave-healthy"));
            let store = cluster.sim.store();
            assert_eq!(store.get(&MACHINECONFIGPOOLS, None, WAVE), None);
        });
    }
}

/// upstream: observed-generation-lags
#[test]
fn a_change_of_the_channel_does_not_block_the_next_plan() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let path = "/apis/config.openshift.io/v1/clusterversions/version";
        let channel = json!({"spec": {"channel": "eus-4.18"}});
        patch_as(&cluster.sim, "", "oc", path, channel).await;
        cluster.sim.clock().sleep(MINUTE / 6).await;
        let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
        assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
        let seen = version(&cluster.sim);
        let observed = &seen["status"]["observedGeneration"];
        assert_ne!(*observed, seen["metadata"]["generation"]);
    });
}

/// upstream: signature-failures-look-alike
#[test]
fn a_short_outage_of_registry_or_signature_store_is_named_and_waited_out() {
    for (reason, words) in [
        ("SignatureStoreDown", "the signature store does not answer"),
        ("PullHangs", "Unable to download"),
    ] {
        on_paused_time(async {
            let fault = json!({"kind": "update-refused", "reason": reason, "minutes": 7});
            let world = vec![serde_json::from_value(fault).unwrap()];
            let cluster = update(Scenario { world, ..Scenario::default() });
            drive(&cluster, json!({}), &GATES, async {}).await;
            cluster.assert_completed();
            assert!(has_said(&cluster, words), "{reason}");
        });
    }
}

/// upstream: upgradeable-sum-is-old
#[test]
fn no_hop_is_requested_after_an_operator_has_objected() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, json!({}), &GATES, async {
            until(sim, || has_said(&cluster, "healthy; sample 2 of 3")).await;
            let object = |etcd: &mut Value| {
                let all = etcd["status"]["conditions"].as_array_mut().unwrap();
                all.retain(|it| it["type"] != "Upgradeable");
                all.push(json!({"type": "Upgradeable", "status": "False", "reason": "Slow"}));
            };
            sim.store().modify(&CLUSTEROPERATORS, None, "etcd", object).unwrap();
        })
        .await;
        assert!(!is_open(&cluster, "request-update"));
        let named = "!! operator etcd blocks a new minor release (Slow)";
        assert!(has_said(&cluster, named));
    });
}

#[test]
fn neither_an_acknowledgement_nor_a_restarting_controller_raises_an_alarm() {
    on_paused_time(async {
        let mut shape = lean();
        shape.timing.render_degraded = 1.0;
        let cluster = TestCluster::new("eus-update", shape, Scenario::default());
        let sim = &cluster.sim;
        let is_degraded = || {
            let master = sim.store().get(&MACHINECONFIGPOOLS, None, "master").unwrap();
            let mut conditions = master["status"]["conditions"].as_array().unwrap().iter();
            conditions.any(|it| it["type"] == "RenderDegraded" && it["status"] == "True")
        };
        let gates = ["ack-hop-1", "release-pool-infra", "release-pool-worker"];
        drive(&cluster, json!({}), &gates, until(sim, is_degraded)).await;
        sim.clock().sleep(MINUTE * 20).await;
        cluster.approve("ack-hop-2").await.unwrap();
        cluster.assert_completed();
        assert!(has_said(&cluster, "AdminAckRequired"));
        let mut alarms = cluster.progress_log();
        alarms.retain(|it| it.contains("!! pool") || it.contains("!! the cluster version"));
        assert_eq!(alarms, [""; 0]);
    });
}

/// upstream: unavailable-nodes-use-up-slots
#[test]
fn a_cordon_that_stops_a_pool_is_a_problem_until_it_is_lifted() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, json!({}), &GATES, async {
            let is_worker = |node: &String| node.starts_with("worker");
            until(sim, || rebooted_workers(sim).iter().any(is_worker)).await;
            let node = "worker-2";
            assert_eq!(sim.reboot_counts()[node], 0);
            disturb(&cluster, json!({"kind": "node-cordoned", "node": node}));
            let named = format!("!! node {node} is cordoned, and not by the update: pool worker");
            until(sim, || has_said(&cluster, &named)).await;
            let lift = |node: &mut Value| node["spec"]["unschedulable"] = json!(false);
            sim.store().modify(&NODES, None, node, lift).unwrap();
        })
        .await;
        cluster.assert_completed();
    });
}
