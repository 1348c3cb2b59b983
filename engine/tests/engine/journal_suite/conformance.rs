//! The journal contract, checked on every implementation in this crate.

use windlass_engine::journal::{Journal, JournalError, MemoryJournal};

use crate::journal_suite::contract::{Open, assert_contract};
use crate::journal_suite::support::{assert_history, event, history, open, open_on_store, run};

/// With a single writer, records are also numbered without gaps.
fn assert_conforms(open: Open<'_>) {
    assert_contract(open);
    let records = history(open().as_mut(), run(2));
    let globals: Vec<u64> = records.iter().map(|record| record.global).collect();
    assert_eq!(globals[..40], (1..=40).map(|n| n * 2).collect::<Vec<_>>());
}

#[test]
fn the_memory_journal_conforms() {
    let mut journal = None;
    assert_conforms(&mut || {
        let next = journal.as_ref().map_or_else(MemoryJournal::new, MemoryJournal::reopen);
        journal = Some(next.clone());
        Box::new(next)
    });
}

#[test]
fn the_disk_journal_conforms() {
    let dir = tempfile::tempdir().unwrap();
    assert_conforms(&mut || Box::new(open(dir.path())));
}

#[test]
fn the_disk_journal_conforms_when_it_replays_from_the_store_and_has_many_segments() {
    let dir = tempfile::tempdir().unwrap();
    assert_conforms(&mut || Box::new(open_on_store(dir.path())));
}

#[test]
fn memory_journal_crashes_at_the_configured_append() {
    let mut journal = MemoryJournal::new();
    journal.fail_after(2);
    assert!(journal.append(&[event(run(1), 1), event(run(1), 2)]).is_ok());
    assert!(journal.append(&[event(run(1), 3)]).is_ok());
    for _ in 0..2 {
        assert!(matches!(
            journal.append(&[event(run(1), 4)]),
            Err(JournalError::SyncFailed { .. })
        ));
    }
    let mut again = journal.reopen();
    assert_eq!((again.incarnation(), again.appends()), (2, 2));
    assert_history(&mut again, run(1), 3);
    again.append(&[event(run(1), 4)]).unwrap();
    let mut cut = MemoryJournal::truncated(&again.records(), 2);
    assert_history(&mut cut, run(1), 2);
}
