//! What the machine-config daemon writes on its node when something goes wrong.

use serde_json::json;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    advance_minutes, condition_status, node, noted_on, patch, pause, pool, rolled_out, small,
    start, switch_off, switch_on, until,
};

const NODE: &str = "worker-0";
const PREFIX: &str = "machineconfiguration.openshift.io";

fn noted(sim: &Sim, key: &str) -> String {
    noted_on(sim, NODE, key)
}

fn is_cordoned(sim: &Sim) -> bool {
    node(sim, NODE)["spec"]["unschedulable"] == true
}

fn bare_metal() -> ClusterShape {
    ClusterShape { health_check_minutes: None, ..small() }
}

fn new_config() -> WorldFault {
    WorldFault::MachineConfigAdded { when: When::default(), pool: "worker".into() }
}

/// upstream: changed-file-degrades
#[tokio::test(start_paused = true)]
async fn a_changed_file_degrades_a_node_that_is_not_chosen() {
    let edit =
        WorldFault::FileChanged { when: When::default(), node: NODE.into(), minutes: Some(30.0) };
    let sim = start(small(), vec![edit, new_config()]);
    advance_minutes(&sim, 29).await;
    assert_eq!(noted(&sim, "state"), "Degraded");
    assert!(noted(&sim, "reason").starts_with("content mismatch for file"));
    assert_eq!(noted(&sim, "desiredConfig"), noted(&sim, "currentConfig"));
    assert_eq!(condition_status(&pool(&sim, "worker"), "Degraded"), "True");
    assert_eq!(sim.disruptions(), []);
    until(&sim, 240, "the pool", |sim| rolled_out(sim, "worker")).await;
}

/// upstream: degraded-until-done
#[tokio::test(start_paused = true)]
async fn a_node_stays_degraded_through_the_reboot_that_follows_a_retry() {
    for (version, announced) in [("4.14.21", ""), ("4.15.21", "Rebooting")] {
        let blocked = WorldFault::DrainBlocked {
            when: When::default(),
            node: NODE.into(),
            minutes: Some(70.0),
        };
        let sim = start(bare_metal().with_version(version), vec![blocked, new_config()]);
        let ready = |sim: &Sim| condition_status(&node(sim, NODE), "Ready");
        until(&sim, 180, "the reboot", |sim| ready(sim) == "Unknown").await;
        assert_eq!(noted(&sim, "state"), "Degraded");
        assert!(noted(&sim, "reason").starts_with("failed to drain node"));
        assert_eq!(noted(&sim, "post-config-action"), announced);
        until(&sim, 30, "the return", |sim| ready(sim) == "True").await;
        assert_eq!(noted(&sim, "post-config-action"), "");
        assert_eq!(noted(&sim, "state"), "Degraded");
        until(&sim, 2, "the end", |sim| noted(sim, "state") == "Done").await;
        assert_eq!(noted(&sim, "reason"), "");
    }
}

/// upstream: failed-restart-degrades
#[tokio::test(start_paused = true)]
async fn a_change_without_a_drain_can_fail_until_the_node_is_sent_back() {
    let when = When::default();
    let fails = WorldFault::ServiceFails { when, node: NODE.into(), minutes: None };
    let sim = start(small(), vec![fails, WorldFault::PullSecretChanged { when }]);
    advance_minutes(&sim, 30).await;
    assert_eq!(noted(&sim, "state"), "Degraded");
    let current = noted(&sim, "currentConfig");
    assert_ne!(noted(&sim, "desiredConfig"), current);
    assert!(!is_cordoned(&sim));
    pause(&sim, "worker", true).await;
    let back = json!({ format!("{PREFIX}/desiredConfig"): current });
    let path = format!("/api/v1/nodes/{NODE}");
    patch(&sim, &path, json!({ "metadata": { "annotations": back } })).await;
    until(&sim, 2, "the cure", |sim| noted(sim, "state") == "Done").await;
    assert_eq!(sim.disruptions(), []);
}

/// upstream: drain-request-stays
#[tokio::test(start_paused = true)]
async fn a_drain_request_on_a_node_that_is_done_stays_until_someone_withdraws_it() {
    let sim = start(small(), vec![]);
    let path = format!("/api/v1/nodes/{NODE}");
    for (request, stays_cordoned) in [("drain-r0", true), ("uncordon-r0", false)] {
        let notes = json!({
            format!("{PREFIX}/desiredDrain"): request,
            format!("{PREFIX}/lastAppliedDrain"): "drain-r0",
        });
        let edit =
            json!({ "metadata": { "annotations": notes }, "spec": { "unschedulable": true } });
        patch(&sim, &path, edit).await;
        advance_minutes(&sim, 30).await;
        assert_eq!(is_cordoned(&sim), stays_cordoned);
        assert_eq!(noted(&sim, "lastAppliedDrain"), request);
    }
}

/// Catches: the daemon of a node that is off goes on, and its reboot brings the node back.
#[tokio::test(start_paused = true)]
async fn an_update_rests_while_its_node_is_off() {
    let sim = start(bare_metal(), vec![new_config()]);
    until(&sim, 120, "the drain", |sim| noted(sim, "lastAppliedDrain").starts_with("drain-")).await;
    switch_off(&sim, NODE);
    advance_minutes(&sim, 120).await;
    assert_eq!(condition_status(&node(&sim, NODE), "Ready"), "Unknown");
    assert!(is_cordoned(&sim));
    switch_on(&sim, NODE);
    until(&sim, 240, "the pool", |sim| rolled_out(sim, "worker")).await;
}
