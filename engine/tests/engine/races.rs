//! `ctx.race` and `ctx.timeout` never abandon a step whose outcome is open.

use std::time::Duration;

use windlass_engine::control::Action;
use windlass_engine::{
    CommandId, Either, Event, Gate, Record, RunId, WorkflowContext, WorkflowResult, replay,
};

use crate::support::{DeclareTouch, IrreversibleTouch, Mode, OnceTouch, WorkerHarness, touch};

const SECOND: Duration = Duration::from_secs(1);

/// Kicks a member, and would then do more.
async fn kick(ctx: &WorkflowContext) -> WorkflowResult<u32> {
    ctx.run(OnceTouch(touch("kick"))).await?;
    ctx.run(OnceTouch(touch("more"))).await
}

async fn go_on(ctx: &WorkflowContext) -> WorkflowResult<()> {
    // Its due time depends on the event that ended the race.
    ctx.sleep(SECOND).await?;
    ctx.run(DeclareTouch(touch("next"))).await.map(drop)
}

async fn race(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.race(kick(&ctx), ctx.sleep(SECOND)).await;
    go_on(&ctx).await
}

async fn nested(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let inner = ctx.race(ctx.sleep(SECOND / 2), kick(&ctx));
    ctx.race(inner, ctx.sleep(SECOND)).await;
    go_on(&ctx).await
}

/// The step starts before its timeout does.
async fn late_timeout(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let mut work = Box::pin(kick(&ctx));
    if let Either::Second(_) = ctx.race(&mut work, ctx.sleep(SECOND / 2)).await {
        ctx.timeout(SECOND / 2, work).await?;
    }
    go_on(&ctx).await
}

async fn irreversible(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let approval = ctx.gate(Gate::new("go", "Go?")).await?;
    let step = ctx.run(IrreversibleTouch(touch("kick")));
    ctx.race(step.approved(&approval), ctx.sleep(SECOND)).await;
    go_on(&ctx).await
}

async fn lent(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let mut step = ctx.run(OnceTouch(touch("kick")));
    ctx.race(&mut step, ctx.sleep(SECOND)).await;
    ctx.run(DeclareTouch(touch("next"))).await?;
    step.await
}

async fn lost_at_once(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.race(kick(&ctx), async {}).await;
    go_on(&ctx).await
}

/// Both timers fire in one commit, so the step loses between its record and its start.
async fn lost_when_scheduled(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let late = async {
        ctx.sleep(SECOND).await?;
        kick(&ctx).await
    };
    ctx.race(late, ctx.sleep(SECOND)).await;
    go_on(&ctx).await
}

fn harness(mode: Mode) -> WorkerHarness {
    let harness = WorkerHarness::new(|registry| {
        registry
            .workflow("race", 1, race)
            .workflow("nested", 1, nested)
            .workflow("late-timeout", 1, late_timeout)
            .workflow("irreversible", 1, irreversible)
            .workflow("lent", 1, lent)
            .workflow("lost-at-once", 1, lost_at_once)
            .workflow("lost-when-scheduled", 1, lost_when_scheduled)
    });
    harness.world.set_once(mode);
    harness
}

fn assert_every_prefix_replays(harness: &WorkerHarness, records: &[Record]) {
    for end in 1..=records.len() {
        replay(records[..end].to_vec(), harness.registry()).unwrap();
    }
}

/// The first step has an outcome on record before the next is scheduled, and it is true.
fn assert_settled(harness: &WorkerHarness, run: RunId) {
    let history = harness.history(run);
    assert_eq!(harness.state(run), "completed null", "{history}");
    let records = harness.records(run);
    let mut open = None;
    for record in &records {
        match &record.event {
            Event::ActivityScheduled { command, .. } => {
                assert_eq!(open.replace(*command), None, "{history}");
            }
            Event::ActivityCompleted { .. } | Event::ActivityFailed { .. } => open = None,
            _ => {}
        }
    }
    let mut touched = harness.touched();
    // It is safe to repeat, and a crash may do that.
    touched.retain(|name| name != "next");
    let has_happened = history.matches("ActivityCompleted").count() == 2;
    assert_eq!(touched, Vec::from_iter(has_happened.then_some("kick")));
    assert_every_prefix_replays(harness, &records);
}

#[tokio::test(start_paused = true)]
async fn the_loser_gets_its_outcome_and_no_further_attempt_whatever_append_fails() {
    for workflow in ["race", "nested", "late-timeout"] {
        for (mode, expect) in [
            (Mode::Slow, &["kick", "next"][..]),
            (Mode::HangAfter, &["kick", "next"]),
            (Mode::LoseReply, &["kick", "next"]),
            (Mode::HangBefore, &["next"]),
            (Mode::LoseRequest, &["next"]),
        ] {
            let calm = harness(mode);
            let run = calm.start(workflow).await;
            assert_eq!(calm.touched(), expect, "{workflow}, {mode:?}");
            assert_settled(&calm, run);
            for append in 2..=calm.commits() {
                let crashing = harness(mode).crash_at_append(append);
                let run = crashing.start(workflow).await;
                let restarted = crashing.without_crash();
                restarted.resume().await;
                assert_settled(&restarted, run);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_killed_loser_gets_an_outcome_check() {
    for (mode, expect) in [(Mode::HangAfter, &["kick", "next"][..]), (Mode::HangBefore, &["next"])]
    {
        let harness = harness(mode);
        let run = harness.start_and_kill("race").await;
        harness.resume().await;
        assert_eq!(harness.touched(), expect);
        assert_settled(&harness, run);
    }
}

#[tokio::test(start_paused = true)]
async fn an_irreversible_loser_is_awaited_too() {
    let harness = harness(Mode::Slow);
    let run = harness.start("irreversible").await;
    let approve =
        Action::Approve { gate: "go".to_owned(), in_advance: false, seen: None, plan: None };
    harness.send(run, approve).await;
    assert_eq!(harness.touched(), ["kick", "next"]);
    assert_settled(&harness, run);
}

#[tokio::test(start_paused = true)]
async fn a_loser_in_doubt_parks_the_run_and_does_not_swallow_its_cancellation() {
    let harness = harness(Mode::HangBlind);
    let run = harness.start("race").await;
    assert_eq!(harness.state(run), "parked: kick: in doubt: the world is dark");
    harness.send(run, Action::Cancel).await;
    assert!(harness.state(run).starts_with("cancelled"));
    assert_eq!(harness.touched(), ["kick"]);
}

#[tokio::test(start_paused = true)]
async fn a_lent_step_does_not_hold_up_the_race() {
    let harness = harness(Mode::Slow);
    let run = harness.start("lent").await;
    assert_eq!(harness.touched(), ["next", "kick"]);
    assert_eq!(harness.state(run), "completed 1");
}

#[tokio::test(start_paused = true)]
async fn a_step_that_loses_before_its_start_never_starts() {
    let harness = harness(Mode::Plain);
    let run = harness.start("lost-at-once").await;
    assert_eq!(harness.touched(), ["next"]);
    assert_eq!(harness.state(run), "completed null");
}

#[tokio::test(start_paused = true)]
async fn a_scheduled_step_that_loses_before_its_start_never_starts() {
    let harness = harness(Mode::Plain);
    let run = harness.start("lost-when-scheduled").await;
    assert!(harness.history(run).contains("ActivityFailed"));
    assert_eq!(harness.touched(), ["next"]);
    assert_settled(&harness, run);
}

#[tokio::test(start_paused = true)]
async fn a_history_in_which_the_loser_was_cancelled_still_replays() {
    // What `ctx.race` did in 0.1.
    let former = async |ctx: WorkflowContext, (): ()| {
        let mut work = Box::pin(kick(&ctx));
        ctx.race(&mut work, ctx.sleep(SECOND)).await;
        drop(work);
        go_on(&ctx).await
    };
    let current = harness(Mode::Slow);
    let run = current.with_workflow("race", former).start("race").await;
    let records = current.records(run);
    let cancelled = Event::CommandCancelled { command: CommandId(2), target: CommandId(0) };
    assert!(records.iter().any(|record| record.event == cancelled));
    assert_eq!(current.state(run), "completed null");
    assert_every_prefix_replays(&current, &records);
}
