//! A run's state in a word or two, as every list and heading shows it.

use maud::{Markup, Render, html};
use windlass_engine::RunStatus;
use windlass_engine::view::StepState;
use windlass_runner::approval::holds_start;
use windlass_runner::report::cause::Situation;
use windlass_runner::report::cause::StepTrouble;
use windlass_runner::report::schedule::RunSchedule;
use windlass_runner::report::watch::WatchStatus;

use crate::tracker::TrackedRun;

#[derive(Clone, Copy)]
pub(super) struct StateLabel {
    word: &'static str,
    /// The stylesheet's class for its colour.
    pub(super) colour: &'static str,
}

impl StateLabel {
    pub(super) fn of(run: &TrackedRun) -> Self {
        if run.obstacle().is_some_and(windlass_runner::is_damage) {
            return Self {
                word: "damaged",
                colour: "red",
            };
        }
        if let Some(watch) = run.watched.watch_status(run.now())
            && !run.state().is_suspended()
        {
            return Self::of_watch(&watch);
        }
        let label = Self::in_situation(&run.watched.at(run.now()), run.obstacle().is_some());
        if matches!(label.colour, "blue" | "violet")
            && run.watched.failed_clusters().next().is_some()
        {
            return Self {
                word: "cluster failed",
                colour: "red",
            };
        }
        label
    }

    fn of_watch(watch: &WatchStatus<'_>) -> Self {
        let (word, colour) = if !watch.sees_cluster() {
            ("no view", "amber")
        } else if watch.situation.trouble().is_some() {
            ("stuck", "red")
        } else if watch.log.warnings.is_empty() {
            ("watching", "blue")
        } else {
            ("warning", "amber")
        };
        Self { word, colour }
    }

    pub(super) fn in_situation(situation: &Situation<'_>, has_obstacle: bool) -> Self {
        let view = situation.view;
        let state = &view.state;
        let is_retry_due = |state: StepState| matches!(state, StepState::RetryDue { .. });
        let (word, colour) = if state.awaits_recovery() {
            ("held", "red")
        } else if state.ended.is_some() || state.parked.is_some() {
            return Self::of_status(view.status());
        } else if state.paused.as_ref().is_some_and(holds_start) {
            ("waiting for approval", "amber")
        } else if state.paused.is_some() {
            ("paused", "grey")
        } else if view.open_gates().next().is_some() {
            ("waiting for approval", "amber")
        } else if has_obstacle {
            ("blocked", "red")
        } else if state.cancelling {
            ("cancelling", "grey")
        } else if let Some((_, trouble)) = situation.trouble() {
            match trouble {
                StepTrouble::Stuck { .. } => ("stuck", "red"),
                StepTrouble::Overdue { .. } => ("overdue", "amber"),
            }
        } else if view.current().any(|step| is_retry_due(step.state)) {
            ("retrying", "amber")
        } else if RunSchedule::of(view).awaited_step().is_some() {
            ("waiting for window", "violet")
        } else {
            return Self::of_status(view.status());
        };
        Self { word, colour }
    }

    pub(super) fn of_status(status: RunStatus) -> Self {
        let colour = match status {
            RunStatus::Running => "blue",
            RunStatus::Waiting => "violet",
            RunStatus::Parked | RunStatus::Failed => "red",
            RunStatus::Completed => "green",
            RunStatus::Cancelled => "grey",
        };
        Self {
            word: status.as_str(),
            colour,
        }
    }
}

impl Render for StateLabel {
    fn render(&self) -> Markup {
        html! { span class={ "state " (self.colour) } { (self.word) } }
    }
}

/// Whether the run waits for approval, is parked or stuck, has a failed cluster or a warning, or
/// can't be driven.
pub(crate) fn needs_person(run: &TrackedRun) -> bool {
    let is_blocked = run.obstacle().is_some() && run.state().paused.is_none();
    let is_warned = run.state().ended.is_none() && !run.watched.watch.warnings.is_empty();
    is_blocked || is_warned || run.watched.needs_person(run.now()).is_some()
}
