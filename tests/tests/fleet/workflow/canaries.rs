//! The canaries are checked again after they are done.

use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use windlass_engine::control::Action;
use windlass_engine::{Event, RunEnd};
use windlass_history::report::result::result;
use windlass_history::run::needs::Need;
use windlass_runner::override_action;
use windlass_workflows::fleet::ClusterAction::{Retry, Skip};
use windlass_workflows::fleet::{ClusterOverride, FleetInput, RolloutStrategy};

use super::children::{child, disturb, finish, send};
use super::scripted::ScriptedFault::{TakesTenHours, Unhealthy, WaitsForWindow};
use super::scripted::{HOUR, MINUTE, ScriptedFleet, fleet_of, tolerating};
use super::simulated::SimulatedFleet;
use super::standing::{settings_with_window, updates_requested};

fn degrade_canary(fleet: &ScriptedFleet) {
    let mut faults = fleet.port.faults.lock();
    faults.insert("c0".to_owned(), Unhealthy);
}

fn paused(fleet: &ScriptedFleet) -> usize {
    fleet.port.paused.lock().len()
}

fn checks(fleet: &ScriptedFleet) -> usize {
    let records = fleet.journal.records().into_iter();
    let checks = records.filter(|record| {
        matches!(&record.event, Event::ActivityScheduled { activity, .. } if activity == "recheck-canary")
    });
    checks.count()
}

/// The canary fails after three hours, while `c1` waits for its window and `c2` works.
async fn with_failed_canary() -> ScriptedFleet {
    let input: FleetInput = fleet_of(&[1, 3], tolerating(1));
    let fleet = ScriptedFleet::driven(&input, &[("c1", WaitsForWindow), ("c2", TakesTenHours)]);
    sleep(3 * HOUR + MINUTE).await;
    degrade_canary(&fleet);
    sleep(HOUR).await;
    assert_eq!(fleet.states(), "failed running running pending");
    assert_eq!((paused(&fleet), fleet.gate()), (1, None));
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "failed running done pending");
    let gate = fleet.gate().unwrap();
    assert!(gate.contains("c0: unhealthy at a later check: the shop is down"), "{gate}");
    fleet
}

#[tokio::test(start_paused = true)]
async fn a_canary_that_fails_later_keeps_the_next_cluster_from_starting() {
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 2], tolerating(0)), &[("c1", TakesTenHours)]);
    sleep(5 * HOUR).await;
    assert_eq!(checks(&fleet), 1, "a run that has begun needs no more checks");
    degrade_canary(&fleet);
    sleep(20 * HOUR).await;
    assert_eq!(fleet.states(), "failed done pending");
    assert!(fleet.gate().unwrap().starts_with("failures-1"));
}

#[tokio::test(start_paused = true)]
async fn a_paused_run_goes_on_only_once_the_canary_has_passed_again() {
    let mut fleet = with_failed_canary().await;
    fleet.drive(None, None);
    fleet.decide(Retry, "c0").await;
    assert_eq!(fleet.states(), "failed running done pending");
    assert_eq!(paused(&fleet), 1);

    fleet.port.faults.lock().remove("c0");
    fleet.decide(Retry, "c0").await;
    assert_eq!(paused(&fleet), 0);
    sleep(3 * HOUR).await;
    assert_eq!(fleet.states(), "done done done done");
}

#[tokio::test(start_paused = true)]
async fn approving_the_failure_lifts_the_pause_and_rejecting_it_cancels_the_run() {
    let fleet = with_failed_canary().await;
    fleet.approve("failures-1").await;
    sleep(3 * HOUR).await;
    assert_eq!(fleet.states(), "failed done done done");

    let fleet = with_failed_canary().await;
    fleet.port.children.lock()[1].started += 9 * HOUR;
    fleet.port.children.lock()[1].ends += 9 * HOUR;
    let gate = "failures-1".to_owned();
    fleet.send(Action::Reject { gate }).await;
    sleep(HOUR).await;
    assert!(fleet.ending().contains("c1: its run was cancelled"), "{}", fleet.ending());
}

#[tokio::test(start_paused = true)]
async fn no_later_hop_begins_after_a_canary_has_degraded() {
    let mut clusters = SimulatedFleet::quick(2);
    clusters.update["terms"] = settings_with_window("daily 00:00-06:00 UTC");
    let strategy = RolloutStrategy { min_success_seconds: 7 * 3600, ..tolerating(0) };
    let fleet = clusters.start(clusters.plan(&[1, 1], strategy).await).await;
    let worker = clusters.resume(None).await;
    sleep(12 * HOUR).await;
    let table = clusters.outlook(fleet).await;
    assert!(table.clusters[1].reason.starts_with("waits for its window"), "{table:?}");
    let is_marked = |cluster| {
        let input = clusters.state(child(fleet, cluster)).input;
        input.as_str().contains("is_canary_cluster")
    };
    assert_eq!([0, 1].map(is_marked), [true, false]);

    disturb(&clusters, 0);
    sleep(20 * HOUR).await;
    finish(worker).await;
    let rows = clusters.rows(fleet);
    assert!(rows[0].starts_with("failed unhealthy at a later check"), "{rows:?}");
    assert!(rows[1].starts_with("paused "), "{rows:?}");
    assert_eq!(updates_requested(&clusters.sims[1]), 0);

    let approval = Action::Approve {
        gate: "failures-1".to_owned(),
        in_advance: false,
        seen: None,
        plan: None,
    };
    send(&clusters, fleet, approval).await;
    finish(clusters.resume(None).await).await;
    let end = clusters.state(child(fleet, 1)).ended;
    assert!(matches!(end, Some(RunEnd::Completed(_))), "{end:?}");
}

#[tokio::test(start_paused = true)]
async fn a_failing_workload_fails_a_canary_and_is_named_on_a_later_cluster() {
    let clusters = SimulatedFleet::quick(2);
    let cause = |cluster: usize, fault: Value| {
        clusters.sims[cluster].disturb(serde_json::from_value(fault).unwrap());
    };
    let crash = json!({"kind": "pods-fail", "workload": "shop/cart", "how": "crash"});
    let mut on_updated = crash.clone();
    on_updated["on"] = json!("updated-nodes");
    on_updated["pods"] = json!(1);
    for cluster in 0..2 {
        cause(cluster, json!({"kind": "workload-added", "workload": "shop/cart", "replicas": 4}));
    }
    cause(1, on_updated);
    sleep(5 * MINUTE).await;
    let strategy = RolloutStrategy { min_success_seconds: 3600, ..tolerating(0) };
    let fleet = clusters.start(clusters.plan(&[1, 1], strategy).await).await;
    let worker = clusters.resume(None).await;
    let soaks = async {
        while !clusters.rows(fleet)[0].starts_with("soaking") {
            sleep(5 * MINUTE).await;
        }
    };
    timeout(10 * HOUR, soaks).await.unwrap();
    cause(0, crash);
    finish(worker).await;
    let rows = clusters.rows(fleet);
    assert!(rows[0].starts_with("failed") && rows[0].contains("shop/cart"), "{rows:?}");
    assert_eq!(rows[1], "pending");

    let wanted = ClusterOverride {
        cluster: "c0".to_owned(),
        action: Skip,
        by: "ana".to_owned(),
        reason: "known".to_owned(),
    };
    let skip = override_action(&clusters.table(fleet), &wanted).unwrap();
    send(&clusters, fleet, skip).await;
    finish(clusters.resume(None).await).await;
    assert_eq!(clusters.rows(fleet)[1], "done 1 workload is worse than before");
    let Some(RunEnd::Completed(output)) = clusters.state(fleet).ended else {
        panic!("{:?}", clusters.rows(fleet));
    };
    assert!(result(&output).unwrap().contains("worse than before"));
}

/// Catches: a cluster whose application is wholly down counts as done, and the next one begins.
#[tokio::test(start_paused = true)]
async fn an_outage_fails_its_cluster_and_needs_a_person_until_it_is_over() {
    let clusters = SimulatedFleet::quick(2);
    for fault in [
        json!({"kind": "workload-added", "workload": "shop/cart", "replicas": 2}),
        json!({"kind": "pods-fail", "workload": "shop/cart", "how": "crash", "minutes": 600,
            "when": {"update": 1, "after_minutes": 1}}),
    ] {
        clusters.sims[0].disturb(serde_json::from_value(fault).unwrap());
    }
    sleep(5 * MINUTE).await;
    let mut input = clusters.plan(&[2], tolerating(0)).await;
    input.waves[0].canary = false;
    let fleet = clusters.start(input).await;
    finish(clusters.resume(None).await).await;
    let rows = clusters.rows(fleet);
    let outage = "its run has left an outage: Deployment shop/cart has no ready pod";
    assert_eq!(rows, [&format!("failed {outage}"), "pending"]);

    let need = async || {
        let run = clusters.runner.model(child(fleet, 0)).await.unwrap().model;
        assert!(matches!(run.view.state.ended, Some(RunEnd::Completed(_))));
        run.need_at(run.view.state.last_at)
    };
    assert_eq!(need().await, Some(Need::Unfinished));
    sleep(11 * HOUR).await;
    assert_eq!(need().await, None);
}
