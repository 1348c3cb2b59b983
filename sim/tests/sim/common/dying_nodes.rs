//! Nodes that die or are slow to boot, and what the cluster makes of them.

use serde_json::json;
use windlass_sim::check::no_machine_deleted;
use windlass_sim::store::resources::CLUSTEROPERATORS;
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    advance_minutes, completed, condition, disturb, get, pause_health_check, request_update, small,
    start, until, version,
};

fn three_workers() -> Sim {
    start(small().with_pools("worker=3").unwrap(), vec![])
}

#[tokio::test(start_paused = true)]
async fn the_chosen_worker_dies_after_its_update_and_is_rightly_replaced() {
    let sim = three_workers();
    pause_health_check(&sim, true).await;
    disturb(&sim, json!({"kind": "nodes-die", "after_minutes": 5, "skip": 2, "count": 1}));
    request_update(&sim, "4.16.25").await;
    until(&sim, 600, "a death", |sim| sim.ledger().faults.len() == 2).await;
    let ledger = sim.ledger();
    let (at, death) = &ledger.faults[1];
    let mut workers = ledger.reboots.iter().filter(|it| it.node.starts_with("worker"));
    let third = workers.nth(2).unwrap();
    assert_eq!(death.parameters().node, Some(third.node.as_str()));
    assert!((299..=301).contains(&(*at - third.at).num_seconds()));
    pause_health_check(&sim, false).await;
    advance_minutes(&sim, 30).await;
    assert!(sim.ledger().lost(&third.node));
    assert_eq!(no_machine_deleted(&sim.ledger()), []);
}

#[tokio::test(start_paused = true)]
async fn a_health_check_is_wrong_to_replace_a_node_that_is_soon_back() {
    for (minutes, paused_for, violations) in [(60, 0, 1), (300, 110, 1), (300, 130, 0)] {
        let sim = three_workers();
        pause_health_check(&sim, true).await;
        disturb(&sim, json!({"kind": "node-off", "node": "worker-0", "minutes": minutes}));
        advance_minutes(&sim, paused_for).await;
        pause_health_check(&sim, false).await;
        advance_minutes(&sim, 30).await;
        assert_eq!(sim.ledger().machine_deletions.len(), 1);
        assert_eq!(no_machine_deleted(&sim.ledger()).len(), violations, "{paused_for}");
    }
}

/// upstream: missed-daemon-is-unavailable
#[tokio::test(start_paused = true)]
async fn a_missed_daemon_makes_machine_config_unavailable_up_to_4_15() {
    for (release, available, failing) in
        [("4.14.10", "False", "ClusterOperatorNotAvailable"), ("4.16.21", "True", "")]
    {
        let shape = ClusterShape { health_check_minutes: None, ..small().with_version(release) };
        let sim = start(shape, vec![]);
        let seen = || {
            let operator = get(&sim, &CLUSTEROPERATORS, None, "machine-config");
            [condition(&operator, "Available").0, condition(&version(&sim), "Failing").1]
        };
        disturb(&sim, json!({"kind": "node-off", "node": "master-0", "minutes": 19}));
        advance_minutes(&sim, 12).await;
        assert_eq!(seen(), [available, failing]);
        advance_minutes(&sim, 12).await;
        assert_eq!(seen(), ["True", ""]);
        assert!(completed(&sim, release));
    }
}
