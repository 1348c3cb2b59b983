//! How steps end: too large, exhausted, in doubt, cancelled.

use std::sync::Arc;
use std::time::Duration;

use windlass_engine::control::Refusal;
use windlass_engine::journal::MAX_PAYLOAD_BYTES;
use windlass_engine::{
    ActivityError, Clock as _, Effect, EngineError, Gate, OutcomeCheck, ParkReason, Registry,
    RetryPolicy, RunError, StepDef, WorkflowDef, WorkflowError,
};

use crate::harness::{ECHO_STEP, EngineHarness, FLOW, HOUR, idle};

const STEP: StepDef<u32, String> = StepDef::new("step", Effect::Declare);
const CHARGE: StepDef<(), u32> = StepDef::new("charge", Effect::Once);

fn large() -> String {
    "x".repeat(MAX_PAYLOAD_BYTES - 20)
}

#[tokio::test(start_paused = true)]
async fn a_large_value_fails_its_step_and_the_run_replays() {
    let registry = Registry::new()
        .step(&STEP, &Arc::new(()), async |_, case| {
            if case == 0 { Ok(large()) } else { Err(ActivityError::permanent("wordy", large())) }
        })
        .define(&FLOW, async |ctx, case| {
            let result = if case == 2 {
                ctx.call(&ECHO_STEP, large()).await
            } else {
                ctx.call(&STEP, case).await.map(drop)
            };
            ctx.sleep(HOUR).await?;
            let Err(WorkflowError::Activity { error, .. }) = result else {
                return Ok(0);
            };
            Err(WorkflowError::Failed(error.code))
        });
    for (case, code) in (0..).zip(["too-large", "wordy", "too-large"]) {
        let harness = EngineHarness::new();
        let engine = harness.open(registry.clone()).await;
        engine.start(&FLOW, "a", case).await.unwrap();
        let engine = harness.restart(engine, registry.clone()).await;
        assert_eq!(
            engine.start(&FLOW, "a", case).await.unwrap().result().await,
            Err(RunError::Failed(code.to_owned()))
        );
        assert!(harness.echoed.all().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn no_other_large_value_stops_the_worker() {
    const TEXT: WorkflowDef<String, String> = WorkflowDef::new("text", 1);
    let registry = Registry::new().define(&TEXT, async |ctx, case| match case.as_str() {
        "result" => Ok(large()),
        "hold" => ctx.hold("key", "text", &large()).map(|()| case),
        "child" => ctx.child(&TEXT, "of child", large()).await,
        "continue" => ctx.continue_as_new(&TEXT, large()).await,
        _ => ctx.gate(Gate::new("go", large())).await.map(|_| case),
    });
    let engine = EngineHarness::new().open(registry).await;
    for case in ["result", "hold", "child", "continue"] {
        let error =
            engine.start(&TEXT, case, case.to_owned()).await.unwrap().result().await.unwrap_err();
        assert!(error.to_string().contains("does not fit an event of 4 MiB"), "{case}: {error}");
    }
    let run = engine.start(&TEXT, "gate", String::new()).await.unwrap();
    assert!(run.wait_for_gate("go").await.unwrap().ends_with("(shortened)"));
    for refused in
        [run.signal("s", &large()).await, engine.start(&TEXT, "input", large()).await.map(drop)]
    {
        assert!(
            matches!(refused, Err(EngineError::Refused(Refusal::TooLong { .. }))),
            "{refused:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn used_up_attempts_park_unless_the_workflow_wants_the_error() {
    let registry = Registry::new()
        .step(&STEP, &Arc::new(()), async |cx, case| match (case, cx.attempt().number) {
            (0, 3) => Ok(String::new()),
            (1, _) => std::future::pending().await,
            _ => panic!("the shelf is empty"),
        })
        .define(&FLOW, async |ctx, case| {
            let step =
                ctx.call(&STEP, case).retry(RetryPolicy { attempts: 2, ..RetryPolicy::default() });
            if case == 0 { step } else { step.fail_when_exhausted() }.await.map(|_| case)
        });
    let engine = EngineHarness::new().open(registry).await;
    let run = engine.start(&FLOW, "0", 0).await.unwrap();
    assert!(matches!(
        run.result().await,
        Err(RunError::Parked(ParkReason::RetriesExhausted { attempts: 2, .. }))
    ));
    run.unpark("me").await.unwrap();
    assert_eq!(run.result().await, Ok(0));
    for (case, error) in
        [(1, "step: timed out after 2 min"), (2, "step: the activity panicked: the shelf is empty")]
    {
        assert_eq!(
            engine.start(&FLOW, error, case).await.unwrap().result().await,
            Err(RunError::Failed(error.to_owned()))
        );
    }
}

/// A bank that books a charge `takes` after the request, even if the sender dies, and never
/// responds.
fn slow_bank(harness: &EngineHarness, takes: Duration) -> Registry {
    let ledger = Arc::new(harness.echoed.clone());
    Registry::new()
        .step(&CHARGE, &ledger, move |cx, ()| {
            tokio::spawn(async move {
                cx.sleep(takes).await;
                cx.world().push(cx.idempotency_key());
            });
            std::future::pending()
        })
        .outcome_check(&CHARGE, &ledger, async |cx, ()| {
            let is_booked = cx.world().all().contains(&cx.idempotency_key());
            Ok(if is_booked {
                OutcomeCheck::Happened { output: 1, evidence: "booked".into() }
            } else {
                OutcomeCheck::DidNotHappen("none".into())
            })
        })
}

#[tokio::test(start_paused = true)]
async fn a_charge_that_lands_just_after_its_timeout_is_not_repeated() {
    let harness = EngineHarness::new();
    let bank = slow_bank(&harness, Duration::from_secs(3));
    let engine = harness
        .open(bank.define(&FLOW, async |ctx, _| {
            ctx.call(&CHARGE, ()).timeout(Duration::from_secs(2)).await
        }))
        .await;
    assert_eq!(engine.start(&FLOW, "a", 0).await.unwrap().result().await, Ok(1));
    tokio::time::sleep(HOUR).await;
    assert_eq!(harness.echoed.all().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn restarts_neither_shorten_nor_prolong_the_time_to_settle() {
    let harness = EngineHarness::new();
    let registry = slow_bank(&harness, 5 * HOUR)
        .define(&FLOW, async |ctx, _| ctx.call(&CHARGE, ()).settle(6 * HOUR).await);
    let mut engine = harness.open(registry.clone()).await;
    let started = harness.clock.now();
    engine.start(&FLOW, "a", 0).await.unwrap();
    for _ in 0..4 {
        engine = harness.restart(engine, registry.clone()).await;
        tokio::time::sleep(HOUR).await;
    }
    assert_eq!(engine.start(&FLOW, "a", 0).await.unwrap().result().await, Ok(1));
    assert_eq!(harness.clock.now().since(started).as_secs() / 60, 360);
    tokio::time::sleep(10 * HOUR).await;
    assert_eq!(harness.echoed.all().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_step_in_doubt_parks_even_if_the_workflow_wants_errors() {
    let without_check = Registry::new()
        .step(&CHARGE, &Arc::new(()), async |_, ()| Err(ActivityError::unknown("lost", "no reply")))
        .define(&FLOW, async |ctx, _| ctx.call(&CHARGE, ()).fail_when_exhausted().await);
    let hanging_check =
        without_check.clone().outcome_check(&CHARGE, &Arc::new(()), |_, ()| std::future::pending());
    for registry in [without_check, hanging_check] {
        let run = EngineHarness::new().open(registry).await.start(&FLOW, "a", 0).await.unwrap();
        let result = tokio::time::timeout(2 * HOUR, run.result()).await.unwrap();
        let Err(RunError::Parked(ParkReason::InDoubt { command, .. })) = result else {
            panic!("{result:?}")
        };
        run.mark_done(command, &7, "me", "it is on the statement").await.unwrap();
        assert_eq!(run.result().await, Ok(7));
    }
}

#[tokio::test(start_paused = true)]
async fn waits_of_different_types_are_joined_and_bounded() {
    let registry = Registry::new().define(&FLOW, async |ctx, _| {
        let (number, echoed) = ctx
            .join(ctx.timeout(HOUR, ctx.signal("number")), ctx.call(&ECHO_STEP, "both".to_owned()))
            .await;
        echoed.and(number).map(Option::unwrap_or_default)
    });
    let engine = EngineHarness::new().open(registry).await;
    let start = async |key| engine.start(&FLOW, key, 0).await.unwrap();
    let signalled = start("told").await;
    let late = start("late").await;
    let cancelled = start("cancelled").await;
    signalled.signal("number", &4).await.unwrap();
    cancelled.cancel("me").await.unwrap();
    assert_eq!((signalled.result().await, late.result().await), (Ok(4), Ok(0)));
    assert!(matches!(cancelled.result().await, Err(RunError::Cancelled(_))));
}

#[tokio::test(start_paused = true)]
async fn deadline_passes_on_cancellation_without_aborting_a_change() {
    let registry = Registry::new()
        .step(&CHARGE, &Arc::new(()), async |cx, ()| {
            cx.sleep(Duration::from_secs(60)).await;
            Ok(3)
        })
        .define(&FLOW, async |ctx, _| {
            let charged = ctx.timeout(HOUR, ctx.call(&CHARGE, ())).await;
            Err(WorkflowError::Failed(format!("{charged:?} {:?}", ctx.sleep(HOUR).await)))
        });
    let run = EngineHarness::new().open(registry).await.start(&FLOW, "a", 0).await.unwrap();
    idle().await;
    run.cancel("me").await.unwrap();
    assert_eq!(
        run.result().await,
        Err(RunError::Cancelled("Ok(Some(3)) Err(Cancelled)".to_owned()))
    );
}

#[tokio::test(start_paused = true)]
async fn a_deadline_does_not_abandon_a_charge_in_doubt() {
    let harness = EngineHarness::new();
    let registry = slow_bank(&harness, 2 * HOUR).define(&FLOW, async |ctx, _| {
        Ok(ctx.timeout(HOUR, ctx.call(&CHARGE, ()).settle(3 * HOUR)).await?.unwrap_or(0))
    });
    assert_eq!(
        harness.open(registry).await.start(&FLOW, "a", 0).await.unwrap().result().await,
        Ok(1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_panic_is_scrubbed_like_any_error() {
    let registry = Registry::new()
        .step(&STEP, &Arc::new(()), async |_, _| {
            panic!("https://me:hunter2hunter2@bank.example is down")
        })
        .scrubbing()
        .define(&FLOW, async |ctx, case| {
            ctx.call(&STEP, case).retry(RetryPolicy::NEVER).await.map(|_| case)
        });
    let error = EngineHarness::new()
        .open(registry)
        .await
        .start(&FLOW, "a", 0)
        .await
        .unwrap()
        .result()
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("is down") && !error.contains("hunter2"), "{error}");
}
