//! Mismatch messages: both source locations, the field, and the next command.
//!
//! Catches: inputs, effect classes, due times, prior values or ends are not compared; commands
//! match in any order.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use windlass_engine::{
    CommandId, Either, Event, Gate, Json, Registry, Timestamp, WorkflowContext, WorkflowError,
    WorkflowResult, replay,
};

use crate::replay::support::{Echo, History, echo, without_lines};

/// The message from replaying a history with this function.
fn mismatch_text<F, Fut>(history: History, now: F) -> String
where
    F: Fn(WorkflowContext, ()) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = WorkflowResult<String>> + Send + 'static,
{
    let registry = Registry::new().workflow("talk", 2, now).activity::<Echo>(&Arc::new(()));
    match replay(history.0, &registry) {
        Err(mismatch) => without_lines(&mismatch.message),
        Ok(step) => panic!("it replays, and asks for {:?}", step.asked),
    }
}

fn talk() -> History {
    History::of("talk")
}

fn command(number: u32) -> CommandId {
    CommandId(number)
}

fn old_place() -> String {
    "old.rs:9".to_owned()
}

async fn one_then_two(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
    ctx.run(echo("one")).await?;
    ctx.run(echo("two")).await
}

async fn both(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
    let words: WorkflowResult<Vec<String>> =
        ctx.all([ctx.run(echo("a")), ctx.run(echo("b"))]).await.into_iter().collect();
    ctx.run(echo(&words?.concat())).await
}

async fn first_of_two(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
    match ctx.race(ctx.run(echo("a")), ctx.run(echo("b"))).await {
        Either::First(word) | Either::Second(word) => ctx.run(echo(&word?)).await,
    }
}

#[test]
fn a_changed_order() {
    insta::assert_snapshot!(mismatch_text(talk().asked(0, "b").asked(1, "a"), both));
}

#[test]
fn a_changed_kind() {
    let timer = Event::TimerStarted {
        command: command(0),
        due_at: Timestamp::from_micros(5),
        site: old_place(),
        why: None,
    };
    insta::assert_snapshot!(mismatch_text(talk().then(timer), one_then_two));
}

#[test]
fn a_changed_name() {
    let mut history = talk().asked(0, "one");
    if let Event::ActivityScheduled { activity, .. } = &mut history.0[1].event {
        "shout".clone_into(activity);
    }
    insta::assert_snapshot!(mismatch_text(history, one_then_two));
}

#[test]
fn a_changed_class() {
    let mut history = talk().asked(0, "one");
    if let Event::ActivityScheduled { class, .. } = &mut history.0[1].event {
        *class = windlass_engine::Effect::Once;
    }
    insta::assert_snapshot!(mismatch_text(history, one_then_two));
}

#[test]
fn a_changed_input() {
    insta::assert_snapshot!(mismatch_text(
        talk().asked(0, "one").answered(0, "ONE").asked(1, "three"),
        one_then_two
    ));
}

#[test]
fn a_command_that_is_missing() {
    insta::assert_snapshot!(mismatch_text(talk().asked(0, "one").asked(1, "two"), one_then_two));
}

#[test]
fn a_command_that_is_missing_at_the_end() {
    let history =
        talk().asked(0, "one").answered(0, "1").asked(1, "two").answered(1, "2").asked(2, "three");
    insta::assert_snapshot!(mismatch_text(history, one_then_two));
}

#[test]
fn an_extra_command() {
    let gate = Event::GateOpened {
        command: command(1),
        gate: "go".to_owned(),
        text: String::new(),
        site: old_place(),
    };
    insta::assert_snapshot!(mismatch_text(talk().asked(0, "a").then(gate), both));
}

#[test]
fn an_extra_command_at_the_end() {
    let done = Event::RunCompleted { output: Json::null() };
    insta::assert_snapshot!(mismatch_text(
        talk().asked(0, "one").answered(0, "1").then(done),
        one_then_two
    ));
}

#[test]
fn an_end_that_the_code_does_not_reach() {
    let done = Event::RunCompleted { output: Json::null() };
    insta::assert_snapshot!(mismatch_text(talk().asked(0, "one").then(done), one_then_two));
}

#[test]
fn a_changed_end() {
    async fn gives_up(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
        ctx.run(echo("one")).await?;
        Err(WorkflowError::Failed("enough".to_owned()))
    }
    let history = || talk().asked(0, "one").answered(0, "1");
    insta::assert_snapshot!(
        "good_end_is_bad",
        mismatch_text(history().then(Event::RunCompleted { output: Json::null() }), gives_up)
    );
    let failed = Event::RunFailed { error: "too much".to_owned() };
    insta::assert_snapshot!(
        "bad_end_is_good",
        mismatch_text(history().then(failed), async |ctx: WorkflowContext, ()| ctx
            .run(echo("one"))
            .await)
    );
}

#[test]
fn an_extra_cancellation() {
    insta::assert_snapshot!(mismatch_text(
        talk().asked(0, "a").asked(1, "b").answered(1, "B").asked(2, "B"),
        first_of_two
    ));
}

#[test]
fn a_missing_cancellation() {
    let given_up = Event::CommandCancelled { command: command(2), target: command(0) };
    insta::assert_snapshot!(mismatch_text(
        talk().asked(0, "a").asked(1, "b").answered(1, "B").then(given_up),
        both
    ));
}

#[test]
fn a_changed_gate() {
    async fn gate(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
        ctx.gate(Gate::new("proceed", "Shall it?")).await.map(|yes| yes.by)
    }
    let gone = Event::GateOpened {
        command: command(0),
        gate: "go".to_owned(),
        text: String::new(),
        site: old_place(),
    };
    insta::assert_snapshot!(mismatch_text(talk().then(gone), gate));
}

#[test]
fn a_changed_signal() {
    async fn signal(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
        ctx.signal("window").await
    }
    let other =
        Event::SignalAwaited { command: command(0), signal: "plan".to_owned(), site: old_place() };
    insta::assert_snapshot!(mismatch_text(talk().then(other), signal));
}

#[test]
fn a_changed_timer() {
    async fn sleep(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
        ctx.sleep(Duration::from_secs(60)).await.map(|()| String::new())
    }
    let due_at = Timestamp::from_micros(121_000_000);
    insta::assert_snapshot!(mismatch_text(
        talk().then(Event::TimerStarted {
            command: command(0),
            due_at,
            site: old_place(),
            why: None
        }),
        sleep
    ));
}

async fn holds(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
    ctx.run(echo("one")).await?;
    ctx.hold("pool/worker/paused", "unpause it", &false)?;
    ctx.run(echo("two")).await?;
    ctx.mark_reverted("pool/worker/paused");
    ctx.run(echo("three")).await
}

fn held(key: &str, prior: bool) -> Event {
    Event::ChangeHeld {
        command: command(1),
        key: key.to_owned(),
        text: String::new(),
        prior: Json::of(&prior).unwrap(),
    }
}

#[test]
fn a_changed_hold() {
    let started = || talk().asked(0, "one").answered(0, "1");
    insta::assert_snapshot!(
        "hold_of_another_key",
        mismatch_text(started().then(held("pool/infra/paused", false)), holds)
    );
    insta::assert_snapshot!(
        "hold_of_another_prior",
        mismatch_text(started().then(held("pool/worker/paused", true)), holds)
    );
}

#[test]
fn a_change_reverted_elsewhere() {
    let history = talk()
        .asked(0, "one")
        .answered(0, "1")
        .then(held("pool/worker/paused", false))
        .asked(2, "two")
        .answered(2, "2");
    let back = Event::ChangeGivenBack { command: command(3), key: "pool/infra/paused".to_owned() };
    insta::assert_snapshot!(mismatch_text(history.then(back), holds));
}

#[test]
fn a_removed_or_renamed_patch() {
    let marked =
        |number| Event::PatchMarked { command: command(number), patch: "new-word".to_owned() };
    insta::assert_snapshot!("patch_gone", mismatch_text(talk().then(marked(0)), one_then_two));
    insta::assert_snapshot!(
        "patch_renamed",
        mismatch_text(talk().then(marked(0)).then(marked(1)), async |ctx: WorkflowContext, ()| {
            ctx.patched("new-word");
            ctx.patched("newer-word");
            ctx.run(echo("one")).await
        })
    );
}

#[test]
fn a_wait_on_a_foreign_future() {
    async fn foreign(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
        ctx.run(echo("one")).await?;
        std::future::pending::<()>().await;
        Ok(String::new())
    }
    insta::assert_snapshot!(mismatch_text(talk().asked(0, "one").answered(0, "1"), foreign));
}

/// Catches: there is no shadow machine.
#[test]
fn an_order_that_differs_from_replay_to_replay() {
    async fn by_hash(ctx: WorkflowContext, (): ()) -> WorkflowResult<String> {
        let words: std::collections::HashMap<u32, String> =
            (0..64).map(|n| (n, n.to_string())).collect();
        // Two orders sometimes share their first word, but not their first eight.
        let first: String = words.values().take(8).map(String::as_str).collect();
        ctx.run(echo(&first)).await
    }
    let message = mismatch_text(talk(), by_hash);
    // The order of the words varies.
    let steady = |text: &str| text.chars().filter(|c| !c.is_ascii_digit()).collect::<String>();
    insta::assert_snapshot!(steady(&message));
}

/// Catches: the two machines' results are not compared.
#[test]
fn an_end_that_differs_from_replay_to_replay() {
    let calls = Arc::new(std::sync::atomic::AtomicU32::new(0));
    let counts = move |ctx: WorkflowContext, (): ()| {
        let call = calls.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        async move {
            ctx.run(echo("one")).await?;
            Ok(call.to_string())
        }
    };
    insta::assert_snapshot!(mismatch_text(talk().asked(0, "one").answered(0, "1"), counts));
}
