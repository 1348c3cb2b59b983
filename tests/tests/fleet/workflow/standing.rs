//! Clusters that are done, half-way, changed or busy when a fleet is planned, or at their turn.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;
use windlass_activities::windows::Calendar;
use windlass_engine::control::Action;
use windlass_engine::{Json, RunEnd, RunId};
use windlass_history::run::fleet_schedule::WorkProfile;
use windlass_runner::{MemberStanding, ServeOptions};
use windlass_sim::hosted::HostedShape;
use windlass_sim::shape::{AdminGate, NetworkPlugin};
use windlass_sim::store::resources::MACHINESETS;
use windlass_sim::{ClusterShape, Sim};
use windlass_workflows::fleet::{
    AppliedFile, ApprovedScope, CLUSTER_SIGNAL, ClusterAction, ClusterCount, ClusterOverride,
    RolloutStrategy, child_id,
};

use super::children::{child, finish, send};
use super::scripted::{HOUR, MINUTE, tolerating};
use super::simulated::SimulatedFleet;

async fn add_worker(sim: &Sim) {
    let set = sim.store().list(&MACHINESETS).remove(0);
    let url = format!(
        "/apis/machine.openshift.io/v1beta1/namespaces/openshift-machine-api/machinesets/{}",
        set["metadata"]["name"].as_str().unwrap()
    );
    let patch = json!({"spec": {"replicas": set["spec"]["replicas"].as_u64().unwrap() + 1}});
    let request = http::Request::patch(url).header("content-type", "application/merge-patch+json");
    let request = request.body(patch.to_string().into_bytes()).unwrap();
    let client = kube::Client::new(sim.service(), "default");
    client.request_text(request).await.unwrap();
}

/// One that does not concern the cluster.
fn publish_risk(sim: &Sim, to: &str) {
    let risk = json!({"kind": "risk-changed", "from": "4.16", "to": to, "risk": "SlowBoot", "applies": "no"});
    sim.disturb(serde_json::from_value(risk).unwrap());
}

pub fn updates_requested(sim: &Sim) -> usize {
    let records = sim.audit().records().into_iter();
    let writes = records.filter(|record| !record.path.contains("dryRun"));
    writes
        .filter(|record| record.path.contains("clusterversions"))
        .filter(|record| record.body.to_string().contains("desiredUpdate"))
        .count()
}

fn approval(gate: &str) -> Action {
    Action::Approve { gate: gate.to_owned(), in_advance: false, seen: None, plan: None }
}

fn open_gates(clusters: &SimulatedFleet, run: RunId) -> Vec<String> {
    clusters.state(run).open_gates().map(str::to_owned).collect()
}

/// `done: WHY`, `adopts RUN`, `soaks after RUN`, `work: GATES`, or the refusal.
async fn standing(clusters: &SimulatedFleet, cluster: usize, fleet: &str) -> String {
    match clusters.standing(cluster, fleet).await {
        Ok(MemberStanding::Done(why)) => format!("done: {why}"),
        Ok(MemberStanding::Work(_, Some(adoption))) => format!("adopts {}", adoption.run),
        Ok(MemberStanding::Unchecked { adoption, .. }) => format!("soaks after {}", adoption.run),
        Ok(MemberStanding::Work(prepared, None)) => {
            prepared.refuse_blocked().unwrap();
            format!("work: {}", prepared.plan.gates().join(" "))
        }
        Err(failure) => failure.message,
    }
}

pub fn settings_with_window(window: &str) -> Value {
    let calendar = Calendar::from_flags(&[window.to_owned()], &[], "UTC");
    json!({"windows": calendar.unwrap()})
}

#[tokio::test(start_paused = true)]
async fn routine_change_passes_and_a_new_risk_of_the_target_asks() {
    let clusters = SimulatedFleet::quick(4);
    let mut input = clusters.plan(&[1, 3], tolerating(2)).await;
    // As a released build has recorded it.
    let old = &mut input.waves[1].clusters[2];
    (old.approved, old.plan) = (None, clusters.prepare(3).await.plan.exact_digest());
    let before = clusters.prepare(1).await.plan;

    add_worker(&clusters.sims[1]).await;
    publish_risk(&clusters.sims[1], "4.16.23");
    publish_risk(&clusters.sims[2], "4.16.25");
    clusters.start_alone(0, true).await;
    finish(clusters.resume(None).await).await;
    let after = clusters.prepare(1).await.plan;
    assert!(after.nodes != before.nodes && after.facts != before.facts);
    assert_eq!((before.drift(&after), after.digest), (Vec::new(), before.digest));

    let fleet = clusters.start(input).await;
    finish(clusters.resume(None).await).await;
    let rows = clusters.rows(fleet);
    let [gate] = &open_gates(&clusters, fleet)[..] else {
        panic!("{rows:?}");
    };
    assert_eq!([&rows[0], &rows[1], &rows[3]], ["done it is at 4.16.25", "done", "done"]);
    let news = format!("waiting approval at gate {gate}: + risk SlowBoot, does not apply");
    assert!(rows[2].starts_with(&news), "{rows:?}");
    assert_eq!(updates_requested(&clusters.sims[2]), 0);

    send(&clusters, fleet, approval(gate)).await;
    finish(clusters.resume(None).await).await;
    assert_eq!(clusters.table(fleet).summary(), "4 of 4 clusters done");
    assert!(clusters.sims.iter().all(|sim| updates_requested(sim) == 1));
    let done = "done: it is at 4.16.25, and no newer release is offered";
    assert_eq!(standing(&clusters, 1, "night").await, done);
}

/// The first run is rejected between the hops, and the second before its pool.
#[tokio::test(start_paused = true)]
async fn a_retry_continues_what_the_run_before_it_has_left() {
    let mut shape = ClusterShape::default().with_nodes("3+2").unwrap();
    shape.workloads_per_node = 0;
    shape.admin_gates = vec![AdminGate::api_removals(16), AdminGate::api_removals(17)];
    let mut clusters = SimulatedFleet::of_shape(1, &shape);
    clusters.workflow = "eus-update";
    clusters.update = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
    let mut input = clusters.plan(&[1], tolerating(0)).await;
    input.waves[0].clusters[0].approvals = vec!["ack-hop-1".to_owned()];
    let fleet = clusters.start(input).await;
    let runs = [1, 2, 3].map(|turn| child_id(fleet, "c0", turn));
    let answer = async |run: RunId, gate: &str, approves: bool| {
        finish(clusters.resume(None).await).await;
        let waiting = format!("waiting approval at gate {gate}");
        assert_eq!(clusters.rows(fleet), [waiting]);
        if approves {
            return send(&clusters, run, approval(gate)).await;
        }
        let gate = gate.to_owned();
        send(&clusters, run, Action::Reject { gate }).await;
        finish(clusters.resume(None).await).await;
        let retry = ClusterOverride {
            cluster: "c0".to_owned(),
            action: ClusterAction::Retry,
            by: "ana".to_owned(),
            reason: "go on".to_owned(),
        };
        let signal = CLUSTER_SIGNAL.to_owned();
        let payload = Json::of(&retry).unwrap();
        send(&clusters, fleet, Action::Signal { signal, payload }).await;
    };
    answer(runs[0], "ack-hop-2", false).await;
    // The approval in advance was for the hop that is over.
    answer(runs[1], "ack-hop-1", true).await;
    answer(runs[1], "release-pool-worker", false).await;
    answer(runs[2], "release-pool-worker", true).await;
    finish(clusters.resume(None).await).await;

    let row = clusters.table(fleet).clusters.remove(0);
    assert_eq!((row.state.as_str(), row.run), ("done", Some(runs[2])));
    assert_eq!(row.earlier_runs, runs[..2]);
    assert_eq!(updates_requested(&clusters.sims[0]), 2);
    assert_eq!(standing(&clusters, 0, "night").await, "done: it is at 4.18.5");
}

#[tokio::test(start_paused = true)]
async fn a_new_fleet_adopts_what_the_old_one_had_under_way() {
    let mut clusters = SimulatedFleet::of(3);
    let mut input = clusters.plan(&[0, 2, 1], tolerating(1)).await;
    clusters.update["terms"] = settings_with_window("Sat 01:00-23:00 UTC");
    let weekend = clusters.prepare(1).await;
    let waiting = &mut input.waves[1].clusters[1];
    waiting.approved = Some(ApprovedScope::of(&weekend.plan.scope, &mut input.covered));
    waiting.input = weekend.input;
    clusters.update["terms"] = json!({});
    let first_plan = input.clone();
    let old = clusters.start(input).await;
    let worker = clusters.resume(None).await;
    sleep(20 * MINUTE).await;
    worker.handle().stop();
    finish(worker).await;

    let left = clusters.outlook(old).await.clusters[1].ends_at.unwrap();
    let left = left.since(clusters.state(old).last_at).as_secs();
    assert!(left > 5 * 24 * 3600, "its window opens on Saturday: {left}");
    let adopts = format!("adopts {}", child(old, 0));
    assert_eq!(standing(&clusters, 0, "night").await, adopts);
    assert_eq!(standing(&clusters, 0, "other").await, adopts);
    assert!(standing(&clusters, 1, "night").await.starts_with("work: "));
    assert!(standing(&clusters, 1, "other").await.contains("is open"));
    let refusal = clusters.try_start(first_plan.clone()).await.unwrap_err();
    assert!(refusal.message.starts_with("fleet night is open"));

    for _ in 0..2 {
        let handed_over = clusters.runner.hand_over_fleet(old, "ana", "its file has changed");
        handed_over.await.unwrap();
    }
    assert!(matches!(clusters.state(old).ended, Some(RunEnd::Cancelled(_))));
    let cancelled = [0, 1].map(|cluster| clusters.state(child(old, cluster)).cancelling);
    assert_eq!(cancelled, [false, true]);

    // The cancelled run is no obstacle; the one that goes on would hold no place.
    let mut without = first_plan;
    without.waves[1].clusters.clear();
    let refusal = clusters.try_start(without).await.unwrap_err();
    let left_open = format!("run {:#} of an earlier fleet night is open", child(old, 0));
    assert!(refusal.message.starts_with(&left_open), "{refusal:?}");

    // With other settings, and with the adopted run in the last wave.
    clusters.update["pause_days"] = json!(15);
    let strategy = RolloutStrategy {
        max_concurrency: Some(ClusterCount::Number(1)),
        min_success_seconds: 600,
        ..tolerating(0)
    };
    let mut input = clusters.plan(&[0, 1, 2], strategy).await;
    input.waves.swap(1, 2);
    let new = clusters.start(input).await;
    finish(clusters.resume(Some(new)).await).await;
    assert_eq!(clusters.table(new).summary(), "3 of 3 clusters done", "{:?}", clusters.rows(new));
    assert!(clusters.sims.iter().all(|sim| updates_requested(sim) == 1));
    assert_eq!(clusters.table(new).clusters[2].run, Some(child(old, 0)));
    let adopted_ended = clusters.state(child(old, 0)).last_at;
    assert!(adopted_ended <= clusters.state(child(new, 1)).started_at);
}

#[tokio::test(start_paused = true)]
async fn a_canary_that_was_not_checked_is_soaked_again_by_the_next_fleet() {
    let clusters = SimulatedFleet::of(1);
    let soak = RolloutStrategy { min_success_seconds: 6 * 3600, ..tolerating(0) };
    let worker = clusters.runner.serve(ServeOptions::default()).await.unwrap();
    let old = clusters.start(clusters.plan(&[1], soak.clone()).await).await;
    sleep(5 * HOUR).await;
    assert_eq!(clusters.rows(old), ["soaking"]);
    let handed_over = clusters.runner.hand_over_fleet(old, "ana", "test");
    handed_over.await.unwrap();

    assert!(standing(&clusters, 0, "other").await.starts_with("done: "));
    let new = clusters.start(clusters.plan(&[1], soak).await).await;
    sleep(5 * HOUR).await;
    assert_eq!(clusters.rows(new), ["soaking"]);
    sleep(2 * HOUR).await;
    assert!(standing(&clusters, 0, "night").await.starts_with("done: "));
    worker.handle().stop();
    finish(worker).await;
}

#[tokio::test(start_paused = true)]
async fn a_canary_whose_run_failed_at_the_target_is_soaked_by_a_later_fleet() {
    let clusters = SimulatedFleet::quick(2);
    let soak = RolloutStrategy { min_success_seconds: 6 * 3600, ..tolerating(0) };
    let mut elsewhere = clusters.plan(&[1, 1], soak.clone()).await;
    elsewhere.waves.remove(0);
    elsewhere.waves[0].clusters[0].approvals.clear();
    let mut input = clusters.plan(&[1], soak.clone()).await;
    input.waves[0].clusters[0].approvals.clear();
    let old = clusters.start(input).await;
    finish(clusters.resume(None).await).await;
    let gate = open_gates(&clusters, child(old, 0)).remove(0);
    send(&clusters, child(old, 0), Action::Reject { gate }).await;
    finish(clusters.resume(None).await).await;
    assert!(clusters.rows(old)[0].starts_with("failed"));
    clusters.start_alone(0, true).await;
    finish(clusters.resume(None).await).await;
    // A fleet in between does not have the canary.
    for fleet in [old, clusters.start(elsewhere).await] {
        let handed_over = clusters.runner.hand_over_fleet(fleet, "ana", "test");
        handed_over.await.unwrap();
    }

    let soaks = format!("soaks after {}", child(old, 0));
    assert_eq!(standing(&clusters, 0, "night").await, soaks);
    // As for a workflow without a goal, which only the journal knows to be done.
    let earlier = clusters.runner.earlier_fleet("night", true).unwrap();
    let id = clusters.sims[0].cluster_id();
    let found = clusters.runner.standing_without_work(&earlier, id, String::new());
    assert!(matches!(found, Ok(MemberStanding::Unchecked { .. })));

    let new = clusters.start(clusters.plan(&[1], soak).await).await;
    assert_eq!(clusters.rows(new), ["soaking"]);
    finish(clusters.resume(Some(new)).await).await;
    let state = clusters.state(new);
    assert!(state.last_at.since(state.started_at) >= 6 * HOUR);
    assert_eq!(clusters.table(new).summary(), "1 of 1 clusters done");
    assert!(standing(&clusters, 0, "night").await.starts_with("done: "));
}

#[tokio::test(start_paused = true)]
async fn of_fleets_that_are_applied_at_once_only_one_starts() {
    let clusters = SimulatedFleet::of(1);
    let input = clusters.plan(&[1], tolerating(0)).await;
    let apply = |name: &str| {
        let mut input = input.clone();
        name.clone_into(&mut input.name);
        input.file = Some(AppliedFile { name: name.to_owned(), lines: Vec::new() });
        clusters.try_start(input)
    };
    let worker = clusters.runner.serve(ServeOptions::default()).await.unwrap();
    let outcomes: [_; 3] = tokio::join!(apply("night"), apply("night"), apply("other")).into();
    let refusals = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
    let refusals = refusals.filter(|refusal| refusal.message.starts_with("fleet "));
    assert_eq!(refusals.count(), 2, "{outcomes:?}");
    assert!(outcomes.iter().any(Result::is_ok), "{outcomes:?}");
    worker.handle().stop();
    finish(worker).await;
}

#[tokio::test(start_paused = true)]
async fn a_migration_is_ahead_then_continued_then_done() {
    let mut shape = ClusterShape::default().with_nodes("3+2").unwrap();
    (shape.network, shape.workloads_per_node) = (NetworkPlugin::Sdn, 0);
    let mut clusters = SimulatedFleet::of_shape(1, &shape);
    (clusters.workflow, clusters.update) = ("sdn-to-ovn", json!({}));
    let before = clusters.prepare(0).await.plan;
    add_worker(&clusters.sims[0]).await;
    sleep(HOUR).await;
    let after = clusters.prepare(0).await.plan;
    assert_ne!(after.exact_digest(), before.exact_digest());
    assert_eq!(before.drift(&after), [""; 0]);

    let mut input = clusters.plan(&[1], tolerating(0)).await;
    let gate = "switch-network".to_owned();
    input.waves[0].clusters[0].approvals.retain(|other| *other != gate);
    let fleet = clusters.start(input).await;
    finish(clusters.resume(None).await).await;
    send(&clusters, child(fleet, 0), Action::Reject { gate }).await;
    finish(clusters.resume(None).await).await;
    send(&clusters, fleet, Action::Cancel).await;
    finish(clusters.resume(None).await).await;
    let rest = standing(&clusters, 0, "night").await;
    assert!(rest.starts_with("work: adopt "), "{rest}");

    clusters.start(clusters.plan(&[1], tolerating(0)).await).await;
    finish(clusters.resume(None).await).await;
    let done = standing(&clusters, 0, "other").await;
    assert_eq!(done, "done: its network is OVN-Kubernetes");
}

#[tokio::test(start_paused = true)]
async fn a_hosted_cluster_at_the_target_is_done() {
    let shape = ClusterShape::management(HostedShape::only("shop"));
    let mut clusters = SimulatedFleet::of_shape(1, &shape);
    clusters.workflow = "hosted-update";
    clusters.update = json!({"terms": {"cluster": "clusters/shop"}, "to": "4.16"});
    let scope = clusters.prepare(0).await.plan.scope;
    let releases: Vec<&str> = scope.releases().collect();
    assert!(releases.len() == 2 && scope.nodes.len() == 2, "{scope:?}");
    clusters.update["to"] = json!(releases[0]);
    let done = format!("done: hosted cluster clusters/shop is at {}", releases[0]);
    assert_eq!(standing(&clusters, 0, "night").await, done);
}

#[tokio::test(start_paused = true)]
async fn a_hosted_cluster_that_has_the_changes_is_done() {
    let shape = ClusterShape::management(HostedShape::only("shop"));
    let mut clusters = SimulatedFleet::of_shape(1, &shape);
    clusters.workflow = "hosted-config";
    let mirror = json!({"source": "quay.io/a", "mirrors": ["mirror.example.com/a"]});
    for (sources, expected) in [
        (json!([mirror]), "work: pool-shop-b pool-shop-a"),
        (json!([]), "done: hosted cluster clusters/shop has the changes"),
    ] {
        let changes = json!({"spec": {"imageContentSources": sources}});
        clusters.update = json!({"terms": {"cluster": "clusters/shop"}, "changes": changes});
        assert_eq!(standing(&clusters, 0, "night").await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_ends_when_its_own_plan_would_have_it_end() {
    let mut clusters =
        SimulatedFleet::of_shape(1, &ClusterShape::default().with_nodes("3+50").unwrap());
    clusters.update["terms"] = settings_with_window("Mon-Sun 22:00-02:00 UTC");
    let prepared = clusters.prepare(0).await;
    assert!(prepared.outline.windows > 1, "{:?}", prepared.plan.placements);
    let now = prepared.plan.steps[0].expected_at.unwrap();
    let own = prepared.outline.ends.unwrap();
    let profile = WorkProfile::of(&prepared.plan);
    for (later, tolerance) in [(Duration::ZERO, MINUTE), (48 * HOUR, 20 * MINUTE)] {
        let ends = profile.expected_end(now.plus(later)).unwrap();
        let expect = own.plus(later);
        assert!(ends.since(expect).max(expect.since(ends)) < tolerance, "{ends} for {expect}");
    }
}
