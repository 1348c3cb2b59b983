//! Code that is not deterministic is caught by the worker on the first run, before it has done
//! anything.

use std::collections::HashMap;

use windlass_engine::{Event, ParkReason, WorkflowContext, WorkflowResult};

use crate::support::{DeclareTouch, WorkerHarness, touch};

async fn touches_by_hash(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let names: HashMap<u32, String> = (0..64).map(|n| (n, format!("thing {n}"))).collect();
    // The input holds the whole order: two maps begin with the same name once in 64 times.
    let in_order: String = names.into_values().collect();
    ctx.run(DeclareTouch(touch(&in_order))).await
}

/// Differs in its second step only.
async fn steady_then_by_hash(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    ctx.run(DeclareTouch(touch("first"))).await?;
    touches_by_hash(ctx, ()).await
}

/// Catches: there is no shadow machine, or it misses the worker's new records.
#[tokio::test(start_paused = true)]
async fn a_hash_map_is_caught_on_the_first_run() {
    let harness = WorkerHarness::new(|registry| {
        registry.workflow("hash", 1, touches_by_hash).workflow("later", 1, steady_then_by_hash)
    });
    let run = harness.start("hash").await;
    assert_eq!(harness.touched(), Vec::<String>::new());
    assert_eq!(harness.history(run), "RunStarted\nRunParked");
    let run = harness.start("later").await;
    assert_eq!(harness.touched(), ["first"]);
    assert_eq!(
        harness.history(run),
        "RunStarted\nActivityScheduled #0\nActivityCompleted #0\nRunParked"
    );
    let why = harness.records(run).pop().map(|record| record.event);
    let Some(Event::RunParked { why: ParkReason::Nondeterminism { message } }) = why else {
        panic!("{why:?}")
    };
    assert!(message.contains("two replays of the workflow differ after event 3"), "{message}");
    assert_eq!(message.matches("tests/engine/replay/live.rs:").count(), 2, "{message}");
    assert!(message.contains(&format!("`windlass resume {run:#}`")), "{message}");
}
