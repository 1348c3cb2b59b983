//! The parts of a run view.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::activity::{ActivityError, Effect};
use crate::control::text_digest;
use crate::ids::CommandId;
use crate::json::Json;
use crate::state::OpenRun;
use crate::time::Timestamp;
use crate::view::RunStatus;

/// A run with all its steps and gates, for display.
#[derive(Clone, Debug)]
pub struct RunView {
    /// Its open state.
    pub state: OpenRun,
    /// The build that created it.
    pub build: String,
    /// Who created it.
    pub by: String,
    /// The workflow's steps, in order.
    pub steps: Vec<StepView>,
    /// The gates that were opened, approved or rejected, in the order of their first mention.
    pub gates: Vec<GateView>,
    /// When it was parked.
    pub parked_at: Option<Timestamp>,
    /// The cancellation request, if any.
    pub cancel: Option<Decision>,
    /// When it ended.
    pub ended_at: Option<Timestamp>,
    /// The workers that resumed it.
    pub resumes: Vec<ResumeView>,
    /// The indices of open commands in `steps`.
    pub(super) live: BTreeMap<CommandId, usize>,
    /// The gates that have opened again after an approval, as they were before that.
    pub(super) reopened: Vec<GateView>,
}

/// One step of a workflow.
#[derive(Clone, Debug)]
pub struct StepView {
    /// The command's number within the run.
    pub command: CommandId,
    /// Activity, timer, signal or gate.
    pub kind: StepKind,
    /// A human-readable description.
    pub summary: String,
    /// The step's current state.
    pub state: StepState,
    /// The latest attempt; 0 for steps without attempts.
    pub attempts: u32,
    /// When it was scheduled.
    pub started_at: Timestamp,
    /// When it ended.
    pub ended_at: Option<Timestamp>,
    /// The last error.
    pub error: Option<ActivityError>,
    /// Evidence from an outcome check, or from the user who marked it done.
    pub evidence: Option<String>,
    /// The override that ended it, if any.
    pub decided: Option<Decision>,
    /// The user's override of the workflow's attempt timeout.
    pub timeout: Option<Duration>,
    /// Its result, once available.
    pub output: Option<Json>,
}

/// The kind of a step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StepKind {
    /// A call of an activity.
    Activity {
        /// Its registered name.
        name: String,
        /// Its effect class.
        class: Effect,
        /// Its recorded input.
        input: Json,
    },
    /// A durable timer.
    Timer {
        /// When it is due.
        due_at: Timestamp,
    },
    /// A wait for a signal.
    Signal {
        /// The signal's name.
        name: String,
    },
    /// A wait for approval.
    Gate {
        /// The gate's name.
        name: String,
    },
}

/// The state of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StepState {
    /// An attempt is running, or was when the worker exited.
    Running,
    /// The last attempt failed and a retry is scheduled.
    RetryDue {
        /// When the next attempt starts.
        due_at: Timestamp,
    },
    /// An attempt's outcome is unknown.
    InDoubt,
    /// Waiting for a timer, a signal or a gate.
    Waiting,
    /// It succeeded.
    Done,
    /// A user skipped it, so it counts as done.
    Skipped,
    /// It ended with an error.
    Failed,
    /// It was cancelled before it finished.
    GivenUp,
}

impl StepState {
    /// Whether the step is over.
    pub const fn is_over(&self) -> bool {
        matches!(self, Self::Done | Self::Skipped | Self::Failed | Self::GivenUp)
    }
}

/// A point where a person decides.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GateView {
    /// The gate's name.
    pub name: String,
    /// The question shown to the approver; empty until it opens.
    pub text: String,
    /// When it opened; `None` before that, and once a cancellation or the end has left it
    /// unanswered.
    pub opened_at: Option<Timestamp>,
    /// The last decision on it.
    pub decision: Option<Decision>,
}

impl GateView {
    /// The digest that identifies its text in an approval.
    pub fn digest(&self) -> String {
        text_digest(&self.text)
    }

    /// Whether it is awaiting approval.
    pub fn is_open(&self) -> bool {
        self.opened_at.is_some() && self.decision.is_none()
    }
}

/// A user's decision.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Decision {
    /// `false` for a rejected gate and for a cancellation.
    pub approved: bool,
    /// The user who decided.
    pub by: String,
    /// The stated reason, if any.
    pub reason: Option<String>,
    /// When it was recorded.
    pub at: Timestamp,
    /// The digest of the gate's text that was seen.
    pub seen: Option<String>,
    /// The digest of the plan that was named.
    pub plan: Option<String>,
}

/// A worker that resumed a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ResumeView {
    /// The worker's start counter, unique per journal.
    pub incarnation: u64,
    /// The worker's build.
    pub build: String,
    /// The worker's hostname.
    pub host: String,
    /// Its process id.
    pub pid: u32,
    /// When it resumed the run.
    pub at: Timestamp,
}

impl RunView {
    /// The run's current status.
    pub fn status(&self) -> RunStatus {
        RunStatus::of(&self.state)
    }

    /// The open steps, in order.
    pub fn current(&self) -> impl Iterator<Item = &StepView> {
        self.live.values().filter_map(|at| self.steps.get(*at))
    }

    /// The gates awaiting approval.
    pub fn open_gates(&self) -> impl Iterator<Item = &GateView> {
        self.gates.iter().filter(|gate| gate.is_open())
    }

    /// The number of finished steps.
    pub fn steps_done(&self) -> usize {
        self.steps.len() - self.live.len()
    }

    /// The step of a command, if it has one.
    pub fn step(&self, command: CommandId) -> Option<&StepView> {
        let at = self.live.get(&command).copied();
        let at =
            at.or_else(|| self.steps.binary_search_by_key(&command, |step| step.command).ok())?;
        self.steps.get(at)
    }
}
