//! An update comes to rest in a long wait, and if a pause arrives at a plain step.

use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Json, WorkflowError};
use windlass_sim::check::paused_checks;
use windlass_sim::scenario::{When, WorldFault};
use windlass_tests::{failing_with, on_paused_time};

use super::stops::drains;
use super::*;

const GATE: &str = "release-pool-worker";

/// Pauses the run while this step waits for another attempt, and lets it come to rest.
pub(crate) async fn pause_at(
    cluster: &TestCluster,
    input: &Value,
    gates: &[String],
    activity: &str,
) {
    let hook = failing_with(activity, ActivityError::transient("injected", "not yet"));
    tokio::join!(cluster.run_with(input, gates, hook), async {
        until(&cluster.sim, || is_open(cluster, activity)).await;
        send(cluster, Action::Pause).await;
    });
    assert!(is_open(cluster, "resume-health-check"));
    assert!(paused_checks(cluster.sim.store()).is_empty());
}

async fn assert_next_hop_is_protected(cluster: &TestCluster) {
    let sim = &cluster.sim;
    send(cluster, Action::Unpause).await;
    let (resumed, ()) = tokio::join!(cluster.resume(None), async {
        until(sim, || !sim.disruptions().is_empty()).await;
        assert!(!paused_checks(sim.store()).is_empty());
    });
    resumed.expect("the worker runs");
    cluster.assert_at_gate(GATE);
}

#[test]
fn a_health_check_stays_on_record_while_the_step_that_pauses_it_is_open() {
    on_paused_time(async {
        let cluster = guard::cluster();
        pause_at(&cluster, &guard::input_without_rounds(), &[], "pause-health-check").await;
        assert_eq!(held(&cluster), ["machine-health-check/worker-health/paused"]);
        assert_next_hop_is_protected(&cluster).await;
    });
}

#[test]
fn a_hop_that_someone_requests_during_a_pause_gets_its_health_checks_paused_again() {
    on_paused_time(async {
        let cluster = guard::cluster();
        let sim = &cluster.sim;
        pause_at(&cluster, &guard::input_without_rounds(), &[], "pause-pool").await;
        let newest = &version(sim)["status"]["availableUpdates"][0];
        let update = json!({"version": newest["version"], "image": newest["image"]});
        let object = "/apis/config.openshift.io/v1/clusterversions/version";
        patch_as(sim, "", "oc", object, json!({"spec": {"desiredUpdate": update}})).await;
        assert_next_hop_is_protected(&cluster).await;
    });
}

#[test]
fn health_checks_work_during_a_slow_check_and_at_a_gate_but_not_while_a_pool_rolls() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, json!({"rounds": false}), &GATES[..3], async {
            until(sim, || is_open(&cluster, "check-health")).await;
            sim.disturb(degraded_etcd(20.0));
            sim.clock().sleep(MINUTE * 4).await;
            assert!(!paused_checks(sim.store()).is_empty());
            sim.clock().sleep(MINUTE * 2).await;
            assert!(paused_checks(sim.store()).is_empty());
            until(sim, || is_updating(sim)).await;
            assert!(!paused_checks(sim.store()).is_empty());
        })
        .await;
        cluster.assert_at_gate(GATE);
        assert!(paused_checks(sim.store()).is_empty());
        for word in [freeze(None, None), Action::Pause, lift(), Action::Unpause] {
            send(&cluster, word).await;
            cluster.resume(None).await.unwrap();
            assert!(paused_checks(sim.store()).is_empty());
        }
        let before = drains(sim);
        let (approved, ()) = tokio::join!(cluster.approve(GATE), async {
            until(sim, || drains(sim) > before).await;
            assert!(!paused_checks(sim.store()).is_empty());
        });
        approved.unwrap();
        cluster.assert_completed();
    });
}

pub(crate) fn degraded_etcd(minutes: f64) -> WorldFault {
    WorldFault::OperatorDegraded {
        when: When::default(),
        operator: "etcd".to_owned(),
        reason: "UnhealthyMembers".to_owned(),
        message: "a member is unhealthy".to_owned(),
        minutes: Some(minutes),
    }
}

struct RefusedPause;

impl AttemptHook for RefusedPause {
    fn after(
        &self,
        info: &AttemptInfo,
        result: Result<Json, ActivityError>,
    ) -> Result<Json, ActivityError> {
        if info.activity == "pause-pool" {
            return Err(ActivityError::permanent("injected", "it is refused"));
        }
        result
    }
}

#[test]
fn a_cancel_on_the_way_to_rest_outlasts_the_failure_of_the_write_in_flight() {
    on_paused_time(async {
        let cluster = guard::cluster();
        let sim = &cluster.sim;
        let input = guard::input_without_rounds();
        // Longer than `until` sleeps, so both requests meet the write in flight.
        sim.service().set_latency(Duration::from_secs(8));
        let run = cluster.run_with(&input, &[], std::sync::Arc::new(RefusedPause));
        tokio::join!(run, async {
            until(sim, || is_open(&cluster, "pause-pool")).await;
            send(&cluster, Action::Pause).await;
            send(&cluster, Action::Cancel).await;
        });
        assert!(cluster.last_failure().contains("it is refused"));
        // A workflow that saw the refusal instead could handle it, and go on.
        assert_eq!(cluster.assert_failed(), WorkflowError::Cancelled.to_string());
        assert!(sim.disruptions().is_empty());
    });
}
