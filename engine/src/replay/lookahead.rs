//! The part of a history that is not replayed yet.

use std::collections::VecDeque;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::event::{Event, Record};

/// The remaining history, shared by clones: the machine consumes it, and `ctx.patched` peeks into
/// it.
#[derive(Clone)]
pub(crate) struct Lookahead(Arc<Mutex<HistoryBuffer>>);

/// The buffered records, and the rest that is being read concurrently.
struct HistoryBuffer {
    read: VecDeque<Record>,
    rest: Option<Receiver<Vec<Record>>>,
}

impl Lookahead {
    /// A history that another thread streams in batches. Only batches in transit are in memory,
    /// unless a lookahead needs it all.
    pub(crate) fn arriving(rest: Receiver<Vec<Record>>) -> Self {
        Self(Arc::new(Mutex::new(HistoryBuffer {
            read: VecDeque::new(),
            rest: Some(rest),
        })))
    }

    /// Peeks at the next record.
    pub(crate) fn first<T>(&self, look: impl FnOnce(&Record) -> T) -> Option<T> {
        let mut parts = self.lock();
        parts.fill();
        parts.read.front().map(look)
    }

    /// Takes the next record.
    pub(crate) fn next(&self) -> Option<Record> {
        let mut parts = self.lock();
        parts.fill();
        parts.read.pop_front()
    }

    /// Whether patched code may run: its marker is recorded, or at most `asked` commands remain
    /// and the run has not ended.
    pub(crate) fn allows_patch(&self, name: &str, asked: usize) -> bool {
        let mut parts = self.lock();
        if let Some(rest) = parts.rest.take() {
            parts.read.extend(rest.into_iter().flatten());
        }
        let marks = |record: &Record| matches!(&record.event, Event::PatchMarked { patch, .. } if patch == name);
        let mut commands = parts
            .read
            .iter()
            .filter(|record| record.event.asked().is_some() || record.event.ends_run());
        commands.clone().any(marks) || commands.nth(asked).is_none()
    }

    /// Whether a command or end is recorded after `asked` others and passes `test`.
    pub(crate) fn has_command(&self, asked: usize, test: impl FnOnce(&Event) -> bool) -> bool {
        let mut parts = self.lock();
        loop {
            let events = parts.read.iter().map(|record| &record.event);
            if let Some(found) = events
                .filter(|event| event.asked().is_some() || event.ends_run())
                .nth(asked)
            {
                return test(found);
            }
            let Some(part) = parts.rest.as_ref().and_then(|rest| rest.recv().ok()) else {
                return false;
            };
            parts.read.extend(part);
        }
    }

    fn lock(&self) -> MutexGuard<'_, HistoryBuffer> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HistoryBuffer {
    /// Waits for the next batch if the buffer is empty.
    fn fill(&mut self) {
        while self.read.is_empty()
            && let Some(rest) = &self.rest
        {
            match rest.recv() {
                Ok(part) => self.read = part.into(),
                Err(_) => self.rest = None,
            }
        }
    }
}

impl From<Vec<Record>> for Lookahead {
    fn from(records: Vec<Record>) -> Self {
        Self(Arc::new(Mutex::new(HistoryBuffer {
            read: records.into(),
            rest: None,
        })))
    }
}
