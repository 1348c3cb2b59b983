//! What the tests of the backup, the restore and the move share.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::hosted::pools::HELD_UNTIL;
use windlass_engine::control::Action;
use windlass_sim::hosted::{Hosted, HostedShape};
use windlass_sim::store::{Preconditions, ResourceType};
use windlass_sim::{ClusterShape, Scenario, Sim, hazards};
use windlass_tests::{RunOutcome, TestCluster};

/// One hosted cluster, with short durations.
pub fn only(name: &str) -> ClusterShape {
    ClusterShape::management(HostedShape::only(name))
}

/// `shop`, `lab` and `web`, at the same pace.
pub fn all_three() -> ClusterShape {
    ClusterShape::management(HostedShape {
        clusters: HostedShape::default().clusters,
        ..HostedShape::only("shop")
    })
}

pub fn hosted_shape(shape: &mut ClusterShape) -> &mut HostedShape {
    shape.hosted.as_mut().unwrap()
}

pub fn with_hazard(mut shape: ClusterShape, number: u8) -> ClusterShape {
    (hazards::numbered(number).unwrap().apply)(&mut shape);
    shape
}

pub fn stage(workflow: &'static str, shape: ClusterShape) -> TestCluster {
    TestCluster::new(workflow, shape, Scenario::default())
}

pub fn input(cluster: &str, mut options: Value) -> Value {
    options["terms"] = json!({"cluster": format!("clusters/{cluster}")});
    options
}

pub fn gates(names: &[&str]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

pub async fn run(cluster: &TestCluster, input: &Value, approved: &[&str]) {
    cluster.run(input, &gates(approved)).await;
}

pub async fn reject(cluster: &TestCluster, gate: &str) {
    let gate = gate.to_owned();
    cluster.send(Action::Reject { gate }).unwrap().unwrap();
    cluster.resume(None).await.unwrap();
}

pub async fn pass_minutes(cluster: &TestCluster, minutes: u64) {
    cluster.sim.clock().sleep(Duration::from_secs(minutes * 60)).await;
}

#[track_caller]
pub fn assert_completed(cluster: &TestCluster) {
    let progress = cluster.progress_log();
    assert_eq!(
        cluster.ending(),
        RunOutcome::Completed,
        "{}; last progress: {:?}",
        cluster.last_failure(),
        progress.last()
    );
    assert_eq!(pending(cluster), [""; 0]);
}

#[track_caller]
pub fn assert_at_gate(cluster: &TestCluster, gate: &str) -> String {
    cluster.assert_at_gate(gate);
    cluster.gate_text(gate)
}

#[track_caller]
pub fn assert_failed(cluster: &TestCluster, expected: &str) {
    let ending = cluster.ending();
    assert!(
        matches!(&ending, RunOutcome::Failed(why) if why.contains(expected)),
        "expected {expected:?}, got {ending:?}"
    );
}

#[track_caller]
pub fn assert_says(text: &str, expected: &str) {
    assert!(text.contains(expected), "expected {expected:?} in: {text}");
}

/// The keys of the run's pending reverts.
pub fn pending(cluster: &TestCluster) -> Vec<String> {
    cluster.state().unwrap().held.into_keys().collect()
}

pub fn hosted(cluster: &TestCluster) -> &Hosted {
    cluster.sim.hosted().unwrap()
}

pub fn resource(sim: &Sim, plural: &str) -> &'static ResourceType {
    sim.store().resources().find(|one| one.plural == plural).unwrap()
}

pub fn objects(sim: &Sim, plural: &str, namespace: &str) -> Vec<Arc<Value>> {
    sim.store().list_in(resource(sim, plural), namespace)
}

pub fn names(sim: &Sim, plural: &str, namespace: &str) -> Vec<String> {
    let name = |object: &Arc<Value>| object["metadata"]["name"].as_str().unwrap().to_owned();
    objects(sim, plural, namespace).iter().map(name).collect()
}

pub fn object(sim: &Sim, plural: &str, namespace: &str, name: &str) -> Arc<Value> {
    sim.store().get(resource(sim, plural), Some(namespace), name).unwrap()
}

pub fn edit(sim: &Sim, plural: &str, namespace: &str, name: &str, change: impl FnOnce(&mut Value)) {
    sim.store().modify(resource(sim, plural), Some(namespace), name, change).unwrap();
}

pub fn delete(sim: &Sim, plural: &str, namespace: &str, name: &str) {
    let resource = resource(sim, plural);
    sim.store().delete(resource, Some(namespace), name, &Preconditions::default()).unwrap();
}

pub async fn blockers(cluster: &TestCluster, input: &Value) -> String {
    cluster.blockers(input).await.unwrap().join("\n")
}

/// The result of a run that has ended.
pub fn result(cluster: &TestCluster) -> String {
    format!("{:?}", cluster.state().unwrap().ended)
}

/// A volume of the hosted cluster's workloads, as the KubeVirt CSI driver makes it.
pub fn add_claim(cluster: &TestCluster, hosted: &str, name: &str, labels: &Value) {
    let claim = json!({
        "metadata": {"namespace": format!("clusters-{hosted}"), "name": name, "labels": labels},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "fast",
            "resources": {"requests": {"storage": "1Gi"}},
        },
    });
    let claims = resource(&cluster.sim, "persistentvolumeclaims");
    cluster.sim.store().create(claims, claim).unwrap();
}

/// Whether Prometheus still has a claim in the hosted cluster.
pub fn has_monitoring_volume(cluster: &TestCluster, name: &str) -> bool {
    let claims = resource(&cluster.sim, "persistentvolumeclaims");
    let api = hosted(cluster).api(name).unwrap();
    !api.store().list_in(claims, "openshift-monitoring").is_empty()
}

/// Leaves a pool as `hosted-update` does, or with only the mark of a hold that has ended.
pub fn mark_pool(cluster: &TestCluster, pool: &str, is_held: bool) {
    edit(&cluster.sim, "nodepools", "clusters", pool, |pool| {
        pool["metadata"]["annotations"]["windlass.dev/paused-at-release"] = json!("earlier");
        if is_held {
            pool["spec"]["pausedUntil"] = json!(HELD_UNTIL);
        }
    });
}

/// The HostedClusters and NodePools that are paused.
pub fn paused(sim: &Sim) -> Vec<String> {
    let all = ["hostedclusters", "nodepools"].map(|plural| objects(sim, plural, "clusters"));
    let paused = all
        .iter()
        .flatten()
        .filter(|one| matches!(one["spec"]["pausedUntil"].as_str(), Some("true" | HELD_UNTIL)));
    paused.map(|one| one["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

/// The writes that went to the management clusters, without the commands in pods.
pub fn writes(cluster: &TestCluster) -> Vec<String> {
    cluster.effects().iter().filter_map(|effect| repeatable(effect)).collect()
}

/// For proofs: commands in pods only read, and uids differ when the timing does.
pub fn repeatable(effect: &str) -> Option<String> {
    let mut parts = effect.split("\"uid\":\"");
    let first = parts.next().unwrap().to_owned();
    let rest = parts.map(|part| part.split_once('"').unwrap().1);
    (!effect.contains("/exec")).then(|| rest.fold(first, |all, part| all + part))
}
