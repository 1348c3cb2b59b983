//! Follows the durable part of an open journal's log, for replication.

use std::path::PathBuf;
use std::sync::Weak;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

use super::JournalError;
use super::commits::{Commits, Interest};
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
    commits: Weak<Commits>,
    /// Tells it from the other tails.
    number: u64,
}

static TAILS: AtomicU64 = AtomicU64::new(0);

impl LogTail {
    pub(crate) fn new(
        log_dir: PathBuf,
        durable: watch::Receiver<Durable>,
        commits: Weak<Commits>,
    ) -> Self {
        let scan = Scanner::new(log_dir.clone(), Position::START);
        Self {
            log_dir,
            scan,
            durable,
            read_to: 0,
            commits,
            number: TAILS.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// Another tail of the same journal, from its first record.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self::new(self.log_dir.clone(), self.durable.clone(), self.commits.clone())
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

    /// Waits for a commit of interest, and moves past the commits before it. Returns at once if
    /// there is more to read, and `false` if the journal is closed.
    pub(crate) async fn skip_until(&mut self, interests: Vec<Interest>) -> bool {
        let alarm = match self.commits.upgrade() {
            Some(commits) => commits.set_alarm(self.number, self.read_to, interests),
            None => return false,
        };
        let Some(alarm) = alarm else {
            return true;
        };
        let Ok(skipped) = alarm.await else {
            return false;
        };
        if skipped.global > self.read_to {
            self.scan = Scanner::new(self.log_dir.clone(), skipped.end);
            self.read_to = skipped.global;
        }
        true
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

impl Drop for LogTail {
    fn drop(&mut self) {
        if let Some(commits) = self.commits.upgrade() {
            commits.forget(self.number);
        }
    }
}
