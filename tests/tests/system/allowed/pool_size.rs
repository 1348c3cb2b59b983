//! No pool or round opens for more nodes than were approved.

use windlass_sim::disruption::Kind;
use windlass_sim::store::resources::MACHINECONFIGPOOLS;
use windlass_tests::{assert_rule, on_paused_time};

use super::*;

const GATE: &str = "release-pool-worker";

fn cluster() -> TestCluster {
    let shape = crate::shapes::quick().with_pools("worker=4");
    let shape = shape.expect("such a pool can be");
    TestCluster::new("cluster-update", shape, Scenario::default())
}

fn input(settings: &Value) -> Value {
    json!({"wanted": "newest", "pause_days": 14, "terms": settings})
}

async fn sync(sim: &Sim, size: Value) {
    let patch = json!({"spec": {"maxUnavailable": size}});
    patch_as(sim, "", "argocd-controller", WORKER_POOL, patch).await;
}

/// When each worker's drain began.
fn drains(sim: &Sim) -> Vec<chrono::DateTime<chrono::Utc>> {
    let all = sim.disruptions().into_iter();
    let drains = all.filter(|it| it.kind == Kind::Drain && it.pool == "worker");
    drains.map(|it| it.at).collect()
}

fn begin_together(drains: &[chrono::DateTime<chrono::Utc>]) -> bool {
    let mut pairs = drains.windows(2);
    pairs.any(|pair| (pair[1] - pair[0]).num_seconds() < 30)
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_is_raised_at_its_gate_stays_paused_until_that_is_approved() {
    let cluster = cluster();
    let sim = &cluster.sim;
    cluster.run(&input(&json!({})), &[]).await;
    assert!(cluster.gate_text(GATE).contains("1 at a time"));
    sync(sim, json!("100%")).await;
    cluster.approve(GATE).await.unwrap();
    cluster.assert_at_gate(GATE);
    let text = cluster.gate_text(GATE);
    let news = "raised from 1 to 100% by argocd-controller";
    assert!(text.contains(news) && text.contains("100% at a time"));
    assert!(drains(sim).is_empty());

    cluster.approve(GATE).await.unwrap();
    cluster.assert_completed();
    assert!(begin_together(&drains(sim)));
    assert_rule(&cluster, "in the end").await;
}

#[tokio::test(start_paused = true)]
async fn a_round_does_not_open_for_more_nodes_and_goes_on_once_the_size_is_back() {
    let cluster = cluster();
    let sim = &cluster.sim;
    let today = json!({"days": ["mon"], "from": "00:00", "until": "24:00"});
    let input = input(&json!({"windows": {"zone": "UTC", "slots": [today]}}));
    let gates = [GATE.to_owned()];
    tokio::join!(cluster.run(&input, &gates), async {
        until(sim, || !drains(sim).is_empty()).await;
        sync(sim, json!("100%")).await;
    });
    cluster.assert_at_gate(GATE);
    assert_eq!(drains(sim).len(), 1);

    // This approval is not one of 100%, so the next sync asks again.
    sync(sim, json!(1)).await;
    let (approved, ()) = tokio::join!(cluster.approve(GATE), async {
        until(sim, || drains(sim).len() > 1).await;
        sync(sim, json!("100%")).await;
    });
    approved.unwrap();
    cluster.assert_at_gate(GATE);
    sync(sim, json!(1)).await;
    cluster.approve(GATE).await.unwrap();
    cluster.assert_completed();
    assert!(!begin_together(&drains(sim)), "{:?}", drains(sim));
    assert_rule(&cluster, "in the end").await;
}

/// Catches: an approval in advance covers the new size, or the question comes only in the window.
#[test]
fn a_size_or_a_pause_that_no_approval_covers_is_asked_by_day() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let night = json!({"days": ["sat"], "from": "00:00", "until": "12:00"});
        let input = input(&json!({"windows": {"zone": "UTC", "slots": [night]}}));
        let gates = [GATE.to_owned()];
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || is_open(&cluster, "find-window")).await;
            sync(sim, json!(4)).await;
            until_asking(&cluster, "despite-1", true).await;
            sync(sim, json!(1)).await;
            until_asking(&cluster, "despite-1", false).await;

            let patch = json!({"spec": {"maxUnavailable": 3, "paused": true}});
            patch_as(sim, "", "kubectl-patch", WORKER_POOL, patch).await;
            until_asking(&cluster, "despite-2", true).await;
            let text = cluster.gate_text("despite-2");
            let is_named = text.contains("raised from 1 to 3 ") && text.contains("has paused pool");
            assert!(is_named && sim.reboots().is_empty(), "{text}");
            send(&cluster, super::acceptances::approval("despite-2")).await;
        });
        cluster.assert_completed();
        assert!(begin_together(&drains(sim)));
        assert_rule(&cluster, "in the end").await;
    });
}

#[tokio::test(start_paused = true)]
async fn the_runs_own_size_is_kept_in_an_open_pool() {
    let cluster = cluster();
    let sim = &cluster.sim;
    let input = input(&json!({"max_unavailable": {"worker": "1"}}));
    let gates = [GATE.to_owned()];
    tokio::join!(cluster.run(&input, &gates), async {
        until(sim, || !drains(sim).is_empty()).await;
        sync(sim, json!("100%")).await;
    });
    cluster.assert_completed();
    assert!(!begin_together(&drains(sim)), "{:?}", drains(sim));
    let raised = "maxUnavailable of pool worker was raised to 100% by argocd-controller";
    assert_eq!(undone(&cluster.history()), [raised]);
    let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
    assert_eq!(pool.unwrap()["spec"]["maxUnavailable"], "100%");
}
