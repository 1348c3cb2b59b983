//! The log, open for writing. Guarantees and rationale: docs/dev/journal.md.

mod rewrite;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::frame::{self, FRAME_HEADER_BYTES, FrameHeader, MAX_PAYLOAD_BYTES, RecordHash};
use super::heads::Heads;
use super::media::{Media, MediaFile};
use super::scan::{self, Scanner};
use super::segment::{self, Position, SEGMENT_HEADER_BYTES, SegmentHeader};
use super::{JournalError, JournalFormat, RecoveryNote};
use crate::event::NewEvent;

/// The most disk space that is set aside beyond the end of the log.
const RESERVE_BYTES: u64 = 1 << 20;

/// Room for an ordinary commit stays allocated; that for a fleet's plan does not.
const KEPT_BUFFER_BYTES: usize = 128 << 10;

/// The log, open for writing.
pub(crate) struct Log {
    dir: PathBuf,
    media: Arc<dyn Media>,
    segment_bytes: u64,
    incarnation: u32,
    file: Box<dyn MediaFile>,
    end: Position,
    /// Where the space that was set aside ends.
    reserved: Position,
    /// Whether the current segment has an older format and must not be appended to.
    outdated: bool,
    next: NextRecord,
    buffer: Vec<u8>,
    offsets: Vec<usize>,
    poison: Option<(io::ErrorKind, String)>,
}

/// Header values for the next record.
#[derive(Clone, Copy)]
struct NextRecord {
    global: u64,
    commit: u64,
    prev: RecordHash,
}

pub(crate) struct OpenedLog {
    pub(crate) log: Log,
    /// The runs that have records in the last segment.
    pub(crate) heads: Heads,
    /// The incarnation of the last record.
    pub(crate) incarnation: u32,
    pub(crate) cut: Option<RecoveryNote>,
}

/// The durable end of the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Durable {
    /// The last record.
    pub(crate) global: u64,
    pub(crate) hash: RecordHash,
    /// Where it ends.
    pub(crate) end: Position,
}

impl Log {
    /// Opens or creates the log, and truncates any torn tail.
    pub(crate) fn open(
        log_dir: PathBuf,
        media: Arc<dyn Media>,
        segment_bytes: u64,
    ) -> Result<OpenedLog, JournalError> {
        Self::open_with(log_dir, media, segment_bytes, None)
    }

    /// As [`Log::open`]. `seen` was read before the lock was taken, and is used if the log has not
    /// changed since.
    pub(super) fn open_with(
        log_dir: PathBuf,
        media: Arc<dyn Media>,
        segment_bytes: u64,
        seen: Option<Tail>,
    ) -> Result<OpenedLog, JournalError> {
        let segments = segment::list(&log_dir)?;
        check_contiguous(&log_dir, &segments)?;
        let Some(&last) = segments.last() else {
            return Self::create(log_dir, media, segment_bytes);
        };
        // A worker may have died between creating or removing a segment and syncing its name.
        media
            .sync_dir(&log_dir)
            .map_err(|source| JournalError::SyncFailed { path: log_dir.clone(), source })?;
        let mut tail = seen
            .filter(|seen| seen.is_current(last))
            .map_or_else(|| Tail::read(log_dir.clone(), last), Ok)?;
        let mut cut = None;
        if tail.scan.position().offset == 0 {
            // The header is incomplete, so discard the file. The previous segment was fully synced.
            cut = tail.cut();
            let path = segment::path(&log_dir, last);
            media.remove(&path).map_err(|e| JournalError::io("removing", &path, e))?;
            media
                .sync_dir(&log_dir)
                .map_err(|source| JournalError::SyncFailed { path: log_dir.clone(), source })?;
            if last == 1 {
                return Self::create(log_dir, media, segment_bytes)
                    .map(|opened| OpenedLog { cut, ..opened });
            }
            tail = Tail::read(log_dir.clone(), last - 1)?;
            if let (Some(RecoveryNote::TailCut { last_good, .. }), Some(next)) =
                (&mut cut, tail.scan.expected().0)
            {
                *last_good = next - 1;
            }
            if let Some(torn) = tail.scan.torn() {
                return Err(tail.scan.damage_after_last(torn.detail.clone()));
            }
        }
        Self::reopen(&log_dir, media, segment_bytes, tail, cut)
    }

    /// Opens the last segment for appending, truncates any torn tail, and syncs the rest.
    fn reopen(
        log_dir: &Path,
        media: Arc<dyn Media>,
        segment_bytes: u64,
        tail: Tail,
        mut cut: Option<RecoveryNote>,
    ) -> Result<OpenedLog, JournalError> {
        let end = tail.scan.position();
        let path = segment::path(log_dir, end.segment);
        let mut file = media.open(&path).map_err(|e| JournalError::io("opening", &path, e))?;
        if let Some(note) = tail.cut() {
            file.truncate(end.offset).map_err(|e| JournalError::refused("cutting", &path, e))?;
            cut = Some(note);
        }
        // After a failed sync, the kernel may mark these bytes clean although they are not on disk.
        // Rewrite them so the next sync covers them. See docs/dev/journal.md, "Reopening".
        file.write_all_at(&tail.unproven()?, tail.unproven_from)
            .map_err(|e| JournalError::refused("writing", &path, e))?;
        file.sync_data()
            .map_err(|source| JournalError::SyncFailed { path: log_dir.to_owned(), source })?;
        let log = Self {
            dir: log_dir.to_owned(),
            media,
            segment_bytes,
            incarnation: 0,
            file,
            end,
            reserved: end,
            outdated: tail.scan.format() < JournalFormat::CURRENT,
            next: tail.next()?,
            buffer: Vec::new(),
            offsets: Vec::new(),
            poison: None,
        };
        let incarnation = last_incarnation(log_dir, &tail)?;
        Ok(OpenedLog { log, heads: tail.heads, incarnation, cut })
    }

    fn create(
        log_dir: PathBuf,
        media: Arc<dyn Media>,
        segment_bytes: u64,
    ) -> Result<OpenedLog, JournalError> {
        let next = NextRecord { global: 1, commit: 1, prev: [0; 32] };
        let (file, end) = create_segment(&log_dir, media.as_ref(), 1, next)?;
        let log = Self {
            dir: log_dir,
            media,
            segment_bytes,
            incarnation: 0,
            file,
            end,
            reserved: end,
            outdated: false,
            next,
            buffer: Vec::new(),
            offsets: Vec::new(),
            poison: None,
        };
        Ok(OpenedLog { log, heads: Heads::default(), incarnation: 0, cut: None })
    }

    /// Sets the worker incarnation stamped on new records.
    pub(crate) fn set_incarnation(&mut self, incarnation: u32) {
        self.incarnation = incarnation;
    }

    pub(crate) fn durable(&self) -> Durable {
        Durable { global: self.next.global - 1, hash: self.next.prev, end: self.end }
    }

    /// Makes the events durable in one commit and returns their positions.
    pub(crate) fn append(
        &mut self,
        events: &[NewEvent],
    ) -> Result<impl Iterator<Item = (u64, Position)> + '_, JournalError> {
        self.check_poison()?;
        let after = self.encode(events)?;
        let full = self.end.offset + self.buffer.len() as u64 > self.segment_bytes;
        if self.outdated || (full && self.end.offset > SEGMENT_HEADER_BYTES as u64) {
            self.rotate()?;
        }
        self.reserve();
        if let Err(error) = self.file.write_all_at(&self.buffer, self.end.offset) {
            return Err(self.undo_write(error));
        }
        if let Err(error) = self.file.sync_data() {
            return Err(self.poisoned_by(&error));
        }
        let first = self.next.global;
        let begin = self.end;
        self.end.offset += self.buffer.len() as u64;
        self.next = after;
        self.buffer.clear();
        self.buffer.shrink_to(KEPT_BUFFER_BYTES);
        let places = self
            .offsets
            .iter()
            .map(move |offset| Position { offset: begin.offset + *offset as u64, ..begin });
        Ok((first..).zip(places))
    }

    /// Sets space aside for this commit and the next ones, so that their syncs need not allocate
    /// blocks. A small segment gets as much again as it has.
    fn reserve(&mut self) {
        let Position { segment, offset } = self.end;
        let needed = offset + self.buffer.len() as u64;
        if (segment, needed) > (self.reserved.segment, self.reserved.offset) {
            let ahead = needed.min(RESERVE_BYTES);
            let until = (needed + ahead).min(self.segment_bytes).max(needed);
            self.file.reserve(offset, until - offset);
            self.reserved = Position { segment, offset: until };
        }
    }

    pub(crate) fn check_poison(&self) -> Result<(), JournalError> {
        match &self.poison {
            Some((kind, text)) => Err(JournalError::SyncFailed {
                path: self.dir.clone(),
                source: io::Error::new(*kind, text.clone()),
            }),
            None => Ok(()),
        }
    }

    fn poisoned_by(&mut self, error: &io::Error) -> JournalError {
        self.poison = Some((error.kind(), error.to_string()));
        JournalError::SyncFailed {
            path: self.dir.clone(),
            source: io::Error::new(error.kind(), error.to_string()),
        }
    }

    /// Fills the buffer with the commit's records; nothing is written yet.
    fn encode(&mut self, events: &[NewEvent]) -> Result<NextRecord, JournalError> {
        self.buffer.clear();
        self.offsets.clear();
        let mut next = self.next;
        for (i, new) in events.iter().enumerate() {
            let begin = self.buffer.len();
            self.buffer.resize(begin + FRAME_HEADER_BYTES, 0);
            frame::write_event(&mut self.buffer, &new.event)
                .map_err(|e| self.encoding(io::Error::from(e)))?;
            let length = self.buffer.len() - begin - FRAME_HEADER_BYTES;
            if length > MAX_PAYLOAD_BYTES {
                return Err(JournalError::TooLarge {
                    run: new.run,
                    seq: new.seq,
                    bytes: length,
                    limit: MAX_PAYLOAD_BYTES,
                });
            }
            let header = FrameHeader {
                // Below the limit, so it fits.
                length: u32::try_from(length).unwrap_or(u32::MAX),
                global: next.global,
                run: new.run,
                seq: new.seq,
                at: new.at,
                commit: next.commit,
                incarnation: self.incarnation,
                last_of_commit: i + 1 == events.len(),
                ends_run: new.event.ends_run(),
                prev: next.prev,
            };
            header
                .seal(&mut self.buffer[begin..])
                .map_err(|e| self.encoding(io::Error::other(e)))?;
            self.offsets.push(begin);
            next = NextRecord {
                global: next.global + 1,
                commit: header.next_commit(),
                prev: frame::hash(&self.buffer[begin..]),
            };
        }
        Ok(next)
    }

    fn encoding(&self, error: io::Error) -> JournalError {
        JournalError::io("encoding an event for", &self.dir, error)
    }

    /// Rolls back a failed write, so that the next append can succeed.
    fn undo_write(&mut self, error: io::Error) -> JournalError {
        // Synced, so that a crash in the next commit can't mix its blocks with those of this one.
        if let Err(error) = self.file.truncate(self.end.offset).and_then(|()| self.file.sync_data())
        {
            return self.poisoned_by(&error);
        }
        JournalError::refused("writing", &segment::path(&self.dir, self.end.segment), error)
    }

    fn rotate(&mut self) -> Result<(), JournalError> {
        let segment = self.end.segment + 1;
        match create_segment(&self.dir, self.media.as_ref(), segment, self.next) {
            Ok((file, end)) => {
                (self.file, self.end, self.outdated) = (file, end, false);
                Ok(())
            }
            Err(JournalError::SyncFailed { source, .. }) => Err(self.poisoned_by(&source)),
            Err(refused) => {
                // A leftover file would block a retry and make this segment look sealed, even after
                // a crash.
                let path = segment::path(&self.dir, segment);
                if path.exists()
                    && let Err(error) =
                        self.media.remove(&path).and_then(|()| self.media.sync_dir(&self.dir))
                {
                    return Err(self.poisoned_by(&error));
                }
                Err(refused)
            }
        }
    }
}

fn create_segment(
    log_dir: &Path,
    media: &dyn Media,
    segment: u64,
    next: NextRecord,
) -> Result<(Box<dyn MediaFile>, Position), JournalError> {
    let path = segment::path(log_dir, segment);
    let format = JournalFormat::CURRENT;
    let header = SegmentHeader {
        format,
        segment,
        first_global: next.global,
        commit: next.commit,
        prev: next.prev,
    };
    let header = header
        .encode()
        .map_err(|e| JournalError::io("encoding the header of", &path, io::Error::other(e)))?;
    let mut file = media.create(&path).map_err(|e| JournalError::refused("creating", &path, e))?;
    file.write_all_at(&header, 0).map_err(|e| JournalError::refused("writing", &path, e))?;
    file.sync_data()
        .and_then(|()| media.sync_dir(log_dir))
        .map_err(|source| JournalError::SyncFailed { path: log_dir.to_owned(), source })?;
    Ok((file, Position { segment, offset: SEGMENT_HEADER_BYTES as u64 }))
}

/// The last segment, read to its end.
pub(super) struct Tail {
    scan: Scanner,
    heads: Heads,
    /// Where the last record begins, and its header.
    last: Option<(Position, FrameHeader)>,
    /// The start of the last commit, or of the header if there is none. No later write proves it
    /// was synced.
    unproven_from: u64,
    log_dir: PathBuf,
}

impl Tail {
    fn read(log_dir: PathBuf, segment: u64) -> Result<Self, JournalError> {
        Self::read_with(log_dir, segment, |_| Ok(()))
    }

    /// Reads a segment, and lets `check` refuse each record.
    pub(super) fn read_with(
        log_dir: PathBuf,
        segment: u64,
        mut check: impl FnMut(&Scanner) -> Result<(), JournalError>,
    ) -> Result<Self, JournalError> {
        let mut scan = Scanner::new(log_dir.clone(), Position { segment, offset: 0 });
        let mut heads = Heads::default();
        let mut last = None;
        let mut commit = None;
        let mut unproven_from = 0;
        while scan.advance()? {
            check(&scan)?;
            if let Some(header) = scan.header() {
                heads.absorb(header, scan.begins()).map_err(|detail| scan.damage_here(detail))?;
                last = Some((scan.begins(), *header));
                if commit.replace(header.commit) != Some(header.commit) {
                    unproven_from = scan.begins().offset;
                }
            }
        }
        Ok(Self { scan, heads, last, unproven_from, log_dir })
    }

    /// Whether the log still ends cleanly with the same record, whose header chains to all earlier
    /// ones.
    fn is_current(&self, last_segment: u64) -> bool {
        let Some((at, header)) = self.last else {
            return false;
        };
        let mut again = Scanner::new(self.log_dir.clone(), at);
        at.segment == last_segment
            && self.scan.torn().is_none()
            && matches!(again.advance(), Ok(true))
            && again.header() == Some(&header)
            && matches!(again.advance(), Ok(false))
            && again.torn().is_none()
            && again.position() == self.scan.position()
    }

    /// The bytes from [`Tail::unproven_from`] to the end of the valid records.
    fn unproven(&self) -> Result<Vec<u8>, JournalError> {
        let end = self.scan.position();
        let path = segment::path(&self.log_dir, end.segment);
        // As long as one commit, which its writer held in memory too.
        let mut bytes =
            vec![0; usize::try_from(end.offset - self.unproven_from).unwrap_or(usize::MAX)];
        File::open(&path)
            .and_then(|file| file.read_exact_at(&mut bytes, self.unproven_from))
            .map_err(|e| JournalError::io("reading", &path, e))?;
        Ok(bytes)
    }

    fn next(&self) -> Result<NextRecord, JournalError> {
        let (global, commit) = self.scan.expected();
        let last = match self.last {
            Some((at, _)) => scan::record_at(self.log_dir.clone(), at)?.map(|(_, hash)| hash),
            None => self.scan.chain_head(),
        };
        Ok(NextRecord {
            global: global.unwrap_or(1),
            commit: commit.unwrap_or(1),
            prev: last.unwrap_or_default(),
        })
    }

    fn cut(&self) -> Option<RecoveryNote> {
        let torn = self.scan.torn()?;
        Some(RecoveryNote::TailCut {
            segment: segment::path(&self.log_dir, torn.at.segment),
            bytes: torn.bytes,
            last_good: self.scan.expected().0.map_or(0, |next| next - 1),
        })
    }
}

/// Fails if a segment is missing.
fn check_contiguous(log_dir: &Path, segments: &[u64]) -> Result<(), JournalError> {
    if let Some((gap, _)) = (1..).zip(segments).find(|(want, have)| want != *have) {
        return Err(JournalError::Corrupt {
            record: scan::record_number_at(log_dir, Position { segment: gap, offset: 0 }),
            segment: segment::name(gap),
            offset: 0,
            detail: "the segment is missing".to_owned(),
        });
    }
    Ok(())
}

/// The incarnation of the last record. The last segment may be empty, as may an older-format one
/// before it.
fn last_incarnation(log_dir: &Path, tail: &Tail) -> Result<u32, JournalError> {
    let mut last = tail.last;
    let mut segment = tail.scan.position().segment;
    while last.is_none() && segment > 1 {
        segment -= 1;
        last = Tail::read(log_dir.to_owned(), segment)?.last;
    }
    Ok(last.map_or(0, |(_, header)| header.incarnation))
}

#[cfg(test)]
mod tests;
