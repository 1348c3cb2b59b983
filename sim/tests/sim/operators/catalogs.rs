//! CatalogSources, PackageManifests and rendered catalogs.

use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::shape::OlmOperator::{Anchor, Beacon, Dredger, Gantry};
use windlass_sim::shape::OlmTrouble;
use windlass_sim::store::resources::{CATALOGSOURCES, PACKAGEMANIFESTS};

use super::{
    ANCHOR, MARKETPLACE, offered, path, retag, running, seconds, shape, subscription, troubled,
    versions,
};
use crate::support::{advance_minutes, condition, get, patch, until};

/// A catalog's state, and the head of its package if that is listed.
fn shown(sim: &Sim, catalog: &str, package: &str) -> Value {
    let source = get(sim, &CATALOGSOURCES, Some(MARKETPLACE), catalog);
    let manifest = sim.store().get(&PACKAGEMANIFESTS, Some(MARKETPLACE), package);
    let head =
        manifest.map(|one| one["status"]["channels"][0]["currentCSVDesc"]["version"].clone());
    json!([source["status"]["connectionState"]["lastObservedState"], head])
}

#[tokio::test(start_paused = true)]
async fn a_custom_catalog_moves_only_with_its_image_and_ready_says_little() {
    let sim = running(shape(&[Gantry])).await;
    let now = |sim: &Sim| shown(sim, "harbour-operators", "gantry-operator");
    retag(&sim, "4.17.11").await;
    let image = json!({ "spec": { "image": "mirror.example.com/a/operator-index:v4.17" } });
    patch(&sim, &path(MARKETPLACE, "catalogsources", "harbour-operators"), image).await;
    seconds(&sim, 2).await;
    assert_eq!(now(&sim), json!(["READY", "1.0.0"]));
    for next in
        [json!(["TRANSIENT_FAILURE", null]), json!(["READY", null]), json!(["READY", "1.1.0"])]
    {
        until(&sim, 1, &next.to_string(), |sim| now(sim) == next).await;
    }
    advance_minutes(&sim, 2).await;
    assert_eq!(versions(&sim), ["1.1.0"]);
}

#[tokio::test(start_paused = true)]
async fn a_catalog_that_has_stopped_fails_resolution_only_when_its_cache_expires() {
    let sim = troubled(Anchor, OlmTrouble::SlowCatalog).await;
    let failure =
        || condition(&subscription(&sim, ANCHOR, "anchor-operator"), "ResolutionFailed").1;
    retag(&sim, "4.17.11").await;
    advance_minutes(&sim, 25).await;
    let state = shown(&sim, "redhat-operators", "anchor-operator");
    assert_eq!((state, failure()), (json!(["TRANSIENT_FAILURE", null]), String::new()));
    advance_minutes(&sim, 25).await;
    assert_eq!(failure(), "ErrorPreventedResolution");
    advance_minutes(&sim, 75).await;
    assert_eq!(offered(&sim, ANCHOR), ["anchor-operator.v1.1.0"]);
}

#[tokio::test(start_paused = true)]
async fn a_served_cluster_writes_each_catalog_with_its_edges_and_limits() {
    let sim = running(shape(&[Beacon, Dredger])).await;
    let dir = tempfile::tempdir().expect("a directory");
    let server = sim.serve(dir.path(), 0).await.expect("a free port");
    let files = server.catalogs().expect("a directory of catalogs");
    assert_eq!(std::fs::read_dir(files).expect("a directory").count(), 3);
    let text = std::fs::read_to_string(files.join("redhat-operators-v4.17.json")).expect("a file");
    let stream = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
    let all: Vec<Value> = stream.collect::<Result<_, _>>().expect("a stream of JSON");
    assert_eq!(
        all[1]["entries"][3],
        json!({
            "name": "beacon-operator.v2.1.2",
            "replaces": "beacon-operator.v2.1.1",
            "skipRange": ">=2.0.0 <2.1.2",
        })
    );
    let dredger = all.iter().find(|one| one["name"] == "dredger-operator.v5.1.0");
    assert_eq!(
        dredger.expect("a bundle")["properties"][0],
        json!({ "type": "olm.maxOpenShiftVersion", "value": "4.18" })
    );
}
