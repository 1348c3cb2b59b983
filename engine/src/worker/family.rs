//! Child runs, and successors of runs that continue as new.
//!
//! A power cut may keep any prefix of a commit, so each change here can be redone from the journal.

use std::ops::ControlFlow;

use crate::activity::ActivityError;
use crate::event::{Event, ParkReason};
use crate::ids::{CommandId, RunId};
use crate::journal::JournalError;
use crate::origin::{CHILD, CHILD_CANCELLED, Child, NewRun, Origin, successor};
use crate::oversize;
use crate::replay::ADVICE_MARK;
use crate::state::{OpenCommand, OpenRun, RunEnd};
use crate::stored_run::StoredRun;
use crate::worker::{Message, Worker};

/// Why a run's successor was not started.
pub(super) enum SuccessorError {
    TooLarge,
    Journal(JournalError),
}

impl Worker {
    pub(super) fn is_child(&self, run: RunId, command: CommandId) -> bool {
        self.state(run)
            .and_then(|state| state.activity(command))
            .is_some_and(|activity| activity.name == CHILD)
    }

    /// The child of an open step, with the id of its newest run.
    fn child(&self, parent: RunId, command: CommandId) -> Option<(RunId, Child)> {
        let child: Child = self
            .state(parent)?
            .activity(command)
            .filter(|activity| activity.name == CHILD)?
            .input
            .to()
            .ok()?;
        Some((self.lineages.newest(RunId::of_key(&child.workflow, &child.key)), child))
    }

    /// Reconciles a step with its child: starts it, forwards a cancellation, or takes its result.
    pub(super) fn start_child(
        &mut self,
        parent: RunId,
        command: CommandId,
    ) -> Result<(), JournalError> {
        let Some((run, child)) = self.child(parent, command) else {
            self.fail(parent, command, 1, oversize::error("the input"));
            return Ok(());
        };
        match self.find(run)? {
            None => self.create_child(parent, command, run, child),
            Some(found) if found.origin.parent != Some((parent, command)) => {
                let message =
                    format!("run {run:#} has this key already; give each child a key of its own");
                self.fail(parent, command, 1, ActivityError::permanent("child-exists", message));
            }
            Some(StoredRun { state: OpenRun { ended: Some(end), .. }, .. }) => {
                self.end_child_step(parent, command, end);
            }
            Some(_) => {}
        }
        if self.runs[&parent].machine.as_ref().is_some_and(|machine| machine.is_cancelled(command))
        {
            self.cancel_child(parent, command);
        }
        Ok(())
    }

    fn create_child(
        &mut self,
        parent: RunId,
        command: CommandId,
        run: RunId,
        Child { workflow, key, input }: Child,
    ) {
        let Some(revision) = self.registry.revision(&workflow) else {
            let resume = self.registry.program.resume(parent);
            let message = format!(
                "run {parent:#}: this build has no workflow {workflow}{ADVICE_MARK} {resume} with \
                 a build that has it"
            );
            return self.park(parent, ParkReason::Unsupported { message });
        };
        let origin = Origin {
            key: Some(key),
            parent: Some((parent, command)),
            ..self.runs[&parent].origin.clone()
        };
        if !self.create_from(parent, run, NewRun { workflow, revision, input, origin }) {
            self.fail(parent, command, 1, oversize::error("the input"));
        }
    }

    /// Creates a run on the cluster of another; `false` if it is too large.
    fn create_from(&mut self, other: RunId, run: RunId, new: NewRun) -> bool {
        let started = new.started(
            &self.options.build,
            self.state(other).and_then(|state| state.cluster.clone()),
        );
        let fits = self.fits(&started);
        if fits {
            self.create(run, started);
            self.advance_soon(run);
        }
        fits
    }

    /// Cancels the child of a step, if it has one that still runs.
    pub(super) fn cancel_child(&mut self, parent: RunId, command: CommandId) {
        let Some((run, _)) = self.child(parent, command) else {
            return;
        };
        let is_ours = self
            .runs
            .get(&run)
            .is_some_and(|driven| driven.origin.parent == Some((parent, command)));
        if is_ours
            && self.state(run).is_some_and(|state| state.ended.is_none() && !state.cancelling)
        {
            let was_suspended = self.is_suspended(run);
            let by = format!("run {parent}");
            if let Some(first) = self.state(run).and_then(|state| state.before_cancel(&by)) {
                self.record(run, first);
            }
            self.record(run, Event::CancelRequested { by, reason: None });
            self.abort_ended_attempts(run, was_suspended);
            self.advance_soon(run);
        }
    }

    /// Delivers a child's result to the waiting step.
    pub(super) fn notify_parent(&mut self, run: RunId) {
        let Some((parent, command)) = self.runs[&run].origin.parent else {
            return;
        };
        if self.child(parent, command).is_some_and(|(awaited, _)| awaited == run)
            && let Some(end) = self.state(run).and_then(|state| state.ended.clone())
        {
            self.end_child_step(parent, command, end);
        }
    }

    fn end_child_step(&mut self, parent: RunId, command: CommandId, end: RunEnd) {
        let failed = |code, message| Event::ActivityFailed {
            command,
            attempt: 1,
            error: ActivityError::permanent(code, message),
        };
        let event = match end {
            RunEnd::Completed(output) => {
                Event::ActivityCompleted { command, attempt: 1, output, evidence: None }
            }
            RunEnd::Failed(message) => failed("child-failed", message),
            RunEnd::Cancelled(message) => failed(CHILD_CANCELLED, message),
        };
        self.record(parent, event);
        self.advance_soon(parent);
    }

    /// Starts the next run of one that continues as new, before the end of this one is recorded.
    pub(super) fn start_successor(&mut self, run: RunId) -> Result<(), SuccessorError> {
        let driven = &self.runs[&run];
        let Some(machine) = &driven.machine else {
            return Ok(());
        };
        let Some((workflow, input)) = machine.shared.lock().continued.take() else {
            return Ok(());
        };
        let signals = std::mem::take(&mut machine.shared.lock().early_signals);
        let revision = self.registry.revision(workflow).unwrap_or(machine.state.revision);
        let new = NewRun {
            workflow: workflow.to_owned(),
            revision,
            input,
            origin: driven.origin.clone(),
        };
        let next = successor(run);
        let sender = format!("run {run}");
        let is_cancelled = machine.state.cancelling;

        let mut exists = false;
        let mut carried = 0;
        let read = self.journal.replay(next, &mut |record| {
            exists = true;
            carried += usize::from(
                matches!(&record.event, Event::SignalReceived { by, .. } if *by == sender),
            );
            ControlFlow::Continue(())
        });
        read.map_err(SuccessorError::Journal)?;
        if !exists && !self.create_from(run, next, new) {
            return Err(SuccessorError::TooLarge);
        }
        let signals = signals.into_iter().flat_map(|(name, payloads)| {
            payloads.into_iter().map(move |payload| (name.clone(), payload))
        });
        for (signal, payload) in signals.skip(carried) {
            self.record(next, Event::SignalReceived { signal, payload, by: sender.clone() });
        }
        // The cancellation arrived after the workflow decided to continue.
        if is_cancelled && self.state(next).is_some_and(|state| !state.cancelling) {
            self.record(next, Event::CancelRequested { by: sender, reason: None });
        }
        Ok(())
    }

    pub(super) fn advance_soon(&self, run: RunId) {
        // The worker itself holds the other end.
        let _ = self.sender.send(Message::Advance(run));
    }
}

/// The state without steps that wait for children, which are evaluated separately; `None` if it has
/// no such step.
pub(super) fn without_children(state: &OpenRun) -> Option<OpenRun> {
    let is_child = |open: &OpenCommand| matches!(open, OpenCommand::Activity(activity) if activity.name == CHILD);
    state.open.values().any(is_child).then(|| {
        let mut rest = state.clone();
        rest.open.retain(|_, open| !is_child(open));
        rest
    })
}
