//! Schedules.

use tokio::time::sleep;
use windlass_engine::{EngineError, Filter, Registry, Schedule, WorkflowError};

use crate::harness::{ECHO_STEP, EngineHarness, FLOW, HOUR};

/// Records its start time, takes as many hours as its input, and fails.
fn registry() -> Registry {
    Registry::new().define(&FLOW, async |ctx, hours| {
        ctx.call(&ECHO_STEP, ctx.now().to_datetime().format("%a %H:%M").to_string()).await?;
        ctx.sleep(hours * HOUR).await?;
        Err(WorkflowError::Failed("as always".to_owned()))
    })
}

#[tokio::test(start_paused = true)]
async fn one_missed_occurrence_is_caught_up_without_duplicates() {
    let harness = EngineHarness::new();
    for (up, down) in [(HOUR * 5 / 2, 0), (HOUR, 5), (HOUR, 0)] {
        let engine = harness.open(registry()).await;
        engine.schedule(&FLOW, "hourly", Schedule::every(HOUR), 0).await.unwrap();
        sleep(up).await;
        let runs = engine
            .search(Filter::new().workflow("flow").label("schedule", "hourly"))
            .await
            .unwrap();
        assert_eq!(runs.len(), harness.echoed.all().len());
        engine.shutdown().await.unwrap();
        sleep(down * HOUR).await;
    }
    assert_eq!(
        harness.echoed.all(),
        ["Thu 01:00", "Thu 02:00", "Thu 03:00", "Thu 08:30", "Thu 09:00"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_schedule_is_changed_ended_and_started_again() {
    let harness = EngineHarness::new();
    let engine = harness.open(registry()).await;
    engine.schedule(&FLOW, "s", Schedule::every(2 * HOUR), 3).await.unwrap();
    sleep(7 * HOUR).await;
    // Both wait for the run that is open.
    assert!(engine.unschedule("s").await.unwrap());
    engine.schedule(&FLOW, "s", Schedule::daily_at(2, 30), 0).await.unwrap();
    sleep(24 * HOUR).await;
    assert!(engine.unschedule("s").await.unwrap());
    sleep(48 * HOUR).await;
    assert!(!engine.unschedule("s").await.unwrap());
    engine.schedule(&FLOW, "s", Schedule::daily_at(8, 0), 0).await.unwrap();
    sleep(2 * HOUR).await;
    assert_eq!(harness.echoed.all(), ["Thu 02:00", "Thu 06:00", "Fri 02:30", "Sun 08:00"]);
    for wrong in [Schedule::daily_at(24, 0), Schedule::every(std::time::Duration::ZERO)] {
        assert!(matches!(engine.schedule(&FLOW, "s", wrong, 0).await, Err(EngineError::Setup(_))));
    }
}

#[cfg(feature = "cron")]
#[tokio::test(start_paused = true)]
async fn a_cron_expression_gives_the_times() {
    let harness = EngineHarness::new();
    let engine = harness.open(registry()).await;
    engine.schedule(&FLOW, "s", Schedule::cron("30 2 * * MON-FRI"), 0).await.unwrap();
    sleep(5 * 24 * HOUR).await;
    assert_eq!(harness.echoed.all(), ["Thu 02:30", "Fri 02:30", "Mon 02:30"]);
    assert!(matches!(
        engine.schedule(&FLOW, "s", Schedule::cron("at noon"), 0).await,
        Err(EngineError::Setup(_))
    ));
}
