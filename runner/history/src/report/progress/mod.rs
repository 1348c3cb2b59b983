//! How far a run has got on its cluster, in releases, nodes and members. It needs only the history.

mod central;
mod hosted;
pub(super) mod migration;
mod part;
#[cfg(test)]
mod tests;
mod update;

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::view::{StepKind, StepView};
use windlass_engine::{OpenRun, RunEnd, Timestamp};
use windlass_workflows::{
    CLUSTER_UPDATE, EUS_UPDATE, HOSTED_UPDATE, KURYR_TO_OVN, OVN_TO_SDN, SDN_TO_OVN,
};

use crate::local_time;
use crate::report::format;
use crate::report::list::{subject, to_release};
use crate::run::labels;
use crate::run::model::RunModel;

pub(crate) use part::table;
pub use part::{Part, PartProgress, PartState};
pub(crate) use update::is_withdrawn_since;
pub use update::release_reached;

/// Within this time, a weekday names a day.
const THIS_WEEK: Duration = Duration::from_hours(144);

#[derive(Default)]
pub struct ClusterProgress {
    pub parts: Vec<PartProgress>,
    /// When the run last recorded something of its cluster. `None` while a runner reports what it
    /// sees, and once the run has completed.
    pub as_of: Option<Timestamp>,
}

impl ClusterProgress {
    /// Empty if the cluster is known to have moved on without this history.
    pub fn of(run: &RunModel, now: Timestamp) -> Self {
        if run.is_old_copy() || run.overtaking().is_some() || run.has_outdated_advice() {
            return Self::default();
        }
        let state = &run.view.state;
        let mut parts = if is_update(run) {
            update::parts(run, now)
        } else if state.workflow == HOSTED_UPDATE {
            hosted::parts(run, now)
        } else if [SDN_TO_OVN, OVN_TO_SDN, KURYR_TO_OVN].contains(&state.workflow.as_str()) {
            migration::parts(run, now)
        } else {
            central::parts(run)
        };
        for part in &mut parts {
            part.is_past = state.ended.is_some();
        }
        let situation = run.at(now);
        let sees = |step: &StepView| {
            situation.progress_of(step).is_some() && situation.report(step).blindness().is_none()
        };
        let is_live = run.is_driven && run.view.current().any(sees);
        let is_dated = !parts.is_empty() && !is_live && !is_completed(run);
        Self { as_of: is_dated.then(|| recorded_at(run)), parts }
    }

    pub fn pool(&self, name: &str) -> Option<&PartProgress> {
        self.parts.iter().find(|part| part.pool() == Some(name))
    }

    /// The first part that is not done: `pool worker: 8 of 14 nodes`.
    pub fn brief(&self) -> Option<String> {
        let mut parts = self.parts.iter();
        let part = parts.find(|it| it.state != PartState::Updated)?;
        Some(part.brief())
    }

    /// A public contract.
    pub(crate) fn object(&self) -> Option<Value> {
        let object = |part: &PartProgress| {
            json!({
                "name": part.name(),
                "pool": part.pool(),
                "state": part.state.as_str(),
                "value": part.value,
                "updated": part.updated,
                "under_way": part.under_way,
                "total": part.total,
            })
        };
        let parts: Vec<Value> = self.parts.iter().map(object).collect();
        let as_of = self.as_of.map(format::rfc3339);
        (!parts.is_empty()).then(|| json!({"parts": parts, "as_of": as_of}))
    }
}

/// `eus-update from 4.16.21 to 4.18.5`, or only the workflow.
pub fn purpose(run: &RunModel) -> String {
    purpose_of(&run.view.state)
}

/// Like [`purpose`], which needs no history.
pub fn purpose_of(state: &OpenRun) -> String {
    let releases = match (labels::version(state), labels::target(state)) {
        (Some(from), Some(to)) => format!(" from {from} to {to}"),
        (_, _) => to_release(state),
    };
    subject(state) + &releases
}

/// `Tue 23:06 CET`, with its date if that is not near.
pub fn when(at: Timestamp, now: Timestamp) -> String {
    if at.since(now).max(now.since(at)) < THIS_WEEK {
        local_time::weekday_time(at)
    } else {
        local_time::weekday_moment(at)
    }
}

pub(crate) fn is_update(run: &RunModel) -> bool {
    [EUS_UPDATE, CLUSTER_UPDATE].contains(&run.view.state.workflow.as_str())
}

fn is_completed(run: &RunModel) -> bool {
    matches!(run.view.state.ended, Some(RunEnd::Completed(_)))
}

/// A note, a pause or a timer says nothing of the cluster.
fn recorded_at(run: &RunModel) -> Timestamp {
    let steps = run.view.steps.iter();
    let activities = steps.filter(|it| matches!(it.kind, StepKind::Activity { .. }));
    let last = activities.filter_map(|it| it.ended_at).max();
    last.max(run.observed_at).unwrap_or(run.view.state.started_at)
}
