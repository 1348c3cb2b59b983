//! Code that changes under open runs.

use std::sync::Arc;

use windlass_engine::{OutcomeCheck, Registry, WorkflowContext, WorkflowDef, WorkflowResult};

use crate::harness::{ECHO_STEP, EngineHarness, FLOW, HOUR};

const SECOND: WorkflowDef<u32, u32> = WorkflowDef::new("flow", 2);

async fn old(ctx: WorkflowContext, _: u32) -> WorkflowResult<u32> {
    ctx.sleep(HOUR).await.map(|()| 1)
}

async fn new(ctx: WorkflowContext, _: u32) -> WorkflowResult<u32> {
    ctx.call(&ECHO_STEP, "new".to_owned()).await?;
    ctx.sleep(HOUR).await.map(|()| 2)
}

#[tokio::test(start_paused = true)]
async fn run_uses_its_own_revision_and_messages_name_the_program() {
    let harness = EngineHarness::new();
    let engine = harness.open(Registry::new().define(&FLOW, old)).await;
    engine.start(&FLOW, "a", 0).await.unwrap();
    let engine = harness.restart(engine, Registry::new().define(&SECOND, new)).await;
    let parked = engine.start(&FLOW, "a", 0).await.unwrap().result().await.unwrap_err().to_string();
    assert!(
        parked.contains("restart shop with build shop@1.2") && !parked.contains("windlass "),
        "{parked}"
    );
    let engine =
        harness.restart(engine, Registry::new().define(&FLOW, old).define(&SECOND, new)).await;
    for (key, result) in [("a", 1), ("b", 2)] {
        assert_eq!(engine.start(&SECOND, key, 0).await.unwrap().result().await, Ok(result));
    }
}

#[tokio::test(start_paused = true)]
async fn mistakes_in_the_registry_are_refused_at_the_start() {
    let harness = EngineHarness::new();
    let world = Arc::new(());
    let registry = Registry::new().define(&FLOW, old).define(&FLOW, new).step(
        &ECHO_STEP,
        &world,
        async |_, _| Ok(()),
    );
    let registry = registry.outcome_check(&ECHO_STEP, &world, async |_, _| {
        Ok(OutcomeCheck::CannotTell(String::new()))
    });
    let error =
        harness.builder(registry).open_with(harness.journal.clone()).await.unwrap_err().to_string();
    for part in [
        "workflow flow is registered twice",
        "step say is registered twice",
        "without asking its probe",
    ] {
        assert!(error.contains(part), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_patch_is_retired_in_two_deployments() {
    let harness = EngineHarness::new();
    let patched = Registry::new().define(&FLOW, async |ctx, n| {
        if ctx.patched("say") { new(ctx, n).await } else { old(ctx, n).await }
    });
    let deprecated = Registry::new().define(&FLOW, |ctx, n| {
        ctx.deprecate_patch("say");
        new(ctx, n)
    });
    let mut engine = harness.open(patched).await;
    for (key, next) in [("marked", deprecated), ("unmarked", Registry::new().define(&FLOW, new))] {
        engine.start(&FLOW, key, 0).await.unwrap();
        engine = harness.restart(engine, next).await;
        assert_eq!(engine.start(&FLOW, key, 0).await.unwrap().result().await, Ok(2), "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn lines_logged_outside_replays_appear_once() {
    let harness = EngineHarness::new();
    let echoed = harness.echoed.clone();
    let registry = Registry::new().define(&FLOW, move |ctx, rounds| {
        let echoed = echoed.clone();
        async move {
            for round in 0..rounds {
                if !ctx.is_replaying() {
                    echoed.push(round.to_string());
                }
                ctx.sleep(HOUR).await?;
            }
            Ok(rounds)
        }
    });
    let engine = harness.open(registry.clone()).await;
    engine.start(&FLOW, "a", 1000).await.unwrap();
    // Long enough for the history to be replayed while it is read.
    tokio::time::sleep(700 * HOUR).await;
    harness
        .restart(engine, registry)
        .await
        .start(&FLOW, "a", 0)
        .await
        .unwrap()
        .result()
        .await
        .unwrap();
    assert_eq!(harness.echoed.all(), (0..1000).map(|round| round.to_string()).collect::<Vec<_>>());
}
