//! What a pool renders: generated kubelet settings, and a system image of its own.

use chrono::TimeDelta;
use http::Method;
use serde_json::{Value, json};
use windlass_sim::store::resources::{KUBELETCONFIGS, MACHINECONFIGS};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    advance_minutes, calm, condition, condition_status, get, hop, node, patch, pause, pool,
    prepare, release, request_update, rolled_out, send, small, start, until, with_hazard,
};
use crate::update::pools::{delete_pool, label, settled, suffix, target, with_canaries};

const API: &str = "/apis/machineconfiguration.openshift.io/v1";
const OVERRIDDEN: &str = "machineconfiguration.openshift.io/os-image-url-overridden";

fn generated(sim: &Sim, pool: &str) -> [bool; 2] {
    [97, 98].map(|prefix| {
        let name = format!("{prefix}-{pool}-generated-kubelet");
        sim.store().get(&MACHINECONFIGS, None, &name).is_some()
    })
}

fn same_hash(sim: &Sim) -> bool {
    suffix(&target(sim, "canary")) == suffix(&target(sim, "worker"))
}

fn booted_with(sim: &Sim, node: &str) -> Vec<u32> {
    let reboots = sim.reboots().into_iter();
    reboots.filter(|reboot| reboot.node == node).map(|reboot| reboot.max_pods).collect()
}

async fn add_config(sim: &Sim, name: &str, role: &str, spec: Value) {
    let labels = json!({ "machineconfiguration.openshift.io/role": role });
    let config = json!({ "metadata": { "name": name, "labels": labels }, "spec": spec });
    let path = format!("{API}/machineconfigs");
    send(sim, Method::POST, &path, Some(config)).await;
}

/// A cluster with a canary pool, after a hop with all worker pools paused.
async fn after_a_hop(shape: ClusterShape) -> Sim {
    let sim = start(shape, vec![]);
    with_canaries(&sim).await;
    assert!(same_hash(&sim));
    assert_eq!(generated(&sim, "canary"), [false, false]);
    pause(&sim, "canary", true).await;
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    assert_eq!(generated(&sim, "canary"), [true, true]);
    sim
}

/// upstream: generated-configs-come-and-go, custom-role-merges-last
#[tokio::test(start_paused = true)]
async fn a_custom_pool_loses_the_kubelet_config_of_the_workers_in_a_hop() {
    let sim = after_a_hop(ClusterShape::default().with_max_pods("worker", 500)).await;
    let capacity = |name| node(&sim, name)["status"]["capacity"]["pods"].clone();
    assert!(!same_hash(&sim));
    assert_eq!(["worker-0", "infra-0"].map(capacity), ["500", "250"]);
    pause(&sim, "canary", false).await;
    until(&sim, 600, "the canaries", |sim| settled(sim, "canary")).await;
    release(&sim).await;
    assert_eq!(["worker-0", "worker-2"].map(capacity), ["250", "500"]);
    label(&sim, "worker-0", "canary", Value::Null).await;
    until(&sim, 60, "a second reboot", |sim| sim.reboot_counts()["worker-0"] == 2).await;
    assert_eq!(booted_with(&sim, "worker-0"), [250, 500]);
    assert_eq!(booted_with(&sim, "worker-2"), [500]);
}

/// upstream: generated-configs-come-and-go
#[tokio::test(start_paused = true)]
async fn generated_configs_keep_the_hash_and_outlive_their_pool_until_the_next_release() {
    let sim = after_a_hop(ClusterShape::default()).await;
    assert!(same_hash(&sim));
    let sources = pool(&sim, "canary")["spec"]["configuration"]["source"].to_string();
    assert!(sources.contains("98-canary-generated-kubelet"), "{sources}");
    for name in ["worker-0", "worker-1"] {
        label(&sim, name, "canary", Value::Null).await;
    }
    release(&sim).await;
    delete_pool(&sim, "canary").await;
    advance_minutes(&sim, 60).await;
    assert_eq!(generated(&sim, "canary"), [true, true]);
    crate::support::acknowledge(&sim).await;
    hop(&sim, "4.18.5").await;
    assert_eq!(generated(&sim, "canary"), [false, false]);
}

#[tokio::test(start_paused = true)]
async fn a_rollout_of_the_control_plane_generates_them_too() {
    let sim = calm();
    with_canaries(&sim).await;
    let spec = json!({ "kernelArguments": ["quiet"] });
    add_config(&sim, "99-master-quiet", "master", spec).await;
    until(&sim, 5, "the configs", |sim| generated(sim, "canary") == [true, true]).await;
}

#[tokio::test(start_paused = true)]
async fn deleting_a_kubelet_config_restores_the_defaults() {
    let sim = start(ClusterShape::default().with_max_pods("worker", 500), vec![]);
    advance_minutes(&sim, 30).await;
    assert!(sim.reboots().is_empty(), "{:?}", sim.reboots());
    get(&sim, &KUBELETCONFIGS, None, "worker-max-pods");
    let path = format!("{API}/kubeletconfigs/worker-max-pods");
    send(&sim, Method::DELETE, &path, None).await;
    advance_minutes(&sim, 2).await;
    until(&sim, 600, "the workers", |sim| rolled_out(sim, "worker")).await;
    assert_eq!(booted_with(&sim, "worker-0"), [250]);
    assert!(booted_with(&sim, "infra-0").is_empty());
}

/// upstream: render-degraded-at-restart
#[tokio::test(start_paused = true)]
async fn pools_are_degraded_for_seconds_if_the_generator_starts_late() {
    let mut shape = ClusterShape::default();
    shape.timing.render_degraded = 1.0;
    let sim = start(shape, vec![]);
    prepare(&sim).await;
    request_update(&sim, "4.17.11").await;
    let is = |kind: &'static str, status: &'static str| {
        move |sim: &Sim| condition_status(&pool(sim, "worker"), kind) == status
    };
    let from = until(&sim, 24 * 60, "the failure", is("RenderDegraded", "True")).await;
    let (_, _, message) = condition(&pool(&sim, "worker"), "RenderDegraded");
    assert!(
        message.contains("97-worker-generated-kubelet generated by older version"),
        "{message}"
    );
    until(&sim, 1, "the render", is("RenderDegraded", "False")).await;
    assert_eq!(
        condition(&pool(&sim, "worker"), "Degraded"),
        ("True".into(), String::new(), String::new())
    );
    let to = until(&sim, 1, "the recovery", is("Degraded", "False")).await;
    assert!(to - from <= TimeDelta::seconds(21), "{}", to - from);
}

/// upstream: os-image-overridden
#[tokio::test(start_paused = true)]
async fn nodes_with_their_own_image_keep_their_kubelet_until_it_is_rebuilt() {
    let mut shape = ClusterShape::default();
    shape.add_ons.own_system_image = vec!["worker".into()];
    let sim = start(shape, vec![]);
    let system = |name| {
        let info = &node(&sim, name)["status"]["nodeInfo"];
        [info["kubeletVersion"].clone(), info["osImage"].clone()]
    };
    let old = system("worker-0");
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    release(&sim).await;
    let rendered = get(&sim, &MACHINECONFIGS, None, &target(&sim, "worker"));
    let source = get(&sim, &MACHINECONFIGS, None, "60-worker-own-system");
    assert_eq!(rendered["spec"]["osImageURL"], source["spec"]["osImageURL"]);
    assert_eq!(rendered["metadata"]["annotations"][OVERRIDDEN], "true");
    assert_eq!(sim.reboot_counts()["worker-0"], 1);
    assert_eq!(["worker-0", "infra-0"].map(system), [old.clone(), old.clone()]);
    assert_ne!(system("master-0"), old);
    let spec = json!({ "osImageURL": "registry.example.com/rebuilt@sha256:0a" });
    add_config(&sim, "61-worker-rebuilt", "worker", spec).await;
    advance_minutes(&sim, 2).await;
    until(&sim, 600, "the workers", |sim| rolled_out(sim, "worker")).await;
    assert_eq!(system("worker-0"), system("master-0"));
}

fn release_of_target(sim: &Sim, pool: &str) -> Value {
    let rendered = get(sim, &MACHINECONFIGS, None, &target(sim, pool));
    assert_eq!(rendered["spec"]["fips"], false);
    rendered["metadata"]["annotations"]["machineconfiguration.openshift.io/release-image-version"]
        .clone()
}

#[tokio::test(start_paused = true)]
async fn an_update_completes_without_the_pool_of_a_failed_kubelet_config() {
    let sim = with_hazard(small(), 132);
    advance_minutes(&sim, 1).await;
    let before = pool(&sim, "worker")["status"]["conditions"].clone();
    hop(&sim, "4.16.25").await;
    assert_eq!(pool(&sim, "worker")["status"]["conditions"], before);
    assert_eq!(release_of_target(&sim, "worker"), "4.16.21");
    assert_eq!(release_of_target(&sim, "infra"), "4.16.25");

    let repair = json!({ "spec": { "kubeletConfig": { "featureGates": null } } });
    patch(&sim, &format!("{API}/kubeletconfigs/worker-reserve"), repair).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(release_of_target(&sim, "worker"), "4.16.25");
    let config = get(&sim, &KUBELETCONFIGS, None, "worker-reserve");
    let kinds = [0, 1].map(|index| config["status"]["conditions"][index]["type"].clone());
    assert_eq!(kinds, ["Failure", "Success"]);
}

#[tokio::test(start_paused = true)]
async fn a_pool_renders_only_if_its_runtime_configs_have_succeeded() {
    let labels = json!({ "pools.operator.machineconfiguration.openshift.io/worker": "" });
    let workers = json!({ "matchLabels": labels });
    for (version, selector, pids, annotation, renders) in [
        ("4.16.21", &workers, 4096, "note", true),
        ("4.16.21", &workers, 4096, "sim.windlass.dev/unobserved", false),
        ("4.16.21", &workers, 5, "note", false),
        ("4.16.21", &json!({}), 4096, "note", false),
        ("4.16.21", &Value::Null, 4096, "note", true),
        ("4.13.21", &workers, 5, "note", true),
    ] {
        let sim = start(small().with_version(version), vec![]);
        let before = target(&sim, "worker");
        let config = json!({
            "metadata": { "name": "limits", "annotations": { annotation: "" } },
            "spec": {
                "machineConfigPoolSelector": selector,
                "containerRuntimeConfig": { "pidsLimit": pids },
            },
        });
        let path = format!("{API}/containerruntimeconfigs");
        send(&sim, Method::POST, &path, Some(config.clone())).await;
        add_config(&sim, "50-quiet", "worker", json!({ "kernelArguments": ["quiet"] })).await;
        advance_minutes(&sim, 1).await;
        assert_eq!(target(&sim, "worker") != before, renders, "{version} {config}");
    }
}
