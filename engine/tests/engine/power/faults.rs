//! Full, read-only and failing disks under the journal, at every call that it makes.

use std::path::Path;

use windlass_engine::journal::{DiskJournal, JournalError};

use crate::power::disk::{Call, Disk, Op, What};
use crate::power::file::Aftermath;
use crate::power::seeds::{Chance, each_seed};
use crate::power::story::{Story, scratch};

pub(crate) const FAULTS: [What; 7] = [
    What::Full,
    What::ReadOnly,
    What::WriteFails,
    What::SyncFails(Aftermath::CalledClean),
    What::SyncFails(Aftermath::Dropped),
    What::SyncFails(Aftermath::Kept),
    What::NoHandles,
];

/// Each fault at each call in turn, once and for good. The journal refuses, loses nothing, and goes on when the cause is gone;
/// then the power is cut, to see that it had got everything on disk again.
///
/// Seen to fail with: the last commit not written again on opening, or only its last record; a journal that goes on after a
/// failed sync, or tries it again; a refused write that is not cut off again, and one whose cut is not synced; a segment that
/// could not be made and is left; a failed sync of a new segment that does not end the journal.
#[test]
fn every_fault_at_every_call_loses_nothing() {
    each_seed(1, |seed| {
        for (what, lasting) in FAULTS.into_iter().flat_map(|what| [(what, false), (what, true)]) {
            let struck = (0..200).take_while(|place| strikes(seed, what, *place, lasting)).count();
            assert!(struck > 5 && struck < 200, "{what:?} struck {struck} times");
        }
    });
}

/// Whether there was a call for the fault to strike.
fn strikes(seed: u64, what: What, place: usize, lasting: bool) -> bool {
    let (root, mut chance) = (scratch(), Chance::of(seed));
    let disk = Disk::below(root.path(), seed + place as u64);
    let mut story = Story::new(&disk, root.path(), 1_500);
    disk.trouble(what, place, lasting);
    let case = format!("{what:?} at call {place}, lasting {lasting}");
    let mut failed = false;
    for _ in 0..3 {
        match story.open() {
            Ok(mut journal) => failed |= tell_until_refused(&mut story, &mut journal, &mut chance, lasting),
            Err(error) => {
                assert_explained(&error.to_string(), what, root.path(), &case);
                failed = true;
            }
        }
        if failed {
            break;
        }
    }
    assert_no_call_on_what_failed_to_sync(&disk.calls(), &case);
    disk.heal();
    let mut journal = story.open().unwrap();
    story.send(&mut journal, &mut chance).unwrap();
    drop(journal);
    disk.cut_power();
    story.open().unwrap();
    failed
}

/// Writes until the fault shows; then once more, which a passing fault allows and a failed sync never does.
fn tell_until_refused(story: &mut Story, journal: &mut DiskJournal, chance: &mut Chance, lasting: bool) -> bool {
    let Some(error) = (0..6).find_map(|_| story.send(journal, chance).err()) else { return false };
    let calls = story.disk.calls().len();
    let begun = story.begun.clone();
    let again = story.send(journal, chance);
    if matches!(error, JournalError::SyncFailed { .. }) {
        assert!(matches!(again, Err(JournalError::SyncFailed { .. })), "{again:?} after {error}");
        assert_eq!(story.disk.calls().len(), calls, "a journal that failed to sync is left alone");
        story.begun = begun;
    } else {
        assert!(lasting || again.is_ok(), "{again:?} after {error}");
    }
    true
}

/// The answer names what could not be done with which file, and the system's reason.
pub(crate) fn assert_explained(text: &str, what: What, root: &Path, case: &str) {
    let reason = match what {
        What::Full => "no disk space left for the journal at",
        What::ReadOnly => "Read-only file system",
        What::NoHandles => "Too many open files",
        What::WriteFails | What::SyncFails(_) | What::SyncLies | What::Freeze => "Input/output error",
    };
    assert!(text.contains(reason) && text.contains(root.parent().unwrap().to_str().unwrap()), "{case}: {text}");
}

/// A file whose sync failed is neither written nor synced again through the same opening.
pub(crate) fn assert_no_call_on_what_failed_to_sync(calls: &[Call], case: &str) {
    for (at, call) in calls.iter().enumerate().filter(|(_, call)| call.failed && call.op == Op::Sync) {
        let again = calls[at + 1..].iter().find(|later| later.handle == call.handle);
        assert_eq!(again, None, "{case}");
    }
}

/// Faults that come and go among crashes and power cuts.
///
/// Seen to fail with all of the above but the last, and a journal that goes on.
#[test]
fn faults_among_crashes_lose_nothing() {
    each_seed(300, |seed| {
        let (root, mut chance) = (scratch(), Chance::of(seed));
        let disk = Disk::below(root.path(), chance.next());
        let mut story = Story::new(&disk, root.path(), 1_000 + chance.next() % 6_000);
        for _ in 0..3 + chance.below(4) {
            let what = if chance.once_in(3) { What::Freeze } else { FAULTS[chance.below(FAULTS.len())] };
            disk.trouble(what, chance.below(20), what == What::Freeze || chance.once_in(2));
            if let Ok(mut journal) = story.open() {
                let (mut refusals, most) = (0, chance.below(4));
                for _ in 0..12 {
                    match story.send(&mut journal, &mut chance) {
                        Ok(()) => {}
                        Err(JournalError::SyncFailed { .. }) => break,
                        Err(_) => refusals += 1,
                    }
                    if refusals > most {
                        break;
                    }
                }
            }
            assert_no_call_on_what_failed_to_sync(&disk.calls(), "at random");
            if chance.once_in(2) {
                disk.cut_power();
            }
            disk.heal();
        }
        story.open().unwrap();
    });
}

/// A segment that could not be made is taken away for good: were its name back after a power cut, the torn end of the segment
/// before it would pass for damage.
///
/// Seen to fail with the directory not synced after the removal.
#[test]
fn a_segment_that_was_refused_does_not_come_back() {
    each_seed(250, |seed| {
        let (root, mut chance) = (scratch(), Chance::of(seed));
        let disk = Disk::below(root.path(), chance.next());
        let mut story = Story::new(&disk, root.path(), 1_500);
        let mut journal = story.open().unwrap();
        disk.trouble(What::WriteFails, chance.below(12), false);
        assert!((0..200).any(|_| story.send(&mut journal, &mut chance).is_err()));
        // The next commit may still find room in the segment before; it is cut off before its sync.
        disk.trouble(What::Freeze, 1, true);
        story.send(&mut journal, &mut chance).unwrap_err();
        drop(journal);
        disk.cut_power();
        disk.heal();
        story.open().unwrap();
    });
}
