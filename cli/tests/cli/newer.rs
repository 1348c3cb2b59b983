//! A journal that a newer windlass wrote is refused by every command, and not one byte in its
//! folder changes.

use std::path::{Path, PathBuf};

use crate::support::{CliHarness, crafted, id};

const SEGMENT_HEADER_BYTES: usize = 76;
const RECORD_HEADER_BYTES: usize = 96;

fn le(bytes: &[u8]) -> usize {
    bytes.iter().rev().fold(0, |value, byte| value << 8 | usize::from(*byte))
}

fn put(bytes: &mut [u8], value: u32) {
    bytes.copy_from_slice(&value.to_le_bytes());
}

/// The last record of a segment, per the documented layout.
fn last_record(segment: &mut [u8]) -> &mut [u8] {
    let mut from = SEGMENT_HEADER_BYTES;
    loop {
        let length = RECORD_HEADER_BYTES + le(&segment[from..from + 4]);
        if from + length == segment.len() {
            return &mut segment[from..];
        }
        from += length;
    }
}

fn seal(record: &mut [u8]) {
    let crc = crc32c::crc32c_append(crc32c::crc32c(&record[..4]), &record[8..]);
    put(&mut record[4..8], crc);
}

/// Makes a segment look as if a newer windlass wrote it.
type Change = fn(&mut [u8]);

/// Changes the format version of the whole journal.
fn newer_format(segment: &mut [u8]) {
    put(&mut segment[8..12], 2);
    let crc = crc32c::crc32c(&segment[..12]);
    put(&mut segment[12..16], crc);
    let crc = crc32c::crc32c(&segment[..72]);
    put(&mut segment[72..76], crc);
}

/// The last record is not JSON.
fn newer_codec(segment: &mut [u8]) {
    let record = last_record(segment);
    record[61] = 2;
    seal(record);
}

/// The last record is an event that does not exist yet.
fn newer_event(segment: &mut [u8]) {
    let record = last_record(segment);
    let name = b"ActivityScheduled";
    let at = record
        .windows(name.len())
        .position(|window| window == name)
        .expect("run 7 waits for an activity");
    record[at..at + name.len()].copy_from_slice(b"ActivityRehearsed");
    seal(record);
}

/// Every path under a directory, with its content and mtime.
fn state_of(dir: &Path) -> Vec<(PathBuf, Vec<u8>, std::time::SystemTime)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).expect("it can be listed") {
        let path = entry.expect("it can be listed").path();
        let changed = path.metadata().and_then(|meta| meta.modified()).expect("it is there");
        if path.is_dir() {
            found.extend(state_of(&path));
            found.push((path, Vec::new(), changed));
        } else {
            let bytes = std::fs::read(&path).expect("it can be read");
            found.push((path, bytes, changed));
        }
    }
    found.sort();
    found
}

/// A command's arguments, and whether it must read the journal.
fn arguments(command: &str) -> (Vec<String>, bool) {
    let run = id(2).to_string();
    let (words, reads): (&[&str], bool) = match command {
        "list" | "check" | "verify" | "resume" | "watch" => (&[], true),
        "serve" => (&["--listen", "127.0.0.1:0"], true),
        "repair" | "recover" => (&["--yes"], true),
        "status" | "history" | "explain" | "export" | "cancel" | "unpause" => (&[&run], true),
        "approve" | "reject" => (&[&run, "release-pool-worker"], true),
        "pause" => (&[&run, "--reason", "why"], true),
        "reschedule" => (&[&run, "--blackout", "2030-01-01", "--reason", "why"], true),
        "note" => (&[&run, "a note"], true),
        "retry" | "skip" => (&[&run, "1", "--reason", "why"], true),
        "mark-done" => (&[&run, "1", "--evidence", "seen", "--reason", "why"], true),
        "set-timeout" => (&[&run, "1", "1h", "--reason", "why"], true),
        "start" => (&["eus-update", "--to", "4.18", "--yes"], true),
        "plan" => (&["eus-update", "--to", "4.18", "--out", "/nowhere/plan.json"], true),
        "rehearse" => (&["eus-update"], true),
        "journal" => (&["prune", "--older-than", "1s", "--export-to", "/nowhere"], true),
        "bug-report" => (&[&run, "--out", "/nowhere/report.json"], false),
        "rbac" => (&["eus-update"], false),
        "completion" => (&["bash"], false),
        // These use no journal, and `sim` serves until stopped.
        "config" | "version" | "help" | "man" | "sim" => (&["--help"], false),
        _ => (&[&run], false),
    };
    (words.iter().map(|word| (*word).to_owned()).collect(), reads)
}

/// The commands as the help lists them, so that none is forgotten.
fn commands(cli: &CliHarness) -> Vec<String> {
    let help = cli.windlass(&["--help"]).out;
    let list = help
        .lines()
        .skip_while(|line| !line.starts_with("Usage:"))
        .skip(1)
        .take_while(|line| *line != "Global options:");
    list.filter(|line| line.starts_with("  ") && !line.starts_with("   "))
        .filter_map(|line| line.split_whitespace().next().map(str::to_owned))
        .collect()
}

/// Catches: no format check before locking (the lock, start counter and store are written); a
/// record with another codec is truncated as a torn write.
#[test]
fn no_command_touches_the_journal_of_a_newer_windlass() {
    let newer: [(&str, Change); 3] =
        [("format 2", newer_format), ("codec 2", newer_codec), ("an unknown event", newer_event)];
    let commands = commands(&CliHarness::new());
    assert!(commands.len() > 20, "{commands:?}");
    for (what, make) in newer {
        let cli = CliHarness::new();
        crafted(&cli.journal());
        std::fs::remove_dir_all(cli.journal().join("store")).expect("the store is derived");
        std::fs::remove_file(cli.journal().join("worker.lock")).expect("it is free");
        let segment = cli.journal().join("log/00000001.seg");
        let mut bytes = std::fs::read(&segment).expect("the segment is there");
        make(&mut bytes);
        std::fs::write(&segment, bytes).expect("the segment can be written");
        let before = state_of(&cli.journal());
        for command in &commands {
            let (words, reads) = arguments(command);
            let words: Vec<&str> =
                std::iter::once(command.as_str()).chain(words.iter().map(String::as_str)).collect();
            let output = cli.windlass(&words);
            assert!(
                state_of(&cli.journal()) == before,
                "{what}: {words:?} changed the journal: {}",
                output.transcript()
            );
            // Runs before the first unknown record can be shown.
            if reads
                && !(output.code == 0
                    && matches!(command.as_str(), "status" | "history" | "explain" | "export"))
            {
                assert_eq!(output.code, 6, "{what}: {words:?}: {}", output.transcript());
                assert!(
                    output.err.contains("next: use the windlass that wrote this journal"),
                    "{what}: {words:?}: {}",
                    output.err
                );
            }
        }
    }
}
