//! With a calendar nothing on the cluster is paused or changed before the first window opens.

use chrono::{DateTime, TimeZone as _, Utc};
use serde_json::{Value, json};
use windlass_engine::{Event, Record};
use windlass_sim::shape::{CredentialsMode, CredentialsShape, NetworkPlugin};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

use crate::shapes::quick;

/// A Friday at noon.
fn friday() -> DateTime<Utc> {
    Utc.with_ymd_and_hms(2026, 3, 6, 12, 0, 0).single().expect("a time")
}

/// The Sunday after it, when the window opens.
fn sunday() -> DateTime<Utc> {
    Utc.with_ymd_and_hms(2026, 3, 8, 20, 0, 0).single().expect("a time")
}

fn windows() -> Value {
    json!({"zone": "UTC", "slots": [{"days": ["sun"], "from": "20:00", "until": "08:00"}]})
}

fn settings() -> Value {
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 30, "p90_seconds": minutes * 60});
    json!({
        "windows": windows(),
        "estimates": {"hop": spread(180), "node": spread(12), "source": []},
    })
}

/// Starts a run on Friday with all gates approved; returns its writes before Sunday.
fn early_writes(
    workflow: &'static str,
    input: &Value,
    approvals: &[&str],
    shape: ClusterShape,
) -> Vec<String> {
    on_paused_time(async {
        let test_cluster =
            TestCluster::beginning_at(friday(), workflow, shape, Scenario::default());
        let approvals: Vec<String> = approvals.iter().map(|gate| (*gate).to_owned()).collect();
        test_cluster.run(input, &approvals).await;
        assert_eq!(
            test_cluster.ending(),
            RunOutcome::Completed,
            "{workflow}: {}",
            test_cluster.last_failure()
        );
        let writes = test_cluster
            .sim
            .audit()
            .records()
            .into_iter()
            .filter(|write| !write.path.contains("selfsubject"));
        let early = writes.filter(|write| write.at < sunday());
        early
            .map(|write| format!("{workflow}: {} {} at {}", write.verb, write.path, write.at))
            .collect()
    })
}

#[test]
fn a_run_that_starts_on_friday_changes_nothing_before_sunday() {
    let none = Vec::<String>::new();
    let mut eus =
        json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60, "terms": settings()});
    let pools = ["release-pool-infra", "release-pool-worker"];
    eus["terms"]["canary"] =
        json!({"waves": [{"name": "first", "select": {"percent": 25}}], "soak_minutes": 10});
    let mut gates = vec!["ack-hop-1", "ack-hop-2", "release-pool-workerpool-first"];
    gates.extend(pools);
    assert_eq!(early_writes("eus-update", &eus, &gates, quick()), none);
    let cluster = json!({"wanted": "newest", "pause_days": 14, "terms": settings()});
    assert_eq!(early_writes("cluster-update", &cluster, &pools, quick()), none);
    let network = json!({"windows": windows()});
    let sdn = ClusterShape { network: NetworkPlugin::Sdn, ..quick() };
    assert_eq!(
        early_writes(
            "sdn-to-ovn",
            &network,
            &["etcd-backup", "prepare-nodes", "switch-network"],
            sdn
        ),
        none
    );
}

fn opened_at(history: &[Record], wanted: &str) -> Option<DateTime<Utc>> {
    let opened = |record: &&Record| matches!(&record.event, Event::GateOpened { gate, .. } if gate == wanted);
    history.iter().find(opened).map(|record| record.at.to_datetime())
}

/// Approvals come up on Friday, leaving the night for the work.
#[test]
fn gates_open_before_the_window_and_the_plan_shows_the_wait() {
    on_paused_time(async {
        // Manual credentials are prepared for each minor release.
        let credentials = CredentialsShape {
            mode: CredentialsMode::Manual,
            root_secret: false,
            ..CredentialsShape::default()
        };
        let shape = ClusterShape { credentials, ..ClusterShape::default() };
        let test_cluster =
            TestCluster::beginning_at(friday(), "eus-update", shape, Scenario::default());
        let mut input =
            json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60, "terms": settings()});
        // One hop fits a night, not two.
        input["terms"]["windows"]["slots"][0]["until"] = json!("24:00");
        tokio::time::sleep(std::time::Duration::from_secs(120)).await;
        let plan = test_cluster.plan(&input).await.expect("there is a plan");
        let waiting = "wait for the window to update the control plane to 4.17.11";
        let long = plan
            .steps
            .iter()
            .find(|step| step.p50_seconds > 3600)
            .map(|step| step.summary.as_str());
        assert_eq!(long, Some(waiting), "the first step that takes time");
        let place = |summary: &str| plan.steps.iter().position(|step| step.summary == summary);
        assert!(place(waiting) < place("pause pool infra") && place("pause pool infra").is_some());
        let paused =
            plan.warnings.iter().find(|line| line.starts_with("pools stay paused until about"));
        assert!(paused.is_some(), "{:?}", plan.warnings);
        test_cluster.run(&input, &[]).await;
        test_cluster.assert_at_gate("credentials-hop-1");
        assert!(opened_at(&test_cluster.history(), "credentials-hop-1") < Some(sunday()));
    });
}
