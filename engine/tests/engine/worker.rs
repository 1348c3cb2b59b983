//! The worker on virtual time and a journal in memory: commits, retries, doubt, cancellation,
//! gates.

use std::time::Duration;

use windlass_engine::control::Action;
use windlass_engine::{Gate, RetryPolicy, WorkflowContext, WorkflowError, WorkflowResult};

use crate::support::{
    DeclareTouch, IrreversibleTouch, Mode, OnceTouch, Touch, Wait, WorkerHarness, touch,
};

async fn three(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    for name in ["a", "b", "c"] {
        ctx.run(DeclareTouch(touch(name))).await?;
    }
    Ok(3)
}

async fn sleeper(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.sleep(Duration::from_hours(720)).await?;
    ctx.run(DeclareTouch(touch("late"))).await.map(drop)
}

async fn gated(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
    let yes = ctx.gate(Gate::new("go", "Shall it?")).await?;
    ctx.run(IrreversibleTouch(touch("x"))).approved(&yes).await?;
    Ok(yes.by)
}

async fn unapproved(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.run(IrreversibleTouch(touch("x"))).await.map(drop)
}

async fn once(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    ctx.run(OnceTouch(touch("kick"))).await
}

async fn slow_then_once(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    ctx.run(DeclareTouch(Touch { mode: Mode::Slow, ..touch("slow") })).await?;
    ctx.run(OnceTouch(touch("kick"))).await
}

async fn impatient(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let few = RetryPolicy { attempts: 3, ..RetryPolicy::default() };
    ctx.run(Wait { seconds: 3600 }).timeout(Duration::from_secs(60)).retry(few).await
}

async fn heartbeating(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    ctx.run(Wait { seconds: 3600 })
        .timeout(Duration::from_secs(7200))
        .heartbeat(Duration::from_secs(90))
        .await
}

async fn careful(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.hold("pool/worker/paused", "unpause pool worker", &false)?;
    ctx.run(DeclareTouch(touch("pause"))).await?;
    let waited = ctx.run(Wait { seconds: 3600 }).timeout(Duration::from_secs(7200)).await;
    ctx.run(DeclareTouch(touch("unpause"))).await?;
    ctx.mark_reverted("pool/worker/paused");
    waited.map(drop)
}

async fn signalled(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let first = ctx.signal::<u32>("number").await?;
    let second = ctx.signal::<u32>("number").await?;
    Ok(first * 10 + second)
}

async fn patient(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
    match ctx
        .race(
            ctx.run(Wait { seconds: 3600 }).timeout(Duration::from_secs(7200)),
            ctx.sleep(Duration::from_secs(60)),
        )
        .await
    {
        windlass_engine::Either::First(_) => Ok("waited".to_owned()),
        windlass_engine::Either::Second(timer) => timer.map(|()| "gave up".to_owned()),
    }
}

async fn refused(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    match ctx.run(DeclareTouch(Touch { mode: Mode::Refused, ..touch("x") })).await {
        Err(WorkflowError::Activity { error, .. }) => {
            Err(WorkflowError::Failed(format!("gave up: {}", error.code)))
        }
        other => other.map(drop),
    }
}

fn harness() -> WorkerHarness {
    WorkerHarness::new(|registry| {
        registry
            .workflow("three", 1, three)
            .workflow("sleeper", 1, sleeper)
            .workflow("gated", 1, gated)
            .workflow("unapproved", 1, unapproved)
            .workflow("once", 1, once)
            .workflow("slow-then-once", 1, slow_then_once)
            .workflow("impatient", 1, impatient)
            .workflow("heartbeating", 1, heartbeating)
            .workflow("careful", 1, careful)
            .workflow("told", 1, signalled)
            .workflow("patient", 1, patient)
            .workflow("refused", 1, refused)
    })
}

#[tokio::test(start_paused = true)]
async fn a_result_and_the_next_intent_share_one_commit() {
    let harness = harness();
    let run = harness.start("three").await;
    assert_eq!(harness.state(run), "completed 3");
    assert_eq!(harness.touched(), ["a", "b", "c"]);
    // One for the start with the first intent, then one per step.
    assert_eq!(harness.commits(), 4);
    insta::assert_snapshot!(harness.history(run), @"
    RunStarted
    ActivityScheduled #0
    ActivityCompleted #0
    ActivityScheduled #1
    ActivityCompleted #1
    ActivityScheduled #2
    ActivityCompleted #2
    RunCompleted
    ");
}

#[tokio::test(start_paused = true)]
async fn a_month_passes_in_no_time_and_costs_two_events() {
    let harness = harness();
    let run = harness.start("sleeper").await;
    assert_eq!(harness.state(run), "completed null");
    assert_eq!(harness.elapsed_days(), 30);
    assert_eq!(harness.history(run).lines().filter(|line| line.starts_with("Timer")).count(), 2);
}

#[tokio::test(start_paused = true)]
async fn nothing_happens_that_is_not_on_record() {
    for crash_at in 1..=4 {
        let harness = harness().crash_at_append(crash_at);
        harness.start("three").await;
        // The failed append carried the next step's intent, so that step did not run.
        assert_eq!(harness.touched().len() as u64, crash_at - 1, "crash at append {crash_at}");
    }
}

#[tokio::test(start_paused = true)]
async fn exhausted_retries_park_until_a_user_resumes() {
    let harness = harness();
    let run = harness.start("impatient").await;
    assert_eq!(harness.state(run), "parked: wait 3600 s: timed out after 60 s (3 attempts)");
    insta::assert_snapshot!(harness.history(run), @"
    RunStarted
    ActivityScheduled #0
    ActivityRetryScheduled #0
    ActivityStarted #0
    ActivityRetryScheduled #0
    ActivityStarted #0
    RunParked
    ");
    harness.world.make_quick();
    harness.send(run, Action::Unpark).await;
    assert_eq!(harness.state(run), "completed 4");
}

#[tokio::test(start_paused = true)]
async fn a_silent_attempt_is_aborted() {
    let harness = harness();
    harness.world.stop_heartbeats();
    let run = harness.start("heartbeating").await;
    assert!(
        harness.state(run).starts_with("parked: wait 3600 s: no sign of progress for 90 s"),
        "{}",
        harness.state(run)
    );
    let talking = self::harness();
    let run = talking.start("heartbeating").await;
    assert_eq!(talking.state(run), "completed 1");
}

#[tokio::test(start_paused = true)]
async fn attempt_in_doubt_is_checked_and_never_repeated() {
    // Each case: the crash state, the outcome check's result, how the run continues, and the effect
    // count.
    let check = async |left: Mode, expect: &str, touched: usize| {
        let harness = harness();
        harness.world.set_once(left);
        let run = harness.start_and_kill("once").await;
        harness.resume().await;
        assert_eq!(harness.state(run), expect, "{left:?}");
        assert_eq!(harness.touched().len(), touched, "{left:?}");
        harness.history(run)
    };
    let happened = check(Mode::HangAfter, "completed 1", 1).await;
    assert!(happened.contains("ActivityInDoubt #0\nActivityCompleted #0"), "{happened}");
    let not = check(Mode::HangBefore, "completed 2", 1).await;
    assert!(
        not.contains(
            "ActivityInDoubt #0\nActivityProbed #0\nActivityStarted #0\nActivityCompleted #0"
        ),
        "{not}"
    );
    check(Mode::HangBlind, "parked: kick: in doubt: the world is dark", 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_reply_is_unknown_and_not_failed() {
    let check = async |mode: Mode, expect: &str, touched: usize| {
        let harness = harness();
        harness.world.set_once(mode);
        let run = harness.start("once").await;
        assert_eq!(
            (harness.state(run).as_str(), harness.touched().len()),
            (expect, touched),
            "{mode:?}"
        );
    };
    check(Mode::LoseReply, "completed 1", 1).await;
    check(Mode::LoseRequest, "completed 2", 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_permanent_error_reaches_the_workflow() {
    let harness = harness();
    let run = harness.start("refused").await;
    assert_eq!(harness.state(run), "failed: gave up: refused");
}

#[tokio::test(start_paused = true)]
async fn a_gate_waits_for_a_person() {
    let harness = harness();
    let run = harness.start("gated").await;
    assert_eq!(harness.state(run), "waits at go");
    let gate = || "go".to_owned();
    let refusal = harness
        .try_send(
            run,
            Action::Approve { gate: "gone".to_owned(), in_advance: false, seen: None, plan: None },
        )
        .unwrap_err();
    assert_eq!(refusal.to_string(), format!("gate gone is not open in run {run:#}; open: go"));
    harness
        .send(run, Action::Approve { gate: gate(), in_advance: false, seen: None, plan: None })
        .await;
    assert_eq!(harness.state(run), r#"completed "tester""#);
    assert_eq!(harness.touched(), ["x"]);
    let rejected = harness.start("gated").await;
    harness.send(rejected, Action::Reject { gate: gate() }).await;
    assert_eq!(harness.state(rejected), "failed: tester rejected gate go");
}

#[tokio::test(start_paused = true)]
async fn irreversible_step_needs_an_approval() {
    let harness = harness();
    let run = harness.start("unapproved").await;
    assert!(
        harness.state(run).contains("irreversible and has no recorded approval"),
        "{}",
        harness.state(run)
    );
    assert_eq!(harness.touched(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn cancelled_run_reverts_its_temporary_changes() {
    let harness = harness();
    let run = harness.start_and_kill("careful").await;
    assert_eq!(harness.held(run), ["pool/worker/paused"]);
    harness.send(run, Action::Cancel).await;
    assert_eq!(harness.state(run), "cancelled: cancelled");
    assert_eq!(harness.touched(), ["pause", "unpause"]);
    assert_eq!(harness.held(run), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn signals_are_buffered_in_order_until_awaited() {
    let harness = harness();
    let run = harness.start("told").await;
    for number in [4, 2] {
        let payload = windlass_engine::Json::of(&number).unwrap();
        harness.send(run, Action::Signal { signal: "number".to_owned(), payload }).await;
    }
    assert_eq!(harness.state(run), "completed 42");
}

#[tokio::test(start_paused = true)]
async fn the_loser_of_a_race_is_aborted() {
    let harness = harness();
    let run = harness.start("patient").await;
    assert_eq!(harness.state(run), r#"completed "gave up""#);
    assert_eq!(harness.elapsed().as_secs(), 60);
}

#[tokio::test(start_paused = true)]
async fn mismatched_code_parks_the_run_and_old_code_resumes_it() {
    let harness = harness();
    let run = harness.start_and_kill("careful").await;
    let before = harness.history(run);
    let changed = harness.with_workflow("careful", three);
    changed.resume().await;
    assert!(
        changed
            .state(run)
            .contains("this build of the workflow no longer matches event 2 of the history"),
        "{}",
        changed.state(run)
    );
    assert!(harness.history(run).starts_with(&before));
    harness.resume().await;
    assert_eq!(harness.state(run), "completed null");
}

#[tokio::test(start_paused = true)]
async fn a_stop_lets_a_change_finish_and_begins_nothing_new() {
    let harness = harness();
    let run = harness.start_and_stop("slow-then-once").await;
    assert_eq!(harness.history(run), "RunStarted\nActivityScheduled #0\nActivityCompleted #0");
    harness.resume().await;
    assert_eq!(
        (harness.state(run).as_str(), harness.touched()),
        ("completed 1", vec!["slow".to_owned(), "kick".to_owned()])
    );
    assert!(!harness.history(run).contains("InDoubt"));
}

#[tokio::test(start_paused = true)]
async fn many_runs_share_their_commits() {
    let harness = harness();
    harness.start_many("three", 100).await;
    assert_eq!(harness.touched().len(), 300);
    assert!(harness.commits() < 40, "{} commits for a hundred runs", harness.commits());
}
