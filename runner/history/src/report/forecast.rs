//! What a run has still to do, and when: its plan, moved to the present and into its windows.
//!
//! The live view, `status` and the page all take the end of a run from here.

mod reboots;
mod rolling;

use std::time::Duration;

use windlass_activities::condition::Severity;
use windlass_activities::windows::{Placement, Window};
use windlass_engine::Timestamp;
use windlass_engine::view::{StepKind, StepView};
use windlass_workflows::plan::PoolRounds;
use windlass_workflows::{PlannedStep, options_of};

use crate::local_time;
use crate::report::cause::{Situation, is_watch, matches_planned, released_summary};
use crate::report::rounds::pool_before;
use crate::report::schedule::RunSchedule;
use crate::run::calendar::changed_calendar;
use crate::run::recheck::is_poll;
use crate::run::recorded::is_renewed;
use rolling::RollingPool;

pub use reboots::ExpectedReboots;

/// A step that begins this close to its planned time is on schedule.
const ON_TIME: Duration = Duration::from_secs(60);

/// The end of a run, as every view words it.
pub fn ends_about(at: Timestamp) -> String {
    format!("ends about {}", local_time::moment(at))
}

/// A run's estimated completion, based on its plan.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimeRemaining {
    /// No estimate is available.
    Unknown,
    /// The expected end, with every wait for a window.
    Ends(Timestamp),
    /// A step is overdue by this much, so its end is unknown.
    Overdue(Duration),
}

impl Situation<'_> {
    pub fn time_remaining(&self) -> TimeRemaining {
        if self.planned.is_empty() || self.view.status().is_end() {
            return TimeRemaining::Unknown;
        }
        if let Some(late) = self.steps().into_iter().filter_map(|step| self.overdue(step)).max() {
            return TimeRemaining::Overdue(late);
        }
        // There is no estimate until the problem is fixed.
        if self.cause().is_some_and(|cause| cause.severity == Severity::Problem)
            || self.view.current().any(is_poll)
        {
            return TimeRemaining::Unknown;
        }
        let forecast = Forecast::of(*self);
        forecast
            .ends()
            .filter(|end| forecast.holds_until(*end))
            .map_or(TimeRemaining::Unknown, TimeRemaining::Ends)
    }
}

/// It assumes that each step takes its median time, and that every gate is approved at once.
pub struct Forecast<'a> {
    run: Situation<'a>,
    schedule: RunSchedule,
    is_rescheduled: bool,
    rolling: Option<RollingPool>,
    /// The index of the first planned step that has not started.
    next: usize,
    /// When a freeze ends, or else now. `None` under one without an end: nothing has a time then.
    earliest: Option<Timestamp>,
}

pub struct ExpectedStep<'a> {
    pub planned: &'a PlannedStep,
    pub at: Timestamp,
    /// Until the next step, with any wait for a window.
    pub takes: Duration,
    pub is_window_wait: bool,
}

/// The window that matters next.
pub struct WindowOutlook {
    pub window: Window,
    /// The next step that must fit into a window, and the last moment at which it does.
    pub latest_start: Option<(String, Timestamp)>,
}

impl<'a> Forecast<'a> {
    pub fn of(run: Situation<'a>) -> Self {
        let rolling = RollingPool::of(&run);
        let next = match &rolling {
            Some(pool) => pool.step + 1,
            None => run.planned.len() - run.ahead().len(),
        };
        let earliest = match run.freeze() {
            Some(freeze) => freeze.until.map(Timestamp::from),
            None => Some(run.now),
        };
        Self {
            earliest,
            run,
            schedule: RunSchedule::of(run.view),
            is_rescheduled: changed_calendar(&run.view.state).is_some(),
            rolling,
            next,
        }
    }

    /// It waits for the freeze that holds the run, but knows no other that begins before `end`.
    pub(super) fn holds_until(&self, end: Timestamp) -> bool {
        self.earliest.is_some_and(|from| self.run.is_clear_between(from, end))
    }

    /// What is left under a freeze. Its times are not to be shown.
    pub fn if_lifted_now(run: Situation<'a>) -> Self {
        Self::of(Situation { stops: &[], ..run })
    }

    /// The planned steps that can begin in this window if each takes half its median time. A real
    /// hop is often that fast, and the run then goes on with the next step that fits.
    pub(super) fn steps_if_fast(&self, window: Window) -> Vec<ExpectedStep<'a>> {
        let from = self.run.now.max(window.begins);
        let Some(current_ends) = self.current_ends() else {
            return Vec::new();
        };
        let mut at = from.plus(current_ends.since(from) / 2);
        let mut steps = Vec::new();
        for planned in self.run.planned.iter().skip(self.next) {
            let mut takes = Duration::from_secs(work_seconds(planned) / 2);
            let need = self.windowed(planned).map(|(_, need)| need);
            let is_window_wait = need.is_some_and(|need| at.plus(need) > window.ends);
            if is_window_wait {
                takes = window.ends.since(at);
            }
            steps.push(ExpectedStep { planned, at, takes, is_window_wait });
            at = at.plus(takes);
        }
        steps
    }

    /// Whether a pool has begun its rounds, and not ended them.
    pub(super) fn is_rolling(&self) -> bool {
        self.rolling.is_some()
    }

    /// The planned steps that are still to come. Between two rounds, the pool's rounds are among them.
    pub fn ahead(&self) -> &'a [PlannedStep] {
        let is_in_round = self.run.view.current().any(|it| pool_before(it).is_some());
        match &self.rolling {
            Some(pool) if !is_in_round => &self.run.planned[pool.step..],
            Some(_) | None => self.run.ahead(),
        }
    }

    /// How many planned steps have started.
    pub fn reached(&self) -> usize {
        self.next
    }

    /// The planned seconds of work that are behind the run, and those of the whole plan.
    pub fn work(&self) -> (u64, u64) {
        let sum = |steps: &[PlannedStep]| steps.iter().map(work_seconds).sum::<u64>();
        let current = self.run.view.current();
        let under_way: Duration = match &self.rolling {
            Some(pool) => pool.work_left(&self.run.planned[pool.step]),
            None => current.map(|step| self.work_left_in(step)).sum(),
        };
        let started = sum(&self.run.planned[..self.next]);
        let done = started.saturating_sub(under_way.as_secs());
        (done, sum(self.run.planned))
    }

    /// When the run ends; `None` without a plan, and if the windows run out first.
    pub fn ends(&self) -> Option<Timestamp> {
        self.walk(&mut Vec::new())
    }

    /// The steps to come, as far as there are windows for them.
    pub fn steps(&self) -> Vec<ExpectedStep<'a>> {
        let mut steps = Vec::new();
        self.walk(&mut steps);
        steps
    }

    fn walk(&self, steps: &mut Vec<ExpectedStep<'a>>) -> Option<Timestamp> {
        let state = &self.run.view.state;
        if state.ended.is_some() || state.cancelling || self.run.planned.is_empty() {
            return None;
        }
        let mut at = self.current_ends()?;
        for (index, planned) in self.run.planned.iter().enumerate().skip(self.next) {
            let ends = self.end_of(planned, self.run.planned.get(index + 1), at)?;
            let is_window_wait = planned.awaits_window_to().is_some();
            let takes = if planned.is_gate() { Duration::ZERO } else { ends.since(at) };
            if !is_window_wait || takes > ON_TIME {
                steps.push(ExpectedStep { planned, at, takes, is_window_wait });
            }
            at = ends;
        }
        Some(at)
    }

    /// When `next` begins, if `step` begins `at`.
    fn end_of(
        &self,
        step: &PlannedStep,
        next: Option<&PlannedStep>,
        at: Timestamp,
    ) -> Option<Timestamp> {
        let work = Duration::from_secs(work_seconds(step));
        let until = next.map_or(step.expected_end(), |next| next.expected_at);
        let span = step.expected_at.zip(until);
        // So a run that keeps to its plan shows the very date that was approved.
        if !self.is_rescheduled && span.is_some_and(|(from, _)| is_close(from, at)) {
            return until;
        }
        if let Some((rounds, calendar)) = self.rounds(step).zip(self.schedule.calendar()) {
            return rounds.ends(calendar, at);
        }
        if let Some((_, need)) = self.windowed(step) {
            return self.next_start(at, need);
        }
        let Some((from, until)) = span else {
            return Some(at.plus(work));
        };
        // The plan has no step for a second wait for a window, nor for a soak time: both are gaps.
        let awaited = self
            .placements()
            .find(|it| from.plus(work) < it.window.begins && is_close(it.window.begins, until));
        match awaited {
            Some(placement) => self.next_start(at.plus(work), need_of(placement)),
            None if step.is_in_rounds() => Some(at.plus(work)),
            None => Some(at.plus(until.since(from))),
        }
    }

    fn next_start(&self, at: Timestamp, need: Duration) -> Option<Timestamp> {
        match self.schedule.calendar() {
            Some(calendar) => Some(calendar.place(at, need).ok()?.begin_at),
            None => Some(at),
        }
    }

    pub fn window(&self) -> Option<WindowOutlook> {
        let schedule = &self.schedule;
        let calendar = schedule.calendar().filter(|_| self.run.freeze().is_none())?;
        let next = self.next_placement();
        let window = match (schedule.awaited_step(), next) {
            (Some(_), Some((_, placement))) => placement.window,
            (_, _) => calendar.first_from(self.run.now).ok()?,
        };
        Some(WindowOutlook {
            window,
            latest_start: next.map(|(step, it)| (step.to_owned(), it.latest_start)),
        })
    }

    /// The next step that needs a window, and its place when the run gets to it.
    pub(super) fn next_placement(&self) -> Option<(&str, Placement)> {
        self.next_placements().next()
    }

    /// The same for all steps to come, as far as there are windows.
    fn next_placements(&self) -> impl Iterator<Item = (&str, Placement)> {
        let awaited = self.schedule.awaited_step().map(|(asked, _)| asked.step.as_str());
        let awaited = awaited.zip(self.schedule.next_placement(self.run.now));
        let mut next = self.current_ends();
        let ahead = self.run.planned.iter().enumerate().skip(self.next);
        awaited.into_iter().chain(ahead.filter_map(move |(index, planned)| {
            let at = next?;
            next = self.end_of(planned, self.run.planned.get(index + 1), at);
            let (step, need) = self.windowed(planned)?;
            Some((step, self.schedule.calendar()?.place(at, need).ok()?))
        }))
    }

    /// How much of a window the next planned wait for one needs.
    pub(crate) fn next_window_need(&self) -> Option<Duration> {
        let mut ahead = self.run.planned.iter().skip(self.next);
        ahead.find_map(|planned| Some(self.windowed(planned)?.1))
    }

    /// For a wait for a window: what it is for, and how long the window must stay open.
    fn windowed<'s>(&self, planned: &'s PlannedStep) -> Option<(&'s str, Duration)> {
        let step = planned.awaits_window_to()?;
        let named = self.run.placements.iter().find(|it| it.step == step);
        let need = match named {
            Some(placed) => need_of(placed.placement),
            None => self.need_after(planned),
        };
        Some((step, need))
    }

    fn placements(&self) -> impl Iterator<Item = Placement> {
        self.run.placements.iter().map(|placed| placed.placement)
    }

    /// A pool is placed night by night, under other names than its steps.
    fn need_after(&self, planned: &PlannedStep) -> Duration {
        let next = self.placements().find(|it| Some(it.begin_at) >= planned.expected_at);
        next.map_or_default(need_of)
    }

    fn rounds(&self, planned: &PlannedStep) -> Option<PoolRounds> {
        if !planned.is_in_rounds() {
            return None;
        }
        let state = &self.run.view.state;
        let options = options_of(&state.workflow, &state.input)?;
        Some(PoolRounds::of_step(&options, planned.p50_seconds, self.need_after(planned)))
    }

    /// When the first planned step that has not started can begin.
    fn current_ends(&self) -> Option<Timestamp> {
        let earliest = self.earliest?;
        let opens = match self.schedule.awaited_step() {
            Some(_) => Some(self.schedule.next_placement(earliest)?.begin_at),
            None => None,
        };
        if let Some((rounds, begins, is_in_windows)) = self.rest_of_rounds() {
            return match self.schedule.calendar().filter(|_| is_in_windows) {
                Some(calendar) => rounds.ends(calendar, begins),
                None => Some(begins.plus(rounds.node * rounds.count)),
            };
        }
        let ends = opens.unwrap_or_else(|| self.open_steps_end()).max(earliest);
        match self.window_lost_to_freeze() {
            Some(need) => self.next_start(ends, need),
            None => Some(ends),
        }
    }

    /// How much of a window the run needs after a freeze that has come between the search for a
    /// window and the work in it.
    fn window_lost_to_freeze(&self) -> Option<Duration> {
        self.run.freeze()?;
        let mut started = self.run.planned[..self.next].iter();
        let last = started
            .rfind(|it| it.awaits_window_to().is_some() || it.is_hop() || it.pool.is_some())?;
        Some(self.windowed(last)?.1)
    }

    /// Of a pool that has begun: its rounds to come, their start, and whether they keep to windows.
    fn rest_of_rounds(&self) -> Option<(PoolRounds, Timestamp, bool)> {
        let (pool, earliest) = self.rolling.as_ref().zip(self.earliest)?;
        let planned = self.rounds(&self.run.planned[pool.step])?;
        let opens = self.schedule.next_placement(earliest);
        let from = opens.map_or(earliest, |it| it.begin_at.max(earliest));
        let (rounds, begins) = pool.rest(planned, from);
        let calendar = self.schedule.calendar();
        let is_in_windows = opens.is_some() || calendar.is_some_and(|it| pool.keeps_to(it));
        Some((rounds, begins, is_in_windows))
    }

    fn open_steps_end(&self) -> Timestamp {
        let mut steps = self.run.steps();
        steps.retain(|step| !is_watch(step) && !is_renewed(step));
        let work = steps.iter().map(|step| self.work_left_in(step)).max();
        // A timer beside other work is that work's deadline.
        match steps.as_slice() {
            [StepView { kind: StepKind::Timer { due_at }, .. }] => self.run.now.max(*due_at),
            _ => self.run.now.plus(work.unwrap_or_default()),
        }
    }

    fn work_left_in(&self, step: &StepView) -> Duration {
        let mut started = self.run.planned[..self.next].iter();
        let summary = released_summary(step);
        let planned = started.rfind(|planned| matches_planned(planned, &summary));
        let whole = Duration::from_secs(planned.map_or(0, work_seconds));
        let by_clock = whole.saturating_sub(self.run.now.since(step.started_at));
        // While a rollout is held up, its nodes say what is left.
        let situation = &self.run;
        let is_late = situation.cause().is_some() || situation.overdue(step).is_some();
        let by_nodes = situation.rollouts().into_iter().filter_map(|pool| {
            let left = u32::try_from(pool.total.saturating_sub(pool.updated)).ok()?;
            (whole * left).checked_div(u32::try_from(pool.total).ok()?)
        });
        by_nodes.filter(|_| is_late).fold(by_clock, Duration::max)
    }
}

fn work_seconds(step: &PlannedStep) -> u64 {
    if step.awaits_window_to().is_some() { 0 } else { step.p50_seconds }
}

fn need_of(placement: Placement) -> Duration {
    placement.window.ends.since(placement.latest_start)
}

fn is_close(one: Timestamp, other: Timestamp) -> bool {
    one.since(other).max(other.since(one)) < ON_TIME
}
