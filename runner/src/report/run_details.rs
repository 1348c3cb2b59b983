//! The facts behind `status` and `explain`.

use windlass_activities::alerts::AlertNote;
use windlass_activities::update::watch::WatchLog;
use windlass_engine::journal::LockOwner;
use windlass_engine::view::RunView;
use windlass_engine::{Progress, Registry, Timestamp};
use windlass_workflows::{PlacedStep, PlannedStep};

use crate::ReplicaStatus;
use crate::approval::FirstApproval;
use crate::report::change;
use crate::report::fleet::FleetTable;
use crate::report::hints::Hints;
use crate::report::interference::Interference;
use crate::report::watch::WatchStatus;

/// The inputs for rendering a status.
pub struct RunDetails<'a> {
    pub view: &'a RunView,
    pub worker: Option<&'a LockOwner>,
    /// Why the worker can't drive the run for now.
    pub obstacle: Option<&'a str>,
    /// The latest progress of in-flight attempts.
    pub progress: &'a [Progress],
    pub planned: &'a [PlannedStep],
    pub placements: &'a [PlacedStep],
    /// The latest first.
    pub interference: &'a [Interference],
    pub alerts: &'a [AlertNote],
    /// Those that still wait for a second one.
    pub first_approvals: &'a [FirstApproval],
    pub registry: &'a Registry,
    pub replica: Option<&'a ReplicaStatus>,
    /// The clusters, if the run is a fleet.
    pub fleet: Option<FleetTable>,
    /// Empty unless the run is a watch.
    pub watch: &'a WatchLog,
    /// When a watch last saw its cluster, if this machine knows.
    pub last_look: Option<Timestamp>,
    pub hints: &'a Hints,
    pub now: Timestamp,
}

impl RunDetails<'_> {
    /// `None` unless the run is an open watch.
    pub fn watch_status(&self) -> Option<WatchStatus<'_>> {
        if self.view.state.ended.is_some() {
            return None;
        }
        Some(WatchStatus {
            situation: self.situation(),
            log: self.watch,
            stage: self.watch.stage.as_ref()?,
            is_driven: self.worker.is_some(),
            obstacle: self.obstacle,
            last_look: self.last_look,
        })
    }

    /// Why the replica does not work, if changes wait for it.
    pub(super) fn required_replica_error(&self) -> Option<&str> {
        let replica = self.replica.filter(|it| it.required)?;
        replica.state.error.as_deref()
    }

    /// The sentence that a report begins with.
    pub(super) fn warning(&self) -> Option<String> {
        if let Some(outage) = crate::network_outage_warning(self.view) {
            return Some(outage.to_owned());
        }
        let warning = crate::stopped_vm_warning(&self.view.state, self.worker.is_some())?;
        Some(self.hints.complete(&warning))
    }

    /// Says how old the record of its pauses is, unless a worker watches them.
    pub(super) fn age_of_pauses(&self) -> Option<String> {
        let state = &self.view.state;
        let is_watched = self.worker.is_some() && self.obstacle.is_none() && state.ended.is_none();
        change::age_of_pauses(state).filter(|_| !is_watched)
    }

    /// One line for each question that has one of its two approvals.
    pub fn approval_lines(&self) -> Vec<String> {
        let line = |first: &FirstApproval| {
            let FirstApproval { subject, by, .. } = first;
            let tally = first.tally();
            format!("{subject} has {tally}: {by}; another approver gives the next in the same way")
        };
        self.first_approvals.iter().map(line).collect()
    }

    /// One line for each temporary change that another actor has undone.
    pub fn interference_lines(&self) -> Vec<String> {
        let line = |one: &Interference| format!("interference: {}", one.line(&self.view.state));
        self.interference.iter().map(line).collect()
    }
}
