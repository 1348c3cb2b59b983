//! Each rule of the strategy and each control, on the real workflow.

use tokio::time::sleep;
use windlass_engine::control::Action;
use windlass_engine::{Json, Record, replay};
use windlass_runner::{LATEST, Runner, offline_registry};
use windlass_tests::readers::corpus;
use windlass_workflows::fleet::ClusterAction::{Retry, Skip};
use windlass_workflows::fleet::{CLUSTER_SIGNAL, ClusterCount, FleetInput, RolloutStrategy};

use super::scripted::ScriptedFault::{Changed, Fails, TakesTenHours, Unhealthy, Unreachable};
use super::scripted::{HOUR, MINUTE, ScriptedFleet, fleet_of, tolerating};

#[tokio::test(start_paused = true)]
async fn a_failed_canary_stops_the_fleet_and_a_retry_is_a_new_run() {
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 2], tolerating(5)), &[("c0", Fails)]);
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "failed pending pending");
    let gate = fleet.gate().unwrap();
    let expect = "failures-1: The fleet has stopped: a canary cluster has failed.\n  \
                  c0: its run failed: no disk\n";
    assert!(gate.starts_with(expect), "{gate}");

    fleet.port.faults.lock().clear();
    fleet.decide(Retry, "c0").await;
    assert_eq!(fleet.gate(), None);
    sleep(9 * HOUR).await;
    assert_eq!(fleet.started(), "c0 c0 c1 c2");
    let report = r#"{"done":3,"skipped":[],"retried":["c0: its run failed: no disk"]}"#;
    assert_eq!(fleet.ending(), format!("completed: {report}"));
}

#[tokio::test(start_paused = true)]
async fn going_on_past_the_limit_does_not_hide_the_failures() {
    let faults = [("c1", Fails), ("c2", Unreachable), ("c4", Fails)];
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 5], tolerating(1)), &faults);
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done failed failed pending pending pending");
    fleet.approve("failures-1").await;
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done failed failed done failed done");
    assert_eq!(
        fleet.ending(),
        "failed: 3 of 6 clusters done, 3 failed: c1: its run failed: no disk | \
         c2: no answer: connection refused | c4: its run failed: no disk"
    );
}

#[tokio::test(start_paused = true)]
async fn a_skip_asks_again_with_the_remaining_failures_and_rejecting_ends() {
    let strategy = RolloutStrategy {
        soft_failure_limit: true,
        max_concurrency: Some(ClusterCount::Number(3)),
        ..tolerating(0)
    };
    let faults = [("c1", Fails), ("c2", Fails), ("c3", TakesTenHours)];
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 4], strategy), &faults);
    sleep(5 * HOUR).await;
    assert_eq!(fleet.states(), "done failed failed running pending");
    assert!(fleet.table().stopped && fleet.gate().is_none());
    sleep(9 * HOUR).await;
    fleet.decide(Skip, "c1").await;
    let gate = fleet.gate().unwrap();
    assert!(gate.contains("c2: ") && !gate.contains("c1: "), "{gate}");
    let gate = "failures-2".to_owned();
    fleet.send(Action::Reject { gate }).await;
    assert_eq!(
        fleet.ending(),
        "failed: ana rejected gate failures-2: test; 2 of 5 clusters done, 1 skipped, 1 failed: \
         c2: its run failed: no disk"
    );
    assert_eq!(fleet.started(), "c0 c1 c2 c3");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_is_done_only_after_its_soak_time_and_check() {
    let strategy = RolloutStrategy { min_success_seconds: 2 * 3600, ..tolerating(0) };
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 1], strategy), &[("c0", Unhealthy)]);
    sleep(2 * HOUR).await;
    assert_eq!(fleet.states(), "soaking pending");
    assert_eq!(fleet.table().clusters[0].time_left_seconds, Some(3600));
    sleep(2 * HOUR).await;
    let reason = &fleet.table().clusters[0].reason;
    assert_eq!(reason, "unhealthy after its soak time: the shop is down");

    fleet.port.faults.lock().clear();
    fleet.decide(Retry, "c0").await;
    assert_eq!(fleet.states(), "soaking pending");
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done done");
    assert_eq!(fleet.started(), "c0 c1");
}

/// Three clusters, whose wave soaks for a day, and then one more.
fn with_wave_soak(strategy: RolloutStrategy) -> FleetInput {
    let mut input = fleet_of(&[3, 1], strategy);
    input.waves[0].strategy.soak_seconds = Some(24 * 3600);
    input
}

#[tokio::test(start_paused = true)]
async fn a_wave_soaks_once_from_the_end_of_its_last_run_and_through_a_kill() {
    let mut fleet = ScriptedFleet::driven(&with_wave_soak(tolerating(0)), &[]);
    sleep(HOUR + MINUTE).await;
    assert_eq!(fleet.states(), "soaking running pending pending");
    sleep(2 * HOUR).await;
    assert_eq!(fleet.states(), "soaking soaking soaking pending");
    let left = fleet.table().clusters[0].time_left_seconds;
    assert_eq!(left, Some(24 * 3600 - 60));
    fleet.kill();
    sleep(HOUR).await;
    fleet.drive(None, None);
    sleep(22 * HOUR + 58 * MINUTE).await;
    assert_eq!(fleet.states(), "soaking soaking soaking pending");
    sleep(2 * MINUTE).await;
    assert_eq!(fleet.states(), "done done done running");
}

#[tokio::test(start_paused = true)]
async fn a_waves_soak_checks_all_its_clusters_and_a_retry_repeats_only_the_check() {
    let strategy = RolloutStrategy { min_success_seconds: 60, ..tolerating(0) };
    let fleet = ScriptedFleet::driven(&with_wave_soak(strategy), &[]);
    sleep(9 * HOUR).await;
    let faults = &fleet.port.faults;
    faults.lock().insert("c0".to_owned(), Unhealthy);
    sleep(24 * HOUR).await;
    assert_eq!(fleet.states(), "failed done done pending");
    faults.lock().clear();
    fleet.decide(Retry, "c0").await;
    sleep(9 * MINUTE).await;
    assert_eq!(fleet.states(), "done done done running");
}

#[tokio::test(start_paused = true)]
async fn a_failure_asks_during_a_waves_soak_and_a_further_run_begins_it_again() {
    let fleet = ScriptedFleet::driven(&with_wave_soak(tolerating(0)), &[("c2", Fails)]);
    sleep(9 * HOUR).await;
    assert!(fleet.gate().unwrap().starts_with("failures-1"));
    fleet.port.faults.lock().clear();
    fleet.decide(Retry, "c2").await;
    sleep(24 * HOUR).await;
    assert_eq!(fleet.states(), "soaking soaking soaking pending");
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done done done done");
}

#[tokio::test(start_paused = true)]
async fn a_waves_own_limits_replace_those_of_the_fleet() {
    let mut input = fleet_of(&[1, 3, 3], tolerating(0));
    input.waves[1].strategy.max_failures = Some(ClusterCount::Percent(100));
    input.waves[1].strategy.max_concurrency = Some(ClusterCount::Percent(50));
    input.waves[2].strategy.progress_deadline_seconds = Some(2 * 3600);
    let faults = [("c1", Fails), ("c2", TakesTenHours), ("c5", TakesTenHours)];
    let fleet = ScriptedFleet::driven(&input, &faults);
    sleep(HOUR + MINUTE).await;
    let states = "done running running pending pending pending pending";
    assert_eq!(fleet.states(), states);
    sleep(14 * HOUR).await;
    assert_eq!(fleet.states(), "done failed done done done failed pending");
    let gate = fleet.gate().unwrap();
    assert!(gate.contains("1 failed, and maxFailures is 0"), "{gate}");
}

fn with_deadline() -> RolloutStrategy {
    RolloutStrategy { progress_deadline_seconds: Some(90 * 60), ..tolerating(0) }
}

#[tokio::test(start_paused = true)]
async fn each_cluster_has_its_own_deadline_and_a_retry_waits_for_the_same_run() {
    let faults = [("c3", TakesTenHours)];
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 4], with_deadline()), &faults);
    sleep(4 * HOUR + 29 * MINUTE).await;
    assert_eq!(fleet.states(), "done done done running pending");
    sleep(10 * HOUR).await;
    let reason = &fleet.table().clusters[3].reason;
    assert_eq!(reason, "its run did not end within 1 h 30 min");
    fleet.decide(Retry, "c3").await;
    sleep(2 * HOUR).await;
    assert_eq!(fleet.states(), "done done done done done");
    assert_eq!(fleet.started(), "c0 c1 c2 c3 c4");
}

#[tokio::test(start_paused = true)]
async fn a_run_that_ended_while_the_fleet_had_no_worker_is_not_overdue() {
    let mut fleet = ScriptedFleet::driven(&fleet_of(&[1], with_deadline()), &[]);
    sleep(MINUTE).await;
    fleet.kill();
    sleep(9 * HOUR).await;
    fleet.drive(None, None);
    sleep(MINUTE).await;
    assert_eq!(fleet.states(), "done");
}

#[tokio::test(start_paused = true)]
async fn a_wave_waits_for_its_approval_whatever_signals_arrive() {
    let strategy = RolloutStrategy { approve_waves: true, ..tolerating(0) };
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 2], strategy), &[]);
    sleep(9 * HOUR).await;
    let gate = "wave-w1: Start wave w1 (c1, c2)? So far 1 of 3 clusters done.";
    assert_eq!(fleet.gate().as_deref(), Some(gate));
    fleet.decide(Skip, "c1").await;
    fleet.decide(Retry, "c0").await;
    fleet.decide(Skip, "unknown").await;
    let signal = CLUSTER_SIGNAL.to_owned();
    let payload = Json::null();
    fleet.send(Action::Signal { signal, payload }).await;
    fleet.approve("wave-w1").await;
    sleep(9 * HOUR).await;
    let report = r#"{"done":2,"skipped":["c1: skipped by ana: known"],"retried":[]}"#;
    assert_eq!(fleet.ending(), format!("completed: {report}"));
    assert_eq!(fleet.started(), "c0 c2");
}

/// A paused workflow has already chosen its next cluster.
#[tokio::test(start_paused = true)]
async fn a_paused_fleet_starts_nothing_and_still_honours_a_skip() {
    let mut fleet = ScriptedFleet::driven(&fleet_of(&[1, 2], with_deadline()), &[]);
    sleep(MINUTE).await;
    fleet.send(Action::Pause).await;
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done pending pending");
    fleet.decide(Skip, "c1").await;
    fleet.send(Action::Unpause).await;
    fleet.drive(None, None);
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done skipped done");
    assert_eq!(fleet.started(), "c0 c2");
}

#[tokio::test(start_paused = true)]
async fn cancelling_a_paused_fleet_starts_nothing() {
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 2], tolerating(0)), &[]);
    sleep(MINUTE).await;
    fleet.send(Action::Pause).await;
    sleep(9 * HOUR).await;
    fleet.send(Action::Cancel).await;
    assert_eq!(fleet.ending(), "cancelled; 1 of 3 clusters done");
    assert_eq!(fleet.states(), "done pending pending");
    assert_eq!(fleet.started(), "c0");
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_fleet_waits_for_its_children_also_the_overdue_ones() {
    let strategy = RolloutStrategy { max_failures: ClusterCount::Number(1), ..with_deadline() };
    let faults = [("c1", TakesTenHours), ("c3", TakesTenHours)];
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 4], strategy), &faults);
    sleep(3 * HOUR).await;
    assert_eq!(fleet.states(), "done failed done running pending");
    fleet.send(Action::Cancel).await;
    sleep(9 * MINUTE).await;
    assert_eq!(fleet.ending(), "open");
    sleep(2 * MINUTE).await;
    assert!(fleet.ending().starts_with("cancelled; 2 of 5"));
    let now = tokio::time::Instant::now();
    let children = fleet.port.children.lock();
    assert!(children.iter().all(|child| child.ends < now));
}

#[tokio::test(start_paused = true)]
async fn five_hundred_clusters_cost_a_fixed_number_of_events_each() {
    let strategy = RolloutStrategy {
        max_concurrency: Some(ClusterCount::Percent(10)),
        min_success_seconds: 600,
        ..tolerating(100)
    };
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 499], strategy), &[]);
    sleep(24 * HOUR).await;
    assert!(fleet.ending().starts_with(r#"completed: {"done":500"#));
    let records = fleet.journal.records();
    // The checks of the canary grow with the time, not with the clusters.
    assert!(records.len() <= 8 * 500 + 100, "{}", records.len());
    let size = |record: &Record| Json::of(&record.event).unwrap().as_str().len();
    // Only the wait for such a check names all 50 open runs, as does its result.
    let large: Vec<usize> = records[1..].iter().map(size).filter(|it| *it >= 500).collect();
    assert!(large.len() <= 30 && large.iter().all(|it| *it < 500 + 50 * 40), "{large:?}");
    let children = fleet.port.children.lock();
    let at_once = |at| {
        let all = children.iter();
        all.filter(|one| one.started <= at && at < one.ends).count()
    };
    assert_eq!(children.iter().map(|one| at_once(one.started)).max(), Some(50));
}

#[tokio::test]
async fn a_recorded_fleet_replays_and_shows_its_table() {
    let runner = Runner::new(Some(corpus("fleet-r1-skipped-and-retried")), |_| {});
    let journal = runner.view().unwrap();
    for run in journal.runs().runs {
        let history: Vec<Record> = journal.records_of(run.run).map(Result::unwrap).collect();
        let step = replay(history, &offline_registry()).unwrap();
        assert!(step.asked.is_empty() && step.ended.is_some());
    }
    let table = runner.fleet_table(journal.resolve(LATEST).unwrap()).unwrap();
    assert_eq!(table.unwrap().summary(), "3 of 3 clusters done");
}

#[tokio::test(start_paused = true)]
async fn an_overdue_run_keeps_its_place_until_it_ends() {
    let strategy = RolloutStrategy {
        max_concurrency: Some(ClusterCount::Number(1)),
        max_failures: ClusterCount::Number(3),
        ..with_deadline()
    };
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 2], strategy), &[("c1", TakesTenHours)]);
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done failed pending");
    assert!(fleet.gate().unwrap().contains("overdue runs take all"));
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done failed done");
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_fleet_stops_waiting_for_a_cluster_that_is_skipped() {
    let fleet = ScriptedFleet::driven(&fleet_of(&[1], tolerating(0)), &[]);
    sleep(MINUTE).await;
    fleet.send(Action::Cancel).await;
    assert_eq!(fleet.ending(), "open");
    fleet.decide(Skip, "c0").await;
    assert_eq!(fleet.ending(), "cancelled; 0 of 1 clusters done, 1 skipped");
}

#[tokio::test(start_paused = true)]
async fn an_overdue_run_holds_its_wave_until_it_ends_or_a_person_lets_the_fleet_go_on() {
    for approves in [false, true] {
        let strategy = RolloutStrategy { max_failures: ClusterCount::Number(3), ..with_deadline() };
        let faults = [("c1", TakesTenHours)];
        let fleet = ScriptedFleet::driven(&fleet_of(&[1, 1, 1], strategy), &faults);
        sleep(5 * HOUR).await;
        assert_eq!(fleet.states(), "done failed pending");
        let gate = fleet.gate().unwrap();
        assert!(gate.contains("an overdue run holds its wave"), "{gate}");
        if approves {
            fleet.approve("failures-1").await;
        } else {
            sleep(6 * HOUR + MINUTE).await;
        }
        assert_eq!((fleet.states(), fleet.gate()), ("done failed running".to_owned(), None));
    }
}

#[tokio::test(start_paused = true)]
async fn a_changed_plan_holds_only_its_place_and_a_rejection_fails_only_its_cluster() {
    let faults = [("c1", Changed), ("c2", Changed), ("c3", Changed)];
    let mut fleet = ScriptedFleet::driven(&fleet_of(&[1, 4], tolerating(3)), &faults);
    sleep(9 * HOUR).await;
    assert_eq!(fleet.states(), "done waiting waiting waiting done");
    assert!(fleet.gate().unwrap().contains("\n  + release 4.16.26\n"));
    fleet.drive(None, None);

    let gate = "changed-c1-01234567".to_owned();
    let reject = Action::Reject { gate };
    fleet.approve("changed-c2-01234567").await;
    assert_eq!(fleet.table().withdrawn_by(&reject), []);
    fleet.send(reject).await;
    fleet.decide(Skip, "c3").await;
    assert_eq!(fleet.gate(), None);
    sleep(2 * HOUR).await;
    assert_eq!(fleet.states(), "done failed done skipped done");
    assert_eq!(fleet.started(), "c0 c4 c2");
    let ending = fleet.ending();
    let why = "c1: not started: its changed plan was rejected by ana: test";
    assert!(ending.ends_with(why), "{ending}");
}

/// After the canary, 8 unreachable clusters have just got their turns. 44 others wait.
async fn fleet_with_a_queue(max_failures: u32) -> ScriptedFleet {
    let strategy = RolloutStrategy { soft_failure_limit: true, ..tolerating(max_failures) };
    let names: Vec<String> = (1..=8).map(|number| format!("c{number}")).collect();
    let faults: Vec<_> = names.iter().map(|it| (it.as_str(), Unreachable)).collect();
    let fleet = ScriptedFleet::driven(&fleet_of(&[1, 52], strategy), &faults);
    sleep(HOUR + MINUTE / 20).await;
    assert_eq!(fleet.states().matches("pending").count(), 44);
    fleet
}

#[tokio::test(start_paused = true)]
async fn a_large_wave_starts_in_turns_and_only_until_the_fleet_stops() {
    let fleet = fleet_with_a_queue(0).await;
    sleep(HOUR).await;
    assert_eq!(fleet.started(), "c0");
    fleet.approve("failures-1").await;
    sleep(MINUTE).await;
    assert_eq!(fleet.states().matches("running").count(), 44);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_waits_for_its_turn_obeys_a_skip_a_pause_and_a_cancel() {
    let fleet = fleet_with_a_queue(8).await;
    fleet.decide(Skip, "c17").await;
    sleep(10 * MINUTE).await;
    assert_eq!(fleet.states().matches("running").count(), 43);
    assert!(!fleet.started().contains("c17"));
    for stop in [Action::Pause, Action::Cancel] {
        let fleet = fleet_with_a_queue(8).await;
        fleet.send(stop).await;
        sleep(HOUR).await;
        assert_eq!(fleet.started(), "c0");
    }
}
