//! A client chooses the nodes of a paused pool.

use serde_json::{Value, json};
use windlass_sim::check::budgets_kept;
use windlass_sim::{ClusterShape, Sim};

use super::pools::target;
use crate::support::{
    advance_minutes, choose, condition_status, disturb, node, noted_on, patch, pause, pool,
    rolled_out, start, until,
};

pub fn shape(version: &str, pools: &str) -> ClusterShape {
    let shape = ClusterShape {
        workloads_per_node: 0,
        health_check_minutes: None,
        ..ClusterShape::default()
    };
    shape.with_version(version).with_pools(pools).unwrap()
}

pub fn add_config(sim: &Sim) {
    disturb(sim, json!({"kind": "machine-config-added", "pool": "worker"}));
}

/// Three paused workers that have a new configuration ahead of them.
async fn at_rest() -> Sim {
    let sim = start(shape("4.14.21", "worker=3"), vec![]);
    pause(&sim, "worker", true).await;
    add_config(&sim);
    advance_minutes(&sim, 5).await;
    sim
}

/// The numbers of updated, unavailable and degraded workers.
pub fn counts(sim: &Sim) -> [u64; 3] {
    let status = &pool(sim, "worker")["status"];
    let count = |which| status[format!("{which}MachineCount")].as_u64().unwrap();
    ["updated", "unavailable", "degraded"].map(count)
}

fn is_tainted(sim: &Sim, name: &str) -> bool {
    let taints = node(sim, name)["spec"]["taints"].to_string();
    taints.contains("UpdateInProgress")
}

/// upstream: daemon-obeys-annotations, chosen-nodes-go-on
#[tokio::test(start_paused = true)]
async fn a_paused_pool_follows_the_nodes_that_a_client_chooses() {
    let sim = at_rest().await;
    for (done, name) in (0..).zip(["worker-2", "worker-0", "worker-1"]) {
        assert!(!rolled_out(&sim, "worker"));
        choose(&sim, name, "worker", Value::Null).await;
        advance_minutes(&sim, 1).await;
        assert_eq!(counts(&sim), [done, 1, 0]);
        assert_eq!(condition_status(&pool(&sim, "worker"), "Updating"), "False");
        advance_minutes(&sim, 60).await;
        assert_eq!(counts(&sim), [done + 1, 0, 0]);
        assert_eq!(sim.reboots().last().unwrap().node, name);
    }
    assert!(rolled_out(&sim, "worker"));
    pause(&sim, "worker", false).await;
    advance_minutes(&sim, 60).await;
    let ledger = sim.ledger();
    assert_eq!((ledger.reboots.len(), ledger.pool_loads.len()), (3, 3));
    assert_eq!(budgets_kept(&ledger), []);
}

/// upstream: daemon-obeys-annotations
#[tokio::test(start_paused = true)]
async fn the_daemon_knows_no_slots_and_the_ledger_shows_that() {
    let sim = at_rest().await;
    for name in ["worker-0", "worker-1"] {
        choose(&sim, name, "worker", Value::Null).await;
    }
    advance_minutes(&sim, 60).await;
    assert_eq!(counts(&sim), [2, 0, 0]);
    assert_eq!(budgets_kept(&sim.ledger()).len(), 1);
    pause(&sim, "worker", false).await;
    until(&sim, 60, "the rest", |sim| rolled_out(sim, "worker")).await;
    let choices = sim.ledger().client_choices;
    let nodes: Vec<&str> = choices.iter().map(|it| it.node.as_str()).collect();
    assert_eq!(nodes, ["worker-0", "worker-1"]);
}

/// upstream: unavailable-nodes-use-up-slots
#[tokio::test(start_paused = true)]
async fn each_kind_of_unavailable_node_takes_a_slot() {
    let kinds = ["node-cordoned", "node-silent", "node-pressure", "file-changed"];
    for kind in kinds {
        let sim = at_rest().await;
        let free = || {
            let mut views = sim.ledger().pool_views.into_iter();
            views.rfind(|it| it.pool == "worker").unwrap().free_slots
        };
        assert_eq!(free(), 1);
        disturb(&sim, json!({"kind": kind, "node": "worker-1", "minutes": 10}));
        advance_minutes(&sim, 5).await;
        assert_eq!((free(), counts(&sim)[1]), (0, 1), "{kind}");
        advance_minutes(&sim, 10).await;
        assert_eq!(free(), 1, "{kind}");
    }
}

/// upstream: daemon-ends-its-update-first
#[tokio::test(start_paused = true)]
async fn a_node_that_is_chosen_again_under_way_takes_both_targets() {
    let sim = at_rest().await;
    choose(&sim, "worker-0", "worker", Value::Null).await;
    add_config(&sim);
    advance_minutes(&sim, 1).await;
    choose(&sim, "worker-0", "worker", Value::Null).await;
    advance_minutes(&sim, 120).await;
    assert_eq!((counts(&sim), sim.reboots().len()), ([1, 0, 0], 2));
}

#[tokio::test(start_paused = true)]
async fn a_deaf_daemon_leaves_its_node_unavailable_and_not_degraded() {
    let sim = at_rest().await;
    disturb(&sim, json!({"kind": "daemons-deaf", "pool": "worker", "minutes": 120}));
    advance_minutes(&sim, 1).await;
    choose(&sim, "worker-0", "worker", Value::Null).await;
    advance_minutes(&sim, 110).await;
    assert_eq!(counts(&sim), [0, 1, 0]);
    assert_eq!(noted_on(&sim, "worker-0", "state"), "Done");
    assert_eq!(sim.disruptions(), []);
    advance_minutes(&sim, 60).await;
    assert_eq!(counts(&sim), [1, 0, 0]);
    let chosen = sim.ledger().client_choices[0].at;
    assert_eq!(sim.disruptions()[0].chosen, Some(chosen));
}

/// upstream: waiting-taint
#[tokio::test(start_paused = true)]
async fn only_an_open_pool_removes_the_taint_of_a_client() {
    let sim = at_rest().await;
    let taints = json!([{"key": "UpdateInProgress", "effect": "PreferNoSchedule"}]);
    let body = json!({"spec": {"taints": taints}});
    patch(&sim, "/api/v1/nodes/worker-0", body).await;
    choose(&sim, "worker-0", "worker", Value::Null).await;
    advance_minutes(&sim, 60).await;
    let tainted = || ["worker-0", "worker-2"].map(|name| is_tainted(&sim, name));
    assert_eq!(tainted(), [true, false]);
    pause(&sim, "worker", false).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(tainted(), [false, true]);
}

/// upstream: custom-pool-boot
#[tokio::test(start_paused = true)]
async fn a_node_that_boots_into_a_custom_pool_waits_in_worker_until_that_is_open() {
    let sim = start(shape("4.22.9", "worker=1,gpu=1"), vec![]);
    pause(&sim, "worker", true).await;
    disturb(&sim, json!({"kind": "boots-into-pool", "node": "gpu-0"}));
    advance_minutes(&sim, 60).await;
    let metadata = || node(&sim, "gpu-1")["metadata"].clone();
    let marks = || {
        let applied = "machineconfiguration.openshift.io/customPoolLabelsApplied";
        [
            metadata()["labels"]["node-role.kubernetes.io/gpu"].is_string(),
            metadata()["annotations"][applied].is_string(),
        ]
    };
    assert_eq!(noted_on(&sim, "gpu-1", "firstPivotConfig"), target(&sim, "gpu"));
    assert_eq!(marks(), [false; 2]);
    assert_eq!(pool(&sim, "worker")["status"]["machineCount"], 2);
    assert_eq!(counts(&sim), [1, 0, 0]);
    pause(&sim, "worker", false).await;
    advance_minutes(&sim, 60).await;
    assert_eq!(marks(), [true; 2]);
    assert_eq!(pool(&sim, "gpu")["status"]["updatedMachineCount"], 2);
    assert!(rolled_out(&sim, "worker") && !is_tainted(&sim, "gpu-1"));
    assert_eq!(sim.disruptions(), []);
}
