//! Reads the log sequentially in constant memory, and distinguishes a torn tail from damage.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::frame::{
    self, DecodeFailure, FRAME_HEADER_BYTES, FrameCheck, FrameHeader, RecordHash, UncheckedHeader,
};
use super::generation::LogGeneration;
use super::salvage::SalvageScanner;
use super::segment::{self, HeaderProblem, Position, SEGMENT_HEADER_BYTES, SegmentHeader, read_at};
use super::{JournalError, JournalFormat};
use crate::event::Record;

/// How much is read at once. More saves few system calls, and each fresh page of the buffer costs a
/// fault.
const CHUNK_BYTES: usize = 32 << 10;

/// Walks over the records of the log.
pub(crate) struct Scanner {
    log_dir: PathBuf,
    /// Where the next record begins; the unread bytes from there on are `buffer[unread]`.
    at: Position,
    file: Option<File>,
    /// The format of the current or last segment.
    format: JournalFormat,
    buffer: Vec<u8>,
    unread: Range<usize>,
    limit: Option<Position>,
    chain: bool,
    generation: Option<LogGeneration>,
    expect: ExpectedRecord,
    current: Option<CurrentFrame>,
    torn: Option<TornTail>,
}

/// Expected values for the next record; unknown before the first.
#[derive(Clone, Copy, Default)]
struct ExpectedRecord {
    global: Option<u64>,
    commit: Option<u64>,
    prev: Option<RecordHash>,
}

struct CurrentFrame {
    header: FrameHeader,
    at: Position,
    bytes: Range<usize>,
}

/// The end of a log whose last record is incomplete.
#[derive(Clone, Debug)]
pub(crate) struct TornTail {
    /// Where the good records end.
    pub(crate) at: Position,
    /// The number of bytes after that.
    pub(crate) bytes: u64,
    /// Why they are invalid.
    pub(crate) detail: String,
}

enum NextFrame {
    Whole(FrameHeader),
    End,
    Bad(String),
}

impl Scanner {
    /// Starts at a position from an earlier scan, or at a segment's start (offset 0).
    pub(crate) fn new(log_dir: PathBuf, from: Position) -> Self {
        Self {
            log_dir,
            at: from,
            file: None,
            format: JournalFormat::OLDEST,
            buffer: Vec::new(),
            unread: 0..0,
            limit: None,
            chain: false,
            generation: None,
            expect: if from == Position::START {
                ExpectedRecord::start()
            } else {
                ExpectedRecord::default()
            },
            current: None,
            torn: None,
        }
    }

    /// Stops at `end`; everything before it must be valid.
    pub(crate) fn until(mut self, end: Position) -> Self {
        self.limit = Some(end);
        self
    }

    /// Moves the end further.
    pub(crate) fn extend(&mut self, end: Position) {
        self.limit = Some(end);
    }

    /// Frees the buffer, for a reader that will wait. What was unread is read again.
    pub(crate) fn rest(&mut self) {
        (self.buffer, self.unread, self.current) = (Vec::new(), 0..0, None);
    }

    /// The same, but only if a large record has grown the buffer.
    pub(crate) fn shrink(&mut self) {
        if self.buffer.capacity() > 2 * CHUNK_BYTES {
            self.rest();
        }
    }

    /// Checks the hash chain too.
    pub(crate) fn checking_chain(mut self) -> Self {
        self.chain = true;
        self
    }

    /// Fails if the log is replaced. For readers without the lock.
    pub(super) fn within(mut self, generation: LogGeneration) -> Self {
        self.generation = Some(generation);
        self
    }

    /// Advances to the next record. `false` at the end; later calls see newly appended records.
    pub(crate) fn advance(&mut self) -> Result<bool, JournalError> {
        let open = self.file.is_some().then_some(self.at.segment);
        let found = self.step();
        // A record from an already open file is from the same log. Any other result depends on path
        // lookups.
        if let Some(generation) = &self.generation
            && !(matches!(found, Ok(true)) && open == Some(self.at.segment))
        {
            generation.check(&self.log_dir)?;
        }
        found
    }

    fn step(&mut self) -> Result<bool, JournalError> {
        self.torn = None;
        self.current = None;
        loop {
            if self.limit.is_some_and(|limit| self.at >= limit)
                || (self.file.is_none() && !self.enter()?)
            {
                return Ok(false);
            }
            // Nearly always the record is in the buffer already.
            if let FrameCheck::Whole(header) = frame::check(&self.buffer[self.unread.clone()]) {
                return self.accept(&header).map(|()| true);
            }
            let mut next = self.peek_frame()?;
            let sealed = !matches!(next, NextFrame::Whole(_)) && self.has_successor()?;
            if sealed {
                // Records appended before the successor was created are now visible.
                self.unread = 0..0;
                next = self.peek_frame()?;
            }
            match next {
                NextFrame::Whole(header) => return self.accept(&header).map(|()| true),
                NextFrame::End if sealed => {
                    self.at = Position { segment: self.at.segment + 1, offset: 0 };
                    self.file = None;
                }
                NextFrame::End => return Ok(false),
                NextFrame::Bad(detail) => {
                    return self.classify_tail(sealed, detail).map(|()| false);
                }
            }
        }
    }

    /// The current record's header.
    pub(crate) fn header(&self) -> Option<&FrameHeader> {
        self.current.as_ref().map(|current| &current.header)
    }

    /// The current record's bytes.
    pub(crate) fn frame(&self) -> &[u8] {
        self.current.as_ref().map_or(&[], |current| &self.buffer[current.bytes.clone()])
    }

    /// The current record's raw event.
    pub(crate) fn payload(&self) -> &[u8] {
        self.frame().get(frame::FRAME_HEADER_BYTES..).unwrap_or_default()
    }

    /// The current record's format.
    pub(crate) fn format(&self) -> JournalFormat {
        self.format
    }

    /// Where it begins.
    pub(crate) fn begins(&self) -> Position {
        self.current.as_ref().map_or(self.at, |current| current.at)
    }

    /// Where the next one begins.
    pub(crate) fn position(&self) -> Position {
        self.at
    }

    /// Why the end is not clean, after `advance` returned `false`.
    pub(crate) fn torn(&self) -> Option<&TornTail> {
        self.torn.as_ref()
    }

    /// The next record's global sequence and commit, once known.
    pub(crate) fn expected(&self) -> (Option<u64>, Option<u64>) {
        (self.expect.global, self.expect.commit)
    }

    /// The hash of the last record, if the chain is checked or the position is a segment's
    /// beginning.
    pub(crate) fn chain_head(&self) -> Option<RecordHash> {
        self.expect.prev
    }

    /// Decodes the current record.
    pub(crate) fn record(&self) -> Result<Option<Record>, JournalError> {
        let Some(current) = &self.current else {
            return Ok(None);
        };
        match frame::record(&current.header, self.frame(), self.format) {
            Ok(record) => Ok(Some(record)),
            Err(DecodeFailure::Unknown(name)) => {
                Err(JournalError::UnknownEvent { name, record: current.header.global })
            }
            Err(DecodeFailure::Malformed(detail)) => {
                Err(self.damage_here(format!("its event can't be decoded: {detail}")))
            }
        }
    }

    /// A corruption error for the current record.
    pub(crate) fn damage_here(&self, detail: String) -> JournalError {
        let (record, at) = self
            .current
            .as_ref()
            .map_or((self.next_record(), self.at), |c| (c.header.global, c.at));
        JournalError::Corrupt {
            record,
            segment: segment::name(at.segment),
            offset: at.offset,
            detail,
        }
    }

    /// A corruption error for data after the last good record that only looks torn.
    pub(crate) fn damage_after_last(&self, detail: String) -> JournalError {
        self.damage(detail)
    }

    fn next_record(&self) -> u64 {
        self.expect.global.unwrap_or_else(|| record_number_at(&self.log_dir, self.at))
    }

    fn damage(&self, detail: String) -> JournalError {
        JournalError::Corrupt {
            record: self.next_record(),
            segment: segment::name(self.at.segment),
            offset: self.at.offset,
            detail,
        }
    }

    /// Whether there is any later segment: the next one may be the one that is missing.
    fn has_successor(&self) -> Result<bool, JournalError> {
        let last = match self.limit {
            Some(limit) => Some(limit.segment),
            None => segment::list(&self.log_dir)?.last().copied(),
        };
        Ok(last.is_some_and(|last| last > self.at.segment))
    }

    /// Opens the segment; `false` if it is not there, or not there yet.
    fn enter(&mut self) -> Result<bool, JournalError> {
        let path = segment::path(&self.log_dir, self.at.segment);
        self.unread = 0..0;
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let last = segment::list(&self.log_dir)?.last().copied();
                return match last {
                    Some(last) if last > self.at.segment => {
                        Err(self.damage("the segment is missing".to_owned()))
                    }
                    Some(_) | None => Ok(false),
                };
            }
            Err(error) => return Err(JournalError::io("opening", &path, error)),
        };
        let mut bytes = [0; SEGMENT_HEADER_BYTES];
        let got =
            read_at(&file, &mut bytes, 0).map_err(|e| JournalError::io("reading", &path, e))?;
        match SegmentHeader::decode(&bytes[..got]) {
            Ok(header) => self.follow_on(&header)?,
            Err(HeaderProblem::Newer(found)) => {
                return Err(JournalError::NewerFormat { found, known: JournalFormat::CURRENT.0 });
            }
            Err(HeaderProblem::Bad(detail)) => {
                let length =
                    file.metadata().map_err(|e| JournalError::io("reading", &path, e))?.len();
                // Records come only after the header was synced, so a file without any was being
                // created.
                if length > SEGMENT_HEADER_BYTES as u64 || self.has_successor()? {
                    return Err(self.damage(detail.to_owned()));
                }
                self.torn =
                    Some(TornTail { at: self.at, bytes: length, detail: detail.to_owned() });
                return Ok(false);
            }
        }
        self.at.offset = self.at.offset.max(SEGMENT_HEADER_BYTES as u64);
        self.file = Some(file);
        Ok(true)
    }

    fn follow_on(&mut self, header: &SegmentHeader) -> Result<(), JournalError> {
        if header.segment != self.at.segment {
            return Err(self.damage(format!("the file holds segment {}", header.segment)));
        }
        if header.format < self.format {
            let JournalFormat(format) = header.format;
            let JournalFormat(before) = self.format;
            return Err(self
                .damage(format!("the segment has format {format}, after one of format {before}")));
        }
        self.format = header.format;
        if self.at.offset > SEGMENT_HEADER_BYTES as u64 {
            return Ok(());
        }
        let found = ExpectedRecord {
            global: Some(header.first_global),
            commit: Some(header.commit),
            prev: Some(header.prev),
        };
        self.check_expected(found).map_err(|what| {
            self.damage(format!("the segment does not follow the previous one: {what}"))
        })?;
        self.expect = found;
        Ok(())
    }

    #[inline]
    fn check_expected(&self, found: ExpectedRecord) -> Result<(), String> {
        let unlike = |what: &str, want: Option<u64>, got: Option<u64>| match (want, got) {
            (Some(want), Some(got)) if want != got => {
                Err(format!("found {what} {got} where {want} should be"))
            }
            (Some(_) | None, Some(_) | None) => Ok(()),
        };
        unlike("record", self.expect.global, found.global)?;
        unlike("commit", self.expect.commit, found.commit)?;
        if self.chain && self.expect.prev.is_some() && self.expect.prev != found.prev {
            return Err("the hash of the previous record does not match".to_owned());
        }
        Ok(())
    }

    /// Parses the data at `self.at`, reading as needed.
    fn peek_frame(&mut self) -> Result<NextFrame, JournalError> {
        loop {
            let bytes = &self.buffer[self.unread.clone()];
            let need = match frame::check(bytes) {
                FrameCheck::Whole(header) => return Ok(NextFrame::Whole(header)),
                FrameCheck::Bad(detail) => return Ok(NextFrame::Bad(detail)),
                FrameCheck::Newer { global, detail } => {
                    return Err(JournalError::NewerRecord { record: global, detail });
                }
                FrameCheck::Short(need) => need,
            };
            if self.fill(need)? {
                continue;
            }
            return Ok(match self.unread.len() {
                0 => NextFrame::End,
                left => NextFrame::Bad(format!("it needs {need} bytes, but only {left} are left")),
            });
        }
    }

    /// Fills the buffer with at least `need` unread bytes; `false` on early EOF.
    fn fill(&mut self, need: usize) -> Result<bool, JournalError> {
        let have = self.unread.len();
        if self.buffer.len() < need.max(CHUNK_BYTES) {
            let mut larger = vec![0; need.max(CHUNK_BYTES)];
            larger[..have].copy_from_slice(&self.buffer[self.unread.clone()]);
            self.buffer = larger;
        } else {
            self.buffer.copy_within(self.unread.clone(), 0);
        }
        self.unread = 0..have;
        let from = self.at.offset + have as u64;
        let mut room = self.buffer.len() - have;
        if let Some(limit) = self.limit.filter(|limit| limit.segment == self.at.segment) {
            room =
                room.min(usize::try_from(limit.offset.saturating_sub(from)).unwrap_or(usize::MAX));
        }
        let Some(file) = &self.file else {
            return Ok(false);
        };
        let got = read_at(file, &mut self.buffer[have..have + room], from).map_err(|e| {
            JournalError::io("reading", &segment::path(&self.log_dir, self.at.segment), e)
        })?;
        self.unread.end += got;
        Ok(self.unread.len() >= need)
    }

    #[inline]
    fn accept(&mut self, header: &FrameHeader) -> Result<(), JournalError> {
        let found = ExpectedRecord {
            global: Some(header.global),
            commit: Some(header.commit),
            prev: Some(header.prev),
        };
        self.check_expected(found).map_err(|what| self.damage(what))?;
        let bytes = self.unread.start..self.unread.start + header.frame_bytes();
        self.expect = ExpectedRecord {
            global: Some(header.global + 1),
            commit: Some(header.next_commit()),
            prev: self.chain.then(|| frame::hash(&self.buffer[bytes.clone()])),
        };
        self.current = Some(CurrentFrame { header: *header, at: self.at, bytes: bytes.clone() });
        self.at.offset += bytes.len() as u64;
        self.unread.start = bytes.end;
        Ok(())
    }

    /// Distinguishes a torn tail from damage: docs/dev/journal.md, "Torn tail".
    fn classify_tail(&mut self, sealed: bool, detail: String) -> Result<(), JournalError> {
        // A writer may be replacing these bytes, so reread them next time.
        self.unread = 0..0;
        if sealed || self.limit.is_some() {
            return Err(self.damage(detail));
        }
        let Some(file) = &self.file else {
            return Ok(());
        };
        let path = segment::path(&self.log_dir, self.at.segment);
        let length = file.metadata().map_err(|e| JournalError::io("reading", &path, e))?.len();
        let behind = length.saturating_sub(self.at.offset);
        // There can't be more commits than records.
        let commit = self.expect.commit.unwrap_or(0);
        let max = behind / FRAME_HEADER_BYTES as u64 + 1;
        let later = |seen: &UncheckedHeader| {
            seen.commit.checked_sub(commit).is_some_and(|ahead| ahead > 0 && ahead <= max)
        };
        let found =
            SalvageScanner::new(file, self.at.offset + 1).next(later).map(|found| found.is_some());
        if found.map_err(|e| JournalError::io("reading", &path, e))? {
            return Err(self.damage(detail));
        }
        self.torn = Some(TornTail { at: self.at, bytes: behind, detail });
        Ok(())
    }
}

/// The header and hash of the record at a position.
pub(crate) fn record_at(
    log_dir: PathBuf,
    at: Position,
) -> Result<Option<(FrameHeader, RecordHash)>, JournalError> {
    let mut scan = Scanner::new(log_dir, at);
    if scan.advance()? && scan.begins() == at {
        return Ok(scan.header().map(|header| (*header, frame::hash(scan.frame()))));
    }
    Ok(None)
}

/// The number of the record at a position, counted from the preceding ones.
pub(crate) fn record_number_at(log_dir: &Path, at: Position) -> u64 {
    let segment = if at.offset == 0 { at.segment - 1 } else { at.segment };
    if segment == 0 {
        return 1;
    }
    let mut scan = Scanner::new(log_dir.to_owned(), Position { segment, offset: 0 }).until(at);
    while matches!(scan.advance(), Ok(true)) {}
    scan.next_record()
}

impl ExpectedRecord {
    fn start() -> Self {
        Self { global: Some(1), commit: Some(1), prev: Some([0; 32]) }
    }
}

#[cfg(test)]
mod tests;
