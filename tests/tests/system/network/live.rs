//! The limited live migration, in both directions.

use std::time::Duration;

use serde_json::json;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::live::{AwaitLivePhase, LivePhase};
use windlass_tests::migration::{
    CONFIG, OPERATOR, adopt_after_every_cancel, assert_each_rebooted,
    assert_revert_pending_if_started, cluster_for, live, patch_by_hand, pause_by_hand, to_ovn,
    to_sdn,
};
use windlass_tests::{Proof, TestCluster, on_paused_time, proofs};

proofs!(forward, live(to_ovn()).quick_on("worker=1"), assert_revert_pending_if_started);
proofs!(back, live(to_sdn()).quick_on("worker=1"), assert_revert_pending_if_started);
proofs!(hours_without_a_worker, unattended(), [crash_at_every_append]);

/// The operator has finished when the worker returns, and has reset its conditions.
fn unattended() -> Proof {
    let mut proof = live(to_ovn()).quick_on("worker=1").away_for_hours(4);
    proof.hooks.since = Some("start-live-migration");
    proof
}

#[test]
fn a_cancelled_run_is_adopted_wherever_it_was() {
    adopt_after_every_cancel(&live(to_ovn()).quick_on("worker=1"), 5);
}

#[test]
fn a_finished_migration_is_rolled_back_with_its_egress() {
    on_paused_time(async {
        let mut cluster = cluster_for(&to_ovn());
        for (proof, reboots) in [(live(to_ovn()), 2), (live(to_sdn()), 4)] {
            cluster = cluster.next_run(proof.workflow);
            proof.run_on(&cluster).await;
            cluster.assert_completed();
            assert!(format!("{:?}", cluster.state().unwrap().ended).contains("migrated: "));
            assert_each_rebooted(&cluster.sim, reboots, proof.workflow);
        }
    });
}

async fn start_by_hand(cluster: &TestCluster) {
    let annotations = json!({"network.openshift.io/network-type-migration": ""});
    patch_by_hand(
        cluster,
        CONFIG,
        json!({"metadata": {"annotations": annotations}, "spec": {"networkType": "OVNKubernetes"}}),
    )
    .await;
}

fn wait_for(phase: LivePhase) -> AwaitLivePhase {
    AwaitLivePhase { from: NetworkPlugin::OpenShiftSdn, to: NetworkPlugin::OvnKubernetes, phase }
}

/// upstream: live-request
#[test]
fn no_rollback_starts_in_the_middle() {
    on_paused_time(async {
        let cluster = cluster_for(&to_ovn()).next_run("ovn-to-sdn");
        start_by_hand(&cluster).await;
        cluster.run_alone(wait_for(LivePhase::MtuReady), |_| {}).await.unwrap();
        cluster.sim.clock().sleep(Duration::from_secs(300)).await;
        for live in [true, false] {
            let blockers = cluster.blockers(&json!({"live": live})).await.unwrap();
            assert!(
                blockers.iter().any(|blocker| blocker.contains("live migration")),
                "{blockers:?}"
            );
        }
    });
}

#[test]
fn a_paused_pool_is_named_and_the_migration_continues_once_it_is_unpaused() {
    on_paused_time(async {
        let cluster = cluster_for(&to_ovn());
        pause_by_hand(&cluster, "worker", true).await;
        start_by_hand(&cluster).await;
        let (tell, log) = std::sync::mpsc::channel();
        let wait = cluster.run_alone(wait_for(LivePhase::MtuReady), move |line| {
            tell.send(line).unwrap();
        });
        assert!(tokio::time::timeout(Duration::from_hours(3), wait).await.is_err());
        let last = log.try_iter().last().unwrap();
        assert!(
            last.contains("pool worker is paused") && last.contains("the network operator reports"),
            "{last}"
        );
        pause_by_hand(&cluster, "worker", false).await;
        cluster.run_alone(wait_for(LivePhase::Finished), |_| {}).await.unwrap();
        assert_each_rebooted(&cluster.sim, 2, "migrated");
    });
}

#[test]
fn a_request_that_the_operator_refuses_is_reported_within_a_minute() {
    on_paused_time(async {
        let cluster = cluster_for(&to_ovn());
        let overlapping =
            json!({"ovnKubernetesConfig": {"ipv4": {"internalJoinSubnet": "10.128.0.0/16"}}});
        patch_by_hand(&cluster, OPERATOR, json!({"spec": {"defaultNetwork": overlapping}})).await;
        start_by_hand(&cluster).await;
        let wait = cluster.run_alone(wait_for(LivePhase::Deployed), |_| {});
        let error = tokio::time::timeout(Duration::from_secs(60), wait).await.unwrap().unwrap_err();
        assert!(
            error.message.contains("overlap") && error.message.contains("to withdraw it"),
            "{error}"
        );
    });
}
