//! Steps that expire, and changes that the worker keeps in force.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_engine::control::Action;
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Effect, Event, Gate, RetryPolicy,
    RunId, WorkerHandle, WorkflowContext, WorkflowResult,
};

use crate::hibernation::HibernatingRun;
use crate::support::{DeclareTouch, Mode, OnceTouch, Touch, WorkerHarness, signed, touch};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Latch {
    is_shut: AtomicBool,
    writes: AtomicU32,
}

#[derive(Clone, Serialize, Deserialize)]
struct Shut(bool);

impl Activity for Shut {
    const NAME: ActivityName = ActivityName::new("shut");
    const EFFECT: Effect = Effect::Declare;
    type World = Latch;
    type Output = ();

    fn summary(&self) -> String {
        "set the latch".to_owned()
    }

    async fn run(self, cx: ActivityContext<Latch>) -> Result<(), ActivityError> {
        cx.world().is_shut.store(self.0, Ordering::Relaxed);
        cx.world().writes.fetch_add(1, Ordering::Relaxed);
        cx.sleep(Duration::from_secs(if self.0 { 0 } else { 100 })).await;
        Ok(())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Latch>,
    ) -> Result<Option<String>, ActivityError> {
        let is_open = !cx.world().is_shut.load(Ordering::Relaxed);
        Ok(is_open.then(|| "it was opened".to_owned()))
    }
}

/// Makes three writes of 25 seconds each.
#[derive(Clone, Serialize, Deserialize)]
struct Knock {}

impl Activity for Knock {
    const NAME: ActivityName = ActivityName::new("knock");
    const EFFECT: Effect = Effect::Declare;
    type World = Latch;
    type Output = ();

    fn summary(&self) -> String {
        "knock".to_owned()
    }

    async fn run(self, cx: ActivityContext<Latch>) -> Result<(), ActivityError> {
        for _ in 0..3 {
            cx.confirm().await?;
            cx.in_time(cx.sleep(Duration::from_secs(25))).await?;
            cx.world().writes.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}

async fn knocking(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let step = ctx.run(Knock {}).timeout(MINUTE * 5);
    step.start_by(ctx.now().plus(MINUTE)).await
}

async fn checked(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let check = Touch { mode: Mode::Slow, ..touch("check") };
    ctx.run(DeclareTouch(check)).await?;
    let step = ctx.run(OnceTouch(touch("reboot")));
    step.checked(ctx.now(), MINUTE).await
}

async fn timed(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let step = ctx.run(OnceTouch(touch("reboot")));
    step.start_by(ctx.now().plus(MINUTE)).await
}

async fn keeping(ctx: WorkflowContext, (): ()) -> WorkflowResult<usize> {
    ctx.run(Shut(true)).await?;
    ctx.keep("latch", &Shut(true));
    ctx.gate(Gate::new("open", "Open it?")).await?;
    let step = ctx.run(Shut(false)).ends("latch");
    step.checked(ctx.now(), MINUTE).await?;
    ctx.stop_keeping("latch");
    Ok(ctx.undone().len())
}

/// Its step never shuts the latch again.
async fn lifting(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.keep("latch", &Shut(true));
    let step = ctx.run(Shut(false)).lifts("latch");
    let retry = RetryPolicy { initial: MINUTE * 5, ..RetryPolicy::default() };
    step.timeout(MINUTE).retry(retry).await
}

fn harness() -> (WorkerHarness, Arc<Latch>) {
    let latch = Arc::new(Latch::default());
    let harness = WorkerHarness::new(|registry| {
        registry
            .activity::<Shut>(&latch)
            .activity::<Knock>(&latch)
            .workflow("knocking", 1, knocking)
            .workflow("checked", 1, checked)
            .workflow("timed", 1, timed)
            .workflow("keeping", 1, keeping)
            .workflow("lifting", 1, lifting)
    });
    (harness, latch)
}

async fn send(handle: &WorkerHandle, run: RunId, what: Action) {
    handle.send(signed(run, what)).await.unwrap().unwrap();
}

pub fn approve(gate: &str) -> Action {
    Action::Approve { gate: gate.to_owned(), in_advance: false, seen: None, plan: None }
}

#[tokio::test(start_paused = true)]
async fn an_attempt_makes_no_further_write_after_a_pause_or_its_latest_start() {
    for (is_paused, writes) in [(true, 1), (false, 2)] {
        let (harness, latch) = harness();
        let knocks = async |handle, run| {
            tokio::time::sleep(Duration::from_secs(10)).await;
            if is_paused {
                send(&handle, run, Action::Pause).await;
            }
            tokio::time::sleep(MINUTE * 5).await;
        };
        harness.with_worker("knocking", knocks).await;
        assert_eq!(latch.writes.load(Ordering::Relaxed), writes, "{is_paused}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_step_does_not_start_on_checks_from_before_a_long_pause() {
    for (pause, ending, touched) in [(30, "completed", 2), (90, "failed: reboot: the checks", 1)] {
        let (harness, _) = harness();
        let paused = async |handle, run| {
            send(&handle, run, Action::Pause).await;
            tokio::time::sleep(Duration::from_secs(pause)).await;
            send(&handle, run, Action::Unpause).await;
            tokio::time::sleep(MINUTE).await;
            run
        };
        let state = harness.state(harness.with_worker("checked", paused).await);
        assert!(state.starts_with(ending), "{state}");
        assert_eq!(harness.touched().len(), touched);
    }
}

#[tokio::test(start_paused = true)]
async fn an_attempt_in_doubt_is_checked_and_not_made_late_or_after_a_cancel() {
    let check = async |mode, away: u32, cancels: bool, ending: &str, touched: usize| {
        let (harness, _) = harness();
        harness.world.set_once(mode);
        let run = harness.start_and_kill("timed").await;
        tokio::time::sleep(MINUTE * away).await;
        if cancels {
            harness.try_send(run, Action::Cancel).unwrap();
        }
        harness.resume().await;
        let state = harness.state(run);
        assert!(state.starts_with(ending), "{state}");
        assert_eq!(harness.touched().len(), touched);
    };
    check(Mode::HangAfter, 5, false, "completed", 1).await;
    check(Mode::HangBefore, 0, false, "completed", 1).await;
    check(Mode::HangBefore, 5, false, "failed: reboot: its latest", 0).await;
    check(Mode::HangBefore, 0, true, "cancelled", 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_kept_change_is_restored_in_a_paused_run_and_recorded_within_bounds() {
    let (harness, latch) = harness();
    let meddled = async |handle, run| {
        tokio::time::sleep(MINUTE).await;
        send(&handle, run, Action::Pause).await;
        for _ in 0..10 {
            latch.is_shut.store(false, Ordering::Relaxed);
            tokio::time::sleep(MINUTE * 2).await;
            assert!(latch.is_shut.load(Ordering::Relaxed));
        }
        send(&handle, run, Action::Unpause).await;
        send(&handle, run, approve("open")).await;
        tokio::time::sleep(MINUTE * 5).await;
        run
    };
    let run = harness.with_worker("keeping", meddled).await;
    assert_eq!(harness.state(run), "completed 2");
    assert!(!latch.is_shut.load(Ordering::Relaxed), "its step ends it");
    assert_eq!(latch.writes.load(Ordering::Relaxed), 12);
}

#[tokio::test(start_paused = true)]
async fn a_kept_change_is_restored_while_its_run_hibernates() {
    let (harness, latch) = harness();
    let sleeper = HibernatingRun::start(&harness, "keeping").await;
    latch.is_shut.store(false, Ordering::Relaxed);
    tokio::time::sleep(MINUTE * 2).await;
    assert!(latch.is_shut.load(Ordering::Relaxed));
    assert_eq!(sleeper.calls(), "wake", "it records that, and never rests");
    sleeper.approve("open").await;
    sleeper.worker.await.unwrap().unwrap();
    assert_eq!(harness.state(sleeper.run), "completed 1");
    assert!(!latch.is_shut.load(Ordering::Relaxed), "its step ends it");
}

#[tokio::test(start_paused = true)]
async fn a_pause_during_the_step_that_ends_a_change_does_not_bring_it_back() {
    let (harness, latch) = harness();
    let paused = async |handle, run| {
        tokio::time::sleep(MINUTE).await;
        send(&handle, run, approve("open")).await;
        tokio::time::sleep(MINUTE).await;
        send(&handle, run, Action::Pause).await;
        tokio::time::sleep(MINUTE * 5).await;
    };
    harness.with_worker("keeping", paused).await;
    assert!(!latch.is_shut.load(Ordering::Relaxed));
}

#[tokio::test(start_paused = true)]
async fn a_lifted_change_is_back_when_its_attempt_fails_or_the_worker_stops() {
    let (harness, latch) = harness();
    let is_shut = || latch.is_shut.load(Ordering::Relaxed);
    let watched = async |_, _| {
        tokio::time::sleep(MINUTE / 2).await;
        assert!(!is_shut(), "the attempt has lifted it");
        tokio::time::sleep(Duration::from_secs(31)).await;
        assert!(is_shut(), "the attempt has timed out");
        while is_shut() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    harness.with_worker("lifting", watched).await;
    assert!(is_shut(), "the worker has stopped");
}

/// Its history may come from a replica that is behind.
#[tokio::test(start_paused = true)]
async fn a_run_that_a_worker_finds_paused_restores_nothing() {
    let (harness, latch) = harness();
    let run = harness.start("keeping").await;
    harness.override_as(run, Action::Pause).unwrap();
    latch.is_shut.store(false, Ordering::Relaxed);
    let noted = async |handle, _| {
        let text = "look first".to_owned();
        send(&handle, run, Action::Note { text }).await;
        tokio::time::sleep(MINUTE * 5).await;
    };
    harness.with_worker("timed", noted).await;
    assert!(!latch.is_shut.load(Ordering::Relaxed));
}

#[tokio::test(start_paused = true)]
async fn a_change_undone_without_a_worker_stops_the_step_that_relies_on_it() {
    let (harness, latch) = harness();
    let run = harness.start("keeping").await;
    latch.is_shut.store(false, Ordering::Relaxed);
    harness.send(run, approve("open")).await;
    assert_eq!(harness.state(run), "failed: set the latch: it was opened");
    assert!(latch.is_shut.load(Ordering::Relaxed));
}

#[tokio::test(start_paused = true)]
async fn an_open_run_takes_a_patch_from_its_next_pass_on() {
    async fn rounds(ctx: WorkflowContext, is_patched: bool) -> WorkflowResult<()> {
        for round in ["1", "2", "3"] {
            if is_patched && ctx.patched_onward("more") {
                ctx.run(DeclareTouch(touch(round))).await?;
            }
            ctx.gate(Gate::new(round, "Go on?")).await?;
        }
        Ok(())
    }
    let (harness, _) = harness();
    let old = harness.with_workflow("rounds", |ctx, ()| rounds(ctx, false));
    let new = harness.with_workflow("rounds", |ctx, ()| rounds(ctx, true));
    let run = old.start("rounds").await;
    for round in ["1", "2", "3"] {
        new.send(run, approve(round)).await;
    }
    assert_eq!(new.state(run), "completed null");
    assert_eq!(new.touched(), ["2", "3"]);
    let records = new.records(run).into_iter();
    let markers = records.filter(|it| matches!(it.event, Event::PatchMarked { .. }));
    assert_eq!(markers.count(), 1);
}
