//! The result and error types of a workflow.

use crate::activity::ActivityError;

/// What a workflow returns.
pub type WorkflowResult<T> = Result<T, WorkflowError>;

/// Why a workflow, or a step of it, did not come to its good end.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WorkflowError {
    /// An activity failed for good.
    #[error("{summary}: {error}")]
    Activity {
        /// What it was to do.
        summary: String,
        /// Why it failed.
        error: ActivityError,
    },
    /// A person asked to cancel the run.
    #[error("cancelled")]
    Cancelled,
    /// A person rejected a gate.
    #[error("{by} rejected gate {gate}{}", .reason.as_ref().map(|r| format!(": {r}")).unwrap_or_default())]
    Rejected {
        /// The gate.
        gate: String,
        /// Who.
        by: String,
        /// Why.
        reason: Option<String>,
    },
    /// The procedure itself found that it can't go on.
    #[error("{0}")]
    Failed(String),
}
