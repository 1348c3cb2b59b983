//! Run filters and summaries.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::event::ParkReason;
use crate::ids::RunId;
use crate::stored_run::StoredRun;
use crate::time::Timestamp;
use crate::view::RunStatus;

/// Which runs [`Client::search`](crate::Client::search) finds: those that meet every condition.
///
/// ```
/// # use windlass_engine::*;
/// let stuck = Filter::new().workflow("order").label("customer", "7").status(RunStatus::Parked).limit(20);
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[must_use]
pub struct Filter {
    workflow: Option<String>,
    labels: BTreeMap<String, String>,
    parent: Option<RunId>,
    status: Option<RunStatus>,
    pub(super) only_open: bool,
    pub(super) limit: Option<usize>,
}

impl Filter {
    /// All runs.
    pub fn new() -> Self {
        Self::default()
    }

    /// Only runs of this workflow.
    pub fn workflow(self, name: &str) -> Self {
        Self { workflow: Some(name.to_owned()), ..self }
    }

    /// Only runs with this [label](crate::Start::label).
    pub fn label(mut self, name: &str, value: &str) -> Self {
        self.labels.insert(name.to_owned(), value.to_owned());
        self
    }

    /// The children of a run.
    pub fn children_of(self, parent: RunId) -> Self {
        Self { parent: Some(parent), ..self }
    }

    /// Only runs that have not ended.
    pub fn open(self) -> Self {
        Self { only_open: true, ..self }
    }

    /// Only runs with this status.
    pub fn status(self, status: RunStatus) -> Self {
        Self { status: Some(status), only_open: self.only_open || !status.is_end(), ..self }
    }

    /// Limits the result to the newest runs. Default: all.
    pub fn limit(self, runs: usize) -> Self {
        Self { limit: Some(runs), ..self }
    }

    pub(super) fn matches_start(&self, StoredRun { state, origin }: &StoredRun) -> bool {
        self.workflow.as_ref().is_none_or(|workflow| *workflow == state.workflow)
            && self
                .parent
                .is_none_or(|wanted| origin.parent.is_some_and(|(parent, _)| parent == wanted))
            && self.labels.iter().all(|(name, value)| origin.labels.get(name) == Some(value))
    }

    /// `None` if the run's status does not match.
    pub(super) fn summary(&self, StoredRun { state, origin }: StoredRun) -> Option<RunSummary> {
        let status = RunStatus::of(&state);
        let is_wanted = self.status.is_none_or(|wanted| wanted == status)
            && !(self.only_open && status.is_end());
        is_wanted.then(|| RunSummary {
            id: state.run,
            gates: state.open_gates().map(str::to_owned).collect(),
            workflow: state.workflow,
            revision: state.revision,
            key: origin.key,
            labels: origin.labels,
            parent: origin.parent.map(|(parent, _)| parent),
            status,
            parked: state.parked,
            started_at: state.started_at,
            ended_at: status.is_end().then_some(state.last_at),
        })
    }
}

/// A run's summary. [`Client::run`](crate::Client::run) returns a handle for its id.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunSummary {
    /// The run's id.
    pub id: RunId,
    /// Its workflow's name.
    pub workflow: String,
    /// The revision that it was started with.
    pub revision: u32,
    /// Its key; none if it was started by its id.
    pub key: Option<String>,
    /// The labels set at its start.
    pub labels: BTreeMap<String, String>,
    /// The run that started it as a child.
    pub parent: Option<RunId>,
    /// The current status.
    pub status: RunStatus,
    /// The gates awaiting approval.
    pub gates: Vec<String>,
    /// Why it is parked, if it is.
    pub parked: Option<ParkReason>,
    /// When it was started.
    pub started_at: Timestamp,
    /// When it ended, if it has.
    pub ended_at: Option<Timestamp>,
}
