//! One journal for the workers of a group, and which of them drives each open run.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::event::{Event, NewEvent, Record};
use crate::ids::RunId;
use crate::journal::{Journal, JournalError, OperationalNote, RecoveryNote, RunHead};

/// Who may append to an open run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RunDriver {
    /// The group records requests for it.
    Unassigned,
    /// The same, and a worker is meant to drive it.
    Expected,
    /// The worker of this name.
    Member(Arc<str>),
}

pub(super) struct SharedJournal {
    /// `None` once it is closed.
    journal: Option<Box<dyn Journal>>,
    pub(super) open: BTreeMap<RunId, RunDriver>,
}

/// A worker's access to the journal; it sees no open run but its own.
#[derive(Clone)]
pub(super) struct JournalShare {
    shared: Arc<Mutex<SharedJournal>>,
    driver: RunDriver,
}

impl JournalShare {
    /// The group's own share.
    pub(super) fn new(mut journal: Box<dyn Journal>) -> Result<Self, JournalError> {
        let heads = journal.runs()?.into_iter().filter(|head| !head.ended);
        let shared = SharedJournal {
            open: heads.map(|head| (head.run, RunDriver::Unassigned)).collect(),
            journal: Some(journal),
        };
        Ok(Self { shared: Arc::new(Mutex::new(shared)), driver: RunDriver::Unassigned })
    }

    pub(super) fn for_member(&self, name: Arc<str>) -> Self {
        Self { shared: self.shared.clone(), driver: RunDriver::Member(name) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, SharedJournal> {
        // A worker's panic ends the whole group.
        self.shared.lock()
    }

    pub(super) fn close_for_all(&self) -> Result<(), JournalError> {
        self.lock().journal.take().map_or(Ok(()), Journal::close)
    }
}

impl SharedJournal {
    fn journal(&mut self) -> Result<&mut Box<dyn Journal>, JournalError> {
        self.journal.as_mut().ok_or_else(|| JournalError::Io {
            action: "using",
            path: "the closed journal".into(),
            source: std::io::ErrorKind::NotConnected.into(),
        })
    }
}

impl Journal for JournalShare {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        let mut shared = self.lock();
        shared.journal()?.append(events)?;
        for new in events {
            if new.seq == 1 {
                shared.open.insert(new.run, self.driver.clone());
            } else if new.event.ends_run() {
                shared.open.remove(&new.run);
            }
        }
        Ok(())
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        let mut shared = self.lock();
        let mut heads = shared.journal()?.runs()?;
        heads.retain(|head| head.ended || shared.open.get(&head.run) == Some(&self.driver));
        Ok(heads)
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        self.lock().journal()?.replay(run, each)
    }

    fn note(&mut self, note: OperationalNote) {
        if let Some(journal) = &mut self.lock().journal {
            journal.note(note);
        }
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        let mut shared = self.lock();
        let journal = shared.journal.as_mut();
        journal.map_or_default(|journal| journal.notes(run))
    }

    fn incarnation(&self) -> u64 {
        let shared = self.lock();
        shared.journal.as_ref().map_or(0, |journal| journal.incarnation())
    }

    /// Repairs are made and reported before a journal is shared.
    fn recovery(&self) -> &[RecoveryNote] {
        &[]
    }

    fn stored_bytes(&self, event: &Event) -> usize {
        let shared = self.lock();
        shared.journal.as_ref().map_or(0, |journal| journal.stored_bytes(event))
    }

    /// The group closes the journal, after its last worker.
    fn close(self: Box<Self>) -> Result<(), JournalError> {
        Ok(())
    }
}
