//! A run obeys the freezes that it is told of, and comes to rest under a freeze or a pause.

use chrono::{DateTime, Utc};
use windlass_activities::hooks::Hooks;
use windlass_cluster::lease::Stop;
use windlass_cluster::{Cluster, Settings};
use windlass_engine::Json;
use windlass_runner::stops::{Freeze, add_freeze, list_stops};
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::disruption::Kind;
use windlass_sim::hazards;
use windlass_tests::on_paused_time;
use windlass_workflows::recorded::is_freeze_timer;
use windlass_workflows::stops::{Freezes, STOPS_SIGNAL};

use super::calendar::{first_request, nights};
use super::*;

pub(crate) fn freeze(since: Option<DateTime<Utc>>, until: Option<DateTime<Utc>>) -> Action {
    list(vec![Stop {
        by: "ben".to_owned(),
        reason: "INC-2041".to_owned(),
        since,
        until,
        ..Stop::default()
    }])
}

pub(crate) fn lift() -> Action {
    list(Vec::new())
}

fn list(freezes: Vec<Stop>) -> Action {
    let list = Freezes { freezes, ..Freezes::default() };
    Action::Signal { signal: STOPS_SIGNAL.to_owned(), payload: Json::of(&list).unwrap() }
}

/// Starts the run during a freeze without an end, and drives it as far as it gets in a day.
pub(crate) async fn run_frozen(cluster: &TestCluster, input: &Value, gates: &[String]) {
    let start = cluster.creation(input, gates).await.unwrap().what;
    for action in [start, freeze(None, None)] {
        cluster.send(action).unwrap().unwrap();
    }
    let driven = tokio::time::timeout(DAY, cluster.resume(None)).await;
    driven.expect("the freeze holds the run").unwrap();
}

/// Returns what the run says that it waits for.
pub(crate) async fn await_frozen(cluster: &TestCluster) -> String {
    let reason = || {
        let mut events = cluster.history().into_iter().map(|it| it.event);
        events.find_map(|event| match event {
            Event::TimerStarted { why, .. } => why.filter(|it| is_freeze_timer(it)),
            _ => None,
        })
    };
    until(&cluster.sim, || reason().is_some()).await;
    reason().unwrap()
}

/// Of the nodes outside of the control plane.
pub(super) fn drains(sim: &Sim) -> usize {
    let all = sim.disruptions().into_iter();
    all.filter(|it| it.kind == Kind::Drain && it.pool != "master").count()
}

/// Sends the stop, checks the cluster a day later, lifts the stop, and lets the run end.
async fn stop_for_a_day(
    cluster: &TestCluster,
    is_pause: bool,
    is_due: impl Fn() -> bool,
    check: impl Fn(),
) {
    let sim = &cluster.sim;
    let (stop, end) =
        if is_pause { (Action::Pause, Action::Unpause) } else { (freeze(None, None), lift()) };
    drive(cluster, json!({}), &GATES, async {
        until(sim, is_due).await;
        send(cluster, stop).await;
        sim.clock().sleep(DAY).await;
        check();
        assert!(paused_checks(sim.store()).is_empty());
        send(cluster, end).await;
    })
    .await;
    cluster.resume(None).await.unwrap();
    cluster.assert_completed();
    assert_eq!(super::accounts::reported(cluster), [""; 0]);
    let mut rebooted = rebooted_workers(sim);
    rebooted.sort();
    assert!(rebooted.windows(2).all(|it| it[0] != it[1]), "{rebooted:?}");
}

#[test]
fn a_run_without_a_calendar_waits_for_a_freeze_that_its_hop_would_run_into() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, json!({}), &GATES[2..], async {}).await;
        let since = sim.clock().now() + MINUTE * 60;
        let end = since + DAY;
        send(&cluster, freeze(Some(since), Some(end))).await;
        let (approved, ()) = tokio::join!(cluster.approve("ack-hop-2"), async {
            let date = end.format("%Y-%m-%d %H:%M UTC");
            let expected = format!("the freeze by ben (INC-2041) to end at {date}");
            assert_eq!(await_frozen(&cluster).await, expected);
            assert!(paused_checks(sim.store()).is_empty());
            until(sim, || is_updating(sim)).await;
            assert!((end..end + MINUTE * 30).contains(&sim.clock().now()));
            assert!(!paused_checks(sim.store()).is_empty());
        });
        approved.unwrap();
        cluster.assert_completed();
    });
}

#[test]
fn an_update_that_starts_during_a_freeze_changes_nothing() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        drive(&cluster, json!({}), &GATES, async {
            cluster.appended(1).await;
            send(&cluster, freeze(None, None)).await;
            await_frozen(&cluster).await;
            assert_eq!(held(&cluster), [""; 0]);
            send(&cluster, Action::Cancel).await;
        })
        .await;
        assert_eq!(cluster.assert_failed(), "cancelled");
    });
}

#[test]
fn a_hosted_cluster_cannot_be_frozen_from_inside() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        let status = "/apis/config.openshift.io/v1/infrastructures/cluster/status";
        let hosted = json!({"status": {"controlPlaneTopology": "External"}});
        patch_as(sim, "", "hypershift", status, hosted).await;
        let client = kube::Client::new(sim.service(), "default");
        let settings = Settings::simulated(cluster.clock().clone());
        let inside = Cluster::from_client(client, settings).await.unwrap();
        let freeze = Freeze {
            by: "ben".to_owned(),
            reason: "INC-2041".to_owned(),
            dates: String::new(),
            since: None,
            until: None,
        };
        let refusal = add_freeze(&inside, &freeze).await.unwrap_err();
        assert!(refusal.next.contains("management cluster"), "{refusal}");
        assert_eq!(list_stops(&inside).await.unwrap().stops, []);
    });
}

#[test]
fn a_freeze_that_is_far_off_holds_up_nothing() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        drive(&cluster, json!({}), &GATES[2..], async {}).await;
        let since = sim.clock().now() + DAY * 2;
        send(&cluster, freeze(Some(since), None)).await;
        cluster.approve("ack-hop-2").await.unwrap();
        cluster.assert_completed();
        assert!(sim.clock().now() < since);
    });
}

#[test]
fn the_approval_to_work_outside_of_any_window_does_not_override_a_freeze() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        // The only window passes before a worker takes the run up.
        let input = eus_input(&json!({"windows": nights(sim, &[1])}));
        let creation = cluster.creation(&input, &GATES.map(str::to_owned)).await;
        cluster.send(creation.unwrap().what).unwrap().unwrap();
        sim.clock().sleep(DAY * 2).await;
        cluster.resume(None).await.unwrap();
        let end = sim.clock().now() + DAY;
        send(&cluster, freeze(None, Some(end))).await;
        cluster.approve("window-hop-1").await.unwrap();
        cluster.assert_at_gate("window-hop-1");
        assert!(sim.clock().now() >= end);
        assert_eq!(first_request(sim), None);
    });
}

#[test]
fn a_stop_closes_a_pool_that_rolls_as_a_whole() {
    for is_pause in [false, true] {
        on_paused_time(async {
            let cluster = update(Scenario::default());
            let sim = &cluster.sim;
            let check = || {
                assert_eq!((drains(sim), rebooted_workers(sim).len()), (1, 1));
                assert!(paused_pools(sim.store())["infra"]);
            };
            stop_for_a_day(&cluster, is_pause, || drains(sim) == 1, check).await;
        });
    }
}

#[test]
fn a_stop_withdraws_a_refused_request_and_the_run_makes_it_again() {
    for is_pause in [false, true] {
        on_paused_time(async {
            let cluster = update((hazards::numbered(23).unwrap().scenario)());
            let sim = &cluster.sim;
            let check = || {
                assert_eq!(version(sim)["spec"]["desiredUpdate"], Value::Null);
                assert!(sim.reboots().is_empty());
            };
            stop_for_a_day(&cluster, is_pause, || first_request(sim).is_some(), check).await;
        });
    }
}

#[test]
fn a_hop_that_has_begun_goes_on_and_the_health_checks_resume_after_it() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        let check = || assert_eq!(version(sim)["status"]["desired"]["version"], "4.17.11");
        stop_for_a_day(&cluster, true, || is_updating(sim), check).await;
    });
}

#[test]
fn a_stopped_run_lets_a_resume_of_a_health_check_stand_until_it_goes_on() {
    on_paused_time(async {
        let cluster = update(Scenario::default());
        let sim = &cluster.sim;
        let check = "/apis/machine.openshift.io/v1beta1/namespaces/openshift-machine-api/\
             machinehealthchecks/worker-health";
        let resume = json!({"metadata": {"annotations": {"cluster.x-k8s.io/paused": null}}});
        drive(&cluster, json!({}), &GATES, async {
            until(sim, || is_updating(sim)).await;
            sim.clock().sleep(MINUTE * 5).await;
            let all = paused_checks(sim.store()).len();
            for (stop, end) in [(freeze(None, None), lift()), (Action::Pause, Action::Unpause)] {
                send(&cluster, stop).await;
                sim.clock().sleep(MINUTE).await;
                patch_as(sim, "", "kubectl-annotate", check, resume.clone()).await;
                sim.clock().sleep(MINUTE * 3).await;
                assert_eq!(paused_checks(sim.store()).len(), all - 1);
                send(&cluster, end).await;
                sim.clock().sleep(MINUTE).await;
                assert_eq!(paused_checks(sim.store()).len(), all);
            }
            send(&cluster, Action::Cancel).await;
        })
        .await;
    });
}

#[test]
fn a_stop_during_a_hook_resumes_the_health_checks_also_for_its_retry_gate() {
    let hooks = "hooks: [{name: x, after: hop, timeout: 1h, wait: {api_version: v1, \
                 resource: configmaps, namespace: default, name: never, condition: Ready}}]";
    on_paused_time(async {
        let cluster = super::guard::cluster();
        let sim = &cluster.sim;
        let mut input = super::guard::input_without_rounds();
        let hooks = Hooks::parse(hooks, std::path::Path::new(".")).unwrap();
        input["terms"]["extras"] = json!({"hooks": hooks});
        let in_hook = async {
            until(sim, || is_open(&cluster, "observe-hook")).await;
            assert!(!paused_checks(sim.store()).is_empty());
            send(&cluster, Action::Pause).await;
        };
        tokio::join!(cluster.run(&input, &[]), in_hook);
        assert!(paused_checks(sim.store()).is_empty());
        send(&cluster, Action::Unpause).await;
        cluster.resume(None).await.unwrap();
        cluster.assert_at_gate("retry-hook-x");
        assert!(paused_checks(sim.store()).is_empty());
    });
}
