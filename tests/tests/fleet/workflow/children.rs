//! Fleets of simulated clusters, driven by the runner.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use windlass_engine::control::{Action, Request};
use windlass_engine::{Event, RunEnd, RunId, Update};
use windlass_history::run::plan_signal::plan_in;
use windlass_history::run::recorded::fleet_of;
use windlass_runner::{
    ActiveWorker, MemberStanding, ReplicaOptions, ResumeOptions, ServeOptions, user_request,
};
use windlass_sim::ClusterShape;
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::CLUSTERVERSIONS;
use windlass_tests::soaking;
use windlass_workflows::fleet::{ClusterCount, RolloutStrategy, child_id};

use super::scripted::{HOUR, MINUTE, tolerating};
use super::simulated::SimulatedFleet;

/// Fails if the worker does not stop by itself.
pub async fn finish(worker: ActiveWorker) {
    let finished = timeout(200 * HOUR, worker.finish()).await;
    finished.expect("the worker stops").unwrap();
}

pub fn child(fleet: RunId, cluster: usize) -> RunId {
    child_id(fleet, &format!("c{cluster}"), 1)
}

pub async fn send(clusters: &SimulatedFleet, run: RunId, what: Action) {
    let request = user_request(run, Some("test".to_owned()), what);
    let clock = clusters.runner.clock_of(Some(clusters.sims[0].cluster_id()));
    clusters.runner.send(request, &clock).await.unwrap();
}

pub fn disturb(clusters: &SimulatedFleet, cluster: usize) {
    clusters.sims[cluster].disturb(WorldFault::OperatorDegraded {
        when: When::default(),
        operator: "dns".to_owned(),
        reason: "Broken".to_owned(),
        message: "no answers".to_owned(),
        minutes: None,
    });
}

/// The worker is stopped at each new event of the fleet, and at the start of each child.
#[test]
fn each_child_writes_what_it_writes_alone_wherever_the_worker_stops() {
    let runtime = || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().start_paused(true).build().unwrap()
    };
    let alone = runtime().block_on(async {
        let clusters = SimulatedFleet::quick(3);
        let mut runs = Vec::new();
        for cluster in 0..3 {
            runs.push(clusters.start_alone(cluster, true).await);
        }
        finish(clusters.resume(None).await).await;
        [0, 1, 2].map(|cluster| clusters.writes(cluster, runs[cluster]))
    });
    assert!(alone.iter().all(|writes| writes.len() >= 3), "{alone:?}");
    runtime().block_on(async {
        let clusters = SimulatedFleet::quick(3);
        let strategy = RolloutStrategy { min_success_seconds: 600, ..tolerating(1) };
        let fleet = clusters.start(clusters.plan(&[1, 2], strategy).await).await;
        let mut workers = 0;
        while clusters.state(fleet).ended.is_none() {
            workers += 1;
            assert!(workers < 60, "{:?}", clusters.rows(fleet));
            let worker = clusters.resume((workers % 2 == 0).then_some(fleet)).await;
            timeout(20 * HOUR, next_boundary(&worker, fleet)).await.unwrap();
            worker.handle().stop();
            finish(worker).await;
        }
        assert!(workers > 8, "{workers}");
        assert_eq!(clusters.rows(fleet), ["done"; 3]);
        assert_eq!(clusters.runner.view().unwrap().runs().runs.len(), 4);
        for (cluster, alone) in alone.iter().enumerate() {
            assert_eq!(&clusters.writes(cluster, child(fleet, cluster)), alone);
        }
    });
}

async fn next_boundary(worker: &ActiveWorker, fleet: RunId) {
    let mut updates = worker.handle().watch();
    loop {
        let Update::Recorded(record) = updates.recv().await.unwrap() else {
            continue;
        };
        let is_restart =
            matches!(record.event, Event::RunResumed { .. } | Event::ActivityStarted { .. });
        if record.seq == 1 || record.run == fleet && !is_restart {
            return;
        }
    }
}

/// The commit was torn after the child's first event.
#[tokio::test(start_paused = true)]
async fn a_half_recorded_child_gets_its_approvals_and_plan_before_it_runs() {
    let clusters = SimulatedFleet::quick(1);
    let input = clusters.plan(&[1], tolerating(0)).await;
    let member = input.waves[0].clusters[0].clone();
    assert!(!member.approvals.is_empty());
    let fleet = clusters.start(input).await;
    let request = Request {
        run: child(fleet, 0),
        by: format!("fleet {fleet}"),
        reason: None,
        what: Action::Start {
            workflow: "cluster-update".to_owned(),
            revision: clusters.prepare(0).await.revision,
            build: String::new(),
            input: member.input,
            cluster: Some(member.id.clone()),
            approvals: Vec::new(),
            plan: None,
        },
    };
    let clock = clusters.runner.clock_of(Some(&member.id));
    clusters.runner.send(request, &clock).await.unwrap();
    finish(clusters.resume(None).await).await;

    assert_eq!(clusters.rows(fleet), ["done"]);
    let history = clusters.history(child(fleet, 0));
    let plan = plan_in(&history[member.approvals.len() + 1].event);
    assert_eq!(plan.map(|plan| plan.digest), Some(member.plan));
}

/// Only the release check has all twenty.
#[tokio::test(start_paused = true)]
async fn of_twenty_clusters_the_faulty_ones_fail_untouched_and_hold_up_no_other() {
    let (waves, at_once, [silent, degraded, busy]) =
        if soaking() { ([1, 9, 10], 8, [5, 11, 14]) } else { ([1, 3, 3], 2, [2, 4, 5]) };
    let count: usize = waves.iter().sum();
    let mut clusters = SimulatedFleet::quick(count as u64);
    let strategy = RolloutStrategy {
        max_concurrency: Some(ClusterCount::Number(at_once)),
        soft_failure_limit: true,
        ..tolerating(4)
    };
    let input = clusters.plan(&waves, strategy).await;
    clusters.sims[silent].service().cut_off(true);
    disturb(&clusters, degraded);
    clusters.update["pause_days"] = json!(15);
    let other = clusters.start_alone(busy, false).await;
    send(&clusters, other, Action::Pause).await;
    let fleet = clusters.start(input).await;
    let before: Vec<_> = (0..count).map(|one| clusters.writes(one, fleet)).collect();
    finish(clusters.resume(Some(fleet)).await).await;

    let Some(RunEnd::Failed(error)) = clusters.state(fleet).ended else {
        panic!("{:?}", clusters.rows(fleet));
    };
    let summary = format!("{} of {count} clusters done, 3 failed", count - 3);
    assert!(error.starts_with(&summary), "{error}");
    for (cluster, row) in clusters.rows(fleet).iter().enumerate() {
        let expect = match cluster {
            _ if cluster == silent => "failed no answer: ",
            _ if cluster == degraded => {
                "failed not started: cluster-update can't start on this cluster"
            }
            _ if cluster == busy => &format!("failed not started: run {other:#}"),
            _ => "done",
        };
        assert!(row.starts_with(expect), "{cluster}: {row}");
        let is_touched = clusters.writes(cluster, fleet) != before[cluster];
        assert_eq!(is_touched, expect == "done", "{cluster}");
    }
    let view = clusters.runner.view().unwrap();
    let canary = view.run(child(fleet, 0)).unwrap().view;
    assert_eq!(fleet_of(&canary.by), Some(fleet));
    let next = clusters.state(child(fleet, 1)).started_at;
    // Only a check of the canary comes between them.
    assert!(next.since(canary.state.last_at) < Duration::from_secs(120));
}

#[tokio::test(start_paused = true)]
async fn a_worker_without_a_terminal_stops_when_a_child_needs_a_person() {
    let clusters = SimulatedFleet::quick(2);
    let mut input = clusters.plan(&[1, 1], tolerating(0)).await;
    let gate = input.waves[0].clusters[0].approvals.pop().unwrap();
    let fleet = clusters.start(input).await;
    for _ in 0..2 {
        finish(clusters.resume(Some(fleet)).await).await;
        let waiting = format!("waiting approval at gate {gate}");
        assert_eq!(clusters.rows(fleet), [&waiting, "pending"]);
    }
    let approval = Action::Approve { gate, in_advance: false, seen: None, plan: None };
    send(&clusters, child(fleet, 0), approval).await;
    finish(clusters.resume(Some(fleet)).await).await;
    assert_eq!(clusters.rows(fleet), ["done"; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_child_that_people_have_overtaken_is_held_despite_its_approval() {
    let mut clusters = SimulatedFleet::quick(1);
    clusters.update["wanted"] = json!({"version": "4.16.23"});
    let mut input = clusters.plan(&[1], tolerating(0)).await;
    let gate = input.waves[0].clusters[0].approvals.pop().unwrap();
    let fleet = clusters.start(input).await;
    finish(clusters.resume(Some(fleet)).await).await;
    let sim = &clusters.sims[0];
    let go_further = |version: &mut Value| {
        let mut offers = version["status"]["availableUpdates"].as_array().into_iter().flatten();
        let image = offers.find(|it| it["version"] == "4.16.25").unwrap()["image"].clone();
        version["spec"]["desiredUpdate"] = json!({"version": "4.16.25", "image": image});
    };
    sleep(HOUR).await;
    let store = sim.store();
    store.modify(&CLUSTERVERSIONS, None, "version", go_further).unwrap();
    sleep(2 * HOUR).await;
    let reboots = sim.reboots().len();

    let run = child(fleet, 0);
    let approval = Action::Approve { gate, in_advance: false, seen: None, plan: None };
    send(&clusters, run, approval).await;
    finish(clusters.resume(Some(fleet)).await).await;
    assert!(clusters.state(run).is_overtaken(), "{:?}", clusters.rows(fleet));
    assert_eq!(clusters.state(fleet).ended, None);
    assert_eq!(sim.reboots().len(), reboots);
}

#[tokio::test(start_paused = true)]
async fn neither_the_fleet_nor_resume_yes_answers_a_gate_that_has_news() {
    for in_advance in [true, false] {
        let clusters = SimulatedFleet::of(1);
        let mut input = clusters.plan(&[1], tolerating(0)).await;
        let gate = "release-pool-worker".to_owned();
        let approvals = &mut input.waves[0].clusters[0].approvals;
        assert!(approvals.contains(&gate));
        approvals.retain(|other| in_advance || *other != gate);
        let fleet = clusters.start(input).await;
        let worker = clusters.resume(None).await;
        sleep(20 * MINUTE).await;
        let late_budget = json!({"kind": "drain-blocked", "node": "worker/0", "minutes": 9000});
        clusters.sims[0].disturb(serde_json::from_value(late_budget).unwrap());
        // A worker stays beside this gate, since the PDB may be fixed.
        let assert_asks = async |worker: ActiveWorker| {
            sleep(10 * HOUR).await;
            worker.handle().stop();
            finish(worker).await;
            let state = clusters.state(child(fleet, 0));
            assert_eq!(state.open_gates().collect::<Vec<_>>(), ["despite-1"]);
        };
        assert_asks(worker).await;

        let yes = ResumeOptions { approve_all: true, ..ResumeOptions::default() };
        assert_asks(clusters.resume_with(&yes).await).await;
    }
}

#[tokio::test(start_paused = true)]
async fn cancelling_a_served_fleet_during_a_hop_ends_its_child_with_the_pools_paused() {
    let clusters = SimulatedFleet::of(2);
    let worker = clusters.runner.serve(ServeOptions::default()).await.unwrap();
    let fleet = clusters.start(clusters.plan(&[1, 1], tolerating(0)).await).await;
    sleep(20 * MINUTE).await;
    let mut held_before = clusters.state(child(fleet, 0)).held;
    held_before.remove("update-request").unwrap();
    let request = user_request(fleet, None, Action::Cancel);
    worker.handle().send(request).await.unwrap().unwrap();
    sleep(5 * HOUR).await;
    let rows = clusters.rows(fleet);
    assert_eq!(rows, ["failed its run was cancelled", "pending"]);
    let child = clusters.state(child(fleet, 0));
    let fleet = clusters.state(fleet);
    assert!(!held_before.is_empty() && child.held.keys().eq(held_before.keys()));
    assert!(child.last_at <= fleet.last_at);
    assert!(matches!(fleet.ended, Some(RunEnd::Cancelled(_))));
    worker.handle().stop();
    finish(worker).await;
}

/// Runs a fleet of one, and breaks its cluster during the soak time.
async fn after_soak(clusters: &SimulatedFleet, damage: impl FnOnce()) -> String {
    let strategy = RolloutStrategy { min_success_seconds: 3600, ..tolerating(0) };
    let fleet = clusters.start(clusters.plan(&[1], strategy).await).await;
    let worker = clusters.resume(None).await;
    let soaks = async {
        while clusters.rows(fleet) != ["soaking"] {
            sleep(20 * MINUTE).await;
        }
    };
    timeout(20 * HOUR, soaks).await.unwrap();
    damage();
    finish(worker).await;
    clusters.rows(fleet).remove(0)
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_breaks_during_its_soak_time_fails() {
    let clusters = SimulatedFleet::quick(1);
    let row = after_soak(&clusters, || disturb(&clusters, 0)).await;
    let is_unhealthy = row.starts_with("failed unhealthy after its soak time");
    assert!(is_unhealthy && row.contains("dns"), "{row}");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_goes_away_during_its_soak_time_is_never_done() {
    let clusters = SimulatedFleet::quick(1);
    let row = after_soak(&clusters, || clusters.sims[0].service().cut_off(true)).await;
    assert!(row.starts_with("failed no answer"), "{row}");
}

#[tokio::test(start_paused = true)]
async fn the_check_after_the_soak_time_runs_the_probes() {
    let mut clusters = SimulatedFleet::quick(1);
    let flag = clusters.dir.path().join("healthy");
    std::fs::write(&flag, "").unwrap();
    let probe = json!({"program": "test", "args": ["-e", flag]});
    clusters.update["terms"] = json!({"probes": {"commands": [probe]}});
    let row = after_soak(&clusters, || std::fs::remove_file(&flag).unwrap()).await;
    let is_unhealthy = row.starts_with("failed unhealthy after its soak time");
    assert!(is_unhealthy && row.contains("test"), "{row}");
}

/// Catches: a role from before an upgrade fails each cluster of an open fleet at its turn.
#[tokio::test(start_paused = true)]
async fn an_open_fleet_goes_on_without_its_safeguards_and_says_so() {
    let shape = ClusterShape::default().with_pools("worker=2").unwrap();
    let mut clusters = SimulatedFleet::of_shape(1, &shape.with_version("4.18.4"));
    clusters.runner = clusters.runner.clone().planning_for(ReplicaOptions::default());
    clusters.update["terms"] = json!({"extras": {"alerts": {}}});
    let input = clusters.plan(&[1], tolerating(0)).await;
    let fleet = clusters.start(input).await;
    let rules = ["validatingadmission*", "routes*"]
        .map(|resource| json!({"on": {"resource": resource}, "effect": "forbidden"}));
    let faults = serde_json::from_value(json!({"api": rules})).unwrap();
    clusters.sims[0].faults().add(faults);
    finish(clusters.resume(None).await).await;
    let history = clusters.history(child(fleet, 0));
    let Some(Event::RunCompleted { output, .. }) = history.last().map(|it| &it.event) else {
        panic!("{:?}", clusters.rows(fleet));
    };
    for lack in ["did not enforce the pause", "may not read the route"] {
        assert!(output.to_string().contains(lack), "{output}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_whose_login_may_not_list_all_pods_is_blocked_unless_that_is_declined() {
    let shape = ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
    let mut clusters = SimulatedFleet::of_shape(1, &shape);
    clusters.runner = clusters.runner.clone().planning_for(ReplicaOptions::default());
    clusters.workflow = "ovn-central-remove";
    let everywhere = json!({"verbs": ["list"], "resource": "pods", "namespace": ""});
    let faults = json!({"api": [{"on": everywhere, "effect": "forbidden"}]});
    clusters.sims[0].faults().add(serde_json::from_value(faults).unwrap());
    for (mode, is_blocked) in [("block", true), ("off", false)] {
        let settings = json!({"extras": {"workloads": {"mode": mode}}});
        clusters.update = json!({"node": "control-plane-2", "terms": settings});
        let Ok(MemberStanding::Work(prepared, _)) = clusters.standing(0, "less").await else {
            panic!("it has no plan");
        };
        let blockers = prepared.plan.blockers.concat();
        assert_eq!(blockers.contains("--workloads off"), is_blocked, "{blockers}");
    }
}
