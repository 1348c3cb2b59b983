//! A Kube-OVN cluster with modelled Raft, and helpers to inspect it.

use std::time::Duration;

use chrono::{DateTime, TimeDelta};
use serde_json::Value;
use windlass_sim::ovn_central::{Database, KubeOvn, KubeOvnShape};
use windlass_sim::store::ResourceType;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};

/// The nodes of the control plane, all members.
pub const NODES: [&str; 3] = ["control-plane-0", "control-plane-1", "control-plane-2"];

/// Three members and a worker, without faults.
pub fn plain() -> Sim {
    start("3+1", KubeOvnShape::default())
}

/// A cluster with these node counts.
pub fn start(nodes: &str, kube_ovn: KubeOvnShape) -> Sim {
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() }
        .with_nodes(nodes)
        .expect("node counts");
    let epoch = DateTime::parse_from_rfc3339("2026-03-02T06:00:00Z").expect("a time").to_utc();
    Sim::start(shape, Scenario::calm(), SimClock::new(epoch, 1.0))
        .expect("a shape that can be built")
}

/// OVN's databases.
pub fn central(sim: &Sim) -> &KubeOvn {
    sim.kube_ovn().expect("a cluster with Kube-OVN")
}

/// Sleeps in virtual time.
pub async fn settle(sim: &Sim, seconds: u64) {
    sim.clock().sleep(Duration::from_secs(seconds)).await;
}

/// A server's status output.
pub async fn status(sim: &Sim, node: &str, database: Database) -> String {
    central(sim).status(node, database).await.expect("an answer")
}

/// The server lines of a status.
pub fn servers(status: &str) -> Vec<&str> {
    status.lines().skip_while(|line| *line != "Servers:").skip(1).collect()
}

/// A server's own full id.
pub async fn id_of(sim: &Sim, node: &str, database: Database) -> String {
    let status = status(sim, node, database).await;
    let line = status.lines().find_map(|line| line.strip_prefix("Server ID: ")).expect("an id");
    line.split(['(', ')']).nth(1).expect("a full id").to_owned()
}

/// Kicks a server; returns the output or the error's first line.
pub async fn kick(sim: &Sim, node: &str, database: Database, id: &str) -> Result<String, String> {
    let words = ["ovn-appctl", "-t", database.control(), "cluster/kick", database.schema(), id];
    let output = exec(sim, node, &words).await;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.code == 0 {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr).lines().next().unwrap_or_default().to_owned())
    }
}

/// Runs a command in a node's ovn-central pod, as the API server would.
pub async fn exec(sim: &Sim, node: &str, words: &[&str]) -> windlass_sim::containers::Output {
    let pod = central(sim).pod(node).expect("a pod");
    exec_in(sim, central(sim).namespace(), &pod, words).await
}

/// Runs a command in the first container of a pod.
pub async fn exec_in(
    sim: &Sim,
    namespace: &str,
    pod: &str,
    words: &[&str],
) -> windlass_sim::containers::Output {
    let object = sim
        .store()
        .get(&windlass_sim::store::resources::PODS, Some(namespace), pod)
        .expect("the pod");
    let container = object["spec"]["containers"][0]["name"].as_str().unwrap_or_default().to_owned();
    let words = words.iter().map(|word| (*word).to_owned()).collect();
    central(sim).run(object, container, words).await.expect("the container runs such commands")
}

/// An object that must exist.
pub fn get(sim: &Sim, r: &ResourceType, ns: Option<&str>, name: &str) -> Value {
    (*sim.store().get(r, ns, name).expect("the object is there")).clone()
}

/// Waits until `done` holds; fails after `seconds` of virtual time.
pub async fn until(sim: &Sim, seconds: i64, what: &str, mut done: impl AsyncFnMut(&Sim) -> bool) {
    let deadline = sim.clock().now() + TimeDelta::seconds(seconds);
    while !done(sim).await {
        assert!(sim.clock().now() < deadline, "{what}: not within {seconds} seconds");
        sim.clock().sleep(Duration::from_millis(500)).await;
    }
}
