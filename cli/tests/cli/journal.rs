//! Exact output of the commands that need only a journal.

use windlass_engine::{CommandId, Effect, Event, Json};

use crate::support::{CliHarness, append, crafted, held, id, open, started};

fn cli() -> CliHarness {
    let cli = CliHarness::new();
    crafted(&cli.journal());
    cli
}

/// The last eight characters of a crafted run's id.
fn short(number: u8) -> String {
    let id = id(number).to_string();
    id[id.len() - 8..].to_owned()
}

fn check(name: &str, args: &[&str]) {
    insta::with_settings!({ description => format!("windlass {}", args.join(" ")), omit_expression => true }, {
        insta::assert_snapshot!(name, cli().windlass(args).transcript());
    });
}

#[test]
fn list_shows_every_run() {
    check("list_table", &["list"]);
    check("list_open", &["list", "--open"]);
    check("list_json", &["list", "-o", "json"]);
    check("list_yaml", &["list", "--open", "-o", "yaml"]);
}

#[test]
fn status_shows_what_a_run_waits_for() {
    for (number, state) in [
        (1, "completed"),
        (2, "waiting"),
        (3, "exhausted"),
        (4, "in_doubt"),
        (5, "failed"),
        (7, "running"),
    ] {
        check(&format!("status_{state}"), &["status", &short(number)]);
    }
    check("status_waiting_json", &["status", &short(2), "-o", "json"]);
}

/// Catches: ended runs are omitted.
#[test]
fn leftovers_lists_unreverted_changes() {
    let cli = cli();
    let failed = Event::RunFailed { error: "pool worker could not be asked".to_owned() };
    append(
        &mut open(&cli.journal()),
        id(8),
        1,
        vec![(26_000, started()), (26_001, held(0)), (26_005, failed)],
    );
    insta::assert_snapshot!("leftovers", cli.windlass(&["leftovers"]).transcript());
    insta::assert_snapshot!(
        "leftovers_json",
        cli.windlass(&["leftovers", "-o", "json"]).transcript()
    );
    let nothing = CliHarness::new().windlass(&["leftovers"]);
    assert_eq!((nothing.code, nothing.out.as_str()), (0, ""), "{}", nothing.transcript());
}

#[test]
fn history_reads_like_a_logbook() {
    check("history_table", &["history", &short(1)]);
    check("history_json", &["history", &short(1), "-o", "json"]);
    check("history_cancelled", &["history", &short(6), "--follow"]);
}

/// Catches: `--follow` waits although there is no worker.
#[test]
fn following_a_run_that_is_not_running_ends_at_once() {
    let output = cli().windlass(&["history", &short(7), "--follow"]);
    assert_eq!((output.code, output.out.lines().count()), (3, 3), "{}", output.transcript());
    assert_eq!(output.err, "run 77777777 is not running\nnext: windlass resume 77777777\n");
}

#[test]
fn history_starts_at_the_requested_point() {
    let cli = cli();
    let lines = |args: &[&str]| {
        let output = cli.windlass(&[&["history", "11111111"], args].concat());
        assert_eq!(output.code, 0, "{}", output.transcript());
        output
            .out
            .lines()
            .filter(|line| !line.starts_with(' '))
            .map(|line| line.chars().take(17).collect())
            .collect::<Vec<String>>()
    };
    let end = ["── 2026-03-03 UTC", "02:01:41     5:01", "02:01:42     5:01"];
    assert_eq!(lines(&["-n", "2"]), end);
    assert_eq!(lines(&["--since", "2026-03-03 02:01", "--lines", "2"]), end);
    assert_eq!(lines(&["--since", "2026-03-03T02:01:41Z"]), end);
    assert_eq!(lines(&["--since", "2h"]), Vec::<String>::new());
    let objects = cli.windlass(&["history", "11111111", "-n", "1", "-o", "json"]).out;
    assert!(objects.contains("\"seq\":19,") && objects.lines().count() == 1, "{objects}");
    let wrong = cli.windlass(&["history", "--since", "soon"]);
    assert!(wrong.code == 2 && wrong.err.contains("is not a valid time"), "{}", wrong.transcript());
}

/// The log omits developer details and the background deadline watch.
#[test]
fn history_omits_internal_details() {
    let cli = CliHarness::new();
    let asked = |number: u32, activity: &str| {
        crate::support::scheduled(number, activity, Effect::Observe, activity)
    };
    let sleep = Event::TimerStarted {
        command: CommandId(3),
        due_at: crate::support::at(90_000),
        site: String::new(),
        why: Some("the next deadline check".to_owned()),
    };
    let stopped = Event::CommandCancelled { command: CommandId(4), target: CommandId(3) };
    let report = serde_json::json!({
        "from": {"version": "4.16.11"},
        "through": [{"version": "4.18.5"}],
        "pools": [],
        "evidence": [],
    });
    let events = [
        crate::support::resumed(1),
        Event::PatchMarked { command: CommandId(0), patch: "preflight-of-releases".to_owned() },
        asked(1, "read-deadlines"),
        crate::support::done(1, 1, None),
        asked(2, "await-pool"),
        sleep,
        crate::support::done(2, 1, None),
        stopped,
        Event::RunCompleted { output: Json::of(&report).expect("it is JSON") },
    ];
    let events = std::iter::once(started()).chain(events).map(|event| (0, event)).collect();
    append(&mut open(&cli.journal()), id(1), 1, events);
    let words = |args: &[&str]| {
        let printed = cli.windlass(args);
        printed
            .out
            .lines()
            .skip(1)
            .map(|line| line.chars().skip(22).collect::<String>() + "\n")
            .collect::<String>()
    };
    insta::assert_snapshot!("logbook", words(&["history"]));
    insta::assert_snapshot!("logbook_all", words(&["history", "--all"]));
}

/// Catches: local and UTC times are mixed.
#[test]
fn all_times_are_in_one_zone_that_is_named() {
    let cli = CliHarness::new();
    let failed =
        Event::RunFailed { error: "the API server is away since 2026-03-02 21:34:50Z".to_owned() };
    append(&mut open(&cli.journal()), id(1), 1, vec![(0, started()), (3600, failed)]);
    let printed = |args: &[&str]| {
        let output =
            cli.command(args).env("TZ", "Europe/Berlin").output().expect("the binary runs");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let history = printed(&["history"]);
    assert!(history.starts_with("── 2026-03-02 CET ──\n22:00:00 "), "{history}");
    assert!(
        history.ends_with("failed: the API server is away since 2026-03-02 22:34 CET\n"),
        "{history}"
    );
    for command in ["status", "explain"] {
        let text = printed(&[command, "latest"]);
        assert!(text.contains("away since 2026-03-02 22:34 CET"), "{text}");
    }
    let list = printed(&["list"]);
    assert!(list.contains("STARTED (CET)") && list.contains("2026-03-02 22:00 "), "{list}");
}

/// Records run 1 with an open step 7 and an open gate.
fn append_waiting_run(cli: &CliHarness) {
    let wait = crate::support::scheduled(
        7,
        "await-pool",
        Effect::Observe,
        "wait until every node of pool worker is back",
    );
    let gate = |command| Event::GateOpened {
        command: CommandId(command),
        gate: "release-pool-worker".to_owned(),
        text: "Unpause pool worker?".to_owned(),
        site: String::new(),
    };
    append(&mut open(&cli.journal()), id(1), 1, vec![(0, started()), (1, wait), (2, gate(8))]);
}

#[test]
fn a_run_need_not_be_named_where_one_is_open() {
    let cli = CliHarness::new();
    append_waiting_run(&cli);
    let check = |args: &[&str], code: i32, expect: &str| {
        let output = cli.windlass(args);
        // This run has no cluster whose lease could take a decision.
        let said = output.err.lines().find(|it| !it.starts_with("warning: "));
        assert_eq!(
            (output.code, said.unwrap_or_default()),
            (code, expect),
            "{args:?}: {}",
            output.transcript()
        );
    };
    // Without a runner, its pool goes on rolling.
    check(
        &["pause", "--reason", "storage is being moved"],
        3,
        "run 11111111: paused; `windlass unpause 11111111` lifts the pause",
    );
    check(&["unpause"], 0, "run 11111111: no longer paused");
    check(&["note", "asked the network team"], 0, "run 11111111: note added");
    check(&["retry", "7", "--reason", "again"], 0, "run 11111111: retrying step 7");
    check(
        &["set-timeout", "7", "2h", "--reason", "slow"],
        0,
        "run 11111111: the timeout of step 7 is now 2 h",
    );
    check(&["retry", "11111111", "--reason", "again"], 2, "error: no step is named");
    // The user has not read a gate that they did not name.
    check(&["approve"], 3, "| Unpause pool worker?");
    check(&["reject"], 3, "| Unpause pool worker?");
    check(&["approve", "release-pool-worker"], 0, "| Unpause pool worker?");
    check(&["approve"], 4, "error: run 11111111 has no open gate");
    check(&["cancel"], 3, "run 11111111: cancellation recorded");
    append(&mut open(&cli.journal()), id(2), 1, vec![(0, started())]);
    check(&["cancel"], 2, "error: 2 runs are open: 11111111, 22222222");
}

#[test]
fn explain_shows_the_cause_and_next_command() {
    for (number, state) in
        [(1, "completed"), (2, "waiting"), (3, "exhausted"), (4, "in_doubt"), (7, "undriven")]
    {
        check(&format!("explain_{state}"), &["explain", &short(number)]);
    }
}

#[test]
fn export_writes_events_verbatim() {
    let cli = cli();
    let file = cli.path("run.jsonl").display().to_string();
    let output = cli.windlass(&["export", &short(1), &file]);
    assert!(
        output.code == 0 && output.err.starts_with("19 events written to PLACE/run.jsonl\n"),
        "{}",
        output.transcript()
    );
    let text = std::fs::read_to_string(&file).expect("it is there");
    assert_eq!(text.lines().count(), 21, "a header, the events, a trailer");
    assert_eq!(cli.windlass(&["export", &short(1)]).out, text, "the same on stdout");
    assert_eq!(cli.windlass(&["export", &short(1), &file]).code, 2, "it must not overwrite");
}

#[test]
fn verify_counts_intact_records() {
    let output = cli().windlass(&["verify"]);
    assert_eq!(
        (output.code, output.out.lines().next()),
        (0, Some("37 records of 7 runs in 1 segment, all valid"))
    );
}

#[test]
fn decisions_are_recorded_without_a_worker() {
    let cli = cli();
    let tell = |args: &[&str]| cli.windlass(args).transcript();
    let text = [
        tell(&["approve", &short(2), "release-pool-worker", "--reason", "graphs are quiet"]),
        tell(&["approve", &short(2), "release-pool-worker"]),
        tell(&["cancel", &short(3), "--reason", "window over"]),
        tell(&["cancel", &short(3)]),
        tell(&["reject", &short(1), "release-pool-worker"]),
        tell(&["list"]),
    ];
    insta::assert_snapshot!("decisions", text.concat());
}

#[test]
fn partial_id_must_be_unambiguous() {
    let code = |part: &str| cli().windlass(&["status", part]).code;
    assert_eq!(code(&id(1).to_string()), 0);
    assert_eq!(code(&short(1).to_uppercase()), 0);
    assert_eq!(code("1111"), 0);
    check("run_ambiguous", &["status", "019a48ba"]);
    check("run_unknown", &["status", "deadbeef"]);
    check("run_malformed", &["history", "../etc"]);
}

#[test]
fn locked_journal_is_left_to_its_worker() {
    let cli = cli();
    let held = open(&cli.journal());
    let output = cli.windlass(&["approve", &short(2), "release-pool-worker"]);
    assert_eq!(output.code, 5, "{}", output.err);
    assert!(output.err.contains(&format!("pid {}", std::process::id())), "{}", output.err);
    assert!(
        output.err.lines().last().is_some_and(|line| line.starts_with("next: ")),
        "{}",
        output.err
    );
    // Readers need no lock.
    assert_eq!(cli.windlass(&["list"]).code, 0);
    drop(held);
}

#[test]
fn a_damaged_journal_stays_readable_up_to_the_damage() {
    let cli = cli();
    let segment = cli.journal().join("log/00000001.seg");
    let mut bytes = std::fs::read(&segment).expect("the segment is there");
    let place_of = |bytes: &[u8], text: &str| {
        bytes.windows(text.len()).position(|window| window == text.as_bytes())
    };
    let flip = place_of(&bytes, "window over").expect("run 6 was cancelled for that");
    bytes[flip] ^= 1;
    std::fs::write(&segment, bytes).expect("the segment can be written");
    let commands: [&[&str]; 5] = [
        &["list"],
        &["history", &short(1)],
        &["history", &short(7)],
        &["verify"],
        &["approve", &short(2), "release-pool-worker"],
    ];
    for args in commands {
        let output = cli.windlass(args);
        assert_eq!(
            output.code,
            if args[0] == "history" && args[1] == short(1) { 0 } else { 6 },
            "{args:?}: {}",
            output.transcript()
        );
        assert!(
            output.code == 0 || output.err.contains("damaged at record 34"),
            "{args:?}: {}",
            output.err
        );
    }
    let list = cli.windlass(&["list"]);
    assert_eq!(
        list.out.lines().count(),
        7,
        "the header, and six runs before the damage: {}",
        list.out
    );
}

#[test]
fn list_succeeds_without_a_journal() {
    let cli = CliHarness::new();
    insta::assert_snapshot!("no_journal_list", cli.windlass(&["list", "-o", "json"]).transcript());
    insta::assert_snapshot!(
        "no_journal_status",
        cli.windlass(&["status", "deadbeef"]).transcript()
    );
    let stop = cli.windlass(&["pause", "--reason", "why"]).transcript();
    assert!(stop.contains("`windlass freeze --reason"), "{stop}");
}
