//! Helpers that use a management cluster as its administrator would.

use std::sync::Arc;
use std::time::Duration;

use http::{Method, Request};
use http_body_util::{BodyExt, Full};
use serde_json::{Value, json};
use windlass_sim::hosted::{Hosted, HostedShape};
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{HOSTEDCLUSTERS, NODEPOOLS, PERSISTENTVOLUMECLAIMS};
use windlass_sim::{ClusterShape, Sim, Store, hazards};

use crate::support::{patch, start};

/// The API path of the namespace of the HostedClusters and NodePools.
pub const CLUSTERS: &str = "/apis/hypershift.openshift.io/v1beta1/namespaces/clusters";

pub fn managing(hosted: HostedShape) -> Sim {
    start(ClusterShape::management(hosted), vec![])
}

/// One hosted cluster, with short durations.
pub fn only(cluster: &str) -> Sim {
    managing(HostedShape::only(cluster))
}

/// One hosted cluster with a hazard.
pub fn staged(number: u8, cluster: &str) -> Sim {
    let hazard = hazards::numbered(number).expect("a hazard");
    let mut shape = ClusterShape::management(HostedShape::only(cluster));
    (hazard.apply)(&mut shape);
    start(shape, (hazard.scenario)().world)
}

pub fn hosted(sim: &Sim) -> &Hosted {
    sim.hosted().expect("a management cluster")
}

/// The objects of a hosted cluster's own API.
pub fn inside(sim: &Sim, cluster: &str) -> Store {
    hosted(sim).api(cluster).expect("a hosted cluster").store().clone()
}

pub fn object(sim: &Sim, r: &ResourceType, ns: &str, name: &str) -> Arc<Value> {
    sim.store().get(r, Some(ns), name).expect("an object")
}

pub fn cluster(sim: &Sim, name: &str) -> Arc<Value> {
    object(sim, &HOSTEDCLUSTERS, "clusters", name)
}

pub fn pool(sim: &Sim, name: &str) -> Arc<Value> {
    object(sim, &NODEPOOLS, "clusters", name)
}

pub fn add_claim(store: &Store, ns: &str, name: &str, class: &str) {
    let claim = json!({
        "metadata": { "name": name, "namespace": ns },
        "spec": { "storageClassName": class, "resources": { "requests": { "storage": "8Gi" } } },
    });
    store.create(&PERSISTENTVOLUMECLAIMS, claim).expect("a claim");
}

/// A condition; null if there is none.
pub fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    let mut all = object["status"]["conditions"].as_array().into_iter().flatten();
    all.find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
}

/// A condition's status and reason, as `False Blocked`.
pub fn state(object: &Value, kind: &str) -> String {
    let word = |field: &str| condition(object, kind)[field].as_str().unwrap_or_default();
    format!("{} {}", word("status"), word("reason")).trim().to_owned()
}

/// Merges into the spec of `hostedclusters/NAME` or `nodepools/NAME`.
pub async fn set(sim: &Sim, what: &str, spec: Value) {
    patch(sim, &format!("{CLUSTERS}/{what}"), json!({ "spec": spec })).await;
}

/// Asks `hostedclusters/NAME` or `nodepools/NAME` for a release.
pub async fn request(sim: &Sim, what: &str, version: &str) {
    let image = hosted(sim).image(version).expect("a release");
    set(sim, what, json!({ "release": { "image": image } })).await;
}

pub async fn pass(sim: &Sim, minutes: u64) {
    sim.clock().sleep(Duration::from_secs(minutes * 60)).await;
}

/// Waits up to three hours, looking every second.
pub async fn until(sim: &Sim, what: &str, mut holds: impl FnMut() -> bool) {
    let limit = sim.clock().elapsed() + Duration::from_hours(3);
    while !holds() {
        assert!(sim.clock().elapsed() < limit, "waited in vain until {what}");
        sim.clock().sleep(Duration::from_secs(1)).await;
    }
}

/// Sends any request; returns the status and body, or `None` without a connection.
pub async fn attempt(sim: &Sim, method: Method, path: &str, body: Value) -> Option<(u16, Value)> {
    let media =
        if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", media)
        .body(Full::from(body))
        .expect("a request");
    let reply = sim.service().handle(request).await.ok()?;
    let code = reply.status().as_u16();
    let bytes = reply.into_body().collect().await.expect("a body").to_bytes();
    Some((code, serde_json::from_slice(&bytes).unwrap_or_default()))
}

/// The status of a GET, or `None` without a connection.
pub async fn status_of(sim: &Sim, path: &str) -> Option<u16> {
    attempt(sim, Method::GET, path, Value::Null).await.map(|(code, _)| code)
}
