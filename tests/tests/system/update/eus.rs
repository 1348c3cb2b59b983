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
        approvals: ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"]
            .map(str::to_owned)
            .to_vec(),
        shape: ClusterShape { node_health_checks: true, ..ClusterShape::default() },
        hooks: Hooks::default(),
    }
}

/// The same with a canary wave and windows, so in rounds with tickets.
fn proof_with_settings() -> Proof {
    let settings = json!({
        "windows": {
            "zone": "Europe/Berlin",
            "slots": [{"days": ["mon", "tue", "wed"], "from": "00:00", "until": "24:00"}],
        },
        "canary": {"waves": [{"name": "first", "select": {"percent": 25}}], "soak_minutes": 10},
    });
    let mut proof = proof();
    proof.input["terms"] = settings;
    proof.approvals.push("release-pool-workerpool-first".to_owned());
    proof.hooks = hooks_of_rounds();
    proof
}

const POOLS: &str = "worker=2,infra=1";

// `delay_every_step` adds windows, so only the variants that have some run it.
proofs!(
    @tests plain,
    proof().quick_on(POOLS),
    recover_from_every_fault(),
    repeat_every_activity(),
    fail_every_activity(assert_changes_recorded),
    cancel_at_every_append(assert_changes_recorded),
    cancel_after_every_rejection(assert_changes_recorded),
    stop_at_every_append(),
    undo_every_change(),
    overtake_every_wait()
);
proofs!(with_settings, proof_with_settings().quick_on(POOLS), |_, _| ());

proofs!(
    @tests one_hop,
    cluster_update().quick_on("worker=1,infra=1"),
    recover_from_every_fault(),
    repeat_every_activity(),
    fail_every_activity(|_, _| ()),
    cancel_at_every_append(|_, _| ()),
    cancel_after_every_rejection(|_, _| ()),
    stop_at_every_append(),
    undo_every_change(),
    overtake_every_wait()
);

// Three workers take two rounds. `with_settings` rejects the same gates, and has a second pool.
proofs!(
    @tests in_rounds,
    cluster_update_in_rounds().quick_on("worker=3"),
    recover_from_every_fault(),
    repeat_every_activity(),
    fail_every_activity(|_, _| ()),
    cancel_at_every_append(|_, _| ()),
    delay_every_step(),
    stop_at_every_append(),
    undo_every_change(),
    overtake_every_wait()
);

/// Its release has no admission policies.
fn cluster_update_in_rounds() -> Proof {
    let mut proof = cluster_update();
    proof.input["terms"] = json!({
        "windows": {
            "zone": "UTC",
            "slots": [{"days": ["mon", "tue", "wed"], "from": "00:00", "until": "24:00"}],
        },
        "max_unavailable": {"worker": "2"},
    });
    proof.hooks = hooks_of_rounds();
    proof
}

fn hooks_of_rounds() -> Hooks {
    Hooks {
        effect: |effect| (!is_of_a_round(effect)).then(|| effect.to_owned()),
        after: |cluster| {
            Box::pin(async {
                assert_no_extra_reboot(cluster);
                assert_eq!(temporary_changes(cluster), [""; 0]);
            })
        },
        ..Hooks::default()
    }
}

/// Which nodes share a round depends on the disturbance. How often each reboots does not.
pub(super) fn is_of_a_round(write: &str) -> bool {
    let signs = ["pause", "/spec/variables/", "how-to-stop", "/desiredConfig", "\"taints\""];
    signs.iter().any(|sign| write.contains(sign))
}

pub(super) fn assert_no_extra_reboot(cluster: &TestCluster) {
    let is_eus = cluster.state().is_some_and(|run| run.workflow == "eus-update");
    for (node, count) in cluster.sim.reboot_counts() {
        let has_two_hops = is_eus && node.starts_with("master");
        assert_eq!(count, 1 + usize::from(has_two_hops), "{node}");
    }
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
    let held: Vec<String> =
        cluster.state().map_or_default(|state| state.held.into_keys().collect());
    assert_eq!(held, temporary_changes(cluster), "{what}: held on record, and out on the cluster");
}

fn temporary_changes(cluster: &TestCluster) -> Vec<String> {
    let store = cluster.sim.store();
    let name = |object: &Value| object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let checks = store.list(&resources::MACHINEHEALTHCHECKS);
    let checks = checks
        .iter()
        .filter(|check| check["metadata"]["annotations"].get("cluster.x-k8s.io/paused").is_some());
    let pools = store.list(&resources::MACHINECONFIGPOOLS);
    let pools = pools.iter().filter(|pool| pool["spec"]["paused"] == true);
    let checks = checks.map(|check| format!("machine-health-check/{}/paused", name(check)));
    let node_checks = store.list(&resources::NODEHEALTHCHECKS);
    let requested = |check: &&Value| {
        check["spec"]["pauseRequests"].as_array().is_some_and(|requests| !requests.is_empty())
    };
    let node_checks = node_checks.iter().map(|check| &**check).filter(requested);
    let node_checks = node_checks.map(|check| format!("node-health-check/{}/paused", name(check)));
    let policy = store.get(&resources::POLICIES, None, "windlass-tickets");
    let policy = policy.map(|policy| format!("admission-policy/{}", name(&policy)));
    policy
        .into_iter()
        .chain(checks)
        .chain(node_checks)
        .chain(pools.map(|pool| format!("pool/{}/paused", name(pool))))
        .collect()
}

#[test]
fn the_judge_sees_hops_and_pools() {
    windlass_tests::assert_judge_sees(
        &proof().quick_on(POOLS),
        &["the update to 4.", "the choice of worker"],
    );
}

#[test]
fn the_plans_are_as_recorded() {
    crate::recorded::assert_plan("eus_update", &proof());
    let mut canary = proof_with_settings();
    canary.input["terms"]["credentials"] = json!({});
    canary.input["terms"]["deadlines"] = json!(true);
    crate::recorded::assert_plan("eus_update_canary", &canary);
    crate::recorded::assert_plan("cluster_update", &cluster_update());
    let mut in_rounds = cluster_update_in_rounds();
    in_rounds.input["terms"]["rounds"] = json!(true);
    crate::recorded::assert_plan("cluster_update_rounds", &in_rounds);
}
