//! Operational notes: written in the background, bounded, safe to lose.

use std::collections::{BTreeMap, HashMap};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::Duration;

use windlass_engine::RunId;
use windlass_engine::journal::OperationalNote;

use crate::api::{KvCondition, KvOperation, KvRange, MAX_OPERATIONS, to_json, unique_id};
use crate::error::EtcdResult;
use crate::keys::KeyFolder;
use crate::store::{EtcdStore, spawn};

/// As many as a journal in a folder keeps.
const NOTES_PER_RUN: usize = 1_000;

/// How many notes a run gets between two deletions of its oldest.
const TRIM_INTERVAL: usize = 200;

/// Notes beyond this backlog are dropped.
const MAX_QUEUED: usize = 1_024;

/// Keeps a full transaction of notes within the size of a request.
const MAX_NOTE_BYTES: usize = 4 << 10;

/// Lets the notes of many runs share a moment, instead of competing with each append.
const GATHER_TIME: Duration = Duration::from_millis(20);

enum NoteTask {
    Write(OperationalNote),
    Confirm(mpsc::Sender<()>),
}

pub(crate) struct NoteWriter {
    store: EtcdStore,
    /// The thread starts with the first note.
    queue: Option<SyncSender<NoteTask>>,
}

impl NoteWriter {
    pub(crate) fn new(store: EtcdStore) -> Self {
        Self { store, queue: None }
    }

    pub(crate) fn push(&mut self, mut note: OperationalNote) {
        let mut end = note.text.len().min(MAX_NOTE_BYTES);
        while !note.text.is_char_boundary(end) {
            end -= 1;
        }
        note.text.truncate(end);
        let queue = self.queue.get_or_insert_with(|| {
            let (queue, tasks) = mpsc::sync_channel(MAX_QUEUED);
            let store = self.store.clone();
            if let Err(error) = spawn("etcd-notes", move || write_all(&store, &tasks)) {
                tracing::warn!("notes are not recorded: {error}");
            }
            queue
        });
        if queue.try_send(NoteTask::Write(note)).is_err() {
            tracing::debug!("a note was dropped, because etcd is behind");
        }
    }

    /// Waits a bounded time for the queued notes.
    pub(crate) fn flush(&self) {
        let Some(queue) = &self.queue else { return };
        let (done, confirmed) = mpsc::channel();
        let time_limit = self.store.options().time_limit;
        if queue.try_send(NoteTask::Confirm(done)).is_err()
            || confirmed.recv_timeout(time_limit).is_err()
        {
            tracing::debug!("some notes have not reached etcd");
        }
    }
}

fn write_all(store: &EtcdStore, tasks: &Receiver<NoteTask>) {
    let mut written: HashMap<RunId, usize> = HashMap::new();
    while let Ok(first) = tasks.recv() {
        if matches!(first, NoteTask::Write(_)) {
            std::thread::sleep(GATHER_TIME);
        }
        let mut by_run: BTreeMap<RunId, Vec<OperationalNote>> = BTreeMap::new();
        let mut waiting = Vec::new();
        for task in [first].into_iter().chain(tasks.try_iter().take(MAX_QUEUED)) {
            match task {
                NoteTask::Write(note) => by_run.entry(note.run).or_default().push(note),
                NoteTask::Confirm(done) => waiting.push(done),
            }
        }
        let stored = by_run.iter().try_for_each(|(run, notes)| {
            store.write_notes(*run, notes)?;
            // A run's first notes trim too, since its workers may all be short-lived.
            let count = written.entry(*run).or_insert(TRIM_INTERVAL);
            *count += notes.len();
            if *count < TRIM_INTERVAL {
                return Ok(());
            }
            *count = 0;
            store.trim_notes(*run)
        });
        if let Err(error) = stored {
            tracing::debug!("notes were dropped: {error}");
        }
        for done in waiting {
            // The caller may have stopped waiting.
            let _ = done.send(());
        }
    }
}

impl EtcdStore {
    /// A run's latest notes, oldest first.
    pub fn notes(&self, run: RunId) -> EtcdResult<Vec<OperationalNote>> {
        let entries = self.list(KvRange::under(&self.keys().all_of(KeyFolder::Note, run)))?;
        let latest = &entries[entries.len().saturating_sub(NOTES_PER_RUN)..];
        latest.iter().map(crate::api::KvEntry::parse).collect()
    }

    fn write_notes(&self, run: RunId, notes: &[OperationalNote]) -> EtcdResult<()> {
        let folder = self.keys().all_of(KeyFolder::Note, run);
        let exists = KvCondition::Exists(self.keys().of(KeyFolder::Head, run));
        for notes in notes.chunks(MAX_OPERATIONS) {
            let put = |note| Ok(KvOperation::Put(folder.clone() + &unique_id(), to_json(note)?));
            let puts = notes.iter().map(put).collect::<EtcdResult<_>>()?;
            self.transact(vec![exists.clone()], puts)?;
        }
        Ok(())
    }

    fn trim_notes(&self, run: RunId) -> EtcdResult<()> {
        let all = KvRange::under(&self.keys().all_of(KeyFolder::Note, run));
        let entries = self.list(KvRange { keys_only: true, ..all.clone() })?;
        if entries.len() > NOTES_PER_RUN {
            let end = entries[entries.len() - NOTES_PER_RUN].key.clone();
            let delete = KvOperation::Delete(KvRange { end, ..all });
            self.transact(Vec::new(), vec![delete])?;
        }
        Ok(())
    }
}
