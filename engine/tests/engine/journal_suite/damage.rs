//! Every byte of the log is protected, and damage is reported by record.

use std::fs;
use std::path::Path;

use windlass_engine::Record;
use windlass_engine::journal::Journal;
use windlass_engine::journal::{JournalError, JournalReader, RecoveryNote, verify};

use crate::journal_suite::support::{
    HEADER, assert_history, copy, fill, flip, open, run, segments, small_segments, try_open,
};

fn readable(dir: &Path) -> (Vec<Record>, Option<JournalError>) {
    let mut records = Vec::new();
    for record in JournalReader::open(dir).unwrap().records() {
        match record {
            Ok(record) => records.push(record),
            Err(error) => return (records, Some(error)),
        }
    }
    (records, None)
}

/// Catches: the checksum is not compared.
#[test]
fn flipped_byte_is_located_and_earlier_records_stay_readable() {
    let dir = tempfile::tempdir().unwrap();
    fill(&mut try_open(dir.path(), small_segments()).unwrap(), 7);
    let layout = segments(dir.path());
    assert!(layout.len() > 2);
    let (whole, _) = readable(dir.path());
    for (name, records) in &layout {
        let file = dir.path().join("log").join(name);
        let mut bytes = fs::read(&file).unwrap();
        for (at, mask) in
            (0..bytes.len()).flat_map(|at| [1 << (at % 8), 0xFF].map(|mask| (at, mask)))
        {
            bytes[at] ^= mask;
            fs::write(&file, &bytes).unwrap();
            let (begins, record) = *records.iter().rfind(|(begins, _)| *begins <= at).unwrap();
            let report = verify(dir.path()).unwrap();
            let damage = report
                .damage
                .unwrap_or_else(|| panic!("byte {at} of {name} is not guarded against {mask:#x}"));
            let found = (damage.record, damage.segment.as_str(), damage.offset, report.records);
            assert_eq!(
                found,
                (record, name.as_str(), begins as u64, record - 1),
                "byte {at}: {}",
                damage.detail
            );
            let (good, error) = readable(dir.path());
            let good_until = usize::try_from(record - 1).unwrap();
            assert_eq!(good, whole[..good_until], "byte {at} of {name}");
            assert_eq!(error.is_none(), damage.at_tail, "byte {at} of {name}: {error:?}");
            bytes[at] ^= mask;
        }
        fs::write(&file, &bytes).unwrap();
    }
}

/// Catches: record positions are not compared.
#[test]
fn truncated_segment_is_located_damage_or_a_torn_tail() {
    let dir = tempfile::tempdir().unwrap();
    fill(&mut try_open(dir.path(), small_segments()).unwrap(), 7);
    let layout = segments(dir.path());
    let (whole, _) = readable(dir.path());
    for (index, (name, records)) in layout.iter().enumerate() {
        let file = dir.path().join("log").join(name);
        let bytes = fs::read(&file).unwrap();
        let next = layout.get(index + 1).map(|(name, _)| name.clone());
        for length in 0..bytes.len() {
            fs::write(&file, &bytes[..length]).unwrap();
            // The first incomplete record and its offset. An incomplete header hides the first
            // record.
            let (begins, record) = *records
                .iter()
                .rfind(|(begins, _)| *begins <= length && *begins != 0)
                .unwrap_or(&records[0]);
            let clean = length == begins && begins > 0;
            let report = verify(dir.path()).unwrap();
            let found = report
                .damage
                .map(|damage| (damage.record, damage.segment, damage.offset, damage.at_tail));
            let expect = match &next {
                // The loss is undetectable: docs/dev/journal.md, "What the log can't tell".
                None if clean => None,
                None => Some((record, name.clone(), begins as u64, true)),
                Some(next) if clean => Some((record, next.clone(), 0, false)),
                Some(_) => Some((record, name.clone(), begins as u64, false)),
            };
            assert_eq!(found, expect, "{name} cut to {length} bytes");
            let good = usize::try_from(record - 1).unwrap();
            assert_eq!(report.records, record - 1, "{name} cut to {length} bytes");
            let (read, error) = readable(dir.path());
            assert_eq!(read, whole[..good], "{name} cut to {length} bytes");
            assert_eq!(error.is_some(), next.is_some(), "{name} cut to {length} bytes: {error:?}");
        }
        fs::write(&file, &bytes).unwrap();
    }
}

#[test]
fn hash_chain_detects_removed_or_moved_records() {
    let dir = tempfile::tempdir().unwrap();
    fill(&mut open(dir.path()), 6);
    let records = segments(dir.path()).remove(0).1;
    let file = dir.path().join("log/00000001.seg");
    let mut bytes = fs::read(&file).unwrap();
    // A forged record with a valid checksum: only the next record's hash reveals it.
    let begins = records[4].0;
    let ends = records[5].0;
    let at = begins + 40;
    bytes[at] ^= 1;
    let crc =
        crc32c::crc32c_append(crc32c::crc32c(&bytes[begins..begins + 4]), &bytes[begins + 8..ends]);
    bytes[begins + 4..begins + 8].copy_from_slice(&crc.to_le_bytes());
    fs::write(&file, &bytes).unwrap();
    let damage = verify(dir.path()).unwrap().damage.unwrap();
    assert_eq!((damage.record, damage.at_tail), (5, false), "{damage:?}");
    assert!(damage.detail.contains("hash"), "{damage:?}");
}

#[test]
fn worker_reports_a_torn_log_and_refuses_a_damaged_one() {
    let origin = tempfile::tempdir().unwrap();
    let dir = tempfile::tempdir().unwrap();
    fill(&mut open(origin.path()), 6);
    let records = segments(origin.path()).remove(0).1;
    let file = dir.path().join("log/00000001.seg");
    let whole = fs::metadata(origin.path().join("log/00000001.seg")).unwrap().len();
    for length in [whole - 1, records[11].0 as u64 + 1, records[10].0 as u64] {
        copy(origin.path(), dir.path());
        fs::OpenOptions::new().write(true).open(&file).unwrap().set_len(length).unwrap();
        let good = records
            .iter()
            .filter(|(begins, _)| *begins > HEADER && *begins as u64 <= length)
            .count() as u64;
        let mut journal = open(dir.path());
        assert_history(&mut journal, run(1), good.div_ceil(2));
        assert_history(&mut journal, run(2), good / 2);
        let notes = journal.recovery().to_vec();
        let cut = notes.iter().any(
            |note| matches!(note, RecoveryNote::TailCut { last_good, .. } if *last_good == good),
        );
        let ahead =
            notes.iter().any(|n| matches!(n, RecoveryNote::StoreRebuilt { reason, .. } if reason.contains("ahead of the log")));
        assert_eq!((cut, ahead), (length != records[10].0 as u64, true), "{notes:?}");
    }
    copy(origin.path(), dir.path());
    flip(&file, records[3].0 + 100);
    let refused = try_open(dir.path(), small_segments()).map(|_| ());
    assert!(matches!(refused, Err(JournalError::Corrupt { record: 3, .. })), "{refused:?}");
}

#[test]
fn damage_in_an_earlier_segment_is_reported_on_read() {
    let dir = tempfile::tempdir().unwrap();
    fill(&mut try_open(dir.path(), small_segments()).unwrap(), 12);
    let records = segments(dir.path()).remove(1).1;
    let (begins, record) = records[1];
    flip(&dir.path().join("log/00000002.seg"), begins + 100);
    // The store still has every event, so a worker can start. Reading the log reports the damage.
    let mut journal = try_open(dir.path(), small_segments()).unwrap();
    let error = journal.replay(run(1), &mut |_| std::ops::ControlFlow::Continue(())).unwrap_err();
    assert!(
        matches!(error, JournalError::Corrupt { record: found, .. } if found == record),
        "{error}"
    );
    drop(journal);
    assert_history(&mut crate::journal_suite::support::open_on_store(dir.path()), run(1), 12);
    // Without the store there is nothing to start from.
    fs::remove_dir_all(dir.path().join("store")).unwrap();
    let refused = try_open(dir.path(), small_segments()).map(|_| ());
    assert!(
        matches!(refused, Err(JournalError::Corrupt { record: found, .. }) if found == record),
        "{refused:?}"
    );
    assert_eq!(verify(dir.path()).unwrap().damage.map(|damage| damage.record), Some(record));
    let readable = JournalReader::open(dir.path()).unwrap().runs();
    assert_eq!(readable.runs.iter().map(|head| head.last_seq).sum::<u64>(), record - 1);
    assert!(readable.damage.is_some());
}
