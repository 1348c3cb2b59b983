//! The check before each write: a person's newest word holds.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use windlass_engine::control::Action;
use windlass_engine::{
    Either, Event, Gate, Json, PendingWrite, Permission, Permit, RetryPolicy, WorkflowContext,
    WorkflowError, WorkflowResult,
};

use crate::expiry::approve;
use crate::support::{DeclareTouch, Mode, OnceTouch, WorkerHarness, signed, touch};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

async fn gate_then_write(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.gate(Gate::new("go", "Go?")).await?;
    let mut write = ctx.run(OnceTouch(touch("reboot")));
    let outcome = (&mut write).await;
    if write.has_not_begun() {
        ctx.run(DeclareTouch(touch("clean up"))).await?;
    }
    outcome.map(drop)
}

async fn gate_then_gate(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.gate(Gate::new("go", "Go?")).await?;
    ctx.gate(Gate::new("again", "Really?")).await.map(drop)
}

async fn gate_then_timer(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    ctx.gate(Gate::new("go", "Go?")).await?;
    ctx.sleep(HOUR * 100).await
}

/// Swallows the cancellation, as a careless procedure would.
async fn careless(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let ctx = ctx.stopping_at_cancel();
    let _ = ctx.gate(Gate::new("go", "Go?")).await;
    let write = ctx.run(DeclareTouch(touch("write"))).await;
    ctx.run(DeclareTouch(touch("revert"))).reverts().await?;
    write.map(drop)
}

async fn strict(ctx: WorkflowContext, (): ()) -> WorkflowResult<bool> {
    let mut write = ctx.stopping_at_cancel().run(DeclareTouch(touch("write")));
    let outcome = (&mut write).await;
    Ok(outcome == Err(WorkflowError::Cancelled) && !write.has_not_begun())
}

async fn write_and_revert(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
    let write = ctx.run(OnceTouch(touch("write"))).retry(RetryPolicy::NEVER);
    let outcome = write.await;
    ctx.run(DeclareTouch(touch("revert"))).reverts().await?;
    outcome.map(drop)
}

async fn relying_on_signals(ctx: WorkflowContext, (): ()) -> WorkflowResult<u32> {
    let write = ctx.run(OnceTouch(touch("write")));
    write.unless_signalled("news", 0).await
}

async fn woken(ctx: WorkflowContext, (): ()) -> WorkflowResult<usize> {
    match ctx.race(ctx.sleep(HOUR), ctx.more_unread("news", 0)).await {
        Either::First(slept) => slept.map(|()| 0),
        Either::Second(()) => Ok(ctx.unread("news").len()),
    }
}

/// Gives these answers in turn, each after ten seconds, and then grants everything.
struct Scripted(Arc<Mutex<Vec<Permission>>>);

impl Permit for Scripted {
    fn check<'a>(&'a self, _: &'a PendingWrite) -> BoxFuture<'a, Permission> {
        Box::pin(async {
            tokio::time::sleep(Duration::from_secs(10)).await;
            self.0.lock().pop().unwrap_or(Permission::Granted)
        })
    }
}

fn harness(answers: Option<Vec<Permission>>) -> WorkerHarness {
    WorkerHarness::new(|mut registry| {
        if let Some(answers) = answers {
            registry = registry.permit(Scripted(Arc::new(Mutex::new(answers))));
        }
        registry
            .workflow("gate-then-write", 1, gate_then_write)
            .workflow("gate-then-gate", 1, gate_then_gate)
            .workflow("gate-then-timer", 1, gate_then_timer)
            .workflow("careless", 1, careless)
            .workflow("strict", 1, strict)
            .workflow("write-and-revert", 1, write_and_revert)
            .workflow("relying-on-signals", 1, relying_on_signals)
            .workflow("woken", 1, woken)
    })
}

fn news() -> Action {
    Action::Signal { signal: "news".to_owned(), payload: Json::null() }
}

#[tokio::test(start_paused = true)]
async fn a_cancel_ends_what_an_approval_without_a_worker_was_to_start() {
    let cases: [(&str, &[&str]); 3] =
        [("gate-then-write", &["clean up"]), ("gate-then-gate", &[]), ("gate-then-timer", &[])];
    for (workflow, touched) in cases {
        let harness = harness(None);
        let run = harness.start(workflow).await;
        harness.try_send(run, approve("go")).unwrap();
        harness.send(run, Action::Cancel).await;
        assert_eq!(harness.state(run), "cancelled: cancelled", "{workflow}");
        assert_eq!(harness.touched(), touched);
        assert!(harness.elapsed() < MINUTE, "{workflow}");
        let replayed = windlass_engine::replay(harness.records(run), harness.registry());
        assert!(replayed.is_ok(), "{workflow}: {replayed:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancel_ends_what_was_approved_in_a_paused_run() {
    let harness = harness(None);
    let person = async |handle: windlass_engine::WorkerHandle, run| {
        for what in [Action::Pause, approve("go"), Action::Cancel] {
            handle.send(signed(run, what)).await.unwrap().unwrap();
        }
        tokio::time::sleep(MINUTE).await;
        run
    };
    let run = harness.with_worker("gate-then-write", person).await;
    assert_eq!(harness.state(run), "cancelled: cancelled");
    assert_eq!(harness.touched(), ["clean up"]);
}

#[tokio::test(start_paused = true)]
async fn a_request_in_the_commit_of_a_step_comes_before_it() {
    let cancelled = harness(None);
    let run = cancelled.start_and_send("write-and-revert", vec![Action::Cancel]);
    let run = run.await;
    assert_eq!(cancelled.state(run), "cancelled: cancelled");
    assert_eq!(cancelled.touched(), ["revert"]);

    let paused = harness(None);
    let run = paused.start_and_send("write-and-revert", vec![Action::Pause]);
    let run = run.await;
    assert_eq!(paused.touched(), [""; 0]);
    paused.send(run, Action::Unpause).await;
    assert_eq!(paused.touched(), ["write", "revert"]);
}

#[tokio::test(start_paused = true)]
async fn only_reverts_follow_a_cancel_that_the_workflow_has_swallowed() {
    let harness = harness(None);
    let run = harness.start("careless").await;
    harness.send(run, Action::Cancel).await;
    assert_eq!(harness.state(run), "cancelled: cancelled");
    assert_eq!(harness.touched(), ["revert"]);
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_a_crash_cut_short_is_not_repeated_after_a_cancel() {
    let harness = harness(None);
    harness.world.set_once(Mode::HangBefore);
    let run = harness.start_and_kill("strict").await;
    harness.send(run, Action::Cancel).await;
    assert_eq!(harness.state(run), "completed true", "it may have begun");
    assert_eq!(harness.touched(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_postponed_write_uses_up_no_retry() {
    let later = Permission::Postponed("the clock is wrong".to_owned());
    let harness = harness(Some(vec![later; 20]));
    let run = harness.start("write-and-revert").await;
    assert_eq!(harness.state(run), "completed null");
    assert_eq!(harness.touched(), ["write", "revert"]);
    let postponed = harness.history(run).matches("RetryScheduled").count();
    assert_eq!(postponed, 20);
}

#[tokio::test(start_paused = true)]
async fn a_stop_from_outside_is_recorded_in_the_name_of_that_person() {
    let stopped = Permission::Stopped { by: "ana".to_owned(), reason: Some("freeze".to_owned()) };
    let harness = harness(Some(vec![stopped; 2]));
    let run = harness.start("write-and-revert").await;
    assert_eq!(harness.state(run), "cancelled: cancelled");
    assert_eq!(harness.touched(), ["revert"]);
    let cancel = Event::CancelRequested { by: "ana".to_owned(), reason: Some("freeze".to_owned()) };
    assert!(harness.records(run).iter().any(|it| it.event == cancel));
}

#[tokio::test(start_paused = true)]
async fn a_request_that_arrives_while_a_permit_is_asked_comes_first() {
    let cases = [
        ("write-and-revert", Action::Cancel, "cancelled", 1),
        ("write-and-revert", Action::Pause, "paused", 0),
        ("relying-on-signals", news(), "failed: write: the run got", 0),
    ];
    for (workflow, what, state, reverts) in cases {
        let harness = harness(Some(Vec::new()));
        let person = async |handle: windlass_engine::WorkerHandle, run| {
            tokio::time::sleep(Duration::from_secs(5)).await;
            handle.send(signed(run, what)).await.unwrap().unwrap();
            tokio::time::sleep(HOUR).await;
            run
        };
        let run = harness.with_worker(workflow, person).await;
        let found = harness.state(run);
        assert!(found.starts_with(state), "{found}");
        assert_eq!(harness.touched(), ["revert"; 1][..reverts]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unread_signal_ends_a_wait_and_stays_unread() {
    let harness = harness(None);
    let run = harness.start_and_stop("woken").await;
    harness.send(run, news()).await;
    assert_eq!(harness.state(run), "completed 1");
    assert!(harness.elapsed() < MINUTE);
}

/// Catches: the limit is ignored; a write is checked before it waits for its turn.
#[tokio::test(start_paused = true)]
async fn limited_writes_take_turns_and_are_checked_at_their_turn() {
    async fn five_writes(ctx: WorkflowContext, (): ()) -> WorkflowResult<()> {
        let write = |name| ctx.run(DeclareTouch(touch(name)));
        let outcomes = ctx.all(["a", "b", "c", "d", "e"].map(write)).await;
        outcomes.into_iter().try_for_each(|it| it.map(drop))
    }
    let harness = WorkerHarness::new(|registry| {
        registry.permit(Scripted(Arc::default())).writes_at_once(2.try_into().unwrap()).workflow(
            "five-writes",
            1,
            five_writes,
        )
    });
    let person = async |handle: windlass_engine::WorkerHandle, run| {
        tokio::time::sleep(Duration::from_secs(15)).await;
        let cancel = handle.send(signed(run, Action::Cancel));
        cancel.await.unwrap().unwrap();
        tokio::time::sleep(MINUTE).await;
    };
    harness.with_worker("five-writes", person).await;
    let mut touched = harness.touched();
    touched.sort();
    assert_eq!(touched, ["a", "b"]);
}
