//! Describes something that drains, reboots or interrupts: its window, its checks, and the temporary
//! changes that it relies on.

use std::time::Duration;

use windlass_activities::hooks::StageKind;
use windlass_activities::windows::{Calendar, FindWindow};
use windlass_engine::{WorkflowError, WorkflowResult};

use super::stage::Stage;
use super::window::{News, Opening, find_window};
use super::{Boxed, Make, Precondition, Rank, Run};

/// How long the checks before a disruptive step hold.
pub const CHECKS_HOLD: Duration = Duration::from_mins(15);

/// What a window must have beyond a round, for the checks before its first one.
pub(crate) const ROUND_CHECKS: Duration = Duration::from_mins(3);

type Check<'a> = Box<dyn Fn(bool) -> Boxed<'a, ()> + Send + Sync + 'a>;

/// It has no state. `ready` turns it into the `Clearance` that its step needs.
pub struct Disruption<'a> {
    pub(super) run: &'a Run,
    pub(super) stage: Stage,
    /// False for a part of another disruption, which has the hooks and the silence.
    pub(super) is_own_stage: bool,
    /// What its checks take, beyond the usual minute.
    lead: Duration,
    pub(super) relies_on: Option<Reliance<'a>>,
    /// Whether it keeps to the run's calendar, also to one that the run gets later.
    pub(super) needs_window: bool,
    /// That of the run's input.
    pub(super) calendar: Option<&'a Calendar>,
    /// The P90 duration that must fit a window.
    pub(super) needs: Duration,
    /// What it needs according to its latest checks, if they can change that.
    pub(super) needs_now: Option<Box<dyn Fn() -> Duration + Send + Sync + 'a>>,
    pub(super) is_in_rounds: bool,
    pub(super) precondition: Precondition,
    pub(super) check: Option<Check<'a>>,
    pub(super) news: Option<News<'a>>,
}

/// The temporary changes that must be in force when a disruption starts.
pub(super) struct Reliance<'a> {
    /// They are reverted while the run waits for a new clearance.
    pub(super) ranks: &'static [Rank],
    /// Makes them again after that wait.
    pub(super) make: Make<'a>,
}

impl Run {
    /// Describes work that drains, reboots or interrupts. `name` is its name for hooks and gates.
    pub fn disruption(
        &self,
        name: impl Into<String>,
        what: impl Into<String>,
        precondition: impl Into<Precondition>,
    ) -> Disruption<'_> {
        Disruption {
            run: self,
            stage: Stage { kind: StageKind::Step, name: name.into(), what: what.into() },
            is_own_stage: true,
            lead: Duration::ZERO,
            relies_on: None,
            needs_window: false,
            calendar: None,
            needs: Duration::ZERO,
            needs_now: None,
            is_in_rounds: false,
            precondition: precondition.into(),
            check: None,
            news: None,
        }
    }
}

impl<'a> Disruption<'a> {
    /// It must start early enough to end inside a window, if there is a calendar.
    pub(crate) fn within(mut self, calendar: Option<&'a Calendar>, needs: Duration) -> Self {
        self.needs_window = true;
        self.calendar = calendar;
        self.needs = needs;
        self
    }

    /// For work that can grow while the run waits. After each round of checks, the window must fit
    /// what `needs` returns then.
    pub(crate) fn needing(mut self, needs: impl Fn() -> Duration + Send + Sync + 'a) -> Self {
        self.needs_now = Some(Box::new(needs));
        self
    }

    /// Says which hooks surround it.
    pub(crate) fn of_kind(mut self, kind: StageKind) -> Self {
        self.stage.kind = kind;
        self
    }

    /// For a step that belongs to the last disruption, or repairs it: no stage of its own.
    pub(crate) fn aside(mut self) -> Self {
        self.is_own_stage = false;
        self
    }

    /// Its checks take this long, which a window must have on top.
    pub(crate) fn with_lead(mut self, lead: Duration) -> Self {
        self.lead = lead;
        self
    }

    /// For one of many steps: once the clearance has expired, they fail with
    /// [`EXPIRED`](windlass_engine::ActivityError::EXPIRED) until the caller
    /// renews it.
    pub(crate) fn in_rounds(mut self) -> Self {
        self.is_in_rounds = true;
        self
    }

    /// What must hold when it starts, besides its precondition. `check` is told whether an earlier
    /// clearance has expired. Unless it rechecks the disruption's subject itself, that follows it.
    pub(crate) fn checking<F: Future<Output = WorkflowResult<()>> + Send + 'a>(
        mut self,
        check: impl Fn(bool) -> F + Send + Sync + 'a,
    ) -> Self {
        self.check = Some(Box::new(move |again| Box::pin(check(again))));
        self
    }

    /// The changes of these ranks come between the checks and the step. If the clearance expires,
    /// they are reverted for the wait, and `make` makes them again.
    pub(crate) fn relying_on<F: Future<Output = WorkflowResult<()>> + Send + 'a>(
        mut self,
        ranks: &'static [Rank],
        make: impl Fn() -> F + Send + Sync + 'a,
    ) -> Self {
        let make: Make<'a> = Box::new(move || Box::pin(make()));
        self.relies_on = Some(Reliance { ranks, make });
        self
    }

    /// If the run has got this signal, `answer` interrupts the wait for a window.
    pub(crate) fn answering<F: Future<Output = WorkflowResult<()>> + Send + 'a>(
        mut self,
        signal: &'static str,
        answer: impl Fn() -> F + Send + Sync + 'a,
    ) -> Self {
        let answer: Make<'a> = Box::new(move || Box::pin(answer()));
        self.news = Some(News { signal, answer });
        self
    }

    /// The window in which it could start now, for a step that is better left out than made late.
    pub(crate) async fn open_window(&self) -> WorkflowResult<Option<Opening>> {
        let run = self.run;
        if !run.has_judged_calendar() {
            return Ok(None);
        }
        let Some(calendar) = self.accepted_calendar() else {
            return Ok(Opening::now(run).before_freezes(run, self.needs));
        };
        let asked = Opening::now(run);
        let find = find_window(&calendar, &self.stage.what, self.needs);
        match run.step(find).await {
            Ok(found) if found.begin_at <= run.now() => {
                let opening = asked.until(found.latest_start);
                Ok(opening.before_freezes(run, self.needs))
            }
            // The next window is later, or the calendar has run out.
            Ok(_) | Err(WorkflowError::Activity { .. }) => Ok(None),
            Err(other) => Err(other),
        }
    }

    pub(super) fn run_checks(&self, again: bool) -> Boxed<'a, ()> {
        match &self.check {
            Some(check) => check(again),
            None => Box::pin(async { Ok(()) }),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.stage.name
    }

    /// The window that [`Self::ready`] will wait for; `None` without windows.
    pub(crate) fn window(&self) -> Option<FindWindow> {
        let needs = self.needs + self.overhead();
        let calendar = self.accepted_calendar()?;
        Some(find_window(&calendar, &self.stage.what, needs))
    }

    /// What it takes of a window besides its step.
    pub(crate) fn overhead(&self) -> Duration {
        self.lead() + self.tail()
    }

    /// Whether the run has changes to revert if it is paused before the step.
    pub(super) fn rests_at_pause(&self) -> bool {
        self.is_in_rounds || self.relies_on.is_some() || self.stage.kind == StageKind::Pool
    }

    pub(super) fn accepted_calendar(&self) -> Option<Calendar> {
        if !self.needs_window {
            return None;
        }
        self.run.accepted_calendar(self.calendar)
    }

    /// The stage whose hooks surround its step.
    pub(super) fn surrounding_stage(&self) -> Option<Stage> {
        if self.is_own_stage {
            return Some(self.stage.clone());
        }
        self.run.current_disruption()
    }

    /// Whether its checks would expire only if it is the first in its window. It then always checks
    /// again, so that the steps of a plan don't depend on the time.
    pub(super) fn has_slow_window_hooks(&self) -> bool {
        let run = self.run;
        let window = run.time_of_hooks_before(StageKind::Window, None);
        let own = run.time_of_hooks_before(self.stage.kind, Some(self.name()));
        let is_slow = !window.is_zero() && window + own + ROUND_CHECKS > CHECKS_HOLD;
        is_slow && self.accepted_calendar().is_some()
    }

    /// From the opening of a window to its step. Hooks that have run in this window don't count.
    pub(super) fn lead(&self) -> Duration {
        let run = self.run;
        let mut lead = self.lead;
        if self.is_in_rounds {
            lead += ROUND_CHECKS;
        }
        if !run.is_in_window() {
            lead += run.time_of_hooks_before(StageKind::Window, None);
        }
        if !run.is_in_window() || !run.has_entered(&self.stage) {
            lead += run.time_of_hooks_before(self.stage.kind, Some(self.name()));
        }
        lead
    }

    /// What the hooks after it need of its window.
    pub(super) fn tail(&self) -> Duration {
        let run = self.run;
        run.time_of_hooks_after(self.stage.kind, Some(self.name()))
            + run.time_of_hooks_after(StageKind::Window, None)
    }
}
