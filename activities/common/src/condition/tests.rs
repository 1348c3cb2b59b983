//! The watch groups the nodes that are alike, and rounds and reports count those without a visit.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_cluster::Snapshot;
use windlass_cluster::testing::fixtures::healthy;
use windlass_cluster::testing::{FakeApiServer, NODES, POOLS};

use super::{Concern, Reason, Round, pool_rolled_out, rollouts};

const NEW: &str = "rendered-worker-r1";

/// A pool of 30 that has just got a new target.
fn server() -> FakeApiServer {
    let server = FakeApiServer::healthy();
    let mut node = healthy().nodes["worker-0"].as_ref().clone();
    for number in 2..30 {
        node.metadata.name = Some(format!("worker-{number}"));
        server.put(&node);
    }
    server.edit(POOLS, "worker", |pool| {
        pool["spec"]["configuration"]["name"] = json!(NEW);
    });
    server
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

/// Catches: a node is counted twice or not at all, so that a pool opens without a free slot, or
/// counts as done.
#[tokio::test(start_paused = true)]
async fn groups_say_the_same_as_a_visit_to_every_node() {
    let server = server();
    let cluster = server.cluster().await;
    let snapshots = cluster.snapshots();
    let cordon = |is_set: bool| json!({"spec": {"unschedulable": is_set}});
    let master = json!({"metadata": {"labels": {"node-role.kubernetes.io/master": ""}}});
    let chosen = daemon_says("Working", "desiredConfig");
    let done = daemon_says("Done", "currentConfig");
    // Then the nodes in all, waiting and under way, and whether one is out of service.
    for (name, patch, counts, has_unfit) in [
        ("worker-0", json!({}), [30, 30, 0], false),
        ("worker-0", chosen.clone(), [30, 29, 1], false),
        ("worker-0", done.clone(), [30, 29, 0], false),
        ("worker-17", chosen, [30, 28, 1], false),
        ("worker-5", cordon(true), [30, 28, 1], true),
        ("worker-5", cordon(false), [30, 28, 1], false),
        ("worker-17", done, [30, 28, 0], false),
        ("worker-8", disk_pressure("True"), [30, 28, 0], true),
        ("worker-8", disk_pressure("False"), [30, 28, 0], false),
        ("worker-9", master, [29, 27, 0], false),
        ("worker-9", cordon(true), [29, 27, 0], false),
    ] {
        server.edit(NODES, name, |node| json_patch::merge(node, &patch));
        tokio::time::sleep(Duration::from_secs(1)).await;
        let watched = snapshots.borrow().clone();
        let round = Round::of(&watched, &watched.pools["worker"]);
        let found = [round.nodes.count(), round.waiting, round.under_way.len()];
        assert_eq!(found, counts, "{name} {patch}");
        assert_eq!(round.has_nodes_out_of_service(), has_unfit, "{patch}");
        assert!(round.nodes.ungrouped.len() <= 2, "{name} {patch}");

        let mut other = watched.clone();
        other.sort_nodes();
        assert!(watched.index == other.index, "{name} {patch}");
        other.index = None;
        assert_eq!(account(&watched), account(&other), "{name} {patch}");
    }
}
