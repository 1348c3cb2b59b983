//! The worker's side of a [`Client`](crate::Client). Changes join the turn's commit; all responses
//! follow it.

use std::collections::HashMap;

use tokio::sync::oneshot::Sender;

use crate::control::{Refusal, Request};
use crate::embed::{
    CallResult, ClientCall, EngineError, WaitResult, WaitTarget, history, reply, to_start,
};
use crate::event::Event;
use crate::ids::RunId;
use crate::origin::{Lineages, NewRun};
use crate::replay::{DeterminismCheck, ReplayMachine};
use crate::time::Timestamp;
use crate::worker::Worker;

/// Callers waiting for a response.
#[derive(Default)]
pub(super) struct Callers {
    decided: Vec<(CallResult, Sender<CallResult>)>,
    reading: Vec<(ClientCall, Sender<CallResult>)>,
    waiting: HashMap<RunId, Vec<(WaitTarget, Sender<CallResult>)>>,
}

impl Callers {
    /// Rechecks a run's waiters after an event that may affect them.
    pub(super) fn notice(&mut self, run: RunId, event: &Event) {
        if event.ends_run() || matches!(event, Event::RunParked { .. } | Event::GateOpened { .. }) {
            let woken = self.waiting.remove(&run).into_iter().flatten();
            self.reading
                .extend(woken.map(|(goal, caller)| (ClientCall::Wait { run, goal }, caller)));
        }
    }
}

impl Worker {
    pub(super) fn on_call(&mut self, call: ClientCall, caller: Sender<CallResult>) {
        match call {
            _ if self.stopping => self.callers.decided.push((Err(EngineError::Stopped), caller)),
            ClientCall::Start { .. } | ClientCall::Tell(_) => {
                let answer = self.answer(call);
                self.callers.decided.push((answer, caller));
            }
            ClientCall::Wait { .. }
            | ClientCall::Query { .. }
            | ClientCall::Prune(_)
            | ClientCall::Read(_) => self.callers.reading.push((call, caller)),
        }
    }

    /// A caller may be gone, so undeliverable responses are dropped.
    pub(super) fn answer_callers(&mut self) {
        for (answer, caller) in self.callers.decided.drain(..) {
            let _ = caller.send(answer);
        }
        let mut reading = std::mem::take(&mut self.callers.reading);
        // Waiters get a run's result before it is pruned.
        reading.sort_by_key(|(call, _)| matches!(call, ClientCall::Prune(_)));
        for (call, caller) in reading {
            if let ClientCall::Wait { run, goal } = &call
                && let Some(state) = self.state(self.lineages.newest(*run))
                && WaitResult::of(state, goal).is_none()
            {
                let waiting = self.callers.waiting.entry(state.run).or_default();
                waiting.retain(|(_, caller)| !caller.is_closed());
                waiting.push((goal.clone(), caller));
            } else {
                let _ = caller.send(self.answer(call));
            }
        }
    }

    fn answer(&mut self, call: ClientCall) -> CallResult {
        match call {
            ClientCall::Start { run, new, again } => {
                reply(&self.start(self.lineages.newest(run), new, again)?)
            }
            ClientCall::Tell(request) => {
                reply(&self.apply_request(&Request {
                    run: self.lineages.newest(request.run),
                    ..request
                })??)
            }
            ClientCall::Wait { run, goal } => {
                let found =
                    self.find(self.lineages.newest(run))?.ok_or(Refusal::NoSuchRun { run })?;
                reply(&WaitResult::of(&found.state, &goal))
            }
            ClientCall::Query { run, name } => self.query(self.lineages.newest(run), &name),
            ClientCall::Prune(ended_before) => self.prune(ended_before),
            ClientCall::Read(read) => read.answer(self.journal.as_mut(), &self.lineages),
        }
    }

    /// Whether the run is new.
    fn start(&mut self, run: RunId, new: NewRun, again: bool) -> Result<bool, EngineError> {
        self.awaits_first_run = false;
        let Some(run) = to_start(run, self.find(run)?.as_ref(), again) else {
            return Ok(false);
        };
        let Some(entry) = self.registry.find_workflow(&new.workflow, new.revision) else {
            return Err(Refusal::NoSuchWorkflow { workflow: new.workflow }.into());
        };
        (entry.check_input)(&new.input).map_err(|error| {
            EngineError::Value(format!("the input of {}: {error}", new.workflow))
        })?;
        let started = new.started(&self.options.build, None);
        self.refuse_too_large(&started)?;
        self.create(run, started);
        self.advance(run);
        Ok(true)
    }

    fn query(&mut self, run: RunId, name: &str) -> CallResult {
        let published =
            |machine: &ReplayMachine| machine.shared.lock().published.get(name).cloned();
        let value =
            if let Some(machine) = self.runs.get(&run).and_then(|driven| driven.machine.as_ref()) {
                published(machine)
            } else {
                let replayed = ReplayMachine::load(
                    history(self.journal.as_mut(), run)?,
                    &self.registry,
                    DeterminismCheck::Once,
                );
                published(&replayed.map_err(|mismatch| EngineError::Replay(mismatch.message))?)
            };
        reply(&value.transpose().map_err(EngineError::Value)?)
    }

    fn prune(&mut self, ended_before: Timestamp) -> CallResult {
        for run in self.ended.drain(..) {
            self.runs.remove(&run);
        }
        let pruned = self.journal.prune(ended_before);
        self.lineages = Lineages::of(&self.journal.runs()?);
        reply(&pruned?)
    }
}
