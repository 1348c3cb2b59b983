//! A machine loses its power, before a replacement or in its middle. The run goes on if it can do
//! without that node. Otherwise it asks within ten minutes, and goes on once the node is back.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use windlass_engine::control::Action;
use windlass_engine::{Before, Event};
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::{ClusterShape, Scenario, Sim};
use windlass_tests::{RunOutcome, TestCluster, on_activity, on_paused_time};

const LEAVING: &str = "control-plane-2";
const STAYING: &str = "control-plane-1";
const JOINING: &str = "worker-0";
const CLIENT: &str = "worker-1";

/// Before 1.12, windlass restarts the pods of ovs-ovn itself.
const ON_DELETE: &str = "1.11.0";
const ROLLING: &str = "1.16.2";

const FILES_STAY: &str = "so ovnnb_db.db and ovnsb_db.db stay in /etc/origin/ovn on that machine";

const fn minutes(count: u64) -> Duration {
    Duration::from_secs(count * 60)
}

async fn settled(version: &str) -> TestCluster {
    let kube_ovn = KubeOvnShape { version: version.to_owned(), ..KubeOvnShape::default() };
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() };
    let shape = shape.with_nodes("3+2").unwrap();
    let cluster = TestCluster::new("ovn-central-replace", shape, Scenario::calm());
    sleep(minutes(2)).await;
    cluster
}

fn switch_off(sim: &Sim, node: &str, minutes: Option<f64>) {
    sim.disturb(WorldFault::NodeOff { when: When::default(), node: node.to_owned(), minutes });
}

fn gates() -> [String; 1] {
    [format!("kick-{LEAVING}")]
}

/// Switches a node off right before the `nth` attempt of an activity. Returns how long the run
/// went on after that.
async fn run_with_power_cut(
    cluster: &TestCluster,
    input: &Value,
    (activity, nth): (&'static str, usize),
    node: &'static str,
    minutes: Option<f64>,
) -> Duration {
    let attempts = AtomicUsize::new(1);
    let (cut, is_due) = tokio::sync::oneshot::channel();
    let cut = Mutex::new(Some(cut));
    let hook = on_activity(activity, move || {
        if attempts.fetch_add(1, Ordering::Relaxed) == nth {
            cut.lock().take().unwrap().send(()).unwrap();
        }
        Before::Proceed
    });
    let power_cut = async {
        is_due.await.expect("the run reaches that step");
        switch_off(&cluster.sim, node, minutes);
        Instant::now()
    };
    let gates = gates();
    let ((), since) = tokio::join!(cluster.run_with(input, &gates, hook), power_cut);
    since.elapsed()
}

fn follow_up(cluster: &TestCluster) -> String {
    cluster.assert_completed();
    let output = cluster.history().into_iter().find_map(|record| {
        let Event::RunCompleted { output } = record.event else {
            return None;
        };
        Some(output.to_value())
    });
    output.unwrap()["follow_up"].to_string()
}

#[test]
fn a_member_whose_machine_is_off_is_replaced_without_a_person() {
    on_paused_time(async {
        let cluster = settled(ROLLING).await;
        switch_off(&cluster.sim, LEAVING, None);
        sleep(minutes(2)).await;
        let input = json!({"node": LEAVING, "with": JOINING});
        let warnings = cluster.plan(&input).await.unwrap().warnings.join("\n");
        assert!(warnings.contains("so its databases will stay in /etc/origin/ovn"), "{warnings}");
        cluster.run(&input, &gates()).await;
        let follow_up = follow_up(&cluster);
        assert!(follow_up.contains(FILES_STAY), "{follow_up}");
        assert!(!follow_up.contains("add a node"), "{follow_up}");
        assert_eq!(cluster.retries(), 0, "{}", cluster.last_failure());
    });
}

#[test]
fn a_run_goes_on_without_the_node_that_leaves_or_is_only_a_client() {
    let deletion = "run `kubectl delete pod -n kube-system ovs-ovn-";
    for (version, node, moment, expect) in [
        (ROLLING, LEAVING, ("kick-ovn-server", 2), FILES_STAY),
        (ROLLING, LEAVING, ("move-ovn-directory-aside", 1), FILES_STAY),
        (ROLLING, CLIENT, ("set-database-addresses", 1), CLIENT),
        (ON_DELETE, CLIENT, ("restart-ovs-pod", 1), deletion),
    ] {
        println!("{node} goes off at {moment:?}");
        on_paused_time(async {
            let cluster = settled(version).await;
            let input = json!({"node": LEAVING, "with": JOINING});
            run_with_power_cut(&cluster, &input, moment, node, None).await;
            let follow_up = follow_up(&cluster);
            let silence = format!("node {node} has been silent since");
            assert!(follow_up.contains(&silence) && follow_up.contains(expect), "{follow_up}");
        });
    }
}

#[test]
fn a_run_that_needs_the_node_asks_within_ten_minutes_and_goes_on_when_it_is_back() {
    let removal = "`windlass start ovn-central-remove --node ";
    let another = "windlass start ovn-central-add --node NODE`";
    for (with, node, moment, remedy) in [
        (JOINING, JOINING, ("look-at-ovn-directory", 1), "another node"),
        (JOINING, JOINING, ("kick-ovn-server", 1), another),
        (JOINING, JOINING, ("await-central-rollout", 2), removal),
        (JOINING, STAYING, ("back-up-ovn-database", 2), removal),
        (JOINING, STAYING, ("await-ovn-members", 1), removal),
        (JOINING, STAYING, ("await-central-rollout", 1), removal),
        (JOINING, STAYING, ("await-database-client", 1), removal),
        (LEAVING, LEAVING, ("set-central-members", 1), another),
    ] {
        println!("{node} goes off at {moment:?}");
        on_paused_time(async {
            let cluster = settled(ROLLING).await;
            let input = json!({"node": LEAVING, "with": with});
            let waited = run_with_power_cut(&cluster, &input, moment, node, Some(20.0)).await;
            let RunOutcome::AtGates(open) = cluster.ending() else {
                panic!("{:?}: {}", cluster.ending(), cluster.last_failure());
            };
            let question = cluster.gate_text(&open[0]);
            assert!(waited < minutes(10), "{waited:?}: {question}");
            let silence = format!("node {node} has been silent since");
            assert!(question.contains(&silence) && question.contains(remedy), "{question}");

            sleep(minutes(30)).await;
            cluster.approve(&open[0]).await.unwrap();
            cluster.assert_completed();
            sleep(minutes(5)).await;
            let violations = cluster.sim.kube_ovn().unwrap().violations().await;
            assert_eq!(violations, [""; 0]);
        });
    }
}

#[test]
fn a_new_member_whose_machine_is_lost_is_removed_as_the_gate_advises() {
    on_paused_time(async {
        let cluster = settled(ROLLING).await;
        let input = json!({"node": LEAVING, "with": JOINING});
        let moment = ("await-central-rollout", 2);
        run_with_power_cut(&cluster, &input, moment, JOINING, None).await;
        let question = cluster.gate_text("retry-rollout-with-worker-0");
        assert!(question.contains("`windlass start ovn-central-remove --node worker-0`"));
        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();

        let cluster = cluster.next_run("ovn-central-remove");
        let gates = [format!("kick-{JOINING}")];
        cluster.run(&json!({"node": JOINING}), &gates).await;
        cluster.assert_completed();
        let cluster = cluster.next_run("ovn-central-add");
        cluster.run(&json!({"node": CLIENT}), &[]).await;
        cluster.assert_completed();
    });
}

#[test]
fn a_member_that_reboots_calls_no_one() {
    on_paused_time(async {
        let cluster = settled(ROLLING).await;
        let input = json!({"node": LEAVING, "with": JOINING});
        let moment = ("await-central-rollout", 2);
        run_with_power_cut(&cluster, &input, moment, STAYING, Some(3.0)).await;
        cluster.assert_completed();
        let progress = cluster.progress_log().join("\n");
        assert!(progress.contains("node control-plane-1 has been silent since"));
    });
}

/// The simulated nodes of Kube-OVN answer no ssh.
#[test]
fn a_failed_login_to_the_leaving_node_opens_the_gate_unless_that_node_is_off() {
    for is_off in [false, true] {
        on_paused_time(async {
            let cluster = settled(ROLLING).await.next_run("ovn-central-remove");
            if is_off {
                switch_off(&cluster.sim, LEAVING, None);
                sleep(minutes(2)).await;
            }
            let input = json!({"node": LEAVING, "terms": {"access": {"ssh": {"user": "core"}}}});
            let [gate] = gates();
            cluster.run(&input, &gates()).await;
            if is_off {
                assert!(follow_up(&cluster).contains(FILES_STAY));
            } else {
                cluster.assert_at_gate(&gate);
                let question = cluster.gate_text(&gate);
                assert!(question.contains("ssh does not reach control-plane-2"));
                assert!(cluster.sim.kube_ovn().unwrap().kicks().is_empty());
            }
        });
    }
}
