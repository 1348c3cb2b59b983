//! Exports are verified, replayed and imported on another machine. Invalid ones are refused with an
//! explanation.

use std::ops::ControlFlow;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::Value;
use windlass_engine::archive::import_run;
use windlass_engine::journal::{Journal, JournalReader};
use windlass_engine::{Effect, Event, Json, NewEvent, Record, RunId};
use windlass_tests::command::in_environment_of;

use crate::support::{
    CliHarness, CommandOutput, append, crafted, id, open, resumed, scheduled, started,
};

/// A journal of crafted runs, and an export of one of them.
struct Exported {
    cli: CliHarness,
    file: PathBuf,
    key: String,
}

impl Exported {
    fn of(cli: CliHarness, run: RunId, flags: &[&str]) -> Self {
        let file = cli.path("run.jsonl");
        let output = cli.windlass(
            &[&["export", &run.to_string(), &file.display().to_string()], flags].concat(),
        );
        assert_eq!(output.code, 0, "{}", output.transcript());
        let key = output
            .err
            .split("--signer ")
            .nth(1)
            .and_then(|rest| rest.split('`').next())
            .expect("the key is named")
            .to_owned();
        Self { cli, file, key }
    }

    fn crafted(number: u8) -> Self {
        let cli = CliHarness::new();
        crafted(&cli.journal());
        Self::of(cli, id(number), &[])
    }

    /// Runs a command on the export from another home.
    fn run_on_copy(&self, at: &CliHarness, command: &str, flags: &[&str]) -> CommandOutput {
        let mut output =
            at.windlass(&[&[command, &self.file.display().to_string()], flags].concat());
        for text in [&mut output.out, &mut output.err] {
            *text = text
                .replace(&self.key, "KEY")
                .replace(&self.cli.path("").display().to_string(), "PLACE/");
            *text = without_line_numbers(text);
        }
        output
    }

    /// Modifies the export.
    fn changed(&self, change: impl FnOnce(String) -> String) {
        let text = std::fs::read_to_string(&self.file).expect("it is there");
        std::fs::write(&self.file, change(text)).expect("it can be written");
    }
}

/// Replaces the number in `workflows/src/eus_update.rs:67`, which moves with every change above it.
fn without_line_numbers(text: &str) -> String {
    let mut parts = text.split(".rs:");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        text + ".rs:N" + part.trim_start_matches(|c: char| c.is_ascii_digit())
    })
}

/// A recorded history that this binary replays.
fn recorded() -> Vec<Record> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/histories/eus-update-r1-calm");
    let reader = JournalReader::open(&dir).expect("the corpus is there");
    reader.records().map(|record| record.expect("it decodes")).collect()
}

/// A home whose journal holds these records.
fn holding(records: &[Record]) -> CliHarness {
    let cli = CliHarness::new();
    let mut journal = open(&cli.journal());
    import_run(&mut journal, records.to_vec()).expect("it is a history");
    Box::new(journal).close().expect("the journal closes");
    cli
}

#[test]
fn export_verifies_locally_and_elsewhere_with_its_key() {
    let exported = Exported::crafted(1);
    let mode = std::fs::metadata(&exported.file).expect("it is there").permissions().mode() & 0o777;
    assert_eq!(mode, 0o600);
    let elsewhere = CliHarness::new();
    let text = [
        exported.run_on_copy(&exported.cli, "verify", &[]).transcript(),
        exported.run_on_copy(&elsewhere, "verify", &[]).transcript(),
        exported.run_on_copy(&elsewhere, "verify", &["--signer", &exported.key]).transcript(),
        exported
            .run_on_copy(&elsewhere, "verify", &["--signer", &exported.key, "-o", "json"])
            .transcript(),
        exported.run_on_copy(&elsewhere, "verify", &["--signer", "another"]).transcript(),
    ];
    insta::assert_snapshot!("verify_file", text.concat());
    let output = exported.run_on_copy(&exported.cli, "history", &[]);
    assert_eq!(
        (output.code, output.out),
        (0, exported.cli.windlass(&["history", &id(1).to_string()]).out)
    );
}

#[test]
fn tampering_is_reported_and_not_trusted() {
    let broken = |change: fn(String) -> String| {
        let exported = Exported::crafted(1);
        exported.changed(change);
        let all = ["verify", "replay", "import"]
            .map(|command| exported.run_on_copy(&exported.cli, command, &[]));
        assert!(
            all.iter().all(|output| output.err == all[0].err && output.out.is_empty()),
            "{}",
            all[1].transcript()
        );
        all[0].transcript()
    };
    let text = [
        broken(|text| text.replace("graphs are quiet", "graphs are fine")),
        broken(|text| {
            text.lines()
                .filter(|line| !line.contains("\"seq\":7,"))
                .map(|line| line.to_owned() + "\n")
                .collect()
        }),
        broken(|text| text[..text.len() - 100].to_owned()),
        broken(|text| text.replacen("\"build\":\"", "\"build\":\"1", 1)),
        broken(|_| {
            "{\"windlass\":\"history\",\"format\":9,\"build\":\"9\",\"run\":\"019a48ba-e800-7000-8000-000011111111\"}\n"
                .to_owned()
        }),
        broken(|_| "no history\n".to_owned()),
        CliHarness::new().windlass(&["verify", "no-such-file"]).transcript(),
    ];
    insta::assert_snapshot!("file_refused", text.concat());
}

/// An export as it was written before lines were linked.
fn old(text: &str) -> String {
    let mut lines =
        text.lines().map(|line| serde_json::from_str::<Value>(line).expect("it is JSON"));
    let run = lines.next().expect("there is a header")["run"].clone();
    let events = lines.filter(|line| line.get("seq").is_some());
    let events = events.map(
        |line| serde_json::json!({"seq": line["seq"], "at": line["at"], "event": line["event"]}),
    );
    let header =
        serde_json::json!({"windlass": "history", "format": 1, "build": "0.1.0", "run": run});
    std::iter::once(header).chain(events).map(|line| line.to_string() + "\n").collect()
}

#[test]
fn unlinked_export_is_read_but_reported_as_unverified() {
    let exported = Exported::crafted(1);
    exported.changed(|text| old(&text));
    let text = ["verify", "import"]
        .map(|command| exported.run_on_copy(&exported.cli, command, &[]).transcript());
    insta::assert_snapshot!("file_unprovable", text.concat());
    assert_eq!(exported.run_on_copy(&exported.cli, "history", &[]).code, 0);
}

#[test]
fn a_history_replays_or_deviates() {
    let records = recorded();
    let elsewhere = CliHarness::new();
    let whole = Exported::of(holding(&records), records[0].run, &[]);
    let half = Exported::of(holding(&records[..40]), records[0].run, &[]);
    let other = Exported::crafted(2);
    let text = [
        whole.run_on_copy(&elsewhere, "replay", &[]).transcript(),
        half.run_on_copy(&elsewhere, "replay", &[]).transcript(),
        half.run_on_copy(&elsewhere, "replay", &["-o", "json"]).transcript(),
        other.run_on_copy(&elsewhere, "replay", &[]).transcript(),
        other.run_on_copy(&elsewhere, "replay", &["-o", "json"]).transcript(),
    ];
    insta::assert_snapshot!("replay", text.concat());
    assert!(!elsewhere.journal().exists(), "nothing may be made");
}

/// Sequence numbers, times and events, without journal-specific fields.
fn contents(file: &Path) -> Vec<[Value; 3]> {
    let text = std::fs::read_to_string(file).expect("it is there");
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("it is JSON"));
    lines
        .filter(|line| line.get("seq").is_some())
        .map(|line| ["seq", "at", "event"].map(|name| line[name].clone()))
        .collect()
}

#[test]
fn finished_run_is_imported_intact() {
    let records = recorded();
    let run = records[0].run;
    let exported = Exported::of(holding(&records), run, &[]);
    let other = CliHarness::new();
    crafted(&other.journal());
    let import = |flags: &[&str]| exported.run_on_copy(&other, "import", flags).transcript();
    let signer = ["--signer", exported.key.as_str()];
    insta::assert_snapshot!("import", [import(&[]), import(&signer), import(&signer)].concat());
    let history = |cli: &CliHarness| cli.windlass(&["history", &run.to_string(), "-o", "json"]).out;
    assert_eq!(history(&other), history(&exported.cli));
    assert_eq!(other.windlass(&["verify"]).code, 0);
    let again = Exported::of(other, run, &[]);
    assert_eq!(contents(&again.file), contents(&exported.file));
    assert_ne!(again.key, exported.key);
}

#[test]
fn invalid_imports_are_refused() {
    let crafted_with = |number: u8, flags: &[&str]| {
        let cli = CliHarness::new();
        crafted(&cli.journal());
        Exported::of(cli, id(number), flags)
    };
    let refused = |exported: &Exported, other: &CliHarness| {
        let count = |cli: &CliHarness| cli.windlass(&["verify"]).out;
        let before = count(other);
        let output = exported.run_on_copy(other, "import", &["--signer", &exported.key]);
        assert_eq!(count(other), before, "{}", output.transcript());
        assert!(!other.journal().join("import.json").exists(), "{}", output.transcript());
        output.transcript()
    };
    let other = CliHarness::new();
    let mut journal = open(&other.journal());
    let differs = Event::RunFailed { error: "something else".to_owned() };
    append(&mut journal, id(5), 1, vec![(23_000, started()), (23_005, differs)]);
    Box::new(journal).close().expect("the journal closes");
    let text = [
        refused(&crafted_with(1, &["--redact", "graphs are quiet"]), &other),
        refused(&crafted_with(2, &[]), &other),
        refused(&crafted_with(5, &[]), &other),
    ];
    insta::assert_snapshot!("import_refused", text.concat());
    let held = open(&other.journal());
    let exported = crafted_with(1, &[]);
    let output = exported.run_on_copy(&other, "import", &["--signer", &exported.key]);
    assert_eq!(output.code, 5, "{}", output.transcript());
    drop(held);
}

#[test]
fn partially_imported_run_is_not_driven() {
    let records = recorded();
    let run = records[0].run;
    let exported = Exported::of(holding(&records), run, &[]);
    let other = holding(&records[..20]);
    let mark = other.journal().join("import.json");
    let from = exported.file.display().to_string();
    std::fs::write(
        &mark,
        serde_json::json!({"run": run, "finish": format!("windlass import {from}")}).to_string(),
    )
    .expect("it can be written");
    for args in [vec!["resume".to_owned()], vec!["resume".to_owned(), run.to_string()]] {
        let output = other.windlass(&args.iter().map(String::as_str).collect::<Vec<_>>());
        let expect = format!(
            "error: the import of run {run:#} was interrupted, so its history may be incomplete\n"
        );
        assert_eq!(
            (output.code, output.err),
            (3, format!("{expect}next: windlass import {from}\n"))
        );
    }
    let another = Exported::crafted(5);
    assert_eq!(
        another.run_on_copy(&other, "import", &["--signer", &another.key]).code,
        3,
        "one at a time"
    );
    let output = exported.run_on_copy(&other, "import", &["--signer", &exported.key]);
    assert_eq!((output.code, mark.exists()), (0, false), "{}", output.transcript());
    assert_eq!(other.windlass(&["resume"]).err, "no run is open; `windlass list` shows all runs\n");
}

#[test]
fn redaction_is_reported_and_order_stays_verified() {
    let cli = CliHarness::new();
    let mut journal = open(&cli.journal());
    let note = |text: &str| Event::NoteAdded { by: "ana".to_owned(), text: text.to_owned() };
    let events = [
        started(),
        resumed(1),
        note("logged in with password=hunter2-x"),
        note("hunter2-x for ACME"),
        note("hm"),
    ];
    append(&mut journal, id(1), 1, (0..).zip(events).collect());
    Box::new(journal).close().expect("the journal closes");
    let exported = Exported::of(cli, id(1), &["--redact", "ACME"]);
    let text = std::fs::read_to_string(&exported.file).expect("it is there");
    assert!(
        !text.contains("hunter2")
            && !text.contains("ACME")
            && text.contains("logged in with password=REDACTED-2"),
        "{text}"
    );
    let words = [
        exported.run_on_copy(&exported.cli, "verify", &[]).transcript(),
        exported.run_on_copy(&exported.cli, "replay", &[]).transcript(),
    ];
    insta::assert_snapshot!("file_redacted", words.concat());
    let refused = |flags: &[&str]| {
        let file = exported.cli.path("other.jsonl");
        let output = exported.cli.windlass(
            &[&["export", &id(1).to_string(), &file.display().to_string()], flags].concat(),
        );
        assert!(!file.exists(), "{}", output.transcript());
        output.transcript()
    };
    let text = [
        refused(&["--redact", "NoteAdded"]),
        refused(&["--redact", ""]),
        refused(&["--redact", "x", "--no-redact"]),
    ];
    insta::assert_snapshot!("export_refused", text.concat());
    let whole = exported.cli.windlass(&["export", &id(1).to_string(), "--no-redact"]);
    assert!(whole.code == 0 && whole.out.contains("hunter2-x for ACME"));
}

#[test]
fn damaged_journal_is_exported_up_to_the_damage() {
    let cli = CliHarness::new();
    crafted(&cli.journal());
    let segment = cli.journal().join("log/00000001.seg");
    let mut bytes = std::fs::read(&segment).expect("the segment is there");
    let at = bytes
        .windows(16)
        .position(|window| window == b"graphs are quiet")
        .expect("run 1 was approved for that");
    bytes[at] ^= 1;
    std::fs::write(&segment, bytes).expect("it can be written");
    let file = cli.path("run.jsonl");
    let output = cli.windlass(&["export", &id(1).to_string(), &file.display().to_string()]);
    assert_eq!(output.code, 6, "{}", output.transcript());
    let output = cli.windlass(&["verify", &file.display().to_string()]);
    assert!(
        output.code == 0 && output.out.starts_with("16 events of run "),
        "{}",
        output.transcript()
    );
    assert!(
        output
            .out
            .contains("incomplete, its journal was damaged: the journal is damaged at record 17"),
        "{}",
        output.out
    );
    assert_eq!(cli.windlass(&["import", &file.display().to_string()]).code, 2);
}

/// Buffering even a fraction of these events would exceed the memory limit.
const MANY: u64 = 100_000;
const LIMIT_KIB: u64 = 40 * 1024;

#[test]
fn memory_does_not_grow_with_the_history() {
    let cli = CliHarness::new();
    let mut journal = open(&cli.journal());
    let note = "n".repeat(800);
    append(
        &mut journal,
        id(1),
        1,
        vec![(0, started()), (0, scheduled(0, "await-pool", Effect::Observe, "wait"))],
    );
    let mut seq = 3;
    while seq <= MANY {
        let event = |seq| {
            let event = Event::NoteAdded { by: "ana".to_owned(), text: note.clone() };
            NewEvent { run: id(1), seq, at: crate::support::at(0), event }
        };
        let next = (seq + 5_000).min(MANY + 1);
        journal.append(&(seq..next).map(event).collect::<Vec<_>>()).expect("the journal takes it");
        seq = next;
    }
    drop(journal);
    let file = cli.path("run.jsonl");
    let limited = |args: &[&str]| {
        let name = env!("CARGO_BIN_EXE_windlass");
        let script = format!(
            "ulimit -d {LIMIT_KIB} && exec {name} --journal {} {}",
            cli.journal().display(),
            args.join(" ")
        );
        let output = in_environment_of(&cli.command(&[]), "sh")
            .args(["-c", &script])
            .output()
            .expect("it runs");
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    };
    limited(&["export", &id(1).to_string(), &file.display().to_string(), "--no-redact"]);
    limited(&["verify", &file.display().to_string()]);
    let size = std::fs::metadata(&file).expect("it is there").len();
    assert!(size > 2 * 1024 * LIMIT_KIB, "the limit must be well below what is written: {size}");
}

#[test]
fn the_events_of_a_run_are_the_same_in_the_journal_and_in_the_file() {
    let exported = Exported::crafted(1);
    let mut journal = open(&exported.cli.journal());
    let mut events = Vec::new();
    let keep = &mut |record: Record| {
        events.push([
            Value::from(record.seq),
            Value::from(record.at.as_micros()),
            Json::of(&record.event).expect("JSON").to_value(),
        ]);
        ControlFlow::Continue(())
    };
    journal.replay(id(1), keep).expect("it is readable");
    assert_eq!(contents(&exported.file), events);
}
