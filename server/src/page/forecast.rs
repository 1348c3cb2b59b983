//! What a run has still to do, and when: its plan, moved to the present and into its windows.

use std::time::Duration;

use windlass_activities::windows::{Calendar, Window};
use windlass_engine::Timestamp;
use windlass_engine::view::{StepKind, StepView};
use windlass_runner::report::cause::matches_planned;
use windlass_runner::report::schedule::RunSchedule;
use windlass_runner::report::watched::WatchedRun;
use windlass_workflows::PlannedStep;

pub(super) struct Forecast<'a> {
    run: &'a WatchedRun,
    now: Timestamp,
    /// The index of the first planned step that has not started.
    next: usize,
}

pub(super) struct ExpectedStep<'a> {
    pub(super) planned: &'a PlannedStep,
    pub(super) at: Timestamp,
    /// The median, or the time until its window opens.
    pub(super) takes: Duration,
    pub(super) is_window_wait: bool,
}

/// The window that matters next.
pub(super) struct WindowOutlook {
    pub(super) calendar: Calendar,
    pub(super) window: Window,
    /// The next step that must fit into a window, and the last moment at which it does.
    pub(super) latest_start: Option<(String, Timestamp)>,
}

impl<'a> Forecast<'a> {
    pub(super) fn of(run: &'a WatchedRun, now: Timestamp) -> Self {
        let next = run.planned.len() - run.at(now).ahead().len();
        Self { run, now, next }
    }

    /// How many planned steps have started.
    pub(super) fn reached(&self) -> usize {
        self.next
    }

    /// The planned seconds of work that are behind the run, and those of the whole plan.
    pub(super) fn work(&self) -> (u64, u64) {
        let sum = |steps: &[PlannedStep]| steps.iter().map(work_seconds).sum::<u64>();
        let current = self.run.view.current();
        let under_way: Duration = current.map(|step| self.work_left_in(step)).sum();
        let started = sum(&self.run.planned[..self.next]);
        let done = started.saturating_sub(under_way.as_secs());
        (done, sum(&self.run.planned))
    }

    /// The steps to come, if each takes its median time and every gate is approved at once.
    pub(super) fn steps(&self) -> Vec<ExpectedStep<'a>> {
        let state = &self.run.view.state;
        if state.ended.is_some() || state.cancelling {
            return Vec::new();
        }
        let schedule = RunSchedule::of(&self.run.view);
        let mut at = self.current_ends();
        let mut steps = Vec::new();
        for planned in &self.run.planned[self.next..] {
            let need = self.windowed(planned).map(|(_, need)| need);
            let placement = need.and_then(|need| schedule.calendar()?.place(at, need).ok());
            let takes = placement.map_or(Duration::from_secs(work_seconds(planned)), |placement| {
                placement.begin_at.since(at)
            });
            let is_window_wait = need.is_some();
            if !is_window_wait || !takes.is_zero() {
                steps.push(ExpectedStep {
                    planned,
                    at,
                    takes,
                    is_window_wait,
                });
            }
            at = at.plus(takes);
        }
        steps
    }

    pub(super) fn window(&self) -> Option<WindowOutlook> {
        let schedule = RunSchedule::of(&self.run.view);
        let calendar = schedule.calendar()?.clone();
        if let Some((asked, found)) = schedule.awaited_step() {
            return Some(WindowOutlook {
                calendar,
                window: found.window,
                latest_start: Some((asked.step.clone(), found.latest_start)),
            });
        }
        let mut ahead = self.run.planned[self.next..].iter();
        let next = ahead.find_map(|planned| self.windowed(planned));
        let latest_start = next.and_then(|(step, need)| {
            Some((
                step.to_owned(),
                calendar.place(self.now, need).ok()?.latest_start,
            ))
        });
        Some(WindowOutlook {
            window: calendar.first_from(self.now).ok()?,
            calendar,
            latest_start,
        })
    }

    /// For a wait for a window: what it is for, and how long the window must stay open.
    fn windowed(&self, planned: &'a PlannedStep) -> Option<(&'a str, Duration)> {
        let step = planned.awaits_window_to()?;
        let mut placements = self.run.placements.iter();
        let placement = placements.find(|placed| placed.step == step)?.placement;
        Some((step, placement.window.ends.since(placement.latest_start)))
    }

    fn current_ends(&self) -> Timestamp {
        let steps = self.run.at(self.now).steps();
        let work = steps.iter().map(|step| self.work_left_in(step)).max();
        // A timer beside other work is that work's deadline.
        match steps.as_slice() {
            [
                StepView {
                    kind: StepKind::Timer { due_at },
                    ..
                },
            ] => self.now.max(*due_at),
            _ => self.now.plus(work.unwrap_or_default()),
        }
    }

    fn work_left_in(&self, step: &StepView) -> Duration {
        let mut started = self.run.planned[..self.next].iter();
        let planned = started.rfind(|planned| matches_planned(planned, &step.summary));
        let whole = Duration::from_secs(planned.map_or(0, work_seconds));
        let by_clock = whole.saturating_sub(self.now.since(step.started_at));
        // While a rollout is held up, its nodes say what is left.
        let situation = self.run.at(self.now);
        let is_late = situation.cause().is_some() || situation.overdue(step).is_some();
        let by_nodes = situation.rollouts().into_iter().filter_map(|pool| {
            let left = u32::try_from(pool.total.saturating_sub(pool.updated)).ok()?;
            (whole * left).checked_div(u32::try_from(pool.total).ok()?)
        });
        by_nodes.filter(|_| is_late).fold(by_clock, Duration::max)
    }
}

fn work_seconds(step: &PlannedStep) -> u64 {
    if step.awaits_window_to().is_some() {
        0
    } else {
        step.p50_seconds
    }
}
