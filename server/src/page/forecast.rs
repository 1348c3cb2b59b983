//! What a run has still to do, and when: its plan, moved to the present and into its windows.

use std::time::Duration;

use windlass_activities::windows::{Calendar, Window};
use windlass_engine::Timestamp;
use windlass_engine::view::{StepKind, StepView};
use windlass_runner::report::cause::matches_planned;
use windlass_runner::report::schedule::RunSchedule;
use windlass_runner::report::watched::WatchedRun;
use windlass_workflows::{PlacedStep, PlannedStep};

pub(super) struct Forecast<'a> {
    run: &'a WatchedRun,
    now: Timestamp,
    /// The index of the first planned step that has not started.
    next: usize,
}

pub(super) struct ExpectedStep<'a> {
    pub(super) planned: &'a PlannedStep,
    pub(super) at: Timestamp,
    /// Since when it will have waited for its window, and what for.
    pub(super) waits: Option<(Timestamp, &'a str)>,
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
        let sum = |steps: &[PlannedStep]| steps.iter().map(|step| step.p50_seconds).sum::<u64>();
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
        let windowed = self.windowed();
        let mut at = self.current_ends();
        let mut steps = Vec::new();
        for (index, planned) in self.run.planned.iter().enumerate().skip(self.next) {
            let placed = windowed.iter().find(|(first, _)| *first == index);
            let delay = placed.and_then(|(_, placed)| {
                let placement = schedule.calendar()?.place(at, need(placed)).ok()?;
                (placement.begin_at > at).then_some((placement.begin_at, placed.step.as_str()))
            });
            let waits = delay.map(|(_, step)| (at, step));
            at = delay.map_or(at, |(begin_at, _)| begin_at);
            steps.push(ExpectedStep { planned, at, waits });
            at = at.plus(Duration::from_secs(planned.p50_seconds));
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
        let mut windowed = self.windowed().into_iter();
        let next = windowed.find(|(first, _)| *first >= self.next);
        let latest_start = next.and_then(|(_, placed)| {
            let placement = calendar.place(self.now, need(placed)).ok()?;
            Some((placed.step.clone(), placement.latest_start))
        });
        Some(WindowOutlook {
            window: calendar.first_from(self.now).ok()?,
            calendar,
            latest_start,
        })
    }

    /// Each placement, with the index of the planned step that begins it.
    fn windowed(&self) -> Vec<(usize, &'a PlacedStep)> {
        let mut steps = self.run.planned.iter().enumerate();
        let locate = |placed: &'a PlacedStep| {
            // A gate takes no time, and comes before the wait for a window.
            let (index, _) = steps.find(|(_, step)| {
                step.p50_seconds > 0 && step.expected_at >= Some(placed.placement.begin_at)
            })?;
            Some((index, placed))
        };
        self.run.placements.iter().map_while(locate).collect()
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
        Duration::from_secs(planned.map_or(0, |planned| planned.p50_seconds))
            .saturating_sub(self.now.since(step.started_at))
    }
}

fn need(placed: &PlacedStep) -> Duration {
    let placement = &placed.placement;
    placement.window.ends.since(placement.latest_start)
}
