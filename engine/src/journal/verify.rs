//! Reads the whole log and checks everything that can be checked.

use std::path::Path;

use super::generation::undisturbed;
use super::heads::Heads;
use super::scan::Scanner;
use super::segment::{self, Position};
use super::{JournalError, JournalReader};

/// A summary of a journal's log and its integrity.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VerifyReport {
    /// The number of intact records before any damage.
    pub records: u64,
    /// How many runs they belong to.
    pub runs: usize,
    /// How many segment files there are.
    pub segments: usize,
    /// The hex hash of the last intact record, which covers all earlier ones.
    pub head: String,
    /// The first damaged record, if any.
    pub damage: Option<Damage>,
}

/// The first damaged record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Damage {
    /// Its number, from 1.
    pub record: u64,
    /// The segment file's name.
    pub segment: String,
    /// The record's byte offset in the file.
    pub offset: u64,
    /// A description of the damage.
    pub detail: String,
    /// Whether it is in the last commit, and so may be a torn write that opening for writing
    /// truncates.
    pub at_tail: bool,
}

/// Checks each record's checksum, position and event, and the hash chain.
///
/// Damage is part of the report. An error means that the log is unreadable or from a newer
/// windlass.
pub fn verify(dir: &Path) -> Result<VerifyReport, JournalError> {
    undisturbed(&dir.join("log"), || verified_heads(dir)).map(|(report, _)| report)
}

/// Like [`verify`], plus each run's head at the last intact record.
pub(crate) fn verified_heads(dir: &Path) -> Result<(VerifyReport, Heads), JournalError> {
    JournalReader::open(dir)?;
    let log_dir = dir.join("log");
    let segments = segment::list(&log_dir)?.len();
    let mut scan = Scanner::new(log_dir, Position::START).checking_chain();
    let mut heads = Heads::default();
    let mut records = 0;
    let mut grown = 0;
    let damage = loop {
        match check_next(&mut scan, &mut heads) {
            Ok(true) => records += 1,
            Ok(false) => match tail_damage(&scan, records) {
                // A worker may be writing these bytes; a second read then finds them longer or
                // complete.
                Some(damage) if grown == scan.torn().map_or(0, |torn| torn.bytes) => {
                    break Some(damage);
                }
                Some(_) => grown = scan.torn().map_or(0, |torn| torn.bytes),
                None => break None,
            },
            Err(JournalError::Corrupt { record, segment, offset, detail }) => {
                break Some(Damage { record, segment, offset, detail, at_tail: false });
            }
            Err(error) => return Err(error),
        }
    };
    let head = scan
        .chain_head()
        .map_or_else(String::new, |hash| blake3::Hash::from_bytes(hash).to_hex().to_string());
    Ok((VerifyReport { records, runs: heads.len(), segments, head, damage }, heads))
}

pub(super) fn check_next(scan: &mut Scanner, heads: &mut Heads) -> Result<bool, JournalError> {
    if !scan.advance()? {
        return Ok(false);
    }
    if let Some(header) = scan.header() {
        let ends = scan.record()?.is_some_and(|record| record.event.ends_run());
        if ends != header.ends_run {
            return Err(scan.damage_here(
                "its header and its event disagree on whether the run ended".to_owned(),
            ));
        }
        if header.seq != 1 && heads.get(header.run).is_none() {
            return Err(
                scan.damage_here(format!("run {:#} starts with event {}", header.run, header.seq))
            );
        }
        // Last, because a repair continues from these heads, which must exclude damaged records.
        heads.absorb(header, scan.begins()).map_err(|detail| scan.damage_here(detail))?;
    }
    Ok(true)
}

fn tail_damage(scan: &Scanner, records: u64) -> Option<Damage> {
    let torn = scan.torn()?;
    Some(Damage {
        record: records + 1,
        segment: segment::name(torn.at.segment),
        offset: torn.at.offset,
        detail: torn.detail.clone(),
        at_tail: true,
    })
}
