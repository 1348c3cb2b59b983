//! `--alerts warn` and `--alerts block`.

use windlass_engine::control::Action;
use windlass_sim::check::{paused_checks, paused_pools, requested_targets};

use super::*;

fn fires(name: &str, namespace: &str, when: &Value, minutes: Option<u32>) -> Value {
    json!({"kind": "alert-fires", "name": name, "severity": "critical", "namespace": namespace,
        "when": when, "minutes": minutes})
}

fn blind() -> Value {
    json!([{"kind": "monitoring-fails", "how": "no-alerts"}])
}

fn hops(cluster: &TestCluster) -> usize {
    requested_targets(&cluster.sim.audit().records()).len()
}

#[test]
fn warn_reports_what_is_new_in_each_step_and_stops_nothing() {
    on_paused_time(async {
        let in_hop = json!({"update": 1, "after_minutes": 2});
        let cluster = update(json!([
            fires("Old", "openshift-dns", &json!({}), None),
            fires("Brief", "shop", &in_hop, Some(3)),
            fires("Late", "kube-system", &json!({"rollout": true}), None),
        ]));
        cluster.sim.clock().sleep(MINUTE).await;
        let plan = cluster.plan(&input(&json!({}))).await.unwrap();
        assert_has(&plan.warnings.join("\n"), "alerts: Old has been firing");
        let without = cluster.plan(&input(&json!({"mode": "off"}))).await.unwrap();
        let summaries = |plan: &windlass_workflows::Plan| {
            let steps = plan.steps.iter().map(|step| step.summary.clone());
            (steps.collect::<Vec<_>>(), plan.blockers.clone())
        };
        assert_eq!(summaries(&plan), summaries(&without));
        start(&cluster, &input(&json!({}))).await;
        for text in [result(&cluster), notes(&cluster)] {
            let brief = "Brief (critical, namespace shop), resolved";
            let late = "new during pool-worker: Late (critical, namespace kube-system), firing";
            assert_has(&text, brief);
            assert_has(&text, late);
            assert!(!text.contains("Old"), "{text}");
        }
    });
}

/// Catches: a critical alert that began after the approval does not hold the hop.
#[test]
fn a_new_critical_alert_asks_before_a_hop_unless_it_has_resolved() {
    for (minutes, asks) in [(None, true), (Some(90), false)] {
        on_paused_time(async {
            let by_day = json!({"after_minutes": 120});
            let cluster = update(json!([fires("etcdNoLeader", "", &by_day, minutes)]));
            let now = cluster.sim.clock().now();
            let [from, until] = [8, 14].map(|hours| now + chrono::Duration::hours(hours));
            let mut input = nightly(&json!({}), &until.format("%H:%M").to_string());
            input["terms"]["windows"]["slots"][0]["from"] = json!(from.format("%H:%M").to_string());
            start(&cluster, &input).await;
            if asks {
                assert_eq!((cluster.ending(), hops(&cluster)), (at_gate("despite-1"), 0));
                let question = cluster.gate_text("despite-1");
                assert_has(&question, "new critical alert: etcdNoLeader");
                cluster.approve("despite-1").await.unwrap();
            }
            cluster.assert_completed();
            assert_eq!(hops(&cluster), 1);
        });
    }
}

#[test]
fn a_monitoring_that_is_lost_during_the_work_is_worse_than_before() {
    for (when, is_worse) in [(json!({"rollout": true}), true), (json!({}), false)] {
        on_paused_time(async {
            let fault = json!({"kind": "monitoring-fails", "how": "unreachable", "when": when});
            let cluster = update(json!([fault]));
            start(&cluster, &input(&json!({}))).await;
            cluster.assert_completed();
            let result = format!("{:?}", cluster.state().unwrap().ended);
            let is_named = result.contains("monitoring is worse than before");
            assert_eq!(is_named, is_worse, "{result}");
        });
    }
}

#[test]
fn a_cancelled_run_reports_them_too() {
    on_paused_time(async {
        let in_hop = json!({"update": 1, "after_minutes": 1});
        let cluster = update(json!([fires("Fresh", "default", &in_hop, None)]));
        let input = input(&json!({}));
        tokio::join!(start(&cluster, &input), async {
            until(&cluster.sim, || hops(&cluster) == 1).await;
            cluster.sim.clock().sleep(MINUTE * 5).await;
            let sent = cluster.send_with_reason(Action::Cancel, "a test").await;
            sent.unwrap().unwrap();
        });
        let ending = format!("{:?}", cluster.ending());
        assert_has(&ending, "Alerts: new during hop-1: Fresh");
    });
}

#[test]
fn block_stops_before_a_step_and_an_approval_covers_only_that_step() {
    on_paused_time(async {
        let always = json!({});
        let cluster = update(json!([
            fires("etcdNoLeader", "openshift-etcd", &always, None),
            fires("Old", "openshift-dns", &always, None),
            fires("CheckoutDown", "shop", &always, None),
            fires("CartDown", "shop", &always, None),
        ]));
        cluster.sim.clock().sleep(MINUTE).await;
        let settings = json!({"mode": "block", "accept": ["Old"], "block": ["CartDown"]});
        start(&cluster, &input(&settings)).await;
        assert_eq!((cluster.ending(), hops(&cluster)), (at_gate("alerts-hop-1"), 0));
        let question = cluster.gate_text("alerts-hop-1");
        let named = ["etcdNoLeader", "CartDown", "Old", "CheckoutDown"];
        let named = named.map(|name| question.contains(name));
        assert_eq!(named, [true, true, false, false], "{question}");
        cluster.approve("alerts-hop-1").await.unwrap();
        assert_eq!(cluster.ending(), at_gate("alerts-pool-worker"));
        assert_eq!((hops(&cluster), drains(&cluster.sim).len()), (1, 0));
    });
}

#[test]
fn a_prometheus_without_watchdog_warns_and_does_not_pass_under_block() {
    on_paused_time(async {
        let cluster = update(blind());
        cluster.sim.clock().sleep(MINUTE).await;
        let why = "not checked: route thanos-querier: the alert Watchdog is not firing";
        let plan = cluster.plan(&input(&json!({}))).await.unwrap();
        assert_has(&plan.warnings.join("\n"), why);
        start(&cluster, &input(&json!({"mode": "block"}))).await;
        assert_eq!((cluster.ending(), hops(&cluster)), (at_gate("alerts-hop-1"), 0));
        assert_has(&cluster.gate_text("alerts-hop-1"), why);

        let cluster = update(blind());
        start(&cluster, &input(&json!({}))).await;
        assert_eq!(result(&cluster).matches(why).count(), 1);
    });
}

#[test]
fn block_stops_between_rounds_with_the_pool_at_rest() {
    on_paused_time(async {
        let when = json!({"rollout": true, "after_minutes": 1});
        let cluster = update(json!([fires("etcdNoLeader", "", &when, Some(90))]));
        let sim = &cluster.sim;
        start(&cluster, &nightly(&json!({"mode": "block"}), "12:00")).await;
        assert_eq!(cluster.ending(), at_gate("alerts-pool-worker"));
        sim.clock().sleep(MINUTE * 90).await;
        assert_eq!(drains(sim).len(), 1);
        assert!(paused_pools(sim.store())["worker"] && paused_checks(sim.store()).is_empty());
        cluster.approve("alerts-pool-worker").await.unwrap();
        assert_has(&result(&cluster), "new during pool-worker: etcdNoLeader");
        assert_eq!(drains(sim).len(), 3);
    });
}

/// Catches: an alert that a restart of Prometheus has made pending again lets the pool start.
#[test]
fn after_a_hop_a_pending_alert_is_waited_out() {
    on_paused_time(async {
        let cluster = update(json!([]));
        let sim = &cluster.sim;
        let input = input(&json!({"mode": "block"}));
        cluster.run(&input, &[]).await;
        assert_eq!(cluster.ending(), at_gate("release-pool-worker"));
        // The checks before the gate expire.
        sim.clock().sleep(MINUTE * 16).await;
        let mut pending = fires("etcdMembersDown", "openshift-etcd", &json!({}), None);
        pending["pending_minutes"] = json!(20);
        sim.disturb(serde_json::from_value(pending).unwrap());
        sim.clock().sleep(MINUTE).await;
        cluster.approve("release-pool-worker").await.unwrap();
        assert_eq!(cluster.ending(), at_gate("alerts-pool-worker"));
        assert!(drains(sim).is_empty());
    });
}

/// Catches: a procedure that makes its own checks before a step leaves out the alerts.
#[test]
fn block_stops_a_migration_too() {
    on_paused_time(async {
        let mut proof = windlass_tests::migration::to_ovn();
        proof.input["extras"] = json!({"alerts": {"mode": "block"}});
        let cluster = proof.cluster();
        let sim = &cluster.sim;
        sim.disturb(serde_json::from_value(fires("Down", "", &json!({}), None)).unwrap());
        sim.clock().sleep(MINUTE).await;
        proof.run_on(&cluster).await;
        assert_has(&format!("{:?}", cluster.ending()), "AtGates([\"alerts-");
        assert!(sim.disruptions().is_empty());
    });
}
