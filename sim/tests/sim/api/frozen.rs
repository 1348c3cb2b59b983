//! Objects from a file, served without controllers.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use chrono::DateTime;
use serde_json::{Value, json};
use windlass_sim::store::resources;
use windlass_sim::{ApiService, FrozenCluster, SimClock};

use crate::api::harness::{ApiHarness, MERGE};

const DOCUMENTS: &str = "\
---
apiVersion: config.openshift.io/v1
kind: ClusterVersion
metadata: {name: version, generation: 4, uid: a-uid, creationTimestamp: \"2025-02-03T04:05:06Z\", resourceVersion: \"812\"}
spec: {channel: stable-4.18, clusterID: 3ba11aa4-3a62-47d1-9158-ec54d4c49e1d}
status: {observedGeneration: 4, availableUpdates: null, desired: {version: 4.18.3, image: \"registry.example/release@sha256:00\"}}
---
apiVersion: v1
kind: List
metadata: {resourceVersion: \"\"}
items:
- apiVersion: v1
  kind: Node
  metadata: {name: worker-0}
  status: {nodeInfo: {kubeletVersion: v1.31.5}}
- apiVersion: v1
  kind: Pod
  metadata: {name: web-1, namespace: shop, ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web, controller: true}]}
  spec: {nodeName: worker-0, containers: [{name: web}]}
  status: {phase: Running}
- apiVersion: apps/v1
  kind: ReplicaSet
  metadata: {name: web, namespace: shop}
  spec: {replicas: 1}
- apiVersion: route.example.io/v1
  kind: Route
  metadata: {name: web, namespace: shop}
";

fn write(dir: &Path, content: &str) -> Result<std::path::PathBuf> {
    let path = dir.join("cluster.yaml");
    std::fs::write(&path, content)?;
    Ok(path)
}

fn serve(content: &str) -> Result<ApiHarness> {
    let dir = tempfile::tempdir()?;
    let cluster = FrozenCluster::load(&write(dir.path(), content)?)?;
    let service = cluster
        .serve(SimClock::new(DateTime::from_timestamp(1_750_000_000, 0).context("an epoch")?, 1.0));
    Ok(ApiHarness { store: service.store().clone(), service })
}

fn stored(service: &ApiService) -> usize {
    resources::ALL.iter().map(|resource| service.store().list(resource).len()).sum()
}

#[tokio::test]
async fn the_objects_of_a_file_are_served_as_they_are() -> Result<()> {
    let harness = serve(DOCUMENTS)?;
    ensure!(stored(&harness.service) == 4, "no object more");
    let mut version =
        harness.get("/apis/config.openshift.io/v1/clusterversions/version").await?.body;
    let mut written: Value = serde_saphyr::from_multiple::<Value>(DOCUMENTS)?.remove(0);
    for object in [&mut version, &mut written] {
        object["metadata"]["resourceVersion"].take();
    }
    assert_eq!(version, written);
    assert_eq!(harness.get("/version").await?.body["gitVersion"], "v1.31.5");
    let pod = harness.get("/api/v1/namespaces/shop/pods/web-1").await?.body;
    let set = harness.get("/apis/apps/v1/namespaces/shop/replicasets/web").await?.body;
    assert_eq!(pod["metadata"]["ownerReferences"][0]["uid"], set["metadata"]["uid"]);
    ensure!(pod["status"]["phase"] == "Running" && set["metadata"]["uid"].is_string());
    Ok(())
}

#[tokio::test]
async fn a_client_can_act_as_the_operators() -> Result<()> {
    let harness = serve(DOCUMENTS)?;
    let version = "/apis/config.openshift.io/v1/clusterversions/version";
    let asked = harness
        .patch(
            MERGE,
            version,
            &json!({ "spec": { "channel": "stable-4.19" }, "status": { "desired": null } }),
        )
        .await?;
    ensure!(
        asked.body["metadata"]["generation"] == 5
            && asked.body["status"]["desired"]["version"] == "4.18.3"
    );
    let status =
        json!({ "status": { "observedGeneration": 5, "desired": { "version": "4.19.1" } } });
    let played = harness.patch(MERGE, &format!("{version}/status"), &status).await?;
    ensure!(played.code == 200 && played.body["status"]["desired"]["version"] == "4.19.1");
    ensure!(played.body["metadata"]["generation"] == 5);
    let map = json!({ "metadata": { "name": "more" } });
    assert_eq!(
        harness.post("/api/v1/namespaces/shop/configmaps", &map).await?.code,
        201,
        "the namespace has objects"
    );
    assert_eq!(harness.post("/api/v1/namespaces/bank/configmaps", &map).await?.code, 404);
    Ok(())
}

#[tokio::test]
async fn every_form_of_the_same_objects_is_read() -> Result<()> {
    let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "worker-0" } });
    let bare = json!({ "metadata": { "name": "worker-0" } });
    let snapshot = json!({
        "windlass": "cluster-snapshot",
        "format": 1,
        "build": "0.1.0",
        "taken": "2026-01-01T00:00:00Z",
        "objects": [node],
    });
    let forms = [
        node.to_string(),
        json!({ "apiVersion": "v1", "kind": "List", "items": [node] }).to_string(),
        json!({ "apiVersion": "v1", "kind": "NodeList", "items": [bare] }).to_string(),
        snapshot.to_string(),
        "apiVersion: v1\nkind: Node\nmetadata: {name: worker-0}\n---\n\n---\n# nothing\n"
            .to_owned(),
    ];
    for form in forms {
        let harness = serve(&form).with_context(|| form.clone())?;
        ensure!(
            stored(&harness.service) == 1
                && harness.get("/api/v1/nodes/worker-0").await?.code == 200,
            "{form}"
        );
    }
    ensure!(
        stored(&FrozenCluster::default().serve(SimClock::new(DateTime::UNIX_EPOCH, 1.0))) == 0,
        "without a file, none"
    );
    Ok(())
}

#[test]
fn a_bad_file_is_refused_with_its_line() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let check = |content: &str, line: Option<u64>, expect: &str| -> Result<()> {
        let path = write(dir.path(), content)?;
        let error =
            FrozenCluster::load(&path).err().with_context(|| format!("taken: {content}"))?;
        let place = line.map_or_else(String::new, |line| format!(" line {line}"));
        let message = error.to_string();
        ensure!(
            message.starts_with(&format!("{}{place}: ", path.display()))
                && message.contains(expect),
            "{message}"
        );
        ensure!(!error.advice().is_empty());
        Ok(())
    };
    check("", None, "no objects")?;
    check("apiVersion: v1\nkind: List\nitems: []\n", None, "no objects")?;
    check("kind: Node\nmetadata: [}\n", Some(2), "a bracket")?;
    check("{\"kind\": \"Node\",\n 5}", Some(2), "not JSON")?;
    check("error: You must be logged in to the server\n", Some(1), "no apiVersion")?;
    check("apiVersion: v1\nkind: Node\nmetadata: {}\n", Some(1), "Node has no metadata.name")?;
    let list = DOCUMENTS.replace("name: web-1, namespace: shop", "name: web-1");
    check(&list, Some(16), "Pod web-1 has no metadata.namespace")?;
    check(
        &DOCUMENTS.replace("spec: {replicas: 1}", "spec: 1"),
        Some(21),
        "ReplicaSet shop/web: spec is not a mapping",
    )?;
    check(&DOCUMENTS.replace("replicas: 1", "replicas: many"), Some(21), "spec.replicas")?;
    check(
        &format!("{DOCUMENTS}---\napiVersion: v1\nkind: Node\nmetadata: {{name: worker-0}}\n"),
        Some(29),
        "first on line 12",
    )?;
    check("windlass: cluster-snapshot\nformat: 7\nobjects: []\n", Some(1), "format 7")?;
    ensure!(
        FrozenCluster::load(Path::new("no-such-file"))
            .is_err_and(|e| e.advice() == "check the path")
    );
    Ok(())
}

#[test]
fn a_directory_is_read_with_the_newest_of_its_copies() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let inner = dir.path().join("namespaces");
    std::fs::create_dir(&inner)?;
    std::fs::write(inner.join("current.log"), "not: [yaml")?;
    std::os::unix::fs::symlink(dir.path(), inner.join("loop"))?;
    write(dir.path(), &DOCUMENTS.repeat(2))?;
    write(&inner, DOCUMENTS)?;
    assert_eq!(FrozenCluster::load(dir.path())?.len(), 4);

    let newer = DOCUMENTS.replace("812", "1812").replace("stable", "fast");
    write(&inner, &newer)?;
    let cluster = FrozenCluster::load(dir.path())?;
    let version = cluster.of(&resources::CLUSTERVERSIONS).next();
    assert_eq!(version.context("one")?["spec"]["channel"], "fast-4.18");
    Ok(())
}
