//! Watches, and what a worker looks after in a run that stands still.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_engine::control::Action;
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Effect, Event, Gate, RunId, Upkeep,
    WorkerHandle, WorkflowContext, WorkflowResult,
};

use crate::support::{WorkerHarness, signed};

#[derive(Clone, Serialize, Deserialize)]
struct FindLight;

impl Activity for FindLight {
    const NAME: ActivityName = ActivityName::new("find-light");
    const EFFECT: Effect = Effect::Observe;
    const UPKEEP: Upkeep = Upkeep::Always;
    type World = AtomicBool;
    type Output = Option<bool>;

    fn summary(&self) -> String {
        "look at the lamp".to_owned()
    }

    async fn run(self, cx: ActivityContext<AtomicBool>) -> Result<Option<bool>, ActivityError> {
        Ok(cx.world().load(Ordering::Relaxed).then_some(true))
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct SwitchOn;

impl Activity for SwitchOn {
    const NAME: ActivityName = ActivityName::new("switch-on");
    const EFFECT: Effect = Effect::Declare;
    const UPKEEP: Upkeep = Upkeep::WhileSuspended;
    type World = AtomicBool;
    type Output = ();

    fn summary(&self) -> String {
        "switch the lamp on".to_owned()
    }

    async fn run(self, cx: ActivityContext<AtomicBool>) -> Result<(), ActivityError> {
        cx.world().store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<AtomicBool>,
    ) -> Result<Option<String>, ActivityError> {
        Ok((!cx.world().load(Ordering::Relaxed)).then(|| "it is off".to_owned()))
    }
}

async fn watching(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.watch("light", &FindLight);
    ctx.gate(Gate::new("go", "Go on?")).await.map(drop)
}

async fn dark(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.hold("lamp", "the lamp is off", &())?;
    ctx.keep("lamp", &SwitchOn);
    ctx.gate(Gate::new("go", "Go on?")).await.map(drop)
}

fn harness() -> (WorkerHarness, Arc<AtomicBool>) {
    let lamp = Arc::new(AtomicBool::new(false));
    let harness = WorkerHarness::new(|registry| {
        registry
            .activity::<FindLight>(&lamp)
            .activity::<SwitchOn>(&lamp)
            .workflow("watching", 1, watching)
            .workflow("dark", 1, dark)
    });
    (harness, lamp)
}

fn count(harness: &WorkerHarness, run: RunId, is_it: fn(&Event) -> bool) -> usize {
    harness.records(run).iter().filter(|it| is_it(&it.event)).count()
}

#[tokio::test(start_paused = true)]
async fn a_watch_reports_once_in_a_run_that_was_found_paused() {
    let (harness, lamp) = harness();
    let run = harness.start("watching").await;
    harness.override_as(run, Action::Pause).unwrap();
    let lit = async |_, _| {
        tokio::time::sleep(Duration::from_secs(90)).await;
        lamp.store(true, Ordering::Relaxed);
        tokio::time::sleep(Duration::from_secs(600)).await;
    };
    harness.with_worker("dark", lit).await;
    assert_eq!(count(&harness, run, |it| matches!(it, Event::SignalReceived { .. })), 1);
}

#[tokio::test(start_paused = true)]
async fn what_cannot_wait_for_a_person_is_done_only_once_the_run_stands_still() {
    let (harness, lamp) = harness();
    let run = harness.start("dark").await;
    assert!(!lamp.load(Ordering::Relaxed));
    harness.override_as(run, Action::Pause).unwrap();
    harness.resume().await;
    assert!(lamp.load(Ordering::Relaxed));
}

#[tokio::test(start_paused = true)]
async fn the_history_names_a_worker_that_found_the_run_paused_once() {
    let (harness, _) = harness();
    let run = harness.start("watching").await;
    harness.override_as(run, Action::Pause).unwrap();
    let resumes = || count(&harness, run, |it| matches!(it, Event::RunResumed { .. }));
    let before = resumes();
    let steered = async |handle: WorkerHandle, _| {
        for what in [Action::Unpause, Action::Pause, Action::Unpause] {
            handle.send(signed(run, what)).await.unwrap().unwrap();
        }
    };
    harness.with_worker("dark", steered).await;
    assert_eq!(resumes(), before + 1);
}
