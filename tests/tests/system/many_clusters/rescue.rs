//! People start a hosted API server again that a restore has stopped, while its runner is away.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;
use windlass_activities::hosted::etcd::WRITERS;
use windlass_engine::control::Action;
use windlass_engine::{Json, OpenCommand, RunId};
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::needs::Need;
use windlass_runner::{ActiveWorker, ResumeOptions, Resumed, StartOptions, WorkflowInput};
use windlass_sim::ClusterShape;
use windlass_sim::hosted::HostedShape;
use windlass_sim::store::resources::{DEPLOYMENTS, HOSTEDCLUSTERS};

use super::estate::{Estate, MINUTE, send, stop};

struct Restore {
    estate: Estate,
    run: RunId,
    _snapshot: tempfile::NamedTempFile,
}

impl Restore {
    /// Returns while the run waits for the API servers to stop. All its gates are approved.
    async fn in_its_outage() -> (Self, ActiveWorker) {
        let estate = Estate::shaped(1, &ClusterShape::management(HostedShape::only("shop")));
        let etcd = estate.sims[0].hosted().unwrap().etcd().cluster("shop");
        let snapshot = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&snapshot, etcd.snapshot().unwrap()).unwrap();
        let input = json!({"terms": {"cluster": "clusters/shop"}, "from": snapshot.path()});
        let input = WorkflowInput::read("hosted-etcd-restore", &Json::of(&input).unwrap());
        let worker = estate.serve().await;
        let starter = estate.runner.starter(&estate.access(0)).await.unwrap();
        let prepared = starter.planner().plan(input.unwrap(), true).await.unwrap();
        let options = StartOptions { approvals: prepared.plan.gates(), ..StartOptions::default() };
        let (run, _) = starter.start(&prepared, options).await.unwrap();
        let waits = |it: &OpenCommand| matches!(it, OpenCommand::Activity(step) if step.name == "await-plane-stopped");
        while !estate.state(run).open.values().any(waits) {
            assert!(!estate.state(run).needs_input(), "{:?}", estate.state(run));
            sleep(Duration::from_millis(500)).await;
        }
        let restore = Self { estate, run, _snapshot: snapshot };
        (restore, worker)
    }

    async fn rescue(&self) {
        sleep(5 * MINUTE).await;
        let store = self.estate.sims[0].store();
        for name in WRITERS {
            let start = |it: &mut Value| it["spec"]["replicas"] = json!(3);
            let started = store.modify(&DEPLOYMENTS, Some("clusters-shop"), name, start);
            started.unwrap();
        }
        let unpause = |it: &mut Value| it["spec"]["pausedUntil"] = Value::Null;
        let unpaused = store.modify(&HOSTEDCLUSTERS, Some("clusters"), "shop", unpause);
        unpaused.unwrap();
        sleep(20 * MINUTE).await;
    }

    async fn need(&self) -> Option<Need> {
        let model = self.estate.runner.model(self.run).await.unwrap().model;
        model.need_at(model.view.state.last_at)
    }
}

#[tokio::test(start_paused = true)]
async fn a_resumed_restore_is_held_and_its_cancel_stops_nothing() {
    let (restore, worker) = Restore::in_its_outage().await;
    let estate = &restore.estate;
    let run = restore.run;
    stop(worker).await;
    assert_eq!(restore.need().await, Some(Need::Unfinished));
    restore.rescue().await;
    assert_eq!(restore.need().await, Some(Need::Overtaken));

    let service = estate.sims[0].service();
    service.set_latency(Duration::from_secs(10));
    let model = estate.runner.model(run).await.unwrap().model;
    let alarm = Alarm::of(&model, model.view.state.last_at).remove(0);
    assert!(alarm.text.contains("the run's record"), "{}", alarm.text);
    service.set_latency(Duration::ZERO);

    let before = estate.changes(0);
    let yes = ResumeOptions { approve_all: true, ..ResumeOptions::default() };
    for _ in 0..2 {
        let resumed = estate.runner.resume(&estate.access(0), &yes).await;
        assert!(matches!(resumed, Ok(Resumed::Suspended(runs)) if runs[0].is_overtaken()));
    }
    let worker = estate.serve().await;
    send(&worker, run, Action::Cancel).await;
    estate.await_ends(&[run]).await;
    assert!(estate.state(run).held.is_empty());
    assert_eq!(estate.changes(0), before);
    stop(worker).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_that_was_cut_off_holds_the_restore_until_a_person_unpauses_it() {
    let (restore, worker) = Restore::in_its_outage().await;
    let estate = &restore.estate;
    let run = restore.run;
    estate.sims[0].service().cut_off(true);
    restore.rescue().await;
    let before = estate.changes(0);
    estate.sims[0].service().cut_off(false);
    sleep(30 * MINUTE).await;
    assert!(estate.state(run).is_overtaken(), "{:?}", estate.state(run));
    assert_eq!(estate.changes(0), before);

    send(&worker, run, Action::Unpause).await;
    sleep(30 * MINUTE).await;
    assert_eq!(estate.state(run).paused, None);
    assert_ne!(estate.changes(0), before, "it keeps its changes again");
    stop(worker).await;
}
