//! A pool that someone else has paused is their no.

use windlass_sim::check::{paused_checks, paused_pools};
use windlass_tests::migration::{cluster_for, to_sdn};
use windlass_tests::on_paused_time;

use super::guard::{cluster, input};
use super::*;

const GATE: &str = "release-pool-worker";
const NEWS: &str = "someone else has paused the pool, with kubectl-patch";

async fn pause_workers(sim: &Sim) {
    let patch = json!({"spec": {"paused": true}});
    patch_as(sim, "", "kubectl-patch", WORKER_POOL, patch).await;
}

/// upstream: only-a-change-takes-a-field
#[test]
fn a_pause_before_the_first_window_opens_a_gate_that_was_approved_in_advance() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(true);
        let gates = [GATE.to_owned()];
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || is_open(&cluster, "find-window")).await;
            pause_workers(sim).await;
        });
        cluster.assert_at_gate(GATE);
        assert!(cluster.gate_text(GATE).contains(NEWS));
        assert_eq!(rebooted_workers(sim), [""; 0]);
        cluster.approve(GATE).await.unwrap();
        cluster.assert_completed();
    });
}

#[test]
fn a_pause_that_the_plan_has_shown_is_no_news() {
    on_paused_time(async {
        let cluster = cluster();
        pause_workers(&cluster.sim).await;
        cluster.sim.clock().sleep(MINUTE).await;
        let mut input = input(false);
        input["terms"]["accepted_checks"] =
            json!([{"check": "pools", "reason": "ours", "by": "ana"}]);
        cluster.run(&input, &[GATE.to_owned()]).await;
        cluster.assert_completed();
    });
}

#[test]
fn a_pause_that_replaces_the_runs_own_after_the_gate_has_opened_asks_again() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        cluster.run(&input(true), &[]).await;
        unpause_workers(sim).await;
        pause_workers(sim).await;
        cluster.approve(GATE).await.unwrap();
        cluster.assert_at_gate(GATE);
        assert!(cluster.gate_text(GATE).contains(NEWS));
        assert_eq!(rebooted_workers(sim), [""; 0]);
    });
}

#[test]
fn a_rollback_asks_before_its_outage_and_leaves_the_pause() {
    on_paused_time(async {
        let proof = to_sdn();
        let cluster = cluster_for(&proof);
        let sim = &cluster.sim;
        let mut gates = proof.approvals.clone();
        gates.retain(|gate| gate != "switch-network");
        cluster.run(&proof.input, &gates).await;
        pause_workers(sim).await;
        cluster.approve("switch-network").await.unwrap();
        cluster.assert_at_gate("paused-pools");
        assert!(paused_checks(sim.store()).is_empty());
        send(&cluster, Action::Cancel).await;
        cluster.resume(None).await.unwrap();
        assert!(sim.reboots().is_empty() && paused_pools(sim.store())["worker"]);
    });
}
