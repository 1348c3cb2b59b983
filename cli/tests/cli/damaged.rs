//! Exact output for a damaged journal: intact records, then the damage and the next command. A
//! repair prompts first.

use serde_json::json;

use crate::support::{CliHarness, CommandOutput, crafted, id, open};

/// A journal with a flipped bit in record 34, the cancellation of run 6. Run 7 follows it.
fn damaged() -> CliHarness {
    let cli = CliHarness::new();
    crafted(&cli.journal());
    let segment = cli.journal().join("log/00000001.seg");
    let mut bytes = std::fs::read(&segment).expect("the segment is there");
    let text = b"window over";
    let at = bytes
        .windows(text.len())
        .position(|window| window == text)
        .expect("run 6 was cancelled for that");
    bytes[at] ^= 1;
    std::fs::write(&segment, bytes).expect("the segment can be written");
    cli
}

fn short(number: u8) -> String {
    let id = id(number).to_string();
    id[id.len() - 8..].to_owned()
}

/// Each journal has a key of its own.
fn without_key(text: &str) -> String {
    match text
        .split_once("--signer ")
        .and_then(|(before, rest)| Some((before, rest.split_once('`')?.1)))
    {
        Some((before, after)) => format!("{before}--signer KEY`{after}"),
        None => text.to_owned(),
    }
}

fn transcript(cli: &CliHarness, calls: &[&[&str]]) -> String {
    let typed =
        |args: &[&str]| args.join(" ").replace(&cli.path("").display().to_string(), "PLACE/");
    let call = |args: &&[&str]| {
        format!("$ windlass {}\n{}\n", typed(args), without_key(&cli.windlass(args).transcript()))
    };
    calls.iter().map(call).collect()
}

#[test]
fn every_reader_prints_intact_records_then_the_damage() {
    let cli = damaged();
    let file = cli.path("run.jsonl").display().to_string();
    let text = transcript(
        &cli,
        &[
            &["list"],
            &["list", "-o", "json"],
            &["status", &short(2)],
            &["explain", &short(3)],
            &["history", &short(6)],
            &["history", &short(1), "-o", "json"],
            &["export", &id(6).to_string(), &file],
            &["export", &id(7).to_string()],
            &["status", &short(7)],
            &["verify"],
            &["verify", "-o", "json"],
            &["resume"],
            &["approve", &short(2), "release-pool-worker"],
        ],
    );
    insta::assert_snapshot!("damaged_readers", text);
    let written = std::fs::read_to_string(&file).expect("the export was written");
    assert_eq!(
        written.lines().count(),
        3,
        "the header, the event before the damage, and the trailer"
    );
}

#[test]
fn repair_shows_the_loss_prompts_and_reports() {
    let cli = damaged();
    let before =
        std::fs::read(cli.journal().join("log/00000001.seg")).expect("the segment is there");
    let text = transcript(
        &cli,
        &[
            &["repair"],
            &["repair", "-o", "json"],
            &["repair", "--yes"],
            &["repair", "--yes"],
            &["repair", "-o", "json"],
        ],
    );
    insta::assert_snapshot!("repair", text);
    let kept = std::fs::read(cli.journal().join("log.damaged-1/00000001.seg"))
        .expect("the damaged segment was kept");
    assert!(kept == before, "what is moved aside is as it was");
    let CommandOutput { out, code, .. } = cli.windlass(&["verify"]);
    assert_eq!(
        (code, out.lines().next()),
        (0, Some("34 records of 6 runs in 1 segment, all valid"))
    );
    let explained = cli.windlass(&["explain", &short(6)]).out;
    let on = format!("windlass unpause {:#}", id(6));
    assert!(explained.contains("windlass repair") && explained.contains(&on), "{explained}");
    let resumed = cli.windlass(&["resume", &short(6)]);
    assert!(
        resumed.code == 3 && resumed.err.contains("was paused by windlass repair"),
        "{}",
        resumed.transcript()
    );
    // The readable records account for the whole loss, so no other open run is blocked.
    assert!(!cli.windlass(&["explain", &short(2)]).out.contains("windlass repair"));
    assert_eq!(cli.windlass(&["status", &short(7)]).code, 4, "run 7 is lost whole");
}

#[test]
fn advice_names_the_replica_first_and_promises_nothing() {
    let cut = CliHarness::new();
    crafted(&cut.journal());
    let segment = cut.journal().join("log/00000001.seg");
    let bytes = std::fs::read(&segment).unwrap();
    let end = bytes.windows(11).position(|it| it == b"window over");
    std::fs::write(&segment, &bytes[..end.unwrap()]).unwrap();
    let flipped = damaged();
    let written = json!({"held_to": 40});
    let forbidden = json!({"held_to": 0, "error": "permission missing"});
    for (target, state, advice) in [
        ("cluster", &written, Some("resume --journal NEW`")),
        ("/share", &written, Some("adopt --journal NEW --from /share ")),
        ("cluster", &forbidden, None),
    ] {
        let saved = json!({"target": target, "required": false, "vouches": false, "state": state});
        for (cli, command) in [
            (&flipped, "verify"),
            (&flipped, "resume"),
            (&flipped, "repair"),
            (&cut, "verify"),
            (&cut, "repair"),
        ] {
            std::fs::write(cli.journal().join("mirror.json"), saved.to_string()).unwrap();
            let said = cli.windlass(&[command]).transcript();
            assert_eq!(said.contains("next: the replica in "), advice.is_some(), "{said}");
            assert!(advice.is_none_or(|it| said.contains(it)), "{said}");
            assert!(!said.contains("no progress"), "{said}");
        }
    }
}

#[test]
fn repair_leaves_a_locked_journal_alone() {
    let cli = damaged();
    // Any lock holder counts as a worker, regardless of the log.
    let lock = std::fs::OpenOptions::new()
        .write(true)
        .open(cli.journal().join("worker.lock"))
        .expect("there was a worker");
    lock.try_lock().expect("it is free");
    let before =
        std::fs::read(cli.journal().join("log/00000001.seg")).expect("the segment is there");
    let output = cli.windlass(&["repair", "--yes"]);
    assert_eq!(output.code, 5, "{}", output.transcript());
    assert!(
        before
            == std::fs::read(cli.journal().join("log/00000001.seg")).expect("the segment is there")
    );
    lock.unlock().expect("it is ours");
    assert_eq!(cli.windlass(&["repair", "--yes"]).code, 0);
    drop(open(&cli.journal()));
}
