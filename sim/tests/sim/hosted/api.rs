//! The APIs of management clusters and hosted clusters.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::Method;
use k8s_openapi::api::core::v1::Node;
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::{Value, json};
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::HostedShape;
use windlass_sim::store::resources::{NODEPOOLS, NODES, SECRETS};
use windlass_sim::{ClusterShape, Sim, SimClock};

use super::support::{
    CLUSTERS, attempt, cluster, hosted, inside, managing, object, only, pass, set, staged, state,
    status_of, until,
};
use crate::support::{calm, patch};

const SHOP_NODES: &str = "/hosted/clusters/shop/api/v1/nodes";

#[tokio::test(start_paused = true)]
async fn the_default_clusters_start_healthy_and_stay_as_they_are() {
    let sim = managing(HostedShape::default());
    for (name, nodes) in [("shop", 3), ("lab", 2), ("web", 3)] {
        let cluster = cluster(&sim, name);
        let states = [
            "Available",
            "Degraded",
            "Progressing",
            "ClusterVersionSucceeding",
            "ClusterVersionUpgradeable",
        ]
        .map(|kind| state(&cluster, kind));
        let healthy = [
            "True AsExpected",
            "False AsExpected",
            "False AsExpected",
            "True FromClusterVersion",
            "True FromClusterVersion",
        ];
        assert_eq!(states, healthy, "{cluster:#}");
        let version = &cluster["status"]["version"];
        assert_eq!(version["history"][0]["state"], "Completed");
        assert_eq!(version["availableUpdates"][0]["version"], "4.16.25");
        assert_eq!(inside(&sim, name).list(&NODES).len(), nodes);
    }
    for pool in sim.store().list(&NODEPOOLS) {
        let states =
            ["Ready", "AllNodesHealthy", "UpdatingVersion", "UpdatingConfig", "AutorepairEnabled"]
                .map(|kind| state(&pool, kind));
        assert_eq!(
            states.map(|state| state == "True AsExpected"),
            [true, true, false, false, true],
            "{pool:#}"
        );
        assert_eq!(pool["status"]["version"], "4.16.21");
    }
    let baseline = HostedBaseline::of(&sim);
    pass(&sim, 24 * 60).await;
    assert_eq!(baseline.check_maintenance(&sim, "none"), []);
}

#[tokio::test(start_paused = true)]
async fn each_api_serves_only_its_own_resources() {
    let pools = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools";
    let plain = calm();
    let sim = only("shop");
    for path in [&format!("{CLUSTERS}/hostedclusters"), "/apis/hypershift.openshift.io/v1beta1"] {
        assert_eq!(status_of(&plain, path).await, Some(404));
        assert_eq!(status_of(&sim, path).await, Some(200));
        assert_eq!(status_of(&sim, &format!("/hosted/clusters/shop{path}")).await, Some(404));
    }
    assert_eq!(status_of(&sim, &format!("/hosted/clusters/shop{pools}")).await, Some(404));
    assert_eq!(status_of(&sim, "/hosted/clusters/shopping/api/v1/nodes").await, Some(404));
}

#[tokio::test(start_paused = true)]
async fn the_audit_log_tells_which_api_was_written_to() {
    let sim = managing(HostedShape::default());
    let baseline = HostedBaseline::of(&sim);
    let path = format!("{SHOP_NODES}/host-0");
    patch(&sim, &path, json!({ "spec": { "unschedulable": true } })).await;
    assert_eq!(sim.audit().records()[0].path, path);
    assert!(sim.audit().accesses().is_empty());
    assert_eq!(sim.audit().accesses_under("/hosted/clusters/shop").len(), 1);
    assert_eq!(baseline.check_others_untouched(&sim, "shop"), []);
    assert_eq!(baseline.check_others_untouched(&sim, "web").len(), 1);
    assert_eq!(
        baseline.check_reverted(&sim)[0].to_string(),
        "shop is left with a cordon on host-0"
    );
}

#[tokio::test(start_paused = true)]
async fn the_hosted_api_needs_an_api_server_and_its_status_freezes_without() {
    let sim = only("shop");
    set(&sim, "hostedclusters/shop", json!({ "pausedUntil": "true" })).await;
    pass(&sim, 1).await;
    let scale = "/apis/apps/v1/namespaces/clusters-shop/deployments/kube-apiserver/scale";
    patch(&sim, scale, json!({ "spec": { "replicas": 0 } })).await;
    pass(&sim, 10).await;
    assert_eq!(status_of(&sim, SHOP_NODES).await, None);
    assert_eq!(state(&cluster(&sim, "shop"), "ClusterVersionAvailable"), "True FromClusterVersion");
    set(&sim, "hostedclusters/shop", json!({ "pausedUntil": null })).await;
    until(&sim, "the operator resets the replicas", || hosted(&sim).is_up("shop")).await;
    assert_eq!(status_of(&sim, SHOP_NODES).await, Some(200));
}

#[tokio::test(start_paused = true)]
async fn the_string_null_is_refused_or_pauses_nothing() {
    let path = format!("{CLUSTERS}/hostedclusters/shop");
    let code = async |sim: &Sim, path: &str, spec: Value| {
        attempt(sim, Method::PATCH, path, json!({ "spec": spec })).await.expect("a reply").0
    };
    let newer = only("shop");
    assert_eq!(code(&newer, &path, json!({ "pausedUntil": "null" })).await, 422);
    assert_eq!(code(&newer, &path, json!({ "infraID": "other" })).await, 422);
    let retyped = json!({ "management": { "upgradeType": "Replace" } });
    assert_eq!(code(&newer, &format!("{CLUSTERS}/nodepools/shop-a"), retyped).await, 422);
    let older = staged(83, "shop");
    assert_eq!(
        state(&cluster(&older, "shop"), "ReconciliationActive"),
        "True InvalidPausedUntilValue"
    );
    assert_eq!(code(&older, &path, json!({ "pausedUntil": "never" })).await, 200);
}

#[tokio::test]
async fn served_kubeconfigs_reach_the_hosted_cluster_and_the_second_management_cluster() {
    let shape = ClusterShape::management(HostedShape::only("lab"))
        .with_add_ons("second-management")
        .expect("an add-on");
    let clock = SimClock::new(chrono::Utc::now(), 1.0);
    let sim = Sim::start(shape, windlass_sim::Scenario::calm(), clock).expect("a shape");
    let dir = tempfile::tempdir().expect("a directory");
    let server = sim.serve(dir.path(), 0).await.expect("a port");
    let nodes = async |kubeconfig: Kubeconfig, context: Option<&str>| {
        let options = KubeConfigOptions {
            context: context.map(str::to_owned),
            ..KubeConfigOptions::default()
        };
        let mut config =
            kube::Config::from_custom_kubeconfig(kubeconfig, &options).await.expect("a context");
        config.proxy_url = None;
        let api: kube::Api<Node> = kube::Api::all(config.try_into().expect("a client"));
        api.list(&kube::api::ListParams::default()).await.expect("nodes").items.len()
    };
    let name = cluster(&sim, "lab")["status"]["kubeconfig"]["name"].clone();
    let secret = object(&sim, &SECRETS, "clusters", name.as_str().expect("a name"));
    let text =
        BASE64.decode(secret["data"]["kubeconfig"].as_str().expect("a key")).expect("base64");
    let own = Kubeconfig::from_yaml(&String::from_utf8_lossy(&text)).expect("a kubeconfig");
    assert_eq!(nodes(own, None).await, 2);
    let file = Kubeconfig::read_from(server.kubeconfig()).expect("a kubeconfig");
    assert_eq!(nodes(file, Some("target")).await, 6);
    assert!(!sim.audit().accesses_under("/management/target").is_empty());
    assert_ne!(sim.target().expect("a second cluster").cluster_id(), sim.cluster_id());
}
