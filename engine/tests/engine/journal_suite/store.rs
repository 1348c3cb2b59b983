//! The store is derived: whatever happens to it, the log defines the history.

use std::fs;
use std::path::Path;

use windlass_engine::journal::{Journal, RecoveryNote};

use crate::journal_suite::support::{
    assert_history, copy, event, files, fill, open, open_on_store, run, small_segments, try_open,
};

pub(crate) const EVENTS: u64 = 60;

fn rebuilt(journal: &dyn Journal) -> Option<String> {
    journal.recovery().iter().find_map(|note| match note {
        RecoveryNote::StoreRebuilt { reason, .. } => Some(reason.clone()),
        RecoveryNote::TailCut { .. }
        | RecoveryNote::StoreLost { .. }
        | RecoveryNote::StoreCaughtUp { .. } => None,
    })
}

/// Opens a journal with a corrupted store. The history must be intact, now and after a restart.
pub(crate) fn assert_history_survives(dir: &Path, what: &str) -> Option<String> {
    let mut journal = open_on_store(dir);
    let output = rebuilt(&journal);
    for number in [1, 2] {
        assert_history(&mut journal, run(number), EVENTS);
    }
    journal.append(&[event(run(1), EVENTS + 1)]).unwrap();
    assert_history(&mut journal, run(1), EVENTS + 1);
    Box::new(journal).close().unwrap();
    let mut journal = open_on_store(dir);
    assert_eq!(rebuilt(&journal), None, "{what}: the store is good again");
    assert_history(&mut journal, run(1), EVENTS + 1);
    output
}

/// A closed journal with a store.
pub(crate) fn origin() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = try_open(dir.path(), small_segments()).unwrap();
    fill(&mut journal, EVENTS);
    Box::new(journal).close().unwrap();
    dir
}

/// A journal that shares only its first record positions with [`origin`].
fn foreign_journal() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = open(dir.path());
    fill(&mut journal, EVENTS / 2);
    Box::new(journal).close().unwrap();
    dir
}

#[test]
fn a_deleted_store_is_rebuilt() {
    let dir = origin();
    fs::remove_dir_all(dir.path().join("store")).unwrap();
    assert_eq!(assert_history_survives(dir.path(), "deleted").as_deref(), Some("it was missing"));
}

// Catches: the store is opened eagerly.
#[test]
fn the_store_is_left_alone_until_it_is_needed() {
    let dir = foreign_journal();
    let store = dir.path().join("store");
    fs::remove_dir_all(&store).unwrap();
    let mut journal = open(dir.path());
    assert_history(&mut journal, run(1), EVENTS / 2);
    Box::new(journal).close().unwrap();
    assert!(!store.exists(), "nothing asked for it");
    let mut journal = open(dir.path());
    journal.append(&[event(run(1), EVENTS / 2 + 1)]).unwrap();
    Box::new(journal).close().unwrap();
    assert!(store.exists(), "the log grew");
}

#[test]
fn store_is_created_only_for_sparse_runs() {
    let dir = tempfile::tempdir().unwrap();
    let grow = |number, events| {
        open(dir.path())
            .append(&(1..=events).map(|seq| event(run(number), seq)).collect::<Vec<_>>())
            .unwrap();
        dir.path().join("store/db").exists()
    };
    assert!(!grow(1, 5_000), "a dense run is replayed from the log");
    assert!(!grow(2, 1), "and so is a recent one");
    assert!(grow(3, 5_000), "the second run is neither now");
}

#[test]
fn deferred_store_is_not_reported_missing_and_is_kept_current() {
    for torn in [false, true] {
        let dir = foreign_journal();
        let mark = dir.path().join("store/mark");
        assert_eq!(files(&dir.path().join("store")), [mark.as_path()]);
        if torn {
            crate::journal_suite::support::flip(&mark, 9);
        }
        assert_eq!(open(dir.path()).recovery(), [RecoveryNote::StoreCaughtUp { records: EVENTS }]);
        assert!(!mark.exists());
        open(dir.path()).append(&[event(run(3), 1)]).unwrap();
        assert_eq!(open(dir.path()).recovery(), []);
    }
}

#[test]
fn a_mark_that_contradicts_the_log_is_not_written_over() {
    let mine = foreign_journal();
    let other = tempfile::tempdir().unwrap();
    open(other.path()).append(&[event(run(9), 1)]).unwrap();
    copy(&other.path().join("store"), &mine.path().join("store"));
    let mut journal = open(mine.path());
    journal.append(&[event(run(3), 1)]).unwrap();
    assert_eq!(rebuilt(&journal).as_deref(), Some("it belongs to another log"));
}

#[test]
fn a_store_with_any_file_missing_cut_or_flipped_harms_nothing() {
    let origin = origin();
    let dir = tempfile::tempdir().unwrap();
    let mut reported = 0;
    let mut check = |what: &str, corrupt: &dyn Fn(&Path)| {
        copy(origin.path(), dir.path());
        corrupt(dir.path());
        reported += u32::from(assert_history_survives(dir.path(), what).is_some());
    };
    for file in files(&origin.path().join("store")) {
        let name = file.strip_prefix(origin.path()).unwrap().to_owned();
        let length = fs::metadata(&file).unwrap().len();
        check("removed", &|dir| fs::remove_file(dir.join(&name)).unwrap());
        for part in [0, length / 3, length - length.min(1)] {
            let cut = |dir: &Path| {
                fs::OpenOptions::new()
                    .write(true)
                    .open(dir.join(&name))
                    .unwrap()
                    .set_len(part)
                    .unwrap();
            };
            check("cut", &cut);
        }
        // sled pads its file to a segment that is mostly never read, so cover the written part
        // densely.
        let written = fs::read(&file).unwrap().iter().rposition(|byte| *byte != 0).unwrap_or(0);
        for at in (0..written).step_by((written / 24).max(1)) {
            check("flipped", &|dir| {
                crate::journal_suite::support::flip(&dir.join(&name), at);
            });
        }
    }
    assert!(reported > 10, "only {reported} times was damage found");
}

#[test]
fn another_journals_store_is_not_trusted() {
    let mine = origin();
    let other = foreign_journal();
    open(other.path()).recovery();
    copy(&other.path().join("store"), &mine.path().join("store"));
    assert_eq!(
        assert_history_survives(mine.path(), "another's").as_deref(),
        Some("it belongs to another log")
    );
}

#[test]
fn a_store_that_is_behind_is_caught_up() {
    let dir = origin();
    let old = tempfile::tempdir().unwrap();
    copy(&dir.path().join("store"), old.path());
    let mut journal = open(dir.path());
    let more: Vec<_> = (1..=9).map(|seq| event(run(7), seq)).collect();
    journal.append(&more).unwrap();
    Box::new(journal).close().unwrap();
    copy(old.path(), &dir.path().join("store"));
    let mut journal = open_on_store(dir.path());
    assert_eq!(journal.recovery(), [RecoveryNote::StoreCaughtUp { records: 9 }]);
    assert_history(&mut journal, run(7), 9);
    assert_history(&mut journal, run(2), EVENTS);
}

#[test]
fn two_damaged_stores_are_kept_and_no_more() {
    let dir = origin();
    let other = foreign_journal();
    for _ in 0..4 {
        copy(&other.path().join("store"), &dir.path().join("store"));
        let journal = open(dir.path());
        assert!(
            matches!(journal.recovery(), [RecoveryNote::StoreRebuilt { moved_to: Some(path), .. }]
            if path.ends_with("store.damaged-1"))
        );
        Box::new(journal).close().unwrap();
    }
    let kept = fs::read_dir(dir.path())
        .unwrap()
        .filter(|e| e.as_ref().unwrap().path().to_string_lossy().contains("damaged"));
    assert_eq!(kept.count(), 2);
}
