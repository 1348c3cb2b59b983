//! The events themselves.

use serde::{Deserialize, Serialize};

use crate::activity::{ActivityError, Effect};
use crate::event::{OutcomeVerdict, ParkReason};
use crate::ids::CommandId;
use crate::json::Json;
use crate::time::Timestamp;

/// One fact about a run, past tense. Stored as JSON, externally tagged by the variant's name.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Event {
    /// The run was created.
    RunStarted {
        /// The registered workflow name.
        workflow: String,
        /// The workflow's revision at that time.
        revision: u32,
        /// The build that created it.
        build: String,
        /// The workflow's input.
        input: Json,
        /// The id of the cluster that the run is bound to, if it works on one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cluster: Option<String>,
        /// The requester.
        by: String,
    },
    /// A worker resumed the run after a restart.
    RunResumed {
        /// The worker's start counter, unique per journal.
        incarnation: u64,
        /// The build that now drives it.
        build: String,
        /// Where that worker runs.
        host: String,
        /// Its process id.
        pid: u32,
        /// The lease epoch that it held. Actions from older epochs are refused.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<u64>,
    },
    /// The run was adopted from another journal's replica or export. All earlier events were
    /// recorded there.
    RunAdopted {
        /// The source of its history.
        from: String,
        /// The machine that took it over.
        host: String,
        /// The requester.
        by: String,
        /// The stated reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// The workflow scheduled an activity. Except for `Observe`, this is on disk before any request
    /// is sent.
    ActivityScheduled {
        /// The command's number within the run.
        command: CommandId,
        /// The activity's registered name.
        activity: String,
        /// Its effect class.
        class: Effect,
        /// Its input, including the facts an outcome check needs.
        input: Json,
        /// A human-readable description.
        summary: String,
        /// `file:line` of the call in the workflow.
        site: String,
        /// The gate whose approval permits it (class `Irreversible`).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        approval: Option<String>,
    },
    /// A retry started.
    ActivityStarted {
        /// The command that scheduled the activity.
        command: CommandId,
        /// Counted from 1; the first one is implied by `ActivityScheduled`.
        attempt: u32,
    },
    /// An attempt succeeded.
    ActivityCompleted {
        /// The command that scheduled the activity.
        command: CommandId,
        /// The attempt that succeeded.
        attempt: u32,
        /// The activity's result.
        output: Json,
        /// The evidence, if an outcome check found the result.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        evidence: Option<String>,
    },
    /// An attempt failed and another one is due.
    ActivityRetryScheduled {
        /// The command that scheduled the activity.
        command: CommandId,
        /// The attempt that failed.
        attempt: u32,
        /// That attempt's error.
        error: ActivityError,
        /// When the next one begins.
        due_at: Timestamp,
    },
    /// The activity failed permanently; the workflow gets the error.
    ActivityFailed {
        /// The command that scheduled the activity.
        command: CommandId,
        /// The last attempt.
        attempt: u32,
        /// That attempt's error.
        error: ActivityError,
    },
    /// An attempt started and its outcome is unknown.
    ActivityInDoubt {
        /// The command that scheduled the activity.
        command: CommandId,
        /// The attempt in doubt.
        attempt: u32,
        /// Why the outcome is unknown.
        reason: String,
    },
    /// An outcome check found no effect or was inconclusive. (Finding the effect records
    /// `ActivityCompleted`.)
    ActivityProbed {
        /// The command that scheduled the activity.
        command: CommandId,
        /// The attempt in doubt.
        attempt: u32,
        /// The result of the check.
        verdict: OutcomeVerdict,
        /// The evidence from the outcome check.
        evidence: String,
    },
    /// The workflow started a timer.
    TimerStarted {
        /// The command's number within the run.
        command: CommandId,
        /// When it is due; absolute.
        due_at: Timestamp,
        /// `file:line` of the call in the workflow.
        site: String,
        /// A human-readable reason for the wait.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        why: Option<String>,
    },
    /// A timer expired.
    TimerFired {
        /// The command that started the timer.
        command: CommandId,
    },
    /// The workflow began to wait for a signal.
    SignalAwaited {
        /// The command's number within the run.
        command: CommandId,
        /// The signal's name.
        signal: String,
        /// `file:line` of the call in the workflow.
        site: String,
    },
    /// An external signal arrived. It is buffered until awaited.
    SignalReceived {
        /// The signal's name.
        signal: String,
        /// The signal's data.
        payload: Json,
        /// The sender.
        by: String,
    },
    /// The workflow reached a point where a person must approve.
    GateOpened {
        /// The command's number within the run.
        command: CommandId,
        /// The gate's name.
        gate: String,
        /// The question shown to the approver.
        text: String,
        /// `file:line` of the call in the workflow.
        site: String,
    },
    /// A person approved a gate; before it opened, if in advance.
    GateApproved {
        /// The gate's name.
        gate: String,
        /// The approver.
        by: String,
        /// The stated reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        /// Given before the gate opened (`--yes`).
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        in_advance: bool,
        /// The digest of the gate's text that the person saw ([`crate::control::text_digest`]).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        seen: Option<String>,
        /// The digest of the plan that the person approved it under.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        plan: Option<String>,
    },
    /// A person rejected a gate.
    GateRejected {
        /// The gate's name.
        gate: String,
        /// The user who rejected it.
        by: String,
        /// The stated reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// The workflow dropped a command that was still open (the loser of a race).
    CommandCancelled {
        /// The number of the cancellation itself.
        command: CommandId,
        /// The cancelled command.
        target: CommandId,
    },
    /// The run took the new path of a code change.
    PatchMarked {
        /// The command's number within the run.
        command: CommandId,
        /// The change's name.
        patch: String,
    },
    /// The workflow is about to change something temporarily.
    ChangeHeld {
        /// The command's number within the run.
        command: CommandId,
        /// Identifies the change: `pool/worker/paused`.
        key: String,
        /// The change, and how to revert it by hand.
        text: String,
        /// The value before the change.
        prior: Json,
    },
    /// A temporary change was reverted.
    ChangeGivenBack {
        /// The command's number within the run.
        command: CommandId,
        /// Identifies the change.
        key: String,
    },
    /// A user requested cancellation; the workflow reverts its temporary changes and ends.
    CancelRequested {
        /// The requester.
        by: String,
        /// The stated reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// The run is no longer driven until a person decides.
    RunParked {
        /// The reason for parking.
        why: ParkReason,
    },
    /// A user resumed a parked run.
    RunUnparked {
        /// The requester.
        by: String,
        /// The stated reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// A user paused the run. Nothing new starts; attempts in flight may finish.
    RunPaused {
        /// The requester.
        by: String,
        /// The stated reason.
        reason: String,
    },
    /// A user resumed a paused run.
    RunUnpaused {
        /// The requester.
        by: String,
        /// The stated reason, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// A user requested an immediate retry or outcome check.
    RetryRequested {
        /// The step's number.
        command: CommandId,
        /// The requester.
        by: String,
        /// The stated reason.
        reason: String,
    },
    /// A user skipped a step, which now counts as done.
    StepSkipped {
        /// The step's number.
        command: CommandId,
        /// The result that the workflow is given.
        output: Json,
        /// The requester.
        by: String,
        /// The stated reason.
        reason: String,
    },
    /// A person attests that a step is done.
    StepMarkedDone {
        /// The step's number.
        command: CommandId,
        /// The result that the workflow is given.
        output: Json,
        /// Evidence that the step is done.
        evidence: String,
        /// The requester.
        by: String,
        /// The stated reason.
        reason: String,
    },
    /// A user changed a step's attempt timeout.
    TimeoutChanged {
        /// The step's number.
        command: CommandId,
        /// The new limit, from the start of an attempt.
        seconds: u64,
        /// The requester.
        by: String,
        /// The stated reason.
        reason: String,
    },
    /// A user added a note to the history.
    NoteAdded {
        /// The note's author.
        by: String,
        /// The note's text.
        text: String,
    },
    /// The workflow returned.
    RunCompleted {
        /// The workflow's result.
        output: Json,
    },
    /// The workflow returned an error.
    RunFailed {
        /// The workflow's error message.
        error: String,
    },
    /// The workflow ended because it was cancelled.
    RunCancelled {
        /// The workflow's error message.
        error: String,
    },
}

impl Event {
    /// The command that this event issues; `None` for events that are not workflow commands.
    pub fn asked(&self) -> Option<CommandId> {
        match self {
            Self::ActivityScheduled { command, .. }
            | Self::TimerStarted { command, .. }
            | Self::SignalAwaited { command, .. }
            | Self::GateOpened { command, .. }
            | Self::CommandCancelled { command, .. }
            | Self::PatchMarked { command, .. }
            | Self::ChangeHeld { command, .. }
            | Self::ChangeGivenBack { command, .. } => Some(*command),
            Self::RunStarted { .. }
            | Self::RunResumed { .. }
            | Self::RunAdopted { .. }
            | Self::ActivityStarted { .. }
            | Self::ActivityCompleted { .. }
            | Self::ActivityRetryScheduled { .. }
            | Self::ActivityFailed { .. }
            | Self::ActivityInDoubt { .. }
            | Self::ActivityProbed { .. }
            | Self::TimerFired { .. }
            | Self::SignalReceived { .. }
            | Self::GateApproved { .. }
            | Self::GateRejected { .. }
            | Self::CancelRequested { .. }
            | Self::RunParked { .. }
            | Self::RunUnparked { .. }
            | Self::RunPaused { .. }
            | Self::RunUnpaused { .. }
            | Self::RetryRequested { .. }
            | Self::StepSkipped { .. }
            | Self::StepMarkedDone { .. }
            | Self::TimeoutChanged { .. }
            | Self::NoteAdded { .. }
            | Self::RunCompleted { .. }
            | Self::RunFailed { .. }
            | Self::RunCancelled { .. } => None,
        }
    }

    /// Whether a run's history ends with this event.
    pub fn ends_run(&self) -> bool {
        matches!(
            self,
            Self::RunCompleted { .. } | Self::RunFailed { .. } | Self::RunCancelled { .. }
        )
    }
}
