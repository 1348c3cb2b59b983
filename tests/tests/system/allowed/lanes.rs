//! With `--side-by-side`, the side pools roll one after another, beside the other pools.

use std::ops::Range;

use chrono::{DateTime, Timelike as _, Utc};
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::disruption::Kind;
use windlass_sim::store::resources::{NODES, PODS};
use windlass_tests::{assert_rule, on_paused_time};

use super::changes::{assert_untainted, sorted_reboots};
use super::chosen::chosen;
use super::rounds::disturb;
use super::*;
use crate::shapes::short_timing;

const SECOND: Duration = Duration::from_secs(1);

fn shape(pools: &str) -> ClusterShape {
    let shape = ClusterShape { timing: short_timing(), ..lean() };
    let shape = shape.with_pools(pools).expect("such pools can be");
    shape.with_version("4.18.4")
}

/// The nodes of a pool `storage` get the label of ODF.
async fn cluster(shape: ClusterShape) -> TestCluster {
    let cluster = TestCluster::new("cluster-update", shape, Scenario::calm());
    for node in workers(&cluster.sim) {
        if node.starts_with("storage-") {
            let labels = json!({"cluster.ocs.openshift.io/openshift-storage": ""});
            patch_node(&cluster.sim, &node, json!({"metadata": {"labels": labels}})).await;
        }
    }
    cluster
}

/// The names of all nodes outside the control plane, sorted.
fn workers(sim: &Sim) -> Vec<String> {
    let nodes = sim.store().list(&NODES);
    let names = nodes.iter().filter_map(|it| it["metadata"]["name"].as_str());
    let names = names.filter(|it| !it.starts_with("master"));
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    names.sort();
    names
}

async fn patch_node(sim: &Sim, node: &str, body: Value) {
    let path = format!("/api/v1/nodes/{node}");
    patch_as(sim, "", "kubectl-patch", &path, body).await;
}

fn input(side_by_side: bool) -> Value {
    json!({"wanted": "newest", "pause_days": 14, "terms": {"side_by_side": side_by_side}})
}

fn gates() -> [String; 3] {
    ["infra", "storage", "worker"].map(|pool| format!("release-pool-{pool}"))
}

async fn start(cluster: &TestCluster, input: &Value) {
    cluster.run(input, &gates()).await;
}

/// Returns within a second of the first choice in a pool whose name begins so.
async fn first_choice(sim: &Sim, pool: &str) {
    let limit = sim.clock().now() + DAY * 2;
    while chosen_in(sim, pool) == 0 {
        assert!(sim.clock().now() < limit, "no node was chosen");
        sim.clock().sleep(SECOND).await;
    }
}

fn chosen_in(sim: &Sim, pool: &str) -> usize {
    chosen(sim).iter().filter(|it| it.starts_with(pool)).count()
}

/// For each node of a pool, the time from its drain until it had booted.
fn outages(sim: &Sim, pool: &str) -> Vec<Range<DateTime<Utc>>> {
    let reboots = sim.reboots();
    let mut outages = Vec::new();
    for drain in sim.disruptions() {
        if drain.kind == Kind::Drain && drain.pool == pool {
            let reboot = reboots.iter().find(|it| it.node == drain.node);
            outages.push(drain.at..reboot.expect("each drained node reboots").at);
        }
    }
    outages
}

fn were_down_together(sim: &Sim, pool: &str, other_pool: &str) -> bool {
    let others = outages(sim, other_pool);
    outages(sim, pool).iter().any(|one| {
        let mut others = others.iter();
        others.any(|other| one.start < other.end && other.start < one.end)
    })
}

async fn assert_each_once(cluster: &TestCluster) {
    let sim = &cluster.sim;
    cluster.assert_completed();
    assert_rule(cluster, "in the end").await;
    assert_eq!(sorted_reboots(sim), workers(sim));
    assert_untainted(sim);
    assert_eq!(super::accounts::reported(cluster), [""; 0]);
    assert!(held(cluster).is_empty());
}

#[test]
fn all_gates_name_the_total_and_then_one_side_pool_rolls_beside_the_workers() {
    on_paused_time(async {
        let cluster = cluster(shape("worker=2,infra=1,storage=1")).await;
        let sim = &cluster.sim;
        cluster.run(&input(true), &[]).await;
        let mut asked = Vec::new();
        while let RunOutcome::AtGates(open) = cluster.ending() {
            let gate = &open[0];
            assert!(!asked.contains(gate), "{gate} is asked twice");
            assert_eq!(chosen(sim), [""; 0], "before {gate}");
            let text = cluster.gate_text(gate);
            assert!(text.contains("up to 2 nodes are down at once"), "{text}");
            asked.push(gate.clone());
            cluster.approve(gate).await.unwrap();
        }
        asked.sort();
        assert_eq!(asked, gates());
        assert_each_once(&cluster).await;
        assert!(were_down_together(sim, "worker", "infra"));
        assert!(were_down_together(sim, "worker", "storage"));
        assert!(!were_down_together(sim, "infra", "storage"));
    });
}

#[test]
fn without_the_switch_no_two_pools_are_down_together() {
    on_paused_time(async {
        let cluster = cluster(shape("worker=2,infra=1,storage=1")).await;
        let sim = &cluster.sim;
        start(&cluster, &input(false)).await;
        assert_each_once(&cluster).await;
        assert!(!were_down_together(sim, "worker", "infra"));
        assert!(!were_down_together(sim, "worker", "storage"));
        assert!(!were_down_together(sim, "infra", "storage"));
    });
}

/// Creates the Deployment `shop/web`, which has no PDB, with a pod on each of these nodes.
async fn deploy_on(sim: &Sim, nodes: [&str; 2]) {
    let cordon_others = async |is_cordoned: bool| {
        for node in workers(sim) {
            if !nodes.contains(&node.as_str()) {
                patch_node(sim, &node, json!({"spec": {"unschedulable": is_cordoned}})).await;
            }
        }
    };
    cordon_others(true).await;
    let added = json!({"kind": "workload-added", "workload": "shop/web", "replicas": 2});
    disturb(sim, added);
    sim.clock().sleep(MINUTE * 2).await;
    cordon_others(false).await;
    sim.clock().sleep(MINUTE).await;
    assert_eq!(serving_nodes(sim), nodes);
}

/// The node of each ready pod of `shop/web`, sorted.
fn serving_nodes(sim: &Sim) -> Vec<String> {
    let mut nodes = Vec::new();
    for pod in sim.store().list_in(&PODS, "shop") {
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        if pod["metadata"]["deletionTimestamp"].is_null()
            && conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
        {
            nodes.extend(pod["spec"]["nodeName"].as_str().map(str::to_owned));
        }
    }
    nodes.sort();
    nodes
}

/// Without the workload, the first round takes `infra-0` and the two workers of the first zone.
#[test]
fn two_replicas_without_a_budget_are_never_down_together() {
    for nodes in [["infra-0", "worker-0"], ["worker-0", "worker-3"]] {
        on_paused_time(async {
            let cluster = cluster(shape("worker=4,infra=1")).await;
            let sim = &cluster.sim;
            deploy_on(sim, nodes).await;
            let mut input = input(true);
            input["terms"]["max_unavailable"] = json!({"worker": "2"});
            let watch = async {
                first_choice(sim, "").await;
                loop {
                    assert!(!serving_nodes(sim).is_empty(), "{:?}", chosen(sim));
                    sim.clock().sleep(SECOND * 2).await;
                }
            };
            tokio::select! {
                () = start(&cluster, &input) => {}
                () = watch => {}
            }
            assert_each_once(&cluster).await;
            assert!(were_down_together(sim, "worker", "infra"), "{nodes:?}");
            let loads = sim.ledger().pool_loads;
            assert!(loads.iter().any(|it| it.updating == 2), "{nodes:?}");
        });
    }
}

#[test]
fn a_storage_drain_that_is_held_for_half_an_hour_does_not_hold_the_workers() {
    on_paused_time(async {
        let mut shape = shape("worker=4,storage=1");
        // The last workers begin when the drain has long stood still.
        shape.timing.reboot_minutes = 4.0;
        let cluster = cluster(shape).await;
        let (sim, input) = (&cluster.sim, input(true));
        tokio::join!(start(&cluster, &input), async {
            first_choice(sim, "storage").await;
            let held = json!({"kind": "drain-blocked", "node": "storage-0", "minutes": 30});
            disturb(sim, held);
            sim.clock().sleep(MINUTE * 29).await;
            assert!(!rebooted_workers(sim).contains(&"storage-0".to_owned()));
            assert_eq!(chosen_in(sim, "worker"), 4, "{:#?}", cluster.progress_log());
        });
        assert_each_once(&cluster).await;
    });
}

#[test]
fn a_kill_between_the_writes_of_the_two_lanes_starts_nothing_more() {
    on_paused_time(async {
        let cluster = cluster(shape("worker=2,infra=1")).await;
        let (sim, input) = (&cluster.sim, input(true));
        let on = json!({"verbs": ["patch"], "resource": "nodes"});
        let slow = json!({"api": [{"on": on, "effect": {"delay": {"seconds": 2}}}]});
        sim.faults().add(serde_json::from_value(slow).unwrap());
        tokio::select! {
            () = start(&cluster, &input) => panic!("it has ended: {:?}", cluster.ending()),
            () = first_choice(sim, "") => {}
        }
        sim.clock().sleep(DAY).await;
        assert_eq!((chosen(sim).len(), rebooted_workers(sim).len()), (1, 1));
        let paused = paused_pools(sim.store());
        assert!(paused["worker"] && paused["infra"]);
        cluster.resume(None).await.unwrap();
        assert_each_once(&cluster).await;
    });
}

#[test]
fn each_pool_with_a_late_node_calls_a_person_at_the_close() {
    on_paused_time(async {
        let cluster = cluster(shape("worker=2,infra=1")).await;
        let sim = &cluster.sim;
        let mut input = super::rounds::input(12);
        input["terms"]["side_by_side"] = json!(true);
        let late = [("infra", "infra-0"), ("worker", "worker-0")];
        for (_, node) in late {
            let stuck = json!({"kind": "node-stuck", "node": node, "minutes": 90});
            disturb(sim, stuck);
        }
        tokio::join!(start(&cluster, &input), async {
            until(sim, || !chosen(sim).is_empty()).await;
            until(sim, || sim.clock().now().hour() == 1).await;
            sim.clock().sleep(MINUTE * 5).await;
            for (pool, node) in late {
                let gate = format!("overrun-pool-{pool}");
                assert!(is_asking(&cluster, &gate), "{gate}: {:?}", chosen(sim));
                let text = cluster.gate_text(&gate);
                assert!(text.contains(&format!("are not back: {node}.")), "{text}");
            }
            assert!(!paused_checks(sim.store()).is_empty());
            until(sim, || sim.clock().now().hour() == 12).await;
            assert_eq!(cluster.state().unwrap().open_gates().count(), 0);
            assert_eq!(chosen(sim).len(), 2);
        });
        assert_each_once(&cluster).await;
    });
}

#[test]
fn a_new_target_for_the_side_pool_rests_both_lanes_and_asks_its_gate() {
    const GATE: &str = "release-pool-infra";
    on_paused_time(async {
        let cluster = cluster(shape("worker=3,infra=2")).await;
        let (sim, input) = (&cluster.sim, input(true));
        tokio::join!(start(&cluster, &input), async {
            until(sim, || chosen(sim).len() == 2).await;
            let added = json!({"kind": "machine-config-added", "pool": "infra"});
            disturb(sim, added);
        });
        cluster.assert_at_gate(GATE);
        let text = cluster.gate_text(GATE);
        assert!(text.contains("reboot again"), "{text}");
        assert_eq!(sorted_reboots(sim), ["infra-0", "worker-0"]);
        assert_eq!(chosen(sim).len(), 2);
        assert!(paused_checks(sim.store()).is_empty());

        cluster.approve(GATE).await.unwrap();
        cluster.assert_completed();
        assert_rule(&cluster, "in the end").await;
        let mut expected = workers(sim);
        expected.insert(0, "infra-0".to_owned());
        assert_eq!(sorted_reboots(sim), expected);
    });
}

/// Catches: each gate adds its own new size to the other pool's old one.
#[test]
fn after_both_pools_were_raised_the_last_gate_names_the_new_total() {
    on_paused_time(async {
        let cluster = cluster(shape("worker=4,infra=3")).await;
        let (sim, input) = (&cluster.sim, input(true));
        tokio::join!(start(&cluster, &input), async {
            until(sim, || chosen(sim).len() == 2).await;
            for (pool, size) in [("infra", 2), ("worker", 3)] {
                let path =
                    format!("/apis/machineconfiguration.openshift.io/v1/machineconfigpools/{pool}");
                let raise = json!({"spec": {"maxUnavailable": size}});
                patch_as(sim, "", "kubectl-patch", &path, raise).await;
            }
        });
        for (gate, total) in [("release-pool-infra", 3), ("release-pool-worker", 5)] {
            cluster.assert_at_gate(gate);
            let text = cluster.gate_text(gate);
            assert!(text.contains(&format!("up to {total} nodes")), "{text}");
            assert_eq!(chosen(sim).len(), 2);
            cluster.approve(gate).await.unwrap();
        }
        assert_each_once(&cluster).await;
    });
}

/// Catches: a window closes between two steps of the dry run, so the plan has a further turn.
#[test]
fn a_plan_ends_with_its_longer_lane_and_opens_each_pool_once() {
    on_paused_time(async {
        let cluster = cluster(shape("worker=2,infra=8")).await;
        let mut input = super::rounds::input(12);
        input["terms"]["side_by_side"] = json!(true);
        let plan = Box::pin(cluster.plan(&input)).await.unwrap();
        let opens = plan.steps.iter().filter(|it| it.activity == "open-round");
        assert_eq!(opens.count(), 2);
        let last = plan.placements.last().unwrap();
        assert!(last.step.ends_with("pool infra"), "{}", last.step);
        let day = |at: windlass_engine::Timestamp| at.to_datetime().date_naive();
        assert_eq!(plan.ends().map(day), Some(day(last.placement.begin_at)));
    });
}
