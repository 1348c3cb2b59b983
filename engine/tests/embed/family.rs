//! Children, and runs that continue as new.

use windlass_engine::{
    Clock as _, Event, Filter, Registry, RunError, RunStatus, WorkflowContext, WorkflowDef,
    WorkflowResult,
};

use crate::harness::{ECHO_STEP, EngineHarness, FLOW, HOUR, idle};

const CHILD: WorkflowDef<u32, u32> = WorkflowDef::new("child", 1);

/// Counts up to 3, an hour and a run for each number; takes an hour to clean up after a
/// cancellation.
async fn child(ctx: WorkflowContext, number: u32) -> WorkflowResult<u32> {
    if let Err(cancelled) = ctx.sleep(HOUR).await {
        ctx.sleep(HOUR).await?;
        ctx.call(&ECHO_STEP, "child undone".to_owned()).await?;
        return Err(cancelled);
    }
    if number < 3 { ctx.continue_as_new(&CHILD, number + 1).await } else { Ok(number) }
}

fn with_child() -> Registry {
    Registry::new().define(&CHILD, child)
}

fn count(harness: &EngineHarness, test: fn(&Event) -> bool) -> usize {
    harness.journal.records().iter().filter(|record| test(&record.event)).count()
}

#[tokio::test(start_paused = true)]
async fn children_run_once_wherever_the_power_is_cut() {
    let registry = with_child().define(&FLOW, async |ctx, _| {
        ctx.all([1, 10].map(|number| ctx.child(&CHILD, &number.to_string(), number)))
            .await
            .into_iter()
            .sum()
    });
    let check = async |harness: &EngineHarness| {
        let engine = harness.open(registry.clone()).await;
        let run = engine.start(&FLOW, "a", 0).label("fleet", "north").await.unwrap();
        assert_eq!(run.result().await, Ok(13));
        assert_eq!(
            engine
                .search(Filter::new().children_of(run.id()).label("fleet", "north"))
                .await
                .unwrap()
                .len(),
            2
        );
        assert_eq!(
            (
                count(harness, |event| matches!(event, Event::RunStarted { .. })),
                count(harness, Event::ends_run)
            ),
            (5, 5)
        );
    };
    let harness = EngineHarness::new();
    check(&harness).await;
    for cut in harness.cuts() {
        check(&cut).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_parent_waits_for_its_child_and_then_cleans_up() {
    let registry = with_child().define(&FLOW, async |ctx, _| {
        let result = ctx.child(&CHILD, "work", 0).await;
        let undone = ctx.child(&CHILD, "undo", 3).await?;
        ctx.call(&ECHO_STEP, format!("{result:?} {undone}")).await.and(result)
    });
    let harness = EngineHarness::new();
    let run = harness.open(registry.clone()).await.start(&FLOW, "a", 0).await.unwrap();
    tokio::time::sleep(HOUR * 3 / 2).await;
    run.cancel("me").await.unwrap();
    assert!(matches!(run.result().await, Err(RunError::Cancelled(_))));
    assert_eq!(harness.echoed.all(), ["child undone", "Err(Cancelled) 3"]);
    for cut in harness
        .cuts()
        .filter(|cut| count(cut, |event| matches!(event, Event::CancelRequested { .. })) > 0)
    {
        let engine = cut.open(registry.clone()).await;
        engine.run(run.id()).result().await.unwrap_err();
        let ends: Vec<_> =
            engine.search(Filter::new()).await.unwrap().iter().map(|run| run.status).collect();
        assert_eq!(ends, [RunStatus::Completed, RunStatus::Cancelled, RunStatus::Cancelled]);
    }
}

#[tokio::test(start_paused = true)]
async fn dropped_child_is_cancelled_across_any_power_cut() {
    let registry = with_child().define(&FLOW, async |ctx, _| {
        Ok(ctx.timeout(HOUR / 2, ctx.child(&CHILD, "c", 3)).await?.unwrap_or(0))
    });
    let check = async |harness: &EngineHarness| {
        let engine = harness.open(registry.clone()).await;
        assert_eq!(engine.start(&FLOW, "a", 0).await.unwrap().result().await, Ok(0));
        assert!(matches!(
            engine.find(&CHILD, "c").await.unwrap().unwrap().result().await,
            Err(RunError::Cancelled(_))
        ));
    };
    let harness = EngineHarness::new();
    check(&harness).await;
    for cut in harness.cuts() {
        check(&cut).await;
    }
}

#[tokio::test(start_paused = true)]
async fn unrelated_run_is_not_mistaken_for_a_child() {
    let engine = EngineHarness::new()
        .open(with_child().define(&FLOW, |ctx, number| ctx.child(&CHILD, "same", number)))
        .await;
    let first = engine.start(&FLOW, "a", 4).await.unwrap();
    let error = engine.start(&FLOW, "b", 5).await.unwrap().result().await.unwrap_err();
    assert!(error.to_string().contains("has this key already"), "{error}");
    assert_eq!(first.result().await, Ok(4));
}

#[tokio::test(start_paused = true)]
async fn a_long_chain_of_children_needs_no_stack() {
    let registry = Registry::new().define(&FLOW, async |ctx, left| {
        if left == 0 {
            Ok(0)
        } else {
            Ok(1 + ctx.child(&FLOW, &left.to_string(), left - 1).await?)
        }
    });
    assert_eq!(
        EngineHarness::new()
            .open(registry)
            .await
            .start(&FLOW, "a", 3000)
            .await
            .unwrap()
            .result()
            .await,
        Ok(3000)
    );
}

/// Appends one signalled digit per run, until it receives 0.
fn digits() -> Registry {
    Registry::new().define(&FLOW, async |ctx, number| {
        ctx.sleep(HOUR).await?;
        match ctx.signal::<u32>("digit").await? {
            0 => Ok(number),
            digit => ctx.continue_as_new(&FLOW, number * 10 + digit).await,
        }
    })
}

#[tokio::test(start_paused = true)]
async fn unread_signals_carry_over_once_in_order_across_power_cuts() {
    let harness = EngineHarness::new();
    let run = harness.open(digits()).await.start(&FLOW, "a", 0).await.unwrap();
    for digit in [1, 2, 3, 0] {
        run.signal("digit", &digit).await.unwrap();
    }
    let sent = harness.journal.records().len();
    assert_eq!(run.result().await, Ok(123));
    for cut in harness.cuts().skip(sent) {
        let run = cut.open(digits()).await.start(&FLOW, "a", 0).await.unwrap();
        assert_eq!(tokio::time::timeout(10 * HOUR, run.result()).await, Ok(Ok(123)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_finds_its_run_when_the_earlier_ones_are_pruned() {
    let harness = EngineHarness::new();
    let engine = harness.open(digits()).await;
    let run = engine.start(&FLOW, "a", 0).await.unwrap();
    for digit in [4, 2] {
        run.signal("digit", &digit).await.unwrap();
        tokio::time::sleep(HOUR).await;
    }
    idle().await;
    assert_eq!(engine.prune(harness.clock.now().plus(HOUR)).await.unwrap().runs, 2);
    let run = harness.restart(engine, digits()).await.start(&FLOW, "a", 0).await.unwrap();
    run.signal("digit", &0).await.unwrap();
    assert_eq!(run.result().await, Ok(42));
}
