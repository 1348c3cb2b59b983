//! Single-node clusters, whose API is down during the reboot, and health checks on larger ones.

use serde_json::json;
use windlass_engine::Event;
use windlass_sim::check::ClusterBaseline;
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster};

/// Drives an update to completion; returns its writes to health checks.
async fn health_check_writes(nodes: &str) -> Vec<String> {
    let mut shape = ClusterShape::default().with_nodes(nodes).expect("a shape");
    shape.timing.operators_minutes = 5.0;
    let cluster = TestCluster::new("eus-update", shape, Scenario::calm());
    let before = ClusterBaseline::of(&cluster.sim);
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
    let approvals =
        ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"].map(str::to_owned);
    cluster.run(&input, &approvals).await;
    assert_eq!(cluster.ending(), RunOutcome::Completed, "{nodes}");
    let broken: Vec<String> = before
        .check_update(&cluster.sim, &["4.17.11", "4.18.5"])
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(broken, Vec::<String>::new(), "{nodes}");
    let held = cluster
        .history()
        .into_iter()
        .filter(|record| matches!(&record.event, Event::ChangeHeld { key, .. } if key.starts_with("machine-health-check")));
    let writes: Vec<String> = cluster
        .effects()
        .into_iter()
        .filter(|write| write.contains("/machinehealthchecks/"))
        .collect();
    assert_eq!(
        held.count() * 2,
        writes.len(),
        "{nodes}: each pause is on record and given back: {writes:?}"
    );
    writes
}

#[tokio::test(start_paused = true)]
async fn the_health_checks_of_a_single_node_are_left_alone() {
    assert_eq!(health_check_writes("1+0").await, Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn health_checks_of_larger_clusters_are_paused_and_resumed() {
    // Once for each hop, and once for the workers.
    for (nodes, pauses) in [("3+0", 2), ("1+2", 3)] {
        let writes = health_check_writes(nodes).await;
        assert_eq!(writes.len(), 2 * pauses, "{nodes}");
    }
}
