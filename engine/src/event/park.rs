//! Outcome check verdicts and park reasons, as recorded in events.

use serde::{Deserialize, Serialize};

use crate::activity::ActivityError;
use crate::ids::CommandId;

/// The verdict of an outcome check that did not find the effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OutcomeVerdict {
    /// The effect did not take place; another attempt follows.
    DidNotHappen,
    /// Inconclusive; the run parks for an operator to decide.
    CannotTell,
}

/// Why a run waits for a person outside a gate.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ParkReason {
    /// An activity used up its attempts.
    RetriesExhausted {
        /// The command that scheduled the activity.
        command: CommandId,
        /// The activity's summary.
        summary: String,
        /// The number of attempts made.
        attempts: u32,
        /// The last error.
        error: ActivityError,
    },
    /// An attempt is in doubt and its outcome check was inconclusive.
    InDoubt {
        /// The command that scheduled the activity.
        command: CommandId,
        /// The activity's summary.
        summary: String,
        /// The evidence from the outcome check.
        evidence: String,
    },
    /// The workflow's commands no longer match the history.
    Nondeterminism {
        /// The whole explanation, ready to print.
        message: String,
    },
    /// The run needs something that this binary does not have, or broke one of the engine's rules.
    Unsupported {
        /// The whole explanation, ready to print.
        message: String,
    },
}

impl ParkReason {
    /// The affected step, if any.
    pub fn command(&self) -> Option<CommandId> {
        match self {
            Self::RetriesExhausted { command, .. } | Self::InDoubt { command, .. } => {
                Some(*command)
            }
            Self::Nondeterminism { .. } | Self::Unsupported { .. } => None,
        }
    }
}

impl std::fmt::Display for ParkReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::RetriesExhausted { command, summary, attempts, error } => {
                write!(
                    f,
                    "step {command} ({summary}) has used up its attempts ({attempts}): {error}"
                )
            }
            Self::InDoubt { command, summary, evidence } => {
                write!(f, "step {command} ({summary}) may have taken effect: {evidence}")
            }
            Self::Nondeterminism { message } | Self::Unsupported { message } => {
                f.write_str(message)
            }
        }
    }
}
