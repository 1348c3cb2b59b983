//! A pool that is opened briefly and paused again. The times were measured on the node controller
//! of 4.20.

use std::time::Duration;

use chrono::{DateTime, Utc};
use http::{Request, StatusCode};
use http_body_util::Full;
use serde_json::{Value, json};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::NODES;
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    advance_minutes, condition_status, pause, pause_health_check, pool, rolled_out, start, until,
};

fn shape(workers: usize, max_unavailable: usize) -> ClusterShape {
    let shape = ClusterShape::default().with_version("4.20.8");
    let mut shape = shape.with_pools(&format!("worker={workers}")).unwrap();
    shape.workloads_per_node = 1;
    shape.pools[0].max_unavailable = max_unavailable.to_string();
    shape
}

/// The workers are paused, and have a new configuration ahead of them.
async fn at_rest(shape: ClusterShape) -> Sim {
    let sim = start(shape, vec![]);
    pause_health_check(&sim, true).await;
    pause(&sim, "worker", true).await;
    retarget(&sim).await;
    sim
}

async fn retarget(sim: &Sim) {
    sim.disturb(WorldFault::MachineConfigAdded { when: When::default(), pool: "worker".into() });
    advance_minutes(sim, 5).await;
}

fn nodes_where(sim: &Sim, is_wanted: impl Fn(&Value) -> bool) -> Vec<String> {
    let nodes = sim.store().list(&NODES).into_iter();
    let name = |node: &Value| node["metadata"]["name"].as_str().unwrap().to_owned();
    nodes.filter(|n| is_wanted(n)).map(|n| name(&n)).collect()
}

fn chosen(sim: &Sim) -> Vec<String> {
    let target = &pool(sim, "worker")["spec"]["configuration"]["name"];
    nodes_where(sim, |node| {
        node["metadata"]["annotations"]["machineconfiguration.openshift.io/desiredConfig"]
            == *target
    })
}

fn tainted(sim: &Sim) -> usize {
    let taint = json!({"key": "UpdateInProgress", "effect": "PreferNoSchedule"});
    let has_it = |node: &Value| {
        let taints = node["spec"]["taints"].as_array();
        taints.is_some_and(|all| all.contains(&taint))
    };
    nodes_where(sim, has_it).len()
}

fn is_observed(sim: &Sim) -> bool {
    let pool = pool(sim, "worker");
    pool["metadata"]["generation"] == pool["status"]["observedGeneration"]
}

/// Returns the time of the unpause.
async fn open_for(sim: &Sim, seconds: f64) -> DateTime<Utc> {
    let opened = sim.clock().now();
    pause(sim, "worker", false).await;
    sim.clock().sleep(Duration::from_secs_f64(seconds)).await;
    pause(sim, "worker", true).await;
    opened
}

/// upstream: sync-delay
#[tokio::test(start_paused = true)]
async fn a_pause_within_five_seconds_chooses_no_node() {
    let sim = at_rest(shape(6, 2)).await;
    for (seconds, nodes) in [(1.0, 0), (4.9, 0), (5.1, 2)] {
        open_for(&sim, seconds).await;
        advance_minutes(&sim, 1).await;
        assert_eq!(chosen(&sim).len(), nodes, "{seconds} s");
        assert_eq!(tainted(&sim), nodes * 3, "{seconds} s");
    }
}

/// upstream: sync-outlasts-pause, pause-is-observed-last
#[tokio::test(start_paused = true)]
async fn a_sync_that_has_begun_chooses_late_and_only_then_shows_the_pause() {
    let sim = at_rest(shape(100, 10)).await;
    let opened = open_for(&sim, 6.0).await;
    let seconds = |at: DateTime<Utc>| (at - opened).num_seconds();
    let first = until(&sim, 2, "a choice", |sim| !chosen(sim).is_empty()).await;
    let last = until(&sim, 2, "the round", |sim| chosen(sim).len() == 10).await;
    assert!(!is_observed(&sim));
    let observed = until(&sim, 2, "the pause", is_observed).await;
    assert_eq!([first, last, observed].map(seconds), [43, 47, 65]);
    advance_minutes(&sim, 60).await;
    assert_eq!((chosen(&sim).len(), sim.reboots().len()), (10, 10));
    // Only the last round's taints change now.
    let opened = open_for(&sim, 6.0).await;
    let next = until(&sim, 2, "the next round", |sim| chosen(sim).len() > 10).await;
    assert_eq!((next - opened).num_seconds(), 7);
}

/// upstream: pause-is-observed-last
#[tokio::test(start_paused = true)]
async fn an_unpause_can_be_observed_before_any_node_is_chosen() {
    let sim = at_rest(shape(100, 10)).await;
    open_for(&sim, 1.0).await;
    sim.clock().sleep(Duration::from_secs(10)).await;
    pause(&sim, "worker", false).await;
    until(&sim, 1, "the unpause", is_observed).await;
    assert_eq!(chosen(&sim), [""; 0]);
    until(&sim, 2, "the round", |sim| chosen(sim).len() == 10).await;
}

/// upstream: chosen-nodes-go-on, waiting-taint
#[tokio::test(start_paused = true)]
async fn chosen_nodes_and_the_status_go_on_under_a_pause_but_the_taints_stay() {
    let sim = at_rest(shape(4, 2)).await;
    for (updated, taints) in [(2, 4), (4, 2)] {
        open_for(&sim, 6.0).await;
        until(&sim, 60, "the round", |sim| {
            let pool = pool(sim, "worker");
            assert!(!is_observed(sim) || condition_status(&pool, "Updating") == "False");
            pool["status"]["readyMachineCount"] == updated
        })
        .await;
        assert_eq!(rolled_out(&sim, "worker"), updated == 4);
        advance_minutes(&sim, 60).await;
        assert_eq!((sim.reboots().len(), tainted(&sim)), (updated, taints));
    }
    open_for(&sim, 6.0).await;
    assert_eq!(tainted(&sim), 0);
}

/// upstream: order-of-choice
#[tokio::test(start_paused = true)]
async fn after_a_new_target_the_finished_nodes_go_first_again() {
    let sim = at_rest(shape(6, 2)).await;
    open_for(&sim, 6.0).await;
    advance_minutes(&sim, 60).await;
    // The two in the first zone.
    let first = ["worker-0", "worker-3"];
    assert_eq!(chosen(&sim), first);
    let old = pool(&sim, "worker")["spec"]["configuration"]["name"].clone();
    retarget(&sim).await;
    let retargeted = pool(&sim, "worker");
    assert_eq!(retargeted["status"]["updatedMachineCount"], 0);
    let new = &retargeted["spec"]["configuration"]["name"];
    assert_eq!(open_if(&sim, &old).await, StatusCode::UNPROCESSABLE_ENTITY);
    assert_eq!(pool(&sim, "worker")["spec"]["paused"], true);
    assert_eq!(open_if(&sim, new).await, StatusCode::OK);
    until(&sim, 600, "the rest", |sim| rolled_out(sim, "worker")).await;
    let mut twice = sim.reboot_counts();
    twice.retain(|_, count| *count == 2);
    assert_eq!(twice.keys().collect::<Vec<_>>(), first);
    let again = &sim.reboots()[2..4];
    assert!(again.iter().all(|reboot| first.contains(&&*reboot.node)));
}

async fn open_if(sim: &Sim, target: &Value) -> StatusCode {
    let operations = json!([
        {"op": "test", "path": "/spec/configuration/name", "value": target},
        {"op": "add", "path": "/spec/paused", "value": false},
    ]);
    let path = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
    let request = Request::patch(path)
        .header("content-type", "application/json-patch+json")
        .body(Full::from(operations.to_string()));
    let reply = sim.service().handle(request.unwrap()).await;
    reply.unwrap().status()
}
