//! Errors of the embedding API.

use serde::{Deserialize, Serialize};

use crate::control::Refusal;
use crate::event::ParkReason;
use crate::journal::JournalError;

/// Why an [`Engine`](crate::Engine) or [`Client`](crate::Client) call failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EngineError {
    /// The request is invalid in the run's current state; nothing was recorded.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The registry, a schedule or another setting is wrong.
    #[error("{0}")]
    Setup(String),
    /// Another process holds the journal lock.
    #[error("the journal is in use by {0}; stop that process, or talk to it with Client::open")]
    Locked(String),
    /// The journal could not be read or written.
    #[error("{0}")]
    Journal(String),
    /// A value can't be serialized as JSON, or is not of the requested type.
    #[error("a value can't be converted to or from JSON: {0}")]
    Value(String),
    /// This build can't replay the run, which a query needs.
    #[error("{0}")]
    Replay(String),
    /// No worker runs; nothing was recorded.
    #[error("the engine is not running; open it again")]
    Stopped,
    /// The worker exited before responding. A start is safe to retry; a signal may be delivered
    /// twice.
    #[error("no answer from the engine, so it is unknown whether the request was recorded: {0}")]
    NoAnswer(String),
}

impl From<JournalError> for EngineError {
    fn from(error: JournalError) -> Self {
        if let JournalError::Locked { owner } = &error {
            Self::Locked(owner.to_string())
        } else {
            Self::Journal(error.to_string())
        }
    }
}

impl From<serde_json::Error> for EngineError {
    fn from(error: serde_json::Error) -> Self {
        Self::Value(error.to_string())
    }
}

/// Why a run has no result.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RunError {
    /// The workflow returned an error, with this text.
    #[error("the run failed: {0}")]
    Failed(String),
    /// The run was cancelled, and the workflow returned an error with this text.
    #[error("the run was cancelled")]
    Cancelled(String),
    /// The run has not ended, and [needs a person](crate::guide#what-parks-and-why).
    #[error("the run is parked: {0}")]
    Parked(ParkReason),
    /// The engine could not determine the result.
    #[error(transparent)]
    Engine(#[from] EngineError),
}
