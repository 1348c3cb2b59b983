//! Simulated clusters on one clock, and a runner that finds each by its id.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_cluster::{PlainHttp, Settings};
use windlass_engine::control::Action;
use windlass_engine::{Event, Json, OpenRun, Record, RunId};
use windlass_runner::{
    ActiveWorker, ClusterAccess, ClusterEndpoint, PreparedRun, Runner, ServeOptions, StartOptions,
    Started, Starter, WorkflowInput, user_request,
};
use windlass_sim::check::ClusterBaseline;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_tests::SimulatedTime;

use crate::leases::lease_of;
use crate::shapes::lean;

pub const MINUTE: Duration = Duration::from_secs(60);

pub struct Estate {
    pub sims: Vec<Sim>,
    pub runner: Runner,
    baselines: Vec<ClusterBaseline>,
    _dir: tempfile::TempDir,
}

fn access_to(sim: &Sim) -> ClusterAccess {
    ClusterAccess {
        endpoint: ClusterEndpoint::Client(kube::Client::new(sim.service(), "default")),
        settings: Settings::simulated(Arc::new(SimulatedTime(sim.clock().clone()))),
        plain_http: PlainHttp::default(),
    }
}

impl Estate {
    pub fn of(clusters: u64) -> Self {
        Self::shaped(clusters, &lean())
    }

    pub fn shaped(clusters: u64, shape: &ClusterShape) -> Self {
        let clock = SimClock::new("2026-06-01T00:00:00Z".parse().unwrap(), 1.0);
        let start = |seed| {
            let shape = ClusterShape { seed, ..shape.clone() };
            Sim::start(shape, Scenario::calm(), clock.clone()).unwrap()
        };
        let sims: Vec<Sim> = (1..=clusters).map(start).collect();
        let by_id: BTreeMap<String, ClusterAccess> =
            sims.iter().map(|sim| (sim.cluster_id().to_owned(), access_to(sim))).collect();
        let dir = tempfile::tempdir().unwrap();
        let runner = Runner::new(Some(dir.path().join("journal")), |_| {})
            .locating(move |cluster, _| by_id.get(cluster).cloned().into_iter().collect());
        Self { baselines: sims.iter().map(ClusterBaseline::of).collect(), sims, runner, _dir: dir }
    }

    pub fn access(&self, cluster: usize) -> ClusterAccess {
        access_to(&self.sims[cluster])
    }

    pub async fn serve(&self) -> ActiveWorker {
        self.runner.serve(ServeOptions::default()).await.unwrap()
    }

    pub async fn plan(&self, cluster: usize) -> (Starter, PreparedRun) {
        let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
        let input = WorkflowInput::read("eus-update", &Json::of(&input).unwrap()).unwrap();
        let starter = self.runner.starter(&self.access(cluster)).await.unwrap();
        let prepared = starter.planner().plan(input, true).await.unwrap();
        (starter, prepared)
    }

    /// Starts an update with all gates approved. Without a worker, it is only recorded.
    pub async fn start(&self, cluster: usize) -> RunId {
        let (starter, prepared) = self.plan(cluster).await;
        let options = StartOptions { approvals: prepared.plan.gates(), ..StartOptions::default() };
        let (run, driver) = starter.start(&prepared, options).await.unwrap();
        if let Started::Here(session) = driver {
            session.close().await.unwrap();
        }
        run
    }

    pub async fn start_all(&self) -> Vec<RunId> {
        let mut runs = Vec::new();
        for cluster in 0..self.sims.len() {
            runs.push(self.start(cluster).await);
        }
        runs
    }

    pub fn history(&self, run: RunId) -> Vec<Record> {
        let records = self.runner.view().unwrap().records_of(run);
        records.map(Result::unwrap).collect()
    }

    pub fn state(&self, run: RunId) -> OpenRun {
        OpenRun::fold(&self.history(run)).unwrap()
    }

    pub async fn await_ends(&self, runs: &[RunId]) {
        for run in runs {
            let mut hours = 0..48;
            while self.state(*run).ended.is_none() {
                assert!(hours.next().is_some(), "{:?}", self.history(*run).pop());
                tokio::time::sleep(60 * MINUTE).await;
            }
        }
    }

    /// The run completed, each release was requested once, and each node rebooted as planned.
    pub fn assert_updated(&self, cluster: usize, run: RunId) {
        let last = self.history(run).pop().unwrap().event;
        assert!(matches!(last, Event::RunCompleted { .. }), "{last:?}");
        let violations =
            self.baselines[cluster].check_update(&self.sims[cluster], &["4.17.11", "4.18.5"]);
        assert!(violations.is_empty(), "cluster {cluster}: {violations:?}");
    }

    /// The changes that a cluster received, apart from its lease.
    pub fn changes(&self, cluster: usize) -> Vec<(String, String)> {
        let records = self.sims[cluster].audit().records().into_iter();
        let is_change = |path: &str| {
            !["windlass", "review"]
                .iter()
                .any(|ours| path.split('?').next().unwrap().contains(ours))
        };
        records
            .filter(|record| is_change(&record.path))
            .map(|record| (record.verb, record.path))
            .collect()
    }

    pub fn is_leased(&self, cluster: usize) -> bool {
        let lease: Value = lease_of(&self.sims[cluster]);
        lease["spec"]["holderIdentity"].as_str().is_some_and(|holder| !holder.is_empty())
    }
}

pub async fn send(worker: &ActiveWorker, run: RunId, what: Action) {
    let request = user_request(run, Some("test".to_owned()), what);
    worker.handle().send(request).await.unwrap().unwrap();
}

pub async fn stop(worker: ActiveWorker) {
    worker.handle().stop();
    worker.finish().await.unwrap();
}
