//! An EUS-to-EUS update over three weekends, with all the usual faults. It stays within its
//! windows, succeeds, and makes the same writes if killed at any journal boundary.

use std::sync::OnceLock;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_engine::{Event, Record};
use windlass_sim::check::ClusterBaseline;
use windlass_sim::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{DyingJournal, RunOutcome, TestCluster, assert_rule, on_paused_time};

use super::eus::{assert_no_extra_reboot, is_of_a_round};

/// Half of Saturday night. A hop takes up to seven hours, so two never fit.
fn input() -> Value {
    json!({
        "channel": "eus-4.18",
        "target": "4.18",
        "pause_days": 60,
        "terms": {
            "windows": {
                "zone": "Europe/Berlin",
                "slots": [{"days": ["sat"], "from": "22:00", "until": "06:00"}],
            },
            "estimates": {
                "hop": {"p50_seconds": 2 * 3600, "p90_seconds": 7 * 3600},
                "node": {"p50_seconds": 600, "p90_seconds": 43 * 60},
                "source": ["told"],
            },
        },
    })
}

fn approvals() -> Vec<String> {
    ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"]
        .map(str::to_owned)
        .to_vec()
}

fn shape() -> ClusterShape {
    let shape = ClusterShape {
        api_outage_on_master_reboot: true,
        workloads_per_node: 1,
        ..ClusterShape::default()
    };
    let shape = shape.with_pools("worker=8,infra=1").expect("these pools can be");
    let mut shape = shape.with_nodes("3+9").expect("these nodes can be");
    for pool in &mut shape.pools {
        let limit = if pool.name == "worker" { "50%" } else { "1" };
        limit.clone_into(&mut pool.max_unavailable);
    }
    shape
}

/// A drain blocked by a budget, a refused first update, a manual cordon, a laptop asleep for a day,
/// and an API outage at each control-plane reboot.
fn scenario() -> Scenario {
    let on =
        |update, after_minutes| When { update: Some(update), after_minutes, ..When::default() };
    // The worker pool's turn, in minutes after the second hop's request.
    let workers = 80.0;
    Scenario {
        name: "weekends".into(),
        world: vec![
            WorldFault::UpdateRefused {
                when: When::default(),
                reason: PayloadFailure::RetrievePayload,
                version: None,
                minutes: Some(25.0),
            },
            WorldFault::ClockJump { when: on(1, 600.0), hours: 24.0 },
            WorldFault::NodeCordoned {
                when: on(2, workers + 20.0),
                node: "worker/7".into(),
                minutes: Some(120.0),
            },
            WorldFault::DrainBlocked {
                when: on(2, workers - 60.0),
                node: "worker/3".into(),
                minutes: Some(200.0),
            },
        ],
        ..Scenario::default()
    }
}

fn test_cluster() -> TestCluster {
    let monday = "2026-03-16T06:00:00Z".parse().expect("it is a time");
    TestCluster::beginning_at(monday, "eus-update", shape(), scenario())
}

/// Acts as the operator: fixes what gates report and resumes the run.
async fn drive_to_end(cluster: &TestCluster) {
    for _ in 0..MAX_VISITS {
        if cluster.ending() == RunOutcome::Completed {
            return;
        }
        fix(cluster).await;
        cluster.resume(None).await.expect("the worker runs");
    }
}

/// How long the operator takes to investigate a gate.
const FIX_TIME: Duration = Duration::from_mins(15);

/// More visits than any one crash can need.
const MAX_VISITS: usize = 12;

/// Performs any manual action that the run needs to continue.
async fn fix(cluster: &TestCluster) {
    match cluster.ending() {
        RunOutcome::AtGates(gates) => {
            tokio::time::sleep(FIX_TIME).await;
            for gate in gates {
                let sent = cluster.send(Action::Approve {
                    gate,
                    in_advance: false,
                    seen: None,
                    plan: None,
                });
                sent.expect("the journal works").expect("the gate is open");
            }
        }
        RunOutcome::Parked(_) => {
            cluster.send(Action::Unpark).expect("the journal works").expect("it is parked");
        }
        RunOutcome::Completed
        | RunOutcome::Failed(_)
        | RunOutcome::Held(_)
        | RunOutcome::Stuck(_) => {}
    }
}

/// The weekend on which each hop was requested.
fn weekends(history: &[Record]) -> Vec<(String, String)> {
    let disruptive = |record: &Record| {
        let Event::ActivityScheduled { activity, summary, .. } = &record.event else {
            return None;
        };
        let at: DateTime<Utc> = record.at.to_datetime();
        let what = summary.split(['(', ':']).next().unwrap_or_default().trim().to_owned();
        (activity == "request-update").then(|| (at.format("%Y-%m-%d").to_string(), what))
    };
    history.iter().filter_map(disruptive).collect()
}

/// What a completed run without kills has done.
struct CalmRun {
    started: Vec<(String, String)>,
    violations: Vec<String>,
    effects: Vec<String>,
}

fn calm_run() -> &'static CalmRun {
    static RUN: OnceLock<CalmRun> = OnceLock::new();
    RUN.get_or_init(|| {
        on_paused_time(async {
            let cluster = test_cluster();
            let baseline = ClusterBaseline::of(&cluster.sim);
            cluster.run(&input(), &approvals()).await;
            drive_to_end(&cluster).await;
            cluster.assert_completed();
            assert_rule(&cluster, "without kills").await;
            let violations = baseline.check_update(&cluster.sim, &["4.17.11", "4.18.5"]);
            CalmRun {
                started: weekends(&cluster.history()),
                violations: violations.iter().map(ToString::to_string).collect(),
                effects: cluster.effects(),
            }
        })
    })
}

#[test]
fn completes_within_its_windows() {
    let calm = calm_run();
    // Clocks go forward in the night of 28 March: its window has seven hours, and a hop with its
    // checks needs more.
    let expect = [
        ("2026-03-21", "ask the cluster to update to 4.17.11"),
        ("2026-03-21", "ask the cluster to update to 4.17.11"),
        ("2026-04-04", "ask the cluster to update to 4.18.5"),
    ];
    let started: Vec<(&str, &str)> =
        calm.started.iter().map(|(day, what)| (day.as_str(), what.as_str())).collect();
    assert_eq!(started, expect);
    assert_eq!(calm.violations, Vec::<String>::new());
}

#[test]
fn kills_at_every_journal_boundary_produce_the_same_writes() {
    let (kills, stormy) = on_paused_time(async {
        let cluster = test_cluster();
        cluster.start(&input(), &approvals(), Some(1), None).await.expect("the worker runs");
        let mut kills = 1;
        while cluster.ending() != RunOutcome::Completed {
            assert!(kills < MAX_KILLS, "the run does not get on: {:?}", cluster.ending());
            fix(&cluster).await;
            // One append records the resume, one makes progress, and the next kills the worker.
            let journal = DyingJournal::after(2, &cluster.journal);
            cluster.drive(Box::new(journal), None, None).await.expect("the worker runs");
            kills += 1;
        }
        assert_no_extra_reboot(&cluster);
        assert_rule(&cluster, "after the kills").await;
        (kills, cluster.effects())
    });
    assert!(kills > 50, "{kills} kills are not every boundary");
    assert_eq!(lasting(stormy), lasting(calm_run().effects.clone()));
}

/// Without the rounds, and the requests that were withdrawn. A kill restarts the wait for a refusal
/// to pass.
fn lasting(writes: Vec<String>) -> Vec<String> {
    let mut lasting = Vec::new();
    for write in writes {
        if write.contains(r#""op":"remove","path":"/spec/desiredUpdate""#) {
            lasting.pop();
        } else if !is_of_a_round(&write) {
            lasting.push(write);
        }
    }
    lasting
}

/// Twice as many as the run has boundaries.
const MAX_KILLS: usize = 800;
