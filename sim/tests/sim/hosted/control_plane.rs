//! Updates, refusals, pauses and restarts of hosted control planes.

use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::HostedShape;
use windlass_sim::store::resources::{
    CAPI_CLUSTERS, CLUSTEROPERATORS, CLUSTERVERSIONS, CONTROLPLANECOMPONENTS, HOSTEDCONTROLPLANES,
    PODS,
};
use windlass_sim::{ClusterShape, hazards};

use super::support::{
    CLUSTERS, cluster, condition, hosted, inside, managing, object, only, pass, request, set,
    staged, state, until,
};
use crate::support::{patch, start};

const SHOP: &str = "hostedclusters/shop";

/// The newest entry of the history, as `4.17.11 Partial`.
pub fn newest(sim: &Sim, name: &str) -> String {
    let cluster = cluster(sim, name);
    let word = |field: &str| {
        cluster["status"]["version"]["history"][0][field].as_str().unwrap_or_default()
    };
    format!("{} {}", word("version"), word("state"))
}

/// Updates a control plane and waits for the end.
pub async fn update(sim: &Sim, name: &str, version: &str) {
    request(sim, &format!("hostedclusters/{name}"), version).await;
    until(sim, "the update completes", || newest(sim, name) == format!("{version} Completed"))
        .await;
}

fn plane(sim: &Sim) -> Value {
    (*object(sim, &HOSTEDCONTROLPLANES, "clusters-shop", "shop")).clone()
}

fn has_passed(sim: &Sim, version: &str) -> bool {
    plane(sim)["spec"]["releaseImage"] == json!(hosted(sim).image(version))
}

fn refusal(sim: &Sim) -> String {
    let cluster = cluster(sim, "shop");
    assert_eq!(state(&cluster, "Progressing"), "False Blocked");
    condition(&cluster, "Progressing")["message"].to_string()
}

async fn annotate(sim: &Sim, key: &str, value: Value) {
    let annotations = json!({ format!("hypershift.openshift.io/{key}"): value });
    patch(
        sim,
        &format!("{CLUSTERS}/{SHOP}"),
        json!({ "metadata": { "annotations": annotations } }),
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn components_roll_in_order_while_the_api_answers_and_other_clusters_rest() {
    let sim = managing(HostedShape::default());
    let baseline = HostedBaseline::of(&sim);
    request(&sim, SHOP, "4.17.11").await;
    let mut order = vec![];
    until(&sim, "the update completes", || {
        assert!(hosted(&sim).is_up("shop"));
        for name in [
            "control-plane-operator",
            "etcd",
            "kube-apiserver",
            "openshift-apiserver",
            "cluster-version-operator",
        ]
        .iter()
        .rev()
        {
            let component = object(&sim, &CONTROLPLANECOMPONENTS, "clusters-shop", name);
            if component["status"]["version"] == "4.17.11" && !order.contains(name) {
                order.push(name);
            }
        }
        assert!(order.len() == 5 || newest(&sim, "shop") == "4.16.21 Completed");
        newest(&sim, "shop") == "4.17.11 Completed"
    })
    .await;
    assert_eq!(
        order,
        [
            "control-plane-operator",
            "etcd",
            "kube-apiserver",
            "openshift-apiserver",
            "cluster-version-operator"
        ]
    );
    assert_eq!(baseline.check_update(&sim, "shop", &["4.17.11"], &[]), []);
    assert_eq!(baseline.check_update(&sim, "shop", &["4.17.11"], &["shop-a"]).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn conditions_look_finished_twice_before_the_update_is() {
    let sim = staged(72, "shop");
    request(&sim, SHOP, "4.16.25").await;
    assert_eq!(condition(&cluster(&sim, "shop"), "ValidReleaseImage")["observedGeneration"], 1);
    until(&sim, "the operator accepts", || has_passed(&sim, "4.16.25")).await;
    let early = cluster(&sim, "shop");
    assert_eq!(state(&early, "Progressing"), "True Progressing");
    assert_eq!(state(&early, "ClusterVersionProgressing"), "False FromClusterVersion");
    assert_eq!(condition(&early, "ClusterVersionProgressing")["observedGeneration"], 2);
    until(&sim, "Progressing ends", || {
        state(&cluster(&sim, "shop"), "Progressing") == "False AsExpected"
    })
    .await;
    assert_eq!(newest(&sim, "shop"), "4.16.25 Partial");
}

#[tokio::test(start_paused = true)]
async fn a_refused_update_begins_by_itself() {
    let sim = staged(71, "shop");
    request(&sim, SHOP, "4.17.11").await;
    pass(&sim, 179).await;
    assert!(refusal(&sim).contains("cluster version is not upgradeable"));
    assert!(has_passed(&sim, "4.16.21"));
    pass(&sim, 2).await;
    assert!(has_passed(&sim, "4.17.11"));
}

#[tokio::test(start_paused = true)]
async fn two_minor_releases_pass_at_once_but_no_lower_or_unsupported_one() {
    let sim = staged(73, "shop");
    update(&sim, "shop", "4.18.5").await;
    request(&sim, SHOP, "4.17.11").await;
    pass(&sim, 1).await;
    assert!(refusal(&sim).contains("y-stream downgrade"));
    let older = managing(HostedShape { newest_supported: Some(16), ..HostedShape::only("shop") });
    request(&older, SHOP, "4.17.11").await;
    pass(&older, 1).await;
    assert_eq!(state(&cluster(&older, "shop"), "ValidReleaseImage"), "False InvalidImage");
    assert!(has_passed(&older, "4.16.21"));
}

#[tokio::test(start_paused = true)]
async fn a_leftover_force_annotation_blocks_even_a_patch_release() {
    let sim = staged(74, "shop");
    request(&sim, SHOP, "4.16.25").await;
    pass(&sim, 1).await;
    assert!(refusal(&sim).contains("does not match desired release image"));
    annotate(&sim, "force-upgrade-to", Value::Null).await;
    pass(&sim, 1).await;
    assert!(has_passed(&sim, "4.16.25"));
}

#[tokio::test(start_paused = true)]
async fn the_channel_brings_updates_and_a_gate_waits_for_its_acknowledgement() {
    let sim = only("shop");
    let offers = |version: &str| {
        cluster(&sim, "shop")["status"]["version"]["availableUpdates"].to_string().contains(version)
    };
    assert!(!offers("4.17.11"));
    set(&sim, SHOP, json!({ "channel": "eus-4.18" })).await;
    until(&sim, "4.17 is offered", || offers("4.17.11")).await;
    update(&sim, "shop", "4.17.11").await;
    assert!(offers("4.18."));
    assert_eq!(
        state(&cluster(&sim, "shop"), "ClusterVersionUpgradeable"),
        "False AdminAckRequired"
    );
    request(&sim, SHOP, "4.18.5").await;
    pass(&sim, 5).await;
    assert!(has_passed(&sim, "4.17.11"));
    let acks = "/hosted/clusters/shop/api/v1/namespaces/openshift-config/configmaps/admin-acks";
    patch(&sim, acks, json!({ "data": { "ack-4.17-kube-1.31-api-removals-in-4.18": "true" } }))
        .await;
    pass(&sim, 1).await;
    assert!(has_passed(&sim, "4.18.5"));
}

#[tokio::test(start_paused = true)]
async fn a_pause_reaches_control_plane_and_cluster_api_and_ends_at_its_date() {
    let sim = only("shop");
    let baseline = HostedBaseline::of(&sim);
    set(&sim, SHOP, json!({ "pausedUntil": "2026-03-02T07:00:00Z" })).await;
    request(&sim, SHOP, "4.16.25").await;
    pass(&sim, 59).await;
    assert!(refusal(&sim).contains("Reconciliation paused until: 2026"));
    assert_eq!(state(&plane(&sim), "ReconciliationActive"), "False ReconciliationPaused");
    assert_eq!(baseline.check_reverted(&sim).len(), 3);
    assert!(has_passed(&sim, "4.16.21"));
    pass(&sim, 2).await;
    assert!(has_passed(&sim, "4.16.25"));
    assert!(sim.store().list(&CAPI_CLUSTERS)[0]["spec"]["paused"].is_null());
}

#[tokio::test(start_paused = true)]
async fn a_restart_date_replaces_every_pod_once_and_cures_a_stale_certificate() {
    let sim = staged(99, "shop");
    let console = || {
        state(
            &inside(&sim, "shop").get(&CLUSTEROPERATORS, None, "console").expect("an operator"),
            "Degraded",
        )
    };
    assert_eq!(console(), "True SyncError");
    let pods = || sim.store().list_in(&PODS, "clusters-shop");
    annotate(&sim, "restart-date", json!("monday")).await;
    pass(&sim, 30).await;
    let restarted = pods();
    assert!(
        restarted
            .iter()
            .all(|pod| pod["metadata"]["annotations"]["hypershift.openshift.io/restart-date"]
                == "monday")
    );
    assert_eq!(console(), "False AsExpected");
    annotate(&sim, "restart-date", json!("monday")).await;
    pass(&sim, 30).await;
    assert_eq!(pods(), restarted);
    assert_eq!(hosted(&sim).ledger().restarts, [("shop".to_owned(), "monday".to_owned())]);
}

#[tokio::test(start_paused = true)]
async fn without_nodes_only_the_management_side_completes() {
    let mut shape = ClusterShape::management(HostedShape::only("shop")).with_version("4.22.8");
    (hazards::numbered(80).expect("a hazard").apply)(&mut shape);
    let sim = start(shape, vec![]);
    request(&sim, SHOP, "4.22.10").await;
    pass(&sim, 600).await;
    assert_eq!(newest(&sim, "shop"), "4.22.10 Partial");
    let cluster = cluster(&sim, "shop");
    assert_eq!(state(&cluster, "ClusterVersionSucceeding"), "False ClusterOperatorsNotAvailable");
    let own = &cluster["status"]["controlPlaneVersion"]["history"][0];
    assert_eq!([&own["version"], &own["state"]], ["4.22.10", "Completed"]);
}

#[tokio::test(start_paused = true)]
async fn an_older_control_plane_has_only_the_components_of_the_hypershift_operator() {
    let sim = managing(HostedShape { components_since: 19, ..HostedShape::only("shop") });
    update(&sim, "shop", "4.16.25").await;
    assert_eq!(sim.store().list(&CONTROLPLANECOMPONENTS).len(), 3);
}

#[tokio::test(start_paused = true)]
async fn which_condition_shows_a_missing_release_depends_on_the_operator() {
    let kinds = ["ReconciliationSucceeded", "ValidReleaseImage", "Progressing"];
    // The generation that each has seen, and whether it names the cause.
    for (operator, expect) in [
        (18, [(2, true), (2, true), (1, false)]),
        (19, [(2, true), (1, false), (1, false)]),
        (23, [(2, false), (2, true), (2, true)]),
    ] {
        let sim = managing(HostedShape {
            newest_supported: Some(operator),
            stale_mirror: true,
            ..HostedShape::only("shop")
        });
        request(&sim, SHOP, "4.16.25").await;
        pass(&sim, 1).await;
        let cluster = cluster(&sim, "shop");
        let seen = kinds.map(|kind| {
            let found = condition(&cluster, kind);
            let names_cause = found["message"].to_string().contains("manifest unknown");
            (found["observedGeneration"].as_u64().unwrap(), names_cause)
        });
        assert_eq!(seen, expect, "4.{operator}");
        assert!(has_passed(&sim, "4.16.21"));
        hosted(&sim).fill_mirror();
        pass(&sim, 1).await;
        assert!(has_passed(&sim, "4.16.25"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_release_of_the_control_plane_stops_its_pools() {
    let sim = staged(97, "shop");
    request(&sim, SHOP, "4.16.25").await;
    set(&sim, "nodepools/shop-b", json!({ "replicas": 2 })).await;
    pass(&sim, 5).await;
    assert_eq!(hosted(&sim).instances("shop").len(), 3);
    request(&sim, SHOP, "4.16.21").await;
    pass(&sim, 5).await;
    assert_eq!(hosted(&sim).instances("shop").len(), 4);
}

#[tokio::test(start_paused = true)]
async fn nothing_moves_without_the_operator_or_the_release() {
    let stopped = staged(96, "shop");
    let unmirrored = staged(97, "shop");
    pass(&stopped, 1).await;
    for sim in [&stopped, &unmirrored] {
        request(sim, SHOP, "4.16.25").await;
        pass(sim, 60).await;
        assert!(has_passed(sim, "4.16.21"));
    }
    assert_eq!(condition(&cluster(&stopped, "shop"), "Progressing")["observedGeneration"], 1);
    set(&unmirrored, SHOP, json!({ "pullSecret": { "name": "gone" } })).await;
    pass(&unmirrored, 1).await;
    assert_eq!(state(&cluster(&unmirrored, "shop"), "ValidReleaseImage"), "False SecretNotFound");
}

#[tokio::test(start_paused = true)]
async fn f108_a_restart_does_not_cure_a_degraded_operator() {
    let sim = staged(108, "shop");
    let date = json!({ "hypershift.openshift.io/restart-date": "2026-03-02T06:00:00Z" });
    let body = json!({ "metadata": { "annotations": date } });
    patch(&sim, &format!("{CLUSTERS}/{SHOP}"), body).await;
    pass(&sim, 60).await;
    assert_eq!(hosted(&sim).ledger().restarts.len(), 1);
    let states = ["Available", "Degraded", "ClusterVersionSucceeding"];
    assert_eq!(
        states.map(|kind| state(&cluster(&sim, "shop"), kind)),
        ["True AsExpected", "False AsExpected", "False ClusterOperatorDegraded"]
    );
}

#[tokio::test(start_paused = true)]
async fn only_from_4_18_the_retrieval_of_updates_shows_outside() {
    for (version, outside) in [("4.17.21", Value::Null), ("4.18.21", json!("True"))] {
        let shape = ClusterShape::management(HostedShape::only("lab"));
        let sim = start(shape.with_version(version), vec![]);
        let own = inside(&sim, "lab").list(&CLUSTERVERSIONS);
        assert_eq!(condition(&own[0], "RetrievedUpdates")["status"], "True");
        let lab = cluster(&sim, "lab");
        let relayed = condition(&lab, "ClusterVersionRetrievedUpdates");
        assert_eq!(relayed["status"], outside, "{version}");
    }
}
