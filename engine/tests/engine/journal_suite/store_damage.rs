//! However the store is corrupted, the log defines the history and the damage is reported once.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use windlass_engine::journal::{Journal, JournalOptions, RecoveryNote, ReplaySource};

use crate::journal_suite::store::{EVENTS, assert_history_survives, origin};
use crate::journal_suite::support::{
    assert_history, copy, files, flip, run, small_segments, try_open,
};
use crate::power::seeds::Rng;
use crate::support::seeds::seeds;

/// How many cases are drawn in every test run.
const CASES: u64 = 40;

/// Corrupts a file at random and returns a description.
fn corrupt(file: &Path, rng: &mut Rng) -> String {
    let mut bytes = fs::read(file).unwrap();
    // sled pads its file to a segment; most of it is never read.
    let written = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let what = match rng.below(7) {
        0 => {
            fs::remove_file(file).unwrap();
            return "removed".to_owned();
        }
        1 => {
            bytes.truncate(rng.below(bytes.len()));
            format!("cut to {}", bytes.len())
        }
        2 => {
            bytes.clear();
            "emptied".to_owned()
        }
        3 => {
            bytes.fill_with(|| u8::try_from(rng.below(256)).unwrap());
            "filled with garbage".to_owned()
        }
        4 => {
            let from = rng.below(written);
            let to = (from + 1 + rng.below(4096)).min(bytes.len());
            bytes[from.min(to)..to].fill(0);
            format!("zeros from {from} to {to}")
        }
        _ => {
            let places: Vec<usize> = (0..=rng.below(4)).map(|_| rng.below(written)).collect();
            for at in places.iter().filter(|at| **at < written) {
                bytes[*at] ^= u8::try_from(1 + rng.below(255)).unwrap();
            }
            format!("changed at {places:?}")
        }
    };
    fs::write(file, bytes).unwrap();
    what
}

/// Catches: sled's lingering lock is not awaited, so a healthy store is rebuilt.
#[test]
fn whatever_is_done_to_its_files_the_history_is_the_same() {
    let origin = origin();
    let dir = tempfile::tempdir().unwrap();
    let names: Vec<PathBuf> = files(&origin.path().join("store"));
    let mut reported = 0;
    for seed in seeds(CASES) {
        let rng = &mut Rng::of(seed);
        copy(origin.path(), dir.path());
        let mut done = format!("seed {seed}");
        for _ in 0..=rng.below(2) {
            let name = names[rng.below(names.len())].strip_prefix(origin.path()).unwrap();
            let file = dir.path().join(name);
            if file.exists() {
                done = format!("{done}, {} {}", name.display(), corrupt(&file, rng));
            }
        }
        reported += usize::from(assert_history_survives(dir.path(), &done).is_some());
    }
    assert!(reported > 0, "nothing was ever noticed");
}

/// Without a snapshot sled reads its log from the start, and opens empty on some damage.
///
/// Catches: sled's lingering lock is not awaited, so a healthy store is rebuilt.
#[test]
fn a_changed_log_without_a_snapshot_is_survived() {
    let origin = origin();
    let dir = tempfile::tempdir().unwrap();
    let written = fs::read(origin.path().join("store/db"))
        .unwrap()
        .iter()
        .rposition(|byte| *byte != 0)
        .unwrap();
    for at in (0..48).chain((48..written).step_by(written / 24)) {
        copy(origin.path(), dir.path());
        for file in files(&dir.path().join("store")) {
            if file.file_name().unwrap().to_str().unwrap().starts_with("snap.") {
                fs::remove_file(file).unwrap();
            }
        }
        flip(&dir.path().join("store/db"), at);
        assert_history_survives(dir.path(), &format!("no snapshot, byte {at} of db flipped"));
    }
}

fn notes_of(dir: &Path, timeout: Duration) -> Vec<RecoveryNote> {
    let options = JournalOptions {
        replay_from: ReplaySource::Store,
        store_patience: timeout,
        ..small_segments()
    };
    let mut journal = try_open(dir, options).unwrap();
    let notes = journal.recovery().to_vec();
    for number in [1, 2] {
        assert_history(&mut journal, run(number), EVENTS);
    }
    Box::new(journal).close().unwrap();
    notes
}

/// Catches: opening has no timeout; a file that was moved aside is removed as a directory.
#[test]
fn non_store_entries_are_moved_aside() {
    let origin = origin();
    let check = |what: &str, expect: &str, corrupt: &dyn Fn(&Path)| {
        let dir = tempfile::tempdir().unwrap();
        copy(origin.path(), dir.path());
        // Two files were moved aside earlier; neither may interfere.
        fs::write(dir.path().join("store.damaged-1"), "").unwrap();
        fs::write(dir.path().join("store.damaged-2"), "").unwrap();
        corrupt(&dir.path().join("store"));
        let notes = notes_of(dir.path(), Duration::from_millis(500));
        let [RecoveryNote::StoreRebuilt { reason, moved_to: Some(moved_to), .. }] =
            notes.as_slice()
        else {
            panic!("{what}: {notes:?}");
        };
        assert!(reason.contains(expect), "{what}: {reason}");
        assert!(fs::symlink_metadata(moved_to).is_ok(), "{what}");
        assert_eq!(notes_of(dir.path(), Duration::from_secs(10)), [], "{what}: it is told once");
    };
    let replace = |path: &Path| {
        if path.is_dir() {
            fs::remove_dir_all(path).unwrap();
        } else {
            fs::remove_file(path).unwrap();
        }
    };
    check("a file", "opening it", &|store| {
        replace(store);
        fs::write(store, "not a directory").unwrap();
    });
    for name in ["db", "conf"] {
        check("a directory for a file", "opening it", &|store| {
            replace(&store.join(name));
            fs::create_dir(store.join(name)).unwrap();
        });
    }
    check("a pipe, on which opening blocks indefinitely", "timed out after", &|store| {
        replace(&store.join("conf"));
        let made = std::process::Command::new("mkfifo").arg(store.join("conf")).status();
        assert!(made.unwrap().success());
    });
}

/// Root can read everything; for other users the store fails to open.
#[test]
fn a_store_that_may_not_be_read_harms_nothing() {
    let origin = origin();
    for file in files(&origin.path().join("store")) {
        fs::set_permissions(file, fs::Permissions::from_mode(0o000)).unwrap();
    }
    let notes = notes_of(origin.path(), Duration::from_secs(10));
    let names_the_cause = |note: &RecoveryNote| matches!(note, RecoveryNote::StoreRebuilt { reason, .. } if reason.starts_with("opening it"));
    assert!(notes.iter().all(names_the_cause) && notes.len() <= 1, "{notes:?}");
    assert_eq!(notes_of(origin.path(), Duration::from_secs(10)), []);
}
