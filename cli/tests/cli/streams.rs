//! Histories are streamed: 100,000 events take no more memory than 10,000.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use windlass_engine::journal::{DiskJournal, Journal, JournalOptions};
use windlass_engine::{
    Clock, CommandId, Effect, Event, Json, NewEvent, RunId, SystemClock, Timestamp,
};

use crate::support::CliHarness;

/// Allowance for noise. Buffering the whole history would take about 30 MiB.
const SLACK_KIB: u64 = 4 << 10;

fn journal_of(dir: &Path, steps: u32) {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let mut journal = DiskJournal::open(dir, &clock, JournalOptions::default()).unwrap();
    let run = RunId::from_bytes([7; 16]);
    let started = Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 1,
        build: "test".to_owned(),
        input: Json::null(),
        cluster: None,
        by: "ana".to_owned(),
    };
    let events = std::iter::once(started).chain((0..steps).flat_map(step));
    let at = Timestamp::from_micros(1_700_000_000_000_000);
    let events: Vec<NewEvent> =
        (1..).zip(events).map(|(seq, event)| NewEvent { run, seq, at, event }).collect();
    events.chunks(4_096).for_each(|commit| journal.append(commit).unwrap());
    // The store is not needed, so don't wait for it.
    std::mem::forget(journal);
}

fn step(number: u32) -> [Event; 2] {
    let command = CommandId(number);
    let summary = format!("step {number} of many, each with a summary of some length");
    let scheduled = Event::ActivityScheduled {
        command,
        activity: "pause-pool".to_owned(),
        class: Effect::Declare,
        input: Json::null(),
        summary,
        site: "workflows/src/eus_update.rs:1".to_owned(),
        approval: None,
    };
    [
        scheduled,
        Event::ActivityCompleted { command, attempt: 1, output: Json::null(), evidence: None },
    ]
}

/// Memory of `history` near its end, and how much it printed. The binary's mapped pages are left
/// out, since they vary by megabytes with the page cache.
fn history_of(dir: &Path, steps: u32) -> (u64, usize) {
    let cli = CliHarness::new();
    let mut child = cli
        .command(&["history", "-o", "json", "--journal"])
        .arg(dir)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    // Leave more than a pipe buffer unread, so the process stays alive.
    let most = steps as usize * 2 - 700;
    let read = lines.by_ref().take(most).map(Result::unwrap).count();
    let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
    let memory = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
    let memory = memory.split_whitespace().nth(1).unwrap().parse().unwrap();
    let rest = lines.map(Result::unwrap).count();
    assert!(child.wait().unwrap().success());
    (memory, read + rest)
}

// Catches: records are collected before printing.
#[test]
fn a_long_history_takes_no_more_memory_than_a_short_one() {
    let dir = tempfile::tempdir().unwrap();
    // The command keeps the first 10,000 events of a history, so the short one fills that too.
    let [short, long] = [5_000, 50_000].map(|steps| {
        let journal = dir.path().join(steps.to_string());
        journal_of(&journal, steps);
        let (memory, lines) = history_of(&journal, steps);
        assert_eq!(lines, steps as usize * 2 + 1);
        memory
    });
    assert!(long < short + SLACK_KIB, "{short} KiB for 10001 events, {long} KiB for 100001");
}
