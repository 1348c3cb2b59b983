//! One worker, many clusters: each has its own connection and lease, and none waits for another.

mod estate;
mod rescue;
mod switched;
mod watch;

use std::time::Duration;

use tokio::time::sleep;
use windlass_engine::RunId;
use windlass_engine::control::Action;
use windlass_history::run::replica::IN_CLUSTER;
use windlass_runner::{
    FailureClass, GatePolicy, ReplicaOptions, ResumeOptions, Resumed, ServeOptions, StartOptions,
    replica_status,
};

use self::estate::{Estate, MINUTE, send, stop};
use crate::leases::seize;
use crate::shapes::{lean, quick};

/// What each cluster received, and how long its run took from the server's start.
async fn serve_many(with_outages: bool) -> Vec<(Vec<(String, String)>, Duration)> {
    let clusters = if windlass_tests::proving_all() { 20 } else { 4 };
    let estate = Estate::shaped(clusters, &lean().with_pools("worker=2").unwrap());
    let runs = estate.start_all().await;
    let cut_off = |cluster: usize, cut: bool| {
        estate.sims[cluster].service().cut_off(cut && with_outages);
    };
    // Every cluster is the same age in both variants, however long the starts took.
    let clock = estate.sims[0].clock();
    clock.sleep_until(clock.epoch() + 12 * 60 * MINUTE).await;
    let began = clock.now().into();

    cut_off(0, true);
    let worker = estate.serve().await;
    sleep(60 * MINUTE).await;
    let undriven = worker.handle().undriven().await.unwrap();
    let expect = Vec::from_iter(with_outages.then_some(runs[0]));
    assert_eq!(undriven.keys().copied().collect::<Vec<_>>(), expect, "{undriven:?}");
    assert!(undriven.values().all(Option::is_some));
    cut_off(0, false);
    cut_off(1, true);
    sleep(60 * MINUTE).await;
    cut_off(1, false);
    assert_eq!(estate.state(runs[1]).parked, None, "a wait outlasts it");
    estate.await_ends(&runs).await;

    let outcome = |(cluster, run): (usize, &RunId)| {
        estate.assert_updated(cluster, *run);
        (estate.changes(cluster), estate.state(*run).last_at.since(began))
    };
    let outcomes = runs.iter().enumerate().map(outcome).collect();
    stop(worker).await;
    assert!((0..runs.len()).all(|cluster| !estate.is_leased(cluster)));
    outcomes
}

/// One cluster is away when the server starts, another in the middle of its update.
#[test]
fn an_unreachable_cluster_changes_nothing_for_the_others() {
    let serve = |with_outages| {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().start_paused(true).build().unwrap();
        runtime.block_on(serve_many(with_outages))
    };
    let calm = serve(false);
    let disturbed = serve(true);
    assert!(disturbed[0].1 >= calm[0].1 + 50 * MINUTE);
    for (cluster, (calm, disturbed)) in calm.iter().zip(&disturbed).enumerate().skip(2) {
        assert_eq!(calm.0, disturbed.0, "cluster {cluster}");
        assert!(calm.1.abs_diff(disturbed.1) < MINUTE, "cluster {cluster}: {calm:?} {disturbed:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn runs_that_are_handed_over_survive_restarts_of_the_server() {
    let estate = Estate::shaped(3, &quick());
    let mut worker = estate.serve().await;
    let runs = estate.start_all().await;
    for _ in 0..6 {
        sleep(12 * MINUTE).await;
        stop(worker).await;
        assert!((0..3).all(|cluster| !estate.is_leased(cluster)));
        worker = estate.serve().await;
    }
    estate.await_ends(&runs).await;
    for (cluster, run) in runs.iter().enumerate() {
        estate.assert_updated(cluster, *run);
    }
    stop(worker).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_stops_only_its_own_cluster() {
    let estate = Estate::shaped(2, &quick());
    let runs = estate.start_all().await;
    let worker = estate.serve().await;
    sleep(10 * MINUTE).await;
    let before = estate.changes(0);
    for _ in 0..700 {
        seize(estate.sims[0].store(), "another worker");
        sleep(Duration::from_secs(15)).await;
    }
    estate.assert_updated(1, runs[1]);
    assert_eq!(estate.changes(0), before);
    let undriven = worker.handle().undriven().await.unwrap();
    assert!(undriven[&runs[0]].as_ref().unwrap().contains("bo@laptop-2"), "{undriven:?}");

    // The other worker dies, and the server takes the cluster back.
    estate.await_ends(&runs).await;
    estate.assert_updated(0, runs[0]);
    stop(worker).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_keeps_the_pools_of_a_paused_run_paused() {
    let estate = Estate::of(1);
    let run = estate.start_all().await[0];
    let sim = &estate.sims[0];
    let worker = estate.serve().await;
    sleep(20 * MINUTE).await;
    send(&worker, run, Action::Pause).await;
    sleep(600 * MINUTE).await;
    crate::allowed::unpause_workers(sim).await;
    sleep(MINUTE).await;
    assert!(windlass_sim::check::paused_pools(sim.store())["worker"]);
    stop(worker).await;
}

#[tokio::test(start_paused = true)]
async fn a_paused_run_needs_no_lease() {
    let estate = Estate::shaped(1, &quick());
    let run = estate.start(0).await;
    let worker = estate.serve().await;
    let before = estate.changes(0);
    send(&worker, run, Action::Pause).await;
    sleep(10 * MINUTE).await;
    assert!(!estate.is_leased(0));
    assert_eq!(estate.changes(0), before);
    send(&worker, run, Action::Unpause).await;
    sleep(MINUTE).await;
    assert!(estate.is_leased(0));
    estate.await_ends(&[run]).await;
    estate.assert_updated(0, run);
    stop(worker).await;
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_goes_away_during_a_gate_is_reported() {
    let estate = Estate::shaped(1, &quick());
    let worker = estate.serve().await;
    let (starter, prepared) = estate.plan(0).await;
    let (run, _) = starter.start(&prepared, StartOptions::default()).await.unwrap();
    sleep(150 * MINUTE).await;
    assert_eq!(estate.state(run).open_gates().count(), 1);
    for is_away in [true, false] {
        estate.sims[0].service().cut_off(is_away);
        sleep(30 * MINUTE).await;
        let obstacle = worker.handle().undriven().await.unwrap().remove(&run).flatten();
        assert_eq!(obstacle.is_some(), is_away, "{obstacle:?}");
    }
    stop(worker).await;
}

#[tokio::test(start_paused = true)]
async fn of_two_plans_for_one_cluster_only_the_first_starts() {
    let estate = Estate::of(1);
    let worker = estate.serve().await;
    let (late, prepared) = estate.plan(0).await;
    let first = estate.start(0).await;
    let refusal = late.start(&prepared, StartOptions::default()).await.err().unwrap();
    assert_eq!(refusal.kind, FailureClass::Busy);
    assert!(refusal.message.contains(&format!("{first:#}")), "{refusal}");
    assert_eq!(estate.runner.view().unwrap().runs().runs.len(), 1);
    stop(worker).await;
}

#[tokio::test(start_paused = true)]
async fn resume_finishes_the_clusters_that_it_can_reach() {
    let estate = Estate::shaped(3, &quick());
    let runs = estate.start_all().await;
    estate.sims[0].service().cut_off(true);
    let resumed = estate.runner.resume(&estate.access(0), &ResumeOptions::default()).await;
    let Ok(Resumed::Ready(session)) = resumed else {
        panic!("the runs should be ready to continue");
    };
    let driven = session.drive(GatePolicy::Stop).unwrap().finish_each().await.unwrap();
    let failed = driven.iter().filter_map(|run| Some((run.state.run, run.failure.as_ref()?.kind)));
    assert_eq!(failed.collect::<Vec<_>>(), [(runs[0], FailureClass::Unavailable)]);
    estate.assert_updated(1, runs[1]);
    estate.assert_updated(2, runs[2]);
}

#[tokio::test(start_paused = true)]
async fn each_cluster_keeps_its_own_required_mirror() {
    let estate = Estate::shaped(if windlass_tests::soaking() { 3 } else { 2 }, &quick());
    let runs = estate.start_all().await;
    let options = ServeOptions {
        replica: ReplicaOptions {
            target: Some(IN_CLUSTER.to_owned()),
            required: true,
            ..ReplicaOptions::default()
        },
        ..ServeOptions::default()
    };
    let worker = estate.runner.serve(options).await.unwrap();
    estate.await_ends(&runs).await;
    stop(worker).await;
    let journal = estate.runner.view().unwrap();
    for (cluster, run) in runs.iter().enumerate() {
        estate.assert_updated(cluster, *run);
        let id = estate.sims[cluster].cluster_id();
        let mirror = replica_status(&journal, Some(id)).unwrap().unwrap();
        assert_eq!((mirror.required, mirror.behind, mirror.state.runs), (true, 0, 1), "{id}");
    }
}
