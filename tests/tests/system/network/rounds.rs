//! An offline migration rolls its workers in rounds, so it can stop and rest half done.

use chrono::{TimeZone as _, Timelike as _, Utc};
use serde_json::{Value, json};
use windlass_activities::card::minutes;
use windlass_engine::control::Action;
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, NETWORKS_OPERATOR};
use windlass_sim::{Scenario, Sim};
use windlass_tests::migration::{in_rounds, pause_by_hand, to_sdn};
use windlass_tests::{Proof, TestCluster, assert_rule, on_paused_time};

use crate::allowed::until;

fn forward() -> Proof {
    in_rounds().quick_on("worker=2")
}

fn chosen(sim: &Sim) -> usize {
    sim.ledger().client_choices.len()
}

fn is_paused(sim: &Sim) -> bool {
    paused_pools(sim.store())["worker"]
}

/// Loses the runner as soon as `is_time` holds.
async fn kill_when(proof: &Proof, is_time: impl Fn(&Sim) -> bool) -> TestCluster {
    let cluster = proof.cluster();
    tokio::select! {
        () = proof.run_on(&cluster) => panic!("it has ended: {:?}", cluster.ending()),
        () = until(&cluster.sim, || is_time(&cluster.sim)) => {}
    }
    cluster
}

async fn cancel(cluster: &TestCluster) {
    let answer = cluster.send(Action::Cancel).expect("the journal works");
    answer.expect("the run is open");
    cluster.resume(None).await.expect("the worker runs");
    cluster.assert_failed();
    let held = cluster.state().expect("it exists").held;
    assert!(held.contains_key("pool/worker/paused"), "{held:?}");
}

async fn assert_rests(sim: &Sim, workers: usize) {
    sim.clock().sleep(minutes(12 * 60)).await;
    let loads = sim.ledger().pool_loads;
    let started = loads.iter().filter(|it| it.pool == "worker").count();
    assert_eq!((started, is_paused(sim)), (workers, true));
}

#[test]
fn a_kill_or_a_cancel_starts_no_further_worker_and_the_rest_can_follow() {
    for proof in [forward(), to_sdn().quick_on("worker=2")] {
        for is_cancelled in [false, true] {
            on_paused_time(async {
                let mut cluster = kill_when(&proof, |sim| chosen(sim) == 1).await;
                if is_cancelled {
                    cancel(&cluster).await;
                }
                assert_rests(&cluster.sim, 1).await;
                if is_cancelled {
                    cluster = cluster.next_run(proof.workflow);
                    let gates = [proof.approvals.clone(), vec!["adopt".to_owned()]].concat();
                    cluster.run(&json!({"adopt": true}), &gates).await;
                } else {
                    cluster.resume(None).await.unwrap();
                }
                cluster.assert_completed();
                assert_eq!(chosen(&cluster.sim), 2);
                assert_rule(&cluster, "in the end").await;
                (proof.hooks.after)(&cluster).await;
            });
        }
    }
}

/// Catches: the pool is unpaused because it has not got its new configuration yet.
#[test]
fn a_cancel_right_after_the_request_leaves_the_workers_to_an_adoption() {
    on_paused_time(async {
        let proof = forward();
        let is_requested = |sim: &Sim| {
            let mut writes = sim.audit().records().into_iter();
            writes.any(|it| it.body.to_string().contains("networkType"))
        };
        let cluster = kill_when(&proof, is_requested).await;
        cancel(&cluster).await;
        assert_rests(&cluster.sim, 0).await;
        let blockers = cluster.blockers(&proof.input).await.unwrap().concat();
        let advice = "continue that with `windlass adopt-procedure sdn-to-ovn`";
        assert!(blockers.contains(advice), "{blockers}");
    });
}

#[test]
fn a_critical_alert_that_begins_during_the_preparation_holds_the_switch() {
    on_paused_time(async {
        let mut proof = forward();
        proof.input["extras"] = json!({"alerts": {}});
        let fault = json!([{"kind": "alert-fires", "name": "etcdNoLeader", "severity": "critical",
            "when": {"after_minutes": 5}}]);
        let scenario =
            Scenario { world: serde_json::from_value(fault).unwrap(), ..Scenario::default() };
        let cluster = TestCluster::new(proof.workflow, proof.shape.clone(), scenario);
        cluster.run(&proof.input, &proof.approvals).await;
        cluster.assert_at_gate("despite-1");
        let question = cluster.gate_text("despite-1");
        assert!(question.contains("new critical alert: etcdNoLeader"), "{question}");
        assert_eq!(chosen(&cluster.sim), 2);
        let network = cluster.sim.store().get(&NETWORKS_OPERATOR, None, "cluster");
        assert_eq!(network.unwrap()["spec"]["defaultNetwork"]["type"], "OpenShiftSDN");
        cluster.approve("despite-1").await.unwrap();
        cluster.assert_completed();
    });
}

/// upstream: offline-migration-rests
#[test]
fn the_workers_take_the_nights_of_their_plan_and_rest_with_working_health_checks() {
    on_paused_time(async {
        let Proof { workflow, shape, .. } = in_rounds().quick_on("worker=3");
        let midnight = Utc.with_ymd_and_hms(2026, 3, 6, 0, 0, 0).unwrap();
        let cluster = TestCluster::beginning_at(midnight, workflow, shape, Scenario::default());
        let sim = &cluster.sim;
        // No night has room for all nodes and the switch.
        let input = json!({"windows": {"zone": "UTC", "slots": [
            {"days": ["fri"], "from": "00:00", "until": "00:50"},
            {"days": ["sat"], "from": "00:00", "until": "02:00"},
        ]}});
        let planned = cluster.prepare(&input).await.unwrap();
        assert_eq!(planned.plan.blockers, [""; 0]);
        assert!(planned.outline.windows > 1);
        let mut placed = planned.plan.placements.iter();
        assert!(placed.any(|it| it.step.ends_with("of the 3 nodes of pool worker")));
        assert_eq!(planned.runbook.unprinted(), [0_usize; 0]);

        let gates = planned.plan.gates();
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || chosen(sim) == 1).await;
            assert!(!paused_checks(sim.store()).is_empty());
            sim.clock().jump(6 * 3_600_000);
            until(sim, || sim.clock().now().hour() == 12).await;
            assert_eq!(chosen(sim), 1);
            assert!(is_paused(sim) && paused_checks(sim.store()).is_empty());
        });
        cluster.assert_completed();
        assert_rule(&cluster, "in the end").await;
    });
}

#[test]
fn another_configuration_or_size_or_the_pause_of_a_person_opens_the_gate_again() {
    for news in ["another configuration", "someone else has paused", "maxUnavailable"] {
        on_paused_time(async {
            let cluster = kill_when(&forward(), |sim| chosen(sim) == 1).await;
            if news == "another configuration" {
                cluster.sim.disturb(WorldFault::MachineConfigAdded {
                    when: When::default(),
                    pool: "worker".into(),
                });
            } else if news == "maxUnavailable" {
                let raise = |pool: &mut Value| pool["spec"]["maxUnavailable"] = json!(2);
                let store = cluster.sim.store();
                store.modify(&MACHINECONFIGPOOLS, None, "worker", raise).unwrap();
            } else {
                pause_by_hand(&cluster, "worker", false).await;
                pause_by_hand(&cluster, "worker", true).await;
            }
            cluster.sim.clock().sleep(minutes(60)).await;
            cluster.resume(None).await.unwrap();
            cluster.assert_at_gate("prepare-nodes");
            assert!(cluster.gate_text("prepare-nodes").contains(news));
            assert_eq!(chosen(&cluster.sim), 1);
            cluster.approve("prepare-nodes").await.unwrap();
            cluster.assert_completed();
            assert!(!is_paused(&cluster.sim));
        });
    }
}

#[test]
fn a_pool_stays_paused_if_the_migration_is_withdrawn_before_its_rounds() {
    on_paused_time(async {
        let proof = forward();
        let cluster = proof.cluster();
        tokio::join!(proof.run_on(&cluster), async {
            until(&cluster.sim, || !cluster.sim.reboots().is_empty()).await;
            let withdraw = |it: &mut Value| it["spec"]["migration"] = Value::Null;
            let store = cluster.sim.store();
            store.modify(&NETWORKS_OPERATOR, None, "cluster", withdraw).unwrap();
        });
        cluster.assert_at_gate("retry-prepared");
        assert!(is_paused(&cluster.sim));
        cluster.approve("retry-prepared").await.unwrap();
        cluster.assert_completed();
        assert_eq!(chosen(&cluster.sim), 2);
    });
}

#[test]
fn the_rounds_of_a_rollback_wait_for_no_degraded_operator() {
    on_paused_time(async {
        let proof = to_sdn().quick_on("worker=2");
        let cluster = kill_when(&proof, |sim| chosen(sim) == 1).await;
        let fault = json!({"kind": "operator-degraded", "operator": "monitoring", "reason": "Down",
            "message": "it is down", "minutes": 900});
        cluster.sim.disturb(serde_json::from_value(fault).unwrap());
        let began = cluster.sim.clock().now();
        tokio::select! {
            _ = cluster.resume(None) => panic!("it has stopped: {:?}", cluster.ending()),
            () = until(&cluster.sim, || chosen(&cluster.sim) == 2) => {}
        }
        assert!((cluster.sim.clock().now() - began).num_minutes() < 60);
    });
}
