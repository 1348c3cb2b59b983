//! A journal whose worker dies after some progress.

use std::ops::ControlFlow;

use windlass_engine::journal::{
    Journal, JournalError, MemoryJournal, OperationalNote, RecoveryNote, RunHead,
};
use windlass_engine::{NewEvent, Record, RunId};

/// Like [`MemoryJournal::fail_after`], but what a step sees and sends on its way does not count.
/// Otherwise a worker that may make one append would never finish a step.
pub struct DyingJournal {
    journal: MemoryJournal,
    left: u64,
}

impl DyingJournal {
    /// For the next worker of this history.
    pub fn after(appends: u64, history: &MemoryJournal) -> Self {
        Self { journal: history.reopen(), left: appends }
    }
}

impl Journal for DyingJournal {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        if !events.iter().all(|new| new.event.is_observation()) {
            match self.left.checked_sub(1) {
                Some(left) => self.left = left,
                None => self.journal.fail_after(0),
            }
        }
        self.journal.append(events)
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        self.journal.runs()
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        self.journal.replay(run, each)
    }

    fn note(&mut self, note: OperationalNote) {
        self.journal.note(note);
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        self.journal.notes(run)
    }

    fn incarnation(&self) -> u64 {
        self.journal.incarnation()
    }

    fn recovery(&self) -> &[RecoveryNote] {
        self.journal.recovery()
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        Box::new(self.journal).close()
    }
}
