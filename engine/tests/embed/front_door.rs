//! Keys, results, search and pruning.

use windlass_engine::control::Refusal;
use windlass_engine::{
    Clock as _, EngineError, Filter, Gate, Registry, RunError, RunId, RunStatus, WorkflowDef,
    WorkflowError,
};

use crate::harness::{ECHO_STEP, EngineHarness, FLOW, HOUR, idle};

/// Returns its input; 0 fails, and 1 waits at a gate.
fn registry() -> Registry {
    Registry::new().define(&FLOW, async |ctx, number| {
        ctx.call(&ECHO_STEP, number.to_string()).await?;
        ctx.publish("stage", "said");
        match number {
            0 => return Err(WorkflowError::Failed("zero".to_owned())),
            1 => drop(ctx.gate(Gate::new("go", "Go on?")).await?),
            _ => {}
        }
        ctx.publish("stage", "done");
        Ok(number)
    })
}

#[tokio::test(start_paused = true)]
async fn the_same_key_is_the_same_run_whatever_was_restarted() {
    let harness = EngineHarness::new();
    let engine = harness.open(registry()).await;
    let (first, second) = tokio::join!(engine.start(&FLOW, "a", 5), engine.start(&FLOW, "a", 6));
    assert_eq!((first.unwrap().is_new(), second.unwrap().is_new()), (true, false));
    let engine = harness.restart(engine, registry()).await;
    let again = engine.start(&FLOW, "a", 7).await.unwrap();
    assert_eq!((again.is_new(), again.result().await), (false, Ok(5)));
    assert_eq!(again.cancel("me").await, Err(Refusal::RunEnded { run: again.id() }.into()));
    assert_eq!(harness.echoed.all(), ["5"]);
    let mistyped = engine.start(&WorkflowDef::<_, u32>::new("flow", 1), "b", "five").await;
    assert!(matches!(mistyped, Err(EngineError::Value(_))), "{mistyped:?}");
    assert!(engine.find(&FLOW, "b").await.unwrap().is_none());
}

/// Another hash would start every stored run a second time.
#[test]
fn the_id_of_a_key_never_changes() {
    assert_eq!(
        RunId::of_key("order", "order-7").to_string(),
        "10ba4e76-f9c1-8a0d-9ac7-b267c328f4fa"
    );
    assert_ne!(RunId::of_key("ab", "c"), RunId::of_key("a", "bc"));
}

#[tokio::test(start_paused = true)]
async fn ended_runs_leave_memory_and_keep_their_results() {
    let engine = EngineHarness::new().open(registry()).await;
    let starts =
        (2..1000).map(|number| engine.start(&FLOW, &number.to_string(), number).into_future());
    for (number, run) in (2..).zip(futures::future::join_all(starts).await) {
        assert_eq!(run.unwrap().result().await, Ok(number));
    }
    assert_eq!(engine.shutdown().await.unwrap().runs.len(), 64);
}

#[tokio::test(start_paused = true)]
async fn a_query_is_answered_before_and_after_a_restart_and_after_the_end() {
    let harness = EngineHarness::new();
    let engine = harness.open(registry()).await;
    let run = engine.start(&FLOW, "a", 1).await.unwrap();
    assert_eq!(run.wait_for_gate("go").await.unwrap(), "Go on?");
    assert_eq!(run.query("stage").await, Ok(Some("said".to_owned())));
    let engine = harness.restart(engine, registry()).await;
    assert_eq!(run.result().await, Err(RunError::Engine(EngineError::Stopped)));
    let run = engine.find(&FLOW, "a").await.unwrap().unwrap();
    assert_eq!(run.query("stage").await, Ok(Some("said".to_owned())));
    run.approve("go", "me").await.unwrap();
    assert_eq!(run.query("stage").await, Ok(Some("done".to_owned())));
    assert_eq!(run.query::<String>("other").await, Ok(None));
    assert_eq!(run.view().await.unwrap().build, "shop@1.2");
}

#[tokio::test(start_paused = true)]
async fn runs_are_found_by_label_and_status_newest_first() {
    let engine = EngineHarness::new().open(registry()).await;
    for number in 0..300 {
        engine
            .start(&FLOW, &number.to_string(), number)
            .label("rest", &(number % 100).to_string())
            .await
            .unwrap();
    }
    idle().await;
    let keys = async |filter| -> Vec<_> {
        engine.search(filter).await.unwrap().into_iter().filter_map(|run| run.key).collect()
    };
    assert_eq!(keys(Filter::new().label("rest", "1")).await, ["201", "101", "1"]);
    assert_eq!(keys(Filter::new().label("rest", "1").limit(2)).await, ["201", "101"]);
    assert_eq!(keys(Filter::new().status(RunStatus::Failed)).await, ["0"]);
    assert_eq!(keys(Filter::new().workflow("flow").open()).await, ["1"]);
    assert!(keys(Filter::new().workflow("other")).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn retention_prunes_ended_runs_and_frees_their_keys() {
    let harness = EngineHarness::new();
    let engine = harness
        .builder(registry())
        .retention(10 * HOUR)
        .open_with(harness.journal.clone())
        .await
        .unwrap();
    let open = engine.start(&FLOW, "open", 1).await.unwrap();
    engine.start(&FLOW, "ended", 2).await.unwrap();
    tokio::time::sleep(9 * HOUR).await;
    assert!(engine.find(&FLOW, "ended").await.unwrap().is_some());
    tokio::time::sleep(3 * HOUR).await;
    assert!(harness.journal.records().iter().all(|record| record.run == open.id()));
    assert_eq!(engine.start(&FLOW, "ended", 3).await.unwrap().result().await, Ok(3));
    assert_eq!(engine.prune(harness.clock.now().plus(HOUR)).await.unwrap().runs, 1);
}

#[tokio::test(start_paused = true)]
async fn journal_failure_reaches_all_waiters() {
    let harness = EngineHarness::new();
    let engine = harness.open(registry()).await;
    let run = engine.start(&FLOW, "a", 1).await.unwrap();
    run.wait_for_gate("go").await.unwrap();
    harness.journal.fail_after(0);
    let (result, approved, stopped) =
        tokio::join!(run.result(), run.approve("go", "me"), engine.stopped());
    assert!(stopped.to_string().contains("syncing the journal"), "{stopped}");
    assert_eq!((result, approved), (Err(stopped.clone().into()), Err(stopped)));
}
