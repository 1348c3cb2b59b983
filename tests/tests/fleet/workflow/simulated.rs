//! Simulated clusters on one clock, and a runner that finds each by its id.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use windlass_cluster::{PlainHttp, Settings};
use windlass_engine::{Json, OpenRun, Record, RunId};
use windlass_history::report::fleet::FleetTable;
use windlass_runner::{
    ActiveWorker, ClusterAccess, ClusterEndpoint, Failure, FleetStart, GatePolicy, MemberStanding,
    PreparedRun, ResumeOptions, Resumed, Runner, StartOptions, Started, WorkflowInput,
};
use windlass_sim::shape::Timing;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_tests::SimulatedTime;
use windlass_workflows::fleet::{ApprovedScope, FleetInput, RolloutStrategy};

use super::scripted::fleet_of;

pub struct SimulatedFleet {
    pub sims: Vec<Sim>,
    pub runner: Runner,
    pub workflow: &'static str,
    /// The input of each cluster's update.
    pub update: Value,
    pub dir: tempfile::TempDir,
}

pub fn access_to(sim: &Sim) -> ClusterAccess {
    ClusterAccess {
        endpoint: ClusterEndpoint::Client(kube::Client::new(sim.service(), "default")),
        settings: Settings::simulated(Arc::new(SimulatedTime(sim.clock().clone()))),
        plain_http: PlainHttp::default(),
    }
}

impl SimulatedFleet {
    pub fn of(clusters: u64) -> Self {
        Self::timed(clusters, Timing::default())
    }

    /// Its updates take minutes, so it suits a test that does not act in the middle of one.
    pub fn quick(clusters: u64) -> Self {
        let timing = Timing {
            operators_minutes: 5.0,
            write_minutes: 0.3,
            reboot_minutes: 1.0,
            ..Timing::default()
        };
        Self::timed(clusters, timing)
    }

    fn timed(clusters: u64, timing: Timing) -> Self {
        let mut shape = ClusterShape { workloads_per_node: 0, timing, ..ClusterShape::default() };
        shape.pools.truncate(1);
        shape.pools[0].nodes = 2;
        Self::of_shape(clusters, &shape)
    }

    pub fn of_shape(clusters: u64, shape: &ClusterShape) -> Self {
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
        Self {
            sims,
            runner,
            workflow: "cluster-update",
            update: json!({"wanted": "newest", "pause_days": 14}),
            dir,
        }
    }

    fn input(&self) -> WorkflowInput {
        WorkflowInput::read(self.workflow, &Json::of(&self.update).unwrap()).unwrap()
    }

    /// As the plan of a fleet with this name finds the cluster.
    pub async fn standing(&self, cluster: usize, fleet: &str) -> Result<MemberStanding, Failure> {
        let earlier = self.runner.earlier_fleet(fleet, true)?;
        let access = access_to(&self.sims[cluster]);
        let planner = self.runner.planner(&access).await?;
        let standing = self.runner.member_standing(planner, &access, &earlier, self.input(), true);
        standing.await
    }

    pub async fn prepare(&self, cluster: usize) -> PreparedRun {
        let access = access_to(&self.sims[cluster]);
        let planner = self.runner.planner(&access).await.unwrap();
        let prepared = planner.plan(self.input(), true).await.unwrap();
        prepared.refuse_blocked().unwrap();
        prepared
    }

    /// All gates of the children are approved in advance.
    pub async fn plan(&self, sizes: &[usize], strategy: RolloutStrategy) -> FleetInput {
        let mut input = fleet_of(sizes, strategy);
        self.workflow.clone_into(&mut input.workflow);
        let members = input.waves.iter_mut().flat_map(|wave| &mut wave.clusters);
        for (cluster, member) in members.enumerate() {
            let standing = self.standing(cluster, &input.name).await.unwrap();
            let (prepared, adopts) = match standing {
                MemberStanding::Work(prepared, adopts) => (prepared, adopts),
                MemberStanding::Unchecked { prepared, adoption, why } => {
                    member.at_target = Some(why);
                    (prepared, Some(adoption))
                }
                MemberStanding::Done(why) => panic!("cluster {cluster} is done: {why}"),
            };
            prepared.refuse_blocked().unwrap();
            member.adopts = adopts;
            member.approved = Some(ApprovedScope::of(&prepared.plan.scope, &mut input.covered));
            member.id = self.sims[cluster].cluster_id().to_owned();
            member.approvals = prepared.plan.gates();
            member.overrules = prepared.overruled_ids();
            member.plan = prepared.plan.digest;
            member.input = prepared.input;
        }
        input
    }

    /// Without a worker, it is only recorded.
    pub async fn start(&self, input: FleetInput) -> RunId {
        self.try_start(input).await.unwrap()
    }

    /// As `apply` does, if the input has a file.
    pub async fn try_start(&self, input: FleetInput) -> Result<RunId, Failure> {
        let start = FleetStart {
            digest: "approved".to_owned(),
            options: StartOptions { file: input.file.clone(), ..StartOptions::default() },
            input,
        };
        let clock = access_to(&self.sims[0]).settings.clock;
        let (run, started) = self.runner.start_fleet(start, &clock).await?;
        close(started).await;
        Ok(run)
    }

    /// Records the same update as a run of its own.
    pub async fn start_alone(&self, cluster: usize, approves: bool) -> RunId {
        let prepared = self.prepare(cluster).await;
        let options = StartOptions {
            approvals: prepared.approvals(approves, &[]).unwrap(),
            ..StartOptions::default()
        };
        let access = access_to(&self.sims[cluster]);
        let starter = self.runner.starter(&access).await.unwrap();
        let (run, driver) = starter.start(&prepared, options).await.unwrap();
        close(driver).await;
        run
    }

    /// As `windlass resume` without a terminal.
    pub async fn resume(&self, run: Option<RunId>) -> ActiveWorker {
        let options =
            ResumeOptions { run: run.map(|run| run.to_string()), ..ResumeOptions::default() };
        self.resume_with(&options).await
    }

    pub async fn resume_with(&self, options: &ResumeOptions) -> ActiveWorker {
        let access = access_to(&self.sims[0]);
        let Resumed::Ready(session) = self.runner.resume(&access, options).await.unwrap() else {
            panic!("nothing can continue");
        };
        session.drive(GatePolicy::Stop).unwrap()
    }

    pub fn history(&self, run: RunId) -> Vec<Record> {
        let records = self.runner.view().unwrap().records_of(run);
        records.map(Result::unwrap).collect()
    }

    pub fn state(&self, run: RunId) -> OpenRun {
        OpenRun::fold(&self.history(run)).unwrap()
    }

    pub fn table(&self, run: RunId) -> FleetTable {
        self.runner.fleet_table(run).unwrap().unwrap()
    }

    /// The table as `status` has it, with needs and times.
    pub async fn outlook(&self, run: RunId) -> FleetTable {
        let model = self.runner.model(run).await.unwrap().model;
        self.runner.fleet_outlook(&model).await.unwrap().unwrap()
    }

    /// Each cluster's state and reason.
    pub fn rows(&self, run: RunId) -> Vec<String> {
        let rows = self.table(run).clusters.into_iter();
        let lines = rows.map(|row| format!("{} {}", row.state.as_str(), row.reason));
        lines.map(|line| line.trim_end().to_owned()).collect()
    }

    /// What a cluster received apart from its lease, without preconditions and the run's id.
    pub fn writes(&self, cluster: usize, run: RunId) -> Vec<String> {
        let mut writes = Vec::new();
        for mut record in self.sims[cluster].audit().records() {
            let path = record.path.split('?').next().unwrap();
            if path.contains("windlass") || path.contains("review") {
                continue;
            }
            if let Value::Array(operations) = &mut record.body {
                operations.retain(|operation| operation["op"] != "test");
            } else if let Some(Value::Object(metadata)) = record.body.get_mut("metadata") {
                metadata.remove("resourceVersion");
            }
            if let Some(since) =
                record.body.pointer_mut("/metadata/annotations/windlass.dev~1paused-since")
            {
                *since = Value::Null;
            }
            let write = format!("{} {path} {}", record.verb, record.body);
            writes.push(write.replace(&run.to_string(), "RUN"));
        }
        writes
    }
}

async fn close(started: Started) {
    if let Started::Here(session) = started {
        session.close().await.unwrap();
    }
}
