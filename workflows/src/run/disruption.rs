//! The decision to start something that drains, reboots or interrupts: inside a window, after its
//! checks, and with the run's temporary changes in force. The decision expires.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use windlass_activities::hooks::StageKind;
use windlass_activities::windows::{Calendar, FindWindow};
use windlass_engine::context::ActivityCall;
use windlass_engine::{Activity, ActivityError, Timestamp, WorkflowError, WorkflowResult};

use super::stage::Stage;
use super::window::{find_window, in_window, record_if_missed};
use super::{Boxed, Rank, Run};

/// How long the checks before a disruptive step hold.
const CHECKS_HOLD: Duration = Duration::from_secs(15 * 60);

/// What a window must have beyond a round, for the checks before its first one.
pub(crate) const ROUND_CHECKS: Duration = Duration::from_secs(3 * 60);

type Make<'a> = Box<dyn Fn() -> Boxed<'a, ()> + Send + Sync + 'a>;

/// Call [`Self::ready`], and then run the step that [starts](super::step::Step::starts) it. If too
/// much time passes in between, that step waits for the window and checks again.
pub(crate) struct Disruption<'a> {
    run: &'a Run,
    stage: Stage,
    /// False for a part of another disruption, which has the hooks and the silence.
    is_own_stage: bool,
    /// What its checks take, beyond the usual minute.
    lead: Duration,
    relies_on: Option<(&'static [Rank], Make<'a>)>,
    calendar: Option<&'a Calendar>,
    /// The P90 duration that must fit a window.
    needs: Mutex<Duration>,
    is_renewed: bool,
    check: Box<dyn Fn(bool) -> Boxed<'a, ()> + Send + Sync + 'a>,
    decision: Mutex<Option<Decision>>,
    may_have_begun: AtomicBool,
    /// Because of its hooks.
    windows_missed: AtomicU32,
    has_checked_alerts: AtomicBool,
}

#[derive(Clone, Copy)]
pub(super) struct Decision {
    /// `None` without windows.
    latest_start: Option<Timestamp>,
    checked_at: Timestamp,
    /// How many changes others had undone by then.
    undone: usize,
    /// The worker has refused to start its step.
    is_void: bool,
}

impl Run {
    pub(crate) fn disruption(
        &self,
        name: impl Into<String>,
        what: impl Into<String>,
    ) -> Disruption<'_> {
        Disruption {
            run: self,
            stage: Stage {
                kind: StageKind::Step,
                name: name.into(),
                what: what.into(),
            },
            is_own_stage: true,
            lead: Duration::ZERO,
            relies_on: None,
            calendar: None,
            needs: Mutex::default(),
            is_renewed: true,
            check: Box::new(|_| Box::pin(async { Ok(()) })),
            decision: Mutex::default(),
            may_have_begun: AtomicBool::default(),
            windows_missed: AtomicU32::default(),
            has_checked_alerts: AtomicBool::default(),
        }
    }

    /// Opens a gate if another actor has undone one change for the second time: it will go on.
    async fn judge_undone(&self) -> WorkflowResult<()> {
        let all = self.undone();
        let judged = std::mem::replace(&mut self.state().undone_judged, all.len());
        let is_repeat = |index: usize| all[..index].iter().any(|it| it.key == all[index].key);
        let Some(last) = (judged..all.len()).rfind(|index| is_repeat(*index)) else {
            return Ok(());
        };
        self.state().undone_gates += 1;
        let name = format!("undone-{}", self.state().undone_gates);
        let question = format!(
            "Go on although another actor keeps undoing a change that this run relies on?\nThe \
             last time, {}.\nA running worker restores it each time, but a node may reboot or be \
             replaced in between. Stop that actor, then approve. Rejecting ends the run.",
            all[last].what
        );
        self.ask(name, question).await.map(drop)
    }
}

impl<'a> Disruption<'a> {
    /// It must start early enough to end inside a window, if there is a calendar.
    pub(crate) fn within(mut self, calendar: Option<&'a Calendar>, needs: Duration) -> Self {
        self.calendar = calendar;
        self.needs = Mutex::new(needs);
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

    /// Runs the hooks before it, once it is approved and [ready](Self::ready). Its step does so too,
    /// but only after the changes that it relies on, which a failed hook would leave in place.
    pub(crate) async fn enter(&self) -> WorkflowResult<()> {
        let close = self.close().map(|close| close.plus(self.tail()));
        let is_new = self.is_own_stage && !self.run.has_entered(&self.stage);
        let stage = self.stage();
        let is_late = || self.latest_start().is_some_and(|it| self.run.now() > it);
        let was_late = is_late();
        let is_complete = (self.run.enter(stage.as_ref(), self.latest_start(), close)).await?;
        if !is_complete || is_new && self.has_slow_window_hooks() {
            self.expire();
        }
        let has_missed = !was_late && is_late();
        if has_missed && self.windows_missed.fetch_add(1, Ordering::Relaxed) > 0 {
            let question = format!(
                "Try to {} in the next window? Its hooks have made it miss a window again.\nMake \
                 them faster, then approve. Rejecting ends the run; plan again with a longer \
                 `expect`.",
                self.stage.what
            );
            let gate = format!("slow-hooks-{}", self.name());
            self.run.ask(gate, question).await?;
        }
        Ok(())
    }

    fn stage(&self) -> Option<Stage> {
        let own = self.is_own_stage.then(|| self.stage.clone());
        own.or_else(|| self.run.current_disruption())
    }

    /// Whether its checks would expire only if it is the first in its window. It then always checks
    /// again, so that the steps of a plan don't depend on the time.
    fn has_slow_window_hooks(&self) -> bool {
        let run = self.run;
        let window = run.time_of_hooks_before(StageKind::Window, None);
        let own = run.time_of_hooks_before(self.stage.kind, Some(self.name()));
        self.calendar.is_some() && !window.is_zero() && window + own + ROUND_CHECKS > CHECKS_HOLD
    }

    /// For one of many steps: once the decision has expired, they fail with
    /// [`ActivityError::EXPIRED`] until the caller is [ready](Self::ready) again.
    pub(crate) fn in_rounds(mut self) -> Self {
        self.is_renewed = false;
        self
    }

    pub(crate) fn name(&self) -> &str {
        &self.stage.name
    }

    pub(crate) fn latest_start(&self) -> Option<Timestamp> {
        self.decision()?.latest_start
    }

    /// When the window of the last decision closes, less the time of the hooks at its end.
    pub(crate) fn close(&self) -> Option<Timestamp> {
        Some(self.latest_start()?.plus(self.needs()))
    }

    /// For checks between two rounds, which the caller has just made. The next one `needs` this long.
    pub(crate) fn goes_on(&self, needs: Duration) {
        let close = self.close();
        *self.needs.lock().unwrap_or_else(PoisonError::into_inner) = needs;
        self.set(self.decision().map(|decision| Decision {
            latest_start: close.map(|close| (close.to_datetime() - needs).into()),
            checked_at: self.run.now(),
            ..decision
        }));
    }

    /// What must hold when it starts. `check` is told whether an earlier decision has expired.
    pub(crate) fn checking<F: Future<Output = WorkflowResult<()>> + Send + 'a>(
        mut self,
        check: impl Fn(bool) -> F + Send + Sync + 'a,
    ) -> Self {
        self.check = Box::new(move |again| Box::pin(check(again)));
        self
    }

    /// The changes of these ranks come between the checks and the step. If the decision expires, they
    /// are reverted for the wait, and `make` makes them again.
    pub(crate) fn relying_on<F: Future<Output = WorkflowResult<()>> + Send + 'a>(
        mut self,
        ranks: &'static [Rank],
        make: impl Fn() -> F + Send + Sync + 'a,
    ) -> Self {
        self.relies_on = Some((ranks, Box::new(move || Box::pin(make()))));
        self
    }

    /// Waits for the window and the checks, and for the next window if they took too long. Returns
    /// the latest start.
    pub(crate) async fn ready(&self) -> WorkflowResult<Option<Timestamp>> {
        let latest_start = self.await_window().await?;
        self.ready_by(latest_start).await
    }

    /// The same for a window that is already open.
    pub(crate) async fn ready_by(
        &self,
        latest_start: Option<Timestamp>,
    ) -> WorkflowResult<Option<Timestamp>> {
        Ok(self.decide(latest_start, false).await?.latest_start)
    }

    /// Whether it may start now, for a step that is better left out than made late. Has no checks.
    pub(crate) async fn is_ready_now(&self) -> WorkflowResult<bool> {
        let mut latest_start = None;
        if let Some(calendar) = self.calendar {
            let find = find_window(calendar, &self.stage.what, self.needs());
            match self.run.step(find).await {
                Ok(found) if found.begin_at <= self.run.now() => {
                    latest_start = Some(found.latest_start);
                }
                // The next window is later, or the calendar has run out.
                Ok(_) | Err(WorkflowError::Activity { .. }) => return Ok(false),
                Err(other) => return Err(other),
            }
        }
        self.set(Some(self.decision_now(latest_start)));
        Ok(true)
    }

    /// The window that [`Self::ready`] will wait for; `None` without windows.
    pub(crate) fn window(&self) -> Option<FindWindow> {
        let needs = self.lead() + self.needs() + self.tail();
        Some(find_window(self.calendar?, &self.stage.what, needs))
    }

    /// For checks that the caller has just made itself.
    pub(crate) fn was_checked(&self, latest_start: Option<Timestamp>) {
        self.set(Some(self.decision_now(latest_start)));
    }

    /// For a window and checks of an earlier time. Waits and checks again if they no longer hold.
    pub(crate) async fn ready_since(
        &self,
        latest_start: Option<Timestamp>,
        checked_at: Timestamp,
    ) -> WorkflowResult<()> {
        self.set(Some(Decision {
            checked_at,
            ..self.decision_now(latest_start)
        }));
        self.renew_with_alerts().await.map(drop)
    }

    /// Whether its step has succeeded, or was cancelled in flight.
    pub(crate) fn may_have_begun(&self) -> bool {
        self.may_have_begun.load(Ordering::Relaxed)
    }

    /// Checks that the caller has made itself leave out the alerts. A later part of a disruption
    /// that is under way does not wait for them.
    async fn renew_with_alerts(&self) -> WorkflowResult<Decision> {
        let decision = self.renew().await?;
        let was_checked = self.has_checked_alerts.swap(true, Ordering::Relaxed);
        if was_checked || !self.is_own_stage || self.run.has_entered(&self.stage) {
            return Ok(decision);
        }
        self.run.turn_to(&self.stage).await?;
        Box::pin(self.run.check_alerts(self.name())).await?;
        self.renew().await
    }

    async fn renew(&self) -> WorkflowResult<Decision> {
        loop {
            if self.is_renewed {
                self.run.judge_undone().await?;
            }
            // A step that an earlier build scheduled late is stopped by the worker.
            if let Some(decision) = self.decision().filter(|decision| {
                !decision.is_void
                    && (decision.holds(self.run) || !self.run.patched_onward("decisions-expire"))
            }) {
                return Ok(decision);
            }
            if !self.is_renewed {
                return Err(WorkflowError::Activity {
                    summary: self.stage.what.clone(),
                    error: ActivityError::permanent(ActivityError::EXPIRED, "it is too late"),
                });
            }
            self.run
                .status(format!("checking again: {}", self.stage.what));
            for rank in self.relies_on.iter().flat_map(|(ranks, _)| *ranks) {
                self.run.revert(*rank).await?;
            }
            self.decide(self.await_window().await?, true).await?;
            if let Some((_, make)) = &self.relies_on {
                make().await.inspect_err(|_| self.set(None))?;
            }
        }
    }

    async fn decide(
        &self,
        mut latest_start: Option<Timestamp>,
        mut again: bool,
    ) -> WorkflowResult<Decision> {
        let run = self.run;
        let mut was_slow = false;
        loop {
            let began = run.now();
            if self.is_own_stage {
                run.at_rest((self.check)(again)).await?;
                run.at_rest(Box::pin(run.check_alerts(self.name()))).await?;
                self.has_checked_alerts.store(true, Ordering::Relaxed);
            } else {
                (self.check)(again).await?;
            }
            // Between two rounds, a gate would leave the health checks paused.
            if !self.is_renewed {
                run.judge_undone().await?;
            }
            if latest_start.is_some_and(|latest| run.now() > latest) {
                let what = &self.stage.what;
                run.status(format!(
                    "too late in this window to {what}: waiting for the next one"
                ));
                if let Some((calendar, latest)) = self.calendar.zip(latest_start) {
                    let find = find_window(calendar, what, self.needs());
                    record_if_missed(run, &find, latest).await?;
                }
                latest_start = self.await_window().await?;
            } else if !was_slow
                && run.now().since(began) > CHECKS_HOLD
                && run.patched_onward("decisions-expire")
            {
                // The first of the checks is already too old. If they always take this long, the
                // second round has to do.
                (was_slow, again) = (true, true);
            } else {
                let decision = self.decision_now(latest_start);
                self.set(Some(decision));
                return Ok(decision);
            }
        }
    }

    async fn await_window(&self) -> WorkflowResult<Option<Timestamp>> {
        self.run.take_cancel()?;
        if self.is_own_stage {
            self.run.turn_to(&self.stage).await?;
        }
        let Some(calendar) = self.calendar else {
            return Ok(None);
        };
        let Stage { name, what, .. } = &self.stage;
        // Its own hooks must not cost it a window that a person has opened.
        let is_held_up = !self.run.extras.hooks.is_empty()
            && self.run.has_entered(&self.stage)
            && !self.may_have_begun();
        let latest = self.latest_start();
        if is_held_up && latest.is_some_and(|latest| self.run.now() < latest) {
            return Ok(latest);
        }
        let needs = || self.lead() + self.needs() + self.tail();
        let latest = in_window(self.run, calendar, name, what, needs).await?;
        Ok(latest.map(|latest| latest.plus(self.lead())))
    }

    /// From the opening of a window to its step. Hooks that have run in this window don't count.
    fn lead(&self) -> Duration {
        let run = self.run;
        let is_in_window = run.is_in_window();
        let has_entered = is_in_window && run.has_entered(&self.stage);
        ROUND_CHECKS * u32::from(!self.is_renewed)
            + self.lead
            + run.time_of_hooks_before(StageKind::Window, None) * u32::from(!is_in_window)
            + run.time_of_hooks_before(self.stage.kind, Some(self.name())) * u32::from(!has_entered)
    }

    /// What the hooks after it need of its window.
    fn tail(&self) -> Duration {
        let run = self.run;
        run.time_of_hooks_after(self.stage.kind, Some(self.name()))
            + run.time_of_hooks_after(StageKind::Window, None)
    }

    fn decision_now(&self, latest_start: Option<Timestamp>) -> Decision {
        Decision {
            latest_start,
            checked_at: self.run.now(),
            undone: self.run.undone().len(),
            is_void: false,
        }
    }

    fn needs(&self) -> Duration {
        *self.needs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn decision(&self) -> Option<Decision> {
        *self.decision.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, decision: Option<Decision>) {
        *self.decision.lock().unwrap_or_else(PoisonError::into_inner) = decision;
    }
}

/// A [`Disruption`], as its step sees it.
pub(super) trait Decides: Sync {
    /// The decision under which the step may start now.
    fn current_decision(&self) -> Boxed<'_, Decision>;

    fn expire(&self);

    fn begin(&self);
}

impl Decides for Disruption<'_> {
    fn current_decision(&self) -> Boxed<'_, Decision> {
        Box::pin(async {
            // Hooks take time, and a decision in another window needs that window's hooks.
            loop {
                let decision = self.renew_with_alerts().await?;
                let before = self.run.now();
                self.enter().await?;
                let is_in_time = decision.latest_start.is_none_or(|it| self.run.now() <= it);
                if let Some(stage) = self.stage().filter(|_| is_in_time) {
                    self.run.disturb(&stage).await?;
                }
                let is_void = self.decision().is_some_and(|it| it.is_void);
                if self.run.now() == before && !is_void {
                    return Ok(decision);
                }
            }
        })
    }

    fn expire(&self) {
        self.set(self.decision().map(|decision| Decision {
            is_void: true,
            ..decision
        }));
    }

    fn begin(&self) {
        self.may_have_begun.store(true, Ordering::Relaxed);
        if self.is_own_stage {
            self.run.mark_begun();
        }
    }
}

impl Decision {
    fn holds(&self, run: &Run) -> bool {
        self.latest_start.is_none_or(|latest| run.now() <= latest)
            && run.now().since(self.checked_at) <= CHECKS_HOLD
            && run.undone().len() == self.undone
    }

    /// The workflow's time is that of its last event. Only the worker knows when the step starts.
    pub(super) fn limit<A: Activity>(self, call: ActivityCall<A>) -> ActivityCall<A> {
        let call = call.checked(self.checked_at, CHECKS_HOLD);
        match self.latest_start {
            Some(latest) => call.start_by(latest),
            None => call,
        }
    }
}
