//! Power cuts and crashes, one after the other, at every call that the journal makes.

use windlass_engine::journal::JournalError;

use crate::power::disk::{Disk, FaultKind};
use crate::power::harness::{JournalHarness, scratch};
use crate::power::seeds::{Rng, each_seed};

/// Repeatedly opens and writes a journal until the disk freezes; it must stay intact and usable.
///
/// Catches:
/// - an append's sync is skipped or its result ignored
/// - a record is written after its acknowledgement
/// - no sync of the directories, a segment's header or name, a torn segment's removal, the log's
///   entries on opening, or a truncation
/// - a torn segment is left in place
/// - the incarnation is read from the last segment alone
#[test]
fn acknowledged_records_survive_repeated_crashes() {
    each_seed(500, |seed| {
        let root = scratch();
        let mut rng = Rng::of(seed);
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

/// The same at every call while a journal is created, filled over several segments and reopened.
///
/// Catches: most of the above; directories are synced only up to the journal's parent.
#[test]
fn survives_a_power_cut_at_every_call() {
    each_seed(3, |seed| {
        let mut place = 0;
        loop {
            let root = scratch();
            let mut rng = Rng::of(seed);
            let disk = Disk::below(root.path(), seed + place as u64);
            let mut harness = JournalHarness::new(&disk, root.path(), 1_500);
            disk.trouble(FaultKind::Freeze, place, true);
            for _ in 0..3 {
                if let Ok(mut journal) = harness.open() {
                    let _cut_short =
                        (0..6).all(|_| harness.append_commit(&mut journal, &mut rng).is_ok());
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

/// No journal is durable on a disk that fakes syncs, but the loss must be reported.
///
/// Catches: no check for a later commit.
#[test]
fn loss_from_faked_syncs_is_detected() {
    each_seed(60, |seed| {
        let root = scratch();
        let mut rng = Rng::of(seed);
        let disk = Disk::below(root.path(), rng.next());
        let mut harness = JournalHarness::new(&disk, root.path(), 1 << 20);
        let mut journal = harness.open().unwrap();
        disk.trouble(FaultKind::SyncLies, rng.below(4), false);
        for _ in 0..8 {
            harness.append_commit(&mut journal, &mut rng).unwrap();
        }
        drop(journal);
        disk.cut_power();
        // If it opens, nothing is missing; the disk may have written the data anyway.
        match harness.open().map(drop) {
            Ok(()) | Err(JournalError::Corrupt { .. }) => {}
            Err(error) => panic!("{error}"),
        }
    });
}

/// Cuts the power, or only kills the process, which leaves unsynced data visible but at risk.
fn crash(disk: &Disk, rng: &mut Rng) {
    if !rng.once_in(3) {
        disk.cut_power();
    }
    disk.heal();
}

/// Asserts that a recovered journal accepts and keeps the next commit.
fn assert_accepts_commits(harness: &mut JournalHarness, rng: &mut Rng) {
    let mut journal = harness.open().unwrap();
    harness.append_commit(&mut journal, rng).unwrap();
    drop(journal);
    harness.disk.cut_power();
    drop(harness.open().unwrap());
}
