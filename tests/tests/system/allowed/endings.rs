//! What the cluster does after a run has ended early.

use std::sync::Arc;

use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Before};
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultScript, FaultTrigger, Match};
use windlass_sim::hazards;
use windlass_tests::on_paused_time;

use super::*;

const HEALTH_CHECK: &str = "machine-health-check/worker-health/paused";

/// The release can't be fetched for 45 minutes.
fn refusing() -> TestCluster {
    update((hazards::numbered(23).expect("it is known").scenario)())
}

/// Catches: a paused pool looks idle until the hop reaches its operator, and is unpaused.
#[test]
fn a_cancel_during_a_hop_leaves_pools_and_health_checks_paused_for_the_next_run() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, json!({}), &GATES, async {
            until(sim, || is_updating(sim)).await;
            send(&cluster, Action::Cancel).await;
        })
        .await;
        let error = cluster.assert_failed();
        assert!(error.contains("goes on updating to 4.17.11"), "{error}");
        assert_eq!(held(&cluster), [HEALTH_CHECK, "pool/infra/paused", "pool/worker/paused"]);
        sim.clock().sleep(DAY).await;
        assert!(!is_updating(sim));
        assert_eq!(rebooted_workers(sim), [""; 0]);

        let next = cluster.next_run("eus-update");
        drive(&next, json!({}), &GATES, async {}).await;
        next.assert_completed();
        assert!(paused_checks(next.sim.store()).is_empty());
    });
}

#[test]
fn a_cancel_during_a_rollout_closes_the_pool_and_leaves_the_health_checks_paused() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        drive(&cluster, json!({}), &GATES, async {
            until(&cluster.sim, || super::stops::drains(&cluster.sim) == 1).await;
            send(&cluster, Action::Cancel).await;
        })
        .await;
        let error = cluster.assert_failed();
        assert!(error.contains("is updating"), "{error}");
        assert_eq!(held(&cluster), [HEALTH_CHECK, "pool/infra/paused", "pool/worker/paused"]);
        cluster.sim.clock().sleep(DAY).await;
        assert_eq!(rebooted_workers(&cluster.sim).len(), 1);
    });
}

/// upstream: withdraw-by-removing
#[test]
fn a_refused_request_is_withdrawn_before_its_gate_opens_and_made_again_on_approval() {
    on_paused_time(async {
        let cluster = refusing();
        drive(&cluster, json!({}), &GATES, async {}).await;
        cluster.assert_at_gate("retry-hop-1");
        let text = cluster.gate_text("retry-hop-1");
        assert!(text.contains("the request was withdrawn"), "{text}");
        assert_eq!(version(&cluster.sim)["spec"]["desiredUpdate"], Value::Null);
        cluster.sim.clock().sleep(DAY).await;
        assert!(cluster.sim.reboots().is_empty());
        cluster.approve("retry-hop-1").await.unwrap();
        cluster.assert_completed();
    });
}

/// Catches: only a refusal withdraws, so the update begins while the gate is open.
#[test]
fn a_request_whose_wait_fails_is_withdrawn_before_its_gate_opens() {
    struct FailWaits;
    impl AttemptHook for FailWaits {
        fn before(&self, info: &AttemptInfo) -> Before {
            match info.activity.as_str() {
                "await-control-plane" => Before::Fail(ActivityError::permanent("other", "broken")),
                _ => Before::Proceed,
            }
        }
    }
    on_paused_time(async {
        let cluster = refusing();
        let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
        let gates = GATES.map(str::to_owned);
        cluster.run_with(&input, &gates, Arc::new(FailWaits)).await;
        let text = cluster.gate_text("retry-hop-1");
        assert!(text.contains("broken; the request was withdrawn"), "{text}");
        cluster.sim.clock().sleep(DAY).await;
        assert!(cluster.sim.reboots().is_empty());
    });
}

#[test]
fn a_refused_request_is_withdrawn_by_a_cancel() {
    on_paused_time(async {
        let cluster = refusing();
        let sim = &cluster.sim;
        drive(&cluster, json!({}), &GATES, async {
            until(sim, || is_open(&cluster, "await-control-plane")).await;
            send(&cluster, Action::Cancel).await;
        })
        .await;
        assert_eq!(cluster.assert_failed(), "cancelled");
        assert_eq!(held(&cluster), [""; 0]);
        sim.clock().sleep(DAY).await;
        assert!(sim.reboots().is_empty());
        assert!(!paused_pools(sim.store())["worker"]);
    });
}

#[test]
fn neither_a_cancel_nor_a_failed_revert_holds_back_the_other_reverts() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        drive(&cluster, json!({}), &["ack-hop-1"], async {}).await;
        let gate = "ack-hop-2".to_owned();
        send(&cluster, Action::Reject { gate }).await;
        send(&cluster, Action::Cancel).await;
        let fault = ApiFault {
            on: Match { name: Some("infra".to_owned()), ..Match::default() },
            when: FaultTrigger::default(),
            effect: FaultEffect::Status { code: 403, retry_after_seconds: None, applied: false },
        };
        cluster.sim.faults().add(FaultScript { api: vec![fault] });
        cluster.resume(None).await.unwrap();
        let error = cluster.assert_failed();
        for part in ["rejected gate ack-hop-2", "Not everything", "To continue"] {
            assert!(error.contains(part), "{error}");
        }
        // The mark of the policy can't be taken off that pool either.
        let policy = "admission-policy/windlass-tickets";
        assert_eq!(held(&cluster), [policy, "pool/infra/paused", "pool/worker/paused"]);
        assert!(paused_checks(cluster.sim.store()).is_empty());
    });
}

/// Catches: the watch of the deadlines takes the run's one cancellation for itself.
#[test]
fn a_cancel_during_a_write_ends_a_run_that_watches_deadlines() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        drive(&cluster, json!({}), &[], async {}).await;
        let fault = ApiFault {
            on: Match { name: Some("admin-acks".to_owned()), ..Match::default() },
            when: FaultTrigger::default(),
            effect: FaultEffect::Delay { seconds: 20.0 },
        };
        cluster.sim.faults().add(FaultScript { api: vec![fault] });
        let RunOutcome::AtGates(gates) = cluster.ending() else {
            panic!("{:?}", cluster.ending());
        };
        let (approved, ()) = tokio::join!(cluster.approve(&gates[0]), async {
            until(&cluster.sim, || is_open(&cluster, "acknowledge-gate")).await;
            send(&cluster, Action::Cancel).await;
        });
        approved.unwrap();
        assert!(!cluster.assert_failed().is_empty());
        assert!(!is_updating(&cluster.sim));
    });
}
