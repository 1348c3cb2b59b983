//! What starts a disruption without a client's help, what prevents one, and their record.

use serde_json::json;
use windlass_sim::disruption::{Cause, Kind};
use windlass_sim::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    VERSION, advance_minutes, calm, completed, condition_status, patch, pause, pause_health_check,
    pool, prepare, request_update, start, until, version,
};

async fn withdraw(sim: &Sim) {
    patch(sim, VERSION, json!({"spec": {"desiredUpdate": null}})).await;
}

/// A cluster that has refused an update, and would accept it from its 30th minute on.
async fn refusing() -> Sim {
    let fault = WorldFault::UpdateRefused {
        when: When::default(),
        reason: PayloadFailure::RetrievePayload,
        version: None,
        minutes: Some(30.0),
    };
    let sim = start(ClusterShape::default(), vec![fault]);
    prepare(&sim).await;
    request_update(&sim, "4.17.11").await;
    until(&sim, 10, "a refusal", |sim| {
        condition_status(&version(sim), "ReleaseAccepted") == "False"
    })
    .await;
    sim
}

#[tokio::test(start_paused = true)]
async fn a_refused_request_starts_by_itself_and_then_outlasts_its_withdrawal() {
    let sim = refusing().await;
    until(&sim, 40, "the start", |sim| !sim.disruptions().is_empty()).await;
    withdraw(&sim).await;
    until(&sim, 24 * 60, "the end", |sim| completed(sim, "4.17.11")).await;
    let all = sim.disruptions();
    assert_eq!(all[0].kind, Kind::Update("4.17.11".to_owned()));
    let kinds: Vec<_> = all[1..].chunks(2).map(|two| [&two[0].kind, &two[1].kind]).collect();
    assert_eq!(kinds, [[&Kind::Drain, &Kind::Reboot]; 3]);
    assert!(all[1..].iter().all(|one| one.pool == "master"), "{all:?}");
}

#[tokio::test(start_paused = true)]
async fn a_withdrawn_request_leaves_no_trace() {
    let sim = refusing().await;
    let history = version(&sim)["status"]["history"].clone();
    withdraw(&sim).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(condition_status(&version(&sim), "ReleaseAccepted"), "True");
    advance_minutes(&sim, 120).await;
    assert_eq!(version(&sim)["status"]["history"], history);
    assert_eq!(sim.disruptions(), []);
}

#[tokio::test(start_paused = true)]
async fn a_resumed_health_check_replaces_a_node_that_has_been_down_too_long() {
    let fault = WorldFault::NodeSilent {
        when: When::default(),
        node: "worker-0".to_owned(),
        minutes: None,
    };
    let sim = calm();
    pause_health_check(&sim, true).await;
    sim.disturb(fault);
    advance_minutes(&sim, 60).await;
    assert_eq!(sim.disruptions(), []);
    pause_health_check(&sim, false).await;
    advance_minutes(&sim, 1).await;
    let all = sim.disruptions();
    let seen: Vec<_> = all.iter().map(|one| (&one.kind, &*one.node, &one.cause)).collect();
    assert_eq!(seen, [(&Kind::MachineDeletion, "worker-0", &Cause::DeadNode)]);
}

#[tokio::test(start_paused = true)]
async fn a_pool_names_the_manager_that_unpaused_it() {
    let sim = calm();
    pause(&sim, "worker", true).await;
    let path = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
    let unpause = json!({"spec": {"paused": false}});
    patch(&sim, &format!("{path}?fieldManager=other"), unpause).await;
    advance_minutes(&sim, 1).await;
    let pool = pool(&sim, "worker");
    let entries = pool["metadata"]["managedFields"].as_array().unwrap().iter();
    let owners = entries.filter(|entry| entry["fieldsV1"]["f:spec"]["f:paused"].is_object());
    assert_eq!(owners.map(|entry| &entry["manager"]).collect::<Vec<_>>(), ["other"]);
}
