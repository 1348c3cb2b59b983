//! A simulated cluster, a journal in memory and a paused clock, on which one run is driven through
//! any number of crashes.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use chrono::{DateTime, TimeZone, Utc};
use serde_json::Value;
use tempfile::TempDir;
use tokio::sync::watch;
use windlass_activities::preflight::Check;
use windlass_activities::update::estimate::Estimates;
use windlass_activities::update::inventory::Inventory;
use windlass_cluster::openstack::{CloudAccess, Secret};
use windlass_cluster::{Cluster, Settings};
use windlass_engine::control::{Action, Refusal, Request, record_offline, record_offline_with};
use windlass_engine::journal::{Journal, MemoryJournal};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, Attempt, AttemptHook, Clock, CommandId, Event, Json,
    OpenRun, Progress, Record, Registry, RunId, Timestamp, Until, Update, Worker, WorkerError,
    WorkerHandle, WorkerOptions,
};
use windlass_judge::{Fact, Ledger, Moment};
use windlass_sim::check::CloudBaseline;
use windlass_sim::kube_ovn::Backend;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_workflows::Plan;
use windlass_workflows::plan::{PlanSources, draft, plan};

use crate::ledger::{note_shown, words_of};
use crate::rights::Accesses;

/// Uses the cluster's clock for the worker. A jump simulates the worker's machine sleeping.
pub struct SimulatedTime(pub SimClock);

impl Clock for SimulatedTime {
    fn now(&self) -> Timestamp {
        self.0.now().into()
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.0.sleep_until(at.to_datetime()))
    }

    fn speed(&self) -> f64 {
        self.0.speed()
    }
}

/// The fixture for a run. Create it on a paused current-thread runtime, unless the databases are
/// real and need real time.
pub struct TestCluster {
    /// The cluster; survives worker crashes.
    pub sim: Sim,
    /// The cloud's initial state, if there is one.
    pub cloud: Option<CloudBaseline>,
    /// The journal; also survives crashes.
    pub journal: MemoryJournal,
    clock: Arc<dyn Clock>,
    workflow: &'static str,
    run: RunId,
    files: TempDir,
    /// The worker that was started last.
    worker: Mutex<Option<WorkerHandle>>,
    progress_log: Mutex<Vec<String>>,
    /// What the tester has said, and when workers started.
    ledger: Mutex<Ledger>,
    /// Signals each update from a worker.
    updated: watch::Sender<()>,
}

/// A run's state after being driven as far as possible.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunOutcome {
    /// The workflow returned.
    Completed,
    /// It failed or was cancelled, with this message.
    Failed(String),
    /// It is parked, for this reason.
    Parked(String),
    /// It waits at these gates.
    AtGates(Vec<String>),
    /// It stopped for any other reason, which is a bug.
    Stuck(String),
}

/// Credentials for a simulated cluster's cloud, if it has one.
pub fn cloud_access(sim: &Sim) -> Option<CloudAccess> {
    let account = sim.openstack()?.account();
    let url = format!("http://openstack.sim{}", account.auth_path);
    let secret = Secret::new(account.application_credential_secret);
    Some(CloudAccess::application(
        &url,
        &account.application_credential_id,
        secret,
    ))
}

impl TestCluster {
    pub fn new(workflow: &'static str, shape: ClusterShape, scenario: Scenario) -> Self {
        Self::beginning_at(epoch(), workflow, shape, scenario)
    }

    /// Like `new`, with a different start time.
    pub fn beginning_at(
        epoch: DateTime<Utc>,
        workflow: &'static str,
        shape: ClusterShape,
        scenario: Scenario,
    ) -> Self {
        let sim =
            Sim::start(shape, scenario, SimClock::new(epoch, 1.0)).expect("the shape can be built");
        Self::on_sim(sim, workflow)
    }

    /// Like `new`, with this backend for OVN's databases and this clock speed.
    pub fn on_backend(
        workflow: &'static str,
        shape: ClusterShape,
        speed: f64,
        backend: Arc<dyn Backend>,
    ) -> Self {
        let clock = SimClock::new(epoch(), speed);
        let sim = Sim::start_with(shape, Scenario::default(), clock, backend)
            .expect("the shape can be built");
        Self::on_sim(sim, workflow)
    }

    fn on_sim(sim: Sim, workflow: &'static str) -> Self {
        let epoch = sim.clock().epoch();
        let clock: Arc<dyn Clock> = Arc::new(SimulatedTime(sim.clock().clone()));
        let run = RunId::new(Timestamp::from(epoch), [7; 10]);
        let files = tempfile::tempdir().expect("a folder can be made");
        let cloud = sim.openstack().map(CloudBaseline::of);
        Self {
            sim,
            cloud,
            journal: MemoryJournal::new(),
            clock,
            workflow,
            run,
            files,
            worker: Mutex::default(),
            progress_log: Mutex::default(),
            ledger: Mutex::default(),
            updated: watch::Sender::new(()),
        }
    }

    /// The next run on the same cluster, with a new journal.
    #[must_use]
    pub fn next_run(self, workflow: &'static str) -> Self {
        let run = RunId::new(self.clock.now(), [8; 10]);
        Self {
            run,
            ..Self::on_sim(self.sim, workflow)
        }
    }

    /// The worker's clock, which matches the cluster's.
    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.clock
    }

    pub fn run_id(&self) -> RunId {
        self.run
    }

    fn settings(&self) -> Settings {
        Settings::simulated(self.clock.clone()).with_cloud(cloud_access(&self.sim))
    }

    /// Simulates a new worker process, with a fresh connection and watches and no prior state.
    /// Drives the run as far as possible, or until an append fails. `first` creates the run.
    pub async fn drive(
        &self,
        journal: Box<dyn Journal>,
        first: Option<Request>,
        hook: Option<Arc<dyn AttemptHook>>,
    ) -> anyhow::Result<()> {
        let accesses = Accesses::default();
        let client = accesses.client(&self.sim);
        let cluster = Arc::new(Cluster::from_client(client, self.settings()).await?);
        cluster.keep_files_in(self.files.path().to_owned());
        let options = WorkerOptions {
            until: Until::Settled,
            hook,
            ..WorkerOptions::default()
        };
        let registry = windlass_workflows::register(Registry::new(), &cluster);
        let worker = Worker::new(journal, registry, self.clock.clone(), options);
        let handle = worker.handle();
        *self.worker.lock().unwrap_or_else(PoisonError::into_inner) = Some(handle.clone());
        self.lock_ledger().see(&self.sim, Fact::WorkerStarted);
        let requests = async {
            if let Some(request) = first {
                self.note((&self.sim).into(), &request);
                // After a crash at the first append there is no reply.
                let _ = handle.send(request).await;
            }
        };
        let mut updates = worker.handle().watch();
        let ((), driven) = futures::future::join(requests, async {
            let driven = worker.run();
            tokio::pin!(driven);
            loop {
                tokio::select! {
                    biased;
                    update = updates.recv() => self.on_update(update.ok()),
                    driven = &mut driven => break driven,
                }
            }
        })
        .await;
        while let Ok(update) = updates.try_recv() {
            self.on_update(Some(update));
        }
        if let Some(run) = self.state() {
            accesses.assert_granted(&self.sim, &run.workflow, &run.input);
        }
        crashed_or_done(driven)
    }

    fn lock_ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, sent: Moment, request: &Request) {
        for word in words_of(&request.what) {
            self.lock_ledger().say(sent, &request.by, word);
        }
    }

    /// What the tester has said, with what the run has shown so far.
    pub fn ledger(&self) -> Ledger {
        let mut ledger = self.lock_ledger().clone();
        note_shown(&mut ledger, &self.history());
        ledger
    }

    fn on_update(&self, update: Option<Update>) {
        self.updated.send_replace(());
        if let Some(Update::Progress(Progress { text, .. })) = update {
            self.progress_log
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(text);
        }
    }

    /// Returns once the journal has had this many appends.
    pub async fn appended(&self, appends: u64) {
        let mut updates = self.updated.subscribe();
        let reached = updates.wait_for(|()| self.journal.appends() >= appends);
        reached.await.expect("the sender is alive");
    }

    /// Progress messages from all workers so far, as `status` shows them.
    pub fn progress_log(&self) -> Vec<String> {
        self.progress_log
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// The request that creates the run, with its gates preapproved.
    pub fn creation(&self, input: &Value, approvals: &[String]) -> anyhow::Result<Request> {
        Ok(self.request(Action::Start {
            workflow: self.workflow.to_owned(),
            revision: windlass_workflows::CATALOGUE
                .iter()
                .find(|known| known.name == self.workflow)
                .map_or(1, |known| known.revision),
            build: "test".to_owned(),
            input: Json::of(input)?,
            cluster: None,
            approvals: approvals.to_vec(),
            plan: None,
        }))
    }

    /// Starts the run on the in-memory journal. The worker crashes after the given number of
    /// appends.
    pub async fn start(
        &self,
        input: &Value,
        approvals: &[String],
        crash_after: Option<u64>,
        hook: Option<Arc<dyn AttemptHook>>,
    ) -> anyhow::Result<()> {
        let journal = self.journal.reopen();
        if let Some(appends) = crash_after {
            journal.fail_after(appends);
        }
        self.drive(
            Box::new(journal),
            Some(self.creation(input, approvals)?),
            hook,
        )
        .await
    }

    /// Resumes the run on a new worker and drives it as far as possible.
    pub async fn resume(&self, hook: Option<Arc<dyn AttemptHook>>) -> anyhow::Result<()> {
        self.drive(Box::new(self.journal.reopen()), None, hook)
            .await
    }

    /// Sends the run a request while no worker is driving it.
    pub fn send(&self, what: Action) -> anyhow::Result<Result<(), Refusal>> {
        let request = self.request(what);
        let answer = record_offline(&mut self.journal.reopen(), &request, self.clock.now())?;
        Ok(answer.inspect(|()| self.note((&self.sim).into(), &request)))
    }

    /// Sends a request with a reason, through the worker if one is driving the run.
    pub async fn send_with_reason(
        &self,
        what: Action,
        reason: &str,
    ) -> anyhow::Result<Result<(), Refusal>> {
        let request = Request {
            reason: Some(reason.to_owned()),
            ..self.request(what)
        };
        let sent = Moment::from(&self.sim);
        let answer = self.deliver(&request).await?;
        Ok(answer.inspect(|()| self.note(sent, &request)))
    }

    async fn deliver(&self, request: &Request) -> anyhow::Result<Result<(), Refusal>> {
        let worker = self.worker();
        if let Some(worker) = worker
            && let Ok(answer) = worker.send(request.clone()).await
        {
            return Ok(answer);
        }
        let registry = windlass_workflows::register(Registry::new(), &Arc::new(Cluster::absent()));
        Ok(record_offline_with(
            &mut self.journal.reopen(),
            &registry,
            request,
            self.clock.now(),
        )?)
    }

    /// The latest progress of in-flight attempts, as `windlass status` shows it; empty without a
    /// worker.
    pub async fn progress(&self) -> Vec<String> {
        let Some(worker) = self.worker() else {
            return Vec::new();
        };
        worker
            .progress()
            .await
            .unwrap_or_default()
            .into_iter()
            .map(|progress_log| progress_log.text)
            .collect()
    }

    fn worker(&self) -> Option<WorkerHandle> {
        self.worker
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn request(&self, what: Action) -> Request {
        Request {
            run: self.run,
            by: "tester".to_owned(),
            reason: None,
            what,
        }
    }

    pub fn history(&self) -> Vec<Record> {
        self.journal
            .records()
            .into_iter()
            .filter(|record| record.run == self.run)
            .collect()
    }

    /// The run's open state; `None` before its first event is recorded.
    pub fn state(&self) -> Option<OpenRun> {
        OpenRun::fold(&self.history())
    }

    /// A gate's latest prompt; empty if it never opened.
    pub fn gate_text(&self, wanted: &str) -> String {
        let asked = self.history().into_iter().rev().find_map(|record| {
            let Event::GateOpened { gate, text, .. } = record.event else {
                return None;
            };
            (gate == wanted).then_some(text)
        });
        asked.unwrap_or_default()
    }

    /// Approves an open gate and resumes the run.
    pub async fn approve(&self, gate: &str) -> anyhow::Result<()> {
        self.send(Action::Approve {
            gate: gate.to_owned(),
            in_advance: false,
            seen: None,
            plan: None,
        })??;
        self.resume(None).await
    }

    /// The run's current outcome.
    pub fn ending(&self) -> RunOutcome {
        let Some(state) = self.state() else {
            return RunOutcome::Stuck("the run is not on record".to_owned());
        };
        let gates: Vec<String> = state.open_gates().map(str::to_owned).collect();
        match (&state.ended, &state.parked) {
            (Some(windlass_engine::RunEnd::Completed(_)), _) => RunOutcome::Completed,
            (
                Some(
                    windlass_engine::RunEnd::Failed(error)
                    | windlass_engine::RunEnd::Cancelled(error),
                ),
                _,
            ) => RunOutcome::Failed(error.clone()),
            (None, Some(why)) => RunOutcome::Parked(
                Json::of(why)
                    .map(|json| json.to_string())
                    .unwrap_or_default(),
            ),
            (None, None) if !gates.is_empty() => RunOutcome::AtGates(gates),
            (None, None) => RunOutcome::Stuck(format!("open: {:?}", state.open)),
        }
    }

    /// The latest failure, for diagnosing an unexpected outcome.
    pub fn last_failure(&self) -> String {
        let failed = |record: &Record| {
            let event = &record.event;
            if let Event::ActivityFailed { error, .. }
            | Event::ActivityRetryScheduled { error, .. } = event
            {
                return Some(error.to_string());
            }
            None
        };
        self.history()
            .iter()
            .rev()
            .find_map(failed)
            .unwrap_or_else(|| "nothing failed".to_owned())
    }

    /// Every write that changed the cluster, in order. A repeated effect shows as a repeated line.
    pub fn effects(&self) -> Vec<String> {
        let records = self.sim.audit().records();
        let applied = records
            .into_iter()
            .filter(|record| record.code < 300 && !record.path.contains("selfsubjectaccessreview"));
        applied
            .map(|record| {
                format!(
                    "{} {} {}",
                    record.verb,
                    record.path,
                    normalize_write(record.body, self.run)
                )
            })
            .collect()
    }

    /// The same, without the short-lived disk access pods and their commands.
    pub fn changes(&self) -> Vec<String> {
        let of_disks = |effect: &String| {
            effect.contains("windlass-host-") || effect.contains("windlass.dev/step")
        };
        self.effects()
            .into_iter()
            .filter(|effect| !of_disks(effect))
            .collect()
    }

    /// The plan's blockers for this input.
    pub async fn blockers(&self, input: &Value) -> anyhow::Result<Vec<String>> {
        Ok(self.plan(input).await?.blockers)
    }

    /// Runs one attempt of an activity outside a run, and forwards its progress lines.
    pub async fn run_alone<A: Activity<World = Cluster>>(
        &self,
        activity: A,
        progress: impl Fn(String) + Send + Sync + 'static,
    ) -> Result<A::Output, ActivityError> {
        let client = kube::Client::new(self.sim.service(), "default");
        let cluster = Cluster::from_client(client, self.settings())
            .await
            .expect("the cluster answers");
        let attempt = Attempt {
            run: self.run,
            command: CommandId(0),
            number: 1,
        };
        activity
            .run(ActivityContext::new(
                Arc::new(cluster),
                attempt,
                self.clock.clone(),
                Arc::new(progress),
            ))
            .await
    }

    /// Every check that the plan of a run with this input makes.
    pub async fn checks(&self, input: &Value) -> anyhow::Result<Vec<Check>> {
        let client = kube::Client::new(self.sim.service(), "default");
        let cluster = Arc::new(Cluster::from_client(client, self.settings()).await?);
        let input = Json::of(input)?;
        let estimates = Estimates::default();
        let draft = draft(&cluster, &self.clock, self.workflow, &input, &estimates).await;
        let draft = draft.map_err(|error| anyhow::anyhow!("there can be no plan: {error}"))?;
        Ok(draft.preflight.checks)
    }

    /// The plan of a run with this input.
    pub async fn plan(&self, input: &Value) -> anyhow::Result<Plan> {
        let client = kube::Client::new(self.sim.service(), "default");
        let cluster = Arc::new(Cluster::from_client(client, self.settings()).await?);
        let input = Json::of(input)?;
        let estimates = Estimates::default();
        let draft = draft(&cluster, &self.clock, self.workflow, &input, &estimates).await;
        let mut draft = draft.map_err(|error| anyhow::anyhow!("there can be no plan: {error}"))?;
        draft.ask_server(&cluster).await;
        let findings = PlanSources {
            workflow: self.workflow,
            cluster: "test",
            input: &input,
            draft: &draft,
            inventory: &Inventory::default(),
            estimates: &estimates,
            notes: Vec::new(),
            registry: &windlass_workflows::register(Registry::new(), &cluster),
        };
        Ok(plan(&findings))
    }

    /// The total number of retries in the history.
    pub fn retries(&self) -> usize {
        self.history()
            .iter()
            .filter(|record| matches!(record.event, Event::ActivityRetryScheduled { .. }))
            .count()
    }
}

/// A Monday morning; nothing depends on it but the text of timestamps.
fn epoch() -> DateTime<Utc> {
    Utc.with_ymd_and_hms(2026, 3, 2, 6, 0, 0)
        .single()
        .unwrap_or_default()
}

/// A journal failure is the injected crash.
fn crashed_or_done(
    result: Result<windlass_engine::WorkerReport, WorkerError>,
) -> anyhow::Result<()> {
    match result {
        Ok(_)
        | Err(WorkerError::Journal(windlass_engine::journal::JournalError::SyncFailed {
            ..
        })) => Ok(()),
        Err(other) => Err(other.into()),
    }
}

/// A request body without the parts that vary between sends: preconditions and the run id.
fn normalize_write(mut body: Value, run: RunId) -> String {
    if let Value::Array(operations) = &mut body {
        operations.retain(|operation| operation["op"] != "test");
    }
    if let Some(metadata) = body.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("resourceVersion");
    }
    body.to_string().replace(&run.to_string(), "RUN")
}
