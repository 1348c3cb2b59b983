//! Runs of the etcd workflows on the hosted cluster `shop`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_engine::{Before, RunEnd};
use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::etcd::{EtcdRecovery, EtcdShape, EtcdState, HostedEtcd};
use windlass_sim::store::resources::{
    DEPLOYMENTS, HOSTEDCLUSTERS, PERSISTENTVOLUMECLAIMS, PODS, STATEFULSETS,
};
use windlass_sim::{ClusterShape, Scenario, Sim};
use windlass_tests::{TestCluster, on_activity};

pub(super) const BACKUP: &str = "hosted-backup";
pub(super) const REPLACE: &str = "hosted-etcd-replace";
pub(super) const RESTORE: &str = "hosted-etcd-restore";
pub(super) const PLANE: &str = "clusters-shop";
pub(super) const MEMBERS: [&str; 3] = ["etcd-0", "etcd-1", "etcd-2"];
pub(super) const RESTORE_GATES: [&str; 2] = ["restore-etcd", "resume-writers"];
pub(super) const REPLACE_GATES: [&str; 1] = ["delete-member-etcd-2"];

/// An etcd whose operator has given up, or does not repair.
pub(super) fn unattended(state: EtcdState) -> EtcdShape {
    EtcdShape {
        state,
        recovery: if state == EtcdState::Healthy {
            EtcdRecovery::Disabled
        } else {
            EtcdRecovery::Failing
        },
        ..EtcdShape::default()
    }
}

pub(super) fn shape(etcd: EtcdShape) -> ClusterShape {
    let mut hosted = HostedShape::only("shop");
    hosted.cluster_mut("shop").etcd = etcd;
    ClusterShape::management(hosted)
}

pub(super) fn cluster(workflow: &'static str, etcd: EtcdShape) -> TestCluster {
    TestCluster::new(workflow, shape(etcd), Scenario::default())
}

pub(super) fn etcd(sim: &Sim) -> HostedEtcd {
    sim.hosted().unwrap().etcd().cluster("shop")
}

pub(super) fn snapshot_input() -> Value {
    json!({"terms": {"cluster": "clusters/shop"}, "keep_seconds": 3600, "etcd_only": true})
}

pub(super) fn replace_input(member: &str) -> Value {
    json!({"terms": {"cluster": "clusters/shop"}, "member": member})
}

pub(super) fn restore_input(from: Option<&str>) -> Value {
    json!({"terms": {"cluster": "clusters/shop"}, "from": from})
}

pub(super) fn names(gates: &[&str]) -> Vec<String> {
    gates.iter().map(|gate| (*gate).to_owned()).collect()
}

pub(super) async fn start(cluster: &TestCluster, input: &Value, gates: &[&str]) {
    cluster.run(input, &names(gates)).await;
}

pub(super) async fn reject(cluster: &TestCluster, gate: &str) {
    let gate = gate.to_owned();
    cluster.send(Action::Reject { gate }).unwrap().unwrap();
    cluster.resume(None).await.unwrap();
}

pub(super) async fn pass(cluster: &TestCluster, seconds: u64) {
    cluster.sim.clock().sleep(Duration::from_secs(seconds)).await;
}

/// The result of a run that must have completed.
#[track_caller]
pub(super) fn result(cluster: &TestCluster) -> Value {
    let Some(RunEnd::Completed(result)) = cluster.state().unwrap().ended else {
        panic!("{:?}: {}", cluster.ending(), cluster.last_failure());
    };
    result.to().unwrap()
}

/// The text of the one open gate.
#[track_caller]
pub(super) fn question(cluster: &TestCluster, gate: &str) -> String {
    cluster.assert_at_gate(gate);
    cluster.gate_text(gate)
}

#[track_caller]
pub(super) fn assert_says(text: &str, words: &[&str]) {
    for word in words {
        assert!(text.contains(word), "{word:?} is not in: {text}");
    }
}

pub(super) async fn blockers(cluster: &TestCluster, input: &Value) -> String {
    cluster.blockers(input).await.unwrap().join("\n")
}

pub(super) fn paused_until(sim: &Sim) -> Value {
    let hosted = sim.store().get(&HOSTEDCLUSTERS, Some("clusters"), "shop");
    hosted.unwrap()["spec"]["pausedUntil"].clone()
}

pub(super) fn claim_uid(sim: &Sim, member: &str) -> Value {
    let name = format!("data-{member}");
    let claim = sim.store().get(&PERSISTENTVOLUMECLAIMS, Some(PLANE), &name);
    claim.unwrap()["metadata"]["uid"].clone()
}

/// The directories of a run on a member's volume, without the run's id.
pub(super) fn run_directories(sim: &Sim, member: &str) -> Vec<String> {
    let files = etcd(sim).files(member).unwrap();
    let top = files.iter().filter(|path| !path.contains('/'));
    top.filter_map(|name| Some(name.split_once('.')?.0.to_owned())).collect()
}

/// The temporary changes that the cluster still has, as the keys that must record them.
pub(super) fn changes_left(sim: &Sim) -> Vec<String> {
    let store = sim.store();
    let mut left = Vec::new();
    if paused_until(sim) == "true" {
        left.push("hosted-pause/clusters/shop".to_owned());
    }
    for (resource, kind) in [(&DEPLOYMENTS, "deployment"), (&STATEFULSETS, "statefulset")] {
        let stopped = store.list_in(resource, PLANE).into_iter();
        left.extend(stopped.filter(|it| it["spec"]["replicas"] == 0).map(|it| {
            let name = it["metadata"]["name"].as_str().unwrap();
            format!("hosted-replicas/clusters/shop/{kind}/{name}")
        }));
    }
    let is_ours = |pod: &Arc<Value>| pod["metadata"]["name"].to_string().contains("windlass-");
    if store.list_in(&PODS, PLANE).iter().any(is_ours) {
        left.push("etcd-volume-pods/clusters/shop".to_owned());
    }
    left
}

/// Nothing is left in the cluster, and nothing on record.
#[track_caller]
pub(super) fn assert_reverted(cluster: &TestCluster) {
    assert_eq!(changes_left(&cluster.sim), [""; 0]);
    let held = cluster.state().unwrap().held;
    assert!(held.is_empty(), "{:?}", held.keys());
}

/// All members list each other, and have the same keys, by the simulator's own account.
#[track_caller]
pub(super) fn assert_healthy(sim: &Sim) {
    let etcd = etcd(sim);
    let members = etcd.members();
    assert_eq!(members.len(), 3, "{members:?}");
    for member in &members {
        assert_eq!(member.listed, MEMBERS);
        assert!(member.keys > 0, "{member:?}");
        let first = &members[0];
        assert_eq!((member.hash, member.keys), (first.hash, first.keys), "{members:?}");
    }
    assert_eq!(etcd.violations(), [""; 0]);
}

/// The key's value at each member.
pub(super) fn values(sim: &Sim, key: &str) -> [Option<String>; 3] {
    MEMBERS.map(|member| etcd(sim).keys(member).unwrap().remove(key))
}

#[track_caller]
pub(super) fn assert_everywhere(sim: &Sim, key: &str, value: Option<&str>) {
    let expected = MEMBERS.map(|_| value.map(str::to_owned));
    assert_eq!(values(sim, key), expected, "{key}");
}

/// Writes a snapshot of the running etcd to a file.
pub(super) fn snapshot_file(sim: &Sim) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, etcd(sim).snapshot().unwrap()).unwrap();
    file
}

/// Starts a run, and calls `action` before each attempt of one activity.
pub(super) async fn start_with(
    cluster: &TestCluster,
    input: &Value,
    gates: &[&str],
    activity: &'static str,
    action: impl Fn() -> Before + Send + Sync + 'static,
) {
    let hook = on_activity(activity, action);
    cluster.run_with(input, &names(gates), hook).await;
}
