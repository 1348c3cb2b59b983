//! Every run completed or was ended by the recovery, and every effect took place once.

use std::collections::BTreeMap;
use std::time::Instant;

use serde_json::Value;
use windlass_tests::served::try_until;

use super::clusters::StormCluster;
use super::person::{SentNote, text};
use super::tally::StormTally;
use super::workers::StormMachine;

const HOPS: [&str; 2] = ["4.17.11", "4.18.5"];

/// The lines of `windlass history -o json` for each run.
pub(super) type PrintedHistories = BTreeMap<String, Vec<Value>>;

pub(super) fn histories(
    machine: &StormMachine,
    clusters: u64,
    tally: &mut StormTally,
) -> PrintedHistories {
    let runs = try_until("the list", || machine.json(&["list", "--all"]));
    let runs = runs.as_array().expect("it is a list");
    let completed =
        runs.iter().filter(|run| run["workflow"] == "eus-update" && run["state"] == "completed");
    let updates = completed.count();
    if updates as u64 > clusters {
        tally.find(format!("{clusters} clusters have {updates} updates"));
    }
    let mut histories = PrintedHistories::new();
    for row in runs {
        let run = text(row, "run");
        if row["state"] == "completed" {
            tally.add("runs completed", 1);
        } else {
            let status = machine.run(&["status", run]).unwrap_or_else(|error| error);
            if row["state"] == "cancelled" && status.contains("restored from a backup") {
                tally.add("runs ended after the restore", 1);
            } else {
                tally.find(format!("run {run} has not completed:\n{status}"));
            }
        }
        let printed = try_until("a history", || machine.run(&["history", run, "-o", "json"]));
        std::fs::write(machine.path(&format!("{run}.jsonl")), &printed).unwrap();
        let events = printed.lines().map(serde_json::from_str);
        let events: Vec<Value> = events.collect::<Result<_, _>>().unwrap();
        // A note can come just after the run's end. It is then printed last, and is no event.
        let is_late = |line: &&Value| line["type"] == "NoteAfterEnd";
        let recorded = &events[..events.len() - events.iter().rev().take_while(is_late).count()];
        if let Some((seq, event)) = (1..).zip(recorded).find(|(seq, event)| event["seq"] != *seq) {
            tally.find(format!("run {run} has {event} in place {seq}"));
        }
        if let Err(error) = machine.run(&["check", run]) {
            tally.find(error);
        }
        tally.add("events", events.len());
        histories.insert(run.to_owned(), events);
    }
    if let Err(error) = machine.run(&["verify"]) {
        tally.find(error);
    }
    histories
}

/// A note whose command failed, or came before the restore, may be there or not, but never twice.
pub(super) fn notes(
    histories: &PrintedHistories,
    notes: &[SentNote],
    restore: Option<Instant>,
    tally: &mut StormTally,
) {
    for note in notes {
        let events = histories.get(&note.run).into_iter().flatten();
        match events.filter(|event| event["text"] == note.text).count() {
            1 if note.is_acknowledged => tally.add("notes", 1),
            0 | 1 if !note.is_acknowledged => tally.add("notes not acknowledged", 1),
            0 if restore.is_some_and(|at| note.sent_at < at) => tally.add("notes lost", 1),
            times => tally.find(format!("run {} has {:?} {times} times", note.run, note.text)),
        }
    }
}

pub(super) fn cluster(cluster: &StormCluster, tally: &mut StormTally) {
    let context = &cluster.context;
    let requests = cluster.requests();
    tally.add("updates requested", requests);
    if requests != HOPS.len() {
        tally.find(format!("{context} got {requests} requests for {HOPS:?}"));
    }
    for violation in cluster.before.check_update(&cluster.sim, &HOPS) {
        tally.find(format!("{context}: {violation:?}"));
    }
}
