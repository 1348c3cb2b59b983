//! `hosted-restart` on each platform, and through crashes, repeats, failures and lost replies.

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::store::resources::PODS;
use windlass_tests::{Hooks, Proof, TestCluster, proofs};

use super::update::support::{
    HostedTrial, MINUTE, assert_has, hosted, only, settings, staged, without_commands,
};

const RESTART: &str = "hosted-restart";
const RESTART_DATE: &str = "hypershift.openshift.io/restart-date";

fn input(cluster: &str) -> Value {
    json!({"terms": settings(cluster)})
}

/// Asserts that there was one restart, and that every API server has been through it.
fn assert_restarted(cluster: &TestCluster, name: &str) {
    let value = format!("windlass/{}", cluster.run_id());
    assert_eq!(hosted(cluster).ledger().restarts, [(name.to_owned(), value.clone())]);
    let mut pods = cluster.sim.store().list_in(&PODS, &format!("clusters-{name}"));
    pods.retain(|pod| {
        pod["metadata"]["labels"]["app"].as_str().is_some_and(|app| app.ends_with("apiserver"))
    });
    pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    assert!(!pods.is_empty());
    for pod in pods {
        assert_eq!(pod["metadata"]["annotations"][RESTART_DATE], value);
    }
}

fn proof() -> Proof {
    Proof {
        workflow: RESTART,
        input: input("shop"),
        approvals: Vec::new(),
        shape: only("shop"),
        hooks: Hooks {
            after: |cluster| async { assert_restarted(cluster, "shop") }.boxed_local(),
            effect: without_commands,
            ..Hooks::default()
        },
    }
}

proofs!(restart, proof(), |cluster, what| {
    assert!(hosted(cluster).ledger().restarts.len() <= 1, "{what}");
});

#[tokio::test(start_paused = true)]
async fn each_platform_restarts_and_the_others_stay_untouched() {
    for cluster in ["shop", "lab", "web"] {
        let trial =
            HostedTrial::new(RESTART, ClusterShape::management(HostedShape::default())).await;
        assert_eq!(trial.warnings(&input(cluster)).await, "");
        trial.start(&input(cluster), &[]).await;
        trial.completed();
        assert_restarted(&trial.cluster, cluster);
        super::roles::assert_within_roles(&trial.cluster, RESTART, cluster);
        assert_eq!(trial.before.check_maintenance(&trial.cluster.sim, cluster), []);
        assert_eq!(hosted(&trial.cluster).rolls(cluster), []);
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_single_replica_control_plane_restarts_after_agreement() {
    let mut shape = only("shop");
    managed(&mut shape).components_since = 19;
    target(&mut shape, "shop").single_replica = true;
    let trial = HostedTrial::new(RESTART, shape).await;
    trial.start(&input("shop"), &[]).await;
    assert_has(&trial.at_gate("outage"), &["one replica of each component"]);
    assert_eq!(trial.writes(), [""; 0]);
    trial.cluster.approve("outage").await.unwrap();
    trial.completed();
    assert_restarted(&trial.cluster, "shop");
}

/// Either would make the restart happen later, unattended.
#[tokio::test(start_paused = true)]
async fn a_pause_or_a_stopped_operator_refuses_the_restart() {
    let trial = HostedTrial::new(RESTART, staged(96)).await;
    assert_has(&trial.refused(&input("shop")).await, &["operator has no available pod"]);
    let trial = HostedTrial::new(RESTART, only("shop")).await;
    trial.edit_shop(|shop| shop["spec"]["pausedUntil"] = json!("2030-01-01T00:00:00Z"));
    trial.cluster.sim.clock().sleep(MINUTE).await;
    let blockers = trial.cluster.blockers(&input("shop")).await.unwrap();
    assert_has(&blockers.concat(), &["clusters/shop is paused"]);
}

#[tokio::test(start_paused = true)]
async fn f108_an_operator_that_stays_degraded_is_reported_and_not_awaited() {
    let trial = HostedTrial::new(RESTART, staged(108)).await;
    trial.start(&input("shop"), &[]).await;
    assert_has(
        &trial.completed(),
        &["is available; not cured so far", "ClusterVersionSucceeding=False"],
    );
    assert_restarted(&trial.cluster, "shop");
}

#[test]
fn the_judge_sees_the_restart() {
    windlass_tests::assert_judge_sees(&proof(), &["the restart of the hosted"]);
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("hosted_restart", &proof());
}
