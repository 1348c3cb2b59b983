//! A decision holds for what was seen, and not for long.

use chrono::Timelike as _;
use windlass_sim::scenario::WorldFault;
use windlass_sim::store::resources::CLUSTERSERVICEVERSIONS;
use windlass_tests::on_paused_time;

use super::*;

fn nights() -> Value {
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 30, "p90_seconds": minutes * 60});
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    json!({
        "windows": {"zone": "UTC", "slots": [{"days": days, "from": "00:00", "until": "06:00"}]},
        "estimates": {"hop": spread(180), "node": spread(12), "source": []},
    })
}

fn activities(cluster: &TestCluster) -> Vec<String> {
    let history = cluster.history().into_iter();
    let names = history.filter_map(|record| match record.event {
        Event::ActivityScheduled { activity, .. } => Some(activity),
        _ => None,
    });
    names.collect()
}

/// A PDB that allows no eviction from a worker, from some minutes into the second hop.
fn late_budget(minutes: u32) -> WorldFault {
    let when = json!({"update": 2, "after_minutes": minutes});
    let fault = json!({"kind": "drain-blocked", "node": "worker/0", "when": when});
    serde_json::from_value(fault).expect("it is a fault")
}

/// Catches: the window is compared with the time of the health check, not with the clock.
#[test]
fn a_run_paused_in_its_last_health_check_waits_for_the_next_window() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, nights(), &GATES[..3], async {}).await;
        let before = activities(&cluster).len();
        let (approved, ()) = tokio::join!(cluster.approve("release-pool-worker"), async {
            let is_checking = || activities(&cluster)[before..].contains(&"check-health".into());
            until(sim, is_checking).await;
            send(&cluster, Action::Pause).await;
        });
        approved.unwrap();
        until(sim, || sim.clock().now().hour() == 11).await;
        send(&cluster, Action::Unpause).await;
        cluster.resume(None).await.unwrap();
        cluster.assert_completed();
        let reboots = sim.reboots().into_iter();
        let workers: Vec<_> = reboots.filter(|it| it.node.starts_with("worker")).collect();
        assert!(!workers.is_empty() && workers.iter().all(|it| it.at.hour() < 6));
    });
}

#[test]
fn an_approval_that_took_a_day_is_followed_by_a_new_health_check() {
    for (waited, first) in [(MINUTE, "open-round"), (DAY, "await-round")] {
        on_paused_time(async {
            let cluster = update(Scenario::default());
            drive(&cluster, json!({}), &GATES[..3], async {}).await;
            let before = activities(&cluster).len();
            cluster.sim.clock().sleep(waited).await;
            cluster.approve("release-pool-worker").await.unwrap();
            let mut after = activities(&cluster).split_off(before);
            // Every disruption begins with a reading of the alerts.
            after.retain(|name| name != "find-new-alerts");
            after.retain(|it| !it.contains("health-check"));
            assert_eq!(after[0], first);
            assert_eq!(after.contains(&"check-health".into()), waited == DAY);
        });
    }
}

#[test]
fn an_approval_in_advance_does_not_cover_a_drain_that_hangs_since() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        cluster.sim.disturb(late_budget(5));
        let work = Box::pin(drive(&cluster, json!({}), &GATES, async {}));
        let text = first_despite(&cluster, work).await;
        assert!(text.contains("PDB legacy/till") && text.contains("in advance"));
        assert!(!rebooted_workers(&cluster.sim).join(" ").contains("worker"));
    });
}

#[test]
fn a_drain_that_starts_to_hang_between_approval_and_window_asks_again() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, nights(), &GATES[..3], async {}).await;
        until(sim, || sim.clock().now().hour() == 11).await;
        assert!(!cluster.gate_text("release-pool-worker").contains("hang"));
        sim.disturb(late_budget(0));
        let work = Box::pin(cluster.approve("release-pool-worker"));
        assert!(first_despite(&cluster, work).await.contains("PDB legacy/till"));
    });
}

#[test]
fn an_approval_in_advance_does_not_cover_a_product_that_is_still_behind() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let metadata = json!({"name": "odf-operator.v4.16.3", "namespace": "openshift-storage"});
        let store = cluster.sim.store();
        store.create(&CLUSTERSERVICEVERSIONS, json!({"metadata": metadata})).unwrap();
        let settings = json!({"layered": ["OpenShift Data Foundation"]});
        drive(&cluster, settings, &["ack-hop-1", "layered-hop-1"], async {}).await;
        cluster.assert_at_gate("layered-hop-1");
        let text = cluster.gate_text("layered-hop-1");
        assert!(text.contains("Foundation is still at 4.16"), "{text}");
    });
}

#[test]
fn an_answer_that_the_products_are_updated_is_checked() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let limit = r#"[{"type": "olm.maxOpenShiftVersion", "value": "4.17"}]"#;
        let metadata = json!({"name": "shop.v1.0.0", "namespace": "openshift-storage",
            "annotations": {"olm.properties": limit}});
        let store = cluster.sim.store();
        store.create(&CLUSTERSERVICEVERSIONS, json!({"metadata": metadata})).unwrap();
        let settings = json!({"layered": ["shop"], "operators": {}});
        drive(&cluster, settings, &["ack-hop-1"], async {}).await;
        cluster.assert_at_gate("layered-hop-1");
        cluster.approve("layered-hop-1").await.unwrap();
        cluster.assert_at_gate("layered-hop-1-again");
        let text = cluster.gate_text("layered-hop-1-again");
        assert!(text.contains("shop.v1.0.0 supports up to 4.17"), "{text}");
        cluster.approve("layered-hop-1-again").await.unwrap();
        cluster.assert_at_gate("ack-hop-2");
    });
}

#[test]
fn a_wave_that_fails_after_its_window_is_cordoned_but_not_drained() {
    for (soak_minutes, is_drained) in [(10, true), (6 * 60, false)] {
        on_paused_time(async {
            let cluster = update(Scenario::default());
            let mut settings = nights();
            settings["canary"] = json!({
                "waves": [{"name": "first", "select": {"nodes": ["worker-1"]}}],
                "soak_minutes": soak_minutes,
                "on_failure": "drain",
            });
            let gates = ["ack-hop-1", "ack-hop-2", "release-pool-workerpool-first"];
            drive(&cluster, settings, &gates, async {
                until(&cluster.sim, || is_open(&cluster, "await-wave-healthy")).await;
                cluster.sim.clock().sleep(MINUTE * 5).await;
                let fault = json!({
                    "kind": "operator-degraded", "operator": "dns", "reason": "Down", "message": "",
                });
                cluster.sim.disturb(serde_json::from_value(fault).unwrap());
            })
            .await;
            cluster.assert_at_gate("canary-first");
            let text = cluster.gate_text("canary-first");
            assert_eq!(text.contains("but not drained"), !is_drained, "{text}");
            assert_eq!(is_open(&cluster, "drain-node"), is_drained);
        });
    }
}

#[test]
fn an_override_of_the_window_does_not_hold_for_a_day() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        let has_recorded =
            |is_it: fn(&Event) -> bool| cluster.history().iter().any(|record| is_it(&record.event));
        drive(&cluster, nights(), &GATES[..2], async {
            until(sim, || has_recorded(|it| matches!(it, Event::SignalAwaited { .. }))).await;
            let now = json!({"step": "update the control plane to 4.17.11", "reason": "tonight"});
            let signal = windlass_workflows::WINDOW_SIGNAL.to_owned();
            let payload = windlass_engine::Json::of(&now).unwrap();
            send(&cluster, Action::Signal { signal, payload }).await;
            assert!(is_open(&cluster, "check-health"));
            send(&cluster, Action::Pause).await;
        })
        .await;
        sim.clock().sleep(DAY).await;
        send(&cluster, Action::Unpause).await;
        cluster.resume(None).await.unwrap();
        let began = sim.disruptions()[0].at;
        assert!(began.hour() < 6, "{began}");
    });
}
