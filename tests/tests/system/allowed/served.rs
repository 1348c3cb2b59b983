//! The real command against a served cluster, with everything at once.

use chrono::{NaiveTime, TimeDelta, Timelike as _, Utc};
use tokio::process::Command;
use windlass_sim::SimClock;
use windlass_sim::check::{paused_pools, requested_targets};
use windlass_sim::disruption::Kind;
use windlass_tests::CliHarness;
use windlass_tests::command::{TIMEOUT, expect_exit, kill_at, output_of};

use super::*;
use crate::shapes::quick;

/// A day takes half a minute.
const SPEED: f64 = 3_000.0;

/// Its nodes take as long as usual, so that a pool outlasts a window.
fn with_a_short_hop() -> ClusterShape {
    let mut shape = lean();
    shape.timing.operators_minutes = 5.0;
    shape
}

async fn succeeds(harness: &CliHarness, arguments: &[&str]) {
    expect_exit(&mut harness.run().command(arguments), 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_is_begun_after_the_close_despite_a_low_estimate_and_a_kill() {
    // A round is open for some simulated seconds, which must be more than a hiccup of this machine.
    let harness = CliHarness::new(with_a_short_hop(), SPEED / 4.0).await;
    let sim = harness.sim();
    let chosen = || {
        let all = sim.disruptions().into_iter();
        let drains = all.filter(|it| it.kind == Kind::Drain && it.pool != "master");
        drains.filter_map(|it| it.chosen).collect::<Vec<_>>()
    };
    let line = "start cluster-update --to latest --yes --expect-hop 5m --expect-node 1m --window";
    let mut start = harness.run().command(&line.split(' ').collect::<Vec<_>>());
    let mut worker = start.arg("cron 0 * * * * 30m UTC").spawn().unwrap();

    until(sim, || chosen().len() >= 2 && paused_pools(sim.store())["infra"]).await;
    worker.kill().await.unwrap();
    sim.clock().sleep(MINUTE * 60).await;
    assert_eq!(chosen().len(), 2);
    harness.finish("after the kill").await;

    assert_eq!(chosen().len(), 6);
    assert!(chosen().iter().all(|at| at.minute() < 30), "{:?}", chosen());
    assert!(sim.reboot_counts().values().all(|count| *count == 1));
}

/// Catches: a machine that wakes after the close calls a person for a node that is long back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_sleeps_through_the_close_starts_no_node_and_calls_no_person() {
    let harness = CliHarness::new(with_a_short_hop(), SPEED / 4.0).await;
    let sim = harness.sim();
    let chosen = || {
        let all = sim.disruptions().into_iter();
        all.filter(|it| it.kind == Kind::Drain && it.pool != "master").count()
    };
    let line = "start cluster-update --to latest --yes --expect-hop 5m --window";
    let mut start = harness.run().command(&line.split(' ').collect::<Vec<_>>());
    let mut worker = start.arg("cron 0 * * * * 40m UTC").spawn().unwrap();
    let pid = worker.id().unwrap().to_string();
    let signal = async |name: &str| {
        let sent = Command::new("sh").args(["-c", "kill $0 $1", name, &pid]).status().await;
        assert!(sent.unwrap().success());
    };

    until(sim, || chosen() == 1 && paused_pools(sim.store())["infra"]).await;
    signal("-STOP").await;
    until(sim, || sim.clock().now().minute() >= 45).await;
    assert_eq!(chosen(), 1);
    signal("-CONT").await;
    until(sim, || chosen() == 2).await;
    worker.kill().await.unwrap();

    let calls = harness.records().into_iter().filter(
        |it| matches!(&it.event, Event::GateOpened { gate, .. } if gate.starts_with("overrun-")),
    );
    assert_eq!(calls.count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_worker_reboots_once_in_a_window_despite_a_kill_an_unpause_and_a_pause() {
    let harness = CliHarness::new(lean(), SPEED).await;
    let sim = harness.sim();
    // Each day has a window of twenty hours, and the first is open.
    let opens = sim.clock().now().with_minute(0).unwrap();
    let hour_of_window = |at: chrono::DateTime<chrono::Utc>| (at.hour() + 24 - opens.hour()) % 24;
    let window = format!(
        "Mon,Tue,Wed,Thu,Fri,Sat,Sun {}-{} UTC",
        opens.format("%H:00"),
        (opens + TimeDelta::hours(20)).format("%H:00")
    );
    let mut start = harness.run().command(&["start", "eus-update", "--to", "4.18", "--yes"]);
    start.args(["--window", &window, "--expect-hop", "4h", "--expect-node", "1h"]);
    let mut worker = start.spawn().unwrap();

    until(sim, || is_updating(sim)).await;
    let token = std::fs::read_to_string(harness.beside("sim/token")).unwrap();
    let unpause = json!({"spec": {"paused": false}});
    patch_as(sim, token.trim(), "argocd", WORKER_POOL, unpause).await;
    until(sim, || paused_pools(sim.store())["worker"]).await;
    worker.kill().await.unwrap();

    succeeds(&harness, &["pause", "latest", "--reason", "an incident"]).await;
    until(sim, || !is_updating(sim)).await;
    harness.skip_to(opens + TimeDelta::hours(20));
    until(sim, || hour_of_window(sim.clock().now()) == 20).await;
    succeeds(&harness, &["unpause", "latest"]).await;
    harness.finish("after the pause").await;

    harness.verify("in the end", &[]);
    assert_eq!(undone(&harness.records()).len(), 1);
    let mut reboots = sim.reboots();
    reboots.retain(|reboot| !reboot.node.starts_with("master"));
    assert!(!reboots.is_empty());
    for reboot in reboots {
        assert!(hour_of_window(reboot.at) < 20, "{reboot:?}");
        assert_eq!(sim.reboot_counts()[&reboot.node], 1);
    }
}

/// A window lasts longer than a command may take, and the clock skips the time between the commands.
/// So a slow machine moves no work into another night.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nights_with_a_kill_approvals_by_day_and_a_new_blackout() {
    let today = Utc::now().date_naive().and_time(NaiveTime::MIN).and_utc();
    let at = |day: i64, hour: i64| today + TimeDelta::days(day) + TimeDelta::hours(hour);
    let speed = TimeDelta::hours(18).as_seconds_f64() / TIMEOUT.as_secs_f64();
    let harness = CliHarness::of(quick(), SimClock::new(at(1, 0), speed)).await;
    let sim = harness.sim();
    let stops_at_gate = async || expect_exit(&mut harness.run().command(&["resume"]), 3).await;

    let nightly = "Mon,Tue,Wed,Thu,Fri,Sat,Sun 00:00-18:00 UTC";
    let start = ["start", "eus-update", "--to", "4.18", "--window", nightly];
    let plan = [&["plan"], &start[1..], &["-o", "json"]].concat();
    let plan = output_of(&mut harness.run().command(&plan)).await;
    let plan: Value = serde_json::from_slice(&plan.stdout).unwrap();
    let consent = ["--digest", plan["digest"].as_str().unwrap()];
    let mut start = harness.run().command(&[&start[..], &consent].concat());
    let first_hop = until(sim, || !requested_targets(&sim.audit().records()).is_empty());
    kill_at(&mut start, first_hop).await.unwrap();
    stops_at_gate().await;

    harness.skip_to(at(1, 18));
    let freeze = at(2, 0).date_naive().to_string();
    succeeds(&harness, &["approve", "latest", "ack-hop-2"]).await;
    let reschedule = ["reschedule", "latest", "--blackout", &freeze, "--reason", "a freeze"];
    succeeds(&harness, &reschedule).await;

    harness.skip_to(at(2, 0));
    let awaits_third_day = until(sim, || {
        harness.records().iter().any(
            |it| matches!(it.event, Event::TimerStarted { due_at, .. } if due_at == at(3, 0).into()),
        )
    });
    let mut resume = harness.run().command(&["resume"]);
    kill_at(&mut resume, awaits_third_day).await.unwrap();
    harness.skip_to(at(3, 0));
    stops_at_gate().await;

    harness.skip_to(at(3, 18));
    succeeds(&harness, &["approve", "latest", "release-pool-infra"]).await;
    succeeds(&harness, &["approve", "latest", "release-pool-worker", "--ahead"]).await;
    let paused = paused_pools(sim.store());
    assert!(paused["infra"] && paused["worker"], "{paused:?}");
    harness.skip_to(at(4, 0));
    succeeds(&harness, &["resume"]).await;

    harness.verify("in the end", &[]);
    let mut nights = Vec::new();
    for reboot in sim.reboots() {
        assert!(reboot.at.hour() < 18, "{reboot:?}");
        let is_master = reboot.node.starts_with("master");
        nights.push(((reboot.at - today).num_days(), is_master));
    }
    nights.dedup();
    assert_eq!(nights, [(1, true), (3, true), (4, false)]);
    let workers = rebooted_workers(sim);
    assert_eq!(workers.len(), 3);
    assert!(workers.iter().all(|node| sim.reboot_counts()[node] == 1));
}
