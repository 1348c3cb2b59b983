//! Steps during an outage of what they work on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Effect, Event, OutcomeCheck,
    RetryPolicy, Until, WorkerOptions, WorkflowContext, WorkflowResult,
};

use crate::support::{DeclareTouch, Mode, Touch, Wait, WorkerHarness, touch};

const MINUTE: Duration = Duration::from_secs(60);
const WEEK: Duration = Duration::from_hours(168);

async fn waits(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let wait = ctx.run(Wait { seconds: 3600 });
    wait.timeout(2 * MINUTE).retry(RetryPolicy::NEVER).await
}

async fn writes(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let write = ctx.run(DeclareTouch(Touch { mode: Mode::LoseRequest, ..touch("write") }));
    write.await
}

/// The last event of a run that begins in an outage of a week, and how many it has.
async fn after_outage(workflow: &str, recovers: bool) -> (Event, usize) {
    let harness = WorkerHarness::new(|registry| {
        registry.workflow("waits", 1, waits).workflow("writes", 1, writes)
    });
    let is_on = Arc::new(AtomicBool::new(true));
    let seen = is_on.clone();
    let options = WorkerOptions { until: Until::Settled, ..WorkerOptions::default() };
    let worker = harness
        .worker_on(Box::new(harness.journal.reopen()), options)
        .outlasting_outages("lost", move || seen.load(Ordering::Relaxed));
    let request = harness.start_request(workflow, 1);
    let run = request.run;
    let handle = worker.handle();
    let outage = async {
        handle.send(request).await.unwrap().unwrap();
        tokio::time::sleep(WEEK).await;
        is_on.store(false, Ordering::Relaxed);
        if recovers {
            harness.world.make_quick();
        }
    };
    futures::future::join(outage, worker.run()).await.1.unwrap();
    let records = harness.records(run);
    (records.last().unwrap().event.clone(), records.len())
}

/// Catches: the run parks during the outage, or its history grows with the outage.
#[tokio::test(start_paused = true)]
async fn a_wait_outlasts_an_outage() {
    let (last, events) = after_outage("waits", true).await;
    assert!(matches!(last, Event::RunCompleted { .. }), "{last:?}");
    assert!(events < 10, "{events}");
}

#[tokio::test(start_paused = true)]
async fn a_write_and_a_wait_that_fails_after_the_outage_still_park() {
    for workflow in ["writes", "waits"] {
        let (last, _) = after_outage(workflow, false).await;
        assert!(matches!(last, Event::RunParked { .. }), "{last:?}");
    }
}

#[derive(Default)]
struct Valve {
    is_open: AtomicBool,
    refuses: AtomicBool,
}

impl Valve {
    fn admit(&self) -> Result<(), ActivityError> {
        if self.refuses.load(Ordering::Relaxed) {
            return Err(ActivityError::transient("refused", "who are you?"));
        }
        Ok(())
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct CloseValve;

impl Activity for CloseValve {
    const NAME: ActivityName = ActivityName::new("close-valve");
    const EFFECT: Effect = Effect::Declare;
    type World = Valve;
    type Output = ();

    fn summary(&self) -> String {
        "close the valve".to_owned()
    }

    async fn run(self, cx: ActivityContext<Valve>) -> Result<(), ActivityError> {
        cx.world().admit()?;
        cx.world().is_open.store(false, Ordering::Relaxed);
        Ok(())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Valve>,
    ) -> Result<Option<String>, ActivityError> {
        cx.world().admit()?;
        let is_open = cx.world().is_open.load(Ordering::Relaxed);
        Ok(is_open.then(|| "it is open".to_owned()))
    }
}

/// Opens the valve, and is refused when it wants to close it.
#[derive(Clone, Serialize, Deserialize)]
struct Flush {
    leaves_trace: bool,
}

impl Activity for Flush {
    const NAME: ActivityName = ActivityName::new("flush");
    const EFFECT: Effect = Effect::Once;
    type World = Valve;
    type Output = ();

    fn summary(&self) -> String {
        "flush".to_owned()
    }

    async fn run(self, cx: ActivityContext<Valve>) -> Result<(), ActivityError> {
        cx.world().is_open.store(true, Ordering::Relaxed);
        Err(ActivityError::unknown("refused", "who are you?"))
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Valve>,
    ) -> Result<OutcomeCheck<()>, ActivityError> {
        if !self.leaves_trace {
            return Ok(OutcomeCheck::CannotTell("all is dry".to_owned()));
        }
        cx.world().admit()?;
        Ok(OutcomeCheck::Happened { output: (), evidence: "it has flowed".to_owned() })
    }
}

async fn closes(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.run(CloseValve).retry(RetryPolicy::NEVER).await
}

async fn flushes(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.keep("valve", &CloseValve);
    ctx.run(Flush { leaves_trace: true }).lifts("valve").await?;
    ctx.run(CloseValve).await
}

async fn parks(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.keep("valve", &CloseValve);
    ctx.run(Flush { leaves_trace: false }).lifts("valve").await
}

/// The events of a run whose valve refuses for a day. The worker must leave it closed.
async fn after_refusals(workflow: &str, is_of_login: bool) -> Vec<Event> {
    let valve = Arc::new(Valve::default());
    valve.refuses.store(true, Ordering::Relaxed);
    let harness = WorkerHarness::new(|registry| {
        registry
            .activity::<CloseValve>(&valve)
            .activity::<Flush>(&valve)
            .workflow("closes", 1, closes)
            .workflow("flushes", 1, flushes)
            .workflow("parks", 1, parks)
    });
    let options = WorkerOptions { until: Until::Settled, ..WorkerOptions::default() };
    let seen = valve.clone();
    let worker = harness
        .worker_on(Box::new(harness.journal.reopen()), options)
        .outlasting_logins("refused", move || is_of_login && seen.admit().is_err());
    let request = harness.start_request(workflow, 1);
    let run = request.run;
    let handle = worker.handle();
    let refusals = async {
        handle.send(request).await.unwrap().unwrap();
        tokio::time::sleep(WEEK / 7).await;
        valve.refuses.store(false, Ordering::Relaxed);
    };
    futures::future::join(refusals, worker.run()).await.1.unwrap();
    assert!(!valve.is_open.load(Ordering::Relaxed));
    harness.records(run).into_iter().map(|it| it.event).collect()
}

#[tokio::test(start_paused = true)]
async fn a_write_and_an_outcome_check_wait_for_a_new_login() {
    for workflow in ["closes", "flushes"] {
        let events = after_refusals(workflow, true).await;
        let is_complete = matches!(events.last(), Some(Event::RunCompleted { .. }));
        assert!(is_complete && events.len() < 12, "{events:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_stays_for_what_a_parked_step_has_lifted() {
    let events = after_refusals("parks", false).await;
    assert!(events.iter().any(|it| matches!(it, Event::RunParked { .. })));
}

#[tokio::test(start_paused = true)]
async fn an_outcome_check_waits_for_what_its_step_has_lifted() {
    let events = after_refusals("flushes", false).await;
    assert!(matches!(events.last(), Some(Event::RunCompleted { .. })), "{events:#?}");
}
