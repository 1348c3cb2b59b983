//! The store derived from the log: a thread of its own, which `append` never waits for.

mod db;
mod follow;
mod mark;
#[cfg(test)]
mod tests;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;

use super::frame::{self, FrameCheck};
use super::heads::Head;
use super::log::Durable;
use super::segment::Position;
use super::{JournalError, JournalFormat, OperationalNote, RecoveryNote};
use crate::event::Record;
use crate::ids::RunId;

/// How many requests wait for the store; notes beyond that are dropped.
const QUEUE: usize = 1_024;

#[derive(Clone, Copy)]
pub(crate) struct StoreLimits {
    /// How many notes of a run are kept.
    pub(crate) notes_per_run: usize,
    /// The store is abandoned after this timeout: sled can hang on a damaged file, and the log has
    /// everything.
    pub(crate) timeout: Duration,
    /// The store is closed after this long without work.
    pub(crate) rest_after: Duration,
}

/// The worker's side of the store.
pub(crate) struct DerivedStore {
    requests: Option<SyncSender<StoreRequest>>,
    shared: Arc<StoreSignals>,
    report: OnceLock<StoreReport>,
    reports: Mutex<Receiver<StoreReport>>,
    thread: Option<(JoinHandle<()>, Receiver<()>)>,
    timeout: Duration,
    given_up: AtomicBool,
}

/// State passed to the store's thread without waking it.
struct StoreSignals {
    durable: Mutex<Durable>,
    asleep: AtomicBool,
    wanted: AtomicBool,
}

/// The result of opening the store.
#[derive(Clone, Default, Debug)]
pub(crate) struct StoreReport {
    pub(crate) notes: Vec<RecoveryNote>,
    /// The log position after the store's last record, if it had any.
    pub(crate) applied: Option<Position>,
    /// The heads that it held.
    pub(crate) heads: Vec<Head>,
}

/// Raw log records, or why the store can't return them.
type Page = Result<Vec<Vec<u8>>, String>;

enum StoreRequest {
    /// The log has grown.
    Wake,
    Open,
    Note(OperationalNote),
    Notes(RunId, SyncSender<Vec<OperationalNote>>),
    Replay {
        run: RunId,
        last_seq: u64,
        pages: SyncSender<Page>,
    },
}

impl DerivedStore {
    /// Starts the thread; the store is opened on it when it is first needed.
    pub(crate) fn start(
        dir: &Path,
        log_dir: PathBuf,
        durable: Durable,
        limits: StoreLimits,
    ) -> Result<Self, JournalError> {
        let shared = Arc::new(StoreSignals {
            durable: Mutex::new(durable),
            asleep: AtomicBool::new(true),
            wanted: AtomicBool::new(false),
        });
        let (requests, queue) = sync_channel(QUEUE);
        let (report, reports) = sync_channel(1);
        let (done, when_done) = sync_channel(1);
        let follower =
            follow::StoreFollower::new(dir.to_owned(), log_dir, Arc::clone(&shared), limits);
        let thread = std::thread::Builder::new()
            .name("windlass-store".to_owned())
            .spawn(move || {
                follower.run(&queue, &report);
                let _ = done.send(());
            })
            .map_err(|e| JournalError::io("starting the store's thread for", dir, e))?;
        Ok(Self {
            requests: Some(requests),
            shared,
            report: OnceLock::new(),
            reports: Mutex::new(reports),
            thread: Some((thread, when_done)),
            timeout: limits.timeout,
            given_up: AtomicBool::new(false),
        })
    }

    /// Waits for the result of opening the store.
    pub(crate) fn report(&self) -> &StoreReport {
        self.report.get_or_init(|| {
            self.try_send(StoreRequest::Open);
            let reports = self.reports.lock();
            // It may time out on one store and then create another.
            reports.recv_timeout(self.timeout * 2).unwrap_or_else(|_| {
                self.given_up.store(true, Ordering::Relaxed);
                let reason = "it does not answer".to_owned();
                StoreReport {
                    notes: vec![RecoveryNote::StoreLost { reason }],
                    ..StoreReport::default()
                }
            })
        })
    }

    /// Publishes the log's durable end; never blocks.
    pub(crate) fn follow(&self, durable: Durable) {
        self.shared.set(durable);
        if self.shared.asleep.swap(false, Ordering::SeqCst) {
            self.try_send(StoreRequest::Wake);
        }
    }

    /// Whether a missing store is created within a second of the next [`follow`](Self::follow), or
    /// else on close. Not at once, so that it does not compete with a short burst of commits.
    pub(crate) fn set_wanted(&self, wanted: bool) {
        self.shared.wanted.store(wanted, Ordering::SeqCst);
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.shared.wanted.load(Ordering::SeqCst)
    }

    /// Adds a note, or drops it when the store is busy.
    pub(crate) fn note(&self, note: OperationalNote) {
        self.try_send(StoreRequest::Note(note));
    }

    /// The notes of a run, oldest first; none if the store is lost.
    pub(crate) fn notes(&self, run: RunId) -> Vec<OperationalNote> {
        let (reply, notes) = sync_channel(1);
        if !self.send(StoreRequest::Notes(run, reply)) {
            return Vec::new();
        }
        notes.recv_timeout(self.timeout).unwrap_or_default()
    }

    /// Replays the run's records that the store has, and returns the next sequence number. All are
    /// in the current format.
    pub(crate) fn replay(
        &mut self,
        run: RunId,
        last_seq: u64,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<ControlFlow<(), u64>, JournalError> {
        let mut next = 1;
        let (pages, replies) = sync_channel(4);
        if !self.send(StoreRequest::Replay { run, last_seq, pages }) {
            return Ok(ControlFlow::Continue(next));
        }
        loop {
            let frames = match replies.recv_timeout(self.timeout) {
                Ok(Ok(frames)) => frames,
                Ok(Err(why)) => {
                    tracing::warn!(%run, why, "the store could not replay a run; it is read from the log");
                    return Ok(ControlFlow::Continue(next));
                }
                Err(RecvTimeoutError::Disconnected) => return Ok(ControlFlow::Continue(next)),
                Err(RecvTimeoutError::Timeout) => {
                    self.given_up.store(true, Ordering::Relaxed);
                    return Ok(ControlFlow::Continue(next));
                }
            };
            for bytes in &frames {
                let Some(record) = decode(run, next, bytes) else {
                    return Ok(ControlFlow::Continue(next));
                };
                if each(record).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                next += 1;
            }
        }
    }

    /// Lets the thread finish and waits for it, with a timeout.
    pub(crate) fn close(&mut self) {
        self.requests = None;
        if let Some((thread, when_done)) = self.thread.take()
            && !self.given_up.load(Ordering::Relaxed)
            && when_done.recv_timeout(self.timeout).is_ok()
        {
            let _ = thread.join();
        }
    }

    fn try_send(&self, request: StoreRequest) {
        if let Some(requests) = &self.requests {
            let _ = requests.try_send(request);
        }
    }

    fn send(&self, request: StoreRequest) -> bool {
        // The queue is full only of notes, and only for as long as the thread is alive and busy.
        !self.given_up.load(Ordering::Relaxed)
            && self.requests.as_ref().is_some_and(|requests| requests.send(request).is_ok())
    }
}

impl Drop for DerivedStore {
    fn drop(&mut self) {
        self.close();
    }
}

impl StoreSignals {
    fn durable(&self) -> Durable {
        *self.durable.lock()
    }

    fn set(&self, durable: Durable) {
        *self.durable.lock() = durable;
    }
}

/// The record, if the bytes are that event. Otherwise the caller falls back to the log.
fn decode(run: RunId, seq: u64, bytes: &[u8]) -> Option<Record> {
    match frame::check(bytes) {
        FrameCheck::Whole(header)
            if header.run == run && header.seq == seq && header.frame_bytes() == bytes.len() =>
        {
            frame::record(&header, bytes, JournalFormat::CURRENT).ok()
        }
        FrameCheck::Whole(_)
        | FrameCheck::Short(_)
        | FrameCheck::Bad(_)
        | FrameCheck::Newer { .. } => None,
    }
}
