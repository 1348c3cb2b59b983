//! Overrides across crashes, and as they are stored.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_append_after_an_override_leads_to_the_same_end() {
    let overrides: [fn() -> Action; 5] = [
        || retry("0"),
        || skip("0"),
        || mark_done("0", Some("7")),
        || timeout(7200),
        || Action::Note { text: "hm".to_owned() },
    ];
    for what in overrides {
        let expect = ended(&what(), None).await;
        for crash_at in 1.. {
            let end = ended(&what(), Some(crash_at)).await;
            if end.is_none() {
                assert!(crash_at > 2, "{:?} was never cut off", what());
                break;
            }
            assert_eq!(end, expect, "{:?}, crash at append {crash_at}", what());
        }
    }
}

/// A parked run's result after an override, and how often its at-most-once step ran. `None` if the
/// crash point was not reached.
async fn ended(what: &Action, crash_at: Option<u64>) -> Option<(String, usize)> {
    let (harness, run) = in_doubt(Mode::HangBefore).await;
    harness.override_as(run, what.clone()).unwrap();
    // Not every override unparks the run.
    let _ = harness.override_as(run, Action::Unpark);
    if let Some(append) = crash_at
        && !harness.resume_and_crash(append).await
    {
        return None;
    }
    harness.resume().await;
    // Every prefix of the history replays, to the same open state that the worker saw.
    let records = harness.records(run);
    for end in 1..=records.len() {
        let step = replay(records[..end].to_vec(), harness.registry()).unwrap();
        let folded = OpenRun::fold(&records[..end]).unwrap();
        assert_eq!(
            step.state.open.keys().collect::<Vec<_>>(),
            folded.open.keys().collect::<Vec<_>>()
        );
        assert_eq!(step.state.is_suspended(), folded.is_suspended());
    }
    Some((harness.state(run), harness.touched().iter().filter(|name| *name == "kick").count()))
}

fn check_stored(event: &Event, stored: &str) {
    assert_eq!(serde_json::to_string(event).unwrap(), stored);
    assert_eq!(serde_json::from_str::<Event>(stored).unwrap(), *event);
}

#[test]
fn stored_form_of_overrides_is_stable() {
    let command = CommandId(7);
    let by = || "ann".to_owned();
    let reason = || "why".to_owned();
    let output = || Json::of(&7).unwrap();
    check_stored(
        &Event::RunPaused { by: by(), reason: reason() },
        r#"{"RunPaused":{"by":"ann","reason":"why"}}"#,
    );
    check_stored(&Event::RunUnpaused { by: by(), reason: None }, r#"{"RunUnpaused":{"by":"ann"}}"#);
    check_stored(
        &Event::RetryRequested { command, by: by(), reason: reason() },
        r#"{"RetryRequested":{"command":7,"by":"ann","reason":"why"}}"#,
    );
    check_stored(
        &Event::StepSkipped { command, output: output(), by: by(), reason: reason() },
        r#"{"StepSkipped":{"command":7,"output":7,"by":"ann","reason":"why"}}"#,
    );
    check_stored(
        &Event::StepMarkedDone {
            command,
            output: output(),
            evidence: "seen".to_owned(),
            by: by(),
            reason: reason(),
        },
        r#"{"StepMarkedDone":{"command":7,"output":7,"evidence":"seen","by":"ann","reason":"why"}}"#,
    );
    check_stored(
        &Event::TimeoutChanged { command, seconds: 60, by: by(), reason: reason() },
        r#"{"TimeoutChanged":{"command":7,"seconds":60,"by":"ann","reason":"why"}}"#,
    );
    check_stored(
        &Event::NoteAdded { by: by(), text: "hm".to_owned() },
        r#"{"NoteAdded":{"by":"ann","text":"hm"}}"#,
    );
}

#[test]
fn stored_form_of_resumes_adoptions_and_approvals_is_stable() {
    let by = || "ann".to_owned();
    let resumed = |epoch| Event::RunResumed {
        incarnation: 2,
        build: "0.1.0".to_owned(),
        host: "b".to_owned(),
        pid: 4,
        epoch,
    };
    check_stored(
        &resumed(None),
        r#"{"RunResumed":{"incarnation":2,"build":"0.1.0","host":"b","pid":4}}"#,
    );
    check_stored(
        &resumed(Some(3)),
        r#"{"RunResumed":{"incarnation":2,"build":"0.1.0","host":"b","pid":4,"epoch":3}}"#,
    );
    check_stored(
        &Event::RunAdopted {
            from: "/mnt/m".to_owned(),
            host: "b".to_owned(),
            by: by(),
            reason: None,
        },
        r#"{"RunAdopted":{"from":"/mnt/m","host":"b","by":"ann"}}"#,
    );
    let approved = |seen, plan| Event::GateApproved {
        gate: "go".to_owned(),
        by: by(),
        reason: None,
        in_advance: false,
        seen,
        plan,
    };
    check_stored(&approved(None, None), r#"{"GateApproved":{"gate":"go","by":"ann"}}"#);
    check_stored(
        &approved(Some("d1".to_owned()), Some("d2".to_owned())),
        r#"{"GateApproved":{"gate":"go","by":"ann","seen":"d1","plan":"d2"}}"#,
    );
}
