//! A repair restores the intact prefix, sets the rest aside, and lets no affected run continue by
//! itself.

use std::fs;
use std::path::{Path, PathBuf};

use windlass_engine::journal::{
    Examined, Journal, JournalError, JournalReader, Loss, RecoveryNote, Repair, Repaired, RunLoss,
    examine, verify,
};
use windlass_engine::{Event, Record, Timestamp};

use crate::journal_suite::forged::seal;
use crate::journal_suite::support::{
    copy, ending, event, files, fill, flip, history, open, open_on_store, run, segments,
    small_segments, try_open,
};

fn examined(dir: &Path) -> Repair {
    match examine(dir, Timestamp::from_micros(5)).unwrap() {
        Examined::Damaged(repair) => repair,
        Examined::Sound(report) => panic!("sound: {report:?}"),
    }
}

fn repair(dir: &Path) -> (Loss, Repaired) {
    let repair = examined(dir);
    (repair.loss().clone(), repair.apply("ada@bastion", Timestamp::from_micros(5)).unwrap())
}

fn records(dir: &Path) -> Vec<Record> {
    JournalReader::open(dir).unwrap().records().map(Result::unwrap).collect()
}

fn contents(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    files(dir)
        .into_iter()
        .map(|file| (file.strip_prefix(dir).unwrap().to_owned(), fs::read(&file).unwrap()))
        .collect()
}

/// Corrupts one payload byte of a record, and returns its segment number.
fn damage(dir: &Path, record: u64) -> usize {
    let (index, begins) = segments(dir)
        .iter()
        .enumerate()
        .find_map(|(index, (_, records))| {
            records
                .iter()
                .find(|(begins, number)| *begins > 0 && *number == record)
                .map(|(begins, _)| (index, *begins))
        })
        .unwrap();
    flip(&dir.join(format!("log/{:08}.seg", index + 1)), begins + 100);
    index + 1
}

fn assert_paused_by_repair(pauses: &[Record]) {
    for (record, number) in pauses.iter().zip([1, 2]) {
        assert_eq!((record.run, record.seq), (run(number), 5));
        let Event::RunPaused { by, reason } = &record.event else { panic!("{record:?}") };
        assert_eq!(by, "windlass repair");
        for part in ["events after 4 were lost", "record 9", "log.damaged-1", "ada@bastion"] {
            assert!(reason.contains(part), "{reason}");
        }
    }
}

fn assert_continues_with_rebuilt_store(dir: &Path) {
    let mut journal = open_on_store(dir);
    let rebuilt =
        |note: &RecoveryNote| matches!(note, RecoveryNote::StoreRebuilt { moved_to: Some(_), .. });
    assert_eq!(
        journal.recovery().iter().filter(|note| rebuilt(note)).count(),
        1,
        "{:?}",
        journal.recovery()
    );
    assert_eq!(history(&mut journal, run(1)).len(), 5);
    journal.append(&[event(run(1), 6)]).unwrap();
    assert_eq!(verify(dir).unwrap().records, 11);
}

/// Catches: runs are not paused; the damaged segment is deleted.
#[test]
fn repair_keeps_intact_records_saves_the_rest_and_pauses_runs() {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = try_open(dir.path(), small_segments()).unwrap();
    fill(&mut journal, 12);
    let whole = records(dir.path());
    Box::new(journal).close().unwrap();
    let segment = damage(dir.path(), 9);
    let before = contents(&dir.path().join("log"));
    assert!(segment > 1 && segment < before.len(), "the damage is in the middle");
    let (loss, repaired) = repair(dir.path());
    assert_eq!((loss.kept, loss.damage.record, loss.readable, loss.accounted), (8, 9, 15, true));
    assert_eq!(
        loss.runs,
        [
            RunLoss { run: run(1), last_good: 4, last_seen: 12, ended: false },
            RunLoss { run: run(2), last_good: 4, last_seen: 12, ended: false }
        ]
    );
    // The intact records remain, and both runs are paused.
    let now = records(dir.path());
    assert_eq!(now[..8], whole[..8]);
    assert_eq!(now.len(), 10);
    assert_paused_by_repair(&now[8..]);
    assert_eq!(repaired.paused, [run(1), run(2)]);
    assert_eq!(verify(dir.path()).unwrap().damage, None);
    // The rest is kept unchanged, with a dump of its readable records.
    assert_eq!(repaired.moved_to, dir.path().join("log.damaged-1"));
    let mut kept = contents(&repaired.moved_to);
    let (_, lines) = kept.pop().unwrap();
    assert!(kept == before[segment - 1..], "the files from the damaged one on");
    let lines: Vec<serde_json::Value> = String::from_utf8(lines)
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines.len(), 15);
    assert_eq!(
        lines[0],
        serde_json::json!({
            "record": 10,
            "run": run(2),
            "seq": 5,
            "at": whole[9].at,
            "event": whole[9].event,
        })
    );
    assert_continues_with_rebuilt_store(dir.path());
}

/// Catches: the wrong lock is taken.
#[test]
fn repair_leaves_intact_and_locked_journals_alone() {
    let dir = tempfile::tempdir().unwrap();
    let mut journal = try_open(dir.path(), small_segments()).unwrap();
    fill(&mut journal, 6);
    drop(journal);
    let before = contents(dir.path());
    let Examined::Sound(report) = examine(dir.path(), Timestamp::from_micros(5)).unwrap() else {
        panic!("it is sound")
    };
    assert_eq!(report.records, 12);
    assert_eq!(contents(dir.path()), before);
    // The store has all records, so a worker may start in spite of damage in an earlier segment; it
    // keeps its journal.
    damage(dir.path(), 3);
    let held = try_open(dir.path(), small_segments()).unwrap();
    let refused = examine(dir.path(), Timestamp::from_micros(5)).map(|_| ());
    assert!(matches!(refused, Err(JournalError::Locked { .. })), "{refused:?}");
    drop(held);
    let before = contents(&dir.path().join("log"));
    let _ = examined(dir.path());
    assert!(contents(&dir.path().join("log")) == before, "looking changes nothing");
    let missing = examine(&dir.path().join("nowhere"), Timestamp::from_micros(5)).map(|_| ());
    assert!(matches!(missing, Err(JournalError::Missing { .. })), "{missing:?}");
}

/// One line for each run of a loss: what it keeps, what is known to be lost.
fn describe_loss(loss: &Loss) -> String {
    let run = |lost: &RunLoss| {
        let end = if lost.ended { " ended" } else { "" };
        format!("{}: {}..{}{end}", lost.run.as_bytes()[0], lost.last_good, lost.last_seen)
    };
    let runs: Vec<String> = loss.runs.iter().map(run).collect();
    format!("{} {}", if loss.accounted { "these:" } else { "at least:" }, runs.join(", "))
}

fn write_five_runs(dir: &Path) {
    let mut journal = open(dir);
    // Run 3 waits and run 4 has ended. Then 1 and 2 continue, 2 ends, and 5 starts.
    journal.append(&[event(run(3), 1), event(run(4), 1), ending(run(4), 2)]).unwrap();
    for seq in 1..=3 {
        journal.append(&[event(run(1), seq), event(run(2), seq)]).unwrap();
    }
    journal.append(&[ending(run(2), 4), event(run(5), 1), event(run(1), 4)]).unwrap();
    Box::new(journal).close().unwrap();
}

fn assert_only_paused(dir: &Path, paused: &[u8], what: &str) {
    let mut journal = open(dir);
    for number in 1..=5 {
        let records = history(&mut journal, run(number));
        let pause_events =
            records.iter().filter(|record| matches!(record.event, Event::RunPaused { .. })).count();
        assert_eq!(pause_events, usize::from(paused.contains(&number)), "{what}: run {number}");
    }
}

/// Catches: the accounting is always or never trusted; a misplaced intact record counts as an
/// accident; runs that ended before the damage are paused; the damaged record counts as kept.
#[test]
fn only_runs_that_may_have_lost_events_are_paused() {
    let origin = tempfile::tempdir().unwrap();
    write_five_runs(origin.path());
    let records = segments(origin.path()).remove(0).1;
    let begins = |record: usize| records[record].0;
    let check = |what: &str, expect: &str, paused: &[u8], corrupt: &dyn Fn(&mut Vec<u8>)| {
        let dir = tempfile::tempdir().unwrap();
        copy(origin.path(), dir.path());
        let file = dir.path().join("log/00000001.seg");
        let mut bytes = fs::read(&file).unwrap();
        corrupt(&mut bytes);
        fs::write(&file, bytes).unwrap();
        let (loss, repaired) = repair(dir.path());
        assert_eq!(describe_loss(&loss), expect, "{what}");
        assert_eq!(verify(dir.path()).unwrap().damage, None, "{what}");
        assert_eq!(
            repaired.paused,
            paused.iter().map(|number| run(*number)).collect::<Vec<_>>(),
            "{what}"
        );
        assert_only_paused(dir.path(), paused, what);
    };
    let all = "at least: 3: 1..1, 1: 2..4, 2: 2..4 ended, 5: 0..1";
    check("a flipped bit", "these: 1: 2..4, 2: 2..4 ended, 5: 0..1", &[1, 2], &|bytes| {
        bytes[begins(8) + 97] ^= 4;
    });
    check("the last record flipped", "at least: 3: 1..1, 1: 3..3, 5: 1..1", &[3, 1, 5], &|bytes| {
        bytes[begins(12) + 97] ^= 4;
    });
    check(
        "the end cut off too",
        "at least: 3: 1..1, 1: 2..2, 2: 2..4 ended, 5: 0..1",
        &[3, 1, 2],
        &|bytes| {
            bytes[begins(8) + 97] ^= 4;
            bytes.truncate(bytes.len() - 5);
        },
    );
    check("a record taken out", all, &[3, 1, 2], &|bytes| {
        drop(bytes.drain(begins(8)..begins(9)));
    });
    check("a record that is whole and no event", all, &[3, 1, 2], &|bytes| {
        let frame = &mut bytes[begins(8)..begins(9)];
        frame[97] = b'?';
        seal(frame);
    });
}

#[test]
fn the_first_record_can_be_the_damaged_one() {
    let dir = tempfile::tempdir().unwrap();
    fill(&mut try_open(dir.path(), small_segments()).unwrap(), 4);
    for at in [20, 80] {
        flip(&dir.path().join("log/00000001.seg"), at);
        let (loss, repaired) = repair(dir.path());
        assert_eq!((loss.kept, repaired.paused.len()), (0, 0), "no run is left to be paused");
        let mut journal = open(dir.path());
        assert_eq!(journal.runs().unwrap(), []);
        fill(&mut journal, 4);
    }
    assert_eq!(verify(dir.path()).unwrap().records, 8);
}

#[test]
fn repair_keeps_the_intact_prefix_for_any_damage() {
    let origin = tempfile::tempdir().unwrap();
    fill(&mut try_open(origin.path(), small_segments()).unwrap(), 7);
    let whole = records(origin.path());
    let layout = segments(origin.path());
    for (index, (name, _)) in layout.iter().enumerate() {
        let length = fs::metadata(origin.path().join("log").join(name)).unwrap().len();
        for at in (index..usize::try_from(length).unwrap()).step_by(97) {
            let dir = tempfile::tempdir().unwrap();
            copy(&origin.path().join("log"), &dir.path().join("log"));
            flip(&dir.path().join("log").join(name), at);
            let (loss, repaired) = repair(dir.path());
            let good = usize::try_from(loss.kept).unwrap();
            let now = records(dir.path());
            assert_eq!(now[..good], whole[..good], "byte {at} of {name}");
            assert_eq!(now.len(), good + repaired.paused.len(), "byte {at} of {name}");
            let mut journal = open(dir.path());
            for head in journal.runs().unwrap() {
                let pause = history(&mut journal, head.run).pop().unwrap().event;
                assert!(matches!(pause, Event::RunPaused { .. }), "byte {at} of {name}: {pause:?}");
            }
        }
    }
}
