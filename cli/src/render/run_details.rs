//! The facts behind `status` and `explain`.

use windlass_engine::journal::LockOwner;
use windlass_engine::view::RunView;
use windlass_engine::{Progress, Registry, Timestamp};
use windlass_runner::ReplicaStatus;
use windlass_workflows::PlannedStep;

/// The inputs for rendering a status.
pub(crate) struct RunDetails<'a> {
    pub(crate) view: &'a RunView,
    pub(crate) worker: Option<&'a LockOwner>,
    /// The latest progress of in-flight attempts.
    pub(crate) progress: &'a [Progress],
    pub(crate) planned: &'a [PlannedStep],
    pub(crate) registry: &'a Registry,
    pub(crate) replica: Option<&'a ReplicaStatus>,
    pub(crate) now: Timestamp,
}
