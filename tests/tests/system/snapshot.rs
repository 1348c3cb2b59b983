//! Snapshots end to end: from cluster to file to rehearsal.

use std::path::{Path, PathBuf};
use std::process::Output;

use anyhow::{Context, Result, ensure};
use chrono::Utc;
use serde_json::{Value, json};
use windlass_sim::snapshot::SnapshotFile;
use windlass_sim::store::resources::{
    CLUSTERVERSIONS, MACHINECONFIGPOOLS, MACHINEHEALTHCHECKS, NODES, PDBS, PODS, SECRETS,
};
use windlass_sim::store::{ResourceType, Store};
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_tests::command::output_of;
use windlass_tests::{Fixture, ServedCluster, soaking};

/// Must not appear in any file.
const SECRET: &str = "hunter2-correct-horse";

async fn start(shape: ClusterShape) -> ServedCluster {
    start_at(shape, 1.0).await
}

async fn start_at(shape: ClusterShape, speed: f64) -> ServedCluster {
    let now = shape.copied.as_ref().map_or_else(Utc::now, |copied| copied.taken);
    Fixture::of(shape).beginning_at(now).speed(speed).listening().await
}

async fn windlass(served: &ServedCluster, args: &[&str]) -> Output {
    output_of(served.command(&served.path("journal")).args(args)).await
}

/// Takes a snapshot and returns its path.
async fn take_snapshot(served: &ServedCluster) -> Result<PathBuf> {
    let output = windlass(served, &["snapshot"]).await;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let path = served.path("cluster.yaml");
    std::fs::write(&path, &output.stdout)?;
    Ok(path)
}

async fn plan(served: &ServedCluster) -> Result<Value> {
    let output = windlass(served, &["plan", "eus-update", "--to", "4.18", "-o", "json"]).await;
    serde_json::from_slice(&output.stdout)
        .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Puts the secret wherever careless people put theirs.
fn plant(store: &Store) -> Result<()> {
    let ns = "openshift-kube-apiserver-operator";
    let signer = "kube-apiserver-to-kubelet-signer";
    store.modify(&SECRETS, Some(ns), signer, |s| {
        s["data"]["tls.key"] = json!(SECRET);
    })?;
    for pod in store.list(&PODS) {
        let ns = text(&pod, "/metadata/namespace").to_owned();
        let name = text(&pod, "/metadata/name").to_owned();
        store.modify(&PODS, Some(&ns), &name, |pod| {
            pod["spec"]["containers"][0]["env"] = json!([{ "name": "PASSWORD", "value": SECRET }]);
            pod["spec"]["containers"][0]["args"] = json!([format!("--password={SECRET}")]);
            pod["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"] =
                json!(SECRET);
        })?;
    }
    for node in store.list(&NODES) {
        store.modify(&NODES, None, text(&node, "/metadata/name"), |node| {
            node["status"]["images"] = json!([{ "names": [SECRET] }]);
            node["metadata"]["managedFields"] = json!([{ "manager": SECRET }]);
        })?;
    }
    Ok(())
}

fn text<'a>(object: &'a Value, at: &str) -> &'a str {
    object.pointer(at).and_then(Value::as_str).unwrap_or_default()
}

/// Some fields of all objects of a kind, in order.
fn fields(store: &Store, resource: &ResourceType, paths: &[&str]) -> Vec<Vec<Value>> {
    let fields = |object: &Value| {
        paths.iter().map(|path| object.pointer(path).cloned().unwrap_or_default()).collect()
    };
    let mut all: Vec<Vec<Value>> =
        store.list(resource).iter().map(|object| fields(object)).collect();
    all.sort_by_key(|fields| json!(fields).to_string());
    all
}

/// A plan's steps, timed in microseconds from the first, because the two plans are made at
/// different times.
fn steps_from_the_first(plan: &Value) -> Vec<Value> {
    let mut steps = plan["steps"].as_array().cloned().unwrap_or_default();
    let at = |step: &Value| step["expected_at"].as_i64().expect("a moment");
    let first = at(steps.first().expect("a plan has steps"));
    for step in &mut steps {
        step["expected_at"] = json!(at(step) - first);
        step["expected_at_utc"] = json!(null);
    }
    steps
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_round_trips_through_its_snapshot() -> Result<()> {
    let mut shape = ClusterShape { seed: 5, ..ClusterShape::default() };
    shape.pools[0].max_unavailable = "50%".to_owned();
    let real = start(shape).await;
    plant(real.sim.store())?;
    let path = take_snapshot(&real).await?;
    let file = std::fs::read_to_string(&path)?;
    assert!(
        !file.contains(SECRET)
            && !file.contains("managedFields")
            && !file.contains("quay.io/harbour"),
        "it leaks"
    );

    let copy = start(SnapshotFile::load(&path)?.shape(99)).await;
    let same = |resource: &ResourceType, paths: &[&str]| {
        let one = fields(real.sim.store(), resource, paths);
        let other = fields(copy.sim.store(), resource, paths);
        assert_eq!(one, other, "{}", resource.plural);
        assert!(!one.is_empty(), "{}", resource.plural);
    };
    same(
        &NODES,
        &[
            "/metadata/name",
            "/metadata/labels",
            "/spec/taints",
            "/status/allocatable",
            "/status/nodeInfo/kubeletVersion",
        ],
    );
    same(
        &MACHINECONFIGPOOLS,
        &[
            "/metadata/name",
            "/spec/maxUnavailable",
            "/spec/nodeSelector",
            "/spec/paused",
            "/status/machineCount",
        ],
    );
    same(
        &PODS,
        &[
            "/metadata/namespace",
            "/metadata/name",
            "/spec/nodeName",
            "/metadata/ownerReferences/0/kind",
        ],
    );
    same(&PDBS, &["/metadata/namespace", "/metadata/name", "/spec", "/status/disruptionsAllowed"]);
    same(&MACHINEHEALTHCHECKS, &["/metadata/name", "/spec"]);
    let one = plan(&real).await?;
    let other = plan(&copy).await?;
    assert_eq!(one["cluster"], other["cluster"]);
    assert_eq!(steps_from_the_first(&one), steps_from_the_first(&other));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_cluster_is_rehearsed_from_its_snapshot() -> Result<()> {
    let size = if soaking() { "3+59" } else { "3+20" };
    let mut shape = ClusterShape::default().with_nodes(size)?;
    shape.workloads_per_node = 2;
    shape.pools[0].max_unavailable = "10%".to_owned();
    let real = start(shape).await;
    let path = take_snapshot(&real).await?;
    let from = path.to_string_lossy();
    let output = windlass(
        &real,
        &["rehearse", "--from", &from, "--faults", "F7", "eus-update", "-o", "json"],
    )
    .await;
    let talk = String::from_utf8_lossy(&output.stderr);
    let report: Value =
        serde_json::from_slice(&output.stdout).with_context(|| talk.clone().into_owned())?;
    assert_eq!(
        (output.status.code(), &report["state"]),
        (Some(0), &json!("completed")),
        "{report}"
    );
    let rebooted = report["reboots"].as_object().context("reboots by node")?;
    let nodes: Vec<String> = real.sim.reboot_counts().into_keys().collect();
    assert_eq!(rebooted.keys().cloned().collect::<Vec<_>>(), nodes);
    assert!(talk.contains("note: the update graph is not in the snapshot"), "{talk}");
    Ok(())
}

/// Updates a cluster with a different seed and a paused pool until a node drains.
async fn in_the_middle_of_an_update() -> Result<ServedCluster> {
    let version = "4.16.21-rc.1".to_owned();
    let channel = "eus-4.18".to_owned();
    let mut shape = ClusterShape { seed: 2, version, channel, ..ClusterShape::default() };
    shape.timing.operators_minutes = 5.0;
    shape.pools[1].paused = true;
    let served = start_at(shape, 900.0).await;
    let release = |version: &str| {
        served.sim.update_document("eus-4.18")["nodes"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|node| node["version"] == version)
            .map(|node| node["payload"].clone())
            .context("the release")
    };
    let update = json!({ "version": "4.17.11", "image": release("4.17.11")? });
    served.sim.store().modify(&CLUSTERVERSIONS, None, "version", |version| {
        version["spec"]["desiredUpdate"] = update;
    })?;
    let worker_drains = || {
        served.sim.store().list(&NODES).iter().any(|node| {
            text(node, "/metadata/name").starts_with("worker-")
                && node["spec"]["unschedulable"] == true
        })
    };
    for _ in 0..600 {
        if worker_drains() {
            return Ok(served);
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    anyhow::bail!("no worker was drained")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_taken_during_an_update_starts_with_the_control_plane_done() -> Result<()> {
    let real = in_the_middle_of_an_update().await?;
    let path = take_snapshot(&real).await?;
    let mut taken = SnapshotFile::load(&path)?;
    for version in taken.objects.iter_mut().filter(|object| object["kind"] == "ClusterVersion") {
        // The control plane's part may be over before the snapshot.
        version["status"]["history"][0]["state"] = json!("Partial");
        version["spec"]["overrides"] =
            json!([{ "kind": "Deployment", "name": "x", "namespace": "y", "unmanaged": false }]);
    }
    assert!(
        taken.notes().iter().any(|note| note.contains("starts with 4.17.11 installed")),
        "{:?}",
        taken.notes()
    );
    let sim = Sim::start(taken.shape(7), Scenario::calm(), SimClock::new(Utc::now(), 1.0))?;
    let version = sim.store().get(&CLUSTERVERSIONS, None, "version").context("the version")?;
    assert_eq!(version["status"]["observedGeneration"], version["metadata"]["generation"]);
    assert_eq!(version["spec"]["clusterID"], real.sim.cluster_id());
    assert_eq!(version["status"]["history"][0]["state"], "Completed");
    assert_eq!(version["status"]["history"][0]["version"], version["status"]["desired"]["version"]);
    let pool = |name: &str| sim.store().get(&MACHINECONFIGPOOLS, None, name).expect("a pool");
    let settled = |name: &str| {
        pool(name)["status"]["configuration"]["name"] == pool(name)["spec"]["configuration"]["name"]
    };
    assert!(settled("master") && !settled("infra"), "the paused pool keeps its release");
    for node in sim.store().list(&NODES) {
        let name = text(&node, "/metadata/name");
        let kubelet = text(&node, "/status/nodeInfo/kubeletVersion");
        assert!(node["spec"]["unschedulable"].is_null(), "{name} is cordoned");
        // How many workers were done depends on the moment of the snapshot.
        if name.starts_with("worker-") {
            continue;
        }
        assert_eq!(
            kubelet.starts_with("v1.29."),
            name.starts_with("infra-"),
            "{name} runs {kubelet}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_any_id_is_rehearsed_from_its_snapshot() -> Result<()> {
    let real = start(ClusterShape {
        seed: 2,
        version: "4.16.0-rc.4".to_owned(),
        ..ClusterShape::default()
    })
    .await;
    let path = take_snapshot(&real).await?;
    let output = windlass(
        &real,
        &["rehearse", "--from", &path.to_string_lossy(), "cluster-update", "--to", "latest"],
    )
    .await;
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn assert_refused(path: &Path, content: &str, expect: &[&str]) {
    std::fs::write(path, content).expect("a writable file");
    let error = SnapshotFile::load(path).map(|_| ()).expect_err("it is refused").to_string();
    assert!(expect.iter().all(|part| error.contains(part)), "{error}");
}

fn assert_required_objects(path: &Path, good: &Value) {
    for (kind, expect) in [
        ("ClusterVersion", "it has no ClusterVersion"),
        ("MachineConfigPool", "it has no MachineConfigPool master"),
        ("Node", "its pool master has no nodes"),
    ] {
        let mut value = good.clone();
        value["objects"].as_array_mut().expect("a list").retain(|o| o["kind"] != kind);
        assert_refused(path, &value.to_string(), &[expect]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_snapshot_is_refused_with_the_error_location() -> Result<()> {
    let real = start(ClusterShape::default()).await;
    let good: Value = serde_json::to_value(SnapshotFile::load(&take_snapshot(&real).await?)?)?;
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("cluster.yaml");
    let check = |content: &str, expect: &[&str]| assert_refused(&path, content, expect);
    let edited = |edit: &dyn Fn(&mut Value)| {
        let mut value = good.clone();
        edit(&mut value);
        value.to_string()
    };
    check(
        "apiVersion: v1\nkind: List\nitems: []\n",
        &["it has no objects", "windlass snapshot > FILE"],
    );
    check("windlass: cluster-snapshot\nobjects: [}\n", &["line 2"]);
    check(&edited(&|v| v["windlass"] = json!("cluster")), &["not \"cluster-snapshot\""]);
    check(
        &edited(&|v| v["format"] = json!(7)),
        &["it has format 7, but this windlass supports format 1"],
    );
    check(
        &edited(&|v| {
            drop(v["objects"][3]["metadata"].as_object_mut().map(|m| m.remove("name")));
        }),
        &["objects[3]", "metadata.name"],
    );
    check(
        &edited(&|v| v["objects"][2]["spec"] = json!([])),
        &["objects[2]", "spec is not a mapping"],
    );
    check(
        &edited(&|v| v["objects"][2] = v["objects"][1].clone()),
        &["objects[2] is a duplicate of objects[1]: ClusterOperator"],
    );
    check(
        &edited(&|v| v["objects"][0]["status"]["desired"]["version"] = json!("latest")),
        &["status.desired.version", "latest"],
    );
    // Each of these once caused a later panic or an unbounded cluster.
    let endless = edited(&|v| {
        v["objects"][0]["status"]["desired"]["version"] = json!("4.18446744073709551615.0");
    });
    check(&endless, &["status.desired.version", "not a release"]);
    check(
        &edited(&|v| v["taken"] = json!("-262143-01-01T00:00:00Z")),
        &["it can't have been taken at -262143-01-01"],
    );
    check(
        &edited(&|v| v["objects"][2]["spec"]["replicas"] = json!(u64::MAX)),
        &["replicas, over the limit of 500000"],
    );
    assert_required_objects(&path, &good);
    Ok(())
}

#[test]
fn endless_or_missing_snapshot_file_is_refused() {
    let zero = SnapshotFile::load(Path::new("/dev/zero"))
        .map(|_| ())
        .expect_err("a file without an end is refused");
    assert!(zero.to_string().contains("more than 256 MiB"), "{zero}");
    assert!(
        SnapshotFile::load(Path::new("no-such-file"))
            .is_err_and(|e| e.to_string().contains("no-such-file: No such file"))
    );
}
