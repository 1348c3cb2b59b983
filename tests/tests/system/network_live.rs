//! The limited live migration, there and back.

use std::time::Duration;

use serde_json::json;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::live::{AwaitLivePhase, LivePhase};
use windlass_tests::migration::{
    CONFIG, OPERATOR, adopt_after_every_cancel, each_rebooted, live, owed_if_begun, patch_by_hand, pause_by_hand, stage_of,
    to_ovn, to_sdn,
};
use windlass_tests::{
    Ending, Proof, Stage, crash_at_every_append, crash_before_every_effect, fail_every_activity, lose_every_reply,
    on_paused_time, repeat_every_activity,
};

fn both_ways(prove: impl Fn(&Proof)) {
    prove(&live(to_ovn()));
    prove(&live(to_sdn()));
}

#[test]
fn it_survives_a_crash_at_every_append() {
    both_ways(crash_at_every_append);
}

/// The operator has finished by then, and has reset its conditions.
#[test]
fn it_survives_hours_without_a_worker_after_every_append() {
    let mut proof = live(to_ovn());
    proof.around.away = Duration::from_secs(4 * 3600);
    proof.around.since = Some("start-live-migration");
    crash_at_every_append(&proof);
}

#[test]
fn it_survives_a_crash_before_every_effect() {
    both_ways(crash_before_every_effect);
}

#[test]
fn it_survives_the_repeat_of_every_activity() {
    both_ways(repeat_every_activity);
}

#[test]
fn it_survives_the_failure_of_every_activity() {
    both_ways(|proof| fail_every_activity(proof, owed_if_begun));
}

#[test]
fn it_survives_the_loss_of_every_reply() {
    both_ways(lose_every_reply);
}

#[test]
fn a_cancelled_run_is_adopted_wherever_it_was() {
    adopt_after_every_cancel(&live(to_ovn()), 5);
}

#[test]
fn a_finished_migration_is_rolled_back_with_its_egress() {
    on_paused_time(async {
        let mut stage = stage_of(&to_ovn());
        for (proof, reboots) in [(live(to_ovn()), 2), (live(to_sdn()), 4)] {
            stage = stage.next_run(proof.workflow);
            stage.start(&proof.input, &proof.approvals, None, None).await.unwrap();
            assert_eq!(stage.ending(), Ending::Completed, "{}", stage.last_failure());
            assert!(format!("{:?}", stage.state().unwrap().ended).contains("migrated: "));
            each_rebooted(&stage.sim, reboots, proof.workflow);
        }
    });
}

async fn start_by_hand(stage: &Stage) {
    let annotations = json!({"network.openshift.io/network-type-migration": ""});
    patch_by_hand(stage, CONFIG, json!({"metadata": {"annotations": annotations}, "spec": {"networkType": "OVNKubernetes"}}))
        .await;
}

fn wait_for(phase: LivePhase) -> AwaitLivePhase {
    AwaitLivePhase { from: NetworkPlugin::OpenShiftSdn, to: NetworkPlugin::OvnKubernetes, phase }
}

/// upstream: live-request
#[test]
fn no_rollback_starts_in_the_middle() {
    on_paused_time(async {
        let stage = stage_of(&to_ovn()).next_run("ovn-to-sdn");
        start_by_hand(&stage).await;
        stage.run_alone(wait_for(LivePhase::MtuReady), |_| {}).await.unwrap();
        stage.sim.clock().sleep(Duration::from_secs(300)).await;
        for live in [true, false] {
            let blockers = stage.blockers(&json!({"live": live})).await.unwrap();
            assert!(blockers.iter().any(|blocker| blocker.contains("live migration")), "{blockers:?}");
        }
    });
}

#[test]
fn a_paused_pool_is_named_and_the_migration_continues_once_it_is_unpaused() {
    on_paused_time(async {
        let stage = stage_of(&to_ovn());
        pause_by_hand(&stage, "worker", true).await;
        start_by_hand(&stage).await;
        let (tell, told) = std::sync::mpsc::channel();
        let wait = stage.run_alone(wait_for(LivePhase::MtuReady), move |line| tell.send(line).unwrap());
        assert!(tokio::time::timeout(Duration::from_secs(3 * 3600), wait).await.is_err());
        let last = told.try_iter().last().unwrap();
        assert!(last.contains("pool worker is paused") && last.contains("the network operator reports"), "{last}");
        pause_by_hand(&stage, "worker", false).await;
        stage.run_alone(wait_for(LivePhase::Finished), |_| {}).await.unwrap();
        each_rebooted(&stage.sim, 2, "migrated");
    });
}

#[test]
fn a_request_that_the_operator_refuses_is_reported_within_a_minute() {
    on_paused_time(async {
        let stage = stage_of(&to_ovn());
        let overlapping = json!({"ovnKubernetesConfig": {"ipv4": {"internalJoinSubnet": "10.128.0.0/16"}}});
        patch_by_hand(&stage, OPERATOR, json!({"spec": {"defaultNetwork": overlapping}})).await;
        start_by_hand(&stage).await;
        let wait = stage.run_alone(wait_for(LivePhase::Deployed), |_| {});
        let error = tokio::time::timeout(Duration::from_secs(60), wait).await.unwrap().unwrap_err();
        assert!(error.message.contains("overlap") && error.message.contains("to withdraw it"), "{error}");
    });
}
