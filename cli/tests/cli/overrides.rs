//! Operator overrides without a worker: output, recorded events and refusals.

use std::fmt::Write as _;

use windlass_engine::{ActivityError, CommandId, Effect, Event, ParkReason, Timestamp};

use crate::support::{CliHarness, append, crafted, id, open};

/// The last eight characters of a crafted run's id.
fn short(number: u8) -> String {
    let id = id(number).to_string();
    id[id.len() - 8..].to_owned()
}

fn cli() -> CliHarness {
    let cli = CliHarness::new();
    crafted(&cli.journal());
    cli
}

/// A transcript of the calls and their results.
fn transcript_of(cli: &CliHarness, calls: &[&[&str]]) -> String {
    let mut text = String::new();
    for args in calls {
        let output = cli.windlass(args);
        let _ = write!(
            text,
            "$ windlass {}\n{}{}(exit {})\n\n",
            args.join(" "),
            output.out,
            output.err,
            output.code
        );
    }
    text
}

/// The log without times and durations, which depend on today's date.
fn logbook(cli: &CliHarness, run: &str) -> String {
    let output = cli.windlass(&["history", run]).out;
    let line = |line: &str| {
        let words: String = line.chars().skip(22).collect();
        match (words.find(" ("), words.find(" h): ").or(words.find(" d): "))) {
            (Some(from), Some(to)) if from < to => {
                format!("{} (LONG){}\n", &words[..from], &words[to + 3..])
            }
            _ => words + "\n",
        }
    };
    output.lines().filter(|line| !line.starts_with('─')).map(line).collect()
}

#[test]
fn overrides_are_recorded_with_a_name_and_a_reason() {
    let cli = cli();
    let set =
        crate::support::scheduled(4, "set-channel", Effect::Declare, "set the channel to eus-4.18");
    append(
        &mut open(&cli.journal()),
        id(8),
        1,
        vec![(30_000, crate::support::started()), (30_001, set)],
    );
    let parked = short(3);
    let running = short(7);
    let cut_off = short(8);
    let result = r#"{"channel":"eus-4.18","before":"stable-4.16"}"#;
    let calls: [&[&str]; 9] = [
        &["note", &parked, "asked the network team"],
        &["set-timeout", &parked, "pause-pool", "1h30m", "--reason", "a slow API today"],
        &["retry", &parked, "1", "--reason", "the lock is gone"],
        &["pause", &running, "--reason", "storage is being moved"],
        &["resume", &running],
        &["status", &running],
        &["explain", &running],
        &["unpause", &running],
        &[
            "mark-done",
            &cut_off,
            "4",
            "--evidence",
            "spec.channel reads so",
            "--result",
            result,
            "--reason",
            "set by hand",
        ],
    ];
    insta::assert_snapshot!("overrides", without_moments(&transcript_of(&cli, &calls)));
    insta::assert_snapshot!(
        "overrides_logbook",
        [parked, running, cut_off].map(|run| logbook(&cli, &run)).join("---\n")
    );
}

/// New events have different timestamps on each test run.
fn without_moments(text: &str) -> String {
    let today = Timestamp::from(chrono_now()).to_string();
    let line = |line: &str| match line.find(&today[..10]) {
        Some(at) => {
            format!("{}NOW{}\n", &line[..at], line[at..].chars().skip(20).collect::<String>())
        }
        None => format!("{line}\n"),
    };
    text.lines().map(line).collect()
}

fn chrono_now() -> chrono::DateTime<chrono::Utc> {
    std::time::SystemTime::now().into()
}

#[test]
fn invalid_overrides_are_refused_and_not_recorded() {
    let cli = cli();
    let waiting = short(2);
    let exhausted = short(3);
    let ended = short(1);
    let running = short(7);
    let calls: [&[&str]; 12] = [
        &["retry", &waiting, "2", "--reason", "r"],
        &["retry", &exhausted, "9", "--reason", "r"],
        &["retry", &exhausted, "1"],
        &["retry", &ended, "1", "--reason", "r"],
        &["mark-done", &exhausted, "1", "--evidence", "e", "--result", "{", "--reason", "r"],
        &["mark-done", &exhausted, "1", "--evidence", "e", "--result", "7", "--reason", "r"],
        &["set-timeout", &exhausted, "1", "soon", "--reason", "r"],
        &["unpause", &running],
        &["pause", &running, "--reason", " "],
        &["approve", &waiting, "release-pool-worker", "--digest", "0123456789abcdef"],
        &["approve", &waiting, "release-pool-worker", "--plan", "0123456789abcdef"],
        &["note", &running, ""],
    ];
    insta::assert_snapshot!("overrides_refused", transcript_of(&cli, &calls));
    assert!(cli.windlass(&["verify"]).out.starts_with("37 records"), "a refusal was recorded");
}

#[test]
fn no_offered_option_repeats_a_step_in_doubt() {
    let cli = CliHarness::new();
    let error = ActivityError::transient("conflict", "the pool changed");
    let run = id(8);
    let asked = crate::support::scheduled(
        1,
        "request-update",
        Effect::Once,
        "ask the cluster to update to 4.17.11",
    );
    let doubt = Event::ActivityInDoubt {
        command: CommandId(1),
        attempt: 1,
        reason: "connection reset".to_owned(),
    };
    let retry = Event::ActivityRetryScheduled {
        command: CommandId(2),
        attempt: 3,
        error,
        due_at: crate::support::at(90_000),
    };
    let pool = crate::support::scheduled(2, "pause-pool", Effect::Declare, "pause pool worker");
    let why = ParkReason::InDoubt {
        command: CommandId(1),
        summary: "ask the cluster to update to 4.17.11".to_owned(),
        evidence: "history[0] is of another update".to_owned(),
    };
    let events = vec![
        (0, crate::support::started()),
        (1, asked),
        (2, doubt),
        (2, pool),
        (3, retry),
        (4, Event::RunParked { why }),
    ];
    append(&mut open(&cli.journal()), run, 1, events);
    insta::assert_snapshot!(
        "overrides_explain_in_doubt",
        cli.windlass(&["explain", &short(8)]).transcript()
    );
}
