//! Optional preflight reads.

use windlass_cluster::{CallError, CallFailure};
use windlass_engine::ActivityError;

/// The result of an optional read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum OptionalRead<T> {
    Seen(T),
    /// The cluster has no such thing.
    #[default]
    Absent,
    /// The read failed; carries the reason and what to request.
    Unreadable(String),
}

impl<T> OptionalRead<T> {
    pub fn seen(&self) -> Option<&T> {
        match self {
            Self::Seen(seen) => Some(seen),
            Self::Absent | Self::Unreadable(_) => None,
        }
    }

    /// Why it could not be read, as evidence.
    pub fn unreadable(&self) -> Option<String> {
        match self {
            Self::Unreadable(why) => Some(format!("could not be read: {why}")),
            Self::Seen(_) | Self::Absent => None,
        }
    }

    /// Classifies a read's outcome. A transient error (API server restart, login renewal) aborts
    /// the attempt; a denial does not.
    pub fn of(outcome: Result<T, CallError>) -> Result<Self, ActivityError> {
        match outcome {
            Ok(seen) => Ok(Self::Seen(seen)),
            Err(error) if error.is_not_found() => Ok(Self::Absent),
            Err(error) => match &error.failure {
                CallFailure::Answered { .. } if error.is_permission_missing() => {
                    Ok(Self::Unreadable(format!("permission missing: {}", error.call.permission())))
                }
                CallFailure::Answered { status, .. }
                    if !matches!(status.code, 401 | 429 | 503 | 504) =>
                {
                    Ok(Self::Unreadable(error.to_string()))
                }
                CallFailure::Unreadable(_) => Ok(Self::Unreadable(error.to_string())),
                CallFailure::Answered { .. }
                | CallFailure::NotSent(_)
                | CallFailure::Lost(_)
                | CallFailure::TimedOut(_)
                | CallFailure::NoCredentials(_)
                | CallFailure::Fenced(_) => {
                    // A query changes nothing, so a lost response is retried.
                    let verdict = ActivityError::from(error);
                    Err(ActivityError::transient(&verdict.code, verdict.message))
                }
            },
        }
    }
}

impl<T> OptionalRead<Option<T>> {
    pub(super) fn flatten(self) -> OptionalRead<T> {
        match self {
            Self::Seen(Some(seen)) => OptionalRead::Seen(seen),
            Self::Seen(None) | Self::Absent => OptionalRead::Absent,
            Self::Unreadable(why) => OptionalRead::Unreadable(why),
        }
    }
}

impl<T> OptionalRead<Vec<T>> {
    /// The items read; empty if unavailable.
    pub fn all(&self) -> &[T] {
        self.seen().map_or_default(Vec::as_slice)
    }
}
