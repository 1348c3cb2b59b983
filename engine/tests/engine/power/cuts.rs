//! Power cuts and crashes, one after the other, at every call that the journal makes.

use windlass_engine::journal::JournalError;

use crate::power::disk::{Disk, FaultKind};
use crate::power::harness::{JournalHarness, scratch};
use crate::power::seeds::{Rng, each_seed};

/// One journal, opened and written to until it freezes, several times over; then it must be whole and usable.
///
/// Seen to fail with: the sync of an append left out, or its answer not looked at; a record written after it was acknowledged;
/// the sync left out of the directories, of a segment's header, of its name, of a torn segment's removal, of the log's names
/// on opening, or after the cut; a torn segment left standing; the incarnation taken from the last segment alone.
#[test]
fn what_was_acknowledged_survives_crash_after_crash() {
    each_seed(500, |seed| {
        let (root, mut rng) = (scratch(), Rng::of(seed));
        let disk = Disk::below(root.path(), rng.next());
        let mut harness = JournalHarness::new(&disk, root.path(), 1_000 + rng.next() % 6_000);
        for _ in 0..2 + rng.below(4) {
            let calls = if rng.once_in(2) { 16 } else { 40 };
            disk.trouble(FaultKind::Freeze, rng.below(calls), true);
            if let Ok(mut journal) = harness.open() {
                while harness.append_commit(&mut journal, &mut rng).is_ok() {}
            }
            assert!(disk.is_off(), "it failed on a sound disk");
            crash(&disk, &mut rng);
        }
        assert_accepts_commits(&mut harness, &mut rng);
    });
}

/// The same at each call in turn of a journal's first hours: made, filled over several segments, opened again.
///
/// Seen to fail with most of the above, and with the directories synced no higher than the one above the journal.
#[test]
fn every_call_is_a_place_for_a_power_cut() {
    each_seed(3, |seed| {
        let mut place = 0;
        loop {
            let (root, mut rng) = (scratch(), Rng::of(seed));
            let disk = Disk::below(root.path(), seed + place as u64);
            let mut harness = JournalHarness::new(&disk, root.path(), 1_500);
            disk.trouble(FaultKind::Freeze, place, true);
            for _ in 0..3 {
                if let Ok(mut journal) = harness.open() {
                    let _cut_short = (0..6).all(|_| harness.append_commit(&mut journal, &mut rng).is_ok());
                }
            }
            if !disk.is_off() {
                assert!(place > 50, "so few calls: {place}");
                break;
            }
            disk.cut_power();
            disk.heal();
            assert_accepts_commits(&mut harness, &mut rng);
            place += 1;
        }
    });
}

/// A disk that says that it has synced and has not: no journal can keep its promise on it, but what is lost is told.
///
/// Seen to fail with the check for a later commit left out.
#[test]
fn a_disk_that_lied_is_found_out() {
    each_seed(60, |seed| {
        let (root, mut rng) = (scratch(), Rng::of(seed));
        let disk = Disk::below(root.path(), rng.next());
        let mut harness = JournalHarness::new(&disk, root.path(), 1 << 20);
        let mut journal = harness.open().unwrap();
        disk.trouble(FaultKind::SyncLies, rng.below(4), false);
        for _ in 0..8 {
            harness.append_commit(&mut journal, &mut rng).unwrap();
        }
        drop(journal);
        disk.cut_power();
        // If it opens, everything is there; the disk may have written it all the same.
        match harness.open().map(drop) {
            Ok(()) | Err(JournalError::Corrupt { .. }) => {}
            Err(error) => panic!("{error}"),
        }
    });
}

/// Cuts the power, or only ends the process, so that what was not synced is still shown and still may be lost.
fn crash(disk: &Disk, rng: &mut Rng) {
    if !rng.once_in(3) {
        disk.cut_power();
    }
    disk.heal();
}

/// A journal that came back takes the next commit and keeps it.
fn assert_accepts_commits(harness: &mut JournalHarness, rng: &mut Rng) {
    let mut journal = harness.open().unwrap();
    harness.append_commit(&mut journal, rng).unwrap();
    drop(journal);
    harness.disk.cut_power();
    drop(harness.open().unwrap());
}
