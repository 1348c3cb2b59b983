//! The journal's log.

use std::fs;
use std::path::Path;

use windlass_engine::journal::{self, JournalReader};

use super::{bounded, corpus};

/// Lengths of the segment header and record header.
const HEADER: usize = 76;
const FRAME: usize = 96;

thread_local! {
    static DIR: tempfile::TempDir = {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("log")).unwrap();
        dir
    };
}

/// A segment, two prefixes of it, and one whose run starts at the maximum sequence number.
pub fn seeds() -> Vec<Vec<u8>> {
    const SEQ_OF_THE_FIRST: usize = HEADER + 32;
    let whole = fs::read(corpus("cluster-update-r1-calm").join("log/00000001.seg")).unwrap();
    let beginning = |length: usize| whole[..whole.len().min(length)].to_vec();
    let mut last = beginning(6_000);
    last[SEQ_OF_THE_FIRST..SEQ_OF_THE_FIRST + 8].fill(0xff);
    reseal(&mut last);
    vec![beginning(6_000), beginning(2_000), last, whole]
}

/// Checks the bytes as a segment, both as is and with fixed checksums.
pub fn verify(bytes: &[u8]) -> Result<(), String> {
    verify_unmodified(bytes)?;
    let mut bytes = bytes.to_vec();
    reseal(&mut bytes);
    verify_unmodified(&bytes)
}

/// Reads the bytes as a log's only segment, in every way the CLI does.
pub fn verify_unmodified(bytes: &[u8]) -> Result<(), String> {
    DIR.with(|dir| read(dir.path(), bytes))
}

/// Fixes a damaged segment's checksums, to reach the code behind them.
pub fn reseal(bytes: &mut [u8]) {
    if bytes.len() < HEADER {
        return;
    }
    let prelude = crc32c::crc32c(&bytes[..12]).to_le_bytes();
    bytes[12..16].copy_from_slice(&prelude);
    let header = crc32c::crc32c(&bytes[..72]).to_le_bytes();
    bytes[72..76].copy_from_slice(&header);
    let mut at = HEADER;
    while let Some(length) = bytes.get(at..at + 4) {
        let length =
            usize::try_from(u32::from_le_bytes([length[0], length[1], length[2], length[3]]))
                .unwrap();
        let Some(frame) = bytes.get_mut(at..at.saturating_add(FRAME).saturating_add(length)) else {
            return;
        };
        let crc = crc32c::crc32c_append(crc32c::crc32c(&frame[..4]), &frame[8..]);
        frame[4..8].copy_from_slice(&crc.to_le_bytes());
        at += frame.len();
    }
}

fn read(dir: &Path, bytes: &[u8]) -> Result<(), String> {
    fs::write(dir.join("log/00000001.seg"), bytes).unwrap();
    // The scan buffer, twice the largest record, and the report.
    bounded(bytes.len(), (4 << 20) * 2 + (1 << 20), 8, || {
        let report = journal::verify(dir);
        let Ok(reader) = JournalReader::open(dir) else {
            return Ok(());
        };
        let read = reader.records().map_while(Result::ok).count() as u64;
        let heads = reader.runs();
        match report {
            Ok(report)
                if report.damage.is_none()
                    && (report.records != read || heads.damage.is_some()) =>
            {
                Err(format!(
                    "verify finds {} records and no damage; {read} can be read",
                    report.records
                ))
            }
            // Only `verify` checks the chain.
            Ok(report) if report.records > read => {
                Err(format!("{} records are good, {read} can be read", report.records))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    })?
}
