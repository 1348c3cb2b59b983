//! Other controllers undo the run's pauses.

use windlass_engine::RunEnd;
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_tests::on_paused_time;

use super::*;

/// Only its pause holds a pool then.
fn without_policy() -> Value {
    json!({"no_enforce_pause": true})
}

#[test]
fn an_unpaused_pool_is_paused_again_before_a_node_moves_and_the_report_says_so() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, without_policy(), &GATES, async {
            until(sim, || is_open(&cluster, "await-control-plane")).await;
            until(sim, || is_updating(sim)).await;
            until(sim, || !is_updating(sim)).await;
            unpause_workers(sim).await;
        })
        .await;
        let Some(RunEnd::Completed(report)) = cluster.state().unwrap().ended else {
            panic!("{:?}", cluster.ending());
        };
        let said = report.to_value()["interference"].to_string();
        assert!(said.contains("pool worker was unpaused by compliance-operator"), "{said}");
        let mut workers = sim.reboot_counts();
        workers.retain(|node, _| !node.starts_with("master"));
        assert!(workers.values().all(|count| *count == 1), "{workers:?}");
    });
}

/// Catches: a timer of the watches or of a kept change runs every few minutes.
#[test]
fn a_day_between_windows_takes_few_requests_and_an_unpause_is_still_undone_in_a_second() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        let spread = |minutes: u64| json!({"p50_seconds": 60, "p90_seconds": minutes * 60});
        let slot = json!({"days": ["tue"], "from": "00:00", "until": "03:30"});
        let settings = json!({
            "windows": {"zone": "UTC", "slots": [slot]},
            "estimates": {"hop": spread(180), "node": spread(12), "source": []},
        });
        let audit = sim.audit();
        let requests = || *audit.reading().borrow() + *audit.writing().borrow();
        drive(&cluster, settings, &GATES, async {
            sim.clock().sleep(DAY * 2).await;
            assert_eq!(version(sim)["status"]["desired"]["version"], "4.17.11");
            let before = requests();
            sim.clock().sleep(DAY).await;
            let count = requests() - before;
            // 288 of them look for the admission policy and its binding, every ten minutes.
            // About 40 are the day's one recheck.
            assert!(count < 600, "{count} requests: {:?}", audit.reads());
            unpause_workers(sim).await;
            sim.clock().sleep(Duration::from_secs(1)).await;
            assert!(paused_pools(sim.store())["worker"]);
        })
        .await;
        cluster.assert_completed();
    });
}

#[test]
fn the_second_unpause_stops_the_run_before_its_next_hop() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, without_policy(), &GATES, async {
            until(sim, || is_updating(sim)).await;
            for _ in 0..2 {
                unpause_workers(sim).await;
                sim.clock().sleep(MINUTE).await;
                assert!(paused_pools(sim.store())["worker"]);
            }
        })
        .await;
        cluster.assert_at_gate("undone-1");
        assert!(cluster.gate_text("undone-1").contains("compliance-operator"));
        assert_eq!(version(sim)["spec"]["desiredUpdate"]["version"], "4.17.11");
        cluster.approve("undone-1").await.unwrap();
        cluster.assert_completed();
    });
}

#[test]
fn a_resumed_health_check_is_paused_again_within_a_minute() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, json!({}), &GATES, async {
            until(sim, || is_updating(sim)).await;
            let check = "/apis/machine.openshift.io/v1beta1/namespaces/openshift-machine-api/\
                 machinehealthchecks/worker-health";
            let patch = json!({"metadata": {"annotations": {"cluster.x-k8s.io/paused": null}}});
            patch_as(sim, "", "argocd-controller", check, patch).await;
            sim.clock().sleep(MINUTE).await;
            assert!(!paused_checks(sim.store()).is_empty());
        })
        .await;
        cluster.assert_completed();
        let undone = undone(&cluster.history());
        assert!(undone[0].starts_with("machine health check worker-health was resumed"));
    });
}

#[test]
fn an_unpause_while_no_worker_ran_is_found_before_the_next_step() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        drive(&cluster, without_policy(), &GATES[..3], async {}).await;
        unpause_workers(&cluster.sim).await;
        cluster.sim.clock().sleep(MINUTE).await;
        cluster.approve("release-pool-worker").await.unwrap();
        cluster.assert_completed();
        assert_eq!(undone(&cluster.history()).len(), 1);
    });
}

/// upstream: aro-health-check
#[tokio::test(start_paused = true)]
async fn an_update_does_not_fight_the_operator_of_azure_over_its_health_check() {
    let shape = crate::shapes::quick().with(windlass_sim::shape::Extra::AroHealthCheck);
    let cluster = TestCluster::new("eus-update", shape, Scenario::default());
    drive(&cluster, json!({}), &GATES, async {}).await;
    cluster.assert_completed();
    let writes = cluster.effects().join("\n");
    assert!(writes.contains("worker-health") && !writes.contains("aro-"), "{writes}");
}
