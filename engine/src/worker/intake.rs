//! What reaches the worker from outside: requests, questions, and what attempts say of themselves.

use tokio::sync::oneshot;

use crate::control::{Grounds, Refusal, Request, What, decide};
use crate::embed::Stored;
use crate::event::{Event, Record};
use crate::ids::{CommandId, RunId};
use crate::journal::{JournalError, MAX_PAYLOAD_BYTES, OperationalNote};
use crate::json::Json;
use crate::origin::Origin;
use crate::replay::Machine;
use crate::state::OpenRun;
use crate::worker::said::Said;
use crate::worker::{After, Driven, Progress, Update, Worker};

impl Worker {
    pub(super) fn on_request(
        &mut self,
        request: &Request,
        reply: oneshot::Sender<Result<(), Refusal>>,
    ) -> Result<(), JournalError> {
        let answer = self.obey(request)?;
        // The answer leaves after the events are on disk.
        self.after.push(After::Reply { reply, answer });
        Ok(())
    }

    /// A run that is not in memory may be in the journal: it has ended, or is another worker's.
    pub(super) fn obey(&mut self, request: &Request) -> Result<Result<(), Refusal>, JournalError> {
        let (run, is_start) = (request.run, matches!(request.what, What::Start { .. }));
        self.awaits_first_run &= !is_start;
        let stored = if self.runs.contains_key(&run) { None } else { Stored::read(self.journal.as_mut(), run)? };
        Ok(match stored {
            Some(_) if is_start => Err(Refusal::RunExists { run }),
            Some(stored) if stored.state.ended.is_some() => Err(Refusal::RunEnded { run }),
            Some(_) | None => self.obey_driven(request),
        })
    }

    pub(super) fn refuse_too_large(&self, event: &Event) -> Result<(), Refusal> {
        if self.fits(event) { Ok(()) } else { Err(Refusal::TooLong { what: "request".to_owned(), limit: MAX_PAYLOAD_BYTES }) }
    }

    fn obey_driven(&mut self, request: &Request) -> Result<(), Refusal> {
        let run = request.run;
        if self.stopping {
            return Err(Refusal::NoSuchRun { run });
        }
        if let What::Start { workflow, .. } = &request.what
            && self.registry.revision(workflow).is_none()
        {
            return Err(Refusal::NoSuchWorkflow { workflow: workflow.clone() });
        }
        let state = self.runs.get(&run).and_then(|driven| driven.state());
        let grounds = Grounds { registry: &self.registry, under_way: &|command| self.under_way(run, command) };
        let events = decide(state, request, &grounds)?;
        events.iter().try_for_each(|event| self.refuse_too_large(event))?;
        let stood_still = self.stands_still(run);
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
            What::Cancel => self.break_off_ended(run, stood_still),
            What::Unpark | What::Unpause | What::Retry { .. } => self.let_go(run),
            What::Skip { .. } | What::MarkDone { .. } if stood_still => self.let_go(run),
            What::Start { .. }
            | What::Signal { .. }
            | What::Approve { .. }
            | What::Reject { .. }
            | What::Pause
            | What::Skip { .. }
            | What::MarkDone { .. }
            | What::SetTimeout { .. }
            | What::Note { .. } => {}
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
        let (machine, broken) = match Machine::load(vec![first], &self.registry, self.options.scrutiny) {
            Ok(machine) => (Some(machine), None),
            Err(mismatch) => (None, Some(mismatch)),
        };
        let bare = if machine.is_some() { None } else { bare };
        self.runs.insert(run, Driven::new(machine, bare, origin));
        self.leave(turn);
        if let Some(mismatch) = broken {
            self.park_broken(run, mismatch);
        }
    }

    /// An override changed what is in flight for a step.
    fn overrode(&mut self, run: RunId, command: CommandId, what: &What) {
        if matches!(what, What::SetTimeout { .. }) {
            self.move_timeout(run, command);
        } else {
            self.give_up(run, command);
        }
    }

    /// Whether an attempt is in flight or about to be made; a probe changes nothing.
    fn under_way(&self, run: RunId, command: CommandId) -> bool {
        let begun = self.runs.get(&run).and_then(|driven| driven.attempts.get(&command)).is_some_and(|running| !running.probing);
        begun
            || self.after.iter().any(|after| matches!(after, After::Attempt { run: r, command: c } if (*r, *c) == (run, command)))
    }

    /// Nothing holds the run up any more, or a step of it: everything open is set in motion again.
    fn let_go(&mut self, run: RunId) {
        if !self.stands_still(run) {
            self.pick_up_open(run);
        }
    }

    /// A cancellation ended some commands by the fold; their attempts and deadlines go with them.
    pub(super) fn break_off_ended(&mut self, run: RunId, stood_still: bool) {
        let Some(driven) = self.runs.get_mut(&run) else { return };
        let open: Vec<CommandId> = driven.state().map(|state| state.open.keys().copied().collect()).unwrap_or_default();
        driven.attempts.retain(|command, _| open.contains(command));
        driven.progress.retain(|command, _| open.contains(command));
        self.deadlines.forget(run, |command| !open.contains(&command));
        if stood_still {
            return self.pick_up_open(run);
        }
        // Looking at a child again passes the cancellation on.
        for command in open {
            if self.is_child(run, command) {
                self.after.push(After::Attempt { run, command });
            }
        }
    }

    pub(super) fn on_progress(&mut self, run: RunId, command: CommandId, text: String, details: Option<Json>) {
        let at = self.now;
        let Some(driven) = self.runs.get_mut(&run) else { return };
        if !driven.attempts.contains_key(&command) {
            return;
        }
        if let Some((said, is_noted)) = Said::news(driven.progress.get(&command), &text, details.as_ref(), at) {
            if is_noted {
                self.journal.note(OperationalNote { run, at, command: Some(command), text: text.clone() });
            }
            self.updates.send(Update::Progress(Progress { run, command, text, at: said.since, details }));
            driven.progress.insert(command, said);
        }
        self.extend_heartbeat(run, command);
    }

    pub(super) fn on_ask_progress(&mut self, reply: oneshot::Sender<Vec<Progress>>) {
        let of_run = |(run, driven): (&RunId, &Driven)| -> Vec<Progress> {
            let progress = driven.progress.iter();
            progress
                .map(|(command, said)| {
                    let (text, details) = (said.text.clone(), said.details.clone());
                    Progress { run: *run, command: *command, text, at: said.since, details }
                })
                .collect()
        };
        // Whoever asked may have gone.
        let _ = reply.send(self.runs.iter().flat_map(of_run).collect());
    }
}

/// The step that an override is about.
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
