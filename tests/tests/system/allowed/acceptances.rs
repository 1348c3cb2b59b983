//! How long an answer at `despite-N` holds, and what a run does about a node that never returns.

use windlass_engine::Json;
use windlass_engine::control::{WITHDRAWAL_SIGNAL, WithdrawnApproval};
use windlass_sim::check::paused_checks;
use windlass_tests::on_paused_time;

use super::rounds::{begun, disturb, input, start};
use super::*;

fn cluster(workers: usize) -> TestCluster {
    let shape = lean().with_pools(&format!("worker={workers}"));
    let shape = shape.expect("such a pool can be");
    TestCluster::new("cluster-update", shape, Scenario::default())
}

pub(super) fn approval(gate: &str) -> Action {
    Action::Approve { gate: gate.to_owned(), in_advance: false, seen: None, plan: None }
}

fn withdrawal(cluster: &TestCluster, gate: &str) -> Action {
    let withdrawn = WithdrawnApproval {
        gate: gate.to_owned(),
        seq: cluster.state().expect("the run exists").next_seq,
        is_passed: true,
        reason: None,
    };
    Action::Signal {
        signal: WITHDRAWAL_SIGNAL.to_owned(),
        payload: Json::of(&withdrawn).expect("it is JSON"),
    }
}

#[test]
fn an_answer_holds_until_it_is_withdrawn_or_its_finding_has_healed() {
    on_paused_time(async {
        let cluster = cluster(2);
        let sim = &cluster.sim;
        let clock = sim.clock();
        let input = input(12);
        let insights = json!({"kind": "operator-degraded", "operator": "insights", "minutes": 180,
            "reason": "NoUpload", "message": "no upload"});
        let person = async {
            until(sim, || is_updating(sim)).await;
            until(sim, || !is_updating(sim)).await;
            clock.sleep(120 * MINUTE).await;
            disturb(sim, insights.clone());
            until_asking(&cluster, "despite-1", true).await;
            let gate = "despite-1".to_owned();
            send(&cluster, Action::Reject { gate }).await;
            for (answered, next) in [("despite-1", "despite-2"), ("despite-2", "despite-3")] {
                clock.sleep(5 * MINUTE).await;
                assert!(!is_asking(&cluster, next));
                send(&cluster, withdrawal(&cluster, answered)).await;
                clock.sleep(MINUTE).await;
                assert!(is_asking(&cluster, next), "{next}");
                send(&cluster, approval(next)).await;
            }
            clock.sleep(240 * MINUTE).await;
            assert_eq!(cluster.gate_text("despite-4"), "");
            disturb(sim, insights.clone());
            clock.sleep(60 * MINUTE).await;
            assert!(cluster.gate_text("despite-4").contains("insights"));
        };
        tokio::select! {
            () = start(&cluster, &input) => panic!("it has ended"),
            () = person => {}
        }
    });
}

/// Catches: the wait after a hop asks about what the recheck before that hop has found.
#[test]
fn a_finding_that_heals_during_a_hop_opens_no_gate_after_it() {
    on_paused_time(async {
        let cluster = cluster(2);
        let sim = &cluster.sim;
        // No round fits the rest of the hop's window.
        let input = input(45);
        tokio::join!(start(&cluster, &input), async {
            until(sim, || sim.clock().now().time().to_string().starts_with("23:55")).await;
            let pressure =
                json!({"kind": "node-pressure", "node": "worker/1", "of": "disk", "minutes": 15});
            disturb(sim, pressure);
            until(sim, || is_updating(sim)).await;
            assert!(!crate::late_findings::named(&cluster).is_empty());
        });
        cluster.assert_completed();
        assert_eq!(cluster.gate_text("despite-1"), "");
    });
}

/// With one worker, the lost node is the pool's last.
#[test]
fn a_node_that_stays_down_keeps_the_health_checks_paused_for_two_hours() {
    for workers in [1, 2] {
        on_paused_time(async {
            let cluster = cluster(workers);
            let sim = &cluster.sim;
            let input = input(12);
            for index in 0..workers {
                let node = format!("worker/{index}");
                disturb(sim, json!({"kind": "node-stuck", "node": node, "minutes": 400}));
            }
            let watch = async {
                until(sim, || !begun(sim).is_empty()).await;
                sim.clock().sleep(110 * MINUTE).await;
                assert!(!paused_checks(sim.store()).is_empty());
                sim.clock().sleep(30 * MINUTE).await;
                assert_eq!(paused_checks(sim.store()).len(), 0);
                assert_eq!(begun(sim).len(), 1);
            };
            tokio::join!(start(&cluster, &input), watch);
            cluster.assert_completed();
        });
    }
}
