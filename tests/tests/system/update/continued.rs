//! An update that ended with pools still paused is continued by the next run, with nothing done
//! twice.

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_sim::Scenario;
use windlass_sim::check::ClusterBaseline;
use windlass_sim::store::resources::{CLUSTERVERSIONS, MACHINECONFIGPOOLS};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

use crate::shapes::quick;

fn gates(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// Drives a run to a gate and rejects it; returns the run's error.
async fn rejected_at(
    cluster: &TestCluster,
    input: &Value,
    approvals: &[&str],
    gate: &str,
) -> String {
    cluster.run(input, &gates(approvals)).await;
    assert_eq!(cluster.ending(), RunOutcome::AtGates(gates(&[gate])));
    cluster
        .send(Action::Reject { gate: gate.to_owned() })
        .expect("the journal works")
        .expect("the gate is open");
    cluster.resume(None).await.expect("the worker runs");
    let ending = cluster.ending();
    let failed = if let RunOutcome::Failed(error) = ending { Ok(error) } else { Err(ending) };
    failed.expect("a rejected run fails")
}

/// Drives the follow-up run to completion.
async fn continued(cluster: TestCluster, input: &Value, approvals: &[&str]) -> TestCluster {
    let cluster = cluster.next_run(if input.get("target").is_some() {
        "eus-update"
    } else {
        "cluster-update"
    });
    assert_eq!(
        Box::pin(cluster.blockers(input)).await.expect("there is a plan"),
        Vec::<String>::new()
    );
    cluster.run(input, &gates(approvals)).await;
    cluster.assert_completed();
    assert!(
        cluster.state().is_some_and(|state| state.held.is_empty()),
        "nothing is left to revert"
    );
    cluster
}

fn broken(before: &ClusterBaseline, cluster: &TestCluster, releases: &[&str]) -> Vec<String> {
    before.check_update(&cluster.sim, releases).iter().map(ToString::to_string).collect()
}

#[test]
fn pools_that_a_rejected_update_left_paused_are_updated_by_the_next_run() {
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
    let check = |approved: &'static [&'static str],
                 rejected: &'static str,
                 left: &'static [&'static str]| {
        on_paused_time(async {
            let cluster = TestCluster::new("eus-update", quick(), Scenario::default());
            let before = ClusterBaseline::of(&cluster.sim);
            let error = rejected_at(&cluster, &input, approved, rejected).await;
            let again = "To continue with the pools that are still paused: windlass start \
                 eus-update --to 4.18";
            assert!(error.lines().any(|line| line == again), "{error}");
            let cluster = continued(cluster, &input, left).await;
            assert_eq!(
                broken(&before, &cluster, &["4.17.11", "4.18.5"]),
                Vec::<String>::new(),
                "{rejected}"
            );
        });
    };
    check(
        &["ack-hop-1", "ack-hop-2", "release-pool-infra"],
        "release-pool-worker",
        &["release-pool-worker"],
    );
    check(
        &["ack-hop-1", "ack-hop-2"],
        "release-pool-infra",
        &["release-pool-infra", "release-pool-worker"],
    );
    // The control plane is halfway: its remaining second hop is now hop 1.
    check(&["ack-hop-1"], "ack-hop-2", &["ack-hop-1", "release-pool-infra", "release-pool-worker"]);
}

/// The pool's field manager shows that a run has paused it, also without that run's journal.
#[test]
fn a_rejected_patch_update_is_continued_by_naming_its_release_again() {
    on_paused_time(async {
        let cluster = TestCluster::new("cluster-update", quick(), Scenario::default());
        let newest = json!({"wanted": "newest", "pause_days": 14});
        let error =
            rejected_at(&cluster, &newest, &["release-pool-infra"], "release-pool-worker").await;
        let version =
            cluster.sim.store().get(&CLUSTERVERSIONS, None, "version").expect("it is there");
        let release =
            version["status"]["desired"]["version"].as_str().expect("it has a release").to_owned();
        let again = format!("windlass start cluster-update --to {release}");
        assert!(error.lines().any(|line| line.ends_with(&again)), "{error}");
        let input = json!({"wanted": {"version": release}, "pause_days": 14});
        let cluster = cluster.next_run("cluster-update");
        let blockers = cluster.blockers(&input).await.expect("there is a plan");
        assert_eq!(blockers, [""; 0]);
        let cluster = continued(cluster, &input, &["release-pool-worker"]).await;
        assert!(
            cluster.sim.reboot_counts().values().all(|count| *count == 1),
            "{:?}",
            cluster.sim.reboot_counts()
        );
    });
}

/// The failed wave is monitored again, its node returns to its pool, and no worker reboots twice.
#[test]
fn canary_waves_of_a_stopped_update_are_taken_over() {
    let update = |probes: Value| {
        let waves = json!([{"name": "canary", "select": {"percent": 20}}]);
        let canary =
            json!({"pool": "worker", "soak_minutes": 30, "probes": probes, "waves": waves});
        json!({
            "channel": "eus-4.18",
            "target": "4.18",
            "pause_days": 14,
            "terms": {"canary": canary},
        })
    };
    on_paused_time(async {
        let cluster = TestCluster::new("eus-update", quick(), Scenario::default());
        let before = ClusterBaseline::of(&cluster.sim);
        let failing = update(json!({
            "http": [{"url": "http://shop.example.com/no-such-path", "expect_status": 200}],
        }));
        let approvals = ["ack-hop-1", "ack-hop-2", "release-pool-workerpool-canary"];
        rejected_at(&cluster, &failing, &approvals, "canary-canary").await;
        // The controller has yet to see that the wave's pool was unpaused.
        let minute = std::time::Duration::from_secs(60);
        cluster.sim.clock().sleep(minute).await;
        let cluster =
            continued(cluster, &update(json!({})), &["release-pool-infra", "release-pool-worker"])
                .await;
        assert_eq!(broken(&before, &cluster, &["4.17.11", "4.18.5"]), Vec::<String>::new());
        let pools = cluster.sim.store().list(&MACHINECONFIGPOOLS);
        let pools: Vec<&str> =
            pools.iter().filter_map(|pool| pool["metadata"]["name"].as_str()).collect();
        assert_eq!(pools, ["infra", "master", "worker"]);
    });
}
