//! A round opens only if its node is expected back before the close, and only for the approved
//! configuration. The health checks are paused until that node is back, and work between the windows.
//! `crate::testing` says how to read a row.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use windlass_activities::openshift::estimate::Estimates;
use windlass_activities::openshift::max_unavailable::TOO_MANY;
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::openshift::round::NONE_CHOSEN;
use windlass_activities::preflight::Preflight;
use windlass_activities::release::Release;

use super::*;
use crate::run::{Rest, Run};
use crate::testing::Happening::{
    Cancel, Fails, Freeze, LoginEnds, NewTarget, NodeLost, NodesAway, Outage, Pause, Reschedule,
    Unhealthy,
};
use crate::testing::{Row, check, evenings};
use crate::update::mirror::Mirror;
use crate::update::rhel::Playbooks;
use crate::update::safeguards::Safeguards;
use crate::update::settings::UpdateSettings;
use crate::update::steps::PreflightOutcome;
use crate::update::worker_pools::WorkerPools;

/// Rolls a pool of two nodes, one at a time. A round needs 45 minutes, and so must open by 21:15.
async fn roll_a_pool(run: Run) -> WorkflowResult<()> {
    roll_with(run, UpdateSettings::default()).await
}

async fn roll_with_a_probe(run: Run) -> WorkflowResult<()> {
    let settings = serde_json::json!({"probes": {"prometheus": {"url": "https://a"}}});
    roll_with(run, serde_json::from_value(settings).unwrap()).await
}

async fn roll_with(run: Run, settings: UpdateSettings) -> WorkflowResult<()> {
    let mut estimates = Estimates::default();
    estimates.node.p90_seconds = 43 * 60;
    let settings = &UpdateSettings {
        windows: Some(evenings()),
        estimates: Some(estimates),
        rounds: true,
        ..settings
    };
    let preflight = &PreflightOutcome {
        shown: String::new(),
        asks_mirror: false,
        sizes: BTreeMap::new(),
        side_pools: Vec::new(),
        repeated: Box::new(Preflight::new("4.18".parse().unwrap(), 14)),
    };
    let (run, from) = (&run, Release::unnamed("release"));
    let safeguards = &Safeguards::new(run, settings, preflight);
    let workers = WorkerPools {
        run,
        settings,
        shown: "",
        planned_sizes: &preflight.sizes,
        side_pools: &[],
        watched_targets: Mutex::default(),
        approved_sizes: Mutex::default(),
        has_left_pause: AtomicBool::new(false),
        changes: None,
        mirror: &Mirror::check(run, settings, &[], preflight).await?,
        safeguards,
        playbooks: &Playbooks::new(run, settings, &from, safeguards),
    };
    let pools = [PoolState { nodes: 2, ..PoolState::unseen(&"worker".into(), true) }];
    let rollout = Box::pin(workers.roll_out(&pools, &[]));
    run.resting(Rest::AtAnyStep, rollout).await
}

#[rustfmt::skip]
const WINDOWS: &[Row] = &[
    ("rounds follow each other under one pause", &[],
     "health check pause round [20:40] round [21:20] resume unpause-pool done"),
    ("the last round that fits opens", &[("round", NodesAway(74))],
     "health check pause round [21:14] round [21:54] resume unpause-pool done"),
    ("a round that no longer fits waits for the next window", &[("round", NodesAway(76))],
     "health check pause round [21:16] resume [Tue 20:00] health check pause round [20:40] resume unpause-pool done"),
    ("a node that is away at the close calls a person", &[("round", NodesAway(150))],
     "health check pause round [22:00] ask:overrun-pool-worker [22:30] resume [Tue 20:00] health check pause round [20:40] resume unpause-pool done"),
    ("an attempt on old checks opens nothing", &[("round", Outage(20))],
     "health check pause round [20:20] expired resume health check pause round [21:00] round [21:40] resume unpause-pool done"),
    ("a calendar with less time ends the rounds", &[("round", Reschedule)],
     "health check pause round [20:40] resume [Tue 20:00] health check pause round [20:40] resume unpause-pool done"),
    ("an unhealthy cluster ends the rounds until it passes its checks", &[("round", Unhealthy)],
     "health check pause round [20:40] resume health check pause round [21:20] resume unpause-pool done"),
    ("the pool stays paused while a node is lost", &[("round 2", NodeLost(120))],
     "health check pause round [20:40] round [21:20] resume [Tue 20:00] health check pause resume unpause-pool done"),
    ("no round outlasts the login", &[("round", LoginEnds(60))],
     "health check pause round [20:40] resume health check [Tue 20:00] health check pause round [20:40] resume unpause-pool done"),
];

#[rustfmt::skip]
const STOPS: &[Row] = &[
    ("under a pause, the run rests once its node is back", &[("round", Pause(60))],
     "health check pause round [20:40] resume [21:00] health check pause round [21:40] resume unpause-pool done"),
    ("under a freeze, the run rests once its node is back", &[("round", Freeze(60))],
     "health check pause round [20:40] resume [21:00] health check pause round [21:40] resume unpause-pool done"),
    ("no round opens under a pause", &[("pause", Pause(10))],
     "health check pause resume resume [20:10] pause round [20:50] round [21:30] resume unpause-pool done"),
    ("the worker refuses another attempt under a pause", &[("round", Pause(30)), ("round", Outage(1))],
     "health check pause round [20:01] expired resume [20:30] health check pause round [21:10] round [21:50] resume unpause-pool done"),
    ("a cancel leaves the health checks paused for the node under way", &[("round", Cancel)],
     "health check pause round cancelled"),
];

#[rustfmt::skip]
const QUESTIONS: &[Row] = &[
    ("another configuration needs another approval", &[("round", NewTarget)],
     "health check pause round [20:40] resume ask:release-pool-worker [Tue 20:00] health check pause round [20:40] resume unpause-pool done"),
    ("a failed round asks, with the health checks at work", &[("round 2", Fails("forbidden"))],
     "health check pause round [20:40] round resume ask:retry-rollout-worker [Tue 20:00] health check pause round [20:40] resume unpause-pool done"),
    ("a round of 0.7 for which the controller chose no node is tried three times",
     &[("round 2", Fails(NONE_CHOSEN)), ("round 3", Fails(NONE_CHOSEN)), ("round 4", Fails(NONE_CHOSEN))],
     "health check pause round [20:40] round round round resume ask:retry-rollout-worker [Tue 20:00] health check pause round [20:40] resume unpause-pool done"),
    ("a pool that was too large for a moment asks nobody", &[("round", Fails(TOO_MANY))],
     "health check pause round resume health check pause round [20:40] round [21:20] resume unpause-pool done"),
];

#[rustfmt::skip]
const PROBES: &[Row] = &[
    ("a probe runs before each round", &[],
     "health check probe pause round [20:40] probe round [21:20] resume unpause-pool done"),
    ("a probe that fails ends the rounds until it passes", &[("probe 2", Fails("unhealthy"))],
     "health check probe pause round [20:40] probe resume health check probe pause round [21:20] resume unpause-pool done"),
];

#[test]
fn no_round_opens_beside_a_failing_probe() {
    check(roll_with_a_probe, PROBES);
}

#[test]
fn a_round_opens_only_if_it_fits_the_window() {
    check(roll_a_pool, WINDOWS);
}

#[test]
fn a_stop_ends_the_rounds() {
    check(roll_a_pool, STOPS);
}

#[test]
fn a_pool_rests_while_a_person_is_asked() {
    check(roll_a_pool, QUESTIONS);
}
