//! What can go wrong at the front door.

use serde::{Deserialize, Serialize};

use crate::control::Refusal;
use crate::event::ParkReason;
use crate::journal::JournalError;

/// Why an [`Engine`](crate::Engine) or a [`Client`](crate::Client) could not do what was asked.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EngineError {
    /// The request does not fit the run as it stands; nothing was recorded.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The registry, a schedule or another setting is wrong.
    #[error("{0}")]
    Setup(String),
    /// Another process has the journal.
    #[error("the journal is in use by {0}; stop that process, or talk to it with Client::open")]
    Locked(String),
    /// The journal could not be read or written.
    #[error("{0}")]
    Journal(String),
    /// A value can't be written as JSON, or is not of the type that was asked for.
    #[error("a value can't be converted to or from JSON: {0}")]
    Value(String),
    /// This build can't replay the run, which a query needs.
    #[error("{0}")]
    Replay(String),
    /// No worker runs; nothing was recorded.
    #[error("the engine is not running; open it again")]
    Stopped,
    /// The worker went away before it answered. A start is safe to repeat; a signal would be delivered twice if it arrived.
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
    /// The engine could not tell.
    #[error(transparent)]
    Engine(#[from] EngineError),
}
