//! `hosted-update` on each platform, and through crashes, repeats, failures and lost replies.

mod causes;
mod command;
mod hazards;
mod paths;
pub(super) mod proxy;
pub(super) mod support;

use futures::FutureExt as _;
use serde_json::{Value, json};
use support::{
    HostedTrial, MINUTE, accepting, assert_changes_recorded, assert_has, hosted, names, only,
    settings, without_commands,
};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::hosted::{HostedShape, NodePoolShape, UpgradeType};
use windlass_sim::shape::AdminGate;
use windlass_sim::store::resources::{
    CAPI_MACHINES, HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, NODEPOOLS,
};
use windlass_sim::{ClusterShape, FaultScript};
use windlass_tests::{Hooks, Proof, TestCluster, proofs, proving_all};

const UPDATE: &str = "hosted-update";
const TWO_MINORS: [&str; 2] = ["4.17.11", "4.18.5"];
const PATCH: &str = "4.16.25";
const SHOP_POOLS: [&str; 2] = ["shop-a", "shop-b"];
const SHOP_GATES: [&str; 3] = ["ack-hop-2", "pool-shop-a", "pool-shop-b"];

fn input(cluster: &str, to: &str) -> Value {
    json!({"terms": settings(cluster), "to": to})
}

/// The smallest run with every kind of write: channel, acknowledgement, both kinds of health
/// checks, both releases, and a machine to delete. A soak adds a pool that updates in place.
fn proof() -> Proof {
    let mut shape = only("shop");
    shape.admin_gates.push(AdminGate::api_removals(16));
    managed(&mut shape).pace = 0.02;
    let shop = target(&mut shape, "shop");
    shop.node_health_check = true;
    shop.pools = vec![NodePoolShape::new("shop-a", 1, UpgradeType::OnDelete)];
    if proving_all() {
        shop.pools.push(NodePoolShape::new("shop-b", 2, UpgradeType::InPlace));
    }
    Proof {
        workflow: UPDATE,
        input: input("shop", "4.17.11"),
        approvals: names(&["ack-hop-1", "pool-shop-a", "pool-shop-b"]),
        shape,
        hooks: Hooks {
            after: |cluster| async { assert_once(cluster) }.boxed_local(),
            effect: without_commands,
            ..Hooks::default()
        },
    }
}

fn assert_once(cluster: &TestCluster) {
    let hosted = hosted(cluster);
    assert_eq!(hosted.releases_requested("shop", None), ["4.17.11"]);
    assert_eq!(hosted.releases_requested("shop", Some("shop-a")), ["4.17.11"]);
    assert!(hosted.rolls("shop").iter().all(|roll| !roll.again));
    assert_eq!(hosted.instances("shop").len(), if proving_all() { 3 } else { 1 });
    assert_changes_recorded(cluster, "at the end");
}

proofs!(update, proof(), |cluster, what| {
    assert_changes_recorded(cluster, what);
    let store = cluster.sim.store();
    let asked = &store.list(&HOSTEDCLUSTERS)[0]["spec"]["release"]["image"];
    let accepted = &store.list(&HOSTEDCONTROLPLANES)[0]["spec"]["releaseImage"];
    assert_eq!(asked, accepted, "{what}: a request is left waiting");
});

#[tokio::test(start_paused = true)]
async fn each_platform_goes_through_two_minors_and_rolls_each_node_once() {
    let cases: [(&str, &[&str], usize); 3] = [
        ("shop", &["shop-b", "shop-a"], 3),
        ("lab", &["lab-a"], 2),
        ("web", &["web-b", "web-a"], 3),
    ];
    for (cluster, pools, nodes) in cases {
        let shape = HostedShape { pace: 0.2, ..HostedShape::default() };
        let trial = HostedTrial::new(UPDATE, ClusterShape::management(shape)).await;
        let input = input(cluster, "4.18");
        let plan = trial.cluster.plan(&input).await.unwrap();
        assert_eq!((plan.blockers, plan.warnings), (vec![], vec![]), "{cluster}");
        assert_eq!(trial.writes(), [""; 0], "a plan changes nothing");
        trial.start(&input, &[]).await;
        assert_has(&trial.at_gate("ack-hop-2"), &["ack-4.17-"]);
        trial.cluster.approve("ack-hop-2").await.unwrap();
        for pool in pools {
            let gate = format!("pool-{pool}");
            assert_has(&trial.at_gate(&gate), &["from 4.16.21 to 4.18.5"]);
            // Nodes are repaired while a run waits for a person.
            assert_eq!(trial.before.check_reverted(&trial.cluster.sim), []);
            trial.cluster.approve(&gate).await.unwrap();
        }
        trial.assert_updated(cluster, &TWO_MINORS, pools);
        assert!(!trial.completed().contains(" 0 operators"));
        super::roles::assert_within_roles(&trial.cluster, UPDATE, cluster);
        assert_eq!(hosted(&trial.cluster).rolls(cluster).len(), nodes);
    }
}

#[tokio::test(start_paused = true)]
async fn control_planes_without_components_are_judged_by_their_workloads() {
    let mut shape = only("web");
    managed(&mut shape).components_since = 19;
    let trial = HostedTrial::new(UPDATE, shape).await;
    trial.start(&input("web", "4.16"), &["pool-web-a", "pool-web-b"]).await;
    trial.assert_updated("web", &[PATCH], &["web-a", "web-b"]);
    assert_has(&trial.said(), &["component kube-apiserver has ", "machine web-a-"]);
}

#[tokio::test(start_paused = true)]
async fn on_delete_machines_go_one_at_a_time() {
    let mut shape = only("web");
    target(&mut shape, "web").pools = vec![NodePoolShape::new("web-a", 3, UpgradeType::OnDelete)];
    let trial = HostedTrial::new(UPDATE, shape).await;
    let fewest = async {
        let mut fewest = 3;
        for _ in 0..360 {
            let mut machines = trial.cluster.sim.store().list(&CAPI_MACHINES);
            machines.retain(|machine| {
                machine["status"]["phase"] == "Running"
                    && machine["metadata"]["deletionTimestamp"].is_null()
            });
            fewest = fewest.min(machines.len());
            trial.cluster.sim.clock().sleep(MINUTE / 6).await;
        }
        fewest
    };
    let input = input("web", PATCH);
    let ((), fewest) = tokio::join!(trial.start(&input, &["pool-web-a"]), fewest);
    trial.assert_updated("web", &[PATCH], &["web-a"]);
    let deleted = trial.writes().iter().filter(|one| one.contains("/machines/")).count();
    assert_eq!((deleted, fewest), (3, 2));
}

#[tokio::test(start_paused = true)]
async fn a_later_run_continues_with_the_pools_that_are_left() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    trial.start(&input("shop", "4.17.11"), &["pool-shop-b"]).await;
    trial.reject("pool-shop-a").await;
    assert_has(&trial.failed(), &["--cluster clusters/shop --to 4.17.11 --pools shop-a"]);
    let trial = trial.next(UPDATE);
    trial.start(&input("shop", "4.17.11"), &["pool-shop-a"]).await;
    trial.assert_updated("shop", &["4.17.11"], &SHOP_POOLS);
}

#[tokio::test(start_paused = true)]
async fn a_later_run_takes_over_what_was_accepted_before_a_cancel() {
    let input = input("shop", "4.17.11");
    for (words, what) in [
        ("has not completed 4.17.11", "the control plane"),
        ("is being updated and rebooted", "node pool shop-b"),
    ] {
        let trial = HostedTrial::new(UPDATE, only("shop")).await;
        trial.start_until(&input, &SHOP_GATES, words, async || trial.cancel().await).await;
        let windlass_tests::RunOutcome::Failed(error) = trial.cluster.ending() else {
            panic!("{:?}", trial.cluster.ending());
        };
        assert_has(&error, &[&format!("The update of {what} to 4.17.11 was accepted")]);
        assert_changes_recorded(&trial.cluster, what);
        assert_has(&error, &["Health checks stay paused"]);
        assert_ne!(trial.before.check_reverted(&trial.cluster.sim), []);
        let trial = trial.next(UPDATE);
        trial.start(&input, &SHOP_GATES).await;
        trial.assert_updated("shop", &["4.17.11"], &SHOP_POOLS);
    }
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_was_approved_in_advance_asks_if_its_drains_would_now_hang() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let forbid = async || {
        let none = |budget: &mut Value| budget["spec"]["maxUnavailable"] = json!(0);
        let guest = support::inside(&trial.cluster, "shop");
        let budgets = &windlass_sim::store::resources::PDBS;
        guest.modify(budgets, Some("store"), "checkout", none).unwrap();
    };
    let mut input = input("shop", "4.17.11");
    input["pools"] = json!({"only": ["shop-a"]});
    trial.start_until(&input, &SHOP_GATES, "has not completed 4.17.11", forbid).await;
    assert_has(&trial.at_gate("pool-shop-a"), &["PDB store/checkout", "does not cover"]);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_written_outside_a_window_and_pools_soak() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let mut input = input("shop", "4.17.11");
    let slot = json!({"days": ["mon"], "from": "08:00", "until": "12:00"});
    input["terms"]["windows"] = json!({"zone": "UTC", "slots": [slot]});
    input["soak_seconds"] = json!(3600);
    trial.start(&input, &SHOP_GATES).await;
    trial.assert_updated("shop", &["4.17.11"], &SHOP_POOLS);
    for record in trial.cluster.sim.audit().records() {
        let at = record.at.format("%a %H").to_string();
        let is_inside = ("Mon 08".."Mon 12").contains(&at.as_str());
        assert!(is_inside || without_commands(&record.path).is_none(), "{at} {}", record.path);
    }
    let requests = hosted(&trial.cluster).ledger().requests;
    assert!((requests[2].at - requests[1].at).num_minutes() > 60);
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_hosted_api_blocks_until_it_is_accepted() {
    let trial = HostedTrial::new(UPDATE, only("web")).await;
    let forbid = ApiFault {
        on: Match { resource: Some("secrets".to_owned()), ..Match::default() },
        when: FaultTrigger::default(),
        effect: FaultEffect::Forbidden,
    };
    trial.cluster.sim.faults().add(FaultScript { api: vec![forbid] });
    let input = input("web", PATCH);
    assert_has(&trial.refused(&input).await, &["hosted-access: the hosted API can't be read"]);
    let trial = trial.next(UPDATE);
    trial.start(&accepting(input, "hosted-access"), &["pool-web-a", "pool-web-b"]).await;
    trial.assert_updated("web", &[PATCH], &["web-a", "web-b"]);
    assert_has(&trial.completed(), &["the hosted API was not checked"]);
}

#[tokio::test(start_paused = true)]
async fn a_release_that_another_client_set_is_not_overwritten() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    trial.start(&input("shop", PATCH), &[]).await;
    trial.at_gate("pool-shop-b");
    let other = hosted(&trial.cluster).image("4.16.23").unwrap();
    let retarget = |pool: &mut Value| pool["spec"]["release"]["image"] = json!(other);
    let store = trial.cluster.sim.store();
    store.modify(&NODEPOOLS, Some("clusters"), "shop-b", retarget).unwrap();
    trial.cluster.approve("pool-shop-b").await.unwrap();
    assert_has(&trial.at_gate("retry-pool-shop-b"), &["someone else changed the release", &other]);
    trial.reject("retry-pool-shop-b").await;
    trial.failed();
    assert!(trial.writes().iter().all(|write| !write.contains("/nodepools/")));
}

#[tokio::test(start_paused = true)]
async fn single_replicas_need_agreement_and_a_snapshot_precedes_the_request() {
    let mut shape = only("shop");
    target(&mut shape, "shop").single_replica = true;
    let trial = HostedTrial::new(UPDATE, shape).await;
    let mut input = input("shop", PATCH);
    input["pools"] = json!({"only": []});
    input["snapshot"] = json!(true);
    trial.start(&input, &[]).await;
    assert_has(&trial.at_gate("outage"), &["Take the API of clusters/shop down?"]);
    assert_eq!(trial.writes(), [""; 0]);
    trial.cluster.approve("outage").await.unwrap();
    trial.assert_updated("shop", &[PATCH], &[]);
    assert_has(&trial.completed(), &["before 4.16.25: ", "--pools shop-a,shop-b"]);
    let effects = trial.cluster.effects();
    let place = |part: &str| effects.iter().position(|one| one.contains(part)).unwrap();
    assert!(place("snapshot") < place("/spec/release/image"));
}

#[test]
fn the_judge_sees_the_hop_and_the_pools() {
    windlass_tests::assert_judge_sees(&proof(), &["the update to", "the deletion of the machine"]);
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("hosted_update", &proof());
}
