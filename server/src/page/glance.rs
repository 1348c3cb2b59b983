//! A run's state in a word or two, as every list and heading shows it.

use maud::{Output, ToHtml, html};
use windlass_engine::{OpenRun, Timestamp};
use windlass_history::report::run_details::RunDetails;
use windlass_history::report::{recheck, result};
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::Need;
use windlass_history::run::recorded::{EndCause, PauseCause};
use windlass_history::run::state::{RunState, WatchState};

use crate::tracker::Tracker;

#[derive(Clone, Copy)]
pub(crate) struct StateLabel {
    label: &'static str,
    /// The stylesheet's class for its colour.
    pub(crate) colour: &'static str,
}

impl StateLabel {
    pub(super) fn of_model(run: &RunModel, now: Timestamp) -> Self {
        let state = run.state_at(now);
        Self {
            label: recheck::state_label(run, state),
            colour: if matches!(run.need_at(now), Some(Need::Unfinished | Need::Finding)) {
                "red"
            } else {
                colour(&run.view.state, state)
            },
        }
    }

    /// A fleet also shows that one of its clusters needs a person.
    pub(crate) fn of_details(details: &RunDetails<'_>) -> Self {
        let own = Self::of_model(details.run, details.now);
        match details.label() {
            label if label == own.label => own,
            label => Self { label, colour: "amber" },
        }
    }

    pub(super) fn of_any(tracker: &Tracker, run: &OpenRun) -> Self {
        if let Some(tracked) = tracker.followed(run.run) {
            return Self::of_details(&tracker.details(&tracked));
        }
        // A run that has just started is not followed yet.
        let state = RunState::of_ended(run).unwrap_or(RunState::Working);
        Self { label: state.label(), colour: colour(run, state) }
    }
}

fn colour(run: &OpenRun, state: RunState) -> &'static str {
    match state {
        RunState::Ended(EndCause::Completed) if result::is_partial(run) => "amber",
        RunState::Ended(EndCause::Completed) => "green",
        RunState::Ended(EndCause::Failed)
        | RunState::Damaged
        | RunState::Paused(PauseCause::Restored { .. } | PauseCause::Overtaken)
        | RunState::Parked
        | RunState::Blocked(_)
        | RunState::Interrupted
        | RunState::Stuck
        | RunState::Watching(WatchState::Stuck)
        | RunState::ClusterFailed => "red",
        RunState::Paused(PauseCause::PlanUnapproved | PauseCause::HistoryInDoubt)
        | RunState::AtGate { .. }
        | RunState::Watching(WatchState::NoView { .. } | WatchState::Warning)
        | RunState::Overdue
        | RunState::Retrying => "amber",
        RunState::Ended(EndCause::Cancelled | EndCause::Abandoned | EndCause::Moved)
        | RunState::Paused(PauseCause::Person)
        | RunState::Cancelling => "grey",
        RunState::Frozen | RunState::WaitingForWindow | RunState::Waiting => "violet",
        RunState::Watching(WatchState::Fine) | RunState::Working => "blue",
    }
}

impl ToHtml for StateLabel {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! { span class={ "state " (self.colour) } { (self.label) } });
    }
}
