//! A prune that meets a crash, a power cut or a failing disk at every call that it makes.

use std::path::Path;
use std::sync::Arc;

use windlass_engine::journal::{
    DiskJournal, Journal, JournalError, JournalOptions, JournalReader, Pruned, verify,
};
use windlass_engine::{Clock, Event, NewEvent, Timestamp};

use crate::power::disk::{Disk, FaultKind};
use crate::power::faults::FAULTS;
use crate::power::harness::{FrozenClock, history, plain, run, scratch};
use crate::power::seeds::each_seed;

const KEPT: u8 = 0;
const ENDED: u8 = 1;
const EVENTS: u64 = 4;

/// The step after the fault; a power cut always comes last.
#[derive(Clone, Copy, PartialEq, Debug)]
enum AfterFault {
    Nothing,
    Restart,
    GoOn,
}

#[test]
fn a_crash_at_every_call_of_a_prune_leaves_the_other_runs_whole() {
    each_seed(3, |seed| {
        for then in [AfterFault::Nothing, AfterFault::Restart] {
            let struck = (0..100)
                .take_while(|place| check_fault_at(seed, FaultKind::Freeze, *place, then))
                .count();
            assert!(struck > 15 && struck < 100, "struck {struck} times");
        }
    });
}

#[test]
fn journal_recovers_from_every_fault_in_a_prune() {
    each_seed(1, |seed| {
        for what in FAULTS {
            let struck = (0..100)
                .take_while(|place| check_fault_at(seed, what, *place, AfterFault::GoOn))
                .count();
            assert!(struck > 3 && struck < 100, "{what:?} struck {struck} times");
        }
    });
}

#[test]
fn nothing_to_prune_writes_nothing() {
    let root = scratch();
    let disk = Disk::below(root.path(), 0);
    let mut journal = filled(&disk, root.path());
    let calls = disk.calls();
    assert_eq!(journal.prune(Timestamp::from_micros(0)).unwrap(), Pruned::default());
    assert_eq!(disk.calls(), calls);
}

/// Whether the faulty call was reached.
fn check_fault_at(seed: u64, what: FaultKind, place: usize, then: AfterFault) -> bool {
    let root = scratch();
    let case = format!("{what:?} at call {place}, then {then:?}");
    let dir = root.path();
    let disk = Disk::below(root.path(), seed.wrapping_mul(101).wrapping_add(place as u64));
    let mut journal = filled(&disk, dir);
    disk.trouble(what, place, true);
    let pruned = journal.prune(Timestamp::from_micros(1));
    disk.heal();
    assert_eq!(pruned.is_err(), disk.calls().iter().any(|call| call.failed), "{case}");
    assert!(
        what != FaultKind::Full || !dir.join("log.pruned").exists(),
        "{case}: a full disk gets its space back"
    );
    if then == AfterFault::Restart {
        drop(journal);
        journal = open(&disk, dir);
    }
    let mut kept = EVENTS;
    if then != AfterFault::Nothing {
        let stopped =
            then == AfterFault::GoOn && matches!(pruned, Err(JournalError::SyncFailed { .. }));
        assert_eq!(journal.append(&[event(KEPT, kept + 1)]).is_err(), stopped, "{case}");
        kept += u64::from(!stopped);
        assert_eq!(history(&mut journal, run(KEPT)), events(KEPT, kept), "{case}");
    }
    drop(journal);
    disk.cut_power();
    assert!(pruned.is_err() || !holds_secret(&disk), "{case}");
    assert_recovers(&disk, dir, kept, &case);
    pruned.is_err()
}

/// The open run still has its `kept` events, and another prune removes the ended one.
fn assert_recovers(disk: &Disk, dir: &Path, kept: u64, case: &str) {
    assert_eq!(verify(dir).unwrap().damage, None, "{case}");
    let reader = JournalReader::open(dir).unwrap();
    let found = |number| {
        reader.records_of(run(number)).map(|record| plain(record.unwrap())).collect::<Vec<_>>()
    };
    assert_eq!(found(KEPT), events(KEPT, kept), "{case}");
    assert!(found(ENDED).is_empty() || found(ENDED) == events(ENDED, EVENTS), "{case}");
    let mut journal = open(disk, dir);
    assert_eq!(holds_secret(disk), !found(ENDED).is_empty(), "{case}: opening removes the old log");
    journal.prune(Timestamp::from_micros(1)).unwrap();
    assert!(!holds_secret(disk), "{case}");
    assert_eq!(history(&mut journal, run(KEPT)), events(KEPT, kept), "{case}");
}

fn holds_secret(disk: &Disk) -> bool {
    disk.stable_files().values().any(|bytes| bytes.windows(6).any(|window| window == b"secret"))
}

fn open(disk: &Disk, dir: &Path) -> DiskJournal {
    let clock: Arc<dyn Clock> = Arc::new(FrozenClock);
    let options = JournalOptions {
        segment_bytes: 1_500,
        media: Arc::new(disk.clone()),
        ..JournalOptions::default()
    };
    DiskJournal::open(dir, &clock, options).unwrap()
}

fn filled(disk: &Disk, dir: &Path) -> DiskJournal {
    let mut journal = open(disk, dir);
    for seq in 1..=EVENTS {
        journal.append(&[event(KEPT, seq), event(ENDED, seq)]).unwrap();
    }
    journal
}

fn events(number: u8, count: u64) -> Vec<NewEvent> {
    (1..=count).map(|seq| event(number, seq)).collect()
}

fn event(number: u8, seq: u64) -> NewEvent {
    let event = match (number, seq) {
        (ENDED, EVENTS) => Event::RunFailed { error: "secret".to_owned() },
        (ENDED, _) => Event::NoteAdded { by: "ada".to_owned(), text: "secret".to_owned() },
        _ => Event::NoteAdded { by: "ada".to_owned(), text: seq.to_string().repeat(300) },
    };
    NewEvent { run: run(number), seq, at: Timestamp::from_micros(0), event }
}
