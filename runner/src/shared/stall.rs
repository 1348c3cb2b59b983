//! Keeps a worker that has waited long for etcd from sending writes that it prepared before.
//!
//! A call to the journal blocks the thread that also talks to the clusters. A write may have passed
//! its check of the lease, and be queued there. If the claim was lost by then, a successor may
//! have waited that write out and repeated the step. Nothing can recall it, so the thread must not
//! go on.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use windlass_engine::journal::{Journal, JournalError, OperationalNote, RecoveryNote, RunHead};
use windlass_engine::{Event, NewEvent, Record, RunId};

use super::member::JournalMember;
use crate::failure::{Failure, FailureClass};

/// A claim outlives its last renewal by at least 10 s, and a successor waits another 90 s. A write
/// that leaves this late has 65 s to take effect, as any other.
const LONGEST_STALL: Duration = Duration::from_secs(30);

pub(crate) struct StallGuard {
    journal: Box<dyn Journal>,
    member: JournalMember,
    halted: Arc<Notify>,
    is_listed: bool,
}

impl StallGuard {
    /// The future completes if the worker's thread is halted permanently.
    pub(crate) fn around(
        journal: Box<dyn Journal>,
        member: &JournalMember,
    ) -> (Self, impl Future<Output = Failure> + Send + use<>) {
        let halted = Arc::new(Notify::new());
        let guard = Self {
            journal,
            member: member.clone(),
            halted: halted.clone(),
            is_listed: false,
        };
        (guard, async move {
            halted.notified().await;
            Failure::new(
                FailureClass::Unavailable,
                "this worker waited for etcd for so long that it lost a claim; it has ended, so \
                 that none of its writes reaches a cluster late",
                "start it again; no progress was lost",
            )
        })
    }

    fn guarded<T>(&mut self, call: impl FnOnce(&mut dyn Journal) -> T) -> T {
        let claims = self.member.claims();
        let began = Instant::now();
        let outcome = call(self.journal.as_mut());
        if began.elapsed() > LONGEST_STALL && claims.iter().any(|one| one.is_held() != Ok(true)) {
            self.halted.notify_one();
            loop {
                std::thread::park();
            }
        }
        outcome
    }
}

impl Journal for StallGuard {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        self.guarded(|journal| journal.append(events))
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        // The first call is made before a signal can end a wait, so it must give up by itself.
        if !std::mem::replace(&mut self.is_listed, true) {
            return Ok(self.member.store().heads()?);
        }
        self.guarded(|journal| journal.runs())
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        self.guarded(|journal| journal.replay(run, each))
    }

    fn note(&mut self, note: OperationalNote) {
        self.guarded(|journal| journal.note(note));
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        self.guarded(|journal| journal.notes(run))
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
