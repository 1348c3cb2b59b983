//! What a program adds to the worker's check before each write.

use futures::future::BoxFuture;

use crate::activity::Effect;
use crate::ids::RunId;
use crate::time::Timestamp;

/// Knows a reason against a write that the run's own history does not show, such as a stop that a
/// person has recorded elsewhere. Add it with [`Registry::permit`](crate::Registry::permit).
///
/// The worker asks before each attempt of a step that is not [`Effect::Observe`], unless that
/// [reverts](crate::context::ActivityCall::reverts) something.
pub trait Permit: Send + Sync + 'static {
    /// Whether the attempt may begin now. The time that this takes counts towards its timeout.
    fn check<'a>(&'a self, write: &'a PendingWrite) -> BoxFuture<'a, Permission>;
}

/// An attempt that is about to begin.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PendingWrite {
    /// The run's id.
    pub run: RunId,
    /// The activity's registered name.
    pub activity: String,
    /// Its effect class.
    pub class: Effect,
    /// Its [latest start](crate::context::ActivityCall::start_by), if it has one.
    pub latest_start: Option<Timestamp>,
    /// Whether it relies on [checks](crate::context::ActivityCall::checked) or can't be undone, and
    /// does not only [finish](crate::context::ActivityCall::finishes) a disruption.
    pub disrupts: bool,
}

/// The answer of a [`Permit`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Permission {
    /// It knows no reason against the write.
    Granted,
    /// Not now, for this reason; also if it can't tell. The worker records that and asks again,
    /// after 15 seconds at first and at most 15 minutes. This uses up none of the step's retries.
    Postponed(String),
    /// A person has stopped the run. The worker records their cancellation.
    Stopped {
        /// Who did.
        by: String,
        /// Their reason, if any.
        reason: Option<String>,
    },
}
