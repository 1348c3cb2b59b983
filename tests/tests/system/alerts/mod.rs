//! Alerts and silences around the steps of a run.

mod access;
mod checks;
mod real;
mod silences;

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_activities::alerts::AlertNote;
use windlass_engine::RunEnd;
use windlass_sim::disruption::Kind;
use windlass_sim::{ClusterShape, Scenario, Sim};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

use crate::allowed::until;

const MINUTE: Duration = Duration::from_secs(60);

fn three_workers() -> ClusterShape {
    let shape = ClusterShape::default().with_pools("worker=3");
    shape.expect("it can be")
}

/// An update within one minor release, under these faults.
fn update(faults: Value) -> TestCluster {
    let scenario = Scenario {
        world: serde_json::from_value(faults).expect("they are faults"),
        ..Scenario::default()
    };
    TestCluster::new("cluster-update", three_workers(), scenario)
}

fn input(alerts: &Value) -> Value {
    json!({"wanted": "newest", "pause_days": 14, "terms": {"extras": {"alerts": alerts}}})
}

/// The same with a daily window from midnight to `until`, in which pools roll in rounds.
fn nightly(alerts: &Value, until: &str) -> Value {
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 40, "p90_seconds": minutes * 60});
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    json!({"wanted": "newest", "pause_days": 14, "terms": {
        "windows": {"zone": "UTC", "slots": [{"days": days, "from": "00:00", "until": until}]},
        "estimates": {"hop": spread(30), "node": spread(12), "source": []},
        "extras": {"alerts": alerts},
    }})
}

async fn start(cluster: &TestCluster, input: &Value) {
    // An approval in advance must not cover alerts.
    let gates = ["release-pool-worker", "alerts-hop-1"].map(str::to_owned);
    cluster.run(input, &gates).await;
}

fn drains(sim: &Sim) -> Vec<DateTime<Utc>> {
    let all = sim.disruptions().into_iter();
    let drains = all.filter(|it| it.kind == Kind::Drain && it.pool == "worker");
    drains.map(|it| it.at).collect()
}

fn at_gate(gate: &str) -> RunOutcome {
    RunOutcome::AtGates(vec![gate.to_owned()])
}

/// What `status` and the logbook show.
fn notes(cluster: &TestCluster) -> String {
    let mut notes = Vec::new();
    for record in cluster.history() {
        AlertNote::collect(&mut notes, &record.event);
    }
    let lines: Vec<String> = notes.into_iter().map(|note| note.0).collect();
    lines.join("\n")
}

/// The lines about alerts in the result of a run that must have completed.
fn result(cluster: &TestCluster) -> String {
    let ending = cluster.ending();
    let output = match cluster.state().and_then(|state| state.ended) {
        Some(RunEnd::Completed(output)) => Some(output.to_value()),
        Some(RunEnd::Failed(_) | RunEnd::Cancelled(_)) | None => None,
    };
    assert!(output.is_some(), "{ending:?}");
    output.unwrap_or_default()["alerts"].to_string()
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}
