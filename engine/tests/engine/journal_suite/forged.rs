//! Damage that bit rot can't cause: intact files and records in the wrong place.

use std::fs;
use std::path::{Path, PathBuf};

use windlass_engine::journal::{Damage, Journal, JournalReader, RecoveryNote, verify};

use crate::journal_suite::support::{
    HEADER, copy, event, fill, open, open_on_store, run, segments, small_segments, try_open,
};

fn path(dir: &Path, segment: usize) -> PathBuf {
    dir.join(format!("log/{segment:08}.seg"))
}

fn copy_file(from: &Path, to: &Path) {
    fs::copy(from, to).unwrap();
}

fn swap_files(left: &Path, right: &Path) {
    let left_bytes = fs::read(left).unwrap();
    let right_bytes = fs::read(right).unwrap();
    fs::write(left, right_bytes).unwrap();
    fs::write(right, left_bytes).unwrap();
}

/// Copies a segment, and gives the copy a valid header for its new number.
fn copy_renumbered(dir: &Path, from: usize, to: u8) {
    let mut bytes = fs::read(path(dir, from)).unwrap();
    bytes[16] = to;
    let crc = crc32c::crc32c(&bytes[..72]);
    bytes[72..76].copy_from_slice(&crc.to_le_bytes());
    fs::write(path(dir, usize::from(to)), bytes).unwrap();
}

/// The number of records a reader returns before it stops.
fn readable(dir: &Path) -> usize {
    JournalReader::open(dir).unwrap().records().take_while(Result::is_ok).count()
}

/// `record 5 at 00000002.seg:76: detail`.
fn place(damage: Option<&Damage>) -> String {
    damage.map_or_else(
        || "sound".to_owned(),
        |Damage { record, segment, offset, detail, at_tail }| {
            let tail = if *at_tail { " (tail)" } else { "" };
            format!("record {record} at {segment}:{offset}{tail}: {detail}")
        },
    )
}

/// Catches: only the very next segment is looked for, silently skipping those after a gap; the
/// number in a segment's header is not compared.
#[test]
fn segments_that_are_missing_doubled_or_swapped_are_found() {
    let origin = tempfile::tempdir().unwrap();
    let dir = tempfile::tempdir().unwrap();
    fill(&mut try_open(origin.path(), small_segments()).unwrap(), 12);
    let layout = segments(origin.path());
    let last = layout.len();
    assert!(last >= 4, "{last}");
    let first_of = |segment: usize| layout[segment - 1].1[0].1;
    let check = |what: &str, first_bad: u64, expect: &str, corrupt: &dyn Fn(&Path)| {
        copy(origin.path(), dir.path());
        corrupt(dir.path());
        let report = verify(dir.path()).unwrap();
        assert_eq!(place(report.damage.as_ref()), expect, "{what}");
        assert_eq!(
            (report.records, readable(dir.path()) as u64),
            (first_bad - 1, first_bad - 1),
            "{what}"
        );
    };
    for missing in 1..last {
        let first = first_of(missing);
        let expect = format!("record {first} at {missing:08}.seg:0: the segment is missing");
        check("missing", first, &expect, &|dir| {
            fs::remove_file(path(dir, missing)).unwrap();
        });
    }
    // Removing whole commits from the end leaves a valid log. Only the store or a saved head hash
    // reveals it.
    check("the last one missing", first_of(last), "sound", &|dir| {
        fs::remove_file(path(dir, last)).unwrap();
    });
    for doubled in 1..last {
        let next = doubled + 1;
        let expect = format!(
            "record {} at {next:08}.seg:0: the file holds segment {doubled}",
            first_of(next)
        );
        check("doubled", first_of(next), &expect, &|dir| {
            copy_file(&path(dir, doubled), &path(dir, next));
        });
    }
    let end = layout[last - 1].1.last().unwrap().1 + 1;
    let expect = format!("record {end} at {:08}.seg:0: the file holds segment 2", last + 1);
    check("a second copy at the end", end, &expect, &|dir| {
        copy_file(&path(dir, 2), &path(dir, last + 1));
    });
    let expect = format!("record {} at 00000002.seg:0: the file holds segment 3", first_of(2));
    check("swapped", first_of(2), &expect, &|dir| {
        swap_files(&path(dir, 2), &path(dir, 3));
    });
    let detail = format!(
        "the segment does not follow the previous one: found record {} where {} should be",
        first_of(2),
        first_of(3)
    );
    let expect = format!("record {} at 00000003.seg:0: {detail}", first_of(3));
    check("doubled, its number fixed", first_of(3), &expect, &|dir| {
        copy_renumbered(dir, 2, 3);
    });
}

/// An intact header with a format older than the first. Catches: only newer formats are refused.
#[test]
fn nonexistent_old_format_is_damage() {
    let dir = tempfile::tempdir().unwrap();
    fill(&mut open(dir.path()), 2);
    let mut bytes = fs::read(path(dir.path(), 1)).unwrap();
    bytes[8..12].fill(0);
    for (end, field) in [(12, 12), (72, 72)] {
        let crc = crc32c::crc32c(&bytes[..end]);
        bytes[field..field + 4].copy_from_slice(&crc.to_le_bytes());
    }
    fs::write(path(dir.path(), 1), bytes).unwrap();
    let report = verify(dir.path()).unwrap();
    let detail = "the segment's header has an unknown format";
    assert_eq!(place(report.damage.as_ref()), format!("record 1 at 00000001.seg:0: {detail}"));
    assert_eq!(readable(dir.path()), 0);
}

/// The records of a segment, one by one.
fn frames(bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut at = HEADER;
    let mut frames = Vec::new();
    while at < bytes.len() {
        let end = at + 96 + u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize;
        frames.push(bytes[at..end].to_vec());
        at = end;
    }
    frames
}

/// Recomputes a record's checksum.
pub(crate) fn seal(frame: &mut [u8]) {
    let crc = crc32c::crc32c_append(crc32c::crc32c(&frame[..4]), &frame[8..]);
    frame[4..8].copy_from_slice(&crc.to_le_bytes());
}

const GLOBAL: usize = 8;
const SEQ: usize = 32;
const COMMIT: usize = 48;
const PREVIOUS: std::ops::Range<usize> = 64..96;

fn lower(frame: &mut [u8], field: usize) {
    let value = u64::from_le_bytes(frame[field..field + 8].try_into().unwrap()) - 1;
    frame[field..field + 8].copy_from_slice(&value.to_le_bytes());
}

type Forgery = dyn Fn(&mut Vec<Vec<u8>>);

/// Writes nine records. Each call of the result forges a copy and checks the reported damage.
fn forgery_checker() -> impl Fn(&str, usize, &str, usize, &Forgery) {
    let origin = tempfile::tempdir().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut journal = open(origin.path());
    for seq in 1..=9 {
        journal.append(&[event(run(1), seq)]).unwrap();
    }
    Box::new(journal).close().unwrap();
    move |what: &str, first_bad: usize, detail: &str, read: usize, forge: &Forgery| {
        copy(origin.path(), dir.path());
        let file = path(dir.path(), 1);
        let bytes = fs::read(&file).unwrap();
        let mut records = frames(&bytes);
        forge(&mut records);
        let offset = HEADER + records[..first_bad - 1].iter().map(Vec::len).sum::<usize>();
        fs::write(&file, [&bytes[..HEADER], &records.concat()].concat()).unwrap();
        let report = verify(dir.path()).unwrap();
        let expect = format!("record {first_bad} at 00000001.seg:{offset}: {detail}");
        assert_eq!(place(report.damage.as_ref()), expect, "{what}");
        assert_eq!((report.records, readable(dir.path())), (first_bad as u64 - 1, read), "{what}");
    }
}

/// Catches: the hash chain, the checksum or record positions are not checked.
#[test]
fn swapped_dropped_or_forged_records_are_detected() {
    let check = forgery_checker();
    let chain = "the hash of the previous record does not match";
    check("flipped", 5, "its checksum does not match", 4, &|records| {
        records[4][100] ^= 8;
    });
    check("swapped", 4, "found record 5 where 4 should be", 3, &|records| records.swap(3, 4));
    check("dropped", 4, "found record 5 where 4 should be", 3, &|records| drop(records.remove(3)));
    check("doubled", 5, "found record 4 where 5 should be", 4, &|records| {
        records.insert(4, records[3].clone());
    });
    // Checksums can't catch the following: a reader accepts them, but `verify` does not.
    check("replaced", 5, chain, 9, &|records| {
        records[3][40] ^= 1;
        seal(&mut records[3]);
    });
    check("given to another run", 5, chain, 9, &|records| {
        records[3][16..32].fill(2);
        records[3][SEQ] = 1;
        seal(&mut records[3]);
    });
    check("swapped, all numbers fixed", 4, chain, 9, &|records| {
        records.swap(3, 4);
        for field in [GLOBAL, SEQ, COMMIT] {
            lower(&mut records[3], field);
            let kept: [u8; 8] = records[3][field..field + 8].try_into().unwrap();
            let next = u64::from_le_bytes(kept) + 1;
            records[4][field..field + 8].copy_from_slice(&next.to_le_bytes());
        }
        records[3..5].iter_mut().for_each(|record| seal(record));
    });
    check("dropped, all numbers fixed", 4, chain, 8, &|records| {
        records.remove(3);
        for record in &mut records[3..] {
            for field in [GLOBAL, SEQ, COMMIT] {
                lower(record, field);
            }
            seal(record);
        }
    });
    check("replaced, and the next one's hash fixed", 6, chain, 9, &|records| {
        records[3][40] ^= 1;
        seal(&mut records[3]);
        let hash = blake3::hash(&records[3]);
        records[4][PREVIOUS].copy_from_slice(hash.as_bytes());
        seal(&mut records[4]);
    });
}

/// The chain can't reveal a forged end, but the store or an earlier head from `verify` can.
#[test]
fn forged_end_is_detected_by_the_store_and_the_head() {
    let origin = tempfile::tempdir().unwrap();
    let dir = tempfile::tempdir().unwrap();
    fill(&mut open(origin.path()), 5);
    drop(open(origin.path()));
    let sound = verify(origin.path()).unwrap();
    let check = |what: &str, expect: &str, forge: &dyn Fn(&mut Vec<Vec<u8>>)| {
        copy(origin.path(), dir.path());
        let file = path(dir.path(), 1);
        let bytes = fs::read(&file).unwrap();
        let mut records = frames(&bytes);
        forge(&mut records);
        fs::write(&file, [&bytes[..HEADER], &records.concat()].concat()).unwrap();
        let report = verify(dir.path()).unwrap();
        assert_eq!(report.damage, None, "{what}: nothing in the log tells");
        assert_ne!(report.head, sound.head, "{what}");
        let journal = open_on_store(dir.path());
        let reported = journal
            .recovery()
            .iter()
            .any(|note| matches!(note, RecoveryNote::StoreRebuilt { reason, .. } if reason.contains(expect)));
        assert!(reported, "{what}: {:?}", journal.recovery());
    };
    check("the last record taken away", "ahead of the log", &|records| drop(records.pop()));
    check("the last record replaced", "belongs to another log", &|records| {
        let last = records.last_mut().unwrap();
        last[40] ^= 1;
        seal(last);
    });
}
