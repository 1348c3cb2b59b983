//! Logs and metrics.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use windlass_engine::{ActivityError, Effect, Metric, Registry, StepDef, WorkflowDef};

use crate::harness::{EngineHarness, FLOW, HOUR, Lines};

struct Writer(Arc<Lines>);

impl std::io::Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.push(String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// The first line with this text that any test has logged since this was first called.
fn logged(text: &str) -> Option<String> {
    static LOG: OnceLock<Arc<Lines>> = OnceLock::new();
    let log = LOG.get_or_init(|| {
        let log = Arc::<Lines>::default();
        let written = log.clone();
        tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(move || Writer(written.clone()))
            .init();
        log
    });
    log.all().into_iter().find(|line| line.contains(text))
}

#[tokio::test(start_paused = true)]
async fn steps_run_in_spans_and_are_counted_once() {
    const STEP: StepDef<(), ()> = StepDef::new("knock", Effect::Observe);
    assert_eq!(logged("knocking"), None);
    let registry = Registry::new()
        .step(&STEP, &Arc::new(()), async |cx, ()| {
            tracing::info!("knocking");
            if cx.attempt().number == 1 {
                Err(ActivityError::transient("busy", "busy"))
            } else {
                Ok(())
            }
        })
        .define(&FLOW, async |ctx, number| {
            ctx.call(&STEP, ()).await.and(ctx.sleep(HOUR).await).map(|()| number)
        });
    let harness = EngineHarness::new();
    for _ in 0..2 {
        let echoed = harness.echoed.clone();
        #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not counted here")]
        let builder = harness.builder(registry.clone()).metrics(move |metric| match metric {
            Metric::RunStarted { workflow, .. } => echoed.push(workflow),
            Metric::StepRetried { step, code, .. } => echoed.push(format!("{step} {code}")),
            Metric::StepEnded { step, ok, duration, .. } => {
                echoed.push(format!("{step} {ok} {}", duration.as_secs()));
            }
            Metric::RunEnded { status, duration, .. } => {
                echoed.push(format!("{status} {}", duration.as_secs()));
            }
            _ => {}
        });
        let engine = builder.open_with(harness.journal.reopen()).await.unwrap();
        let run = engine.start(&FLOW, "a", 0).await.unwrap().id();
        tokio::time::sleep(HOUR * 2 / 3).await;
        engine.shutdown().await.unwrap();
        let line = logged("knocking").unwrap();
        assert!(
            line.contains(&format!(r#"step{{run={run} workflow="flow" step="knock" attempt=1"#)),
            "{line}"
        );
    }
    assert_eq!(harness.echoed.all(), ["flow", "knock busy", "knock true 2", "completed 3602"]);
}

#[tokio::test(start_paused = true)]
async fn blocking_workflow_is_reported_during_and_after() {
    const BLOCKS: WorkflowDef<(), bool> = WorkflowDef::new("blocks", 1);
    assert_eq!(logged("workflow blocks"), None);
    let registry = Registry::new().define(&BLOCKS, async |ctx, ()| {
        let named = format!("workflow blocks (run {:#}) is blocking its thread", ctx.run_id());
        let started = Instant::now();
        while logged(&named).is_none() && started.elapsed().as_secs() < 30 {
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(logged(&named).is_some())
    });
    let run = EngineHarness::new().open(registry).await.start(&BLOCKS, "a", ()).await.unwrap();
    assert_eq!(run.result().await, Ok(true));
    assert!(
        logged(&format!("workflow blocks (run {:#}) blocked its thread for", run.id())).is_some()
    );
}
