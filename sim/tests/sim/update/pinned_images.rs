//! PinnedImageSets, MachineConfigNodes and a release's image list.

use http::Method;
use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::graph::{Release, release_images};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::shape::AdminGate;
use windlass_sim::store::resources::{CLUSTEROPERATORS, MACHINECONFIGNODES, PODS};

use crate::support::{
    VERSION, advance_minutes, call, completed, condition_status, get, patch, pause,
    pause_health_check, pool, rolled_out, send, set_channel, small, start, until, with_hazard,
};

const SETS: &str = "/apis/machineconfiguration.openshift.io/v1/pinnedimagesets";

/// Pins images on the workers; returns the status code.
async fn pin(sim: &Sim, images: &[String]) -> u16 {
    let images: Vec<Value> = images.iter().map(|name| json!({ "name": name })).collect();
    let labels = json!({ "machineconfiguration.openshift.io/role": "worker" });
    let set = json!({
        "metadata": { "name": "next", "labels": labels },
        "spec": { "pinnedImages": images },
    });
    call(sim, Method::POST, SETS, "", &set).await.expect("a reply").0
}

fn images() -> Vec<String> {
    let all = release_images(&Release::unlisted("4.21.11").image());
    all.into_iter().map(|(_, image)| image).collect()
}

fn report(sim: &Sim, node: &str) -> Value {
    get(sim, &MACHINECONFIGNODES, None, node)["status"]["pinnedImageSets"][0].clone()
}

/// Whether the pool is degraded, and whether the operator allows a minor update.
fn verdict(sim: &Sim) -> [String; 2] {
    let operator = get(sim, &CLUSTEROPERATORS, None, "machine-config");
    [condition_status(&pool(sim, "worker"), "Degraded"), condition_status(&operator, "Upgradeable")]
}

async fn update(sim: &Sim, version: &str) {
    let desired = json!({ "version": version, "image": Release::unlisted(version).image() });
    patch(sim, VERSION, json!({ "spec": { "desiredUpdate": desired } })).await;
    until(sim, 600, version, |sim| completed(sim, version)).await;
}

#[tokio::test(start_paused = true)]
async fn a_paused_pool_pulls_and_reports_a_long_pull_as_an_error() {
    let sim = start(small().with_version("4.20.8"), vec![]);
    pause(&sim, "worker", true).await;
    let config = pool(&sim, "worker")["spec"]["configuration"].clone();
    assert_eq!(pin(&sim, &["quay.io/a/b:latest".into()]).await, 422);
    assert_eq!(pin(&sim, &images()).await, 201);
    advance_minutes(&sim, 1).await;
    let pulling = json!({ "name": "next", "desiredGeneration": 1 });
    assert_eq!(report(&sim, "worker-0"), pulling);
    advance_minutes(&sim, 2).await;
    let error = report(&sim, "worker-0")["lastFailedGenerationError"].to_string();
    assert!(error.contains("incomplete after timeout"), "{error}");
    advance_minutes(&sim, 5).await;
    let done = json!({ "name": "next", "desiredGeneration": 1, "currentGeneration": 1 });
    assert_eq!([report(&sim, "worker-1"), report(&sim, "master-0")], [done, Value::Null]);
    let worker = pool(&sim, "worker");
    assert_eq!(worker["spec"]["pinnedImageSets"], json!([{ "name": "next" }]));
    assert_eq!(worker["spec"]["configuration"], config);
    assert_eq!(worker["status"]["poolSynchronizersStatus"][0]["updatedMachineCount"], 2);
    let revision = sim.store().revision();
    advance_minutes(&sim, 60).await;
    let changes = sim.store().changes_since(revision, usize::MAX).expect("a short log");
    assert!(changes.iter().all(|change| change.resource != MACHINECONFIGNODES));
}

#[tokio::test(start_paused = true)]
async fn a_failed_pull_shows_only_on_the_nodes_and_is_retried() {
    let fault =
        WorldFault::PullFails { when: When::default(), degrades_pool: false, minutes: Some(30.0) };
    let sim = start(small().with_version("4.20.8"), vec![fault]);
    pin(&sim, &images()).await;
    advance_minutes(&sim, 20).await;
    let error = report(&sim, "worker-0")["lastFailedGenerationError"].to_string();
    assert!(error.contains(&images()[0]), "{error}");
    assert_eq!(verdict(&sim), ["False", "True"]);
    advance_minutes(&sim, 20).await;
    assert_eq!(report(&sim, "worker-0")["currentGeneration"], 1);
}

#[tokio::test(start_paused = true)]
async fn the_hazard_blocks_minor_updates_until_the_set_is_deleted() {
    let sim = with_hazard(small(), 70);
    pin(&sim, &images()).await;
    advance_minutes(&sim, 60).await;
    assert_eq!(verdict(&sim), ["True", "False"]);
    send(&sim, Method::DELETE, &format!("{SETS}/next"), None).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(verdict(&sim), ["False", "True"]);
    assert_eq!(report(&sim, "worker-0"), Value::Null);
    assert_eq!(pool(&sim, "worker")["spec"]["pinnedImageSets"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn sets_appear_with_the_update_to_4_20() {
    let sim = start(small().with_version("4.19.8"), vec![]);
    set_channel(&sim, "stable-4.20").await;
    advance_minutes(&sim, 1).await;
    assert_eq!(pin(&sim, &images()).await, 404);
    assert!(sim.store().list(&MACHINECONFIGNODES).is_empty());
    update(&sim, "4.20.11").await;
    assert_eq!(pin(&sim, &images()).await, 201);
    assert_eq!(sim.store().list(&MACHINECONFIGNODES).len(), 5);
}

#[tokio::test(start_paused = true)]
async fn nodes_report_their_configs_through_an_update_from_4_20_to_4_22() {
    let sim = start(small().with_version("4.20.8"), vec![]);
    pause_health_check(&sim, true).await;
    set_channel(&sim, "eus-4.22").await;
    pause(&sim, "worker", true).await;
    let acks = "/api/v1/namespaces/openshift-config/configmaps/admin-acks";
    let gate = AdminGate::api_removals(21).key;
    patch(&sim, acks, json!({ "data": { gate: "true" } })).await;
    advance_minutes(&sim, 1).await;
    update(&sim, "4.21.11").await;
    update(&sim, "4.22.5").await;
    pause(&sim, "worker", false).await;
    until(&sim, 600, "the workers", |sim| rolled_out(sim, "worker")).await;
    let node = get(&sim, &MACHINECONFIGNODES, None, "worker-1");
    assert_eq!(
        node["status"]["configVersion"]["current"],
        pool(&sim, "worker")["spec"]["configuration"]["name"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_release_image_prints_its_image_list() {
    let sim = start(small(), vec![]);
    let container = json!({
        "name": "release",
        "image": Release::unlisted("4.21.11").image(),
        "command": ["cat", "/release-manifests/image-references"],
    });
    let pod = json!({
        "metadata": { "name": "list" },
        "spec": { "restartPolicy": "Never", "containers": [container] },
    });
    let pods = "/api/v1/namespaces/default/pods";
    send(&sim, Method::POST, pods, Some(pod)).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(get(&sim, &PODS, Some("default"), "list")["status"]["phase"], "Succeeded");
    let list = send(&sim, Method::GET, &format!("{pods}/list/log"), None).await;
    assert_eq!(list["spec"]["tags"][0]["from"]["name"], images()[0]);
}
