//! A worker that gives up its workflows while they wait.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use windlass_engine::control::Action;
use windlass_engine::{
    Gate, Hibernation, Registry, RunId, Until, WorkerError, WorkerHandle, WorkerOptions,
    WorkerReport, WorkflowContext, WorkflowResult,
};

use crate::expiry::approve;
use crate::support::{OnceTouch, WorkerHarness, signed, touch};

const HOUR: Duration = Duration::from_secs(3600);

/// Notes its calls.
struct Owner(Registry, Arc<Mutex<Vec<&'static str>>>);

impl Hibernation for Owner {
    fn rest(&self) {
        self.1.lock().push("rest");
    }

    fn wake(&self) -> Registry {
        self.1.lock().push("wake");
        self.0.clone()
    }
}

pub struct HibernatingRun {
    pub run: RunId,
    pub handle: WorkerHandle,
    pub worker: JoinHandle<Result<WorkerReport, WorkerError>>,
    calls: Arc<Mutex<Vec<&'static str>>>,
}

impl HibernatingRun {
    /// Returns an hour after the start.
    pub async fn start(harness: &WorkerHarness, workflow: &str) -> Self {
        let calls = Arc::default();
        let options = WorkerOptions { until: Until::Ended, ..WorkerOptions::default() };
        let worker = harness
            .worker_on(Box::new(harness.journal.reopen()), options)
            .hibernating(Owner(harness.registry().clone(), Arc::clone(&calls)));
        let request = harness.start_request(workflow, 1);
        let run = request.run;
        let handle = worker.handle();
        let (started, worker) = tokio::join!(biased; handle.send(request), async {
            Some(tokio::spawn(worker.run()))
        });
        let worker = worker.unwrap();
        started.unwrap().unwrap();
        sleep(HOUR).await;
        Self { run, handle, worker, calls }
    }

    pub fn calls(&self) -> String {
        self.calls.lock().join(" ")
    }

    pub async fn approve(&self, gate: &str) {
        let request = signed(self.run, approve(gate));
        self.handle.send(request).await.unwrap().unwrap();
    }
}

/// Each instance of the workflow holds a clone of `instances`.
fn harness(instances: &Arc<()>) -> WorkerHarness {
    async fn waits(ctx: WorkflowContext, instance: Option<Arc<()>>) -> WorkflowResult<()> {
        ctx.sleep(Duration::from_secs(60)).await?;
        ctx.run(OnceTouch(touch("before"))).await?;
        ctx.sleep(24 * HOUR).await?;
        ctx.gate(Gate::new("go", "Go on?")).await?;
        ctx.run(OnceTouch(touch("after"))).await?;
        drop(instance);
        Ok(())
    }
    let instances = Arc::downgrade(instances);
    WorkerHarness::new(|registry| {
        registry.workflow("waits", 1, move |ctx, (): ()| waits(ctx, instances.upgrade()))
    })
}

/// Catches: the workflow stays in memory, a question wakes it, or a timer or a request does not.
#[tokio::test(start_paused = true)]
async fn a_run_that_hibernates_has_the_history_of_one_that_does_not() {
    let instances = Arc::new(());
    let harness = harness(&instances);
    let sleeper = HibernatingRun::start(&harness, "waits").await;
    assert_eq!(sleeper.handle.progress().await.unwrap(), []);
    sleeper.handle.offer(sleeper.run);
    sleep(HOUR).await;
    assert_eq!(sleeper.calls(), "rest");
    assert_eq!(Arc::strong_count(&instances), 1);

    sleep(24 * HOUR).await;
    assert_eq!(sleeper.calls(), "rest wake rest");
    sleeper.approve("go").await;
    sleeper.worker.await.unwrap().unwrap();

    let awake = self::harness(&instances);
    let run = awake.start("waits").await;
    awake.send(run, approve("go")).await;
    assert_eq!(harness.history(sleeper.run), awake.history(run));
    let events = harness.records(sleeper.run).len();
    assert_eq!(events, harness.history(sleeper.run).lines().count());
}

#[tokio::test(start_paused = true)]
async fn a_stop_reports_the_run_without_replaying_it() {
    let harness = harness(&Arc::new(()));
    let sleeper = HibernatingRun::start(&harness, "waits").await;
    let calls = Arc::clone(&sleeper.calls);
    sleeper.handle.stop();
    let report = sleeper.worker.await.unwrap().unwrap();
    assert_eq!(report.runs[0].open.len(), 1);
    assert_eq!(*calls.lock(), ["rest"]);
}

/// Catches: the worker goes on from a history that another has written.
#[tokio::test(start_paused = true)]
async fn a_run_whose_history_has_changed_is_let_go() {
    let harness = harness(&Arc::new(()));
    let sleeper = HibernatingRun::start(&harness, "waits").await;
    let text = "from elsewhere".to_owned();
    harness.override_as(sleeper.run, Action::Note { text }).unwrap();
    let before = harness.history(sleeper.run);
    assert!(sleeper.worker.await.unwrap().unwrap().runs.is_empty());
    assert_eq!(harness.history(sleeper.run), before);
}
