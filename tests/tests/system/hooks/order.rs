//! Where hooks fall among the windows and disruptions of each kind of workflow.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use chrono::{DateTime, Timelike as _, Utc};
use windlass_cluster::{Cluster, Settings};
use windlass_engine::control::Action;
use windlass_engine::{
    ActivityError, AttemptHook, AttemptInfo, Event, Json, Registry, Until, Worker, WorkerOptions,
};
use windlass_sim::Scenario;
use windlass_sim::hosted::HostedShape;
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_tests::assert_rule;
use windlass_tests::migration::{cluster_for, to_ovn};

use super::*;

const DAY: Duration = Duration::from_hours(24);

/// One file serves every workflow.
const FILE: &str = "\
hooks:
- {name: ticket, before: run, command: &do {program: 'true'}, undo: {command: *do}}
- {name: night, before: window, expect: 2m, command: *do, undo: {command: *do}}
- {name: balancer, before: step, command: *do, undo: {command: *do}}
- {name: dump, before: hop, command: *do}
- {name: smoke, after: step, command: *do}
- {name: morning, after: window, command: *do}
- {name: close, after: run, command: *do}
- {name: page, on: failure, command: *do}
";

/// They take their time in the simulator, and start no process.
fn rehearsed(yaml: &str) -> Value {
    let mut extras = extras(yaml, Path::new("/"));
    extras["hooks"]["is_rehearsal"] = json!(true);
    extras
}

/// The first hour of each day.
fn nightly(extras: &Value) -> Value {
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 40, "p90_seconds": minutes * 60});
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    json!({"wanted": "newest", "pause_days": 14, "terms": {
        "windows": {"zone": "UTC", "slots": [{"days": days, "from": "00:00", "until": "01:00"}]},
        "estimates": {"hop": spread(30), "node": spread(6), "source": []},
        "extras": extras,
    }})
}

/// Hooks, gates and what disturbed the cluster, by day.
fn timeline(cluster: &TestCluster) -> String {
    let of_run = cluster.history().into_iter().filter_map(|record| {
        let text = match record.event {
            Event::ActivityScheduled { summary, .. } if summary.starts_with("hook ") => {
                summary.split(':').next()?.to_owned()
            }
            Event::GateOpened { gate, .. } => format!("gate {gate}"),
            _ => return None,
        };
        Some((record.at.to_datetime(), text))
    });
    let disruptions = cluster.sim.disruptions().into_iter();
    let of_cluster = disruptions.map(|it| (it.at, "  the cluster is disrupted".to_owned()));
    let mut all: Vec<(DateTime<Utc>, String)> = of_run.chain(of_cluster).collect();
    all.sort_by_key(|(at, _)| *at);
    all.dedup_by(|a, b| a.1 == b.1);
    all.iter().fold(String::new(), |mut lines, (at, text)| {
        writeln!(lines, "{} {text}", at.format("%a")).expect("it is a string");
        lines
    })
}

async fn assert_completed(cluster: &TestCluster) {
    cluster.assert_completed();
    assert_eq!(held(cluster), [""; 0]);
    assert_rule(cluster, "in the end").await;
}

async fn complete(cluster: &TestCluster, input: &Value) -> String {
    let gates = cluster.plan(input).await.expect("a plan").gates();
    cluster.run(input, &gates).await;
    assert_completed(cluster).await;
    timeline(cluster)
}

/// Drives the run for a day, with a worker that stays at gates.
async fn serve_for_a_day(cluster: &TestCluster) {
    let clock = cluster.clock();
    let client = kube::Client::new(cluster.sim.service(), "default");
    let connected = Cluster::from_client(client, Settings::simulated(clock.clone())).await;
    let connected = Arc::new(connected.expect("the cluster answers"));
    let registry = windlass_workflows::register(Registry::new(), &connected);
    let options = WorkerOptions { until: Until::Stopped, ..WorkerOptions::default() };
    let journal = Box::new(cluster.journal.reopen());
    let worker = Worker::new(journal, registry, clock.clone(), options);
    assert!(tokio::time::timeout(DAY, worker.run()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_pool_over_two_nights_has_no_hook_in_force_in_between() {
    let cluster = TestCluster::new("cluster-update", small_cluster(14), Scenario::default());
    insta::assert_snapshot!(complete(&cluster, &nightly(&rehearsed(FILE))).await);
    for record in cluster.history() {
        if matches!(&record.event, Event::ActivityScheduled { summary, .. } if summary.contains("hook morning"))
        {
            assert_eq!(record.at.to_datetime().hour(), 0, "{}", record.at);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_gate_that_outlasts_a_window_does_not_keep_its_hooks_in_force() {
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    let input = nightly(&rehearsed(FILE));
    cluster.run(&input, &[]).await;
    serve_for_a_day(&cluster).await;
    assert_eq!(cluster.ending(), at_gate("release-pool-worker"));
    assert!(!held(&cluster).join(" ").contains("hook/night"));
    cluster.approve("release-pool-worker").await.unwrap();
    assert_completed(&cluster).await;
    insta::assert_snapshot!(timeline(&cluster));
}

#[tokio::test(start_paused = true)]
async fn a_check_that_outlasts_a_window_does_not_keep_its_hooks_in_force() {
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    let sim = &cluster.sim;
    let mut input = nightly(&rehearsed(FILE));
    input["terms"]["windows"]["slots"][0]["until"] = json!("03:00");
    cluster.run(&input, &[]).await;
    sim.disturb(crate::allowed::degraded_etcd(200.0));
    let is_in_force = || held(&cluster).join(" ").contains("hook/night");
    let (approved, ()) = tokio::join!(cluster.approve("release-pool-worker"), async {
        assert!(is_in_force());
        crate::allowed::until(sim, || !is_in_force()).await;
        let now = sim.clock().now();
        assert!(now.hour() == 3 && now.minute() < 10, "{now}");
    });
    approved.unwrap();
    assert_completed(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_hop_that_a_hook_makes_late_is_postponed_with_its_hooks_undone() {
    let folder = tempfile::tempdir().unwrap();
    let late = "- {name: may-we, before: hop, command: {program: 'true', idempotent: true}}\n\
                - {name: late, before: hop, command: {program: sh, args: [-c, 'test -e fixed && echo >>log']}}\n\
                - {name: drain, before: hop, command: *do}";
    let input = nightly(&extras(&format!("{FILE}{late}"), folder.path()));
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    let gates = ["release-pool-worker".to_owned()];
    cluster.run(&input, &gates).await;
    assert_eq!(cluster.ending(), at_gate("retry-hook-late"));
    std::fs::write(folder.path().join("fixed"), "").unwrap();
    cluster.sim.clock().sleep(DAY / 2).await;
    cluster.approve("retry-hook-late").await.unwrap();
    assert_completed(&cluster).await;
    insta::assert_snapshot!(timeline(&cluster));
    // The retry was approved at noon, when the worker refused to start it.
    assert_eq!(std::fs::read_to_string(folder.path().join("log")).unwrap(), "\n");
}

#[tokio::test(start_paused = true)]
async fn a_gate_before_a_hop_does_not_keep_its_hooks_in_force_past_the_close() {
    let file = "hooks:\n- {name: slow, before: hop, expect: 16m, command: &do {program: 'true'}, \
                undo: {command: *do}}";
    let mut input = nightly(&rehearsed(file));
    input["terms"]["extras"]["alerts"] = json!({"mode": "block"});
    input["terms"]["windows"]["slots"][0]["until"] = json!("03:00");
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    let is_in_force = || cluster.state().is_some_and(|it| it.held.contains_key("hook/slow/hop-1"));
    let alert = async {
        crate::allowed::until(&cluster.sim, is_in_force).await;
        let fault = json!({"kind": "alert-fires", "name": "etcdMembersDown",
            "severity": "critical", "namespace": "openshift-etcd"});
        cluster.sim.disturb(serde_json::from_value(fault).unwrap());
    };
    tokio::join!(cluster.start(&input, &[], None, None), alert).0.unwrap();
    assert!(is_in_force());
    serve_for_a_day(&cluster).await;
    assert_eq!(cluster.ending(), at_gate("alerts-hop-1"));
    assert!(!is_in_force());
}

/// Hooks that write their name and point to a log. `hop` is one more before the hop.
fn logging(hop: &str, folder: &Path) -> Value {
    let file = format!(
        "hooks:\n- {{name: night, before: window, undo: {{command: &log {{program: sh, args: [-c, \
         'echo $WINDLASS_HOOK $WINDLASS_POINT >>log']}}}}, command: *log}}\n{hop}"
    );
    nightly(&extras(&file, folder))
}

fn log(folder: &Path) -> String {
    std::fs::read_to_string(folder.join("log")).unwrap_or_default()
}

/// Catches: the window's hook stays in force while the gate of a failed hook is open; the failed
/// undo before it holds it back, or opens a second gate of the same name.
#[tokio::test(start_paused = true)]
async fn the_close_wins_over_a_failed_hook_and_over_its_failed_undo() {
    let folder = tempfile::tempdir().unwrap();
    let hook = "- {name: x, before: hop, command: &x {program: test, args: [-e, fixed]}, \
                undo: {command: *x}}";
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    let gates = ["release-pool-worker".to_owned()];
    let input = logging(hook, folder.path());
    cluster.run(&input, &gates).await;
    assert_eq!(cluster.ending(), at_gate("retry-hook-x"));
    assert_eq!(log(folder.path()), "night before\n");
    serve_for_a_day(&cluster).await;
    assert_eq!(log(folder.path()), "night before\nnight undo\n");
    let both = ["retry-hook-x", "retry-undo-hook-x"].map(str::to_owned);
    assert_eq!(cluster.ending(), RunOutcome::AtGates(both.into()));

    std::fs::write(folder.path().join("fixed"), "").unwrap();
    cluster.approve("retry-undo-hook-x").await.unwrap();
    assert!(!held(&cluster).join(" ").contains("hook/"));
    cluster.approve("retry-hook-x").await.unwrap();
    assert_completed(&cluster).await;
    assert_eq!(log(folder.path()), "night before\nnight undo\n".repeat(2));
}

#[tokio::test(start_paused = true)]
async fn the_close_undoes_the_hooks_of_an_update_that_was_refused() {
    let folder = tempfile::tempdir().unwrap();
    let refused = json!({"kind": "update-refused", "reason": "RetrievePayload"});
    let scenario =
        Scenario { world: vec![serde_json::from_value(refused).unwrap()], ..Scenario::default() };
    let cluster = TestCluster::new("cluster-update", small_cluster(1), scenario);
    let input = logging("", folder.path());
    cluster.run(&input, &[]).await;
    serve_for_a_day(&cluster).await;
    assert_eq!(cluster.ending(), at_gate("retry-hop-1"));
    assert_eq!(log(folder.path()), "night before\nnight undo\n");
}

/// Catches: any change of the calendar ends the window; a nearer close is not followed.
#[tokio::test(start_paused = true)]
async fn a_shorter_window_is_left_at_its_new_close() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    let input = logging("", folder.path());
    cluster.run(&input, &[]).await;
    let mut windows = input["terms"]["windows"].clone();
    windows["slots"][0]["until"] = json!("00:50");
    cluster.send(crate::allowed::change_to(windows)).unwrap().unwrap();
    serve_for_a_day(&cluster).await;
    assert_eq!(cluster.ending(), at_gate("release-pool-worker"));
    assert_eq!(log(folder.path()), "night before\nnight undo\n");
    let undone = cluster.history().into_iter().find(
        |it| matches!(&it.event, Event::ChangeGivenBack { key, .. } if key == "hook/night/window-1"),
    );
    let at = undone.unwrap().at.to_datetime();
    assert_eq!((at.hour(), at.minute()), (0, 50));
}

#[tokio::test(start_paused = true)]
async fn the_close_stops_a_hook_that_hangs() {
    let folder = tempfile::tempdir().unwrap();
    let hook = "- {name: x, before: hop, timeout: 12h, wait: {api_version: v1, \
                resource: configmaps, namespace: default, name: never, condition: Ready}}";
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    let input = logging(hook, folder.path());
    cluster.run(&input, &[]).await;
    assert_eq!(cluster.ending(), at_gate("retry-hook-x"));
    assert_eq!(log(folder.path()), "night before\nnight undo\n");
    let now = cluster.sim.clock().now();
    assert_eq!((now.hour(), now.minute()), (1, 0));
}

/// Catches: the reverts wait for the hook's timeout; an interrupted hook parks the cancelled run.
#[tokio::test(start_paused = true)]
async fn a_cancel_does_not_wait_for_a_hook_that_hangs() {
    let file = "hooks:\n- {name: x, before: hop, expect: 10h, timeout: 12h, \
                command: &do {program: 'true'}, undo: {command: *do}}";
    for is_driven in [true, false] {
        let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
        let settings = json!({"extras": rehearsed(file)});
        let input = json!({"wanted": "newest", "pause_days": 14, "terms": settings});
        let began = cluster.sim.clock().now();
        let hangs = crate::allowed::until(&cluster.sim, || times_scheduled(&cluster) > 0);
        let mut worker = Box::pin(cluster.start(&input, &[], None, None));
        tokio::select! {
            ended = &mut worker => panic!("the hook does not hang: {ended:?}"),
            () = hangs => {}
        }
        if is_driven {
            let cancel = cluster.send_with_reason(Action::Cancel, "it hangs");
            let (driven, sent) = tokio::join!(worker, cancel);
            driven.unwrap();
            sent.unwrap().unwrap();
        } else {
            drop(worker);
            cluster.send(Action::Cancel).unwrap().unwrap();
            cluster.resume(None).await.unwrap();
        }
        let ending = cluster.ending();
        assert!(
            matches!(&ending, RunOutcome::Failed(why) if why.contains("it was stopped")),
            "{ending:?}"
        );
        assert_eq!(held(&cluster), [""; 0]);
        assert!(cluster.sim.clock().now() < began + DAY / 24);
    }
}

/// Upsets the first attempts at a hook: each takes `minutes`, and then fails with `code`, if any.
struct Upset {
    clock: windlass_sim::SimClock,
    times: AtomicU32,
    minutes: i64,
    code: Option<&'static str>,
}

impl AttemptHook for Upset {
    fn after(
        &self,
        info: &AttemptInfo,
        result: Result<Json, ActivityError>,
    ) -> Result<Json, ActivityError> {
        let take = |times: u32| times.checked_sub(1).filter(|_| info.activity.contains("hook"));
        if self.times.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_err() {
            return result;
        }
        self.clock.jump(self.minutes * 60_000);
        let fail = |code| Err(ActivityError::permanent(code, "as the test asks"));
        self.code.map_or(result, fail)
    }
}

/// Runs an update with one hook before its hop.
async fn upset(fields: &str, times: u32, minutes: i64, code: Option<&'static str>) -> TestCluster {
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    let file = format!("hooks:\n- {{name: x, before: hop, timeout: 2h, {fields}}}");
    let upset =
        Arc::new(Upset { clock: cluster.sim.clock().clone(), times: times.into(), minutes, code });
    let gates = ["release-pool-worker".to_owned()];
    let input = nightly(&rehearsed(&file));
    cluster.run_with(&input, &gates, upset).await;
    cluster
}

fn times_scheduled(cluster: &TestCluster) -> usize {
    let is_hook = |it: &windlass_engine::Record| matches!(&it.event, Event::ActivityScheduled { summary, .. } if summary.starts_with("hook x"));
    cluster.history().into_iter().filter(is_hook).count()
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_the_worker_refused_runs_later_and_one_that_failed_late_does_not() {
    let fields = "optional: true, command: {program: 'true'}";
    let refused = upset(fields, 1, 0, Some(ActivityError::EXPIRED)).await;
    assert_completed(&refused).await;
    assert_eq!(times_scheduled(&refused), 2);
    let failed = upset(fields, 1, 45, Some("hook-failed")).await;
    assert_completed(&failed).await;
    assert_eq!(times_scheduled(&failed), 1);
}

#[tokio::test(start_paused = true)]
async fn hooks_that_make_a_hop_miss_two_windows_call_a_person() {
    let fields = "command: {program: 'true', idempotent: true}";
    let cluster = upset(fields, 2, 45, None).await;
    assert_eq!(cluster.ending(), at_gate("slow-hooks-hop-1"));
    cluster.approve("slow-hooks-hop-1").await.unwrap();
    assert_completed(&cluster).await;
}

/// A hook of 16 minutes outlasts the checks before it.
#[tokio::test(start_paused = true)]
async fn a_plan_has_the_same_digest_however_it_falls_into_windows() {
    for expect in ["expect: 2m", "expect: 16m"] {
        let cluster = TestCluster::new("cluster-update", small_cluster(2), Scenario::default());
        let mut input = nightly(&rehearsed(&FILE.replace("expect: 2m", expect)));
        input["terms"]["windows"]["slots"][0]["until"] = json!("08:00");
        input["terms"]["estimates"]["node"] = json!({"p50_seconds": 600, "p90_seconds": 6000});
        // At 06:00 only the hop fits this window. After it, the next one has room for all.
        let early = cluster.plan(&input).await.unwrap();
        let later = Duration::from_hours(3);
        cluster.sim.clock().sleep(later).await;
        let late = cluster.plan(&input).await.unwrap();
        let nights = [&early, &late].map(|plan| {
            let steps = plan.steps.iter();
            let mornings = steps.filter(|it| it.summary.starts_with("hook morning"));
            mornings.count()
        });
        assert_eq!(nights, [2, 1], "{expect}");
        assert_eq!(early.digest, late.digest, "{expect}: {early:#?} {late:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_plan_covers_hooks_counts_their_time_and_names_those_that_never_run() {
    let cluster = TestCluster::new("cluster-update", small_cluster(2), Scenario::default());
    let unused = "- {name: unused, after: pool, only: infra, command: *do}\n\
                  - {name: olm, before: operators, command: *do}";
    let mut input = nightly(&rehearsed(&format!("{FILE}{unused}")));
    let early = cluster.plan(&input).await.unwrap();
    assert_eq!(early.blockers, [""; 0]);
    let mut warnings = early.warnings.clone();
    warnings.retain(|it| it.starts_with("hook"));
    let expected = [
        "hook unused will not run for infra: this run has no such stage",
        "hook olm will not run: this run has no operators stage",
    ];
    assert_eq!(warnings, expected);

    input["terms"]["extras"] = rehearsed(&FILE.replace("expect: 2m", "expect: 3m"));
    assert_ne!(cluster.plan(&input).await.unwrap().digest, early.digest);
    let slow = nightly(&rehearsed(&FILE.replace("expect: 2m", "expect: 28m")));
    let blockers = cluster.blockers(&slow).await.unwrap().join("\n");
    assert!(blockers.contains("update the control plane"), "{blockers}");
}

#[tokio::test(start_paused = true)]
async fn a_migration_has_hooks_around_its_disruptions() {
    let mut proof = to_ovn();
    proof.input["extras"] = rehearsed(FILE);
    insta::assert_snapshot!(complete(&cluster_for(&proof), &proof.input).await);
}

#[tokio::test(start_paused = true)]
async fn a_change_of_ovn_central_has_hooks_around_its_disruptions() {
    let shape = ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..small_cluster(2) };
    let cluster = TestCluster::new("ovn-central-replace", shape, Scenario::default());
    let settings = json!({"extras": rehearsed(FILE)});
    let input = json!({"node": "control-plane-2", "with": "worker-0", "terms": settings});
    insta::assert_snapshot!(complete(&cluster, &input).await);
}

#[tokio::test(start_paused = true)]
async fn a_hosted_update_has_hooks_around_its_hop_and_its_pools() {
    let shape = ClusterShape::management(HostedShape::only("shop"));
    let cluster = TestCluster::new("hosted-update", shape, Scenario::default());
    let settings = json!({"cluster": "clusters/shop", "extras": rehearsed(FILE)});
    let input = json!({"to": "4.17.11", "terms": settings});
    insta::assert_snapshot!(complete(&cluster, &input).await);
}
