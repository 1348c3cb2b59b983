//! A round writes to the nodes that it has chosen, and its pool stays paused. So nothing goes on
//! without a runner, or after a stop.

use windlass_sim::audit::AuditRecord;
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, MACHINEOSCONFIGS, NODES};
use windlass_tests::{assert_rule, on_paused_time, soaking};

use super::changes::{self, apply, argument, assert_untainted, sorted_reboots};
use super::rounds::{disturb, start};
use super::*;

const GATE: &str = "release-pool-worker";
const MCO: &str = "machineconfiguration.openshift.io";

/// The nodes that windlass has started, in their order.
pub(super) fn chosen(sim: &Sim) -> Vec<String> {
    let choices = sim.ledger().client_choices;
    choices.into_iter().map(|it| it.node).collect()
}

fn add_fault(sim: &Sim, on: &Value, effect: &Value) {
    let script = json!({"api": [{"on": on, "effect": effect}]});
    sim.faults().add(serde_json::from_value(script).expect("it is a script"));
}

fn patches_of(resource: &str) -> Value {
    json!({"verbs": ["patch"], "resource": resource})
}

/// Four workers wait for a change, and this many may be down. Each write of a round takes two seconds.
async fn with_slow_writes(version: &str, slots: u32) -> TestCluster {
    let cluster = changes::cluster("worker=4", version).await;
    let size = json!({"spec": {"maxUnavailable": slots}});
    patch_as(&cluster.sim, "", "kubectl-patch", WORKER_POOL, size).await;
    apply(&cluster.sim, "99-worker-audit", argument("audit=1")).await;
    add_fault(&cluster.sim, &patches_of("nodes"), &json!({"delay": {"seconds": 2}}));
    cluster
}

fn is_of_round(write: &AuditRecord) -> bool {
    write.path.starts_with("/api/v1/nodes/") || write.body.to_string().contains("how-to-stop")
}

/// Returns while the next write is on its way. The first is the note on the pool.
async fn after_writes(sim: &Sim, count: usize) {
    for _ in 0..count {
        sim.audit().next_write(is_of_round).await;
    }
    sim.clock().sleep(Duration::from_secs(1)).await;
}

async fn assert_each_once(cluster: &TestCluster, workers: usize) {
    cluster.assert_completed();
    assert_rule(cluster, "in the end").await;
    let each: Vec<String> = (0..workers).map(|it| format!("worker-{it}")).collect();
    assert_eq!(sorted_reboots(&cluster.sim), each);
    assert_untainted(&cluster.sim);
    assert_eq!(super::accounts::reported(cluster), [""; 0]);
}

/// The writes are the note, two taints and two choices. 4.14 has no admission policies.
/// upstream: daemon-obeys-annotations
#[test]
fn a_kill_between_any_two_writes_of_a_round_starts_no_further_node() {
    for (version, parity) in [("4.14.20", 0), ("4.18.4", 1)] {
        for (writes, started) in [(1, 0), (2, 0), (3, 0), (4, 1), (5, 2)] {
            // In `tests/run`, the versions take turns.
            if !soaking() && writes % 2 != parity {
                continue;
            }
            on_paused_time(async {
                let cluster = with_slow_writes(version, 2).await;
                let (sim, input) = (&cluster.sim, changes::input(false));
                tokio::select! {
                    () = start(&cluster, &input) => panic!("it has ended: {:?}", cluster.ending()),
                    () = after_writes(sim, writes) => {}
                }
                sim.clock().sleep(DAY).await;
                assert_eq!(rebooted_workers(sim).len(), started, "{version} {writes}");
                assert!(paused_pools(sim.store())["worker"]);
                cluster.resume(None).await.unwrap();
                assert_each_once(&cluster, 4).await;
            });
        }
    }
}

#[test]
fn a_runner_that_sleeps_past_the_close_writes_nothing_more() {
    for writes in [2, 4] {
        on_paused_time(async {
            let cluster = with_slow_writes("4.14.20", 2).await;
            let (sim, input) = (&cluster.sim, changes::input(true));
            let made = || sim.audit().records().iter().filter(|it| is_of_round(it)).count();
            tokio::join!(start(&cluster, &input), async {
                after_writes(sim, writes).await;
                sim.clock().jump(6 * 3_600_000);
                sim.clock().sleep(DAY / 2).await;
                assert_eq!(made(), writes);
            });
            assert_each_once(&cluster, 4).await;
        });
    }
}

/// The write that is on its way lands, and the third slot stays empty.
#[test]
fn a_stop_holds_in_the_middle_of_a_round() {
    for stop in [Action::Pause, Action::Cancel, freeze(None, None)] {
        on_paused_time(async {
            let cluster = with_slow_writes("4.14.20", 3).await;
            let (sim, input) = (&cluster.sim, changes::input(false));
            let stopped = async {
                after_writes(sim, 2).await;
                send(&cluster, stop.clone()).await;
                sim.clock().sleep(DAY).await;
            };
            let driven = async {
                start(&cluster, &input).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = driven => {}
                () = stopped => {}
            }
            assert_eq!(chosen(sim), ["worker-0"], "{stop:?}");
            assert_eq!(super::accounts::reported(&cluster), [""; 0]);
        });
    }
}

#[test]
fn no_round_rewrites_the_pause_of_a_person() {
    on_paused_time(async {
        let cluster = with_slow_writes("4.18.4", 1).await;
        let (sim, input) = (&cluster.sim, changes::input(false));
        tokio::join!(start(&cluster, &input), async {
            until(sim, || chosen(sim).len() == 4).await;
            let writes = sim.audit().records();
            let pauses = writes.iter().filter(|it| !it.body["spec"]["paused"].is_null());
            assert_eq!(pauses.count(), 1);
        });
        assert_each_once(&cluster, 4).await;
        let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "worker").unwrap();
        assert!(!pool["metadata"]["annotations"].to_string().contains("windlass.dev"));
    });
}

#[test]
fn a_daemon_that_ignores_the_write_calls_a_person_and_holds_the_rollout() {
    on_paused_time(async {
        let cluster = with_slow_writes("4.18.4", 1).await;
        let (sim, input) = (&cluster.sim, changes::input(false));
        disturb(sim, json!({"kind": "daemons-deaf", "pool": "worker", "minutes": 40}));
        tokio::join!(start(&cluster, &input), async {
            until(sim, || !chosen(sim).is_empty()).await;
            sim.clock().sleep(MINUTE * 12).await;
            let shown = cluster.progress_log().join("\n");
            assert!(shown.contains("!! node worker-0 was chosen, and its"), "{shown}");
            assert_eq!(chosen(sim).len(), 1);
        });
        assert_each_once(&cluster, 4).await;
    });
}

/// upstream: custom-pool-boot
#[test]
fn a_node_that_has_booted_into_a_custom_pool_is_named_and_never_chosen() {
    on_paused_time(async {
        let cluster = changes::cluster("worker=2,gpu=1", "4.22.9").await;
        let (sim, input) = (&cluster.sim, changes::input(false));
        apply(sim, "99-worker-audit", argument("audit=1")).await;
        let gates = ["release-pool-gpu", GATE].map(str::to_owned);
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || chosen(sim).contains(&"worker-0".to_owned())).await;
            disturb(sim, json!({"kind": "boots-into-pool", "node": "gpu-0"}));
            let advice = "oc label node gpu-1 node-role.kubernetes.io/gpu=";
            until(sim, || cluster.progress_log().iter().any(|it| it.contains(advice))).await;
            sim.clock().sleep(MINUTE * 30).await;
            let label = json!({"metadata": {"labels": {"node-role.kubernetes.io/gpu": ""}}});
            patch_as(sim, "", "kubectl-label", "/api/v1/nodes/gpu-1", label).await;
        });
        cluster.assert_completed();
        assert_eq!(chosen(sim), ["gpu-0", "worker-0", "worker-1"]);
    });
}

fn patch_update() -> Value {
    json!({"wanted": "newest", "pause_days": 14, "terms": {}})
}

fn small(version: &str, pools: &str) -> ClusterShape {
    let shape = lean().with_pools(pools).expect("such pools can be");
    shape.with_version(version)
}

fn in_image_mode() -> TestCluster {
    let shape = small("4.20.8", "worker=2").with_add_ons("image-mode");
    TestCluster::new("cluster-update", shape.expect("it is an add-on"), Scenario::calm())
}

async fn rebuild(sim: &Sim) {
    let again = json!({"metadata": {"annotations": {format!("{MCO}/rebuild"): ""}}});
    patch_as(sim, "", "kubectl", &format!("/apis/{MCO}/v1/machineosconfigs/worker"), again).await;
}

fn assert_images(sim: &Sim) {
    let config = sim.store().get(&MACHINEOSCONFIGS, None, "worker");
    let image =
        config.and_then(|it| it["status"]["currentImagePullSpec"].as_str().map(str::to_owned));
    for name in ["worker-0", "worker-1"] {
        let node = sim.store().get(&NODES, None, name).expect("it stays");
        let own = node["metadata"]["annotations"][format!("{MCO}/desiredImage")].as_str();
        assert_eq!(own, image.as_deref(), "{name}");
    }
}

/// Catches: a node gets the new configuration on the old image, and is drained twice.
#[test]
fn no_node_starts_before_the_image_of_its_target_is_built() {
    for (fault, shown) in [("builds-delayed", "waits for the image"), ("builds-fail", "!! ")] {
        on_paused_time(async {
            let cluster = in_image_mode();
            let (sim, input) = (&cluster.sim, patch_update());
            disturb(sim, json!({"kind": fault, "minutes": 150}));
            tokio::join!(start(&cluster, &input), async {
                sim.clock().sleep(MINUTE * 149).await;
                assert_eq!(chosen(sim), [""; 0], "{fault}");
                // A failed build holds the hop itself, which keeps the health checks paused.
                assert!(fault == "builds-fail" || paused_checks(sim.store()).is_empty());
                let log = cluster.progress_log();
                assert!(
                    log.iter().any(|it| it.contains(shown) && it.contains("pool worker")),
                    "{log:#?}"
                );
                sim.clock().sleep(MINUTE * 2).await;
                if fault == "builds-fail" {
                    rebuild(sim).await;
                }
            });
            assert_each_once(&cluster, 2).await;
            assert_images(sim);
        });
    }
}

#[test]
fn the_health_checks_work_while_an_image_is_built_between_two_rounds() {
    on_paused_time(async {
        let cluster = in_image_mode();
        let (sim, input) = (&cluster.sim, patch_update());
        tokio::join!(start(&cluster, &input), async {
            until(sim, || !chosen(sim).is_empty()).await;
            disturb(sim, json!({"kind": "builds-delayed", "minutes": 50}));
            rebuild(sim).await;
            sim.clock().sleep(MINUTE * 40).await;
            assert_eq!(chosen(sim), ["worker-0"]);
            assert!(paused_checks(sim.store()).is_empty());
        });
        cluster.assert_at_gate(GATE);
        assert!(cluster.gate_text(GATE).contains("another image"));
    });
}

#[test]
fn another_image_under_the_same_target_needs_another_approval() {
    for leaves_image_mode in [false, true] {
        on_paused_time(async {
            let cluster = in_image_mode();
            let (sim, input) = (&cluster.sim, patch_update());
            tokio::join!(start(&cluster, &input), async {
                until(sim, || !chosen(sim).is_empty()).await;
                if leaves_image_mode {
                    let any = Preconditions::default();
                    sim.store().delete(&MACHINEOSCONFIGS, None, "worker", &any).unwrap();
                } else {
                    rebuild(sim).await;
                }
            });
            cluster.assert_at_gate(GATE);
            assert!(cluster.gate_text(GATE).contains("another image"));
            assert_eq!(chosen(sim), ["worker-0"]);
            cluster.approve(GATE).await.unwrap();
            cluster.assert_completed();
            assert_eq!(sorted_reboots(sim), ["worker-0", "worker-0", "worker-1"]);
            assert_images(sim);
        });
    }
}

#[test]
fn a_refused_write_to_nodes_blocks_the_plan_before_the_first_hop() {
    on_paused_time(async {
        let cluster =
            TestCluster::new("cluster-update", small("4.18.4", "worker=1"), Scenario::calm());
        add_fault(&cluster.sim, &patches_of("nodes"), &json!("webhook_denies"));
        let blockers = cluster.plan(&patch_update()).await.unwrap().blockers.concat();
        assert!(
            blockers.contains("refuses the write to a node") && blockers.contains("runbook"),
            "{blockers}"
        );

        cluster.sim.faults().clear();
        add_fault(&cluster.sim, &patches_of("nodes"), &json!("forbidden"));
        let blockers = cluster.plan(&patch_update()).await.unwrap().blockers.concat();
        assert!(blockers.contains("patch nodes"), "{blockers}");
    });
}

#[test]
fn a_run_under_an_old_role_names_the_missing_right_and_goes_on_once_it_has_that() {
    on_paused_time(async {
        let cluster = with_slow_writes("4.18.4", 1).await;
        let (sim, input) = (&cluster.sim, changes::input(false));
        tokio::select! {
            () = start(&cluster, &input) => panic!("it has ended"),
            () = until(sim, || chosen(sim).len() == 1) => {}
        }
        sim.clock().sleep(DAY).await;
        sim.faults().clear();
        add_fault(sim, &patches_of("nodes"), &json!("forbidden"));
        cluster.resume(None).await.unwrap();
        cluster.assert_at_gate("retry-rollout-worker");
        let text = cluster.gate_text("retry-rollout-worker");
        assert!(text.contains("patch nodes"), "{text}");
        sim.faults().clear();
        cluster.approve("retry-rollout-worker").await.unwrap();
        assert_each_once(&cluster, 4).await;
    });
}

#[test]
fn the_last_ready_pod_of_a_workload_that_the_run_has_broken_goes_only_with_a_yes() {
    on_paused_time(async {
        let shape = ClusterShape::default().with_pools("worker=6").unwrap();
        let cluster =
            TestCluster::new("cluster-update", shape.with_version("4.18.4"), Scenario::calm());
        let (sim, input) = (&cluster.sim, patch_update());
        let fault = json!({"kind": "pods-fail", "workload": "shop-0/cart", "how": "crash", "on": "updated-nodes"});
        disturb(sim, fault);
        let text = first_despite(&cluster, start(&cluster, &input)).await;
        assert!(text.contains("shop-0/cart") && text.contains("last ready pods"), "{text}");
        assert_eq!(chosen(sim).len(), 5);
        assert!(windlass_sim::check::paused_checks(sim.store()).is_empty());
        cluster.approve("despite-1").await.unwrap();
        assert_each_once(&cluster, 6).await;
        assert_eq!(cluster.gate_text("despite-2"), "");
    });
}

/// Catches: the round takes the last pod before the watch has named its workload.
#[test]
fn the_second_of_two_replicas_stays_when_the_first_has_failed() {
    on_paused_time(async {
        let shape = lean().with_pools("worker=4").unwrap().with_version("4.18.4");
        let cluster = TestCluster::new("cluster-update", shape, Scenario::calm());
        let (sim, input) = (&cluster.sim, patch_update());
        disturb(
            sim,
            json!({"kind": "workload-added", "workload": "shop/web", "replicas": 2, "probe": "readiness"}),
        );
        disturb(
            sim,
            json!({"kind": "pods-fail", "workload": "shop/web", "how": "crash", "on": "updated-nodes"}),
        );
        let text = first_despite(&cluster, start(&cluster, &input)).await;
        assert!(text.contains("shop/web"), "{text}");
        assert_eq!(chosen(sim).len(), 3);
    });
}
