//! Pruning: what goes, what stays, what is refused, and what readers see.

use std::path::Path;
use std::{fs, io};

use windlass_engine::journal::{
    Journal, JournalError, JournalReader, MemoryJournal, OperationalNote, Pruned, verify,
};
use windlass_engine::{CommandId, Event, Json, NewEvent, Timestamp};

use crate::journal_suite::support::{
    assert_history, copy, ending, event, files, fill, history, open, open_on_store, run, segments,
};

fn prune_all(journal: &mut dyn Journal) -> Result<Pruned, JournalError> {
    journal.prune(Timestamp::from_micros(1_000_000))
}

fn note(number: u8, text: &str) -> OperationalNote {
    OperationalNote {
        run: run(number),
        at: Timestamp::from_micros(1),
        command: None,
        text: text.to_owned(),
    }
}

fn holding(dir: &Path, text: &str) -> usize {
    files(dir)
        .iter()
        .filter(|file| String::from_utf8_lossy(&fs::read(file).unwrap()).contains(text))
        .count()
}

/// Appends two ended runs. Run 3 reverted its change, and run 4 did not.
fn append_runs_with_temporary_changes(journal: &mut dyn Journal) {
    let command = CommandId(1);
    let held = Event::ChangeHeld {
        command,
        key: "pool".to_owned(),
        text: String::new(),
        prior: Json::null(),
    };
    for (run, key) in [(run(3), "pool"), (run(4), "another")] {
        let back = NewEvent {
            event: Event::ChangeGivenBack { command, key: key.to_owned() },
            ..event(run, 2)
        };
        journal
            .append(&[NewEvent { event: held.clone(), ..event(run, 1) }, back, ending(run, 3)])
            .unwrap();
    }
}

#[test]
fn prunes_only_expired_runs_without_pending_reverts() {
    let dir = tempfile::tempdir().unwrap();
    for journal in [&mut MemoryJournal::new() as &mut dyn Journal, &mut open_on_store(dir.path())] {
        fill(journal, 9);
        append_runs_with_temporary_changes(journal);
        journal.append(&[ending(run(1), 10)]).unwrap();
        journal.note(note(1, "goes"));
        journal.note(note(2, "stays"));
        assert_eq!(journal.prune(ending(run(1), 10).at).unwrap(), Pruned { runs: 1, events: 3 });
        assert_eq!(prune_all(journal).unwrap(), Pruned { runs: 1, events: 10 });
        assert_eq!(prune_all(journal).unwrap(), Pruned::default());
        assert!(journal.runs().unwrap().iter().map(|head| head.run).eq([run(2), run(4)]));
        assert_eq!(
            (journal.notes(run(1)), journal.notes(run(2))),
            (vec![], vec![note(2, "stays")])
        );
        assert!(history(journal, run(2)).iter().map(|record| record.global).eq(1..=9));
        journal.append(&[event(run(2), 10), event(run(1), 1)]).unwrap();
        assert_history(journal, run(1), 1);
        assert_history(journal, run(2), 10);
    }
    let report = verify(dir.path()).unwrap();
    assert_eq!((report.records, report.damage), (14, None));
    assert_history(&mut open_on_store(dir.path()), run(2), 10);
}

#[test]
fn pruned_run_leaves_no_trace_and_empty_journal_still_works() {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = open(dir.path());
    journal
        .append(&[NewEvent {
            event: Event::RunFailed { error: "card 4242".to_owned() },
            ..event(run(1), 1)
        }])
        .unwrap();
    journal.note(note(1, "card 4242"));
    drop(journal);
    copy(&dir.path().join("store"), &dir.path().join("store.damaged-1"));
    assert_eq!(holding(dir.path(), "card 4242"), 3);
    assert_eq!(prune_all(&mut open(dir.path())).unwrap().runs, 1);
    assert_eq!(holding(dir.path(), "card 4242"), 0);
    fill(&mut open(dir.path()), 2);
    assert_eq!(verify(dir.path()).unwrap().records, 4);
}

#[test]
fn a_long_log_and_many_notes_are_carried_over() {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = open(dir.path());
    journal.append(&[ending(run(3), 1)]).unwrap();
    for number in [1, 2] {
        journal
            .append(&(1..=2_000).map(|seq| event(run(number), seq)).collect::<Vec<_>>())
            .unwrap();
        (0..700).for_each(|_| journal.note(note(number, "busy")));
        assert_eq!(journal.notes(run(number)).len(), 700);
    }
    prune_all(&mut journal).unwrap();
    assert_history(&mut journal, run(2), 2_000);
    assert_eq!(journal.notes(run(2)).len(), 700);
    assert_eq!(verify(dir.path()).unwrap().damage, None);
}

#[test]
fn a_forged_record_is_not_given_a_new_chain() {
    // In the pruned run, in the kept run, and the last record.
    for forged in [1, 2, 5] {
        let dir = tempfile::tempdir().unwrap();
        let mut journal = open(dir.path());
        fill(&mut journal, 2);
        journal.append(&[ending(run(1), 3)]).unwrap();
        let path = dir.path().join("log/00000001.seg");
        let records = segments(dir.path()).remove(0).1;
        let mut bytes = fs::read(&path).unwrap();
        let end = records.get(forged + 1).map_or(bytes.len(), |next| next.0);
        let frame = &mut bytes[records[forged].0..end];
        frame[40] ^= 1;
        let crc = crc32c::crc32c_append(crc32c::crc32c(&frame[..4]), &frame[8..]);
        frame[4..8].copy_from_slice(&crc.to_le_bytes());
        fs::write(&path, &bytes).unwrap();
        assert!(
            matches!(prune_all(&mut journal), Err(JournalError::Corrupt { .. })),
            "record {forged}"
        );
        assert_eq!(fs::read(&path).unwrap(), bytes);
        assert!(!dir.path().join("log.pruned").exists());
    }
}

#[test]
fn a_journal_that_is_followed_is_not_pruned() {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = open(dir.path());
    journal.append(&[ending(run(1), 1), event(run(2), 1)]).unwrap();
    let tail = journal.tail();
    assert!(
        prune_all(&mut journal)
            .unwrap_err()
            .to_string()
            .contains("a replica or a log tail follows")
    );
    drop(tail);
    fs::write(dir.path().join("mirror.json"), "{}").unwrap();
    assert!(prune_all(&mut journal).is_err());
    fs::remove_file(dir.path().join("mirror.json")).unwrap();
    assert_eq!(prune_all(&mut journal).unwrap().runs, 1);
    assert_eq!(journal.tail().next_batch(10, 1 << 20).unwrap(), history(&mut journal, run(2)));
}

#[test]
fn reader_detects_a_prune_at_any_position() {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = open_on_store(dir.path());
    fill(&mut journal, 10);
    journal.append(&[ending(run(1), 11)]).unwrap();
    let reader = JournalReader::open(dir.path()).unwrap();
    let before: Vec<_> = reader.records().map(Result::unwrap).collect();
    let stopped_at = |count| {
        let mut records = reader.records();
        (records.by_ref().take(count).count(), records)
    };
    let readers: Vec<_> = (1..=before.len()).map(stopped_at).collect();
    prune_all(&mut journal).unwrap();
    for (count, records) in readers {
        assert!(reader.records_from(records.position()).next().unwrap().is_err());
        let mut rest: Vec<_> = records.collect();
        let last = rest.pop();
        assert!(
            matches!(&last, Some(Err(JournalError::Io { source, .. })) if source.kind() == io::ErrorKind::Interrupted)
        );
        assert!(
            before[count..].starts_with(&rest.into_iter().map(Result::unwrap).collect::<Vec<_>>())
        );
    }
    assert_eq!(
        reader.records().map(Result::unwrap).collect::<Vec<_>>(),
        history(&mut journal, run(2))
    );
}
