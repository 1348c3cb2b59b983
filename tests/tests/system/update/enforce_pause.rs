//! `--enforce-pause`: an admission policy holds the pools, and is gone when the run ends.

use serde_json::{Value, json};
use windlass_activities::openshift::enforce_pause::HELD_BY;
use windlass_engine::control::Action;
use windlass_sim::Scenario;
use windlass_sim::store::resources::{BINDINGS, MACHINECONFIGPOOLS, POLICIES};
use windlass_sim::store::{Edit, Scope};
use windlass_tests::{TestCluster, on_paused_time};

use crate::shapes::quick;

fn input() -> Value {
    let settings = json!({"enforce_pause": true});
    json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": settings})
}

/// An update from 4.16 that waits before its second hop. It is of a release that had no tickets.
async fn after_first_hop() -> TestCluster {
    let cluster = TestCluster::new("eus-update", quick(), Scenario::default()).without_defaults();
    let approvals = ["ack-hop-1".to_owned()];
    cluster.run(&input(), &approvals).await;
    cluster.assert_at_gate("ack-hop-2");
    cluster
}

/// Whether another client would be refused.
fn is_held(cluster: &TestCluster, pool: &str) -> bool {
    let how = Edit { scope: Scope::Main, dry_run: true };
    let unpause = |pool: Option<&Value>| {
        let mut pool = pool.unwrap().clone();
        pool["spec"]["paused"] = json!(false);
        Ok(pool)
    };
    let store = cluster.sim.store();
    store.edit(&MACHINECONFIGPOOLS, None, pool, how, unpause).is_err()
}

fn assert_nothing_left(cluster: &TestCluster) {
    let store = cluster.sim.store();
    assert!(store.list(&POLICIES).is_empty() && store.list(&BINDINGS).is_empty());
    for pool in store.list(&MACHINECONFIGPOOLS) {
        assert_eq!(pool["metadata"]["annotations"].get(HELD_BY), None);
    }
}

/// upstream: policy-holds-a-pause
#[test]
fn each_pool_is_held_until_the_run_unpauses_it() {
    on_paused_time(async {
        let cluster = after_first_hop().await;
        assert!(is_held(&cluster, "infra") && is_held(&cluster, "worker"));
        cluster.approve("ack-hop-2").await.unwrap();
        assert!(is_held(&cluster, "infra"));
        cluster.approve("release-pool-infra").await.unwrap();
        assert!(is_held(&cluster, "worker"));
        cluster.approve("release-pool-worker").await.unwrap();
        cluster.assert_completed();
        assert_nothing_left(&cluster);
    });
}

#[test]
fn the_policy_is_removed_after_a_rejection_and_after_a_cancel() {
    let gate = "ack-hop-2".to_owned();
    for ending in [Action::Reject { gate }, Action::Cancel] {
        on_paused_time(async {
            let cluster = after_first_hop().await;
            assert!(is_held(&cluster, "worker"));
            cluster.send(ending).unwrap().unwrap();
            cluster.resume(None).await.unwrap();
            assert_nothing_left(&cluster);
            let worker = cluster.sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
            assert_eq!(worker.unwrap()["spec"]["paused"], true);
        });
    }
}

#[test]
fn the_preflight_warns_if_a_hop_brings_policies_and_blocks_if_none_does() {
    on_paused_time(async {
        let cluster = TestCluster::new("eus-update", quick(), Scenario::default());
        let plan = cluster.plan(&input()).await.unwrap();
        let late = "enforce-pause: the pause is enforced only once the control plane runs 4.17";
        assert!(plan.blockers.is_empty() && plan.warnings.iter().any(|it| it.starts_with(late)));
        let patch = json!({"wanted": "newest", "pause_days": 14, "terms": input()["terms"]});
        let cluster = cluster.next_run("cluster-update");
        let blockers = cluster.blockers(&patch).await.unwrap().join("\n");
        assert!(blockers.starts_with("enforce-pause: the cluster does not serve"), "{blockers}");
    });
}
