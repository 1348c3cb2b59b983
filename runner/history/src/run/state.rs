//! The one state of a run. Every screen, metric and notification only formats it.

use windlass_engine::view::{RunStatus, StepState};
use windlass_engine::{OpenRun, Timestamp};

use super::model::RunModel;
use super::recheck::is_poll;
use super::recorded::{EndCause, ObstacleKind, PauseCause};
use crate::report::cause::StepTrouble;
use crate::report::schedule::RunSchedule;
use crate::report::watch::WatchStatus;
use crate::run::standing::RunStanding;

/// Where several apply, a run has the first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunState {
    /// Its history can't be read to the end.
    Damaged,
    Ended(EndCause),
    /// A pause by a person stands back for [`Self::Parked`].
    Paused(PauseCause),
    Parked,
    AtGate {
        /// Whether a step runs beside the gate.
        is_working: bool,
    },
    /// A runner tries to drive it, and can't.
    Blocked(ObstacleKind),
    /// No runner drives it.
    Interrupted,
    Watching(WatchState),
    /// A step has reported a problem for some time.
    Stuck,
    /// A step is past its P90.
    Overdue,
    /// A fleet goes on, and no one has dealt with a cluster that has failed.
    ClusterFailed,
    Cancelling,
    Retrying,
    /// A freeze holds its next step, and no step is under way.
    Frozen,
    WaitingForWindow,
    /// For a timer or a signal.
    Waiting,
    Working,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatchState {
    NoView { is_lasting: bool },
    Stuck,
    Warning,
    Fine,
}

impl RunState {
    /// An ended run's state needs no history.
    pub fn of_ended(run: &OpenRun) -> Option<Self> {
        EndCause::of_owner(run).map(Self::Ended)
    }

    /// The state in a few words.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Ended(EndCause::Completed) => "completed",
            Self::Ended(EndCause::Failed) => "failed",
            Self::Ended(EndCause::Cancelled | EndCause::Abandoned | EndCause::Moved) => "cancelled",
            Self::Damaged => "damaged",
            Self::Paused(PauseCause::Restored { .. } | PauseCause::Overtaken) => "held",
            Self::Paused(PauseCause::HistoryInDoubt | PauseCause::Person) => "paused",
            Self::Paused(PauseCause::PlanUnapproved) | Self::AtGate { .. } => {
                "waiting for approval"
            }
            Self::Parked => "parked",
            Self::Blocked(_) => "blocked",
            Self::Interrupted => "interrupted",
            Self::Watching(WatchState::NoView { .. }) => "no view",
            Self::Watching(WatchState::Warning) => "warning",
            Self::Watching(WatchState::Fine) => "watching",
            Self::Stuck | Self::Watching(WatchState::Stuck) => "stuck",
            Self::Overdue => "overdue",
            Self::ClusterFailed => "cluster failed",
            Self::Cancelling => "cancelling",
            Self::Retrying => "retrying",
            Self::Frozen => "frozen",
            Self::WaitingForWindow => "waiting for window",
            Self::Waiting => "waiting",
            Self::Working => "running",
        }
    }

    /// Whether no new step begins until a person acts.
    pub const fn stands_still(self) -> bool {
        match self {
            Self::Ended(_)
            | Self::Damaged
            | Self::Paused(_)
            | Self::Parked
            | Self::AtGate { is_working: false }
            | Self::Interrupted => true,
            Self::AtGate { is_working: true }
            | Self::Blocked(_)
            | Self::Watching(_)
            | Self::Stuck
            | Self::Overdue
            | Self::ClusterFailed
            | Self::Cancelling
            | Self::Retrying
            | Self::Frozen
            | Self::WaitingForWindow
            | Self::Waiting
            | Self::Working => false,
        }
    }
}

impl RunModel {
    pub fn state_at(&self, now: Timestamp) -> RunState {
        let run = &self.view.state;
        let obstacle = self.obstacle.as_ref().map(|obstacle| obstacle.kind);
        if obstacle == Some(ObstacleKind::Damage) {
            return RunState::Damaged;
        }
        let elsewhere = self.standing.as_ref().and_then(RunStanding::ended_elsewhere);
        if let Some(ended) = elsewhere.map(RunState::Ended).or(RunState::of_ended(run)) {
            return ended;
        }
        match PauseCause::of_run(run) {
            Some(PauseCause::Person) | None if run.parked.is_some() => return RunState::Parked,
            Some(cause) => return RunState::Paused(cause),
            None => {}
        }
        let is_working =
            self.view.status() == RunStatus::Running && !self.view.current().any(is_poll);
        if self.view.open_gates().next().is_some() {
            return RunState::AtGate { is_working };
        }
        if let Some(kind) = obstacle.filter(|_| !self.is_in_planned_outage(now)) {
            return RunState::Blocked(kind);
        }
        if !self.is_driven {
            return RunState::Interrupted;
        }
        if let Some(watch) = self.watch_status(now) {
            return RunState::Watching(watch_state(&watch));
        }
        let mut steps = self.view.current();
        match self.at(now).trouble() {
            Some((_, StepTrouble::Stuck { .. })) => RunState::Stuck,
            Some((_, StepTrouble::Overdue { .. })) => RunState::Overdue,
            None if self.failed_clusters().next().is_some() => RunState::ClusterFailed,
            None if run.cancelling => RunState::Cancelling,
            None if steps.any(|step| matches!(step.state, StepState::RetryDue { .. })) => {
                RunState::Retrying
            }
            None if !is_working && self.at(now).freeze().is_some() => RunState::Frozen,
            None if RunSchedule::of(&self.view).awaited_step().is_some() => {
                RunState::WaitingForWindow
            }
            None if is_working => RunState::Working,
            None => RunState::Waiting,
        }
    }
}

fn watch_state(watch: &WatchStatus<'_>) -> WatchState {
    let is_lasting = watch.situation.trouble().is_some();
    let is_warned = !watch.log.warnings.is_empty();
    if !watch.sees_cluster() && (is_lasting || !is_warned) {
        WatchState::NoView { is_lasting }
    } else if is_lasting {
        WatchState::Stuck
    } else if is_warned {
        WatchState::Warning
    } else {
        WatchState::Fine
    }
}
