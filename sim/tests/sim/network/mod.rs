//! The network operator, preparing nodes for another plugin, and rebooting them all at once.
//!
//! Catches: a reboot unit ignores the boot id; configs are rendered only for the running plugin;
//! the API responds without etcd quorum.

mod egress;
mod live;
mod outage;
mod reboots;
mod rollback;
mod rounds;
mod settings;

use bytes::Bytes;
use chrono::TimeDelta;
use http::{Method, Request};
use http_body_util::Full;
use serde_json::{Value, json};
use windlass_sim::shape::{NetworkPlugin, PoolShape};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    CLUSTEROPERATORS, DAEMONSETS, EGRESSFIREWALLS, EGRESSIPS, EGRESSNETWORKPOLICIES, HOSTSUBNETS,
    MACHINECONFIGS, NAMESPACES, NETNAMESPACES, NETWORKS_CONFIG, NETWORKS_OPERATOR, PODS,
};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    advance_minutes, condition, condition_status, get, node, patch, pool, rolled_out, send, start,
    until,
};

const OPERATOR: &str = "/apis/operator.openshift.io/v1/networks/cluster";
const CONFIG: &str = "/apis/config.openshift.io/v1/networks/cluster";
const OVN: &str = "OVNKubernetes";
const SDN: &str = "OpenShiftSDN";

/// Three control-plane nodes and two workers, with egress objects.
fn small(network: NetworkPlugin, version: &str) -> ClusterShape {
    let pools = vec![PoolShape::new("worker", 2)];
    ClusterShape {
        network,
        pools,
        egress: true,
        health_check_minutes: None,
        ..ClusterShape::default()
    }
    .with_version(version)
}

/// Sets or clears `spec.migration`, and gives the operator a minute.
async fn set_migration(sim: &Sim, target: Option<&str>) {
    patch(
        sim,
        OPERATOR,
        json!({ "spec": { "migration": target.map(|target| json!({ "networkType": target })) } }),
    )
    .await;
    advance_minutes(sim, 1).await;
}

async fn set_type(sim: &Sim, plugin: &str) {
    patch(sim, CONFIG, json!({ "spec": { "networkType": plugin } })).await;
    advance_minutes(sim, 1).await;
}

async fn configure(sim: &Sim, plugin: &str, settings: Value) {
    let key = if plugin == OVN { "ovnKubernetesConfig" } else { "openshiftSDNConfig" };
    patch(sim, OPERATOR, json!({ "spec": { "defaultNetwork": { key: settings } } })).await;
    advance_minutes(sim, 1).await;
}

async fn delete_namespace(sim: &Sim, plugin: NetworkPlugin) {
    send(sim, Method::DELETE, &format!("/api/v1/namespaces/{}", plugin.daemon_set().0), None).await;
    advance_minutes(sim, 30).await;
}

/// Both objects must give this reason for `Degraded`; an empty one means healthy.
#[track_caller]
fn assert_degraded(sim: &Sim, expected: &str, part: &str) {
    for object in [
        get(sim, &CLUSTEROPERATORS, None, "network"),
        get(sim, &NETWORKS_OPERATOR, None, "cluster"),
    ] {
        let (status, reason, message) = condition(&object, "Degraded");
        assert_eq!(if status == "True" { &reason } else { "" }, expected, "{part}: {message}");
        assert!(message.contains(part), "{part}: {message}");
    }
}

fn sdn() -> Sim {
    // A health check would replace nodes that take long to boot.
    start(
        ClusterShape {
            network: NetworkPlugin::Sdn,
            health_check_minutes: None,
            ..ClusterShape::default()
        },
        vec![],
    )
}

fn network(sim: &Sim) -> Value {
    get(sim, &NETWORKS_CONFIG, None, "cluster")
}

async fn answers(sim: &Sim) -> bool {
    let request = Request::get("/readyz").body(Full::<Bytes>::default()).expect("a request");
    sim.service().handle(request).await.is_ok()
}

fn unit_of(sim: &Sim, pool_name: &str) -> String {
    let config = pool(sim, pool_name)["spec"]["configuration"]["name"]
        .as_str()
        .expect("a config")
        .to_owned();
    let rendered = get(sim, &MACHINECONFIGS, None, &config);
    rendered["spec"]["config"]["systemd"]["units"][0]["contents"]
        .as_str()
        .expect("a unit")
        .to_owned()
}

/// Prepares all nodes for OVN-Kubernetes.
async fn prepare(sim: &Sim) {
    patch(sim, OPERATOR, json!({ "spec": { "migration": { "networkType": OVN } } })).await;
    until(sim, 5, "the migration", |sim| network(sim)["status"]["migration"]["networkType"] == OVN)
        .await;
    for name in ["master", "worker", "infra"] {
        until(sim, 5, name, |sim| unit_of(sim, name).contains("configure-ovs.sh OVNKubernetes"))
            .await;
        until(sim, 24 * 60, name, |sim| rolled_out(sim, name)).await;
    }
}

async fn switch(sim: &Sim) {
    patch(sim, CONFIG, json!({ "spec": { "networkType": OVN } })).await;
    until(sim, 5, "the switch", |sim| network(sim)["status"]["networkType"] == OVN).await;
}

/// Runs a command in a node's machine-config daemon pod.
async fn on_host(sim: &Sim, node: &str, words: &[&str]) -> windlass_sim::containers::Output {
    let pods = sim.store().list(&PODS);
    let is_daemon = |pod: &&std::sync::Arc<Value>| {
        pod["metadata"]["labels"]["app"] == "machine-config-daemon"
            && pod["spec"]["nodeName"] == *node
    };
    let pod = pods.iter().find(is_daemon).expect("a daemon's pod").clone();
    let words = ["chroot", "/rootfs"].iter().chain(words).map(|word| (*word).to_owned()).collect();
    let containers = sim.service().containers().expect("containers run");
    containers.exec(pod, "machine-config-daemon".to_owned(), words).await.expect("it runs")
}

async fn arm(sim: &Sim, node_name: &str, seconds: u32) -> windlass_sim::containers::Output {
    let boot_id = node(sim, node_name)["status"]["nodeInfo"]["bootID"]
        .as_str()
        .expect("a boot id")
        .to_owned();
    arm_boot(sim, node_name, seconds, &boot_id).await
}

/// Schedules a host's reboot, conditional on this boot id.
async fn arm_boot(
    sim: &Sim,
    node_name: &str,
    seconds: u32,
    boot_id: &str,
) -> windlass_sim::containers::Output {
    let script = format!(
        "[ \"$(cat /proc/sys/kernel/random/boot_id)\" = \"{boot_id}\" ] && systemctl reboot"
    );
    let words = [
        "systemd-run",
        "--unit=test-reboot",
        &format!("--on-active={seconds}"),
        "/bin/sh",
        "-c",
        &script,
    ];
    on_host(sim, node_name, &words).await
}

fn assert_ovn_replaced_sdn(sim: &Sim, nodes: usize) {
    assert!(sim.store().get(&DAEMONSETS, Some("openshift-sdn"), "sdn").is_none());
    assert!(
        sim.store().get(&NAMESPACES, None, "openshift-sdn").is_some(),
        "the namespace is left to the administrator"
    );
    let ovn = get(sim, &DAEMONSETS, Some("openshift-ovn-kubernetes"), "ovnkube-node");
    assert_eq!(ovn["status"]["numberReady"], nodes);
}

#[tokio::test(start_paused = true)]
async fn all_nodes_take_the_new_plugin_with_one_reboot_each() {
    let sim = sdn();
    assert_eq!(
        condition_status(&get(&sim, &CLUSTEROPERATORS, None, "network"), "Degraded"),
        "False"
    );
    prepare(&sim).await;
    let nodes: Vec<String> = sim.reboot_counts().into_keys().collect();
    assert!(
        sim.reboot_counts().values().all(|times| *times == 1),
        "each node reboots once to be prepared"
    );
    switch(&sim).await;
    advance_minutes(&sim, 5).await;
    let ingress = get(&sim, &CLUSTEROPERATORS, None, "ingress");
    assert_eq!(condition(&ingress, "Available").1, "Unreachable", "nodes still run the old plugin");
    for node in &nodes {
        let output = arm(&sim, node, if node.starts_with("master") { 240 } else { 60 }).await;
        assert_eq!(output.code, 0, "{}", String::from_utf8_lossy(&output.stderr));
        assert_ne!(arm(&sim, node, 60).await.code, 0, "a unit of this name is there");
    }
    until(&sim, 30, "the outage", |sim| !sim.ledger().api_outages.is_empty()).await;
    assert!(!answers(&sim).await);
    until(&sim, 60, "two reboots each", |sim| {
        sim.reboot_counts().values().all(|times| *times == 2)
    })
    .await;
    until(&sim, 60, "health", |sim| {
        condition_status(&get(sim, &CLUSTEROPERATORS, None, "ingress"), "Available") == "True"
    })
    .await;
    assert!(
        answers(&sim).await
            && nodes.iter().all(|name| condition_status(&node(&sim, name), "Ready") == "True")
    );
    assert_ovn_replaced_sdn(&sim, nodes.len());
    advance_minutes(&sim, 24 * 60).await;
    assert!(sim.reboot_counts().values().all(|times| *times == 2), "nothing reboots once more");
}

/// Shows why nothing may be drained between the switch and the reboots. Catches: pods start
/// regardless of their node's plugin.
#[tokio::test(start_paused = true)]
async fn a_pod_that_starts_on_the_old_plugin_comes_up_after_the_reboot() {
    let sim = sdn();
    prepare(&sim).await;
    switch(&sim).await;
    let pods = || {
        sim.store().list(&PODS).into_iter().filter(|pod| pod["metadata"]["namespace"] == "shop-0")
    };
    let evicted = pods().next().expect("there is a shop")["metadata"]["name"]
        .as_str()
        .expect("a name")
        .to_owned();
    let gone = sim.store().delete(&PODS, Some("shop-0"), &evicted, &Preconditions::default());
    assert!(gone.is_ok(), "{gone:?}");
    advance_minutes(&sim, 30).await;
    let waiting = || pods().filter(|pod| pod["status"]["phase"] == "Pending").count();
    assert_eq!(waiting(), 1, "its successor finds no network");
    for node in sim.reboot_counts().into_keys().filter(|node| !node.starts_with("master")) {
        arm(&sim, &node, 60).await;
    }
    until(&sim, 60, "its successor", |_| waiting() == 0).await;
}

/// Catches: a disabled feature is converted anyway; the old objects are never deleted.
#[tokio::test(start_paused = true)]
async fn egress_is_converted_at_the_switch_and_old_objects_deleted_last() {
    let sim = start(
        ClusterShape { network: NetworkPlugin::Sdn, egress: true, ..ClusterShape::default() },
        vec![],
    );
    let count = |kind| sim.store().list(kind).len();
    assert_eq!(
        [&NETNAMESPACES, &HOSTSUBNETS, &EGRESSNETWORKPOLICIES, &EGRESSIPS, &EGRESSFIREWALLS]
            .map(count),
        [3, 2, 2, 0, 0]
    );
    let migration = json!({ "networkType": OVN, "features": { "egressFirewall": false } });
    patch(&sim, OPERATOR, json!({ "spec": { "migration": migration } })).await;
    until(&sim, 5, "the migration", |sim| {
        network(sim)["status"]["migration"]["networkType"] == OVN
    })
    .await;
    assert_eq!(count(&EGRESSIPS), 0, "nothing before the switch");
    switch(&sim).await;
    assert_eq!([&EGRESSNETWORKPOLICIES, &EGRESSIPS, &EGRESSFIREWALLS].map(count), [2, 2, 0]);
    assert_eq!(
        get(&sim, &NAMESPACES, None, "ticker")["metadata"]["annotations"]["k8s.ovn.org/multicast-enabled"],
        "true"
    );
    patch(&sim, OPERATOR, json!({ "spec": { "migration": null } })).await;
    until(&sim, 5, "the end", |sim| network(sim)["status"]["migration"].is_null()).await;
    assert_eq!(
        [&NETNAMESPACES, &HOSTSUBNETS, &EGRESSNETWORKPOLICIES, &EGRESSIPS].map(count),
        [0, 0, 0, 2]
    );
}

#[tokio::test(start_paused = true)]
async fn reboot_unit_applies_only_to_its_boot_id() {
    let sim = sdn();
    assert_eq!(
        arm_boot(&sim, "worker-1", 60, "01234567-89ab-cdef-0123-456789abcdef").await.code,
        0
    );
    assert_eq!(arm(&sim, "worker-0", 600).await.code, 0);
    assert_eq!(on_host(&sim, "worker-0", &["shutdown", "-r", "+1"]).await.code, 0);
    until(&sim, 30, "the first reboot", |sim| sim.reboot_counts()["worker-0"] == 1).await;
    let active = on_host(
        &sim,
        "worker-0",
        &["systemctl", "show", "--property=ActiveState", "--value", "test-reboot.timer"],
    )
    .await;
    assert_eq!(active.stdout, b"inactive\n", "transient units do not outlive a boot");
    advance_minutes(&sim, 60).await;
    assert_eq!((sim.reboot_counts()["worker-0"], sim.reboot_counts()["worker-1"]), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn clearing_a_migration_too_early_reverts_all_nodes() {
    let sim = sdn();
    prepare(&sim).await;
    patch(&sim, OPERATOR, json!({ "spec": { "migration": null } })).await;
    until(&sim, 24 * 60, "the way back", |sim| {
        sim.reboot_counts().values().all(|times| *times == 2)
    })
    .await;
    assert!(unit_of(&sim, "worker").contains("configure-ovs.sh OpenShiftSDN"));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_was_not_prepared_comes_back_without_a_network() {
    let sim = sdn();
    patch(
        &sim,
        "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/infra",
        json!({ "spec": { "paused": true } }),
    )
    .await;
    patch(&sim, OPERATOR, json!({ "spec": { "migration": { "networkType": OVN } } })).await;
    for name in ["master", "worker"] {
        until(&sim, 5, name, |sim| unit_of(sim, name).contains("configure-ovs.sh OVNKubernetes"))
            .await;
        until(&sim, 24 * 60, name, |sim| rolled_out(sim, name)).await;
    }
    switch(&sim).await;
    arm(&sim, "infra-0", 60).await;
    until(&sim, 60, "the reboot", |sim| sim.reboot_counts()["infra-0"] == 1).await;
    advance_minutes(&sim, 60).await;
    let (status, _, message) = condition(&node(&sim, "infra-0"), "Ready");
    assert_eq!(status, "False");
    assert!(message.contains("NetworkPluginNotReady"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn unsafe_specs_degrade_the_operator_and_change_nothing() {
    let sim = sdn();
    patch(&sim, CONFIG, json!({ "spec": { "networkType": OVN } })).await;
    advance_minutes(&sim, 30).await;
    let (status, reason, message) =
        condition(&get(&sim, &CLUSTEROPERATORS, None, "network"), "Degraded");
    assert_eq!((status.as_str(), reason.as_str()), ("True", "InvalidOperatorConfig"));
    assert!(
        message.contains("cannot change default network type when not doing migration"),
        "{message}"
    );
    assert_eq!(network(&sim)["status"]["networkType"], "OpenShiftSDN");
    patch(&sim, CONFIG, json!({ "spec": { "networkType": "OpenShiftSDN" } })).await;
    until(&sim, 5, "the operator", |sim| {
        condition_status(&get(sim, &CLUSTEROPERATORS, None, "network"), "Degraded") == "False"
    })
    .await;
    assert!(
        sim.ledger().api_outages.is_empty()
            && sim.clock().now() - sim.clock().epoch() < TimeDelta::hours(2)
    );
}
