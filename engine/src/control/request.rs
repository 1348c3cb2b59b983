//! External requests to a run.

use serde::{Deserialize, Serialize};

use crate::ids::RunId;
use crate::json::Json;

/// An external request to a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// The target run.
    pub run: RunId,
    /// The requester.
    pub by: String,
    /// The stated reason, if any.
    #[serde(default)]
    pub reason: Option<String>,
    /// The requested action.
    pub what: Action,
}

/// The value of `seen` in an [`Action::Approve`] that is valid only before its gate opens. It is
/// never recorded. See [`Action::approve_ahead`].
pub const UNOPENED: &str = "unopened";

/// An action on a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Create the run.
    Start {
        /// The registered workflow name.
        workflow: String,
        /// Its revision in the requesting binary.
        revision: u32,
        /// The requesting binary's build.
        build: String,
        /// The workflow's input.
        input: Json,
        /// The cluster that the run is bound to.
        cluster: Option<String>,
        /// Gates approved in advance.
        approvals: Vec<String>,
        /// The digest of the plan that they are approved under.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        plan: Option<String>,
    },
    /// Deliver a signal.
    Signal {
        /// The signal's name.
        signal: String,
        /// The signal's data.
        payload: Json,
    },
    /// Approve an open gate, or a future one in advance.
    Approve {
        /// The gate's name.
        gate: String,
        /// Allows approval before the gate opens.
        in_advance: bool,
        /// The digest of the text the approver saw; the approval covers only that text.
        /// [`UNOPENED`] says that the approver saw no text, and must not answer one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        seen: Option<String>,
        /// The digest of the plan that it is approved under.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        plan: Option<String>,
    },
    /// Reject an open gate.
    Reject {
        /// The gate's name.
        gate: String,
    },
    /// Cancel the run: it reverts its temporary changes and ends.
    Cancel,
    /// Resume a parked run.
    Unpark,
    /// Start nothing new; attempts in flight may finish.
    Pause,
    /// Resume a paused run.
    Unpause,
    /// Retry a step or its outcome check now. Name it by number, or by activity if that is
    /// unambiguous.
    Retry {
        /// The step's number or activity name.
        step: String,
    },
    /// Treat a step as done without running it.
    Skip {
        /// The step's number or activity name.
        step: String,
    },
    /// Attest that a step is done.
    MarkDone {
        /// The step's number or activity name.
        step: String,
        /// Evidence that the step is done.
        evidence: String,
        /// Its result, if it can't be assumed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        output: Option<Json>,
    },
    /// Set a step's attempt timeout. Also applies to the attempt in flight, counted from its start.
    SetTimeout {
        /// The step's number or activity name.
        step: String,
        /// The new timeout.
        seconds: u64,
    },
    /// Add a note to the history.
    Note {
        /// The note's text.
        text: String,
    },
}

impl Action {
    /// Approves a gate only if it is not open. `plan` is the digest of the plan that was shown.
    ///
    /// A gate may open between a person's look at the plan and their answer, and ask something that
    /// the plan did not. A plain approval in advance would answer that question. This one is refused
    /// with [`Refusal::OtherText`](crate::control::Refusal::OtherText), whose `seen` is [`UNOPENED`].
    pub fn approve_ahead(gate: impl Into<String>, plan: Option<String>) -> Self {
        Self::Approve { gate: gate.into(), in_advance: true, seen: Some(UNOPENED.to_owned()), plan }
    }
}
