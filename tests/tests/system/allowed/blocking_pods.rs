//! A pod that blocks a drain is deleted only where and when that is allowed.

use chrono::{DateTime, TimeDelta, Timelike as _, Utc};
use windlass_sim::disruption::Kind;
use windlass_tests::{assert_rule, failing, on_paused_time};

use super::stops::drains;
use super::*;
use crate::shapes::quick;

/// The first worker has a pod in `legacy` whose PDB allows no eviction.
async fn cluster() -> TestCluster {
    let shape = quick().with_pools("worker=2").unwrap();
    let cluster = TestCluster::new("cluster-update", shape, Scenario::default());
    let fault = json!({"kind": "drain-blocked", "node": "worker/0"});
    cluster.sim.disturb(serde_json::from_value(fault).unwrap());
    cluster.sim.clock().sleep(MINUTE * 2).await;
    cluster
}

fn input(minutes: u64, has_windows: bool) -> Value {
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 40, "p90_seconds": minutes * 60});
    let mut terms = json!({
        "delete_blocking_pods": {"namespaces": ["legacy"], "after_seconds": minutes * 60},
        "estimates": {"hop": spread(30), "node": spread(12), "source": []},
    });
    if has_windows {
        terms["windows"] = windows("11:00");
    }
    json!({"wanted": "newest", "pause_days": 14, "terms": terms})
}

/// From 08:00, and from 13:00 to 15:00.
fn windows(first_close: &str) -> Value {
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    json!({"zone": "UTC", "slots": [
        {"days": days, "from": "08:00", "until": first_close},
        {"days": days, "from": "13:00", "until": "15:00"},
    ]})
}

fn gates() -> [String; 1] {
    ["release-pool-worker".to_owned()]
}

async fn run(cluster: &TestCluster, input: Value) {
    cluster.run(&input, &gates()).await;
}

fn deletions(sim: &Sim) -> Vec<DateTime<Utc>> {
    let writes = sim.audit().records().into_iter();
    let deletions = writes.filter(|it| it.verb == "delete" && it.path.contains("/pods/"));
    deletions.map(|it| it.at).collect()
}

fn has_called_for_help(cluster: &TestCluster) -> bool {
    cluster.progress_log().iter().any(|it| it.contains("!! node worker-0"))
}

/// Returns the time of the one deletion.
async fn assert_unblocked(cluster: &TestCluster) -> DateTime<Utc> {
    cluster.assert_completed();
    assert_rule(cluster, "in the end").await;
    assert_eq!(rebooted_workers(&cluster.sim).len(), 2);
    let result = json!(cluster.history().last().unwrap().event).to_string();
    assert!(result.contains("deleted pod legacy/till-"), "{result}");
    let times = deletions(&cluster.sim);
    assert_eq!(times.len(), 1);
    times[0]
}

#[test]
fn the_plan_names_the_pod_and_the_run_deletes_it_after_its_time() {
    on_paused_time(async {
        let cluster = cluster().await;
        let plan = cluster.plan(&input(20, false)).await.unwrap();
        assert_eq!(plan.blockers, [""; 0]);
        let names_pod = |it: &String| it.contains("legacy/till-") && it.contains("deletes it");
        assert!(plan.warnings.iter().any(names_pod), "{:?}", plan.warnings);
        let sooner = cluster.plan(&input(19, false)).await.unwrap();
        assert_ne!(plan.digest, sooner.digest);

        run(&cluster, input(20, false)).await;
        let deleted = assert_unblocked(&cluster).await;
        let mut all = cluster.sim.disruptions().into_iter();
        let drain = all.find(|it| it.kind == Kind::Drain && it.pool == "worker");
        assert_eq!((deleted - drain.unwrap().at).num_minutes(), 20);
        assert!(!has_called_for_help(&cluster), "{:#?}", cluster.progress_log());
    });
}

#[test]
fn a_pod_whose_time_ends_after_the_window_waits_for_the_next() {
    // The time starts again at the close at 11:00.
    for (minutes, change, hour) in [(180, None, 14), (60, Some(change_to(windows("09:00"))), 13)] {
        on_paused_time(async {
            let cluster = cluster().await;
            tokio::join!(run(&cluster, input(minutes, true)), async {
                if let Some(change) = change {
                    until(&cluster.sim, || drains(&cluster.sim) == 1).await;
                    send(&cluster, change).await;
                }
            });
            let deleted = assert_unblocked(&cluster).await;
            assert_eq!((deleted.hour(), deleted.minute()), (hour, 0));
        });
    }
}

#[test]
fn a_stop_holds_the_deletion_back_until_it_is_lifted() {
    for (has_windows, stop, end) in
        [(true, Action::Pause, Action::Unpause), (false, freeze(None, None), lift())]
    {
        on_paused_time(async {
            let cluster = cluster().await;
            let sim = &cluster.sim;
            let ((), lifted) = tokio::join!(run(&cluster, input(10, has_windows)), async {
                until(sim, || drains(sim) == 1).await;
                send(&cluster, stop).await;
                sim.clock().sleep(MINUTE * 40).await;
                assert!(deletions(sim).is_empty());
                send(&cluster, end).await;
                sim.clock().now()
            });
            assert!(assert_unblocked(&cluster).await - lifted < TimeDelta::minutes(1));
        });
    }
}

#[test]
fn a_firing_alert_holds_the_deletion_back_and_calls_a_person() {
    on_paused_time(async {
        let cluster = cluster().await;
        let sim = &cluster.sim;
        let mut input = input(10, true);
        input["terms"]["extras"] = json!({"alerts": {"mode": "block"}});
        let ((), fired) = tokio::join!(run(&cluster, input), async {
            until(sim, || drains(sim) == 1).await;
            let alert = json!({
                "kind": "alert-fires", "name": "etcdMembersDown", "severity": "critical",
                "namespace": "openshift-etcd", "minutes": 35,
            });
            sim.disturb(serde_json::from_value(alert).unwrap());
            sim.clock().now()
        });
        let waited = assert_unblocked(&cluster).await - fired;
        assert!((35..=46).contains(&waited.num_minutes()), "{waited}");
        assert!(has_called_for_help(&cluster));
        let log = cluster.progress_log().join("\n");
        assert!(log.contains("because an alert blocks the run"), "{log}");
    });
}

#[test]
fn a_refused_deletion_ends_no_run_and_is_reported() {
    on_paused_time(async {
        let cluster = cluster().await;
        let sim = &cluster.sim;
        let input = input(10, false);
        let gates = gates();
        let refusal = failing("delete-blocking-pod");
        tokio::join!(cluster.run_with(&input, &gates, refusal), async {
            until(sim, || drains(sim) == 1).await;
            sim.clock().sleep(MINUTE * 25).await;
            send(&cluster, Action::Cancel).await;
        });
        let end = json!(cluster.history().last().unwrap().event).to_string();
        assert_eq!(end.matches("failed to delete pod legacy/").count(), 2, "{end}");
        assert!(deletions(sim).is_empty());
        assert!(has_called_for_help(&cluster));
    });
}
