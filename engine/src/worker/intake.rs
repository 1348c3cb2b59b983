//! Handles incoming requests, queries and progress reports.

use tokio::sync::oneshot;

use crate::control::{Action, DecisionContext, Refusal, Request, decide};
use crate::event::{Event, Record};
use crate::ids::{CommandId, RunId};
use crate::journal::{JournalError, MAX_PAYLOAD_BYTES, OperationalNote};
use crate::json::Json;
use crate::origin::Origin;
use crate::replay::ReplayMachine;
use crate::state::OpenRun;
use crate::stored_run::StoredRun;
use crate::worker::progress::LastProgress;
use crate::worker::{ActiveRun, PostCommit, Progress, Update, Worker};

impl Worker {
    pub(super) fn on_request(
        &mut self,
        request: &Request,
        reply: oneshot::Sender<Result<(), Refusal>>,
    ) -> Result<(), JournalError> {
        let answer = self.apply_request(request)?;
        // Reply only after the events are on disk.
        self.after.push(PostCommit::Reply { reply, answer });
        Ok(())
    }

    /// A run that is not in memory may be in the journal: it has ended, or is another worker's.
    pub(super) fn apply_request(
        &mut self,
        request: &Request,
    ) -> Result<Result<(), Refusal>, JournalError> {
        let run = request.run;
        let is_start = matches!(request.what, Action::Start { .. });
        self.awaits_first_run &= !is_start;
        let stored = if self.runs.contains_key(&run) {
            None
        } else {
            StoredRun::read(self.journal.as_mut(), run)?
        };
        Ok(match stored {
            Some(_) if is_start => Err(Refusal::RunExists { run }),
            Some(stored) if stored.state.ended.is_some() => Err(Refusal::RunEnded { run }),
            Some(_) | None => self.apply_to_active_run(request),
        })
    }

    /// A run's current state, from memory or else from the journal.
    pub(super) fn find(&mut self, run: RunId) -> Result<Option<StoredRun>, JournalError> {
        match self.runs.get(&run) {
            Some(driven) => Ok(driven
                .state()
                .map(|state| StoredRun { state: state.clone(), origin: driven.origin.clone() })),
            None => StoredRun::read(self.journal.as_mut(), run),
        }
    }

    pub(super) fn refuse_too_large(&self, event: &Event) -> Result<(), Refusal> {
        if self.fits(event) {
            Ok(())
        } else {
            Err(Refusal::TooLong { what: "request".to_owned(), limit: MAX_PAYLOAD_BYTES })
        }
    }

    fn apply_to_active_run(&mut self, request: &Request) -> Result<(), Refusal> {
        let run = request.run;
        if self.stopping {
            return Err(Refusal::NoSuchRun { run });
        }
        if let Action::Start { workflow, .. } = &request.what
            && self.registry.revision(workflow).is_none()
        {
            return Err(Refusal::NoSuchWorkflow { workflow: workflow.clone() });
        }
        let state = self.runs.get(&run).and_then(|driven| driven.state());
        let context = DecisionContext {
            registry: &self.registry,
            under_way: &|command| self.under_way(run, command),
        };
        let events = decide(state, request, &context)?;
        events.iter().try_for_each(|event| self.refuse_too_large(event))?;
        let was_suspended = self.is_suspended(run);
        let step = events.iter().find_map(overridden);
        for event in events {
            if matches!(event, Event::RunStarted { .. }) {
                self.create(run, event);
            } else {
                self.record(run, event);
            }
        }
        if let Some(command) = step {
            self.overrode(run, command, &request.what);
        }
        match &request.what {
            Action::Cancel => self.abort_ended_attempts(run, was_suspended),
            Action::Pause => self.abort_waits_if_overtaken(run),
            Action::Unpark | Action::Unpause | Action::Retry { .. } => self.resume_run(run),
            Action::Skip { .. } | Action::MarkDone { .. } if was_suspended => self.resume_run(run),
            // A run that was held after a restore may get its earlier pause back.
            Action::Signal { .. } if was_suspended && self.is_coming_to_rest(run) => {
                self.take_up(run);
            }
            Action::Start { .. }
            | Action::Signal { .. }
            | Action::Approve { .. }
            | Action::Reject { .. }
            | Action::Skip { .. }
            | Action::MarkDone { .. }
            | Action::SetTimeout { .. }
            | Action::Note { .. } => {}
        }
        if matches!(request.what, Action::Cancel | Action::Pause | Action::Signal { .. }) {
            self.end_overtaken_steps(run);
        }
        self.advance(run);
        Ok(())
    }

    pub(super) fn create(&mut self, run: RunId, event: Event) {
        self.observe(run, &event);
        self.lineages.add(run);
        let origin = Origin::of(&event);
        let at = self.now;
        self.batch.push(crate::event::NewEvent { run, seq: 1, at, event: event.clone() });
        let first = Record { global: 0, run, seq: 1, at, event };
        let bare = OpenRun::begin(&first);
        let turn = self.busy.enter(run, bare.as_ref().map_or("", |state| &state.workflow));
        let (machine, broken) =
            match ReplayMachine::load(vec![first], &self.registry, self.options.scrutiny) {
                Ok(machine) => (Some(machine), None),
                Err(mismatch) => (None, Some(mismatch)),
            };
        let bare = if machine.is_some() { None } else { bare };
        self.runs.insert(run, ActiveRun::new(machine, bare, origin));
        self.leave(turn);
        if let Some(mismatch) = broken {
            self.park_broken(run, mismatch);
        }
    }

    /// Updates a step's in-flight work after an override.
    fn overrode(&mut self, run: RunId, command: CommandId, what: &Action) {
        if matches!(what, Action::SetTimeout { .. }) {
            self.move_timeout(run, command);
        } else {
            self.give_up(run, command);
        }
    }

    /// Whether an attempt is in flight or about to start. Outcome checks are read-only and don't
    /// count.
    fn under_way(&self, run: RunId, command: CommandId) -> bool {
        let begun = self
            .runs
            .get(&run)
            .and_then(|driven| driven.attempts.get(&command))
            .is_some_and(|running| !running.checking_outcome);
        begun
            || self
                .after
                .iter()
                .any(|after| matches!(after, PostCommit::Attempt { run: r, command: c } if (*r, *c) == (run, command)))
    }

    /// Restarts all open commands once the run or a step is unblocked.
    fn resume_run(&mut self, run: RunId) {
        if !self.is_suspended(run) || self.is_coming_to_rest(run) {
            self.take_up(run);
        }
    }

    pub(super) fn is_coming_to_rest(&self, run: RunId) -> bool {
        self.runs.get(&run).is_some_and(|it| it.is_coming_to_rest())
    }

    /// Drops the attempts and deadlines of commands that a cancellation ended.
    pub(super) fn abort_ended_attempts(&mut self, run: RunId, was_suspended: bool) {
        let Some(driven) = self.runs.get_mut(&run) else {
            return;
        };
        let open: Vec<CommandId> =
            driven.state().map_or_default(|state| state.open.keys().copied().collect());
        driven.attempts.retain(|command, _| open.contains(command));
        driven.progress.retain(|command, _| open.contains(command));
        self.deadlines.forget(run, |command| !open.contains(&command));
        if was_suspended {
            return self.take_up(run);
        }
        // Reconciling a child forwards the cancellation.
        for command in open {
            if self.is_child(run, command) {
                self.after.push(PostCommit::Attempt { run, command });
            }
        }
    }

    pub(super) fn on_progress(
        &mut self,
        run: RunId,
        command: CommandId,
        text: String,
        details: Option<Json>,
    ) {
        let at = self.now;
        let Some(driven) = self.runs.get_mut(&run) else {
            return;
        };
        if !driven.attempts.contains_key(&command) {
            return;
        }
        if let Some((reported, is_noted)) =
            LastProgress::update(driven.progress.get(&command), &text, details.as_ref(), at)
        {
            if is_noted {
                self.journal.note(OperationalNote {
                    run,
                    at,
                    command: Some(command),
                    text: text.clone(),
                });
            }
            self.updates.send(Update::Progress(Progress {
                run,
                command,
                text,
                at: reported.since,
                details,
            }));
            driven.progress.insert(command, reported);
        }
        self.extend_heartbeat(run, command);
    }

    pub(super) fn on_progress_request(&mut self, reply: oneshot::Sender<Vec<Progress>>) {
        let of_run = |run: &RunId, driven: &ActiveRun| -> Vec<Progress> {
            let progress = driven.progress.iter();
            progress
                .map(|(command, reported)| {
                    let text = reported.text.clone();
                    let details = reported.details.clone();
                    Progress { run: *run, command: *command, text, at: reported.since, details }
                })
                .collect()
        };
        let all = self.runs.iter().flat_map(|(run, it)| of_run(run, it));
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|progress| progress.run);
        // The caller may be gone.
        let _ = reply.send(all);
    }
}

/// The step that an override targets.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other events do not override a step")]
fn overridden(event: &Event) -> Option<CommandId> {
    match event {
        Event::RetryRequested { command, .. }
        | Event::StepSkipped { command, .. }
        | Event::StepMarkedDone { command, .. }
        | Event::TimeoutChanged { command, .. } => Some(*command),
        _ => None,
    }
}
