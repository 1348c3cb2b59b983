//! The client's handle to one run.

use std::marker::PhantomData;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::call::JournalQuery;
use super::{
    Client, ClientCall, EngineError, Filter, RunError, RunSummary, WaitResult, WaitTarget,
};
use crate::control::{Action, Refusal, Request};
use crate::event::Record;
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::view::RunView;

/// Poll interval while no engine is running.
const POLL: Duration = Duration::from_millis(500);

/// A run whose result is an `O`; cheap to clone. Dropping it does not end the run.
///
/// Every request is durable when the call returns. `by` names the requester in the history.
pub struct RunHandle<O> {
    client: Client,
    run: RunId,
    is_new: bool,
    output: PhantomData<fn() -> O>,
}

impl<O> RunHandle<O> {
    pub(super) fn new(client: Client, run: RunId, is_new: bool) -> Self {
        Self { client, run, is_new, output: PhantomData }
    }

    /// The run's id; after continue-as-new, still the first run's. Messages show its last eight
    /// characters, like `{id:#}`.
    pub fn id(&self) -> RunId {
        self.run
    }

    /// Whether the start that returned this handle created the run.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Waits until the run ends or parks. Also works for a run that ended long ago.
    ///
    /// From another process, the wait survives engine restarts.
    pub async fn result(&self) -> Result<O, RunError>
    where
        O: DeserializeOwned,
    {
        self.wait(WaitTarget::End).await
    }

    /// Waits for the gate to open and returns its text. Fails if the run ends or parks first. Other
    /// gates don't end the wait; [`summary`](Self::summary) lists the open ones.
    pub async fn wait_for_gate(&self, gate: &str) -> Result<String, RunError> {
        self.wait(WaitTarget::Gate(gate.to_owned())).await
    }

    async fn wait<T: DeserializeOwned>(&self, goal: WaitTarget) -> Result<T, RunError> {
        loop {
            if let Some(WaitResult(reached)) =
                self.client.call(ClientCall::Wait { run: self.run, goal: goal.clone() }).await?
            {
                return Ok(reached?.to().map_err(EngineError::from)?);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// The value last [published](crate::WorkflowContext::publish) under `name`, even after the run
    /// ends. Needs a running engine.
    pub async fn query<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, EngineError> {
        self.client.call(ClientCall::Query { run: self.run, name: name.to_owned() }).await
    }

    /// The run's current status, open gates and park reason.
    pub async fn summary(&self) -> Result<RunSummary, EngineError> {
        let found = self.client.summaries(&[self.run], &Filter::new()).await?.pop();
        Ok(found.ok_or(Refusal::NoSuchRun { run: self.run })?)
    }

    /// The run with all its steps and gates.
    pub async fn view(&self) -> Result<RunView, EngineError> {
        Ok(RunView::fold(&self.history().await?).ok_or(Refusal::NoSuchRun { run: self.run })?)
    }

    /// Every event of the run. [`replay`](fn@crate::replay) checks whether other code could
    /// continue it.
    pub async fn history(&self) -> Result<Vec<Record>, EngineError> {
        let records: Vec<_> =
            self.client.call(ClientCall::Read(JournalQuery::History(self.run))).await?;
        Ok(records
            .into_iter()
            .map(|(global, run, seq, at, event)| Record { global, run, seq, at, event })
            .collect())
    }

    /// Sends a [signal](crate::WorkflowContext::signal), which is buffered until the workflow
    /// awaits it.
    pub async fn signal<T: Serialize + ?Sized>(
        &self,
        name: &str,
        payload: &T,
    ) -> Result<(), EngineError> {
        self.send(
            Action::Signal { signal: name.to_owned(), payload: Json::of(payload)? },
            &self.client.program,
            None,
        )
        .await
    }

    /// Approves a gate. It is refused unless the gate is open: see
    /// [`wait_for_gate`](Self::wait_for_gate).
    pub async fn approve(&self, gate: &str, by: &str) -> Result<(), EngineError> {
        self.send(
            Action::Approve { gate: gate.to_owned(), in_advance: false, seen: None, plan: None },
            by,
            None,
        )
        .await
    }

    /// Rejects an open gate: the workflow gets
    /// [`WorkflowError::Rejected`](crate::WorkflowError::Rejected).
    pub async fn reject(&self, gate: &str, by: &str, reason: &str) -> Result<(), EngineError> {
        self.send(Action::Reject { gate: gate.to_owned() }, by, Some(reason)).await
    }

    /// Requests cancellation: the workflow gets
    /// [`WorkflowError::Cancelled`](crate::WorkflowError::Cancelled), and [may clean
    /// up](crate::guide#undo-after-a-failure).
    pub async fn cancel(&self, by: &str) -> Result<(), EngineError> {
        self.send(Action::Cancel, by, None).await
    }

    /// Resumes a parked run: a step gets a new set of attempts, or another outcome check if in
    /// doubt.
    pub async fn unpark(&self, by: &str) -> Result<(), EngineError> {
        self.send(Action::Unpark, by, None).await
    }

    /// Attests that a step took effect, with this result;
    /// [`ParkReason::command`](crate::ParkReason::command) names the step. It needs a running
    /// engine, which checks the result's type.
    pub async fn mark_done<T: Serialize + ?Sized>(
        &self,
        step: CommandId,
        output: &T,
        by: &str,
        evidence: &str,
    ) -> Result<(), EngineError> {
        let what = Action::MarkDone {
            step: step.0.to_string(),
            evidence: evidence.to_owned(),
            output: Some(Json::of(output)?),
        };
        self.send(what, by, Some(evidence)).await
    }

    /// Sends any other request: pause, retry, skip, note or advance approval. Pauses and overrides
    /// need a reason.
    pub async fn send(
        &self,
        what: Action,
        by: &str,
        reason: Option<&str>,
    ) -> Result<(), EngineError> {
        self.client
            .call(ClientCall::Tell(Request {
                run: self.run,
                by: by.to_owned(),
                reason: reason.map(str::to_owned),
                what,
            }))
            .await
    }
}

impl<O> Clone for RunHandle<O> {
    fn clone(&self) -> Self {
        Self::new(self.client.clone(), self.run, self.is_new)
    }
}

impl<O> std::fmt::Debug for RunHandle<O> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("RunHandle").field(&self.run).finish()
    }
}
