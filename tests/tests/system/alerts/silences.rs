//! `--silence`: paging returns soon after the run stops making progress, for whatever reason.

use chrono::Timelike as _;
use futures::FutureExt as _;
use windlass_engine::control::Action;
use windlass_engine::{ActivityError, Event};
use windlass_tests::migration::to_ovn;
use windlass_tests::{Hooks, Proof, failing_with, proofs};

use super::*;

fn silenced() -> Value {
    input(&json!({"silence": []}))
}

fn active(sim: &Sim) -> usize {
    sim.monitoring().silences_at(sim.clock().now()).len()
}

/// Minutes until nothing is silenced, unless a silence is renewed.
fn minutes_left(sim: &Sim) -> i64 {
    let now = sim.clock().now();
    let ends = sim.monitoring().silences().into_iter().map(|it| it.ends_at);
    (ends.max().unwrap_or(now) - now).num_minutes()
}

fn assert_covered_and_ended(cluster: &TestCluster) {
    let sim = &cluster.sim;
    cluster.assert_completed();
    for disruption in sim.disruptions() {
        let covering = sim.monitoring().silences_at(disruption.at);
        assert!(!covering.is_empty(), "{disruption:?}");
    }
    assert_eq!(active(sim), 0);
    assert!(cluster.state().expect("it exists").held.is_empty());
}

#[test]
fn a_lease_covers_each_step_and_only_the_platforms_warnings_and_the_named() {
    on_paused_time(async {
        let cluster = update(json!([]));
        let monitoring = cluster.sim.monitoring();
        monitoring.lose_replies(1);
        start(&cluster, &input(&json!({"silence": ["etcdMembersDown"]}))).await;
        assert_covered_and_ended(&cluster);
        let silences = monitoring.silences();
        assert_eq!(silences.len(), 2, "{silences:?}");
        let check = |name: &str, severity: &str, namespace: &str, expect: bool| {
            let labels = json!({"alertname": name, "severity": severity, "namespace": namespace});
            let is_silenced = silences.iter().any(|it| it.matches(&labels));
            assert_eq!(is_silenced, expect, "{labels}");
        };
        check("TargetDown", "warning", "openshift-dns", true);
        check("etcdMembersDown", "critical", "openshift-etcd", true);
        check("etcdNoLeader", "critical", "openshift-etcd", false);
        check("CheckoutSlow", "warning", "shop", false);
        check("Watchdog", "warning", "openshift-monitoring", false);
        let writes = &silences[0].writes;
        assert!(writes.len() > 5, "{writes:?}");
        assert!(writes.iter().all(|(at, end)| *end <= *at + MINUTE * 31));
        let steps = cluster.history().into_iter().filter(|record| {
            matches!(&record.event, Event::ActivityScheduled { activity, .. } if activity == "silence-alerts")
        });
        assert_eq!(steps.count(), 5, "two for each step, and the end");
    });
}

#[test]
fn paging_returns_when_the_worker_is_dead_and_a_new_one_silences_again() {
    on_paused_time(async {
        let cluster = update(json!([]));
        let sim = &cluster.sim;
        let input = silenced();
        tokio::select! {
            () = start(&cluster, &input) => panic!("it has ended"),
            () = until(sim, || active(sim) == 1) => {}
        }
        sim.clock().sleep(MINUTE * 31).await;
        assert_eq!(active(sim), 0);
        cluster.resume(None).await.unwrap();
        assert!(!sim.monitoring().silences_at(drains(sim)[0]).is_empty());
        assert_eq!((cluster.ending(), active(sim)), (RunOutcome::Completed, 0));
    });
}

#[test]
fn paging_returns_while_a_drain_is_stuck_and_a_lost_silence_is_made_again() {
    on_paused_time(async {
        let cluster = update(json!([
            {"kind": "drain-blocked", "node": "worker/0", "when": {"rollout": true}, "minutes": 55},
            {"kind": "monitoring-fails", "how": "alertmanager-restarts",
                "when": {"update": 1, "after_minutes": 5}},
        ]));
        let sim = &cluster.sim;
        let input = silenced();
        tokio::join!(start(&cluster, &input), async {
            let is_lost = || sim.monitoring().silences().iter().any(|it| it.is_lost);
            until(sim, is_lost).await;
            sim.clock().sleep(MINUTE * 2).await;
            assert_eq!(active(sim), 1);
            until(sim, || notes(&cluster).contains("not renewed")).await;
            sim.clock().sleep(MINUTE * 11).await;
            assert_eq!(active(sim), 0);
            until(sim, || active(sim) == 1).await;
        });
        let stuck = "the silence is not renewed: node worker-0 does not drain";
        assert_has(&notes(&cluster), stuck);
        assert_eq!((cluster.ending(), active(sim)), (RunOutcome::Completed, 0));
    });
}

#[test]
fn a_gate_and_a_parked_run_leave_only_the_tail_and_a_cancel_nothing() {
    on_paused_time(async {
        let gate = ActivityError::permanent("broken", "a test");
        let park = ActivityError::transient("broken", "a test");
        for (error, ending) in [(gate, "AtGates"), (park, "Parked")] {
            let cluster = update(json!([]));
            let sim = &cluster.sim;
            let hook = failing_with("await-control-plane", error);
            let input = silenced();
            cluster.run_with(&input, &[], hook).await;
            assert_has(&format!("{:?}", cluster.ending()), ending);
            assert!((1..=10).contains(&minutes_left(sim)), "{ending}");
            cluster.send(Action::Cancel).unwrap().unwrap();
            cluster.resume(None).await.unwrap();
            assert_has(&format!("{:?}", cluster.ending()), "Failed");
            assert_eq!(active(sim), 0);
        }
    });
}

#[test]
fn no_silence_outlasts_the_tail_of_a_window_and_the_plan_ignores_the_nights() {
    on_paused_time(async {
        let cluster = update(json!([]));
        let listed = async |until: &str| {
            let input = nightly(&json!({"silence": []}), until);
            let steps = cluster.plan(&input).await.unwrap().steps;
            let summaries = steps.into_iter().map(|step| step.summary);
            summaries.filter(|it| it.contains("silence")).collect::<Vec<_>>()
        };
        let expect =
            ["silence alerts during hop-1", "silence alerts during pool-worker", "end the silence"];
        assert_eq!([listed("00:50").await, listed("23:00").await], [expect; 2]);
        start(&cluster, &nightly(&json!({"silence": []}), "00:50")).await;
        cluster.assert_completed();
        let silences = cluster.sim.monitoring().silences();
        assert!(silences.len() > 1, "{silences:?}");
        for end in silences.iter().map(|it| it.ends_at) {
            assert!(end.num_seconds_from_midnight() <= 61 * 60, "{end}");
        }
    });
}

#[test]
fn a_failure_to_silence_warns_and_goes_on() {
    on_paused_time(async {
        let cluster = update(json!([{"kind": "monitoring-fails", "how": "alertmanager-down"}]));
        cluster.sim.clock().sleep(MINUTE).await;
        let why = "route alertmanager-main: it answered 503";
        let plan = cluster.plan(&silenced()).await.unwrap();
        assert_has(&plan.warnings.join("\n"), why);
        start(&cluster, &silenced()).await;
        assert_has(&result(&cluster), &format!("not silenced: {why}"));
        assert_eq!(notes(&cluster).matches("not silenced").count(), 1);
    });
}

#[test]
fn a_migration_is_checked_and_silenced_too() {
    on_paused_time(async {
        let mut proof = to_ovn();
        proof.input["extras"] = json!({"alerts": {"silence": []}});
        let fault = json!([{"kind": "alert-fires", "name": "PodsDown", "severity": "critical",
            "when": {"switched": true}}]);
        let scenario =
            Scenario { world: serde_json::from_value(fault).unwrap(), ..Scenario::default() };
        let cluster = TestCluster::new(proof.workflow, proof.shape.clone(), scenario);
        proof.run_on(&cluster).await;
        // The removal of the old plugin can't be undone.
        assert_has(&cluster.gate_text("despite-1"), "alert: PodsDown");
        cluster.approve("despite-1").await.unwrap();
        assert_has(&result(&cluster), "PodsDown (critical), firing at its end");
        let sim = &cluster.sim;
        assert!(!sim.monitoring().silences_at(drains(sim)[0]).is_empty());
        assert_eq!(active(sim), 0);
    });
}

fn proof() -> Proof {
    Proof {
        workflow: "cluster-update",
        input: input(&json!({"mode": "block", "silence": []})),
        approvals: vec!["release-pool-worker".to_owned()],
        shape: ClusterShape::default().with_nodes("3+2").expect("it can be"),
        hooks: Hooks {
            after: |cluster| async { assert_eq!(active(&cluster.sim), 0) }.boxed_local(),
            ..Hooks::default()
        },
    }
}

proofs!(leases, proof(), [crash_at_every_append]);
