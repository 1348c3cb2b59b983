//! Edge cases of ovn-central membership changes: cancellation, a member without a node, windows, a
//! slow link.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::Event;
use windlass_engine::control::Action;
use windlass_sim::ovn_central::{KubeOvn, KubeOvnShape};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{NODES, PODS};
use windlass_sim::store::{Preconditions, Removal};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{TestCluster, on_paused_time};

fn test_cluster(workflow: &'static str, scenario: Scenario) -> TestCluster {
    let shape = ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
    TestCluster::new(workflow, shape.with_nodes("3+2").expect("node counts"), scenario)
}

fn ovn(cluster: &TestCluster) -> &KubeOvn {
    cluster.sim.kube_ovn().expect("a Kube-OVN cluster")
}

async fn advance_minutes(cluster: &TestCluster, minutes: u64) {
    cluster.sim.clock().sleep(Duration::from_secs(60 * minutes)).await;
}

/// The number of disk access pods.
fn host_pods(cluster: &TestCluster) -> usize {
    let ours =
        |pod: &Value| pod["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "windlass";
    cluster.sim.store().list(&PODS).iter().filter(|pod| ours(pod)).count()
}

fn held(cluster: &TestCluster) -> Vec<String> {
    cluster.state().map_or_default(|state| state.held.into_keys().collect())
}

/// Asserts that both databases are healthy and each leaving server was kicked once.
async fn assert_healthy(cluster: &TestCluster) {
    advance_minutes(cluster, 5).await;
    assert_eq!(ovn(cluster).violations().await, Vec::<String>::new());
    let kicks = ovn(cluster).accepted_kicks();
    assert!(kicks.len() == 2 && kicks.values().all(|times| *times == 1), "{kicks:?}");
    assert_eq!(held(cluster), Vec::<String>::new());
    assert_eq!(host_pods(cluster), 0);
}

/// Deletes a Node and, as Kubernetes does, all its pods.
fn delete_node(cluster: &TestCluster, node: &str) {
    let store = cluster.sim.store();
    store.delete(&NODES, None, node, &Preconditions::default()).expect("the node is there");
    for pod in store.list(&PODS).iter().filter(|pod| pod["spec"]["nodeName"] == node) {
        let name = pod["metadata"]["name"].as_str().expect("a name");
        let at_once = Removal { grace_seconds: Some(0), ..Removal::default() };
        store
            .delete_with(&PODS, pod["metadata"]["namespace"].as_str(), name, &at_once)
            .expect("the pod is there");
    }
}

/// Catches: `NODE_IPS` is compared with the removed address.
#[test]
fn member_without_a_node_is_removed_by_address() {
    for input in [json!({"node": "172.18.0.5"}), json!({"node": "172.18.0.5", "with": "worker-0"})]
    {
        on_paused_time(async {
            let workflow = if input["with"].is_string() {
                "ovn-central-replace"
            } else {
                "ovn-central-remove"
            };
            let cluster = test_cluster(workflow, Scenario::calm());
            advance_minutes(&cluster, 1).await;
            delete_node(&cluster, "control-plane-2");
            advance_minutes(&cluster, 5).await;
            assert_eq!(cluster.blockers(&input).await.expect("a plan"), Vec::<String>::new());
            cluster.run(&input, &[]).await;
            cluster.assert_at_gate("kick-172.18.0.5");
            let asked = cluster.gate_text("kick-172.18.0.5");
            assert!(
                asked.starts_with(
                    "Remove 172.18.0.5 (its node is gone) from ovn-central?\nIt is server "
                ),
                "{asked}"
            );
            cluster.approve("kick-172.18.0.5").await.expect("an open gate");
            cluster.assert_completed();
            assert_healthy(&cluster).await;
            let result = cluster.history().into_iter().find_map(|record| {
                let Event::RunCompleted { output } = record.event else {
                    return None;
                };
                Some(output.to_string())
            });
            let left = "172.18.0.5 is no longer a node: the files in /etc/origin/ovn on its disk \
                 were left there";
            assert!(result.as_ref().is_some_and(|result| result.contains(left)), "{result:?}");
        });
    }
}

/// The worker is killed while its disk pod exists, then the run is cancelled: before the first
/// change, and mid-change.
///
/// Catches: there is no sweep at the end of a run.
#[test]
fn a_run_that_is_cancelled_leaves_no_pod() {
    for (nth, owed) in [(1, Vec::new()), (2, vec!["ovn-central-members".to_owned()])] {
        on_paused_time(async {
            let cluster = test_cluster("ovn-central-replace", Scenario::calm());
            advance_minutes(&cluster, 1).await;
            let input = json!({"node": "control-plane-2", "with": "worker-0"});
            let approvals = ["kick-control-plane-2".to_owned()];
            let reached = async {
                while host_pods(&cluster) == 0
                    || cluster
                        .effects()
                        .iter()
                        .filter(|effect| effect.contains("windlass.dev/step"))
                        .count()
                        < nth
                {
                    cluster.sim.clock().sleep(Duration::from_millis(100)).await;
                }
            };
            tokio::select! {
                driven = cluster.start(&input, &approvals, None, None) => panic!("it ended: {driven:?}"),
                () = reached => {}
            }
            assert!(held(&cluster).contains(&"host-pods".to_owned()), "{:?}", held(&cluster));
            cluster.send(Action::Cancel).expect("a journal").expect("an open run");
            cluster.resume(None).await.expect("the worker runs");
            cluster.assert_failed();
            assert_eq!((host_pods(&cluster), held(&cluster)), (0, owed));
        });
    }
}

/// Pulling the disk pod's image takes three minutes.
///
/// Catches: the attempt has the default two-minute timeout; the pod times out after one minute.
#[test]
fn slow_image_pull_does_not_time_out() {
    on_paused_time(async {
        let when = When { after_minutes: 5.0, ..When::default() };
        let slow = WorldFault::NodeSilent { when, node: "worker-0".to_owned(), minutes: Some(3.0) };
        let cluster =
            test_cluster("ovn-central-add", Scenario { world: vec![slow], ..Scenario::default() });
        advance_minutes(&cluster, 5).await;
        cluster.run(&json!({"node": "worker-0"}), &[]).await;
        cluster.assert_completed();
        assert_eq!(cluster.retries(), 0, "{}", cluster.last_failure());
        assert!(
            cluster
                .progress_log()
                .iter()
                .any(|text| text.starts_with("waiting for a pod on worker-0")),
            "{:?}",
            cluster.progress_log()
        );
    });
}

/// The run begins at six in the morning; its window opens at ten in the evening.
fn by_night(input: &Value) -> Value {
    let mut input = input.clone();
    input["terms"] = json!({
        "windows": {"zone": "UTC", "slots": [{"days": ["mon"], "from": "22:00", "until": "24:00"}]},
    });
    input
}

/// Catches: the backup is taken before the window; there is no second check inside it.
#[test]
fn a_member_is_changed_in_its_window_and_as_it_was_planned() {
    let input = by_night(&json!({"node": "control-plane-2", "with": "worker-0"}));
    let start = async |cluster: &TestCluster| {
        advance_minutes(cluster, 1).await;
        assert_eq!(cluster.blockers(&input).await.expect("a plan"), Vec::<String>::new());
        cluster.run(&input, &["kick-control-plane-2".to_owned()]).await;
    };
    on_paused_time(async {
        let cluster = test_cluster("ovn-central-replace", Scenario::calm());
        start(&cluster).await;
        cluster.assert_completed();
        let ten = "2026-03-02T22:00:00Z".parse::<chrono::DateTime<chrono::Utc>>().expect("a time");
        let kicks = ovn(&cluster).kicks();
        assert!(kicks.iter().all(|kick| kick.at >= ten), "{kicks:?}");
        let copied = cluster.history().into_iter().find(
            |record| matches!(&record.event, Event::ActivityScheduled { activity, .. } if activity == "back-up-ovn-database"),
        );
        assert!(copied.expect("a copy").at.to_datetime() >= ten);
        assert_healthy(&cluster).await;
    });
    on_paused_time(async {
        let when = When { after_minutes: 300.0, ..When::default() };
        let gone =
            WorldFault::NodeSilent { when, node: "control-plane-1".to_owned(), minutes: None };
        let cluster = test_cluster(
            "ovn-central-replace",
            Scenario { world: vec![gone], ..Scenario::default() },
        );
        tokio::select! {
            () = start(&cluster) => panic!("it did not wait: {:?}", cluster.ending()),
            () = advance_minutes(&cluster, 17 * 60) => {}
        }
        let text = cluster.progress_log().join("\n");
        assert!(text.contains("not safe to remove 172.18.0.5"), "{text}");
        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        assert_eq!((cluster.changes(), held(&cluster)), (Vec::new(), Vec::new()));
    });
}

#[test]
fn a_window_that_is_too_short_blocks_the_plan() {
    on_paused_time(async {
        let cluster = test_cluster("ovn-central-replace", Scenario::calm());
        let mut short = by_night(&json!({"node": "control-plane-2", "with": "worker-0"}));
        short["terms"]["windows"]["slots"][0]["until"] = json!("22:30");
        advance_minutes(&cluster, 1).await;
        let blockers = cluster.blockers(&short).await.expect("a plan");
        assert!(
            blockers
                .iter()
                .any(|line| line.contains("replace control-plane-2 with worker-0 in ovn-central")),
            "{blockers:?}"
        );
    });
}
