use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};
use windlass_cluster::Snapshot;
use windlass_cluster::testing::FakeApiServer;
use windlass_cluster::testing::fixtures::{at, healthy, pool};
use windlass_common::testing::annotate;

use super::*;

/// A pool of these nodes. A name begins with the node's zone, and `*` marks a node that is under way.
fn cluster_of(nodes: &str, slots: i32) -> Snapshot {
    let mut snapshot = healthy();
    pool(&mut snapshot, "worker", |it| {
        it.spec.configuration.name = "new".to_owned();
        it.spec.max_unavailable = Some(IntOrString::Int(slots));
    });
    let worker = snapshot.nodes["worker-0"].as_ref().clone();
    let node = |word: &str| {
        let mut node = worker.clone();
        let name = word.trim_end_matches('*');
        node.metadata.name = Some(name.to_owned());
        let labels = node.metadata.labels.get_or_insert_default();
        labels.insert("topology.kubernetes.io/zone".to_owned(), name[..1].to_owned());
        if name != word {
            annotate(&mut node, &[("desiredConfig", "new"), ("state", "Working")]);
        }
        (name.to_owned(), Arc::new(node))
    };
    snapshot.nodes = Arc::new(nodes.split(' ').map(node).collect());
    snapshot
}

/// `cart@a1` is a ready pod of that workload on that node. `cart@a1:5` has been down for 5 minutes.
fn pod(word: &str) -> Value {
    let (workload, place) = word.split_once('@').unwrap();
    let (node, down) = place.split_once(':').unwrap_or((place, ""));
    let since = at(-down.parse().unwrap_or(600)).to_datetime();
    let kind = if workload == "agent" { "DaemonSet" } else { "StatefulSet" };
    let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": workload, "uid": "1"});
    let ready = if down.is_empty() { "True" } else { "False" };
    json!({
        "metadata": {"name": word, "namespace": "shop", "labels": {"app": workload},
            "ownerReferences": [owner]},
        "spec": {"nodeName": node},
        "status": {"startTime": since,
            "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": since}]},
    })
}

/// The nodes that a round takes, and how it ends. `web` has a PDB, and the run has made `bad` worse.
async fn choices(nodes: &str, slots: i32, pods: &str, idle_minutes: i64) -> String {
    let server = FakeApiServer::healthy();
    if !pods.starts_with("unreadable") {
        let pods: Vec<Value> = pods.split_whitespace().map(pod).collect();
        server.put_all("/api/v1/pods", &pods);
        server.put_all("/api/v1/namespaces/shop/pods", &pods);
    }
    let budget =
        json!({"metadata": {"name": "web"}, "spec": {"selector": {"matchLabels": {"app": "web"}}}});
    server.put_all("/apis/policy/v1/namespaces/shop/poddisruptionbudgets", &[budget]);
    let cluster = server.cluster().await;
    let snapshot = cluster_of(nodes, slots);
    let round = Round::of(&snapshot, &snapshot.pools["worker"]);
    let bad = WorkloadName::of(&serde_json::from_value(pod("bad@x")).unwrap());
    let bad: BTreeSet<u32> = pods.contains("bad").then_some(bad.unwrap().id).into_iter().collect();
    let mut chooser = Chooser::new(&round, at(0), at(-idle_minutes), bad.clone());
    let mut words = Vec::new();
    let end = loop {
        match chooser.next(&cluster).await {
            Choice::Take(node) => words.push(node.name()),
            Choice::Enough => break None,
            Choice::Wait(_) => break Some("wait"),
            Choice::Ask(workloads) => {
                assert_eq!(workloads, bad);
                break Some("ask");
            }
        }
    };
    words.extend(end);
    words.join(" ")
}

#[tokio::test(start_paused = true)]
async fn a_round_takes_no_workloads_last_ready_pod_while_it_can_avoid_that() {
    #[rustfmt::skip]
    let rows = [
        ("nodes go by zone and name", "b1 a10 a2", 2, "", 0, "a2 a10"),
        ("a node under way takes a slot", "a1* a2 a3", 2, "", 0, "a2"),
        ("a finished zone leaves slots to the next", "a1 b1 b2", 2, "", 0, "a1 b1"),
        ("two replicas don't go together", "a1 a2 a3", 2, "cart@a1 cart@a2", 0, "a1 a3"),
        ("the second replica waits", "a1* a2", 2, "cart@a1 cart@a2", 0, "wait"),
        ("a third replica frees it", "a1* a2", 2, "cart@a1 cart@a2 cart@x", 0, "a2"),
        ("a PDB is left to the server", "a1 a2", 2, "web@a1 web@a2", 0, "a1 a2"),
        ("a DaemonSet holds no node", "a1 a2", 2, "agent@a1 agent@a2", 0, "a1 a2"),
        ("a single replica can't be saved", "a1 a2", 2, "cart@a1", 0, "a1 a2"),
        ("a pod that is down is no loss", "a1 a2", 2, "cart@a1:30 cart@a2:30", 0, "a1 a2"),
        ("passing over opens no second zone", "a1 a2 b1", 3, "cart@a1 cart@a2", 0, "a1 wait"),
        ("a freed node opens no second zone", "a1 b1* b2 b3", 2, "", 0, "b2"),
        ("the last ready pod goes last", "a1 b1", 1, "bad@a1 bad@x:30", 0, "b1"),
        ("a young pod is waited for", "a1", 1, "cart@a1 cart@x:24", 24, "wait"),
        ("young pods are not waited for for ever", "a1", 1, "cart@a1 cart@x:1", 25, "a1"),
        ("a pod that was broken before holds no node", "a1 a2", 2, "cart@a1 cart@x:25 log@a2 log@x:25", 0, "a1 wait"),
        ("a person decides about harm", "a1", 1, "bad@a1 bad@x:25", 0, "ask"),
        ("other nodes go before that question", "a1 a2", 1, "bad@a1 bad@x:25 cart@a2 cart@x:25", 0, "a2"),
        ("nodes under way come back before it", "a1 a2*", 2, "bad@a1 bad@x:25", 0, "wait"),
        ("without the pods, one node goes at a time", "a1 a2", 2, "unreadable", 0, "a1 wait"),
        ("and none while a workload is harmed", "a1 a2", 2, "unreadable bad", 0, "ask"),
    ];
    for (rule, nodes, slots, pods, idle_minutes, expected) in rows {
        assert_eq!(choices(nodes, slots, pods, idle_minutes).await, expected, "{rule}");
    }
}
