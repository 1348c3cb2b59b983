//! No node of an update reboots unless a person allowed it: on early endings, after delays, against
//! other controllers, and with approvals given in advance.

mod acceptances;
mod accounts;
mod between_nights;
mod blocking_pods;
mod calendar;
mod changes;
mod chosen;
mod decisions;
mod endings;
mod foreign_pause;
mod guard;
mod lanes;
mod network;
mod nights;
mod operators;
mod others;
mod pool_size;
mod pools;
mod rendering;
mod rest;
mod rounds;
mod served;
mod stops;
mod untidy;
mod writes;

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_engine::{Event, UNDONE_SIGNAL, Undone};
use windlass_sim::store::resources::CLUSTERVERSIONS;
use windlass_sim::{ClusterShape, Scenario, Sim};
use windlass_tests::{RunOutcome, TestCluster};

use crate::shapes::lean;

pub(super) use calendar::change_to;
pub(super) use rest::{degraded_etcd, pause_at};
pub(super) use stops::{await_frozen, freeze, lift, run_frozen};

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_hours(24);
const WORKER_POOL: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
const GATES: [&str; 4] = ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"];

fn update(scenario: Scenario) -> TestCluster {
    TestCluster::new("eus-update", lean(), scenario)
}

fn eus_input(settings: &Value) -> Value {
    json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": settings})
}

/// Drives the update with these settings and approvals, beside what other people and programs `act`.
async fn drive(
    cluster: &TestCluster,
    settings: Value,
    gates: &[&str],
    act: impl Future<Output = ()>,
) {
    let input = eus_input(&settings);
    let gates: Vec<String> = gates.iter().map(|gate| (*gate).to_owned()).collect();
    let (started, ()) = tokio::join!(cluster.start(&input, &gates, None, None), act);
    started.expect("the worker runs");
}

/// Waits in simulated time, for at most a month.
pub(super) async fn until(sim: &Sim, is_met: impl Fn() -> bool) {
    let limit = sim.clock().now() + DAY * 30;
    while !is_met() {
        assert!(sim.clock().now() < limit, "it never happened");
        sim.clock().sleep(Duration::from_secs(5)).await;
    }
}

fn is_open(cluster: &TestCluster, wanted: &str) -> bool {
    let mut history = cluster.history().into_iter();
    history.any(
        |it| matches!(it.event, Event::ActivityScheduled { activity, .. } if activity == wanted),
    )
}

fn is_asking(cluster: &TestCluster, gate: &str) -> bool {
    let state = cluster.state();
    state.is_some_and(|state| state.open_gates().any(|it| it == gate))
}

/// The text of the first question about a late finding. The worker would stay beside that gate.
async fn first_despite<T>(cluster: &TestCluster, work: impl Future<Output = T>) -> String {
    tokio::select! {
        _ = work => {}
        () = until_asking(cluster, "despite-1", true) => {}
    }
    cluster.gate_text("despite-1")
}

/// Waits for three days at most. Reading the state takes too long for [`until`].
async fn until_asking(cluster: &TestCluster, gate: &str, is_open: bool) {
    let clock = cluster.sim.clock();
    let limit = clock.now() + DAY * 3;
    while is_asking(cluster, gate) != is_open {
        assert!(clock.now() < limit, "{gate}: {}", cluster.last_failure());
        clock.sleep(5 * MINUTE).await;
    }
}

fn version(sim: &Sim) -> Value {
    let version = sim.store().get(&CLUSTERVERSIONS, None, "version");
    (*version.expect("every cluster has one")).clone()
}

fn is_updating(sim: &Sim) -> bool {
    version(sim)["status"]["history"][0]["state"] == "Partial"
}

pub(super) fn rebooted_workers(sim: &Sim) -> Vec<String> {
    let nodes = sim.reboots().into_iter().map(|reboot| reboot.node);
    nodes.filter(|node| !node.starts_with("master")).collect()
}

async fn send(cluster: &TestCluster, what: Action) {
    let sent = cluster.send_with_reason(what, "a test").await;
    sent.expect("it is recorded").expect("it is accepted");
}

fn held(cluster: &TestCluster) -> Vec<String> {
    let state = cluster.state().expect("the run exists");
    state.held.into_keys().collect()
}

/// Writes as another controller. Only a served cluster asks for the token.
async fn patch_as(sim: &Sim, token: &str, manager: &str, object: &str, patch: Value) {
    let request = http::Request::patch(format!("{object}?fieldManager={manager}"))
        .header("authorization", format!("Bearer {token}"))
        .header("content-type", "application/merge-patch+json")
        .body(patch.to_string().into_bytes());
    let client = kube::Client::new(sim.service(), "default");
    let patched = client.request::<Value>(request.expect("it is a request"));
    patched.await.expect("it is accepted");
}

pub(super) async fn unpause_workers(sim: &Sim) {
    let patch = json!({"spec": {"paused": false}});
    patch_as(sim, "", "compliance-operator", WORKER_POOL, patch).await;
}

pub(super) fn undone(history: &[windlass_engine::Record]) -> Vec<String> {
    let undone = history.iter().filter_map(|record| match &record.event {
        Event::SignalReceived { signal, payload, .. } if signal == UNDONE_SIGNAL => {
            payload.to::<Undone>().ok()
        }
        _ => None,
    });
    undone.map(|it| it.what).collect()
}
