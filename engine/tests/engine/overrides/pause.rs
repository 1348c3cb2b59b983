//! Paused runs, and approvals bound to a gate's text.

use super::*;

#[tokio::test(start_paused = true)]
async fn pause_lets_attempts_finish_and_starts_no_new_ones() {
    let harness = harness();
    let run = harness
        .with_worker("slow-then-once", async |handle, run| {
            seconds(1).await;
            assert_eq!(send(&handle, run, Action::Pause).await, "");
            assert_eq!(
                send(&handle, run, Action::Pause).await,
                format!("run {run:#} is already paused, by tester")
            );
            seconds(60).await;
            run
        })
        .await;
    assert_eq!(
        harness.history(run),
        "RunStarted\nActivityScheduled #0\nRunPaused\nActivityCompleted #0"
    );
    assert_eq!(RunView::fold(&harness.records(run)).unwrap().status(), RunStatus::Parked);
    harness.resume().await;
    assert_eq!(harness.state(run), "paused by tester: because");
    harness.send(run, Action::Unpause).await;
    assert_eq!(
        (harness.state(run).as_str(), harness.touched()),
        ("completed 1", vec!["slow".to_owned(), "kick".to_owned()])
    );
}

#[tokio::test(start_paused = true)]
async fn request_in_the_same_turn_sees_the_step_as_started() {
    let check = async |more: Vec<Action>, expect: &str| {
        let harness = harness();
        let run = harness.start_and_send("once", more).await;
        assert_eq!(
            (harness.state(run).as_str(), harness.touched()),
            (expect, vec!["kick".to_owned(), "after".to_owned()])
        );
        assert!(!harness.history(run).contains("InDoubt"), "{}", harness.history(run));
    };
    check(vec![Action::Pause, Action::Unpause], "completed 1").await;
    check(vec![skip("0")], "completed 1").await;
    check(vec![retry("0")], "completed 1").await;
}

#[tokio::test(start_paused = true)]
async fn timers_and_retries_wait_for_the_end_of_a_pause() {
    let harness = harness();
    harness
        .with_worker("sleeper", async |handle, run| {
            assert_eq!(send(&handle, run, Action::Pause).await, "");
            seconds(40 * 86_400).await;
            assert_eq!(harness.state(run), "paused by tester: because");
            assert!(!harness.history(run).contains("TimerFired"));
            assert_eq!(send(&handle, run, Action::Unpause).await, "");
            seconds(1).await;
            assert_eq!(harness.state(run), "completed null");
        })
        .await;
    let harness = self::harness();
    harness
        .with_worker("impatient", async |handle, run| {
            seconds(61).await;
            assert_eq!(send(&handle, run, Action::Pause).await, "");
            seconds(600).await;
            assert_eq!(
                harness.history(run).matches("ActivityStarted").count(),
                0,
                "{}",
                harness.history(run)
            );
            assert_eq!(send(&handle, run, Action::Unpause).await, "");
            seconds(61).await;
            assert_eq!(
                harness.state(run),
                "parked: wait 3600 s: timed out after 60 s (2 attempts)"
            );
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn parking_and_pausing_are_lifted_independently() {
    let harness = harness();
    let run = harness.start("impatient").await;
    harness.override_as(run, Action::Pause).unwrap();
    harness.world.make_quick();
    harness.override_as(run, Action::Unpark).unwrap();
    harness.resume().await;
    assert_eq!(harness.state(run), "paused by tester: because");
    harness.send(run, Action::Unpause).await;
    assert_eq!(harness.state(run), "completed 3");
    // A cancellation lifts both, because temporary changes must be reverted.
    let harness = self::harness();
    let run = harness.start("impatient").await;
    harness.override_as(run, Action::Pause).unwrap();
    assert_eq!(harness.state(run), "paused by tester: because, and parked");
    harness.send(run, Action::Cancel).await;
    assert_eq!(harness.state(run), "cancelled: cancelled");
}

#[tokio::test(start_paused = true)]
async fn an_approval_holds_for_the_text_that_was_seen() {
    let harness = harness();
    let run = harness.start("gated").await;
    // The gate's deadline does not keep the worker alive while it waits for a user.
    assert_eq!((harness.state(run).as_str(), harness.elapsed().as_secs()), ("waits at go", 0));
    let asked = text_digest("Shall it?");
    assert_eq!(asked.len(), 16);
    let refused = harness
        .try_send(run, approve(Some("0123456789abcdef".to_owned())))
        .unwrap_err()
        .to_string();
    assert_eq!(
        refused,
        format!(
            "the text of gate go of run {run:#} has changed: its digest is {asked}, not \
             0123456789abcdef"
        )
    );
    harness.send(run, approve(Some(asked.clone()))).await;
    assert_eq!(harness.state(run), r#"completed "tester""#);
    let view = RunView::fold(&harness.records(run)).unwrap();
    assert_eq!(view.gates[0].decision.as_ref().unwrap().seen.as_ref(), Some(&asked));
    let early = harness.start_and_kill("sleeper").await;
    let unseen =
        Action::Approve { gate: "go".to_owned(), in_advance: true, seen: Some(asked), plan: None };
    assert!(harness.try_send(early, unseen).unwrap_err().to_string().contains("is not open"));
}

#[tokio::test(start_paused = true)]
async fn an_approval_ahead_never_answers_an_open_gate() {
    let harness = harness();
    let run = harness.start("gated").await;
    let refused = harness.try_send(run, Action::approve_ahead("go", None));
    assert_eq!(
        refused.unwrap_err().to_string(),
        format!("gate go of run {run:#} is open now, so it can't be approved ahead")
    );
    assert_eq!(harness.state(run), "waits at go");
}

#[tokio::test(start_paused = true)]
async fn an_approval_ahead_is_recorded_without_a_digest() {
    let harness = harness();
    let run = harness.start_and_kill("sleeper").await;
    let ahead = Action::approve_ahead("go", Some("a-plan".to_owned()));
    harness.try_send(run, ahead).unwrap();
    let last = harness.records(run).pop().unwrap().event;
    assert!(
        matches!(&last, Event::GateApproved { in_advance: true, seen: None, plan: Some(plan), .. }
            if plan == "a-plan"),
        "{last:?}"
    );
}
