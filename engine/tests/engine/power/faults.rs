//! Full, read-only and failing disks under the journal, at every call that it makes.

use std::path::Path;

use windlass_engine::journal::{DiskJournal, JournalError};

use crate::power::disk::{Call, Disk, FaultKind, Op, Strike};
use crate::power::file::FailedSyncEffect;
use crate::power::harness::{JournalHarness, scratch};
use crate::power::seeds::{Rng, each_seed};

pub(crate) const FAULTS: [FaultKind; 7] = [
    FaultKind::Full,
    FaultKind::ReadOnly,
    FaultKind::WriteFails,
    FaultKind::SyncFails(FailedSyncEffect::CalledClean),
    FaultKind::SyncFails(FailedSyncEffect::Dropped),
    FaultKind::SyncFails(FailedSyncEffect::Kept),
    FaultKind::NoHandles,
];

/// Injects each fault at each call, both transient and permanent. The journal must fail cleanly,
/// lose nothing and recover. A final power cut checks durability.
///
/// Catches:
/// - the last commit is not rewritten on opening, or only its last record
/// - the journal continues or retries after a failed sync
/// - a failed write is not truncated, or the truncation is not synced
/// - a half-created segment is left behind
/// - a new segment's failed sync is not fatal
#[test]
fn every_fault_at_every_call_loses_nothing() {
    each_seed(1, |seed| {
        for what in FAULTS {
            let transient: Vec<Strike> = (0..200)
                .map(|place| check_fault_at(seed, what, place, false))
                .take_while(|strike| *strike != Strike::Missed)
                .collect();
            let lasting = (0..200).take_while(|place| {
                transient.get(*place) == Some(&Strike::Last)
                    || check_fault_at(seed, what, *place, true) != Strike::Missed
            });
            for struck in [transient.len(), lasting.count()] {
                assert!(struck > 5 && struck < 200, "{what:?} struck {struck} times");
            }
        }
    });
}

fn check_fault_at(seed: u64, what: FaultKind, place: usize, lasting: bool) -> Strike {
    let root = scratch();
    let mut rng = Rng::of(seed);
    let disk = Disk::below(root.path(), seed + place as u64);
    let mut harness = JournalHarness::new(&disk, root.path(), 1_500);
    disk.trouble(what, place, lasting);
    let case = format!("{what:?} at call {place}, lasting {lasting}");
    let mut failed = false;
    for _ in 0..3 {
        match harness.open() {
            Ok(mut journal) => {
                failed |= append_until_refused(&mut harness, &mut journal, &mut rng, lasting);
            }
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
    let strike = disk.strike_of(what, failed);
    disk.heal();
    let mut journal = harness.open().unwrap();
    harness.append_commit(&mut journal, &mut rng).unwrap();
    drop(journal);
    disk.cut_power();
    harness.open().unwrap();
    strike
}

/// Writes until the fault hits, then once more. That may succeed after a transient fault, but never
/// after a failed sync.
fn append_until_refused(
    harness: &mut JournalHarness,
    journal: &mut DiskJournal,
    rng: &mut Rng,
    lasting: bool,
) -> bool {
    let Some(error) = (0..6).find_map(|_| harness.append_commit(journal, rng).err()) else {
        return false;
    };
    let calls = harness.disk.calls().len();
    let started = harness.started.clone();
    let again = harness.append_commit(journal, rng);
    if matches!(error, JournalError::SyncFailed { .. }) {
        assert!(matches!(again, Err(JournalError::SyncFailed { .. })), "{again:?} after {error}");
        assert_eq!(
            harness.disk.calls().len(),
            calls,
            "a journal that failed to sync is left alone"
        );
        harness.started = started;
    } else {
        assert!(lasting || again.is_ok(), "{again:?} after {error}");
    }
    true
}

/// The error must name the operation, the file and the OS cause.
pub(crate) fn assert_explained(text: &str, what: FaultKind, root: &Path, case: &str) {
    let reason = match what {
        FaultKind::Full => "no disk space left for the journal at",
        FaultKind::ReadOnly => "Read-only file system",
        FaultKind::NoHandles => "Too many open files",
        FaultKind::WriteFails
        | FaultKind::SyncFails(_)
        | FaultKind::SyncLies
        | FaultKind::Freeze => "Input/output error",
    };
    assert!(
        text.contains(reason) && text.contains(root.parent().unwrap().to_str().unwrap()),
        "{case}: {text}"
    );
}

/// After a failed sync, that file handle is never written or synced again.
pub(crate) fn assert_no_call_on_what_failed_to_sync(calls: &[Call], case: &str) {
    for (at, call) in
        calls.iter().enumerate().filter(|(_, call)| call.failed && call.op == Op::Sync)
    {
        let again = calls[at + 1..].iter().find(|later| later.handle == call.handle);
        assert_eq!(again, None, "{case}");
    }
}

/// Transient faults mixed with crashes and power cuts.
///
/// Catches: all of the above except the last, and a journal that continues.
#[test]
fn faults_among_crashes_lose_nothing() {
    each_seed(300, |seed| {
        let root = scratch();
        let mut rng = Rng::of(seed);
        let disk = Disk::below(root.path(), rng.next());
        let mut harness = JournalHarness::new(&disk, root.path(), 1_000 + rng.next() % 6_000);
        for _ in 0..3 + rng.below(4) {
            let what =
                if rng.once_in(3) { FaultKind::Freeze } else { FAULTS[rng.below(FAULTS.len())] };
            disk.trouble(what, rng.below(20), what == FaultKind::Freeze || rng.once_in(2));
            if let Ok(mut journal) = harness.open() {
                let mut refusals = 0;
                let most = rng.below(4);
                for _ in 0..12 {
                    match harness.append_commit(&mut journal, &mut rng) {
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
            if rng.once_in(2) {
                disk.cut_power();
            }
            disk.heal();
        }
        harness.open().unwrap();
    });
}

/// A half-created segment must be removed durably. If it reappeared after a power cut, the previous
/// segment's torn tail would look like damage.
///
/// Catches: the directory is not synced after the removal.
#[test]
fn a_segment_that_was_refused_does_not_come_back() {
    each_seed(250, |seed| {
        let root = scratch();
        let mut rng = Rng::of(seed);
        let disk = Disk::below(root.path(), rng.next());
        let mut harness = JournalHarness::new(&disk, root.path(), 1_500);
        let mut journal = harness.open().unwrap();
        disk.trouble(FaultKind::WriteFails, rng.below(12), false);
        assert!((0..200).any(|_| harness.append_commit(&mut journal, &mut rng).is_err()));
        // The next commit may still fit in the previous segment; interrupt it before its sync.
        disk.trouble(FaultKind::Freeze, 1, true);
        harness.append_commit(&mut journal, &mut rng).unwrap_err();
        drop(journal);
        disk.cut_power();
        disk.heal();
        harness.open().unwrap();
    });
}
