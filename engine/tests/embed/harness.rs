//! An engine on a journal in memory and a paused clock.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use windlass_engine::journal::MemoryJournal;
use windlass_engine::{
    Effect, Engine, EngineBuilder, Registry, StepDef, Timestamp, TokioClock, WorkflowDef,
};

pub const HOUR: Duration = Duration::from_secs(3600);

/// The workflow under test.
pub const FLOW: WorkflowDef<u32, u32> = WorkflowDef::new("flow", 1);

/// Records its input in the fixture.
pub const ECHO_STEP: StepDef<String, ()> = StepDef::new("say", Effect::Declare);

#[derive(Default)]
pub struct Lines(Mutex<Vec<String>>);

impl Lines {
    pub fn push(&self, line: impl Into<String>) {
        self.0.lock().push(line.into());
    }

    pub fn all(&self) -> Vec<String> {
        self.0.lock().clone()
    }
}

pub struct EngineHarness {
    pub journal: MemoryJournal,
    pub clock: TokioClock,
    pub echoed: Arc<Lines>,
}

impl EngineHarness {
    pub fn new() -> Self {
        Self {
            journal: MemoryJournal::new(),
            clock: TokioClock::starting_at(Timestamp::default()),
            echoed: Arc::default(),
        }
    }

    pub fn builder(&self, registry: Registry) -> EngineBuilder {
        let registry = registry.step(&ECHO_STEP, &self.echoed, async |cx, text| {
            cx.world().push(text);
            Ok(())
        });
        Engine::builder(registry).named("shop", "1.2").clock(self.clock.clone())
    }

    pub async fn open(&self, registry: Registry) -> Engine {
        self.builder(registry).open_with(self.journal.reopen()).await.expect("the engine opens")
    }

    /// Shuts an engine down once it is idle, and opens the next.
    pub async fn restart(&self, engine: Engine, registry: Registry) -> Engine {
        idle().await;
        engine.shutdown().await.expect("the engine closes");
        self.open(registry).await
    }

    /// Every journal prefix that a power cut can leave, including torn commits.
    pub fn cuts(&self) -> impl Iterator<Item = Self> {
        let records = self.journal.records();
        (1..records.len()).map(move |count| Self {
            journal: MemoryJournal::truncated(&records, count),
            clock: TokioClock::starting_at(records[count - 1].at),
            echoed: Arc::default(),
        })
    }
}

/// A paused clock moves only when every task waits.
pub async fn idle() {
    tokio::time::sleep(Duration::from_millis(1)).await;
}
