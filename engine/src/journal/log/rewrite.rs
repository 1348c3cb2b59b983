//! Replaces the log with a copy that lacks some runs: docs/dev/journal.md, "Pruning".

use std::collections::HashSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use super::{Log, NextRecord};
use crate::ids::RunId;
use crate::journal::frame::{self, FrameHeader};
use crate::journal::generation::LogGeneration;
use crate::journal::heads::Heads;
use crate::journal::scan::Scanner;
use crate::journal::segment::{self, Position, SEGMENT_HEADER_BYTES};
use crate::journal::verify::check_next;
use crate::journal::{JournalError, JournalFormat, Media};

/// How much of the copy is written at once.
const WRITE_BYTES: usize = 256 << 10;

impl Log {
    pub(crate) fn media(&self) -> Arc<dyn Media> {
        Arc::clone(&self.media)
    }

    /// Verifies every record, and makes a durable log of the other runs in the new directory `to`.
    pub(crate) fn copy_without(
        &self,
        runs: &HashSet<RunId>,
        to: &Path,
    ) -> Result<(Self, Heads), JournalError> {
        self.media.create_dir(to).map_err(|e| JournalError::refused("creating", to, e))?;
        let mut copy = Self::create(to.to_owned(), self.media(), self.segment_bytes)?.log;
        let mut scan =
            Scanner::new(self.dir.clone(), Position::START).checking_chain().until(self.end);
        let mut all = Heads::default();
        let mut kept = Heads::default();
        while check_next(&mut scan, &mut all)? {
            let Some(header) = scan.header().filter(|header| !runs.contains(&header.run)) else {
                continue;
            };
            if scan.format() != JournalFormat::CURRENT {
                return Err(JournalError::io(
                    "pruning",
                    &self.dir,
                    io::Error::other("a run that stays has an older format"),
                ));
            }
            let (header, at) = copy.push(header, scan.frame())?;
            kept.absorb(&header, at).map_err(|detail| scan.damage_here(detail))?;
        }
        // No later record covers the last one, but this worker knows its hash.
        if scan.chain_head() != Some(self.next.prev) {
            return Err(scan.damage_after_last(
                "the log does not end with the record that was written last".to_owned(),
            ));
        }
        copy.sync_pushed()?;
        Ok((copy, kept))
    }

    /// Swaps the two directories and continues in the copy. An error changes nothing.
    ///
    /// Call [`Log::sync_name`] before appending.
    pub(crate) fn switch_to(&mut self, copy: Self) -> Result<(), JournalError> {
        let before = LogGeneration::of(&self.dir);
        if let Err(error) = self.media.exchange(&copy.dir, &self.dir)
            && !before.is_replaced(&self.dir)
        {
            return Err(JournalError::refused("exchanging", &self.dir, error));
        }
        *self = Self { dir: self.dir.clone(), incarnation: self.incarnation, ..copy };
        Ok(())
    }

    /// Makes a switch durable. If that fails, a power cut may bring the old log back, so nothing
    /// more may be appended.
    pub(crate) fn sync_name(&mut self, parent: &Path) -> Result<(), JournalError> {
        self.media.sync_dir(parent).map_err(|error| self.poisoned_by(&error))
    }

    /// Adds a record from another log, with its payload unchanged.
    ///
    /// Each is its own commit: all are synced before the copy is used, so damage must not look like
    /// a torn tail.
    fn push(
        &mut self,
        header: &FrameHeader,
        bytes: &[u8],
    ) -> Result<(FrameHeader, Position), JournalError> {
        let filled = self.end.offset + self.buffer.len() as u64;
        if filled + bytes.len() as u64 > self.segment_bytes && filled > SEGMENT_HEADER_BYTES as u64
        {
            self.sync_pushed()?;
            self.rotate()?;
        } else if self.buffer.len() >= WRITE_BYTES {
            self.write_pushed()?;
        }
        let NextRecord { global, commit, prev } = self.next;
        let header = FrameHeader { global, commit, prev, last_of_commit: true, ..*header };
        let begin = self.buffer.len();
        self.buffer.extend_from_slice(bytes);
        header.seal(&mut self.buffer[begin..]).map_err(|e| self.encoding(io::Error::other(e)))?;
        self.next = NextRecord {
            global: global + 1,
            commit: header.next_commit(),
            prev: frame::hash(&self.buffer[begin..]),
        };
        Ok((header, Position { offset: self.end.offset + begin as u64, ..self.end }))
    }

    fn write_pushed(&mut self) -> Result<(), JournalError> {
        let written = self.file.write_all_at(&self.buffer, self.end.offset);
        written.map_err(|e| {
            JournalError::refused("writing", &segment::path(&self.dir, self.end.segment), e)
        })?;
        self.end.offset += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    fn sync_pushed(&mut self) -> Result<(), JournalError> {
        self.write_pushed()?;
        self.file.sync_data().map_err(|error| self.poisoned_by(&error))
    }
}
