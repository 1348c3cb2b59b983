//! Steps that are retried, skipped, attested, or given more time.

use super::*;

#[tokio::test(start_paused = true)]
async fn retry_resumes_a_parked_step() {
    let harness = harness();
    let run = harness.start("impatient").await;
    assert_eq!(harness.state(run), "parked: wait 3600 s: timed out after 60 s (2 attempts)");
    harness.world.make_quick();
    harness.override_as(run, retry("wait")).unwrap();
    harness.resume().await;
    assert_eq!(harness.state(run), "completed 3");
    insta::assert_snapshot!(harness.history(run), @"
    RunStarted
    ActivityScheduled #0
    ActivityRetryScheduled #0
    ActivityStarted #0
    RunParked
    RetryRequested #0
    ActivityStarted #0
    ActivityCompleted #0
    ActivityScheduled #1
    ActivityCompleted #1
    RunCompleted
    ");
}

#[tokio::test(start_paused = true)]
async fn retry_of_a_step_in_doubt_rechecks_before_repeating() {
    let check = async |mode: Mode, expect: &str| {
        let (harness, run) = in_doubt(mode).await;
        harness.override_as(run, retry("0")).unwrap();
        harness.resume().await;
        assert_eq!(
            (harness.state(run).as_str(), harness.touched()),
            (expect, vec!["kick".to_owned(), "after".to_owned()]),
            "{mode:?}"
        );
        harness.history(run)
    };
    let happened = check(Mode::HangAfter, "completed 1").await;
    assert!(happened.contains("RetryRequested #0\nActivityCompleted #0"), "{happened}");
    let not = check(Mode::HangBefore, "completed 2").await;
    assert!(
        not.contains(
            "RetryRequested #0\nActivityProbed #0\nActivityStarted #0\nActivityCompleted #0"
        ),
        "{not}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_worker_retries_at_once() {
    let harness = harness();
    harness.world.set_once(Mode::LoseRequest);
    harness
        .with_worker("distant", async |handle, run| {
            seconds(10).await;
            assert_eq!(send(&handle, run, retry("#0")).await, "");
            seconds(1).await;
            assert_eq!(harness.state(run), "completed 2");
        })
        .await;
    assert!(harness.elapsed() < Duration::from_secs(60), "it waited {:?}", harness.elapsed());
}

#[tokio::test(start_paused = true)]
async fn running_wait_restarts_and_running_change_is_left_alone() {
    let harness = harness();
    harness
        .with_worker("waiting", async |handle, run| {
            seconds(600).await;
            harness.world.make_quick();
            assert_eq!(send(&handle, run, retry("wait")).await, "");
            seconds(1).await;
            assert_eq!(harness.state(run), "completed 2");
        })
        .await;
    let harness = self::harness();
    harness
        .with_worker("slow-then-once", async |handle, run| {
            seconds(1).await;
            let under_way = format!(
                "step #0 (declare-touch: slow) of run {run:#} is running and may change the \
                 cluster"
            );
            for what in [retry("0"), skip("0"), mark_done("0", None), mark_done("0", Some("7"))] {
                let refused = send(&handle, run, what).await;
                assert!(refused.starts_with(&under_way), "{refused}");
            }
            seconds(5).await;
            assert_eq!(harness.state(run), "completed 1");
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_step_is_skipped_or_attested_with_a_result_that_its_type_can_hold() {
    // Arguments: the state left behind, the override, the refusal or resulting state, and the side
    // effects.
    let check = async |mode: Mode, what: Action, expect: &str, touched: &[&str]| {
        let (harness, run) = in_doubt(mode).await;
        let output = harness.override_as(run, what);
        harness.resume().await;
        let seen = output.map_or_else(|refusal| refusal.to_string(), |()| harness.state(run));
        assert_eq!(
            (seen.replace(&format!("{run:#}"), "RUN").as_str(), harness.touched()),
            (expect, touched.iter().map(ToString::to_string).collect())
        );
    };
    check(Mode::HangAfter, skip("0"), "completed 0", &["kick", "after"]).await;
    check(Mode::HangBefore, skip("once-touch"), "completed 0", &["after"]).await;
    check(Mode::HangBefore, mark_done("0", None), "completed 0", &["after"]).await;
    check(Mode::HangBefore, mark_done("0", Some("7")), "completed 7", &["after"]).await;
    let bad = "not a valid result of step #0 (once-touch: kick) of run RUN: invalid type: string \
         \"x\", expected u32";
    check(Mode::HangAfter, mark_done("0", Some("\"x\"")), bad, &["kick"]).await;
}

#[tokio::test(start_paused = true)]
async fn result_that_cannot_be_assumed_must_be_given() {
    let harness = harness();
    let run = harness.start("impatient").await;
    let refused = harness.override_as(run, skip("0")).unwrap_err().to_string();
    assert_eq!(
        refused,
        format!(
            "later steps need the result of step #0 (wait: wait 3600 s) of run {run:#} (invalid \
             type: map, expected u32)"
        )
    );
    assert_eq!(harness.override_as(run, mark_done("0", None)).unwrap_err().to_string(), refused);
    harness.override_as(run, mark_done("0", Some("41"))).unwrap();
    harness.resume().await;
    assert_eq!(
        (harness.state(run).as_str(), harness.touched()),
        ("completed 41", vec!["after".to_owned()])
    );
}

#[tokio::test(start_paused = true)]
async fn a_skipped_timer_fires() {
    let harness = harness();
    let run = harness.start_and_kill("sleeper").await;
    harness.override_as(run, skip("0")).unwrap();
    harness.resume().await;
    assert_eq!((harness.state(run).as_str(), harness.elapsed_days()), ("completed null", 0));
    assert_eq!(harness.touched(), ["late"]);
}

#[tokio::test(start_paused = true)]
async fn an_override_must_name_one_open_step_and_a_reason() {
    let harness = harness();
    let run = harness.start_and_kill("two-waits").await;
    let timer = harness.start_and_kill("sleeper").await;
    let check = |run: RunId, what: Action, expect: &str| {
        let refused = harness.override_as(run, what).unwrap_err().to_string();
        assert_eq!(refused.replace(&format!("{run:#}"), "RUN"), expect);
    };
    let open = "#0 (wait: wait 3600 s), #1 (wait: wait 60 s)";
    check(run, retry("wait"), &format!("wait matches several open steps of run RUN: {open}"));
    check(run, retry("7"), &format!("run RUN has no open step 7; open: {open}"));
    check(run, retry("await"), &format!("run RUN has no open step await; open: {open}"));
    check(run, timeout(0), "a timeout must be between 1 second and 366 days");
    check(run, timeout(u64::MAX), "a timeout must be between 1 second and 366 days");
    check(
        run,
        Action::Note { text: " ".to_owned() },
        "the note is empty; it is recorded in the history",
    );
    check(run, Action::Note { text: "x".repeat(20_000) }, "the note is longer than 16384 bytes");
    check(run, Action::Unpause, "run RUN is not paused");
    let due = "2027-02-14T08:00:10.000Z";
    check(
        timer,
        retry("0"),
        &format!("step #0 (wait until {due}) of run RUN is a timer and can't be retried"),
    );
    check(
        timer,
        mark_done("0", None),
        &format!("step #0 (wait until {due}) of run RUN is a timer and can't be marked as done"),
    );
    let unsigned = harness.try_send(run, Action::Pause).unwrap_err().to_string();
    assert_eq!(unsigned, "the reason is empty; it is recorded in the history");
}

#[tokio::test(start_paused = true)]
async fn a_changed_timeout_holds_for_the_attempt_in_flight_and_after_a_restart() {
    let longer = harness();
    longer
        .with_worker("impatient", async |handle, run| {
            seconds(10).await;
            assert_eq!(send(&handle, run, timeout(7200)).await, "");
            seconds(4000).await;
            assert_eq!(longer.state(run), "completed 1");
        })
        .await;
    let shorter = harness();
    shorter
        .with_worker("waiting", async |handle, run| {
            seconds(30).await;
            assert_eq!(send(&handle, run, timeout(20)).await, "");
            seconds(1).await;
            let view = RunView::fold(&shorter.records(run)).unwrap();
            let step = view.step(CommandId(0)).unwrap();
            assert!(
                step.error.as_ref().unwrap().message.starts_with("timed out after 20 s"),
                "{step:?}"
            );
            assert_eq!(step.timeout, Some(Duration::from_secs(20)));
        })
        .await;
    let restarted = harness();
    let run = restarted.start_and_kill("impatient").await;
    restarted.override_as(run, timeout(7200)).unwrap();
    restarted.resume().await;
    assert_eq!(restarted.state(run), "completed 2");
    assert!(!restarted.history(run).contains("RetryScheduled"), "{}", restarted.history(run));
}

/// Both fail at first; one parks the run before the other's next attempt is due.
#[tokio::test(start_paused = true)]
async fn retry_due_while_parked_starts_once_the_cause_is_resolved() {
    let harness = harness();
    harness
        .with_worker("pair", async |handle, run| {
            seconds(1000).await;
            assert_eq!(
                harness.state(run),
                "parked: wait 3600 s: timed out after 60 s (2 attempts)"
            );
            harness.world.make_quick();
            assert_eq!(send(&handle, run, mark_done("0", Some("7"))).await, "");
            seconds(1).await;
            assert_eq!(harness.state(run), "completed [7,4]");
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_retry_gives_a_step_all_of_its_attempts_again() {
    let harness = harness();
    let run = harness.start("impatient").await;
    harness.override_as(run, retry("0")).unwrap();
    harness.resume().await;
    assert_eq!(harness.state(run), "parked: wait 3600 s: timed out after 60 s (2 attempts)");
    assert_eq!(
        harness.history(run).matches("ActivityStarted").count(),
        3,
        "{}",
        harness.history(run)
    );
}
