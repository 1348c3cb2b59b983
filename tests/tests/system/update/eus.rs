//! The EUS-to-EUS update on a simulated cluster, through crashes, repeats, failures and lost
//! replies.

use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::store::resources;
use windlass_tests::{Hooks, Proof, TestCluster, proofs};

/// The smallest cluster that has everything: two pools beside `master`, health checks of both
/// kinds, an acknowledgement after hop 1.
fn proof() -> Proof {
    Proof {
        workflow: "eus-update",
        input: json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14}),
        approvals: [
            "ack-hop-1",
            "ack-hop-2",
            "release-pool-infra",
            "release-pool-worker",
        ]
        .map(str::to_owned)
        .to_vec(),
        shape: ClusterShape {
            node_health_checks: true,
            ..ClusterShape::default()
        },
        hooks: Hooks::default(),
    }
}

/// The same with every option: a canary wave, windows, credentials, and concurrent deadline
/// monitoring.
fn proof_with_settings() -> Proof {
    let settings = json!({
        "windows": {
            "zone": "Europe/Berlin",
            "slots": [{"days": ["mon", "tue", "wed"], "from": "00:00", "until": "24:00"}],
        },
        "canary": {"waves": [{"name": "first", "select": {"percent": 25}}], "soak_minutes": 10},
        "credentials": {},
        "deadlines": true,
    });
    let mut proof = proof();
    proof.input["terms"] = settings;
    proof
        .approvals
        .push("release-pool-workerpool-first".to_owned());
    proof
}

const POOLS: &str = "worker=2,infra=1";

proofs!(plain, proof().quick_on(POOLS), assert_changes_recorded);
proofs!(
    with_settings,
    proof_with_settings().quick_on(POOLS),
    |_, _| ()
);

proofs!(one_hop, cluster_update().quick_on(POOLS), |_, _| ());

// Three workers take two rounds.
proofs!(
    in_rounds,
    cluster_update_in_rounds().quick_on("worker=3,infra=1"),
    |_, _| ()
);

/// How often a pool is opened depends on the disturbance. What its nodes do does not.
fn cluster_update_in_rounds() -> Proof {
    let mut proof = cluster_update();
    proof.input["terms"] = json!({
        "windows": {
            "zone": "UTC",
            "slots": [{"days": ["mon", "tue", "wed"], "from": "00:00", "until": "24:00"}],
        },
        "rounds": true,
        "max_unavailable": {"worker": "2"},
    });
    proof.hooks.effect = |effect| (!effect.contains("pause")).then(|| effect.to_owned());
    proof.hooks.after = |cluster| {
        Box::pin(async {
            assert!(
                cluster
                    .sim
                    .reboot_counts()
                    .values()
                    .all(|count| *count == 1)
            );
            assert_eq!(temporary_changes(cluster), [""; 0]);
        })
    };
    proof
}

fn cluster_update() -> Proof {
    Proof {
        workflow: "cluster-update",
        input: json!({"wanted": "newest", "pause_days": 14}),
        ..proof()
    }
}

/// Asserts that the journal's pending reverts exactly match the cluster's unreverted changes.
fn assert_changes_recorded(cluster: &TestCluster, what: &str) {
    let held: Vec<String> = cluster
        .state()
        .map(|state| state.held.into_keys().collect())
        .unwrap_or_default();
    assert_eq!(
        held,
        temporary_changes(cluster),
        "{what}: held on record, and out on the cluster"
    );
}

fn temporary_changes(cluster: &TestCluster) -> Vec<String> {
    let store = cluster.sim.store();
    let name = |object: &Value| {
        object["metadata"]["name"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    let checks = store.list(&resources::MACHINEHEALTHCHECKS);
    let checks = checks.iter().filter(|check| {
        check["metadata"]["annotations"]
            .get("cluster.x-k8s.io/paused")
            .is_some()
    });
    let pools = store.list(&resources::MACHINECONFIGPOOLS);
    let pools = pools.iter().filter(|pool| pool["spec"]["paused"] == true);
    let checks = checks.map(|check| format!("machine-health-check/{}/paused", name(check)));
    let node_checks = store.list(&resources::NODEHEALTHCHECKS);
    let requested = |check: &&Value| {
        check["spec"]["pauseRequests"]
            .as_array()
            .is_some_and(|requests| !requests.is_empty())
    };
    let node_checks = node_checks.iter().map(|check| &**check).filter(requested);
    let node_checks = node_checks.map(|check| format!("node-health-check/{}/paused", name(check)));
    checks
        .chain(node_checks)
        .chain(pools.map(|pool| format!("pool/{}/paused", name(pool))))
        .collect()
}

#[test]
fn the_judge_sees_hops_and_pools() {
    windlass_tests::assert_judge_sees(
        &proof().quick_on(POOLS),
        &["the update to 4.", "the drain of worker"],
    );
}

#[test]
fn the_plans_are_as_recorded() {
    crate::recorded::assert_plan("eus_update", &proof());
    crate::recorded::assert_plan("eus_update_canary", &proof_with_settings());
    crate::recorded::assert_plan("cluster_update", &cluster_update());
    crate::recorded::assert_plan("cluster_update_rounds", &cluster_update_in_rounds());
}
