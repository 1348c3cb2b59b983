//! The facts behind `status` and `explain`.

use windlass_engine::journal::LockOwner;
use windlass_engine::view::RunView;
use windlass_engine::{Progress, Registry, Timestamp};
use windlass_runner::ReplicaStatus;
use windlass_workflows::PlannedStep;

/// Everything that a status is drawn from.
pub(crate) struct RunDetails<'a> {
    pub(crate) view: &'a RunView,
    pub(crate) worker: Option<&'a LockOwner>,
    /// What the attempts in flight last said.
    pub(crate) progress: &'a [Progress],
    /// What the plan expects of the steps.
    pub(crate) planned: &'a [PlannedStep],
    /// What this binary knows of activities.
    pub(crate) registry: &'a Registry,
    /// The second place for the records, if there is one.
    pub(crate) replica: Option<&'a ReplicaStatus>,
    pub(crate) now: Timestamp,
}
