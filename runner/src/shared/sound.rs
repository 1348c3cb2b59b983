//! Keeps a run that is damaged, or removed during a read, from stopping a worker: to the engine, it
//! does not exist.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use windlass_engine::journal::{Journal, JournalError, OperationalNote, RecoveryNote, RunHead};
use windlass_engine::{Event, NewEvent, Record, RunId};

use super::member::JournalMember;
use crate::event::RunnerEvent;
use crate::journal::is_of_one_run;
use crate::runner::Runner;

pub(crate) struct SoundRuns {
    journal: Box<dyn Journal>,
    member: JournalMember,
    runner: Runner,
    reported: BTreeSet<RunId>,
    is_listed: bool,
}

impl SoundRuns {
    pub(crate) fn of(journal: Box<dyn Journal>, member: &JournalMember, runner: &Runner) -> Self {
        Self {
            journal,
            member: member.clone(),
            runner: runner.clone(),
            reported: BTreeSet::new(),
            is_listed: false,
        }
    }

    fn report(&mut self) {
        for (run, cause) in self.member.store().damaged_runs() {
            if self.reported.insert(run) {
                self.runner.report(RunnerEvent::RunSkipped(&cause.into()));
            }
        }
    }

    fn has_lost_head(&self, error: &JournalError) -> bool {
        let JournalError::Conflict { run, .. } = error else {
            return false;
        };
        matches!(self.member.store().damage_of(*run), Ok(Some(_)))
    }
}

impl Journal for SoundRuns {
    /// Damage ends the worker of its cluster, as a lost claim does. The next one leaves the run out.
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        match self.journal.append(events) {
            Err(error) if is_of_one_run(&error) || self.has_lost_head(&error) => {
                self.report();
                let owner = self.member.owner().clone();
                Err(JournalError::Locked { owner })
            }
            appended => appended,
        }
    }

    /// Only the open ones. The engine needs the others for continued runs, which no workflow has.
    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        // The first call is made before a signal can end a wait, so it must give up by itself.
        if !std::mem::replace(&mut self.is_listed, true) {
            return Ok(self.member.store().open_heads(&[])?);
        }
        Ok(self.member.session().open_heads()?)
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        // A part of a history must never be replayed: the run would repeat the rest.
        let mut history = Vec::new();
        let read = self.journal.replay(run, &mut |record| {
            history.push(record);
            ControlFlow::Continue(())
        });
        match read {
            Ok(()) => {
                let _stopped = history.into_iter().try_for_each(each);
            }
            Err(error) if is_of_one_run(&error) => self.report(),
            Err(error) => return Err(error),
        }
        Ok(())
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

    fn stored_bytes(&self, event: &Event) -> usize {
        self.journal.stored_bytes(event)
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        self.journal.close()
    }
}
