//! The I/O cost of durability: one write and one sync per step, shared by runs that are ready
//! together.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::{DiskJournal, JournalOptions};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Clock, Effect, Json, Registry, RunId,
    SystemClock, Timestamp, Until, Worker, WorkerOptions, WorkflowContext, WorkflowResult,
};

use crate::support::counting::Counting;

#[derive(Clone, Serialize, Deserialize)]
struct Step(u32);

impl Activity for Step {
    const NAME: ActivityName = ActivityName::new("step");
    const EFFECT: Effect = Effect::Observe;
    type World = ();
    type Output = u32;

    fn summary(&self) -> String {
        "step".to_owned()
    }

    async fn run(self, _: ActivityContext<()>) -> Result<u32, ActivityError> {
        Ok(self.0)
    }
}

async fn steps(ctx: WorkflowContext, count: u32) -> WorkflowResult<()> {
    for i in 0..count {
        ctx.run(Step(i)).await?;
    }
    Ok(())
}

/// Log writes and syncs needed to complete `runs` runs of `each` steps.
async fn cost(runs: u16, each: u32) -> (u64, u64) {
    let dir = tempfile::tempdir().unwrap();
    let media = Counting::default();
    let options = JournalOptions { media: Arc::new(media.clone()), ..JournalOptions::default() };
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let journal = DiskJournal::open(dir.path(), &clock, options).unwrap();
    let opened = media.so_far();
    let registry = Registry::new().workflow("steps", 1, steps).activity::<Step>(&Arc::new(()));
    let options = WorkerOptions { until: Until::Ended, ..WorkerOptions::default() };
    let worker = Worker::new(Box::new(journal), registry, clock, options);
    let handle = worker.handle();
    let starts = futures::future::join_all((0..runs).map(|run| handle.send(start(run, each))));
    let (answers, report) = futures::future::join(starts, worker.run()).await;
    for answer in answers {
        answer.unwrap().unwrap();
    }
    assert!(report.unwrap().runs.iter().all(|run| run.ended.is_some()));
    let driven = media.so_far();
    (driven.0 - opened.0, driven.1 - opened.1)
}

fn start(run: u16, each: u32) -> Request {
    let [high, low] = run.to_be_bytes();
    let what = Action::Start {
        workflow: "steps".to_owned(),
        revision: 1,
        build: "test".to_owned(),
        input: Json::of(&each).unwrap(),
        cluster: None,
        approvals: Vec::new(),
        plan: None,
    };
    let run = RunId::new(Timestamp::from_micros(1), [0, 0, 0, 0, 0, 0, 0, 0, high, low]);
    Request { run, by: "test".to_owned(), reason: None, what }
}

// Catches: a second sync per append.
#[tokio::test]
async fn a_sequential_step_is_one_write_and_one_sync() {
    for count in [1, 2, 100] {
        let commits = u64::from(count) + 1;
        assert_eq!(cost(1, count).await, (commits, commits), "{count} steps, and the start");
    }
}

// Catches: only one message is handled per turn (210 syncs for 200 steps), or the turn ends when
// the runtime polls the worker midway.
#[tokio::test]
async fn concurrent_runs_share_a_sync() {
    for runs in [10, 100, 200] {
        let each = 20;
        let (writes, syncs) = cost(runs, each).await;
        assert_eq!(writes, syncs);
        assert_eq!(syncs, u64::from(each) + 1, "{runs} runs move in lockstep");
    }
}

#[tokio::test]
async fn a_request_that_waits_shares_the_sync_of_the_resume() {
    let dir = tempfile::tempdir().unwrap();
    let media = Counting::default();
    let signal = Request {
        what: Action::Signal { signal: "go".to_owned(), payload: Json::null() },
        ..start(0, 0)
    };
    for (request, ends) in [(start(0, 0), false), (signal, true)] {
        let options =
            JournalOptions { media: Arc::new(media.clone()), ..JournalOptions::default() };
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let journal = DiskJournal::open(dir.path(), &clock, options).unwrap();
        let (_, opened) = media.so_far();
        let waits = |ctx: WorkflowContext, _: u32| async move { ctx.signal::<()>("go").await };
        let worker = Worker::new(
            Box::new(journal),
            Registry::new().workflow("steps", 1, waits),
            clock,
            WorkerOptions::default(),
        );
        let handle = worker.handle();
        let (answer, report) = futures::future::join(handle.send(request), worker.run()).await;
        answer.unwrap().unwrap();
        assert_eq!(report.unwrap().runs[0].ended.is_some(), ends);
        assert_eq!(media.so_far().1 - opened, 1);
    }
}
