//! A test hook around each attempt, to repeat, fail or interrupt it.

use crate::activity::{ActivityError, Attempt, Effect};
use crate::json::Json;

/// Describes an attempt to a hook.
#[derive(Clone, Debug)]
pub struct AttemptInfo {
    /// The attempt's run, command and number.
    pub attempt: Attempt,
    /// The activity's registered name.
    pub activity: String,
    /// Its effect class.
    pub class: Effect,
}

/// A hook's decision before an attempt starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Before {
    /// Run it normally.
    Proceed,
    /// Run it twice and use the second result.
    Repeat,
    /// Fail with this error without running it.
    Fail(ActivityError),
}

/// Intercepts each attempt.
pub trait AttemptHook: Send + Sync + 'static {
    /// Called before an attempt.
    fn before(&self, info: &AttemptInfo) -> Before {
        let _ = info;
        Before::Proceed
    }

    /// May replace an attempt's result, for example to simulate a lost reply.
    fn after(
        &self,
        info: &AttemptInfo,
        result: Result<Json, ActivityError>,
    ) -> Result<Json, ActivityError> {
        let _ = info;
        result
    }
}
