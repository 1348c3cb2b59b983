//! The store's thread: follows the log, serves reads, and rebuilds an inconsistent store.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TryRecvError};
use std::time::{Duration, Instant};

use super::db::{self, Checkpoint, Damaged, Db, StoreBatch};
use super::{Page, StoreLimits, StoreReport, StoreRequest, StoreSignals, mark};
use crate::ids::RunId;
use crate::journal::frame::{self, FrameCheck};
use crate::journal::heads::Heads;
use crate::journal::scan::{self, Scanner};
use crate::journal::segment::Position;
use crate::journal::{JournalError, OperationalNote, RecoveryNote};

/// How long the log must be idle before the store competes with the worker for CPU and disk.
const PAUSE: Duration = Duration::from_millis(50);

/// The store's maximum lag while the log is busy.
const MAX_LAG: Duration = Duration::from_secs(1);

/// A third of the worker's share of a busy core.
const NICENESS: i32 = 5;

/// How many records are applied or read at once: a few milliseconds.
const CHUNK_RECORDS: usize = 256;

/// Stores up to this size are fully checked on open: about 20 ms in the background.
const FULL_CHECK_RECORDS: u64 = 20_000;

/// Records still applied on close, about 10 ms. The next open catches up on the rest.
const CLOSE_RECORDS: u64 = 1_000;

pub(super) struct StoreFollower {
    dir: PathBuf,
    log_dir: PathBuf,
    shared: Arc<StoreSignals>,
    limits: StoreLimits,
    /// `None` while it rests, and after a failed rebuild.
    db: Option<Db>,
    /// Whether it was closed for lack of work, and opens again for the next request.
    is_resting: bool,
    heads: Heads,
    /// `None` while the store is empty.
    checkpoint: Option<Checkpoint>,
    scan: Scanner,
    next_note: HashMap<RunId, u64>,
}

impl StoreFollower {
    pub(super) fn new(
        dir: PathBuf,
        log_dir: PathBuf,
        shared: Arc<StoreSignals>,
        limits: StoreLimits,
    ) -> Self {
        Self {
            scan: Scanner::new(log_dir.clone(), Position::START),
            dir,
            log_dir,
            shared,
            limits,
            db: None,
            is_resting: false,
            heads: Heads::default(),
            checkpoint: None,
            next_note: HashMap::new(),
        }
    }

    /// Lives until the worker closes its side.
    pub(super) fn run(
        mut self,
        requests: &Receiver<StoreRequest>,
        report: &SyncSender<StoreReport>,
    ) {
        // Yield to the worker. Elsewhere, the whole process would lose priority.
        if cfg!(target_os = "linux") {
            let _ = rustix::process::nice(NICENESS);
        }
        let Some(first) = self.until_needed(requests) else {
            return;
        };
        let _ = report.send(self.open());
        self.serve(first);
        let mut hurry = false;
        let mut seen = 0;
        let mut changed = Instant::now();
        let mut since = Instant::now();
        loop {
            let durable = self.shared.durable().global;
            let now = Instant::now();
            if !self.behind() {
                (hurry, since) = (false, now);
            }
            if durable != seen {
                (seen, changed) = (durable, now);
            }
            hurry |= self.behind() && (now - changed >= PAUSE || now - since >= MAX_LAG);
            let request = if hurry {
                self.apply_chunk();
                if !self.behind() {
                    self.attempt(Db::flush);
                }
                requests.try_recv().map_err(|e| e == TryRecvError::Disconnected)
            } else if self.behind() {
                requests
                    .recv_timeout(PAUSE.saturating_sub(now - changed))
                    .map_err(|e| e == RecvTimeoutError::Disconnected)
            } else {
                self.sleep(requests)
            };
            match request {
                Ok(request) => self.serve(request),
                Err(closed) if closed => break,
                Err(_) => {}
            }
        }
        self.finish();
    }

    /// Waits until the store is requested, or exists and the log grows. Until then only its mark
    /// follows the log: sled uses megabytes, and a core that the first replays need.
    fn until_needed(&self, requests: &Receiver<StoreRequest>) -> Option<StoreRequest> {
        let path = self.path();
        let is_wanted = || self.shared.wanted.load(Ordering::SeqCst);
        loop {
            let Ok(request) = requests.recv() else {
                return is_wanted().then_some(StoreRequest::Open);
            };
            let durable = self.shared.durable();
            let marked = matches!(request, StoreRequest::Wake)
                && mark::is_alone(&path)
                && mark::check(&path, &self.log_dir, durable).is_ok()
                && mark::write(&path, durable).is_ok();
            if !marked {
                return Some(request);
            }
            if let Ok(request) = requests.recv_timeout(MAX_LAG) {
                return Some(request);
            }
            self.shared.asleep.store(true, Ordering::SeqCst);
            // If this fails, the mark is only behind.
            let _ = mark::write(&path, self.shared.durable());
            if is_wanted() {
                return Some(StoreRequest::Open);
            }
        }
    }

    /// Waits for a request; the worker sends one when the log has grown.
    fn sleep(&mut self, requests: &Receiver<StoreRequest>) -> Result<StoreRequest, bool> {
        self.shared.asleep.store(true, Ordering::SeqCst);
        if self.behind() {
            return Err(false);
        }
        match requests.recv_timeout(self.limits.rest_after) {
            Err(RecvTimeoutError::Timeout) => self.rest(),
            request => return request.map_err(|_| true),
        }
        requests.recv().map_err(|_| true)
    }

    /// Frees sled's memory. Its cache ignores the limit until it has seen some 16,000 accesses.
    fn rest(&mut self) {
        self.scan.rest();
        self.attempt(Db::flush);
        self.is_resting = self.db.is_some();
        self.close();
    }

    /// Opens a store that rests. It may have been deleted or replaced since.
    fn wake(&mut self) {
        if !std::mem::take(&mut self.is_resting) {
            return;
        }
        let checkpoint = Db::open(&self.path(), self.limits.timeout)
            .and_then(|db| self.db.insert(db).checkpoint());
        match checkpoint {
            Ok(checkpoint) if checkpoint == self.checkpoint => {}
            Ok(_) => self.rebuild(&Damaged("it changed while it was closed".to_owned())),
            Err(damaged) => self.rebuild(&damaged),
        }
    }

    fn applied(&self) -> u64 {
        self.checkpoint.map_or(0, |at| at.global)
    }

    fn behind(&self) -> bool {
        self.db.is_some() && self.applied() < self.shared.durable().global
    }

    fn serve(&mut self, request: StoreRequest) {
        self.wake();
        match request {
            StoreRequest::Wake | StoreRequest::Open => {}
            StoreRequest::Note(note) => self.add_note(&note),
            StoreRequest::Notes(run, reply) => {
                let notes = self.attempt(|db| db.notes(run)).unwrap_or_default();
                // Notes are safe to lose, so skip a damaged one.
                let _ = reply.send(
                    notes.iter().filter_map(|note| serde_json::from_slice(note).ok()).collect(),
                );
            }
            StoreRequest::Replay { run, last_seq, pages } => self.replay(run, last_seq, &pages),
        }
    }

    fn add_note(&mut self, note: &OperationalNote) {
        let Ok(text) = serde_json::to_vec(note) else {
            return;
        };
        let run = note.run;
        let max = self.limits.notes_per_run;
        let next = match self.next_note.get(&run) {
            Some(next) => Some(*next),
            None => self.attempt(|db| db.next_note(run)),
        };
        let Some(next) = next else { return };
        if self.attempt(|db| db.add_note(run, next, max, &text)).is_some() {
            self.next_note.insert(run, next + 1);
        }
    }

    fn replay(&mut self, run: RunId, last_seq: u64, pages: &SyncSender<Page>) {
        while self.behind() {
            self.apply_chunk();
        }
        let mut next = 1;
        while next <= last_seq {
            let Some(db) = &self.db else {
                let _ = pages.send(Err("it can't be used".to_owned()));
                return;
            };
            match checked_page(db, run, next, last_seq) {
                Ok(frames) => {
                    next += frames.len() as u64;
                    if pages.send(Ok(frames)).is_err() {
                        return;
                    }
                }
                Err(damaged) => {
                    let _ = pages.send(Err(damaged.0.clone()));
                    self.rebuild(&damaged);
                    return;
                }
            }
        }
    }

    fn finish(mut self) {
        let target = self.applied() + CLOSE_RECORDS;
        while self.behind() && self.applied() < target {
            self.apply_chunk();
        }
        self.attempt(Db::flush);
        self.close();
    }

    fn close(&mut self) {
        if let Some(Err(Damaged(why))) = self.db.take().map(Db::close) {
            tracing::warn!(
                why,
                "the store was not closed properly; it will be rebuilt from the log"
            );
        }
    }

    /// Runs `act` on the store, and rebuilds the store on failure.
    fn attempt<T>(&mut self, act: impl FnOnce(&Db) -> Result<T, Damaged>) -> Option<T> {
        match act(self.db.as_ref()?) {
            Ok(value) => Some(value),
            Err(damaged) => {
                self.rebuild(&damaged);
                None
            }
        }
    }

    fn apply_chunk(&mut self) {
        match self.next_chunk() {
            Ok(Some((chunk, checkpoint))) => {
                if self.attempt(|db| db.apply(chunk)).is_some() {
                    self.checkpoint = Some(checkpoint);
                }
            }
            Ok(None) => self.lose("the log ends before its last durable record"),
            Err(Stopped::Log(error)) => self.lose(&error.to_string()),
            Err(Stopped::Chunk(damaged)) => self.rebuild(&damaged),
        }
    }

    fn next_chunk(&mut self) -> Result<Option<(StoreBatch, Checkpoint)>, Stopped> {
        self.scan.extend(self.shared.durable().end);
        let mut chunk = StoreBatch::default();
        let mut runs = HashSet::new();
        let mut last = None;
        let mut frame = Vec::new();
        for _ in 0..CHUNK_RECORDS {
            if !self.scan.advance().map_err(Stopped::Log)? {
                break;
            }
            let Some(header) = self.scan.header() else {
                break;
            };
            self.heads
                .absorb(header, self.scan.begins())
                .map_err(|detail| Stopped::Log(self.scan.damage_here(detail)))?;
            chunk.event(header.run, header.seq, self.scan.frame());
            runs.insert(header.run);
            frame.clear();
            frame.extend_from_slice(self.scan.frame());
            let begins = self.scan.begins();
            let ends = self.scan.position();
            last = Some(Checkpoint { global: header.global, hash: [0; 32], begins, ends });
        }
        let Some(mut last) = last else {
            return Ok(None);
        };
        last.hash = frame::hash(&frame);
        for head in runs.iter().filter_map(|run| self.heads.get(*run)) {
            chunk.head(head).map_err(Stopped::Chunk)?;
        }
        chunk.checkpoint(&last).map_err(Stopped::Chunk)?;
        Ok(Some((chunk, last)))
    }

    /// Opens the store and compares it with the log.
    fn open(&mut self) -> StoreReport {
        let durable = self.shared.durable().global;
        let existed = self.path().exists();
        let mut report = StoreReport::default();
        let why = match self.open_sound(&mut report) {
            Ok(()) if durable == self.applied() => return report,
            Ok(()) if existed => {
                report
                    .notes
                    .push(RecoveryNote::StoreCaughtUp { records: durable - self.applied() });
                return report;
            }
            Ok(()) => "it was missing".to_owned(),
            Err(Damaged(why)) => {
                self.abandon();
                why
            }
        };
        let moved_to = if existed { self.start_over() } else { None };
        let note = match &self.db {
            Some(_) => RecoveryNote::StoreRebuilt { reason: why, records: durable, moved_to },
            None => RecoveryNote::StoreLost { reason: why },
        };
        StoreReport { notes: vec![note], ..StoreReport::default() }
    }

    fn open_sound(&mut self, report: &mut StoreReport) -> Result<(), Damaged> {
        mark::check(&self.path(), &self.log_dir, self.shared.durable())?;
        mark::remove(&self.path());
        let db = self.db.insert(Db::open(&self.dir.join("store"), self.limits.timeout)?);
        let Some(checkpoint) = db.checkpoint()? else {
            return Ok(());
        };
        let durable = self.shared.durable().global;
        if checkpoint.global > durable {
            return Err(Damaged::ahead(checkpoint.global, durable));
        }
        let heads = db.heads()?;
        for head in &heads {
            self.heads.insert(*head);
        }
        if !self.heads.complete(checkpoint.global) {
            return Err(Damaged("its index is inconsistent".to_owned()));
        }
        if checkpoint.global <= FULL_CHECK_RECORDS {
            check_all(db, &self.heads, checkpoint.global)?;
        }
        match scan::record_at(self.log_dir.clone(), checkpoint.begins) {
            Ok(Some((header, hash)))
                if header.global == checkpoint.global && hash == checkpoint.hash => {}
            Ok(_) | Err(_) => return Err(Damaged::foreign()),
        }
        self.checkpoint = Some(checkpoint);
        self.scan = Scanner::new(self.log_dir.clone(), checkpoint.ends);
        report.applied = Some(checkpoint.ends);
        report.heads = heads;
        Ok(())
    }

    /// Rebuilds the store while the worker continues.
    fn rebuild(&mut self, damaged: &Damaged) {
        tracing::warn!(why = damaged.0, "the store is damaged; rebuilding it from the log");
        self.abandon();
        self.start_over();
    }

    fn lose(&mut self, why: &str) {
        tracing::error!(why, "the store can't be updated; runs are read from the log");
        self.abandon();
    }

    fn abandon(&mut self) {
        if let Some(db) = self.db.take() {
            db.abandon();
        }
    }

    /// Moves the store aside and opens an empty one. Returns the old one's path.
    fn start_over(&mut self) -> Option<PathBuf> {
        self.heads = Heads::default();
        self.checkpoint = None;
        self.next_note.clear();
        self.scan = Scanner::new(self.log_dir.clone(), Position::START);
        let moved = move_aside(&self.dir, &self.path());
        match moved
            .as_ref()
            .map_err(|e| Damaged(e.to_string()))
            .and_then(|_| Db::open(&self.path(), self.limits.timeout))
        {
            Ok(db) => self.db = Some(db),
            Err(Damaged(why)) => self.lose(&why),
        }
        moved.ok()
    }

    fn path(&self) -> PathBuf {
        self.dir.join("store")
    }
}

/// Why the store can't follow.
enum Stopped {
    Log(JournalError),
    Chunk(Damaged),
}

/// Keeps the last two for diagnosis; more would only fill the disk.
fn move_aside(dir: &Path, store: &Path) -> std::io::Result<PathBuf> {
    let newest = dir.join("store.damaged-1");
    let older = dir.join("store.damaged-2");
    if newest.exists() {
        match fs::symlink_metadata(&older) {
            Ok(meta) if meta.is_dir() => fs::remove_dir_all(&older)?,
            Ok(_) => fs::remove_file(&older)?,
            Err(_) => {}
        }
        fs::rename(&newest, &older)?;
    }
    fs::rename(store, &newest)?;
    Ok(newest)
}

fn checked_page(db: &Db, run: RunId, from: u64, last_seq: u64) -> Result<Vec<Vec<u8>>, Damaged> {
    let wanted =
        usize::try_from(last_seq - from + 1).map_or(CHUNK_RECORDS, |left| left.min(CHUNK_RECORDS));
    let page = db.page(run, from, wanted)?;
    if page.len() < wanted {
        return Err(Damaged(format!("run {run:#} has no event {}", from + page.len() as u64)));
    }
    for (seq, (found, bytes)) in (from..).zip(&page) {
        if *found != seq || !is_event(bytes, run, seq) {
            return Err(Damaged(format!("event {seq} of run {run:#} is damaged")));
        }
    }
    Ok(page.into_iter().map(|(_, bytes)| bytes).collect())
}

fn check_all(db: &Db, heads: &Heads, records: u64) -> Result<(), Damaged> {
    let count = db.walk(&mut |key, bytes| {
        let place = db::parse_key(key).filter(|(run, seq)| {
            heads.get(*run).is_some_and(|head| *seq >= 1 && *seq <= head.last_seq)
                && is_event(bytes, *run, *seq)
        });
        place.map(|_| ()).ok_or_else(|| Damaged("an event is damaged".to_owned()))
    })?;
    if count == records {
        Ok(())
    } else {
        Err(Damaged(format!("it has {count} of {records} events")))
    }
}

fn is_event(bytes: &[u8], run: RunId, seq: u64) -> bool {
    match frame::check(bytes) {
        FrameCheck::Whole(header) => {
            header.run == run && header.seq == seq && header.frame_bytes() == bytes.len()
        }
        FrameCheck::Short(_) | FrameCheck::Bad(_) | FrameCheck::Newer { .. } => false,
    }
}
