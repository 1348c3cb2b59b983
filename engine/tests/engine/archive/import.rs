//! A run from another journal: all of it, under its own id, or nothing.

use std::sync::Arc;

use windlass_engine::archive::{ImportError, import_run};
use windlass_engine::journal::{DiskJournal, Journal, JournalError, JournalOptions, MemoryJournal};
use windlass_engine::{
    Clock, CommandId, Event, Json, NewEvent, Record, RunId, SystemClock, Timestamp,
};

fn run(number: u8) -> RunId {
    RunId::from_bytes([number; 16])
}

/// A finished history of the given length.
fn history(run: RunId, events: u64) -> Vec<Record> {
    let event = |seq| match seq {
        1 => Event::RunStarted {
            workflow: "turn".to_owned(),
            revision: 1,
            build: "test".to_owned(),
            input: Json::of(&[1, 2]).unwrap(),
            cluster: None,
            by: "ada".to_owned(),
        },
        seq if seq == events => Event::RunCompleted { output: Json::null() },
        seq => Event::TimerFired { command: CommandId(u32::try_from(seq).unwrap()) },
    };
    let at = |seq| Timestamp::from_micros(1_000 * i64::try_from(seq).unwrap());
    (1..=events)
        .map(|seq| Record { global: seq + 40, run, seq, at: at(seq), event: event(seq) })
        .collect()
}

fn records(journal: &mut dyn Journal, run: RunId) -> Vec<Record> {
    let mut records = Vec::new();
    let keep = &mut |record| {
        records.push(record);
        std::ops::ControlFlow::Continue(())
    };
    journal.replay(run, keep).unwrap();
    records
}

/// A history without its journal-specific numbers.
fn contents(records: &[Record]) -> Vec<(RunId, u64, Timestamp, Event)> {
    records.iter().map(|record| (record.run, record.seq, record.at, record.event.clone())).collect()
}

#[test]
fn import_keeps_id_seq_and_times_but_not_global_numbers() {
    let dir = tempfile::tempdir().unwrap();
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let mut disk = DiskJournal::open(dir.path(), &clock, JournalOptions::default()).unwrap();
    let mut memory = MemoryJournal::new();
    let journals: [&mut dyn Journal; 2] = [&mut disk, &mut memory];
    for journal in journals {
        assert_eq!(import_run(journal, history(run(9), 3)).unwrap(), 3);
        // More than fits in one commit.
        let theirs = history(run(1), 2_500);
        assert_eq!(import_run(journal, theirs.clone()).unwrap(), 2_500);
        let ours = records(journal, run(1));
        assert_eq!(contents(&ours), contents(&theirs));
        assert!(ours.iter().zip(4..).all(|(record, global)| record.global == global));
        assert!(journal.runs().unwrap().iter().all(|head| head.ended));
    }
}

// Catches: existing records are not checked; only times or only events are compared.
#[test]
fn a_run_that_is_there_already_is_completed_and_never_changed() {
    let theirs = history(run(1), 10);
    for held in 0..=10 {
        let mut journal = MemoryJournal::truncated(&theirs, held);
        assert_eq!(
            import_run(&mut journal, theirs.clone()).unwrap(),
            10 - held,
            "{held} of 10 events were there"
        );
        assert_eq!(
            contents(&journal.records()),
            contents(&theirs),
            "{held} of 10 events were there"
        );
        assert_eq!(import_run(&mut journal, theirs.clone()).unwrap(), 0, "again");
        assert_eq!(
            import_run(&mut journal, theirs[..held.max(1)].to_vec()).unwrap(),
            0,
            "a beginning of what is there"
        );
    }
    for changed in 1..=10 {
        let mut other = theirs.clone();
        other[changed - 1].at = Timestamp::from_micros(7);
        let mut journal = MemoryJournal::truncated(&other, 10);
        let refused = import_run(&mut journal, theirs.clone()).unwrap_err();
        assert!(
            matches!(refused, ImportError::Differs { seq, .. } if seq == changed as u64),
            "{refused}"
        );
        assert_eq!(contents(&journal.records()), contents(&other), "nothing was changed");
    }
    let mut other = theirs.clone();
    other[4].event = Event::TimerFired { command: CommandId(77) };
    let mut journal = MemoryJournal::truncated(&other, 6);
    let refused = import_run(&mut journal, theirs).unwrap_err();
    assert_eq!(
        refused.to_string(),
        format!("run {:#} is already in this journal, with a different event 5", run(1))
    );
}

// Catches: any one of the checks is missing.
#[test]
fn invalid_history_is_refused_entirely() {
    let check = |change: &dyn Fn(&mut Vec<Record>), expect: &str| {
        let mut records = history(run(1), 6);
        change(&mut records);
        let mut journal = MemoryJournal::new();
        assert_eq!(import_run(&mut journal, records).unwrap_err().to_string(), expect);
        assert!(journal.records().is_empty(), "{expect}");
    };
    let of = |seq: u64, detail: &str| format!("run {:#}, event {seq}: {detail}", run(1));
    check(&Vec::clear, "the history is empty");
    check(&|records| drop(records.remove(3)), &of(4, "found event 5 instead"));
    check(&|records| records.swap(2, 3), &of(3, "found event 4 instead"));
    check(&|records| records[4].run = run(2), &of(5, &format!("it belongs to run {:#}", run(2))));
    let started = "a history starts with RunStarted and has only one";
    check(&|records| records[2].event = records[0].event.clone(), &of(3, started));
    check(&|records| records[0].event = records[1].event.clone(), &of(1, started));
    check(
        &|records| records[3].event = records[5].event.clone(),
        &of(5, "the run had already ended"),
    );
}

#[test]
fn an_import_that_was_cut_off_is_completed_by_the_next() {
    let theirs = history(run(1), 2_500);
    for appends in 0..3 {
        let mut journal = MemoryJournal::new();
        journal.fail_after(appends);
        let refused = import_run(&mut journal, theirs.clone()).unwrap_err();
        assert!(
            matches!(refused, ImportError::Journal(JournalError::SyncFailed { .. })),
            "{refused}"
        );
        let held = usize::try_from(appends).unwrap() * 1_000;
        assert_eq!(journal.records().len(), held);
        assert_eq!(import_run(&mut journal.reopen(), theirs.clone()).unwrap(), 2_500 - held);
        assert_eq!(contents(&journal.records()), contents(&theirs));
    }
}

#[test]
fn journal_accepts_appends_after_an_import() {
    let mut journal = MemoryJournal::new();
    import_run(&mut journal, history(run(1), 6)[..5].to_vec()).unwrap();
    let next = NewEvent {
        run: run(1),
        seq: 6,
        at: Timestamp::from_micros(9_000),
        event: Event::RunCompleted { output: Json::null() },
    };
    journal.append(&[next]).unwrap();
    assert!(journal.runs().unwrap()[0].ended);
}
