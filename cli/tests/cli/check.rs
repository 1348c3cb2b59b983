//! `windlass check` finds the runs this binary could resume, without locking or writing.

use std::path::{Path, PathBuf};

use windlass_engine::journal::{Journal, JournalReader};
use windlass_engine::{Effect, Event, Json, NewEvent, RunId};

use crate::support::{CliHarness, append, crafted, id, open};

/// A run that an earlier build left unfinished.
fn half_way() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/histories/eus-update-r1-half-way")
}

/// Imports a recorded run into the test journal.
fn bring(cli: &CliHarness, from: &Path) -> RunId {
    let mut journal = open(&cli.journal());
    let records = JournalReader::open(from)
        .expect("it is there")
        .records()
        .map(|record| record.expect("it is intact"));
    let events: Vec<NewEvent> = records
        .map(|record| NewEvent {
            run: record.run,
            seq: record.seq,
            at: record.at,
            event: record.event,
        })
        .collect();
    journal.append(&events).expect("the journal takes it");
    Box::new(journal).close().expect("the journal closes");
    events[0].run
}

/// Every file below a folder with its bytes.
fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).expect("it can be listed") {
        let path = entry.expect("it can be listed").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            let bytes = std::fs::read(&path).expect("it can be read");
            found.push((path, bytes));
        }
    }
    found.sort();
    found
}

/// Line numbers change with every edit of the workflows.
fn without_lines(text: &str) -> String {
    let mut parts = text.split(".rs:");
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        out.extend([".rs:N", part.trim_start_matches(|c: char| c.is_ascii_digit())]);
    }
    out
}

/// Catches: the check takes the lock, or covers only the first run.
#[test]
fn every_open_run_is_replayed_and_nothing_is_touched() {
    let cli = CliHarness::new();
    crafted(&cli.journal());
    let run = bring(&cli, &half_way());
    let before = files(&cli.journal());
    let output = cli.windlass(&["check"]);
    assert_eq!(files(&cli.journal()), before, "it must change nothing");
    assert_eq!(output.code, 3, "{}", output.transcript());
    insta::assert_snapshot!("check", without_lines(&output.transcript()));
    let held = open(&cli.journal());
    assert_eq!(cli.windlass(&["check"]).code, 3, "it needs no lock");
    drop(held);
    let output = cli.windlass(&["check", &run.to_string()]);
    assert_eq!(output.code, 0, "{}", output.transcript());
    insta::assert_snapshot!("check_one", output.transcript());
}

/// Catches: open activities are not looked up.
#[test]
fn reports_what_this_binary_lacks() {
    let cli = CliHarness::new();
    let run = bring(&cli, &half_way());
    let started = |workflow: &str| Event::RunStarted {
        workflow: workflow.to_owned(),
        revision: 1,
        build: "0.0.9".to_owned(),
        input: Json::null(),
        cluster: None,
        by: "ana@bastion".to_owned(),
    };
    let mut journal = open(&cli.journal());
    append(&mut journal, id(1), 1, vec![(0, started("ovn-migration"))]);
    append(
        &mut journal,
        id(2),
        1,
        vec![
            (1, started("ovn-migration")),
            (2, crate::support::scheduled(0, "kick-server", Effect::Once, "kick")),
        ],
    );
    Box::new(journal).close().expect("the journal closes");
    let output = cli.windlass(&["check", "-o", "json"]);
    assert_eq!(output.code, 3, "{}", output.transcript());
    let rows: serde_json::Value = serde_json::from_str(&output.out).expect("it is JSON");
    let row = |run: RunId| {
        rows.as_array().into_iter().flatten().find(|row| row["run"] == run.to_string()).cloned()
    };
    assert_eq!(row(run).map(|row| row["verdict"].clone()), Some("replays".into()));
    let lacks = |run| {
        row(run).map(|row| (row["verdict"].clone(), row["lacks"].clone(), row["build"].clone()))
    };
    let expect =
        |lacks: &[&str]| Some(("would_park".into(), serde_json::json!(lacks), "0.0.9".into()));
    assert_eq!(lacks(id(1)), expect(&["workflow ovn-migration"]));
    assert_eq!(lacks(id(2)), expect(&["workflow ovn-migration", "activity kick-server"]));
}

#[test]
fn succeeds_without_open_runs() {
    let cli = CliHarness::new();
    let done =
        vec![(0, crate::support::started()), (1, Event::RunFailed { error: "enough".to_owned() })];
    append(&mut open(&cli.journal()), id(1), 1, done);
    insta::assert_snapshot!("check_none", cli.windlass(&["check"]).transcript());
}
