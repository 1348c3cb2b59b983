//! The watch groups the nodes that are alike, and rounds and reports count those without a visit.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_cluster::testing::fixtures::healthy;
use windlass_cluster::testing::{FakeApiServer, NODES, POOLS};
use windlass_cluster::{Snapshot, Snapshots};

use super::{Concern, Reason, Round, pool_rolled_out, rollouts};

const NEW: &str = "rendered-worker-r1";

/// A pool of 30 that has just got a new target.
fn server() -> FakeApiServer {
    let server = FakeApiServer::healthy();
    for number in 2..30 {
        add_worker(&server, number);
    }
    server.edit(POOLS, "worker", |pool| {
        pool["spec"]["configuration"]["name"] = json!(NEW);
    });
    server
}

fn add_worker(server: &FakeApiServer, number: usize) {
    let mut node = healthy().nodes["worker-0"].as_ref().clone();
    node.metadata.name = Some(format!("worker-{number}"));
    server.put(&node);
}

fn daemon_says(state: &str, config: &str) -> Value {
    json!({"metadata": {"annotations": {
        "machineconfiguration.openshift.io/state": state,
        (format!("machineconfiguration.openshift.io/{config}")): NEW,
    }}})
}

fn disk_pressure(status: &str) -> Value {
    let ready = json!({"type": "Ready", "status": "True"});
    json!({"status": {"conditions": [ready, {"type": "DiskPressure", "status": status}]}})
}

/// All that waits make of the pool. The node in trouble is at rest, and last of its group.
fn account(snapshot: &Snapshot) -> String {
    let progress = Round::of(snapshot, &snapshot.pools["worker"]).progress();
    let verdict = pool_rolled_out(snapshot, &"worker".into(), None);
    let trouble = Reason::waiting("node worker-29", "has rebooted twice").graded(Concern::Broken);
    let table = rollouts(snapshot, &[trouble]);
    assert_eq!(table[0].nodes[0].name, "worker-29");
    format!("{progress:#?}\n{verdict:#?}\n{table:#?}")
}

/// Expects so many nodes in all, waiting, under way and out of service.
async fn check(snapshots: &Snapshots, expected: [usize; 4]) {
    tokio::time::sleep(Duration::from_secs(1)).await;
    let watched = snapshots.borrow().clone();
    let round = Round::of(&watched, &watched.pools["worker"]);
    let found = [
        round.nodes.count(),
        round.waiting,
        round.under_way.len(),
        usize::from(round.has_nodes_out_of_service()),
    ];
    assert_eq!(found, expected);
    assert!(round.nodes.ungrouped.len() <= 1, "{expected:?}");

    let mut other = watched.clone();
    other.sort_nodes();
    assert!(watched.index == other.index, "{expected:?}");
    other.index = None;
    assert_eq!(account(&watched), account(&other));
}

/// Catches: a node is counted twice or not at all, so that a pool opens without a free slot, or
/// seems to have no node left.
#[tokio::test(start_paused = true)]
async fn groups_say_the_same_as_a_visit_to_every_node() {
    let server = server();
    let cluster = server.cluster().await;
    let snapshots = cluster.snapshots();
    let patch = |name: &str, patch: Value| {
        server.edit(NODES, name, |node| json_patch::merge(node, &patch));
    };
    check(&snapshots, [30, 30, 0, 0]).await;

    for is_cordoned in [true, false] {
        patch("worker-5", json!({"spec": {"unschedulable": is_cordoned}}));
        check(&snapshots, [30, 30, 0, usize::from(is_cordoned)]).await;
    }

    patch("worker-8", disk_pressure("True"));
    check(&snapshots, [30, 30, 0, 1]).await;
    patch("worker-8", disk_pressure("False"));
    check(&snapshots, [30, 30, 0, 0]).await;

    add_worker(&server, 30);
    check(&snapshots, [31, 31, 0, 0]).await;
    let labels = json!({"node-role.kubernetes.io/master": ""});
    patch("worker-30", json!({"metadata": {"labels": labels}}));
    check(&snapshots, [30, 30, 0, 0]).await;

    for number in 0..30 {
        let name = format!("worker-{number}");
        patch(&name, daemon_says("Working", "desiredConfig"));
        check(&snapshots, [30, 29 - number, 1, 0]).await;
        patch(&name, daemon_says("Done", "currentConfig"));
        check(&snapshots, [30, 29 - number, 0, 0]).await;
    }
}
