//! Follows the durable part of an open journal's log, for replication.

use std::path::PathBuf;

use tokio::sync::watch;

use super::JournalError;
use super::log::Durable;
use super::scan::Scanner;
use super::segment::Position;
use crate::event::Record;
use crate::ids::RunId;

type Decoded = Result<Option<Record>, JournalError>;

/// The durable records of an open journal, oldest first.
pub struct LogTail {
    log_dir: PathBuf,
    scan: Scanner,
    durable: watch::Receiver<Durable>,
    read_to: u64,
}

impl LogTail {
    pub(crate) fn new(log_dir: PathBuf, durable: watch::Receiver<Durable>) -> Self {
        let scan = Scanner::new(log_dir.clone(), Position::START);
        Self {
            log_dir,
            scan,
            durable,
            read_to: 0,
        }
    }

    /// Another tail of the same journal, from its first record.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self::new(self.log_dir.clone(), self.durable.clone())
    }

    /// Restarts from the first record.
    pub fn rewind(&mut self) {
        self.scan = Scanner::new(self.log_dir.clone(), Position::START);
        self.read_to = 0;
    }

    /// The next durable records, limited to `most` and about `bytes`. Does file I/O.
    pub fn next_batch(&mut self, max: usize, bytes: usize) -> Result<Vec<Record>, JournalError> {
        self.pick_batch(max, bytes, |_, _, decode| decode())
    }

    /// The same, of the records that `pick` returns. It gets each one's run and sequence number, and
    /// a function that decodes it.
    pub(crate) fn pick_batch(
        &mut self,
        max: usize,
        bytes: usize,
        mut pick: impl FnMut(RunId, u64, &dyn Fn() -> Decoded) -> Decoded,
    ) -> Result<Vec<Record>, JournalError> {
        self.scan.extend(self.durable.borrow_and_update().end);
        let mut records = Vec::new();
        let mut size = 0;
        while records.len() < max && size < bytes {
            self.scan.advance()?;
            let Some(header) = self.scan.header() else {
                self.scan.rest();
                break;
            };
            if let Some(record) = pick(header.run, header.seq, &|| self.scan.record())? {
                size += self.scan.frame().len();
                records.push(record);
            }
            self.read_to = header.global;
        }
        Ok(records)
    }

    /// The number of the last durable record.
    pub fn durable_to(&self) -> u64 {
        self.durable.borrow().global
    }

    /// The number of the last record that was read.
    pub fn read_to(&self) -> u64 {
        self.read_to
    }

    /// A watch on how far the journal is durable; it ends when the journal is closed.
    pub(crate) fn durable(&self) -> watch::Receiver<Durable> {
        self.durable.clone()
    }
}
