//! Reads a journal without its lock, even while a worker writes it.

use std::path::{Path, PathBuf};

use super::generation::{LogGeneration, undisturbed};
use super::heads::Heads;
use super::scan::Scanner;
use super::segment::{self, Position};
use super::{JournalError, RunHead};
use crate::event::Record;
use crate::ids::RunId;

/// A journal, open for reading.
#[derive(Clone, Debug)]
pub struct JournalReader {
    log_dir: PathBuf,
    opened: LogGeneration,
}

/// The runs that could be read, and what stopped the reading.
#[derive(Debug)]
pub struct ReadableRuns {
    /// The runs, oldest first.
    pub runs: Vec<RunHead>,
    /// The damage at which reading stopped.
    pub damage: Option<JournalError>,
}

impl JournalReader {
    /// Opens a journal that exists; changes nothing in it.
    pub fn open(dir: &Path) -> Result<Self, JournalError> {
        undisturbed(&dir.join("log"), || Self::open_once(dir))
    }

    fn open_once(dir: &Path) -> Result<Self, JournalError> {
        let log_dir = dir.join("log");
        if segment::list(&log_dir)?.is_empty() {
            return Err(JournalError::Missing { path: dir.to_owned() });
        }
        segment::refuse_newer(&log_dir)?;
        Ok(Self { opened: LogGeneration::of(&log_dir), log_dir })
    }

    /// All records, oldest first.
    pub fn records(&self) -> Records {
        self.records_from(Position::START)
    }

    /// Scans the raw records from the start.
    pub(crate) fn scan(&self) -> Scanner {
        Scanner::new(self.log_dir.clone(), Position::START).within(LogGeneration::of(&self.log_dir))
    }

    /// The records starting at a position from [`Records::position`].
    ///
    /// A prune invalidates positions. This reader then returns an error; one opened afterwards
    /// can't detect it.
    pub fn records_from(&self, position: Position) -> Records {
        let scan = match position {
            Position::START => self.scan(),
            later => Scanner::new(self.log_dir.clone(), later).within(self.opened.clone()),
        };
        Records { scan, run: None, failed: false }
    }

    /// The records of one run.
    pub fn records_of(&self, run: RunId) -> Records {
        Records { run: Some(run), ..self.records() }
    }

    /// The runs up to the end, or up to the damage.
    pub fn runs(&self) -> ReadableRuns {
        undisturbed(&self.log_dir, || self.runs_once())
    }

    fn runs_once(&self) -> ReadableRuns {
        let mut scan = Scanner::new(self.log_dir.clone(), Position::START);
        let mut heads = Heads::default();
        let damage = loop {
            match scan.advance() {
                Ok(true) => {}
                Ok(false) => break None,
                Err(error) => break Some(error),
            }
            let gap = scan.header().and_then(|header| heads.absorb(header, scan.begins()).err());
            if let Some(detail) = gap {
                break Some(scan.damage_here(detail));
            }
        };
        ReadableRuns { runs: heads.sorted(), damage }
    }
}

/// An iterator over records, in constant memory.
///
/// After `None`, later calls yield newly appended records. An error ends it permanently. A prune or
/// repair ends it with [`JournalError::Io`] of the kind `Interrupted`: read again from the start.
pub struct Records {
    scan: Scanner,
    run: Option<RunId>,
    failed: bool,
}

impl Records {
    /// The position of the next record.
    pub fn position(&self) -> Position {
        self.scan.position()
    }

    fn advance(&mut self) -> Result<Option<Record>, JournalError> {
        while self.scan.advance()? {
            if self.scan.header().is_some_and(|header| self.run.is_none_or(|run| run == header.run))
            {
                return self.scan.record();
            }
        }
        self.scan.shrink();
        Ok(None)
    }
}

impl Iterator for Records {
    type Item = Result<Record, JournalError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let next = self.advance();
        self.failed = next.is_err();
        next.transpose()
    }
}
