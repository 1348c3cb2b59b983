//! A pool rolls round by round, and stops when its window closes or its worker dies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chrono::{Datelike as _, Timelike as _};
use windlass_engine::{ActivityError, AttemptHook, Before, Json};
use windlass_judge::judge;
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::disruption::Kind;
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, MACHINECONFIGS};
use windlass_tests::{assert_rule, failing_with, on_activity, on_paused_time};
use windlass_workflows::login::{LOGIN_SIGNAL, LoginEnd};

use super::*;

const WORKERS: usize = 12;
const GATE: &str = "release-pool-worker";

fn cluster() -> TestCluster {
    let shape = lean().with_pools(&format!("worker={WORKERS}"));
    let shape = shape.expect("such a pool can be");
    TestCluster::new("cluster-update", shape, Scenario::default())
}

/// The first hour of each day. A node takes about eight minutes.
pub(super) fn input(node_minutes: u64) -> Value {
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 40, "p90_seconds": minutes * 60});
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    json!({"wanted": "newest", "pause_days": 14, "terms": {
        "windows": {"zone": "UTC", "slots": [{"days": days, "from": "00:00", "until": "01:00"}]},
        "estimates": {"hop": spread(30), "node": spread(node_minutes), "source": []},
    }})
}

pub(super) async fn start(cluster: &TestCluster, input: &Value) {
    let gates = [GATE.to_owned()];
    cluster.run(input, &gates).await;
}

/// When each worker's drain began.
pub(super) fn begun(sim: &Sim) -> Vec<chrono::DateTime<chrono::Utc>> {
    let all = sim.disruptions().into_iter();
    let drains = all.filter(|it| it.kind == Kind::Drain && it.pool == "worker");
    drains.map(|it| it.at).collect()
}

fn is_paused(sim: &Sim) -> bool {
    paused_pools(sim.store())["worker"]
}

fn pool(sim: &Sim) -> Value {
    let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
    (*pool.expect("every cluster has one")).clone()
}

pub(super) fn disturb(sim: &Sim, fault: Value) {
    sim.disturb(serde_json::from_value(fault).expect("it is a fault"));
}

async fn assert_each_once_in_a_window(cluster: &TestCluster) {
    let sim = &cluster.sim;
    cluster.assert_completed();
    assert_rule(cluster, "in the end").await;
    assert_eq!(rebooted_workers(sim).len(), WORKERS);
    assert!(begun(sim).iter().all(|at| at.hour() == 0), "{:?}", begun(sim));
    assert!(!is_paused(sim) && held(cluster).is_empty());
}

/// From the first drain of the next night to the second. The lease adds about 90 requests.
async fn assert_cost_of_next_node(cluster: &TestCluster) {
    let sim = &cluster.sim;
    let audit = sim.audit();
    let done = begun(sim).len();
    let totals_at = async |drains: usize| {
        until(sim, || begun(sim).len() >= drains).await;
        let size =
            |it: &windlass_engine::Record| serde_json::to_vec(&it.event).expect("JSON").len();
        let bytes: usize = cluster.history().iter().map(size).sum();
        (*audit.reading().borrow() + *audit.writing().borrow(), bytes)
    };
    let before = totals_at(done + 1).await;
    let after = totals_at(done + 2).await;
    let requests = after.0 - before.0;
    let bytes = after.1 - before.1;
    assert!(
        requests <= 70 && bytes <= 10_000,
        "a node costs {requests} requests and {bytes} bytes"
    );
}

/// upstream: chosen-nodes-go-on
#[test]
fn a_pool_spans_nights_and_rests_paused_with_working_health_checks() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::join!(start(&cluster, &input), async {
            until(sim, || is_updating(sim)).await;
            assert!(!paused_checks(sim.store()).is_empty());
            for nodes in [0, 1] {
                until(sim, || begun(sim).len() >= nodes).await;
                assert!(!paused_checks(sim.store()).is_empty());
                until(sim, || sim.clock().now().hour() == 12).await;
                assert!(is_paused(sim) && paused_checks(sim.store()).is_empty());
            }
            assert_cost_of_next_node(&cluster).await;
        });
        assert_each_once_in_a_window(&cluster).await;
        assert_eq!(super::accounts::reported(&cluster), [""; 0]);
        let mut days: Vec<u32> = begun(sim).iter().map(chrono::DateTime::day).collect();
        days.dedup();
        assert!(days.len() > 1, "{days:?}");
        let latest = begun(sim).iter().map(chrono::DateTime::minute).max();
        assert!(latest < Some(48), "a round began at minute {latest:?}");
    });
}

/// Catches: only the estimate counts, so each night ends with a node under way.
#[test]
fn an_estimate_that_is_far_too_low_is_corrected_by_the_first_nodes() {
    on_paused_time(async {
        let cluster = cluster();
        let mut input = input(1);
        input["terms"]["windows"]["slots"][0]["until"] = json!("00:55");
        start(&cluster, &input).await;
        assert_each_once_in_a_window(&cluster).await;
        let latest = begun(&cluster.sim).iter().map(chrono::DateTime::minute).max();
        assert!(latest < Some(45), "a round began at minute {latest:?}");
    });
}

#[test]
fn a_dead_worker_stops_the_rollout_after_the_nodes_under_way() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::select! {
            () = start(&cluster, &input) => panic!("it has ended"),
            () = until(sim, || rebooted_workers(sim).len() == 2) => {}
        }
        sim.clock().sleep(DAY / 2).await;
        assert_eq!(begun(sim).len(), 2);
        cluster.resume(None).await.unwrap();
        assert_each_once_in_a_window(&cluster).await;
    });
}

#[test]
fn a_pause_or_a_cancel_takes_effect_after_the_nodes_under_way() {
    for action in [Action::Pause, Action::Cancel] {
        on_paused_time(async {
            let cluster = cluster();
            let sim = &cluster.sim;
            let input = input(12);
            tokio::join!(start(&cluster, &input), async {
                until(sim, || super::chosen::chosen(sim).len() == 2).await;
                send(&cluster, action).await;
            });
            sim.clock().sleep(DAY * 2).await;
            assert_eq!(rebooted_workers(sim).len(), 2);
            assert!(is_paused(sim));
            let is_open = cluster.state().unwrap().ended.is_none();
            assert_eq!(paused_checks(sim.store()).is_empty(), is_open);
        });
    }
}

#[test]
fn a_freeze_ends_the_rounds_until_it_is_lifted() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::join!(start(&cluster, &input), async {
            until(sim, || begun(sim).len() == 1).await;
            send(&cluster, freeze(None, None)).await;
            sim.clock().sleep(DAY * 2).await;
            assert_eq!(begun(sim).len(), 1);
            assert!(is_paused(sim) && paused_checks(sim.store()).is_empty());
            send(&cluster, lift()).await;
        });
        assert_each_once_in_a_window(&cluster).await;
    });
}

/// upstream: order-of-choice
#[test]
fn a_new_target_asks_although_the_pool_was_approved_in_advance() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        let ((), done) = tokio::join!(start(&cluster, &input), async {
            until(sim, || !begun(sim).is_empty() && sim.clock().now().hour() == 12).await;
            disturb(sim, json!({"kind": "machine-config-added", "pool": "worker"}));
            begun(sim).len()
        });
        cluster.assert_at_gate(GATE);
        assert!(cluster.gate_text(GATE).contains("reboot again"));
        assert_eq!(sim.clock().now().hour(), 12, "it asks by day");
        assert_eq!(begun(sim).len(), done);
        assert!(paused_checks(sim.store()).is_empty());
        cluster.approve(GATE).await.unwrap();
        cluster.assert_completed();
        assert_eq!(rebooted_workers(sim).len(), WORKERS + done);
    });
}

#[test]
fn a_reverted_change_closes_its_gate_and_costs_no_night() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::join!(start(&cluster, &input), async {
            until(sim, || !begun(sim).is_empty() && sim.clock().now().hour() == 12).await;
            let added = json!({"kind": "machine-config-added", "pool": "worker"});
            disturb(sim, added);
        });
        cluster.assert_at_gate(GATE);
        for config in sim.store().list(&MACHINECONFIGS) {
            let name = config["metadata"]["name"].as_str().unwrap();
            if name.starts_with("99-worker-added") {
                let any = Preconditions::default();
                let deleted = sim.store().delete(&MACHINECONFIGS, None, name, &any);
                deleted.unwrap();
            }
        }
        sim.clock().sleep(Duration::from_secs(600)).await;
        cluster.resume(None).await.unwrap();
        assert_each_once_in_a_window(&cluster).await;
        let mut days: Vec<u32> = begun(sim).iter().map(chrono::Datelike::ordinal).collect();
        days.dedup();
        assert!(days.windows(2).all(|it| it[1] == it[0] + 1), "{days:?}");
    });
}

/// upstream: choice-is-not-recalled
#[test]
fn a_node_that_is_not_back_at_the_close_calls_a_person() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::join!(start(&cluster, &input), async {
            until(sim, || begun(sim).len() == 1).await;
            for node in 0..WORKERS {
                let node = format!("worker/{node}");
                disturb(sim, json!({"kind": "drain-blocked", "node": node, "minutes": 180}));
            }
            until(sim, || sim.clock().now().hour() == 2).await;
            let text = cluster.gate_text("overrun-pool-worker");
            assert!(text.contains("are not back: worker-"), "{text}");
            assert!(!paused_checks(sim.store()).is_empty());
        });
        assert_each_once_in_a_window(&cluster).await;
        let overruns = judge(sim, &cluster.ledger()).overruns;
        let is_late_reboot = |it: &String| it.starts_with("the reboot of worker-");
        assert!(overruns.iter().any(is_late_reboot), "{overruns:?}");
        let view = windlass_engine::view::RunView::fold(&cluster.history()).unwrap();
        assert_eq!(view.open_gates().count(), 0);
    });
}

#[test]
fn one_override_rolls_the_rest_of_a_pool_outside_the_windows() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::join!(start(&cluster, &input), async {
            until(sim, || !begun(sim).is_empty()).await;
            until(sim, || sim.clock().now().hour() == 12).await;
            let now = json!({"step": "update pool worker", "reason": "today"});
            let signal = windlass_workflows::WINDOW_SIGNAL.to_owned();
            let payload = windlass_engine::Json::of(&now).unwrap();
            send(&cluster, Action::Signal { signal, payload }).await;
        });
        cluster.assert_completed();
        assert!(begun(sim).iter().filter(|at| at.hour() >= 12).count() > 1);
        assert_rule(&cluster, "after the override").await;
    });
}

#[test]
fn no_round_begins_while_an_operator_is_degraded() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::join!(start(&cluster, &input), async {
            until(sim, || begun(sim).len() == 1).await;
            let fault = json!({
                "kind": "operator-degraded", "operator": "dns", "reason": "Down", "message": "",
                "minutes": 300,
            });
            disturb(sim, fault);
            sim.clock().sleep(MINUTE * 300).await;
            assert_eq!(begun(sim).len(), 1);
        });
        assert_each_once_in_a_window(&cluster).await;
    });
}

fn three_at_a_time() -> Value {
    let mut input = input(12);
    input["terms"]["max_unavailable"] = json!({"worker": "3"});
    input
}

#[test]
fn max_unavailable_is_put_back_unless_another_actor_has_changed_it() {
    for theirs in [None, Some(2)] {
        on_paused_time(async {
            let cluster = cluster();
            let sim = &cluster.sim;
            let found = pool(sim)["spec"]["maxUnavailable"].clone();
            let input = three_at_a_time();
            tokio::join!(start(&cluster, &input), async {
                until(sim, || !rebooted_workers(sim).is_empty()).await;
                assert_eq!(begun(sim).len(), 3);
                if let Some(value) = theirs {
                    let patch = json!({"spec": {"maxUnavailable": value}});
                    patch_as(sim, "", "kubectl-edit", WORKER_POOL, patch).await;
                }
            });
            assert_each_once_in_a_window(&cluster).await;
            let pool = pool(sim);
            assert_eq!(pool["spec"]["maxUnavailable"], theirs.map_or(found, Value::from));
            assert!(!pool["metadata"]["annotations"].to_string().contains("windlass"));
        });
    }
}

#[test]
fn a_new_run_finishes_a_pool_whose_run_is_lost_and_puts_max_unavailable_back() {
    on_paused_time(async {
        let lost = cluster();
        let sim = &lost.sim;
        let found = pool(sim)["spec"]["maxUnavailable"].clone();
        let version = version(sim);
        let first = three_at_a_time();
        tokio::select! {
            () = start(&lost, &first) => panic!("it has ended"),
            () = until(sim, || !rebooted_workers(sim).is_empty()) => {}
        }
        sim.clock().sleep(DAY / 2).await;
        let target = super::version(sim)["status"]["desired"]["version"].clone();
        assert_ne!(target, version["status"]["desired"]["version"]);

        let next = lost.next_run("cluster-update");
        let mut input = input(12);
        input["wanted"] = json!({"version": target});
        start(&next, &input).await;
        assert_each_once_in_a_window(&next).await;
        assert_eq!(pool(&next.sim)["spec"]["maxUnavailable"], found);
    });
}

#[test]
fn a_plan_counts_the_nodes_of_each_night_and_its_digest_does_not_depend_on_them() {
    on_paused_time(async {
        let cluster = cluster();
        let plan = cluster.plan(&input(12)).await.unwrap();
        assert_eq!(plan.blockers, [""; 0]);
        let steps = plan.placements.iter().map(|it| it.step.as_str());
        let steps: Vec<&str> = steps.filter(|it| it.contains("nodes")).collect();
        // The hop has the first half of the first night.
        let night = |nodes: u32| format!("update {nodes} of the 12 nodes of pool worker");
        assert_eq!(steps, [3, 7, 2].map(night));
        until(&cluster.sim, || cluster.sim.clock().now().hour() == 0).await;
        assert_eq!(cluster.plan(&input(12)).await.unwrap().digest, plan.digest);
        // Now the pool fits the hop's window, and two hours later it does not.
        let mut short = input(6);
        short["terms"]["windows"]["slots"][0]["until"] = json!("03:00");
        let whole = cluster.plan(&short).await.unwrap();
        cluster.sim.clock().sleep(MINUTE * 120).await;
        let split = cluster.plan(&short).await.unwrap();
        assert_eq!((whole.placements.len(), split.placements.len()), (2, 3));
        assert_eq!(whole.digest, split.digest);
    });
}

#[test]
fn a_schedule_blocks_if_it_passes_a_limit_or_the_calendar_runs_out() {
    let check = |edit: &dyn Fn(&mut Value), expect: &str| {
        on_paused_time(async {
            let mut input = input(45);
            input["terms"]["windows"]["slots"][0]["days"] = json!(["sat"]);
            edit(&mut input);
            let plan = cluster().plan(&input).await.unwrap();
            let blockers = plan.blockers.join("\n");
            assert!(blockers.contains(expect), "{blockers}");
            let distinct: std::collections::BTreeSet<_> = plan.warnings.iter().collect();
            assert_eq!(distinct.len(), plan.warnings.len());
        });
    };
    check(&|_| {}, "and --pause-days allows 14");
    let longer = |input: &mut Value| input["pause_days"] = json!(100);
    check(&longer, "past a deadline: pool worker has been paused for 60 days");
    let once = |input: &mut Value| {
        let night = json!({"from": "2026-03-07 00:00", "until": "2026-03-07 04:00"});
        input["terms"]["windows"] = json!({"zone": "UTC", "once": [night]});
    };
    check(&once, "the rest of pool worker: ");
    let master = |input: &mut Value| input["terms"]["max_unavailable"] = json!({"master": "2"});
    check(&master, "names pool master, which updates with the control plane");
}

/// Catches: such a window is planned, and then missed every night; the plan tries one window after
/// the other, and never answers.
#[test]
fn a_window_must_have_time_for_the_checks_and_the_preparation_of_its_step() {
    on_paused_time(async {
        let cluster = cluster();
        for (node_minutes, close, expect) in [
            (57, "01:00", "update pool worker"),
            (12, "00:40", "45m are needed, the longest has 40m"),
            (12, "00:40", "the first hop needs 15 min more"),
            (12, "00:45", "are needed, the longest has 45m"),
        ] {
            let mut input = input(node_minutes);
            input["terms"]["windows"]["slots"][0]["until"] = json!(close);
            let blockers = cluster.blockers(&input).await.unwrap().concat();
            assert!(blockers.contains(expect), "{blockers}");
        }
    });
}

async fn start_with(cluster: &TestCluster, input: &Value, hook: Arc<dyn AttemptHook>) {
    let gates = [GATE.to_owned()];
    cluster.run_with(input, &gates, hook).await;
}

/// Catches: the gate opens between two rounds, with the health checks paused.
#[test]
fn a_probe_that_fails_between_rounds_asks_at_rest() {
    on_paused_time(async {
        let cluster = cluster();
        let mut input = input(12);
        input["terms"]["probes"] = json!({"prometheus": {"url": "http://simulated/prometheus"}});
        let is_down = Arc::new(AtomicBool::new(false));
        let seen = is_down.clone();
        let fails = move || {
            if seen.load(Ordering::Relaxed) {
                Before::Fail(ActivityError::permanent("probe-failed", "the shop is down"))
            } else {
                Before::Proceed
            }
        };
        tokio::join!(start_with(&cluster, &input, on_activity("probe-health", fails)), async {
            until(&cluster.sim, || !begun(&cluster.sim).is_empty()).await;
            is_down.store(true, Ordering::Relaxed);
        });
        cluster.assert_at_gate("retry-probes-before-pool-worker");
        assert_eq!(begun(&cluster.sim).len(), 1);
        assert!(paused_checks(cluster.sim.store()).is_empty());
    });
}

#[test]
fn a_new_target_after_the_last_node_asks_too() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let away = ActivityError::transient("away", "not now");
        start_with(&cluster, &input(12), failing_with("return-pool", away)).await;
        disturb(sim, json!({"kind": "machine-config-added", "pool": "worker"}));
        sim.clock().sleep(MINUTE * 10).await;
        send(&cluster, Action::Unpark).await;
        cluster.resume(None).await.unwrap();
        cluster.assert_at_gate(GATE);
        assert!(is_paused(sim) && begun(sim).len() == WORKERS);
    });
}

#[test]
fn no_round_opens_beside_a_drain_that_has_only_just_been_blocked() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let mut input = input(12);
        input["terms"]["max_unavailable"] = json!({"worker": "2"});
        tokio::join!(start(&cluster, &input), async {
            while begun(sim).is_empty() {
                sim.clock().sleep(Duration::from_secs(1)).await;
            }
            let node = sim.disruptions().pop().unwrap().node;
            disturb(sim, json!({"kind": "drain-blocked", "node": node, "minutes": 25}));
            sim.clock().sleep(MINUTE * 20).await;
            assert_eq!((begun(sim).len(), rebooted_workers(sim).len()), (2, 1));
        });
        assert_each_once_in_a_window(&cluster).await;
    });
}

#[test]
fn a_budget_that_arrives_after_the_first_round_asks_before_the_next() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        let work = Box::pin(start(&cluster, &input));
        let (text, ()) = tokio::join!(first_despite(&cluster, work), async {
            until(sim, || !begun(sim).is_empty()).await;
            disturb(sim, json!({"kind": "drain-blocked", "node": "worker/7"}));
        });
        assert!(text.contains("PDB legacy/till"), "{text}");
        send(&cluster, Action::Cancel).await;
        cluster.resume(None).await.unwrap();
        assert!(cluster.assert_failed().contains("still paused"));
        assert_eq!(begun(sim).len(), 1);
    });
}

#[test]
fn a_finding_by_day_is_accepted_or_heals_before_the_night() {
    let degraded = |operator: &str, minutes: Option<u32>| {
        json!({"kind": "operator-degraded", "operator": operator, "minutes": minutes,
            "reason": "NoUpload", "message": "no upload"})
    };
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::join!(start(&cluster, &input), async {
            // This PDB comes before the pool's gate, and must not undo its approval in advance.
            until(sim, || is_updating(sim)).await;
            disturb(sim, json!({"kind": "drain-blocked", "node": "worker/7", "minutes": 600}));
            until_asking(&cluster, "despite-1", true).await;
            assert!(cluster.gate_text("despite-1").contains("They block only pool-worker."));
            until(sim, || !begun(sim).is_empty()).await;
            until(sim, || sim.clock().now().hour() == 8).await;
            let first_night = begun(sim).len();
            disturb(sim, degraded("insights", None));
            until_asking(&cluster, "despite-2", true).await;
            assert!(cluster.gate_text("despite-2").contains("insights"));
            let yes = Action::Approve {
                gate: "despite-2".to_owned(),
                in_advance: false,
                seen: None,
                plan: None,
            };
            send(&cluster, yes).await;

            sim.clock().sleep(30 * MINUTE).await;
            disturb(sim, degraded("dns", Some(120)));
            until_asking(&cluster, "despite-3", true).await;
            assert!(!cluster.gate_text("despite-3").contains("insights"));
            until_asking(&cluster, "despite-3", false).await;
            assert!((8..16).contains(&sim.clock().now().hour()));
            assert_eq!(begun(sim).len(), first_night);
        });
        assert_each_once_in_a_window(&cluster).await;
        assert_eq!(cluster.gate_text("despite-4"), "");
    });
}

/// Anyone may record a recheck, so it must never stand for the run's own.
#[test]
fn a_report_from_outside_lets_no_round_begin() {
    const RETRY: &str = "retry-preflight-before-pool-worker";
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let all_clear = || {
            let report = json!({"at": 0, "steps": ["pool-worker"], "found": {},
                "activity": "find-update-obstacles", "input": {}});
            Action::Signal { signal: "recheck".to_owned(), payload: Json::of(&report).unwrap() }
        };
        let fails = Arc::new(AtomicBool::new(false));
        let is_failing = fails.clone();
        let hook = on_activity("find-update-obstacles", move || {
            if is_failing.load(Ordering::Relaxed) {
                Before::Fail(ActivityError::permanent("injected", "it can't be read"))
            } else {
                Before::Proceed
            }
        });
        let (input, gates) = (input(12), [GATE.to_owned()]);
        tokio::join!(cluster.run_with(&input, &gates, hook), async {
            until(sim, || is_updating(sim)).await;
            disturb(sim, json!({"kind": "drain-blocked", "node": "worker/7"}));
            until_asking(&cluster, "despite-1", true).await;
            until(sim, || sim.clock().now().hour() == 12).await;
            until(sim, || sim.clock().now().hour() == 0).await;
            sim.clock().sleep(10 * MINUTE).await;
            fails.store(true, Ordering::Relaxed);
            send(&cluster, all_clear()).await;
        });
        assert!(is_asking(&cluster, RETRY));
        cluster.send(all_clear()).unwrap().unwrap();
        tokio::select! {
            _ = cluster.approve(RETRY) => panic!("the finding is still there"),
            () = sim.clock().sleep(30 * MINUTE) => {}
        }
        assert!(begun(sim).is_empty());
    });
}

#[test]
fn a_continuing_plan_and_its_gate_count_only_the_nodes_that_wait() {
    on_paused_time(async {
        let cluster = cluster();
        let mut input = input(12);
        input["wanted"] = json!({"version": "4.16.25"});
        tokio::join!(start(&cluster, &input), async {
            until(&cluster.sim, || rebooted_workers(&cluster.sim).len() == 2).await;
            send(&cluster, Action::Cancel).await;
        });
        cluster.sim.clock().sleep(DAY / 2).await;
        let cluster = cluster.next_run("cluster-update");
        let placements = cluster.plan(&input).await.unwrap().placements;
        let counts =
            placements.iter().filter_map(|it| it.step.split(' ').nth(1)?.parse::<u32>().ok());
        assert_eq!(counts.sum::<u32>(), 10, "{placements:?}");
        cluster.run(&input, &[]).await;
        let text = cluster.gate_text(GATE);
        assert!(text.contains("10 of its 12 nodes will drain"), "{text}");
    });
}

#[test]
fn no_round_opens_that_would_outlast_the_login() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(12);
        tokio::join!(start(&cluster, &input), async {
            let is_early = || sim.clock().now().minute() < 5 && sim.clock().now().hour() == 0;
            let has_begun = || begun(sim).last().is_some_and(|at| *at + MINUTE > sim.clock().now());
            until(sim, || is_early() && has_begun()).await;
            let before = begun(sim).len();
            send(&cluster, login(Some(sim.clock().now() + MINUTE * 15))).await;
            for wait in [MINUTE * 15, DAY * 2] {
                sim.clock().sleep(wait).await;
                assert_eq!(begun(sim).len(), before);
                assert!(is_paused(sim) && paused_checks(sim.store()).is_empty());
            }
            send(&cluster, login(None)).await;
        });
        assert_each_once_in_a_window(&cluster).await;
    });
}

fn login(ends: Option<chrono::DateTime<chrono::Utc>>) -> Action {
    let ends = ends.map(Into::into);
    Action::Signal {
        signal: LOGIN_SIGNAL.to_owned(),
        payload: Json::of(&LoginEnd { ends }).expect("it is a time or nothing"),
    }
}

/// Catches: the workflow allows a round that the runner refuses, with the health checks paused.
#[test]
fn even_a_short_round_needs_as_much_of_the_login_as_the_runner_requires() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        let input = input(2);
        tokio::join!(start(&cluster, &input), async {
            // Until the pool's turn, each news leaves a little less than the runner's limit.
            let waits = |it: &windlass_engine::Record| {
                serde_json::to_string(&it.event)
                    .is_ok_and(|it| it.contains("a login that outlasts"))
            };
            while !cluster.history().iter().any(waits) {
                sim.clock().sleep(MINUTE * 2).await;
                assert_eq!(begun(sim).len(), 0);
                send(&cluster, login(Some(sim.clock().now() + MINUTE * 9))).await;
            }
            assert!(is_paused(sim) && paused_checks(sim.store()).is_empty());
            send(&cluster, login(None)).await;
            until(sim, || !begun(sim).is_empty()).await;
            send(&cluster, Action::Cancel).await;
        });
    });
}
