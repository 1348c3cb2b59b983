//! Administrator helpers that use a simulated cluster's API like any other client.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use http::{Method, Request};
use http_body_util::{BodyExt, Full};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, AttachParams};
use serde_json::{Value, json};
use windlass_sim::scenario::{Scenario, When, WorldFault};
use windlass_sim::shape::PoolShape;
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{CLUSTERVERSIONS, MACHINECONFIGPOOLS, NODES, PODS};
use windlass_sim::{ClusterShape, Sim, SimClock, hazards};

/// The API path of the ClusterVersion.
pub const VERSION: &str = "/apis/config.openshift.io/v1/clusterversions/version";

/// A default cluster without faults.
pub fn calm() -> Sim {
    start(ClusterShape::default(), vec![])
}

/// A cluster of this shape with these faults.
pub fn start(shape: ClusterShape, world: Vec<WorldFault>) -> Sim {
    let epoch = DateTime::parse_from_rfc3339("2026-03-02T06:00:00Z").expect("a time").to_utc();
    let scenario = Scenario { world, ..Scenario::calm() };
    Sim::start(shape, scenario, SimClock::new(epoch, 1.0)).expect("a shape that can be built")
}

/// Two workers, an empty pool `infra`, and no applications.
pub fn small() -> ClusterShape {
    ClusterShape {
        pools: vec![PoolShape::new("worker", 2), PoolShape::new("infra", 0)],
        workloads_per_node: 0,
        ..ClusterShape::default()
    }
}

/// A cluster of this shape with a hazard.
pub fn with_hazard(mut shape: ClusterShape, number: u8) -> Sim {
    let hazard = hazards::numbered(number).expect("a hazard of that number");
    (hazard.apply)(&mut shape);
    start(shape, (hazard.scenario)().world)
}

/// Sends a request with a bearer token. Returns the status and the body, as a string if it is not
/// JSON; `None` if the connection broke.
pub async fn call(
    sim: &Sim,
    method: Method,
    path: &str,
    token: &str,
    body: &Value,
) -> Option<(u16, Value)> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", "application/json")
        .header("authorization", format!("Bearer {token}"))
        .body(Full::from(body.to_string()))
        .expect("a request");
    let (head, body) = sim.service().handle(request).await.ok()?.into_parts();
    let bytes = body.collect().await.expect("a body").to_bytes();
    let body = serde_json::from_slice(&bytes);
    let body = body.unwrap_or_else(|_| json!(String::from_utf8_lossy(&bytes)));
    Some((head.status.as_u16(), body))
}

/// Sends a merge patch and returns the object.
pub async fn patch(sim: &Sim, path: &str, body: Value) -> Value {
    send(sim, Method::PATCH, path, Some(body)).await
}

/// Sends a request that must succeed; returns the response.
pub async fn send(sim: &Sim, method: Method, path: &str, body: Option<Value>) -> Value {
    let media =
        if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", media)
        .header("user-agent", "test")
        .body(Full::from(body.map_or_else(String::new, |b| b.to_string())))
        .expect("a request");
    let reply = sim.service().handle(request).await.expect("a reply");
    let status = reply.status();
    let bytes = reply.into_body().collect().await.expect("a body").to_bytes();
    assert!(status.is_success(), "{path}: {status}: {}", String::from_utf8_lossy(&bytes));
    serde_json::from_slice(&bytes).expect("JSON")
}

/// Requests an update by version and digest.
pub async fn request_update(sim: &Sim, version: &str) {
    let graph = ClusterShape::default().update_graph();
    let image = graph.release(version).expect("a release of the graph").image();
    patch(
        sim,
        VERSION,
        json!({ "spec": { "desiredUpdate": { "version": version, "image": image } } }),
    )
    .await;
}

pub async fn set_channel(sim: &Sim, channel: &str) {
    patch(sim, VERSION, json!({ "spec": { "channel": channel } })).await;
}

/// Pauses or unpauses a pool.
pub async fn pause(sim: &Sim, pool: &str, paused: bool) {
    let path = format!("/apis/machineconfiguration.openshift.io/v1/machineconfigpools/{pool}");
    patch(sim, &path, json!({ "spec": { "paused": paused } })).await;
}

/// A machine-config annotation of a node; empty if it has none.
pub fn noted_on(sim: &Sim, name: &str, key: &str) -> String {
    let key = format!("machineconfiguration.openshift.io/{key}");
    let value = &node(sim, name)["metadata"]["annotations"][key];
    value.as_str().unwrap_or_default().to_owned()
}

/// Gives a node the target of this pool, and an image. Null removes the image.
pub async fn choose(sim: &Sim, node: &str, of_pool: &str, image: Value) {
    let target = &pool(sim, of_pool)["spec"]["configuration"]["name"];
    let annotations = json!({
        "machineconfiguration.openshift.io/desiredConfig": target,
        "machineconfiguration.openshift.io/desiredImage": image,
    });
    let body = json!({ "metadata": { "annotations": annotations } });
    patch(sim, &format!("/api/v1/nodes/{node}"), body).await;
}

/// Pauses or unpauses the workers' health check.
pub async fn pause_health_check(sim: &Sim, paused: bool) {
    let path = "/apis/machine.openshift.io/v1beta1/namespaces/openshift-machine-api/machinehealthchecks/worker-health";
    let value = if paused { json!("") } else { Value::Null };
    patch(
        sim,
        path,
        json!({ "metadata": { "annotations": { "cluster.x-k8s.io/paused": value } } }),
    )
    .await;
}

/// Acknowledges the gate of 4.17.
pub async fn acknowledge(sim: &Sim) {
    let path = "/api/v1/namespaces/openshift-config/configmaps/admin-acks";
    patch(sim, path, json!({ "data": { "ack-4.17-kube-1.31-api-removals-in-4.18": "true" } }))
        .await;
}

pub fn version(sim: &Sim) -> Value {
    (*sim.store().get(&CLUSTERVERSIONS, None, "version").expect("there is one")).clone()
}

pub fn pool(sim: &Sim, name: &str) -> Value {
    get(sim, &MACHINECONFIGPOOLS, None, name)
}

pub fn node(sim: &Sim, name: &str) -> Value {
    get(sim, &NODES, None, name)
}

/// An object that must exist.
pub fn get(sim: &Sim, r: &ResourceType, ns: Option<&str>, name: &str) -> Value {
    (*sim.store().get(r, ns, name).expect("the object is there")).clone()
}

/// Everything that an EUS-to-EUS update does before its first hop.
pub async fn prepare(sim: &Sim) {
    pause_health_check(sim, true).await;
    set_channel(sim, "eus-4.18").await;
    for name in ["infra", "worker"] {
        pause(sim, name, true).await;
    }
    advance_minutes(sim, 1).await;
}

/// Requests an update and waits for the control plane to complete it.
pub async fn hop(sim: &Sim, to: &str) {
    request_update(sim, to).await;
    until(sim, 48 * 60, to, |sim| completed(sim, to)).await;
}

/// Unpauses and waits for each pool in turn, then unpauses the health check.
pub async fn release(sim: &Sim) {
    for name in ["infra", "worker"] {
        pause(sim, name, false).await;
        until(sim, 48 * 60, name, |sim| rolled_out(sim, name)).await;
    }
    pause_health_check(sim, false).await;
}

/// A whole EUS-to-EUS update as an administrator does it by hand.
pub async fn eus_update(sim: &Sim) {
    prepare(sim).await;
    hop(sim, "4.17.11").await;
    acknowledge(sim).await;
    hop(sim, "4.18.5").await;
    release(sim).await;
}

/// A condition's status, reason and message.
pub fn condition(object: &Value, kind: &str) -> (String, String, String) {
    let found = object["status"]["conditions"]
        .as_array()
        .and_then(|all| all.iter().find(|c| c["type"] == kind));
    let field = |key: &str| found.and_then(|c| c[key].as_str()).unwrap_or_default().to_owned();
    (field("status"), field("reason"), field("message"))
}

/// The status of a condition.
pub fn condition_status(object: &Value, kind: &str) -> String {
    condition(object, kind).0
}

/// Waits until `done` holds; fails after `limit_minutes` of virtual time.
pub async fn until(
    sim: &Sim,
    limit_minutes: i64,
    what: &str,
    done: impl Fn(&Sim) -> bool,
) -> DateTime<Utc> {
    let deadline = sim.clock().now() + TimeDelta::minutes(limit_minutes);
    let mut changes = sim.store().changes();
    loop {
        changes.borrow_and_update();
        if done(sim) {
            return sim.clock().now();
        }
        assert!(
            sim.clock().now() < deadline,
            "{what}: not after {limit_minutes} minutes: {}",
            version(sim)["status"]["conditions"]
        );
        tokio::select! {
            alive = changes.changed() => alive.expect("the store is there"),
            () = sim.clock().sleep_until(deadline) => {}
        }
    }
}

/// Sleeps in virtual time.
pub async fn advance_minutes(sim: &Sim, minutes: u64) {
    sim.clock().sleep(Duration::from_secs(minutes * 60)).await;
}

/// Whether the latest update is this version and has completed.
pub fn completed(sim: &Sim, version_text: &str) -> bool {
    let newest = &version(sim)["status"]["history"][0];
    newest["version"] == version_text && newest["state"] == "Completed"
}

/// Whether a pool has rolled out its rendered config.
pub fn rolled_out(sim: &Sim, name: &str) -> bool {
    let pool = pool(sim, name);
    pool["spec"]["configuration"]["name"] == pool["status"]["configuration"]["name"]
        && condition_status(&pool, "Updated") == "True"
}

pub fn switch_off(sim: &Sim, node: &str) {
    sim.disturb(WorldFault::NodeOff {
        when: When::default(),
        node: node.to_owned(),
        minutes: None,
    });
}

pub fn switch_on(sim: &Sim, node: &str) {
    sim.disturb(WorldFault::NodeOn { when: When::default(), node: node.to_owned() });
}

/// Runs a command in a pod's first container. Returns `Success`, or what went wrong.
pub async fn exec_outcome(sim: &Sim, ns: &str, pod: &str, line: &str) -> String {
    let pods: Api<Pod> = Api::namespaced(kube::Client::new(sim.service(), ns), ns);
    let how = AttachParams::default();
    match pods.exec(pod, line.split(' '), &how).await {
        Ok(mut process) => {
            let status = process.take_status().expect("a status channel");
            let status = status.await.expect("a status");
            status.message.or(status.status).unwrap_or_default()
        }
        Err(error) => format!("refused: {error}"),
    }
}

/// Like [`exec_outcome`], for a command on a host, through its machine-config daemon.
pub async fn exec_on_host(sim: &Sim, node: &str) -> String {
    let ns = "openshift-machine-config-operator";
    let pods = sim.store().list_in(&PODS, ns);
    let pod = pods.iter().find(|pod| pod["spec"]["nodeName"] == node);
    let pod = pod.and_then(|pod| pod["metadata"]["name"].as_str());
    exec_outcome(sim, ns, pod.expect("a daemon"), "chroot /rootfs hostname").await
}

/// Begins a fault that is written as in a scenario file.
pub fn disturb(sim: &Sim, fault: Value) {
    sim.disturb(serde_json::from_value(fault).expect("it is a fault"));
}
