//! A watch follows an update that someone else drives, and sends only reads.

use std::sync::Arc;

use serde_json::json;
use tokio::time::sleep;
use windlass_activities::preflight::CheckVerdict;
use windlass_activities::update::watch::{GapCause, Stage, WarningKind, WatchLog, WatchReport};
use windlass_cluster::views::{ClusterVersion, MachineConfigPool};
use windlass_cluster::{Cluster, DryRunWrite, Patch};
use windlass_engine::control::Action;
use windlass_engine::view::RunStatus;
use windlass_engine::{Json, RunId};
use windlass_history::report::cluster_history::ClusterHistory;
use windlass_history::run::replica::IN_CLUSTER;
use windlass_runner::{
    ActiveWorker, GatePolicy, ReplicaOptions, ResumeOptions, Resumed, ServeOptions, WorkflowInput,
    user_request,
};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{KUBELETCONFIGS, MACHINEHEALTHCHECKS, NODES};

use super::estate::{Estate, MINUTE, stop};
use crate::shapes::quick;

async fn watch(estate: &Estate) -> (RunId, ActiveWorker) {
    let (run, started) = estate.runner.watch(&estate.access(0), None).await.unwrap();
    (run, started.into_session().unwrap().drive(GatePolicy::Stop).unwrap())
}

async fn connect(estate: &Estate) -> Arc<Cluster> {
    estate.runner.connect(&estate.access(0)).await.unwrap()
}

async fn set_paused(admin: &Cluster, paused: bool) -> bool {
    let patch = Patch::Merge(json!({"spec": {"paused": paused}}));
    admin.patch::<MachineConfigPool>(None, "worker", &patch).await.is_ok()
}

fn pause_health_checks(estate: &Estate) {
    let store = estate.sims[0].store();
    for check in store.list(&MACHINEHEALTHCHECKS) {
        let name = check["metadata"]["name"].as_str().unwrap();
        let namespace = Some("openshift-machine-api");
        let paused = store.modify(&MACHINEHEALTHCHECKS, namespace, name, |it| {
            it["metadata"]["annotations"] = json!({"cluster.x-k8s.io/paused": ""});
        });
        paused.unwrap();
    }
}

async fn request_patch_update(admin: &Cluster) {
    let version: ClusterVersion = admin.must_get(None, "version").await.unwrap();
    let next = version.recommended().find(|it| it.version.starts_with("4.16.")).unwrap();
    let update = json!({"version": next.version, "image": next.image});
    let request = Patch::Merge(json!({"spec": {"desiredUpdate": update}}));
    admin.patch::<ClusterVersion>(None, "version", &request).await.unwrap();
}

fn assert_only_reads(estate: &Estate) {
    let audit = estate.sims[0].audit();
    for access in audit.accesses() {
        assert!(
            ["get", "list", "watch"].contains(&access.verb.as_str()),
            "{} {}",
            access.verb,
            access.resource
        );
    }
    assert!(audit.records().is_empty() && audit.dry_runs().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_manual_update_is_followed_through_a_kill_and_a_forgotten_pool() {
    let estate = Estate::of(1);
    let admin = connect(&estate).await;
    let (run, worker) = watch(&estate).await;
    sleep(30 * MINUTE).await;
    assert!(set_paused(&admin, true).await);
    request_patch_update(&admin).await;
    sleep(5 * MINUTE).await;
    let warnings = WatchLog::of(&estate.history(run)).warnings;
    assert_eq!(warnings[0].kind, WarningKind::HealthChecks);
    pause_health_checks(&estate);
    sleep(15 * MINUTE).await;
    assert_eq!(WatchLog::of(&estate.history(run)).warnings, []);

    worker.abort_handle().abort();
    worker.finish().await.unwrap_err();
    sleep(48 * 60 * MINUTE).await;
    let (again, worker) = watch(&estate).await;
    sleep(MINUTE).await;
    assert_eq!(again, run);
    let log = WatchLog::of(&estate.history(run));
    assert!(matches!(log.stage, Some(Stage::Paused { .. })), "{log:?}");
    assert_eq!(log.warnings[0].kind, WarningKind::Forgotten);
    let details = worker.handle().progress().await.unwrap().remove(0).details;
    let report: WatchReport = details.unwrap().to().unwrap();
    assert!(matches!(report.alerts, Some(Ok(_))), "{report:?}");
    let workers = &report.releases["worker"];
    let hop = report.overview.hop.unwrap();
    assert_eq!(workers.nodes.get("worker-0"), hop.from.as_ref());
    assert_eq!(workers.target, Some(hop.version));
    let [gap] = log.gaps.as_slice() else { panic!("{log:?}") };
    assert_eq!((gap.cause, gap.hops.len()), (GapCause::NotRunning, 1));
    assert!(gap.to.since(gap.from).abs_diff(48 * 60 * MINUTE) < 2 * MINUTE, "{gap:?}");

    assert!(set_paused(&admin, false).await);
    estate.await_ends(&[run]).await;
    assert_eq!(RunStatus::of(&worker.finish().await.unwrap()[0]), RunStatus::Completed);
    let history = estate.history(run);
    assert_eq!(WatchLog::of(&history).warnings, []);
    assert_eq!(ClusterHistory::of(&history).nodes.len(), estate.sims[0].reboots().len());
    assert_eq!(estate.sims[0].audit().records().len(), 3, "only the administrator writes");
}

#[tokio::test(start_paused = true)]
async fn idle_hours_add_nothing_and_an_outage_adds_one_record() {
    let estate = Estate::of(1);
    let (run, worker) = watch(&estate).await;
    sleep(MINUTE).await;
    let records = estate.history(run).len();
    for is_cut_off in [false, true, false] {
        estate.sims[0].service().cut_off(is_cut_off);
        sleep(120 * MINUTE).await;
    }
    let history = estate.history(run);
    assert_eq!(history.len(), records + 1);
    assert_eq!(WatchLog::of(&history).gaps[0].cause, GapCause::NoConnection);
    assert_eq!(estate.sims[0].audit().read_count("list", "pods"), 0);
    stop(worker).await;

    sleep(MINUTE).await;
    let (_, worker) = watch(&estate).await;
    sleep(MINUTE).await;
    stop(worker).await;
    let gaps = WatchLog::of(&estate.history(run)).gaps;
    assert_eq!(gaps[1].cause, GapCause::NotRunning);

    let access = estate.access(0);
    for what in [Action::Pause, Action::Unpause, Action::Cancel] {
        let request = user_request(run, Some("test".to_owned()), what);
        estate.runner.send(request, &access.settings.clock).await.unwrap();
    }
    let options = ResumeOptions::default();
    let Resumed::Ready(session) = estate.runner.resume(&access, &options).await.unwrap() else {
        panic!("the watch should be ready to end");
    };
    let ended = session.drive(GatePolicy::Stop).unwrap().finish().await;
    assert_eq!(RunStatus::of(&ended.unwrap()[0]), RunStatus::Cancelled);
    assert_only_reads(&estate);
}

#[tokio::test(start_paused = true)]
async fn a_served_watch_takes_no_lease_and_lets_a_run_pass() {
    let estate = Estate::shaped(1, &quick());
    let replica =
        ReplicaOptions { target: Some(IN_CLUSTER.to_owned()), ..ReplicaOptions::default() };
    let (watched, worker) = watch(&estate).await;
    stop(worker).await;
    let options = ServeOptions { replica, metrics: None };
    let server = estate.runner.serve(options.clone()).await.unwrap();
    sleep(10 * MINUTE).await;
    stop(server).await;
    assert_only_reads(&estate);

    let run = estate.start(0).await;
    assert_eq!(estate.runner.view().unwrap().only_open(), Ok(run));
    let server = estate.runner.serve(options).await.unwrap();
    estate.await_ends(&[run, watched]).await;
    stop(server).await;
    estate.assert_updated(0, run);
    let history = estate.history(watched);
    let seen = ClusterHistory::of(&history);
    assert_eq!((seen.hops.len(), seen.nodes.len()), (2, estate.sims[0].reboots().len()));
    assert_eq!(WatchLog::of(&history).warned, []);
    let writes = estate.sims[0].audit().records();
    let mentions =
        |id: RunId| writes.iter().any(|it| it.body.to_string().contains(&id.to_string()));
    assert!(mentions(run) && !mentions(watched));
}

#[tokio::test(start_paused = true)]
async fn a_read_only_connection_sends_no_write_of_any_kind() {
    let estate = Estate::of(1);
    let cluster = connect(&estate).await;
    cluster.forbid_writes();
    assert!(!set_paused(&cluster, true).await);
    cluster.review_rules::<serde_json::Value>(&json!({"namespace": "a"})).await.unwrap_err();
    cluster.dry_run(&DryRunWrite::parse("DELETE /api/v1/nodes/worker-0").unwrap()).await;
    assert_only_reads(&estate);
}

#[tokio::test(start_paused = true)]
async fn a_read_only_login_may_plan_but_not_start() {
    let estate = Estate::of(1);
    let resources = ["leases.coordination.k8s.io", "clusterversions.config.openshift.io"];
    let forbidden = resources.map(|resource| {
        json!({"on": {"verbs": ["create", "patch"], "resource": resource}, "effect": "forbidden"})
    });
    let script = serde_json::from_value(json!({"api": forbidden}));
    estate.sims[0].faults().add(script.unwrap());
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
    let input = WorkflowInput::read("eus-update", &Json::of(&input).unwrap()).unwrap();
    let planner = estate.runner.planner(&estate.access(0)).await.unwrap().advisory();

    let report = planner.preflight(input.clone()).await.unwrap();
    assert_eq!(report.blockers().count(), 0);
    let access = report.checks.iter().find(|it| it.id == "access").unwrap();
    assert_eq!(access.verdict, CheckVerdict::Warn);
    let plan = planner.plan(input, true).await.unwrap().plan;
    assert!(plan.blockers.is_empty() && plan.warnings.contains(&access.line()));
    assert!(estate.sims[0].audit().dry_runs().is_empty());
    let refusal = estate.plan(0).await.1.refuse_blocked().unwrap_err();
    assert!(refusal.message.contains("permission missing"), "{refusal}");
}

/// upstream: render-skips-pools
#[tokio::test(start_paused = true)]
async fn a_pool_that_the_controller_skips_keeps_the_watch_open() {
    let estate = Estate::of(1);
    let store = estate.sims[0].store();
    let workers = json!({"pools.operator.machineconfiguration.openshift.io/worker": ""});
    let settings = json!({"metadata": {"name": "reserve"}, "spec": {
        "machineConfigPoolSelector": {"matchLabels": workers},
        "kubeletConfig": {"featureGates": {"NodeSwap": true}},
    }});
    store.create(&KUBELETCONFIGS, settings).unwrap();
    sleep(30 * MINUTE).await;
    let admin = connect(&estate).await;
    request_patch_update(&admin).await;
    pause_health_checks(&estate);
    let (run, worker) = watch(&estate).await;
    sleep(240 * MINUTE).await;
    assert_eq!(estate.state(run).ended, None);
    let text = worker.handle().progress().await.unwrap().remove(0).text;
    assert!(text.contains("KubeletConfig reserve has failed"), "{text}");

    let corrected = store.modify(&KUBELETCONFIGS, None, "reserve", |it| {
        it["spec"]["kubeletConfig"] = json!({"maxPods": 300});
    });
    corrected.unwrap();
    estate.await_ends(&[run]).await;
    worker.finish().await.unwrap();
    assert_eq!(ClusterHistory::of(&estate.history(run)).nodes.len(), 9);
}

#[tokio::test(start_paused = true)]
async fn the_result_names_a_node_that_was_deleted_during_the_update() {
    let estate = Estate::of(1);
    let (run, worker) = watch(&estate).await;
    let admin = connect(&estate).await;
    request_patch_update(&admin).await;
    sleep(5 * MINUTE).await;
    estate.sims[0].store().delete(&NODES, None, "worker-0", &Preconditions::default()).unwrap();
    estate.await_ends(&[run]).await;
    let ended = format!("{:?}", worker.finish().await.unwrap()[0].ended);
    assert!(ended.contains("during the update: worker-0"), "{ended}");
}
