//! Steps during an outage of what they work on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use windlass_engine::{Event, RetryPolicy, Until, WorkerOptions, WorkflowContext, WorkflowResult};

use crate::support::{DeclareTouch, Mode, Touch, Wait, WorkerHarness, touch};

const MINUTE: Duration = Duration::from_secs(60);
const WEEK: Duration = Duration::from_secs(7 * 24 * 3600);

async fn waits(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let wait = ctx.run(Wait { seconds: 3600 });
    wait.timeout(2 * MINUTE).retry(RetryPolicy::NEVER).await
}

async fn writes(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let write = ctx.run(DeclareTouch(Touch {
        mode: Mode::LoseRequest,
        ..touch("write")
    }));
    write.await
}

/// The last event of a run that begins in an outage of a week, and how many it has.
async fn after_outage(workflow: &str, recovers: bool) -> (Event, usize) {
    let harness = WorkerHarness::new(|registry| {
        (registry.workflow("waits", 1, waits)).workflow("writes", 1, writes)
    });
    let is_on = Arc::new(AtomicBool::new(true));
    let seen = is_on.clone();
    let options = WorkerOptions {
        until: Until::Settled,
        ..WorkerOptions::default()
    };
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
