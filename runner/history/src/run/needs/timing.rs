//! How much time a run's needs have: whether it is at rest, and which window its next step fits.

use std::cell::OnceCell;
use std::time::Duration;

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::windows::{FindWindow, Placement};
use windlass_engine::Timestamp;
use windlass_engine::view::{GateView, StepKind, StepState, StepView};
use windlass_workflows::WINDOW_SIGNAL;

use super::need::NeedDeadline;
use crate::local_time;
use crate::report::cause::is_watch;
use crate::report::forecast::Forecast;
use crate::report::schedule::{RunSchedule, last_window_need};
use crate::run::model::RunModel;
use crate::run::recheck::is_health_wait;
use crate::run::recorded::PauseCause;
use crate::run::state::RunState;
use crate::run::unfinished::Unfinished;

/// A run at rest takes brief steps too, for example to resume a health check or to read its pools.
const BRIEF: Duration = Duration::from_mins(2);

/// In the key of each paused health check.
const HEALTH_CHECK: &str = "health-check/";

pub(super) struct NeedTiming<'a> {
    pub(super) run: &'a RunModel,
    pub(super) now: Timestamp,
    pub(super) state: RunState,
    pub(super) schedule: RunSchedule,
    placement: OnceCell<Option<Placement>>,
}

impl<'a> NeedTiming<'a> {
    pub(super) fn of(run: &'a RunModel, now: Timestamp) -> Self {
        Self {
            run,
            now,
            state: run.state_at(now),
            schedule: RunSchedule::of(&run.view),
            placement: OnceCell::new(),
        }
    }

    /// The deadline of a need that costs nothing until the run's next step could start.
    pub(super) fn next_window(&self) -> NeedDeadline {
        if self.is_disrupting() {
            return NeedDeadline::Now;
        }
        match self.placement() {
            // A person has paused it, so no window is at stake.
            Some(_) if self.is_paused() => NeedDeadline::None,
            Some(placement) => NeedDeadline::At(placement.window.begins),
            None => NeedDeadline::Now,
        }
    }

    /// The deadline of a need that costs no window. A run without a calendar has no morning.
    pub(super) fn any_morning(&self) -> NeedDeadline {
        match self.schedule.calendar() {
            Some(_) => NeedDeadline::None,
            None => NeedDeadline::Now,
        }
    }

    /// The first window that the next step still fits. `None` if no window limits that step.
    pub(super) fn placement(&self) -> Option<Placement> {
        *self.placement.get_or_init(|| self.place())
    }

    /// When a person must have acted for that window: `before Sat 2026-12-05 22:00 UTC`.
    pub(super) fn before(&self) -> Option<String> {
        let placement = self.placement()?;
        let is_open = placement.window.begins <= self.now;
        // Between blackouts, a "window" may last for years.
        if is_open && self.schedule.calendar()?.has_only_blackouts() {
            return None;
        }
        let by = if is_open { placement.latest_start } else { placement.begin_at };
        Some(format!("before {}", local_time::weekday_moment(by)))
    }

    pub(super) fn is_disrupting(&self) -> bool {
        self.run.view.current().any(|step| self.is_work(step))
            || !Unfinished::of(self.run).is_empty()
    }

    /// Whether the run was disrupting at that time, or at most so long before.
    pub(super) fn was_disrupting(&self, at: Timestamp, aftermath: Duration) -> bool {
        self.run.view.steps.iter().any(|step| {
            let end = step.ended_at.unwrap_or(self.now);
            (step.started_at..=end.plus(aftermath)).contains(&at) && self.is_work(step)
        })
    }

    /// Whether the run has disrupted since that time, or still does.
    pub(super) fn has_disrupted_since(&self, at: Timestamp) -> bool {
        let mut steps = self.run.view.steps.iter();
        steps.any(|step| step.ended_at.is_none_or(|end| end > at) && self.is_work(step))
    }

    pub(super) fn is_planned_gate(&self, name: &str) -> bool {
        let mut planned = self.run.planned.iter();
        planned.any(|step| step.gate.as_deref() == Some(name))
    }

    /// Whether the work behind a planned gate waits for a window. Some gates are in the middle of a
    /// step, with the health checks paused.
    pub(super) fn rests_at(&self, gate: &GateView) -> bool {
        let view = &self.run.view;
        if view.state.held.keys().any(|key| key.contains(HEALTH_CHECK)) {
            return false;
        }
        let is_it =
            |step: &&StepView| matches!(&step.kind, StepKind::Gate { name } if *name == gate.name);
        // A pool's gate reopens between two of its windows.
        let has_reopened = view.steps.iter().filter(is_it).count() > 1;
        has_reopened || Forecast::of(self.run.at(self.now)).next_window_need().is_some()
    }

    /// Any long step counts, unless it is known to be a mere check.
    fn is_work(&self, step: &StepView) -> bool {
        let is_activity = matches!(step.kind, StepKind::Activity { .. });
        if !is_activity || is_health_wait(step) || is_watch(step) || is_window_search(step) {
            return false;
        }
        match step.ended_at {
            Some(end) => end.since(step.started_at) >= BRIEF,
            None => {
                self.now.since(step.started_at) >= BRIEF
                    || self.run.at(self.now).expected(step).is_some()
            }
        }
    }

    fn is_paused(&self) -> bool {
        PauseCause::of_run(&self.run.view.state) == Some(PauseCause::Person)
    }

    fn place(&self) -> Option<Placement> {
        let calendar = self.schedule.calendar()?;
        if self.run.view.state.cancelling || self.is_window_overridden() {
            return None;
        }
        let situation = self.run.at(self.now);
        let thaw = situation.freeze().and_then(|freeze| freeze.until);
        let from = thaw.map_or(self.now, Timestamp::from).max(self.now);
        // The forecast skips a step that is held in its window, so the last search counts.
        let mut need = last_window_need(&self.run.view);
        let mut gates = self.run.view.open_gates();
        if self.schedule.awaited_step().is_none()
            && gates.any(|gate| self.is_planned_gate(&gate.name))
        {
            // A gate comes before its step's search, unless it has reopened. The shorter is safe.
            let next = Forecast::of(situation).next_window_need();
            need = need.into_iter().chain(next).min();
        }
        calendar.place(from, need.unwrap_or_default()).ok()
    }

    /// Whether a person has let the next step start outside its window.
    fn is_window_overridden(&self) -> bool {
        let steps = self.run.view.steps.iter().rev();
        let mut since_search = steps.take_while(|step| !is_window_search(step));
        since_search.any(|step| {
            step.state == StepState::Done
                && matches!(&step.kind, StepKind::Signal { name } if name == WINDOW_SIGNAL)
        })
    }
}

fn is_window_search(step: &StepView) -> bool {
    matches!(&step.kind, StepKind::Activity { name, .. } if name == FindWindow::NAME.as_str())
}
