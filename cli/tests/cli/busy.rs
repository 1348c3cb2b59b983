//! An update finishes amid ordinary life, and calls no one.

use serde_json::{Value, json};

use crate::support::CliHarness;

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("it is a list")
}

#[test]
fn an_eus_update_of_a_busy_cluster_needs_no_person() {
    let cli = CliHarness::new();
    let line =
        "rehearse eus-update --pools worker=27,infra=3 --faults busy --seed 1 -o json --window";
    let args: Vec<&str> = line.split(' ').chain(["daily 22:00-02:00 UTC"]).collect();
    let output = cli.windlass(&args);
    let report: Value = serde_json::from_str(&output.out)
        .unwrap_or_else(|error| panic!("{error}: {}", output.transcript()));

    let notifications = list(&report["notifications"]);
    let calls: Vec<&Value> = notifications
        .iter()
        .filter(|it| {
            matches!(
                it["event"].as_str(),
                Some("parked" | "stuck" | "interference" | "gate" | "blocked")
            )
        })
        // A host of VMs may be chosen late, and a node that outlasts its window is announced.
        .filter(|it| !it["text"].to_string().contains("gate overrun-pool-worker "))
        .collect();
    assert!(calls.is_empty(), "{calls:#?}");
    assert!(notifications.iter().any(|it| it["event"] == "ended"));
    assert_eq!(report["answered_gates"], json!([]), "{notifications:#?}");
    assert_eq!(report["violations"], json!([]));
    assert_eq!(report["state"], "completed");
    assert_eq!(output.code, 0, "{}", output.err);

    assert_each_kind_began(list(&report["faults"]));
    assert_effects(&cli, &report);
}

fn assert_each_kind_began(faults: &[Value]) {
    for (field, value, least) in [
        ("kind", "scaled-up", 2),
        ("kind", "scaled-down", 2),
        ("kind", "machine-deleted", 6),
        ("kind", "node-silent", 2),
        ("kind", "pods-started", 2),
        ("kind", "operator-degraded", 3),
        ("kind", "release-published", 2),
        ("severity", "warning", 1),
        ("severity", "critical", 2),
        ("kind", "node-pressure", 2),
        ("kind", "signing-request-pending", 2),
        ("kind", "monitoring-fails", 2),
        ("kind", "api-away", 2),
        ("kind", "vms-started", 3),
        ("kind", "node-stuck", 6),
        ("kind", "drain-blocked", 2),
        ("kind", "node-cordoned", 1),
    ] {
        let count = faults.iter().filter(|it| it[field] == value).count();
        assert!(count >= least, "{value} began {count} times");
    }
}

/// Catches: a fault begins, and changes nothing.
///
/// upstream: migrations-per-node
fn assert_effects(cli: &CliHarness, report: &Value) {
    let excused = report["excused"].to_string();
    assert!(excused.contains("beacon-operator"), "{excused}");
    assert!(report["reboots"].get("worker-27").is_some() || excused.contains("worker-27"));
    let history = cli.windlass(&["history", "--nodes", "-o", "json"]).out;
    let updates: Vec<Value> = serde_json::Deserializer::from_str(&history)
        .into_iter()
        .map(|update| update.expect("it is JSON"))
        .collect();
    let first_node = |kind: &str| {
        let fault = list(&report["faults"]).iter().find(|it| it["kind"] == kind);
        fault.and_then(|it| it["node"].as_str()).expect(kind)
    };
    for node in ["scaled-down", "machine-deleted"].map(first_node) {
        assert!(excused.contains(&format!("the machine of {node} ")), "{node}: {excused}");
    }
    for node in ["vms-started", "node-stuck"].map(first_node) {
        let update = updates.iter().find(|it| it["node"] == node).expect(node);
        assert!(update["seconds"].as_u64() > Some(16 * 60), "{update}");
    }
}

/// Its second hop takes two and a half hours.
#[test]
fn a_hop_that_outlasts_only_the_vendors_figure_calls_no_one() {
    let line = "rehearse eus-update --faults busy --seed 6 -o json";
    let output = CliHarness::new().windlass(&line.split(' ').collect::<Vec<_>>());
    let report: Value = serde_json::from_str(&output.out).unwrap();
    let notifications = list(&report["notifications"]).iter();
    let events: Vec<&Value> = notifications.map(|it| &it["event"]).collect();
    assert_eq!(events, ["ended"]);
}
