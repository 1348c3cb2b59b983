//! The hazards of a hosted update: it refuses, waits with the right words, or asks.

use serde_json::{Value, json};
use windlass_activities::hosted::update::{ReleaseChange, RequestPoolRelease};
use windlass_activities::release::Release;
use windlass_cluster::HostedName;
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::store::resources::{HOSTEDCLUSTERS, NODEPOOLS, NODES, PDBS};

use super::support::{
    HostedTrial, MINUTE, accepting, assert_has, hosted, inside, only, settings, staged,
};
use super::{PATCH, SHOP_GATES, SHOP_POOLS, TWO_MINORS, UPDATE, input};

async fn trial(hazard: u8) -> HostedTrial {
    HostedTrial::new(UPDATE, staged(hazard)).await
}

fn control_plane_only(to: &str) -> Value {
    json!({"terms": settings("shop"), "to": to, "pools": {"only": []}})
}

#[track_caller]
fn assert_withdrawn(trial: &HostedTrial) {
    let shop = &trial.cluster.sim.store().list(&HOSTEDCLUSTERS)[0];
    let old = hosted(&trial.cluster).image("4.16.21").unwrap();
    assert_eq!(shop["spec"]["release"]["image"], old);
    assert_eq!(shop["status"]["version"]["history"][0]["version"], "4.16.21");
    assert_eq!(trial.before.check_reverted(&trial.cluster.sim), []);
    assert!(trial.cluster.state().unwrap().held.is_empty());
}

#[tokio::test(start_paused = true)]
async fn f71_a_cluster_that_objects_is_not_asked_until_it_agrees() {
    let trial = trial(71).await;
    let input = control_plane_only("4.17.11");
    let words = "does not accept a new minor release";
    assert_has(&trial.refused(&input).await, &[words, "deprecated field"]);
    let trial = trial.next(UPDATE);
    trial.start(&accepting(input, "hosted-health"), &[]).await;
    trial.assert_updated("shop", &["4.17.11"], &[]);
    assert_has(&trial.said(), &[words]);
    let asked = hosted(&trial.cluster).ledger().requests[0].at;
    assert!((asked - trial.cluster.sim.clock().epoch()).num_hours() >= 3);
}

/// The pause comes after the last health check, and ends after the run.
#[tokio::test(start_paused = true)]
async fn f71_a_refused_update_does_not_start_after_a_cancel() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let input = control_plane_only(PATCH);
    let pause_then_cancel = async {
        let mut writing = trial.cluster.sim.audit().writing();
        while !trial.writes().iter().any(|one| one.contains("machinehealthchecks")) {
            writing.changed().await.unwrap();
        }
        trial.edit_shop(|shop| shop["spec"]["pausedUntil"] = json!("true"));
    };
    let run = trial.start_until(&input, &[], "refuses 4.16.25", async || {
        trial.cancel().await;
    });
    tokio::join!(run, pause_then_cancel);
    trial.edit_shop(|shop| shop["spec"]["pausedUntil"] = Value::Null);
    trial.cluster.sim.clock().sleep(60 * MINUTE).await;
    trial.failed();
    assert_withdrawn(&trial);
}

#[tokio::test(start_paused = true)]
async fn f72_green_conditions_do_not_end_the_wait() {
    let trial = trial(72).await;
    trial.start(&input("shop", "4.17.11"), &[]).await;
    trial.at_gate("pool-shop-b");
    let shop = &trial.cluster.sim.store().list(&HOSTEDCLUSTERS)[0];
    let head = &shop["status"]["version"]["history"][0];
    assert_eq!((&head["version"], &head["state"]), (&json!("4.17.11"), &json!("Completed")));
    let words = ["component kube-apiserver has ", "has not completed 4.17.11"];
    assert_has(&trial.said(), &words);
}

#[tokio::test(start_paused = true)]
async fn f73_minors_are_taken_one_at_a_time_and_risks_by_name() {
    let trial = trial(73).await;
    let mut input = control_plane_only("4.18.6");
    assert_has(&trial.refused(&input).await, &["hosted-path", "--accept-risk OVNNorthdLeak"]);
    let trial = trial.next(UPDATE);
    input["accepted_risks"] = json!(["OVNNorthdLeak"]);
    assert_has(&trial.warnings(&input).await, &["4.18.6 has the accepted risk OVNNorthdLeak"]);
    trial.start(&input, &["ack-hop-2"]).await;
    trial.assert_updated("shop", &[TWO_MINORS[0], "4.18.6"], &[]);
}

#[tokio::test(start_paused = true)]
async fn f74_a_force_annotation_is_removed_at_a_gate() {
    let trial = trial(74).await;
    let input = control_plane_only(PATCH);
    assert_has(&trial.warnings(&input).await, &["force-upgrade-to names"]);
    trial.start(&input, &[]).await;
    trial.at_gate("remove-force");
    assert_eq!(trial.writes(), [""; 0]);
    trial.cluster.approve("remove-force").await.unwrap();
    trial.assert_updated("shop", &[PATCH], &[]);
    let shop = trial.cluster.sim.store().list(&HOSTEDCLUSTERS)[0].clone();
    assert!(!shop["metadata"]["annotations"].to_string().contains("force-upgrade-to"));
}

#[tokio::test(start_paused = true)]
async fn f75_a_pool_is_never_sent_ahead_of_the_control_plane_or_back() {
    let trial = trial(75).await;
    let error = trial.refused(&input("shop", "4.16.21")).await;
    assert_has(&error, &["node pool shop-a at 4.16.23 is ahead of the target 4.16.21"]);
    let warnings = trial.warnings(&input("shop", PATCH)).await;
    assert_has(&warnings, &["shop-a at 4.16.23 is ahead of the control plane"]);
    let image = |version: &str| hosted(&trial.cluster).image(version).unwrap();
    let ahead = RequestPoolRelease(ReleaseChange {
        keeps_release: false,
        cluster: HostedName::new("clusters", "shop").into(),
        pool: Some("shop-b".to_owned()),
        from: image("4.16.21"),
        to: Release { version: PATCH.parse().unwrap(), image: image(PATCH) },
        held: None,
    });
    let error = trial.cluster.run_alone(ahead, drop).await.unwrap_err();
    assert_eq!((error.code.as_str(), trial.writes()), ("version-skew", vec![]));
}

#[tokio::test(start_paused = true)]
async fn f76_a_surge_without_a_free_agent_is_foreseen_and_named() {
    let trial = trial(76).await;
    let input = input("shop", PATCH);
    assert_has(&trial.refused(&input).await, &["spare-machines", "needs 1 free agent", "finds 0"]);
    let trial = trial.next(UPDATE);
    let input = accepting(input, "spare-machines");
    let words = "has no host: no free agent matches";
    let said = trial.start_until(&input, &SHOP_GATES, words, async || trial.cancel().await).await;
    assert_has(&said, &["!! machine shop-b-"]);
    assert_has(
        &format!("{:?}", trial.cluster.ending()),
        &["Node pool shop-b stays paused", "Health checks stay paused"],
    );
    super::support::assert_changes_recorded(&trial.cluster, "a cancel during the rollout");
}

#[tokio::test(start_paused = true)]
async fn f77_a_pdb_that_holds_a_drain_is_foreseen_and_named() {
    for upgrade in ["in-place", "replace"] {
        let mut shape = staged(77);
        let pools = &mut target(&mut shape, "shop").pools;
        for pool in pools {
            pool.upgrade = serde_json::from_value(json!(upgrade)).unwrap();
        }
        let trial = HostedTrial::new(UPDATE, shape).await;
        let input = input("shop", PATCH);
        assert_has(&trial.refused(&input).await, &["hosted-drains", "PDB store/checkout"]);
        let trial = trial.next(UPDATE);
        let input = accepting(input, "hosted-drains");
        let relax = async || {
            let allow = |budget: &mut Value| budget["spec"]["maxUnavailable"] = json!(1);
            let guest = inside(&trial.cluster, "shop");
            guest.modify(&PDBS, Some("store"), "checkout", allow).unwrap();
        };
        let said = trial.start_until(&input, &SHOP_GATES, "does not drain", relax).await;
        assert_has(&said, &["PDB store/checkout allows no eviction of store/checkout-"]);
        trial.assert_updated("shop", &[PATCH], &SHOP_POOLS);
        assert!(!trial.writes().concat().contains("nodeDrainTimeout"));
    }
}

/// Catches: the machine health check is not paused.
#[tokio::test(start_paused = true)]
async fn f78_a_slow_reboot_does_not_cost_the_host() {
    let trial = trial(78).await;
    trial.start(&input("shop", PATCH), &SHOP_GATES).await;
    trial.assert_updated("shop", &[PATCH], &SHOP_POOLS);
}

#[tokio::test(start_paused = true)]
async fn f79_a_changed_configuration_is_named_and_awaited() {
    let trial = trial(79).await;
    trial.start(&input("shop", PATCH), &SHOP_GATES).await;
    trial.completed();
    assert_has(&trial.said(), &["hosted node "]);
    let trial = trial.next(UPDATE);
    let proxy =
        |port: u16| json!({"proxy": {"httpsProxy": format!("http://proxy.example.com:{port}")}});
    let change = async || trial.edit_shop(|shop| shop["spec"]["configuration"] = proxy(8080));
    let later = accepting(input("shop", "4.17.11"), "hosted-proxy");
    trial.start_until(&later, &SHOP_GATES, "is being drained", change).await;
    trial.completed();
    assert_has(
        &trial.said(),
        &["node pool shop-b also rolls out a changed configuration", "a second time"],
    );
    trial.edit_shop(|shop| shop["spec"]["configuration"] = proxy(8081));
    trial.cluster.sim.clock().sleep(MINUTE / 4).await;
    let blockers = trial.cluster.blockers(&input("shop", "4.18")).await.unwrap().join("\n");
    assert_has(&blockers, &["node pool shop-a is rolling out a changed configuration"]);
}

#[tokio::test(start_paused = true)]
async fn f80_without_nodes_the_management_side_is_enough() {
    let trial = trial(80).await;
    let error = trial.refused(&input("shop", "4.18")).await;
    assert_has(&error, &["without nodes the first update never completes"]);
    let trial = trial.next(UPDATE);
    trial.start(&input("shop", "4.17.11"), &[]).await;
    assert_has(&trial.completed(), &["the history stays Partial until clusters/shop has nodes"]);
    let hosted = hosted(&trial.cluster);
    assert_eq!(hosted.releases_requested("shop", None), ["4.17.11"]);
    assert_eq!(hosted.releases_requested("shop", Some("shop-a")), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn f96_a_silent_operator_is_named_and_the_request_withdrawn() {
    let trial = trial(96).await;
    let input = control_plane_only(PATCH);
    assert_has(&trial.refused(&input).await, &["hypershift/operator has no available pod"]);
    let trial = trial.next(UPDATE);
    trial.start(&accepting(input, "operator"), &[]).await;
    assert_has(&trial.said(), &["!! the HyperShift operator has not reacted"]);
    assert_has(&trial.at_gate("retry-hop-1"), &["it is down", "the request was withdrawn"]);
    assert_withdrawn(&trial);
}

#[tokio::test(start_paused = true)]
async fn f97_an_unreadable_release_is_withdrawn_before_the_question() {
    let trial = trial(97).await;
    trial.start(&control_plane_only(PATCH), &[]).await;
    let question = trial.at_gate("retry-hop-1");
    assert_has(&question, &["ValidReleaseImage=False", "failed to lookup", "was withdrawn"]);
    assert_withdrawn(&trial);
    trial.cluster.approve("retry-hop-1").await.unwrap();
    trial.reject("retry-hop-1").await;
    assert_has(&trial.failed(), &["refuses 4.16.25 for the control plane"]);
    assert_withdrawn(&trial);
}

/// upstream: pull-precedes-validation
#[tokio::test(start_paused = true)]
async fn a_release_that_the_operator_fails_to_pull_is_a_refusal() {
    let mut shape = staged(97);
    managed(&mut shape).newest_supported = Some(19);
    let trial = HostedTrial::new(UPDATE, shape).await;
    trial.start(&control_plane_only(PATCH), &[]).await;
    assert_has(
        &trial.at_gate("retry-hop-1"),
        &["refuses", "ReconciliationSucceeded=False", "manifest unknown"],
    );
    assert_withdrawn(&trial);

    // Such an operator sees no pause either, which a repair of etcd needs.
    let image = hosted(&trial.cluster).image(PATCH).unwrap();
    trial.edit_shop(|shop| shop["spec"]["release"]["image"] = json!(image));
    trial.cluster.sim.clock().sleep(MINUTE).await;
    let repair = json!({"terms": settings("shop"), "member": "etcd-1"});
    let warnings = trial.next("hosted-etcd-replace").warnings(&repair).await;
    assert_has(&warnings, &["the operator stops with", "manifest unknown"]);
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_refuses_its_release_gets_the_old_one_back() {
    let mut shape = only("shop");
    managed(&mut shape).pace = 0.05;
    let trial = HostedTrial::new(UPDATE, shape).await;
    trial.start(&input("shop", PATCH), &[]).await;
    let store = trial.cluster.sim.store();
    let pause = |until: Value| {
        let set = |pool: &mut Value| pool["spec"]["pausedUntil"] = until;
        store.modify(&NODEPOOLS, Some("clusters"), "shop-b", set).unwrap();
    };
    let writes = trial.writes().len();
    let pause_after_the_health_check = async {
        let mut writing = trial.cluster.sim.audit().writing();
        while trial.writes().len() == writes {
            writing.changed().await.unwrap();
        }
        pause(json!("true"));
    };
    let (approved, ()) =
        tokio::join!(trial.cluster.approve("pool-shop-b"), pause_after_the_health_check);
    approved.unwrap();
    assert_has(
        &trial.at_gate("retry-pool-shop-b"),
        &["ReconciliationActive=False", "was withdrawn"],
    );
    pause(Value::Null);
    trial.cluster.sim.clock().sleep(30 * MINUTE).await;
    assert_eq!(hosted(&trial.cluster).rolls("shop"), []);
    trial.cluster.approve("retry-pool-shop-b").await.unwrap();
    trial.at_gate("pool-shop-a");
    assert_eq!(hosted(&trial.cluster).rolls("shop").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn f98_a_degraded_node_is_not_taken_for_done() {
    let trial = trial(98).await;
    trial.start(&input("shop", PATCH), &SHOP_GATES).await;
    let guest = inside(&trial.cluster, "shop");
    let state = "machineconfiguration.openshift.io/state";
    let nodes = guest.list(&NODES);
    let degraded = nodes.iter().find(|node| node["metadata"]["annotations"][state] == "Degraded");
    let name = degraded.unwrap()["metadata"]["name"].as_str().unwrap();
    assert_has(&trial.at_gate("retry-rollout-shop-a"), &["node pool shop-a has stopped", name]);
    let repair = |node: &mut Value| node["metadata"]["annotations"][state] = json!("Done");
    guest.modify(&NODES, None, name, repair).unwrap();
    trial.cluster.approve("retry-rollout-shop-a").await.unwrap();
    trial.assert_updated("shop", &[PATCH], &SHOP_POOLS);
}

#[tokio::test(start_paused = true)]
async fn f99_a_stale_certificate_points_to_the_restart() {
    let trial = trial(99).await;
    let input = control_plane_only(PATCH);
    let findings = async |trial: &HostedTrial| {
        let plan = trial.cluster.plan(&input).await.unwrap();
        [plan.blockers, plan.warnings].concat().join("\n")
    };
    let words = ["hosted-certificates", "windlass start hosted-restart --cluster clusters/shop"];
    assert_has(&findings(&trial).await, &words);
    let trial = trial.next("hosted-restart");
    trial.start(&json!({"terms": settings("shop")}), &[]).await;
    trial.completed();
    let after = findings(&trial.next(UPDATE)).await;
    assert!(!after.contains("hosted-certificates") && !after.contains("x509"), "{after}");
}
