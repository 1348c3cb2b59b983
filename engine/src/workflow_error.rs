//! The result and error types of a workflow.

use crate::activity::ActivityError;

/// What a workflow returns.
pub type WorkflowResult<T> = Result<T, WorkflowError>;

/// Why a workflow or one of its steps did not succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WorkflowError {
    /// An activity failed permanently.
    #[error("{summary}: {error}")]
    Activity {
        /// The activity's summary.
        summary: String,
        /// Why it failed.
        error: ActivityError,
    },
    /// A user cancelled the run.
    #[error("cancelled")]
    Cancelled,
    /// A person rejected a gate.
    #[error("{by} rejected gate {gate}{}", .reason.as_ref().map_or_default(|r| format!(": {r}")))]
    Rejected {
        /// The gate's name.
        gate: String,
        /// The user who rejected it.
        by: String,
        /// The stated reason, if any.
        reason: Option<String>,
    },
    /// The workflow itself found that it can't continue.
    #[error("{0}")]
    Failed(String),
}
