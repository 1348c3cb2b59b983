//! Behind a proxy, each release of the control plane would roll every node pool.

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::hosted::{NodePoolShape, UpgradeType};
use windlass_sim::store::resources::NODEPOOLS;
use windlass_tests::{Hooks, Proof, TestCluster, assert_rule, proofs};

use super::support::{
    HostedTrial, MINUTE, assert_has, hosted, names, only, staged, without_commands,
};
use super::{PATCH, SHOP_GATES, SHOP_POOLS, TWO_MINORS, UPDATE, input};
use crate::hosted::backup::fixture::{blockers, edit, mark_pool};

fn behind_proxy(mut shape: ClusterShape) -> ClusterShape {
    target(&mut shape, "shop").proxy = true;
    shape
}

fn without_pools(to: &str) -> Value {
    let mut input = input("shop", to);
    input["pools"] = json!({"only": []});
    input
}

/// The pools that are paused or marked, which must be those on record.
#[track_caller]
pub fn paused(cluster: &TestCluster) -> Vec<String> {
    let mut pools = cluster.sim.store().list(&NODEPOOLS);
    pools.retain(|pool| {
        let marks = pool["metadata"]["annotations"].to_string();
        pool["spec"]["pausedUntil"].is_string() || marks.contains("windlass")
    });
    let name = |pool: &Value| pool["metadata"]["name"].as_str().unwrap().to_owned();
    let paused: Vec<String> = pools.iter().map(|pool| name(pool)).collect();
    let held = cluster.state().unwrap().held;
    let keys = held.keys();
    let recorded = keys.filter_map(|key| key.strip_prefix("hosted-pause/clusters/shop/"));
    assert_eq!(recorded.collect::<Vec<_>>(), paused);
    paused
}

/// The pool of each node that has rolled, a day later.
pub async fn rolled(trial: &HostedTrial) -> Vec<String> {
    assert_rule(&trial.cluster, "behind a proxy").await;
    let rolls = hosted(&trial.cluster).rolls("shop");
    rolls.into_iter().map(|roll| roll.pool).collect()
}

fn proof() -> Proof {
    let mut shape = behind_proxy(only("shop"));
    managed(&mut shape).pace = 0.02;
    target(&mut shape, "shop").pools = vec![NodePoolShape::new("shop-a", 1, UpgradeType::Replace)];
    Proof {
        workflow: UPDATE,
        input: input("shop", PATCH),
        approvals: names(&["pool-shop-a"]),
        shape,
        hooks: Hooks {
            after: |cluster| async { assert_eq!(paused(cluster), [""; 0]) }.boxed_local(),
            effect: without_commands,
            ..Hooks::default()
        },
    }
}

proofs!(held_pools, proof(), |cluster, what| {
    let rolls = hosted(cluster).rolls("shop");
    assert!(rolls.iter().all(|roll| !roll.again), "{what}");
});

/// upstream: proxy-rolls-pools
#[tokio::test(start_paused = true)]
async fn f103_each_node_rolls_once_at_its_gate_and_the_plan_says_so() {
    let trial = HostedTrial::new(UPDATE, staged(103)).await;
    let input = input("shop", "4.18");
    let plan = trial.cluster.plan(&input).await.unwrap();
    assert_eq!(plan.blockers, [""; 0]);
    assert_has(
        &[plan.facts, plan.warnings].concat().join("\n"),
        &["paused: node pool shop-a, until its gate", "does not scale"],
    );
    trial.start(&input, &["ack-hop-2"]).await;
    assert_has(&trial.at_gate("pool-shop-b"), &["It is paused"]);
    trial.cluster.sim.clock().sleep(60 * MINUTE).await;
    assert_eq!(hosted(&trial.cluster).rolls("shop"), []);
    assert_eq!(paused(&trial.cluster), SHOP_POOLS);
    trial.cluster.approve("pool-shop-b").await.unwrap();
    assert_eq!(paused(&trial.cluster), ["shop-a"]);
    trial.cluster.approve("pool-shop-a").await.unwrap();
    trial.assert_updated("shop", &TWO_MINORS, &SHOP_POOLS);
    super::super::roles::assert_within_roles(&trial.cluster, UPDATE, "shop");
    assert_eq!(paused(&trial.cluster), [""; 0]);
    assert_eq!(rolled(&trial).await, ["shop-b", "shop-a", "shop-a"]);
}

#[tokio::test(start_paused = true)]
async fn pools_that_are_not_chosen_or_are_rejected_stay_paused_for_a_later_run() {
    let trial = HostedTrial::new(UPDATE, staged(103)).await;
    let first = without_pools(TWO_MINORS[0]);
    let warnings = trial.warnings(&first).await;
    assert_has(&warnings, &["still paused after this run: shop-a, shop-b"]);
    trial.start(&first, &[]).await;
    assert_has(&warnings, &["Velero Schedules"]);
    assert_has(&trial.completed(), &[r#""follow_up":["Node pool shop-a stays paused"#]);
    assert_eq!(paused(&trial.cluster), SHOP_POOLS);
    assert_eq!(rolled(&trial).await, [""; 0]);

    let trial = trial.next(UPDATE);
    let input = input("shop", TWO_MINORS[1]);
    trial.start(&input, &["ack-hop-1", "pool-shop-b"]).await;
    trial.reject("pool-shop-a").await;
    let ending = format!("{:?}", trial.cluster.ending());
    assert_has(&ending, &["Node pool shop-a stays paused", "--pools shop-a"]);
    assert_eq!(paused(&trial.cluster), ["shop-a"]);
    assert_eq!(rolled(&trial).await, ["shop-b"]);

    let trial = trial.next(UPDATE);
    trial.start(&input, &["pool-shop-a"]).await;
    trial.assert_updated("shop", &TWO_MINORS, &SHOP_POOLS);
}

#[tokio::test(start_paused = true)]
async fn a_persons_pause_after_a_hold_is_not_lifted() {
    let trial = HostedTrial::new(UPDATE, staged(103)).await;
    mark_pool(&trial.cluster, "shop-a", false);
    edit(&trial.cluster.sim, "nodepools", "clusters", "shop-a", |pool| {
        pool["spec"]["pausedUntil"] = json!("true");
    });
    assert_has(
        &blockers(&trial.cluster, &input("shop", PATCH)).await,
        &["shop-a is paused: behind a proxy, unpausing it rolls its nodes"],
    );
}

#[tokio::test(start_paused = true)]
async fn a_held_pool_that_is_short_of_nodes_is_updated() {
    let trial = HostedTrial::new(UPDATE, staged(103)).await;
    trial.start(&without_pools(PATCH), &[]).await;
    edit(&trial.cluster.sim, "nodepools", "clusters", "shop-b", |pool| {
        pool["spec"]["replicas"] = json!(2);
    });
    let trial = trial.next(UPDATE);
    let mut input = input("shop", PATCH);
    input["pools"] = json!({"only": ["shop-b"]});
    assert_has(&trial.warnings(&input).await, &["has 1 of 2 nodes"]);
    trial.start(&input, &["pool-shop-b"]).await;
    assert_has(&trial.completed(), &[r#""pools":["shop-b"]"#]);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_during_a_hop_leaves_the_pools_paused() {
    let trial = HostedTrial::new(UPDATE, staged(103)).await;
    let input = input("shop", PATCH);
    let cancel = async || trial.cancel().await;
    trial.start_until(&input, &SHOP_GATES, "component ", cancel).await;
    trial.cluster.assert_failed();
    assert_eq!(paused(&trial.cluster), SHOP_POOLS);
    assert_eq!(rolled(&trial).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_hop_unpauses_the_pools_before_the_question_and_rolls_none() {
    let trial = HostedTrial::new(UPDATE, behind_proxy(staged(97))).await;
    trial.start(&input("shop", PATCH), &[]).await;
    for _ in 0..2 {
        assert_has(&trial.at_gate("retry-hop-1"), &["was withdrawn"]);
        assert_eq!(paused(&trial.cluster), [""; 0]);
        trial.cluster.approve("retry-hop-1").await.unwrap();
    }
    trial.reject("retry-hop-1").await;
    assert_eq!(rolled(&trial).await, [""; 0]);
    trial.failed();
}

#[tokio::test(start_paused = true)]
async fn a_pool_whose_request_is_withdrawn_is_paused_again() {
    let trial = HostedTrial::new(UPDATE, staged(103)).await;
    trial.start(&input("shop", PATCH), &[]).await;
    let store = trial.cluster.sim.store();
    let scale_operator = |replicas: u32| {
        let deployments = &windlass_sim::store::resources::DEPLOYMENTS;
        let scale = |operator: &mut Value| operator["spec"]["replicas"] = json!(replicas);
        store.modify(deployments, Some("hypershift"), "operator", scale).unwrap();
    };
    scale_operator(0);
    trial.cluster.approve("pool-shop-b").await.unwrap();
    assert_has(&trial.at_gate("despite-1"), &["has no available pod"]);
    trial.cluster.approve("despite-1").await.unwrap();
    assert_has(&trial.at_gate("retry-pool-shop-b"), &["was withdrawn"]);
    assert_eq!(paused(&trial.cluster), SHOP_POOLS);
    scale_operator(2);
    trial.cluster.sim.clock().sleep(60 * MINUTE).await;
    assert_eq!(hosted(&trial.cluster).rolls("shop"), []);
    trial.cluster.approve("retry-pool-shop-b").await.unwrap();
    assert_eq!(paused(&trial.cluster), ["shop-a"]);
    assert_eq!(rolled(&trial).await, ["shop-b"]);
}

#[tokio::test(start_paused = true)]
async fn a_proxy_that_is_set_after_the_preflight_stops_the_next_hop() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    trial.start(&without_pools("4.18"), &[]).await;
    let proxy = json!({"proxy": {"httpsProxy": "http://proxy.example.com:3128"}});
    trial.edit_shop(|shop| shop["spec"]["configuration"] = proxy);
    trial.cluster.sim.clock().sleep(180 * MINUTE).await;
    trial.cluster.approve("ack-hop-2").await.unwrap();
    let question = trial.at_gate("retry-hop-2");
    assert_has(&question, &["would roll the nodes of shop-a, shop-b"]);
    let requested = hosted(&trial.cluster).releases_requested("shop", None);
    assert_eq!(requested, TWO_MINORS[..1]);
}

#[tokio::test(start_paused = true)]
async fn pools_that_bypass_the_proxy_are_not_paused() {
    let trial = HostedTrial::new(UPDATE, staged(103)).await;
    for except in ["a.example.com, 172.31.0.0/16", "kubernetes.default.svc"] {
        trial.edit_shop(|shop| shop["spec"]["configuration"]["proxy"]["noProxy"] = json!(except));
        trial.cluster.sim.clock().sleep(180 * MINUTE).await;
        assert_eq!(trial.warnings(&input("shop", PATCH)).await, "", "{except}");
    }
}
