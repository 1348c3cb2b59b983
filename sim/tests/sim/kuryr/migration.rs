//! Migrating away from Kuryr: objects with its finalizers can be deleted while it runs, but not
//! after the switch.
//!
//! Catches: Kuryr's controller keeps running after the switch; the network operator allows
//! migrating from Kuryr to OpenShift SDN.

use http::Method;
use serde_json::{Value, json};
use windlass_sim::check::CloudBaseline;
use windlass_sim::kuryr::{KuryrShape, POD_FINALIZER};
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::resources::{
    CLUSTEROPERATORS, DAEMONSETS, KURYRLOADBALANCERS, KURYRNETWORKS, KURYRPORTS, NAMESPACES,
    NETWORKS_CONFIG, NODES, PODS, SERVICES,
};
use windlass_sim::{ClusterShape, Sim};

use crate::kuryr::support::{CloudClient, kuryr};
use crate::support::{
    advance_minutes, condition, condition_status, get, patch, rolled_out, send, start, until,
};

const OPERATOR: &str = "/apis/operator.openshift.io/v1/networks/cluster";
const CONFIG: &str = "/apis/config.openshift.io/v1/networks/cluster";
const OVN: &str = "OVNKubernetes";

fn plugin(sim: &Sim) -> Value {
    get(sim, &NETWORKS_CONFIG, None, "cluster")["status"]["networkType"].clone()
}

/// Prepares all nodes, switches, and reboots every node through the cloud.
async fn migrate(sim: &Sim) {
    patch(sim, OPERATOR, json!({ "spec": { "migration": { "networkType": OVN } } })).await;
    let prepared = |sim: &Sim| sim.reboot_counts().values().all(|times| *times == 1);
    until(sim, 24 * 60, "the nodes are prepared", prepared).await;
    for pool in ["master", "worker", "infra"] {
        until(sim, 60, pool, |sim| rolled_out(sim, pool)).await;
    }
    patch(sim, CONFIG, json!({ "spec": { "networkType": OVN } })).await;
    until(sim, 5, "the switch", |sim| plugin(sim) == OVN).await;
    let cloud = CloudClient::of(sim).await;
    for node in sim.store().list(&NODES) {
        let server = node["spec"]["providerID"]
            .as_str()
            .and_then(|id| id.strip_prefix("openstack:///"))
            .expect("a server");
        let reply = cloud
            .post(
                &format!("/compute/v2.1/servers/{server}/action"),
                json!({ "reboot": { "type": "SOFT" } }),
            )
            .await;
        assert_eq!(reply.code, 202);
    }
    until(sim, 60, "the outage", |sim| !sim.ledger().api_outages.is_empty()).await;
    assert_eq!(
        cloud.get("/network/v2.0/networks").await.code,
        200,
        "the cloud answers while the cluster does not"
    );
    until(sim, 120, "two reboots each", |sim| {
        sim.reboot_counts().values().all(|times| *times == 2)
    })
    .await;
    until(sim, 120, "health", |sim| {
        condition_status(&get(sim, &CLUSTEROPERATORS, None, "ingress"), "Available") == "True"
    })
    .await;
}

/// An application pod with Kuryr's finalizer.
fn kept_pod(sim: &Sim) -> (String, String) {
    let pods = sim.store().list(&PODS);
    let is_kept = |pod: &&std::sync::Arc<Value>| {
        pod["metadata"]["finalizers"]
            .as_array()
            .is_some_and(|all| all.iter().any(|f| f == POD_FINALIZER))
            && pod["metadata"]["namespace"].as_str().is_some_and(|ns| ns.starts_with("shop"))
    };
    let pod = pods.iter().find(is_kept).expect("a pod that is kept");
    let field = |key: &str| pod["metadata"][key].as_str().expect("text").to_owned();
    (field("namespace"), field("name"))
}

#[tokio::test(start_paused = true)]
async fn kuryr_removes_pod_finalizers_only_until_the_switch() {
    let sim = kuryr();
    let openstack = sim.openstack().expect("a cloud").clone();
    let before = CloudBaseline::of(&openstack);
    migrate(&sim).await;
    assert!(sim.store().get(&DAEMONSETS, Some("openshift-kuryr"), "kuryr-cni").is_none());
    assert_eq!(
        before.check_others(&openstack).len(),
        0,
        "only servers say that they were rebooted"
    );
    assert!(CloudBaseline::left_of_kuryr(&openstack).len() > 20, "nothing cleans up by itself");
    let (ns, pod) = kept_pod(&sim);
    send(&sim, Method::DELETE, &format!("/api/v1/namespaces/{ns}/pods/{pod}"), None).await;
    advance_minutes(&sim, 60).await;
    let stays = get(&sim, &PODS, Some(&ns), &pod);
    assert!(stays["metadata"]["deletionTimestamp"].is_string());
    assert!(sim.store().get(&KURYRPORTS, Some(&ns), &pod).is_some());
    patch(
        &sim,
        &format!("/api/v1/namespaces/{ns}/pods/{pod}"),
        json!({ "metadata": { "finalizers": null } }),
    )
    .await;
    until(&sim, 5, "the pod's end", |sim| sim.store().get(&PODS, Some(&ns), &pod).is_none()).await;
}

#[tokio::test(start_paused = true)]
async fn kuryr_namespace_deletion_waits_for_finalizers() {
    let sim = kuryr();
    migrate(&sim).await;
    send(&sim, Method::DELETE, "/api/v1/namespaces/openshift-kuryr", None).await;
    assert!(
        sim.store().get(&NAMESPACES, None, "openshift-kuryr").is_none(),
        "nothing in it is kept"
    );
    assert!(
        sim.store().get(&SERVICES, Some("openshift-kuryr"), "service-subnet-gateway-ip").is_none()
    );
    send(&sim, Method::DELETE, "/api/v1/namespaces/shop-0", None).await;
    advance_minutes(&sim, 60).await;
    let (_, _, message) =
        condition(&get(&sim, &NAMESPACES, None, "shop-0"), "NamespaceFinalizersRemaining");
    assert!(
        message.contains("kuryrnetwork.finalizers.kuryr.openstack.org in 1 resource instances"),
        "{message}"
    );
    assert!(
        get(&sim, &KURYRNETWORKS, Some("shop-0"), "shop-0")["metadata"]["deletionTimestamp"]
            .is_string()
    );
}

#[tokio::test(start_paused = true)]
async fn kuryr_migrates_only_to_ovn_kubernetes() {
    let sim = kuryr();
    assert_eq!(plugin(&sim), "Kuryr");
    patch(&sim, OPERATOR, json!({ "spec": { "migration": { "networkType": "OpenShiftSDN" } } }))
        .await;
    advance_minutes(&sim, 10).await;
    let (status, _, message) =
        condition(&get(&sim, &CLUSTEROPERATORS, None, "network"), "Degraded");
    assert_eq!(status, "True");
    assert!(message.contains("only OVNKubernetes is supported as a target"), "{message}");
}

fn kuryr_with_fixed_address() -> Sim {
    let kuryr = KuryrShape { fixed_address: true, ..KuryrShape::default() };
    start(ClusterShape { network: NetworkPlugin::Kuryr, kuryr, ..ClusterShape::default() }, vec![])
}

#[tokio::test(start_paused = true)]
async fn services_get_new_addresses_and_a_fixed_one_waits_for_kuryrs_balancer() {
    let sim = kuryr_with_fixed_address();
    let openstack = sim.openstack().expect("a cloud");
    let before = CloudBaseline::of(openstack);
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let address = |name| {
        text(
            &get(&sim, &SERVICES, Some("shop-0"), name)["status"]["loadBalancer"]["ingress"][0]["ip"],
        )
    };
    let web = address("web");
    let fixed = address("fixed");
    migrate(&sim).await;
    assert_ne!(address("web"), web);
    let cloud = CloudClient::of(&sim).await;
    let floating = async |address: &str| {
        cloud
                .get(&format!("/network/v2.0/floatingips?floating_ip_address={address}"))
                .await
                .body["floatingips"][0]
                .clone()
    };
    let old =
        get(&sim, &KURYRLOADBALANCERS, Some("shop-0"), "fixed")["status"]["loadbalancer"].clone();
    assert_eq!(floating(&fixed).await["port_id"], old["port_id"]);
    let balancers = "/load-balancer/v2/lbaas/loadbalancers";
    cloud.delete(&format!("{balancers}/{}?cascade=true", text(&old["id"]))).await;
    advance_minutes(&sim, 6).await;
    let new =
        cloud.get(&format!("{balancers}?name=kube_service_kubernetes_shop-0_fixed")).await.body;
    assert_eq!(floating(&fixed).await["port_id"], text(&new["loadbalancers"][0]["vip_port_id"]));
    assert_eq!(address("fixed"), fixed);

    send(&sim, Method::DELETE, "/api/v1/namespaces/shop-0/services/fixed", None).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(floating(&fixed).await["status"], "DOWN", "a user's address outlives its service");
    // Kuryr's address may be deleted; the cloud controller's and the user's may not.
    for (violations, address) in [web, address("web"), fixed].iter().enumerate() {
        let path = format!("/network/v2.0/floatingips/{}", text(&floating(address).await["id"]));
        assert_eq!(cloud.delete(&path).await.code, 204);
        assert_eq!(cloud.get(&path).await.kind(), "FloatingIPNotFound");
        assert_eq!(before.check_others(openstack).len(), violations);
    }
}
