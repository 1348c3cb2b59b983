use std::sync::Arc;

use http::Method;
use serde_json::{Value, json};
use windlass_cluster::testing::{FakeApiServer, Fault, NODES, attempt};
use windlass_engine::{Attempt, FailureKind, TokioClock};

use super::super::tests::{SETS, client, ips, no_outage, put, workload};
use super::*;
use crate::NAMESPACE;
use crate::clients::AwaitClient;

const PODS: &str = "/api/v1/namespaces/kube-system/pods";

fn pod(node: &str, uid: &str, db_ips: &str, ready: bool) -> Pod {
    let template = workload("ovs-ovn", db_ips)["spec"]["template"].clone();
    let ready = if ready { "True" } else { "False" };
    let mut spec = template["spec"].clone();
    spec["nodeName"] = json!(node);
    let metadata = json!({
        "name": format!("ovs-{uid}"),
        "namespace": NAMESPACE,
        "uid": uid,
        "labels": {"app": "ovs-ovn"},
    });
    let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
}

fn terminating(mut pod: Pod) -> Pod {
    pod.metadata.deletion_timestamp =
        serde_json::from_value(json!("2026-03-01T12:00:00Z")).unwrap();
    pod
}

fn unscheduled(uid: &str) -> Pod {
    let mut pod = pod("", uid, "1,2", false);
    pod.spec.node_name = None;
    pod.status.conditions = serde_json::from_value(json!([
        {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "full"},
    ]))
    .unwrap();
    pod
}

/// Three nodes whose pods have addresses 1 and 2, and a template with 1, 2 and 3.
fn server(strategy: &str) -> FakeApiServer {
    let server = FakeApiServer::healthy();
    for name in ["master-2", "worker-1"] {
        server.edit(NODES, name, |node| {
            node["metadata"]["labels"] = json!({"left-out": ""});
        });
    }
    let mut set = workload("ovs-ovn", "1,2,3");
    set["spec"]["updateStrategy"] = json!({"type": strategy});
    set["status"] = json!({
        "observedGeneration": 1,
        "desiredNumberScheduled": 3,
        "numberReady": 3,
        "numberAvailable": 3,
    });
    put(&server, ClientKind::DaemonSet, set);
    for node in ["master-0", "master-1", "worker-0"] {
        server.put(&pod(node, &format!("{node}-old"), "1,2", true));
    }
    server
}

fn set() -> OvnClient {
    client(ClientKind::DaemonSet, "ovs-ovn", "1,2")
}

async fn restart(
    node: &str,
    cx: ActivityContext<Cluster>,
) -> Result<OvsPodRestarted, ActivityError> {
    let name = format!("ovs-{node}-old");
    let uid = format!("{node}-old");
    RestartOvsPod { client: set(), pod: OvsPod { name, uid, node: node.into() } }
        .run_unless(&cx, no_outage)
        .await
}

fn down(server: &FakeApiServer, node: &str) {
    server.edit(NODES, node, |node| {
        let conditions = node["status"]["conditions"].as_array_mut().unwrap();
        conditions
            .iter_mut()
            .filter(|one| one["type"] == "Ready")
            .for_each(|one| one["status"] = json!("Unknown"));
    });
}

async fn stale(server: &FakeApiServer) -> Vec<String> {
    let cluster = server.cluster().await;
    let list = ListStalePods { client: set(), addresses: ips("1,2,3") };
    list.run(attempt(&cluster).0).await.unwrap().into_iter().map(|pod| pod.uid).collect()
}

/// Catches: pods are listed although the DaemonSet replaces them; pods on a dead node are listed.
#[tokio::test(start_paused = true)]
async fn pods_with_other_addresses_are_listed_by_node() {
    let server = server("OnDelete");
    assert_eq!(stale(&server).await, ["master-0-old", "master-1-old", "worker-0-old"]);
    server.put(&pod("master-1", "master-1-old", "1,2,3", true));
    assert_eq!(stale(&server).await, ["master-0-old", "worker-0-old"]);
    let strategy = |kind: &str| {
        server.edit(SETS, "ovs-ovn", |set| {
            set["spec"]["updateStrategy"]["type"] = json!(kind);
        });
    };
    strategy("RollingUpdate");
    assert_eq!(stale(&server).await, [""; 0]);
    for kind in ["RollingUpdate", "OnDelete"] {
        strategy(kind);
        down(&server, "worker-0");
        assert_eq!(stale(&server).await, ["master-0-old"], "{kind}");
    }
}

/// Recreates the pod once the old one is gone, as the controller would.
async fn start_again(server: &FakeApiServer, node: &str) {
    let old = format!("{PODS}/ovs-{node}-old");
    for _ in 0..10_000 {
        if server.writes().contains(&format!("DELETE {old}")) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    server.put(&pod(node, &format!("{node}-new"), "1,2,3", false));
    tokio::time::sleep(Duration::from_secs(20)).await;
    server.put(&pod(node, &format!("{node}-new"), "1,2,3", true));
}

/// Catches: a retry deletes the replacement pod; completion is not awaited.
#[tokio::test(start_paused = true)]
async fn a_pod_is_restarted_once_whatever_reply_is_lost() {
    for fault in [None, Some(Fault::ResetAfter), Some(Fault::ResetBefore), Some(Fault::Code(504))] {
        let server = server("OnDelete");
        let cluster = server.cluster().await;
        if let Some(fault) = fault {
            server.fail_next(&Method::DELETE, fault);
        }
        let restarted = async {
            if fault.is_some() {
                let error = restart("worker-0", attempt(&cluster).0).await.unwrap_err();
                assert_eq!(error.kind, FailureKind::Unknown, "{error}");
            }
            let done = restart("worker-0", attempt(&cluster).0).await.unwrap();
            assert_eq!(done.already, fault == Some(Fault::ResetAfter));
            assert_eq!(
                server.read(PODS, "ovs-worker-0-new")["status"]["conditions"][0]["status"],
                "True"
            );
        };
        tokio::join!(restarted, start_again(&server, "worker-0"));
        assert!(restart("worker-0", attempt(&cluster).0).await.unwrap().already);
        assert_eq!(server.writes().len(), 1, "{fault:?}: {:?}", server.writes());
    }
}

/// Catches: other unready pods are ignored; pods on a dead node are awaited.
#[tokio::test(start_paused = true)]
async fn a_pod_is_left_alone_while_another_is_missing_or_not_ready() {
    let waits = async |meddle: &dyn Fn(&FakeApiServer), expect: &str| {
        let server = server("OnDelete");
        meddle(&server);
        let cluster = server.cluster().await;
        let (cx, progress) = attempt(&cluster);
        let error = restart("worker-0", cx).await.unwrap_err();
        assert_eq!((error.kind, error.code.as_str()), (FailureKind::Transient, "restart-limit"));
        assert_eq!(progress.lock().as_slice(), [expect]);
        assert!(server.writes().is_empty());
    };
    let alone = "pod ovs-worker-0-old on worker-0 is left alone while";
    waits(
        &|server| server.put(&pod("master-1", "master-1-old", "1,2", false)),
        &format!("{alone} pod ovs-master-1-old on master-1 is not ready: Running"),
    )
    .await;
    let ending = |server: &FakeApiServer| {
        let ends =
            |pod: &mut Value| pod["metadata"]["deletionTimestamp"] = json!("2026-03-01T12:00:00Z");
        server.edit(PODS, "ovs-master-0-old", ends);
    };
    waits(&ending, &format!("{alone} pod ovs-master-0-old is terminating")).await;
    let missing = |server: &FakeApiServer| {
        server.edit(SETS, "ovs-ovn", |set| {
            set["status"]["desiredNumberScheduled"] = json!(4);
        });
    };
    waits(&missing, &format!("{alone} 3 of 4 nodes have a pod")).await;

    // Pods on a dead node cannot be awaited, and a deleted one never ends.
    let server = server("OnDelete");
    down(&server, "master-1");
    server.put(&terminating(pod("master-1", "master-1-old", "1,2", false)));
    let cluster = server.cluster().await;
    let (done, ()) =
        tokio::join!(restart("worker-0", attempt(&cluster).0), start_again(&server, "worker-0"));
    assert!(!done.unwrap().already);
}

#[tokio::test(start_paused = true)]
async fn a_set_that_replaces_its_pods_itself_is_left_alone() {
    let server = server("RollingUpdate");
    let cluster = server.cluster().await;
    assert!(restart("worker-0", attempt(&cluster).0).await.unwrap().already);
    assert!(server.writes().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_client_is_rolled_out_when_every_pod_within_reach_has_the_addresses() {
    let server = server("RollingUpdate");
    let cluster = server.cluster().await;
    let wait = || AwaitClient { client: set(), addresses: ips("1,2,3") };
    let (cx, progress) = attempt(&cluster);
    let rolled = async {
        for (updated, node) in (1..).zip(["master-0", "master-1", "worker-0"]) {
            // Together they take longer than a rollout may stand still.
            tokio::time::sleep(Duration::from_mins(21)).await;
            server.put(&pod(node, &format!("{node}-old"), "1,2,3", true));
            server.edit(SETS, "ovs-ovn", |set| {
                set["status"]["updatedNumberScheduled"] = json!(updated);
            });
        }
    };
    let (done, ()) = tokio::join!(wait().run(cx), rolled);
    assert_eq!(done.unwrap().evidence, "ovs-ovn: 3 pods with the new addresses are ready");
    assert_eq!(
        *progress.lock(),
        [
            "ovs-ovn: 0 of 3 pods are updated",
            "ovs-ovn: 1 of 3 pods are updated",
            "ovs-ovn: 2 of 3 pods are updated"
        ]
    );

    // A down node blocks kubectl indefinitely, but must not block us.
    down(&server, "worker-0");
    server.put(&pod("worker-0", "worker-0-old", "1,2", false));
    server.edit(SETS, "ovs-ovn", |set| {
        set["status"]["numberAvailable"] = json!(2);
    });
    let done = wait().run(attempt(&cluster).0).await.unwrap();
    let expect = "ovs-ovn: 2 pods with the new addresses are ready; did not wait for pods on \
         worker-0, which is not ready";
    assert_eq!(done.evidence, expect);

    server.edit(SETS, "ovs-ovn", |set| {
        set["metadata"]["generation"] = json!(2);
    });
    let error = stuck(&cluster, wait()).await;
    assert!(error.starts_with("ovs-ovn: its change is not observed yet"), "{error}");
    put(&server, ClientKind::DaemonSet, workload("ovs-ovn", "1,2"));
    let error = wait().run(attempt(&cluster).0).await.unwrap_err();
    assert_eq!(error.code, "changed-by-other");
}

/// A down node uses up the DaemonSet's `maxUnavailable` and stalls it, so we restart its pods one
/// at a time. Catches: a progressing rollout is treated as stalled.
#[tokio::test(start_paused = true)]
async fn restarts_pods_of_a_daemon_set_stalled_by_a_dead_node() {
    let server = server("RollingUpdate");
    let cluster = server.cluster().await;
    down(&server, "worker-0");
    server.put(&pod("worker-0", "worker-0-old", "1,2", false));
    server.put(&pod("master-0", "master-0-old", "1,2,3", false));
    let wait = AwaitClient { client: set(), addresses: ips("1,2,3") };
    let begun = tokio::time::Instant::now();
    let comes_up = async {
        tokio::time::sleep(Duration::from_secs(100)).await;
        server.put(&pod("master-0", "master-0-old", "1,2,3", true));
    };
    let (done, ()) = tokio::join!(wait.run(attempt(&cluster).0), comes_up);
    let done = done.unwrap();
    assert!(
        done.held_up
            && done.evidence.ends_with("; did not wait for pods on worker-0, which is not ready"),
        "{}",
        done.evidence
    );
    assert!((160..170).contains(&begun.elapsed().as_secs()), "{:?}", begun.elapsed());
    assert_eq!(stale(&server).await, ["master-1-old"]);
    let (done, ()) =
        tokio::join!(restart("master-1", attempt(&cluster).0), start_again(&server, "master-1"));
    assert!(!done.unwrap().already);
}

/// Catches: the wait asks for a third pod on two nodes; it ends while a placed pod is not ready.
#[tokio::test(start_paused = true)]
async fn a_pod_that_finds_no_node_is_named_and_not_awaited() {
    let server = FakeApiServer::healthy();
    let mut deployment = workload("ovs-ovn", "1,2");
    deployment["spec"]["replicas"] = json!(3);
    deployment["status"] = json!({
        "observedGeneration": 1, "replicas": 3, "updatedReplicas": 3, "availableReplicas": 2,
    });
    put(&server, ClientKind::Deployment, deployment);
    server.put(&pod("master-0", "a", "1,2", true));
    server.put(&pod("master-1", "b", "1,2", false));
    server.put(&unscheduled("c"));
    let cluster = server.cluster().await;
    let wait = || AwaitClient {
        client: client(ClientKind::Deployment, "ovs-ovn", "1,2,3"),
        addresses: ips("1,2"),
    };
    assert!(stuck(&cluster, wait()).await.contains("pod ovs-b"));
    server.put(&pod("master-1", "b", "1,2", true));
    let done = wait().run(attempt(&cluster).0).await.unwrap();
    assert_eq!(done.unplaced, ["pod ovs-c finds no node: full"]);
}

async fn stuck(cluster: &Arc<Cluster>, wait: AwaitClient) -> String {
    let error = wait.run(attempt(cluster).0).await.unwrap_err();
    assert_eq!((error.kind, error.code.as_str()), (FailureKind::Transient, "rollout-limit"));
    error.message
}

#[tokio::test(start_paused = true)]
async fn on_delete_daemon_set_only_needs_its_template_updated() {
    let server = server("OnDelete");
    let cluster = server.cluster().await;
    let done = AwaitClient { client: set(), addresses: ips("1,2,3") }
        .run(attempt(&cluster).0)
        .await
        .unwrap();
    assert_eq!(
        done.evidence,
        "ovs-ovn: it is updated; its pods pick that up once they are deleted"
    );
}

#[tokio::test(start_paused = true)]
async fn the_pod_of_a_silent_node_is_left_and_named() {
    let server = server("OnDelete");
    down(&server, "worker-0");
    let cx = attempt(&server.cluster().await).0;
    let restart = RestartOvsPod {
        client: OvnClient { on_delete: true, ..set() },
        pod: OvsPod {
            name: "ovs-worker-0-old".to_owned(),
            uid: "worker-0-old".to_owned(),
            node: "worker-0".into(),
        },
    };
    let restarted = restart.run_unless(&cx, no_outage).await.unwrap();
    let left = restarted.left.unwrap();
    let command = "run `kubectl delete pod -n kube-system ovs-worker-0-old`";
    assert!(left.ends_with(command), "{left}");
    assert!(server.writes().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_falls_silent_in_its_restart_is_left_only_after_a_person_has_looked() {
    let server = server("OnDelete");
    let cluster = server.cluster().await;
    let falls_silent = async {
        tokio::time::sleep(Duration::from_secs(50)).await;
        down(&server, "worker-0");
    };
    let (outcome, ()) = tokio::join!(restart("worker-0", attempt(&cluster).0), falls_silent);
    let error = outcome.unwrap_err();
    assert_eq!((error.kind, error.code.as_str()), (FailureKind::Permanent, SilentNode::CODE));
    // A second attempt follows a crash, and no person has looked yet.
    let second = Attempt { number: 2, ..attempt(&cluster).0.attempt() };
    let clock = Arc::new(TokioClock::starting_at(attempt(&cluster).0.now()));
    let cx = ActivityContext::new(cluster.clone(), second, clock, Arc::new(drop::<String>));
    let error = restart("worker-0", cx).await.unwrap_err();
    assert_eq!(error.code.as_str(), SilentNode::CODE);
    let retried = restart("worker-0", attempt(&cluster).0).await.unwrap();
    assert!(retried.left.unwrap().contains("was not awaited"));
}

/// A Deployment of one replica, whose controller has created the new pod. The node `worker-0` is off.
fn rolling_deployment() -> (FakeApiServer, AwaitClient) {
    let server = FakeApiServer::healthy();
    down(&server, "worker-0");
    let mut deployment = workload("ovs-ovn", "1,2");
    deployment["status"] = json!({"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1});
    put(&server, ClientKind::Deployment, deployment);
    let wait = AwaitClient {
        client: client(ClientKind::Deployment, "ovs-ovn", "1,2,3"),
        addresses: ips("1,2"),
    };
    (server, wait)
}

/// Catches: a terminating pod counts as ready; a dead node excuses every pod that has no node yet.
#[tokio::test(start_paused = true)]
async fn a_deployment_is_not_rolled_out_while_only_its_old_pods_are_ready() {
    let (server, wait) = rolling_deployment();
    server.put(&terminating(pod("master-0", "old", "1,2,3", true)));
    server.put(&unscheduled("new"));
    let error = stuck(&server.cluster().await, wait).await;
    assert!(error.contains("pod ovs-new finds no node"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_deployment_whose_only_pod_is_on_a_silent_node_calls_a_person() {
    let (server, wait) = rolling_deployment();
    server.put(&pod("worker-0", "new", "1,2", false));
    let began = tokio::time::Instant::now();
    let cx = attempt(&server.cluster().await).0;
    let error = wait.run(cx).await.unwrap_err();
    assert_eq!(error.kind, FailureKind::Permanent);
    assert!(error.message.contains("`kubectl delete node worker-0`"));
    assert!(began.elapsed() < Duration::from_mins(5));
}
