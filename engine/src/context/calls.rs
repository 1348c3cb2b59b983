//! The futures behind `ctx.sleep`, `ctx.signal` and `ctx.gate`. Each issues its command on first
//! poll.

use std::future::Future;
use std::marker::PhantomData;
use std::panic::Location;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use serde::de::DeserializeOwned;

use crate::ids::CommandId;
use crate::replay::{CommandKind, CommandOutcome, SharedReplayState};
use crate::time::Timestamp;
use crate::workflow_error::{WorkflowError, WorkflowResult};

/// A pending command. Dropping it early cancels it.
pub(super) struct PendingCommand {
    shared: Arc<SharedReplayState>,
    site: &'static Location<'static>,
    pub(super) id: Option<CommandId>,
    done: bool,
}

impl PendingCommand {
    pub(super) fn new(shared: Arc<SharedReplayState>, site: &'static Location<'static>) -> Self {
        Self { shared, site, id: None, done: false }
    }

    /// Takes over the steps that were spared while a future was dropped.
    pub(super) fn take_spared(shared: &Arc<SharedReplayState>) -> Vec<Self> {
        let steps = shared.lock().spared.take().unwrap_or_default();
        let adopt = |(id, site)| Self { shared: shared.clone(), site, id: Some(id), done: false };
        steps.into_iter().map(adopt).collect()
    }

    pub(super) fn poll(&mut self, command: impl FnOnce() -> CommandKind) -> Poll<CommandOutcome> {
        if self.id.is_none() && !self.done {
            match self.shared.lock().issue(command(), self.site) {
                Ok(id) => self.id = Some(id),
                Err(outcome) => {
                    self.done = true;
                    return Poll::Ready(outcome);
                }
            }
        }
        self.poll_outcome()
    }

    /// Ready once, and only if the command was issued.
    pub(super) fn poll_outcome(&mut self) -> Poll<CommandOutcome> {
        let outcome = self.id.and_then(|id| self.shared.lock().take_answer(id));
        self.done |= outcome.is_some();
        outcome.map_or(Poll::Pending, Poll::Ready)
    }

    pub(super) fn kept_generation(&self, key: &str) -> Option<u64> {
        Some(self.shared.lock().kept.get(key)?.generation)
    }

    /// Stops the run with an explanation, since continuing would act on misread data.
    pub(super) fn violate<T>(&self, text: String) -> Poll<T> {
        self.shared.lock().violation.get_or_insert(text);
        Poll::Pending
    }
}

impl Drop for PendingCommand {
    fn drop(&mut self) {
        if let (Some(id), false) = (self.id, self.done) {
            self.shared.lock().give_up(id, self.site);
        }
    }
}

/// A durable timer.
#[must_use = "a timer starts only when it is awaited"]
pub struct TimerCall {
    call: PendingCommand,
    due_at: Timestamp,
    why: Option<String>,
    is_deadline: bool,
}

impl TimerCall {
    pub(super) fn new(
        shared: Arc<SharedReplayState>,
        due_at: Timestamp,
        site: &'static Location<'static>,
    ) -> Self {
        Self { call: PendingCommand::new(shared, site), due_at, why: None, is_deadline: false }
    }

    /// Makes this the deadline of another future, which receives a cancellation instead.
    pub(super) fn deadline(mut self) -> Self {
        self.is_deadline = true;
        self
    }

    /// Describes the wait: `the window to unpause pool worker`. For display only; may change
    /// between builds.
    pub fn because(mut self, why: impl Into<String>) -> Self {
        self.why = Some(why.into());
        self
    }
}

impl Future for TimerCall {
    type Output = WorkflowResult<()>;

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the machine answers in kind, else with a cancellation"
    )]
    fn poll(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        let due_at = self.due_at;
        let why = self.why.clone();
        let is_deadline = self.is_deadline;
        self.call.poll(|| CommandKind::Timer { due_at, why, is_deadline }).map(|outcome| {
            match outcome {
                CommandOutcome::Fired => Ok(()),
                _ => Err(WorkflowError::Cancelled),
            }
        })
    }
}

/// A pending wait for a signal.
#[must_use = "a signal is waited for only when it is awaited"]
pub struct SignalCall<T> {
    call: PendingCommand,
    name: String,
    payload: PhantomData<fn() -> T>,
}

impl<T> SignalCall<T> {
    pub(super) fn new(
        shared: Arc<SharedReplayState>,
        name: String,
        site: &'static Location<'static>,
    ) -> Self {
        Self { call: PendingCommand::new(shared, site), name, payload: PhantomData }
    }
}

impl<T: DeserializeOwned> Future for SignalCall<T> {
    type Output = WorkflowResult<T>;

    fn poll(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        let name = self.name.clone();
        match self.call.poll(|| CommandKind::Signal { name }) {
            Poll::Pending => Poll::Pending,
            Poll::Ready(CommandOutcome::Signal(payload)) => match payload.to() {
                Ok(payload) => Poll::Ready(Ok(payload)),
                Err(e) => Poll::Ready(Err(WorkflowError::Failed(format!(
                    "signal {} can't be read: {e}",
                    self.name
                )))),
            },
            Poll::Ready(_) => Poll::Ready(Err(WorkflowError::Cancelled)),
        }
    }
}

/// A point where a person must approve.
#[derive(Clone, Debug)]
pub struct Gate {
    name: String,
    text: String,
}

impl Gate {
    /// `name` is kebab case and unique in a run. `text` is the question, with the evidence needed
    /// to decide.
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Self {
        Self { name: name.into(), text: text.into() }
    }
}

/// A granted approval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Approval {
    /// The gate's name.
    pub gate: String,
    /// The approver.
    pub by: String,
    /// The approver's reason, if given.
    pub reason: Option<String>,
}

/// A pending wait at a gate.
#[must_use = "a gate opens only when it is awaited"]
pub struct GateCall {
    call: PendingCommand,
    gate: Gate,
}

impl GateCall {
    pub(super) fn new(
        shared: Arc<SharedReplayState>,
        gate: Gate,
        site: &'static Location<'static>,
    ) -> Self {
        Self { call: PendingCommand::new(shared, site), gate }
    }
}

impl Future for GateCall {
    type Output = WorkflowResult<Approval>;

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the machine answers in kind, else with a cancellation"
    )]
    fn poll(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        let gate = self.gate.clone();
        self.call
            .poll(|| CommandKind::Gate { name: gate.name.clone(), text: gate.text.clone() })
            .map(|outcome| match outcome {
                CommandOutcome::Approved { by, reason } => {
                    Ok(Approval { gate: gate.name.clone(), by, reason })
                }
                CommandOutcome::Rejected { by, reason } => {
                    Err(WorkflowError::Rejected { gate: gate.name.clone(), by, reason })
                }
                _ => Err(WorkflowError::Cancelled),
            })
    }
}
