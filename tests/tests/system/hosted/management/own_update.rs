//! An update of the management cluster knows the hosted clusters on it (P52).

use std::time::Duration;

use serde_json::{Value, json};
use windlass_sim::check::{ClusterBaseline, requested_targets};
use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::etcd::EtcdRecovery;
use windlass_sim::{ClusterShape, Scenario, hazards};
use windlass_tests::TestCluster;

fn patch_update() -> Value {
    json!({"wanted": "newest", "pause_days": 14})
}

fn management_cluster(hazard: Option<u8>) -> TestCluster {
    let mut shape =
        ClusterShape { hosted: Some(HostedShape::default()), ..ClusterShape::default() };
    let mut scenario = Scenario::calm();
    if let Some(hazard) = hazard.and_then(hazards::numbered) {
        (hazard.apply)(&mut shape);
        scenario = (hazard.scenario)();
    }
    TestCluster::new("cluster-update", shape, scenario)
}

async fn hosted_blockers(cluster: &TestCluster) -> String {
    let mut blockers = cluster.blockers(&patch_update()).await.unwrap();
    blockers.retain(|line| line.starts_with("hosted-clusters: "));
    blockers.join("\n")
}

#[tokio::test(start_paused = true)]
async fn a_healthy_management_cluster_is_updated() {
    let cluster = management_cluster(None);
    let baseline = ClusterBaseline::of(&cluster.sim);
    let plan = cluster.plan(&patch_update()).await.unwrap();
    assert_eq!(plan.blockers, [""; 0]);
    cluster.run(&patch_update(), &plan.gates()).await;
    cluster.assert_completed();
    let violations = baseline.check_reverted(&cluster.sim);
    assert!(violations.is_empty(), "{violations:?}");
}

#[tokio::test(start_paused = true)]
async fn f94_a_single_replica_cluster_is_named() {
    let blockers = hosted_blockers(&management_cluster(Some(94))).await;
    assert!(blockers.contains("hosted cluster clusters/shop is SingleReplica"), "{blockers}");
    assert!(!blockers.contains("clusters/web"), "{blockers}");
}

#[tokio::test(start_paused = true)]
async fn f95_two_members_on_one_node_are_named() {
    let blockers = hosted_blockers(&management_cluster(Some(95))).await;
    assert!(
        blockers.contains("hosted cluster clusters/shop has etcd-")
            && blockers.contains("its quorum depends on that node"),
        "{blockers}"
    );
}

/// A member of `shop` breaks for good after the preflight. Returns the releases requested.
async fn update_while_a_member_breaks(input: &Value) -> (TestCluster, Vec<String>) {
    let cluster = management_cluster(None);
    let gates = cluster.plan(input).await.unwrap().gates();
    let etcd = cluster.sim.hosted().unwrap().etcd().cluster("shop");
    etcd.set_recovery(EtcdRecovery::Disabled);
    let breaks = async {
        cluster.sim.clock().sleep(Duration::from_secs(5)).await;
        etcd.corrupt("etcd-1").unwrap();
    };
    let (started, ()) = tokio::join!(cluster.start(input, &gates, None, None), breaks);
    started.unwrap();
    let requested = requested_targets(&cluster.sim.audit().records());
    (cluster, requested)
}

#[tokio::test(start_paused = true)]
async fn no_disruptive_step_starts_while_a_hosted_etcd_lacks_a_member() {
    let (cluster, requested) = update_while_a_member_breaks(&patch_update()).await;
    assert_eq!(requested, [""; 0], "{:?}", cluster.ending());
    let reasons = cluster.progress_log().join("\n");
    assert!(
        reasons.contains("hosted cluster clusters/shop has 2 of 3 etcd members ready"),
        "{reasons}"
    );
}

#[tokio::test(start_paused = true)]
async fn accepting_the_check_turns_that_wait_off() {
    let mut input = patch_update();
    let accepted = json!({"check": "hosted-clusters", "reason": "a test cluster", "by": "ana"});
    input["terms"] = json!({"accepted_checks": [accepted]});
    let (cluster, requested) = update_while_a_member_breaks(&input).await;
    assert_eq!(requested.len(), 1, "{:?}", cluster.ending());
}
