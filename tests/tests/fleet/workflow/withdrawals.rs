//! What `skip`, `reject` and a hand-over do to the runs that are open. The scripted port lets a run
//! that has changed its cluster go on, as the histories of earlier releases have it.

use std::cell::Cell;

use tokio::time::sleep;
use windlass_activities::fleet::Withdrawal;
use windlass_activities::windows::Calendar;
use windlass_engine::control::{Action, Request};
use windlass_engine::{Event, RunEnd, RunId};
use windlass_runner::{Failure, FailureClass, ServeOptions};
use windlass_workflows::fleet::ClusterAction::{Retry, Skip};
use windlass_workflows::fleet::{ClusterCount, RolloutStrategy};

use super::children::{child, finish, send};
use super::scripted::ScriptedFault::{TakesTenHours, WaitsForWindow};
use super::scripted::{HOUR, MINUTE, ScriptedFleet, fleet_of, tolerating};
use super::simulated::SimulatedFleet;

fn one_by_one() -> RolloutStrategy {
    RolloutStrategy { max_concurrency: Some(ClusterCount::Number(1)), ..tolerating(0) }
}

fn reject() -> Action {
    let gate = "failures-1".to_owned();
    Action::Reject { gate }
}

/// At its gate, with two overdue runs: that of `c1` has changed nothing, that of `c2` has.
async fn stopped_with_open_runs() -> ScriptedFleet {
    let strategy = RolloutStrategy {
        progress_deadline_seconds: Some(90 * 60),
        max_concurrency: Some(ClusterCount::Number(2)),
        ..tolerating(1)
    };
    let faults = [("c1", WaitsForWindow), ("c2", TakesTenHours)];
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 3], strategy), &faults);
    sleep(3 * HOUR).await;
    fleet
}

#[tokio::test(start_paused = true)]
async fn a_rejection_cancels_untouched_runs_and_waits_for_the_others() {
    let mut fleet = stopped_with_open_runs().await;
    let gate = fleet.gate().unwrap();
    assert!(gate.contains("Still open: c1 (run ") && gate.contains(", c2 (run "), "{gate}");
    fleet.send(reject()).await;
    fleet.drive(None, None);
    sleep(7 * HOUR).await;
    assert_eq!(fleet.ending(), "open");
    sleep(2 * HOUR).await;
    assert_eq!(
        fleet.ending(),
        "failed: ana rejected gate failures-1: test; 1 of 4 clusters done, 2 failed: \
         c1: its run did not end within 1 h 30 min; its run had changed nothing, and was cancelled | \
         c2: its run did not end within 1 h 30 min; its run had changed the cluster, and was left \
         to go on"
    );
    assert_eq!(fleet.started(), "c0 c1 c2");
}

#[tokio::test(start_paused = true)]
async fn a_rejected_fleet_can_still_be_cancelled() {
    let fleet = stopped_with_open_runs().await;
    fleet.send(reject()).await;
    sleep(HOUR).await;
    fleet.send(Action::Cancel).await;
    assert_eq!(fleet.ending(), "open");
    sleep(11 * MINUTE).await;
    assert!(fleet.ending().starts_with("cancelled; 1 of 4"));
}

#[tokio::test(start_paused = true)]
async fn a_skip_cancels_an_untouched_run_and_a_retry_starts_a_new_one() {
    let input = fleet_of(&[1, 1], one_by_one());
    let fleet = ScriptedFleet::driven(&input, &[("c0", WaitsForWindow)]);
    sleep(HOUR).await;
    fleet.decide(Skip, "c0").await;
    fleet.port.faults.lock().clear();
    // Its run has not ended yet.
    fleet.decide(Retry, "c0").await;
    assert_eq!(fleet.states(), "skipped running");
    sleep(11 * MINUTE).await;
    let reason = "by ana: known; its run was cancelled before any change";
    assert_eq!(fleet.table().clusters[0].reason, reason);
    fleet.decide(Retry, "c0").await;
    sleep(3 * HOUR).await;
    assert_eq!(fleet.started(), "c0 c1 c0");
    let report = r#"{"done":2,"skipped":[],"retried":[]}"#;
    assert_eq!(fleet.ending(), format!("completed: {report}"));
}

async fn skipped_after_a_change() -> ScriptedFleet {
    let input = fleet_of(&[1, 1], one_by_one());
    let fleet = ScriptedFleet::driven(&input, &[("c0", TakesTenHours)]);
    sleep(HOUR).await;
    fleet.decide(Skip, "c0").await;
    fleet
}

#[tokio::test(start_paused = true)]
async fn a_skipped_run_that_has_changed_something_keeps_its_place() {
    let fleet = skipped_after_a_change().await;
    sleep(8 * HOUR).await;
    assert_eq!(fleet.states(), "skipped pending");
    let line = "c0: skipped by ana: known; its run had changed the cluster, and was left to go on";
    let gate = fleet.gate().unwrap();
    assert!(gate.contains(line), "{gate}");
    sleep(3 * HOUR).await;
    let report = format!(r#"{{"done":1,"skipped":["{line}"],"retried":[]}}"#);
    assert_eq!(fleet.ending(), format!("completed: {report}"));
}

#[tokio::test(start_paused = true)]
async fn a_person_may_free_that_place_but_the_fleet_outlasts_the_run() {
    let fleet = skipped_after_a_change().await;
    fleet.approve("failures-1").await;
    sleep(8 * HOUR).await;
    assert_eq!(fleet.states(), "skipped done");
    assert_eq!(fleet.ending(), "open");
    sleep(2 * HOUR).await;
    assert!(fleet.ending().starts_with("completed"));
}

#[tokio::test(start_paused = true)]
async fn a_fleet_outlasts_an_overdue_run_within_its_failure_limit() {
    let strategy = RolloutStrategy { progress_deadline_seconds: Some(90 * 60), ..tolerating(1) };
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 1], strategy), &[("c1", TakesTenHours)]);
    sleep(10 * HOUR).await;
    assert_eq!(fleet.states(), "done failed");
    assert_eq!(fleet.ending(), "open");
    sleep(2 * HOUR).await;
    assert!(fleet.ending().starts_with("failed: 1 of 2 clusters done"));
}

#[tokio::test(start_paused = true)]
async fn a_rejected_fleet_leaves_a_cluster_that_waits_for_its_window_untouched() {
    let mut clusters = SimulatedFleet::of(1);
    let windows = Calendar::from_flags(&["daily 04:00-22:00 UTC".to_owned()], &[], "UTC");
    clusters.update["terms"] = serde_json::json!({"windows": windows.unwrap()});
    let strategy = RolloutStrategy { progress_deadline_seconds: Some(30 * 60), ..tolerating(0) };
    let worker = clusters.runner.serve(ServeOptions::default()).await.unwrap();
    let fleet = clusters.start(clusters.plan(&[1], strategy).await).await;
    sleep(HOUR).await;
    send(&clusters, fleet, reject()).await;
    sleep(24 * HOUR).await;
    let run = child(fleet, 0);
    assert!(matches!(clusters.state(run).ended, Some(RunEnd::Cancelled(_))));
    assert!(matches!(clusters.state(fleet).ended, Some(RunEnd::Failed(_))));
    let writes = clusters.writes(0, run);
    let is_for_the_lease = |write: &String| write.starts_with("create /api/v1/namespaces ");
    assert!(writes.iter().all(is_for_the_lease), "{writes:?}");
    worker.handle().stop();
    finish(worker).await;
}

const FLEET: RunId = RunId::from_bytes([9; 16]);

async fn deliver(clusters: &SimulatedFleet, request: Request) -> Result<(), Failure> {
    let cluster = clusters.sims[0].cluster_id();
    let clock = clusters.runner.clock_of(Some(cluster));
    clusters.runner.send(request, &clock).await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn a_run_that_begins_a_change_just_before_the_cancel_goes_on() {
    let clusters = SimulatedFleet::of(1);
    let run = clusters.start_alone(0, true).await;
    let is_first = Cell::new(true);
    let overtaken = |request| async {
        if is_first.replace(false) {
            let worker = clusters.resume(Some(run)).await;
            sleep(20 * MINUTE).await;
            worker.handle().stop();
            finish(worker).await;
        }
        deliver(&clusters, request).await
    };
    let withdrawal = clusters.runner.withdraw_child(FLEET, run, overtaken).await;
    assert_eq!(withdrawal.unwrap(), Withdrawal::GoesOn);
    let state = clusters.state(run);
    assert!(!state.cancelling && state.paused.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_withdrawal_that_was_interrupted_is_finished_by_the_next() {
    let clusters = SimulatedFleet::of(1);
    let run = clusters.start_alone(0, true).await;
    let only_pauses = |request: Request| async {
        if matches!(request.what, Action::Pause) {
            deliver(&clusters, request).await
        } else {
            Err(Failure::new(FailureClass::Unavailable, "away", "retry"))
        }
    };
    let withdrawal = clusters.runner.withdraw_child(FLEET, run, only_pauses).await;
    assert_eq!(withdrawal.unwrap_err().message, "away");
    for _ in 0..2 {
        let send = |request| deliver(&clusters, request);
        let withdrawal = clusters.runner.withdraw_child(FLEET, run, send).await;
        assert_eq!(withdrawal.unwrap(), Withdrawal::Cancelled);
    }
    let history = clusters.history(run);
    let last = &history[history.len() - 2..];
    assert!(matches!(last[0].event, Event::RunPaused { .. }));
    assert!(matches!(last[1].event, Event::CancelRequested { .. }));
}
