//! A worker test harness: an in-memory journal, a world that records side effects, and a paused
//! clock.

pub mod counting;
pub mod seeds;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use windlass_engine::control::{Action, Refusal, Request, record_offline_with};
use windlass_engine::journal::{Journal, MemoryJournal};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Clock, Effect, Event, Json, OpenRun,
    OutcomeCheck, ParkReason, Record, Registry, RunEnd, RunId, Timestamp, TokioClock, Until,
    Worker, WorkerHandle, WorkerOptions, WorkflowContext, WorkflowResult,
};

/// How a touch behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    Plain,
    Refused,
    /// Takes effect after two seconds.
    Slow,
    /// Takes effect and never responds.
    HangAfter,
    /// Never responds and has no effect.
    HangBefore,
    /// Like `HangAfter`, but the outcome check is inconclusive.
    HangBlind,
    /// Takes effect, and the reply is lost.
    LoseReply,
    /// The request is lost.
    LoseRequest,
}

#[derive(Default)]
pub struct FakeWorld {
    touched: Mutex<Vec<String>>,
    once: Mutex<Option<Mode>>,
    blind: AtomicBool,
    quick: AtomicBool,
    silent: AtomicBool,
    attempts: AtomicU32,
}

impl FakeWorld {
    pub fn set_once(&self, mode: Mode) {
        self.blind.store(mode == Mode::HangBlind, Ordering::Relaxed);
        *self.once.lock() = Some(mode);
    }

    pub fn make_quick(&self) {
        self.quick.store(true, Ordering::Relaxed);
    }

    pub fn set_unobservable(&self, dark: bool) {
        self.blind.store(dark, Ordering::Relaxed);
    }

    pub fn stop_heartbeats(&self) {
        self.silent.store(true, Ordering::Relaxed);
    }

    fn touch(&self, name: &str) {
        self.touched.lock().push(name.to_owned());
    }
}

/// Touches the world once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Touch {
    pub name: String,
    pub mode: Mode,
}

pub fn touch(name: &str) -> Touch {
    Touch { name: name.to_owned(), mode: Mode::Plain }
}

/// One type for each class, because the class belongs to the type.
macro_rules! touching {
    ($type:ident, $name:literal, $effect:ident) => {
        #[derive(Clone, Serialize, Deserialize)]
        pub struct $type(pub Touch);

        impl Activity for $type {
            const NAME: ActivityName = ActivityName::new($name);
            const EFFECT: Effect = Effect::$effect;
            type World = FakeWorld;
            type Output = u32;

            fn summary(&self) -> String {
                self.0.name.clone()
            }

            async fn run(self, cx: ActivityContext<FakeWorld>) -> Result<u32, ActivityError> {
                act(&self.0, &cx).await
            }

            async fn check_outcome(
                &self,
                cx: ActivityContext<FakeWorld>,
            ) -> Result<OutcomeCheck<u32>, ActivityError> {
                Ok(check_touch(&self.0, &cx))
            }

            fn assumed(&self) -> Option<u32> {
                Some(0)
            }
        }
    };
}

touching!(DeclareTouch, "declare-touch", Declare);
touching!(OnceTouch, "once-touch", Once);
touching!(IrreversibleTouch, "irreversible-touch", Irreversible);

async fn act(touch: &Touch, cx: &ActivityContext<FakeWorld>) -> Result<u32, ActivityError> {
    let world = cx.world();
    let mode = world.once.lock().take().unwrap_or(touch.mode);
    match mode {
        Mode::Refused => return Err(ActivityError::permanent("refused", "the world said no")),
        Mode::HangBefore => std::future::pending().await,
        Mode::Slow => cx.sleep(Duration::from_secs(2)).await,
        Mode::LoseRequest => return Err(ActivityError::unknown("reset", "connection reset")),
        Mode::Plain | Mode::HangAfter | Mode::HangBlind | Mode::LoseReply => {}
    }
    world.touch(&touch.name);
    match mode {
        Mode::HangAfter | Mode::HangBlind => std::future::pending().await,
        Mode::LoseReply => Err(ActivityError::unknown("reset", "connection reset")),
        _ => Ok(cx.attempt().number),
    }
}

fn check_touch(touch: &Touch, cx: &ActivityContext<FakeWorld>) -> OutcomeCheck<u32> {
    let world = cx.world();
    if world.blind.load(Ordering::Relaxed) {
        return OutcomeCheck::CannotTell("the world is dark".to_owned());
    }
    let there = world.touched.lock().contains(&touch.name);
    if there {
        OutcomeCheck::Happened {
            output: cx.attempt().number,
            evidence: "its mark is there".to_owned(),
        }
    } else {
        OutcomeCheck::DidNotHappen("no mark".to_owned())
    }
}

/// Sleeps, reporting progress once a minute.
#[derive(Clone, Serialize, Deserialize)]
pub struct Wait {
    pub seconds: u64,
}

impl Activity for Wait {
    const NAME: ActivityName = ActivityName::new("wait");
    const EFFECT: Effect = Effect::Observe;
    type World = FakeWorld;
    type Output = u32;

    fn summary(&self) -> String {
        format!("wait {} s", self.seconds)
    }

    async fn run(self, cx: ActivityContext<FakeWorld>) -> Result<u32, ActivityError> {
        cx.world().attempts.fetch_add(1, Ordering::Relaxed);
        for minute in 0..self.seconds / 60 {
            if cx.world().quick.load(Ordering::Relaxed) {
                break;
            }
            cx.sleep(Duration::from_secs(60)).await;
            if !cx.world().silent.load(Ordering::Relaxed) {
                cx.progress(format!("minute {minute}"));
            }
        }
        Ok(cx.world().attempts.load(Ordering::Relaxed))
    }
}

/// A request with an author and a reason.
pub fn signed(run: RunId, what: Action) -> Request {
    Request { run, by: "tester".to_owned(), reason: Some("because".to_owned()), what }
}

pub struct WorkerHarness {
    pub journal: MemoryJournal,
    pub world: Arc<FakeWorld>,
    clock: Arc<dyn Clock>,
    started: Timestamp,
    registry: Registry,
    crash_at: Option<u64>,
}

impl WorkerHarness {
    pub fn new(workflows: impl FnOnce(Registry) -> Registry) -> Self {
        let world = Arc::new(FakeWorld::default());
        let registry = workflows(Registry::new())
            .activity::<DeclareTouch>(&world)
            .activity::<OnceTouch>(&world)
            .activity::<IrreversibleTouch>(&world)
            .activity::<Wait>(&world);
        let started = Timestamp::from_micros(1_800_000_000_000_000);
        let clock: Arc<dyn Clock> = Arc::new(TokioClock::starting_at(started));
        Self { journal: MemoryJournal::new(), world, clock, started, registry, crash_at: None }
    }

    /// The same journal and world under a build in which one workflow is another function.
    pub fn with_workflow<O, F, Fut>(&self, name: &'static str, function: F) -> Self
    where
        O: Serialize,
        F: Fn(WorkflowContext, ()) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = WorkflowResult<O>> + Send + 'static,
    {
        Self {
            journal: self.journal.clone(),
            world: self.world.clone(),
            clock: self.clock.clone(),
            started: self.started,
            registry: self.registry.clone().workflow(name, 1, function),
            crash_at: None,
        }
    }

    /// Crashes the worker at the given append, counted from 1.
    pub fn crash_at_append(mut self, append: u64) -> Self {
        self.crash_at = Some(append);
        self
    }

    /// Lets later workers run to their end.
    pub fn without_crash(mut self) -> Self {
        self.crash_at = None;
        self
    }

    fn worker(&self, until: Until) -> Worker {
        let options = WorkerOptions { until, ..WorkerOptions::default() };
        let journal = self.journal.reopen();
        if let Some(append) = self.crash_at {
            journal.fail_after(append - 1);
        }
        Worker::new(Box::new(journal), self.registry.clone(), self.clock.clone(), options)
    }

    /// A worker with another journal and options.
    pub fn worker_on(&self, journal: Box<dyn Journal>, options: WorkerOptions) -> Worker {
        Worker::new(journal, self.registry.clone(), self.clock.clone(), options)
    }

    pub fn start_request(&self, workflow: &str, number: u8) -> Request {
        let what = Action::Start {
            workflow: workflow.to_owned(),
            revision: 1,
            build: "test".to_owned(),
            input: Json::null(),
            cluster: None,
            approvals: Vec::new(),
            plan: None,
        };
        Request {
            run: RunId::new(self.clock.now(), [number; 10]),
            by: "tester".to_owned(),
            reason: None,
            what,
        }
    }

    /// Starts a run and drives it until it ends, parks, or waits for a person. A crash of the
    /// journal ends it too.
    pub async fn start(&self, workflow: &str) -> RunId {
        let request =
            self.start_request(workflow, u8::try_from(self.journal.appends() % 200).unwrap());
        let run = request.run;
        let worker = self.worker(Until::Settled);
        let handle = worker.handle();
        let _ = futures::future::join(handle.send(request), worker.run()).await;
        run
    }

    /// Starts a run and sends more requests in the same worker turn.
    pub async fn start_and_send(&self, workflow: &str, more: Vec<Action>) -> RunId {
        let request = self.start_request(workflow, 6);
        let run = request.run;
        let worker = self.worker(Until::Settled);
        let handle = worker.handle();
        let requests =
            std::iter::once(request).chain(more.into_iter().map(|what| signed(run, what)));
        let tells = futures::future::join_all(requests.map(|request| handle.send(request)));
        futures::future::join(tells, worker.run()).await.1.unwrap();
        run
    }

    pub async fn start_many(&self, workflow: &str, count: u8) {
        let worker = self.worker(Until::Settled);
        let handle = worker.handle();
        let starts = futures::future::join_all(
            (0..count).map(|n| handle.send(self.start_request(workflow, n))),
        );
        futures::future::join(starts, worker.run()).await.1.unwrap();
    }

    /// Starts a run and stops the worker a second later, like Ctrl-C.
    pub async fn start_and_stop(&self, workflow: &str) -> RunId {
        let request = self.start_request(workflow, 8);
        let run = request.run;
        let worker = self.worker(Until::Stopped);
        let handle = worker.handle();
        let stopped = async {
            handle.send(request).await.unwrap().unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
            handle.stop();
        };
        futures::future::join(stopped, worker.run()).await.1.unwrap();
        run
    }

    /// Starts a run and drops the worker ten seconds later, as a crash does.
    pub async fn start_and_kill(&self, workflow: &str) -> RunId {
        let request = self.start_request(workflow, 7);
        let run = request.run;
        let worker = self.worker(Until::Stopped);
        let handle = worker.handle();
        let driving = tokio::spawn(worker.run());
        handle.send(request).await.unwrap().unwrap();
        tokio::time::sleep(Duration::from_secs(10)).await;
        driving.abort();
        let _ = driving.await;
        run
    }

    pub async fn resume(&self) {
        self.worker(Until::Settled).run().await.unwrap();
    }

    /// Records a request offline, then resumes the run.
    pub async fn send(&self, run: RunId, what: Action) {
        self.try_send(run, what).unwrap();
        self.resume().await;
    }

    pub fn try_send(&self, run: RunId, what: Action) -> Result<(), Refusal> {
        self.record(&Request { run, by: "tester".to_owned(), reason: None, what })
    }

    /// Overrides something in a run that no worker drives.
    pub fn override_as(&self, run: RunId, what: Action) -> Result<(), Refusal> {
        self.record(&signed(run, what))
    }

    fn record(&self, request: &Request) -> Result<(), Refusal> {
        record_offline_with(&mut self.journal.reopen(), &self.registry, request, self.clock.now())
            .unwrap()
    }

    /// Starts a run and keeps its worker alive during the callback.
    pub async fn with_worker<T, Fut: Future<Output = T>>(
        &self,
        workflow: &str,
        act: impl FnOnce(WorkerHandle, RunId) -> Fut,
    ) -> T {
        let request = self.start_request(workflow, 9);
        let run = request.run;
        let worker = self.worker(Until::Stopped);
        let handle = worker.handle();
        let acting = async {
            handle.send(request).await.unwrap().unwrap();
            let result = act(handle.clone(), run).await;
            handle.stop();
            result
        };
        let (result, report) = futures::future::join(acting, worker.run()).await;
        report.unwrap();
        result
    }

    /// Resumes with a worker that fails at the given append, from 1; `false` if it finished first.
    pub async fn resume_and_crash(&self, append: u64) -> bool {
        let options = WorkerOptions { until: Until::Settled, ..WorkerOptions::default() };
        let journal = self.journal.reopen();
        journal.fail_after(append - 1);
        Worker::new(Box::new(journal), self.registry.clone(), self.clock.clone(), options)
            .run()
            .await
            .is_err()
    }

    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    pub fn records(&self, run: RunId) -> Vec<Record> {
        let mut records = Vec::new();
        self.journal
            .reopen()
            .replay(run, &mut |record| {
                records.push(record);
                std::ops::ControlFlow::Continue(())
            })
            .unwrap();
        records
    }

    /// The names of a run's events with their commands, without the resumes.
    pub fn history(&self, run: RunId) -> String {
        let lines = self.records(run).into_iter().filter_map(|record| {
            let json = serde_json::to_value(&record.event).unwrap();
            let (name, fields) = json.as_object().and_then(|o| o.iter().next()).unwrap();
            let command = fields.get("command").map_or_default(|c| format!(" #{c}"));
            (!matches!(record.event, Event::RunResumed { .. })).then(|| format!("{name}{command}"))
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    /// A run's state in one line.
    pub fn state(&self, run: RunId) -> String {
        let records = self.records(run);
        let Some(state) = OpenRun::fold(&records) else {
            return "unknown".to_owned();
        };
        if let Some(pause) = &state.paused {
            let parked = if state.parked.is_some() { ", and parked" } else { "" };
            return format!("paused by {}: {}{parked}", pause.by, pause.reason);
        }
        match (&state.ended, &state.parked) {
            (Some(RunEnd::Completed(output)), _) => format!("completed {output}"),
            (Some(RunEnd::Failed(error)), _) => format!("failed: {error}"),
            (Some(RunEnd::Cancelled(error)), _) => format!("cancelled: {error}"),
            (None, Some(ParkReason::RetriesExhausted { summary, attempts, error, .. })) => {
                format!("parked: {summary}: {error} ({attempts} attempts)")
            }
            (None, Some(ParkReason::InDoubt { summary, evidence, .. })) => {
                format!("parked: {summary}: in doubt: {evidence}")
            }
            (
                None,
                Some(ParkReason::Nondeterminism { message } | ParkReason::Unsupported { message }),
            ) => {
                format!("parked: {message}")
            }
            (None, None) => match state.open_gates().next() {
                Some(gate) => format!("waits at {gate}"),
                None => "running".to_owned(),
            },
        }
    }

    pub fn held(&self, run: RunId) -> Vec<String> {
        OpenRun::fold(&self.records(run)).unwrap().held.into_keys().collect()
    }

    pub fn touched(&self) -> Vec<String> {
        self.world.touched.lock().clone()
    }

    pub fn commits(&self) -> u64 {
        self.journal.appends()
    }

    pub fn elapsed(&self) -> Duration {
        self.clock.now().since(self.started)
    }

    pub fn elapsed_days(&self) -> u64 {
        self.elapsed().as_secs() / 86_400
    }
}
