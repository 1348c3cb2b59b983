//! Waits for a long enough maintenance window, or for a user's override.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::card::{ClusterActivity as _, OnCluster};
use windlass_activities::windows::{Calendar, FindWindow, Placement};
use windlass_engine::context::ErasedCall;
use windlass_engine::{Either, Gate, Timestamp, WorkflowContext, WorkflowError, WorkflowResult};

use super::reschedule::listed;
use super::stage::Stage;
use super::{Make, Run};
use crate::calendar::CALENDAR_SIGNAL;
use crate::patch::Patch;
use crate::recorded::reason_to_wait;

/// The signal that lets a step start outside its window.
pub const WINDOW_SIGNAL: &str = "window-override";

/// A user's request to start a step without waiting for its window.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Override {
    /// The target step; overrides for other steps are ignored.
    pub step: String,
    pub reason: String,
    /// Earlier builds recorded no time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given_at: Option<Timestamp>,
    /// How often the calendar had been changed by then.
    #[serde(default)]
    pub calendar_changes: usize,
}

/// An override is for that night, and not for a step that is ready only days later.
const OVERRIDE_HOLDS: Duration = Duration::from_secs(6 * 3600);

impl Override {
    /// It may have waited for a worker, or behind a gate. A newer calendar is a newer word.
    fn is_stale(&self, run: &Run) -> bool {
        let is_old = |at: Timestamp| run.now().since(at) > OVERRIDE_HOLDS;
        run.calendar_changes() > self.calendar_changes || self.given_at.is_some_and(is_old)
    }
}

/// A window in which a step may start. The default is that of a run without a calendar, and holds
/// until a person gives it one.
#[derive(Clone, Copy, Default)]
pub(crate) struct Opening {
    latest_start: Option<Timestamp>,
    /// How often the calendar had been changed when it was found.
    calendar_changes: usize,
}

impl Opening {
    pub(super) fn now(run: &Run, latest_start: Option<Timestamp>) -> Self {
        Self {
            latest_start,
            calendar_changes: run.calendar_changes(),
        }
    }

    /// `None` without windows.
    pub(crate) fn latest_start(self) -> Option<Timestamp> {
        self.latest_start
    }

    pub(super) fn until(self, latest_start: Timestamp) -> Self {
        Self {
            latest_start: Some(latest_start),
            ..self
        }
    }

    /// For a step that comes after this much of what the window was found for.
    pub(crate) fn later_by(self, spent: Duration) -> Self {
        Self {
            latest_start: self.latest_start.map(|latest| latest.plus(spent)),
            ..self
        }
    }

    pub(super) fn is_past(self, run: &Run) -> bool {
        self.latest_start.is_some_and(|latest| run.now() > latest)
    }

    /// Whether a person has changed the calendar since.
    pub(crate) fn is_rescheduled(self, run: &Run) -> bool {
        run.calendar_changes() > self.calendar_changes
    }
}

impl Run {
    /// Has the worker refuse a step after its latest start, or after a change of the calendar.
    pub(super) fn in_time(&self, call: ErasedCall, latest_start: Option<Timestamp>) -> ErasedCall {
        let call = call.unless_signalled(CALENDAR_SIGNAL, self.calendar_changes());
        match latest_start {
            Some(latest) => call.start_by(latest),
            None => call,
        }
    }
}

/// A signal that should not wait for the window, and what to do about it.
pub(super) struct News<'a> {
    pub(super) signal: &'static str,
    pub(super) answer: Make<'a>,
}

/// Waits until the stage's step would finish inside a window of the calendar in force.
///
/// `own` is the calendar of the run's input, and `needs` the step's P90 duration. That grows when
/// the run leaves a window, whose hooks must then run again.
pub(super) async fn in_window(
    run: &Run,
    own: Option<&Calendar>,
    Stage { name, what, .. }: &Stage,
    news: Option<&News<'_>>,
    needs: impl Fn() -> Duration,
) -> WorkflowResult<Opening> {
    let mut answered = 0;
    loop {
        if let Some(News { signal, answer }) = news
            && run.unread(signal).len() > answered
        {
            answered = run.unread(signal).len();
            answer().await?;
        }
        let calendar = Box::pin(run.calendar_in_force(own)).await?;
        let asked = Opening::now(run, None);
        let Some(calendar) = calendar else {
            return Ok(asked);
        };
        let find = find_window(&calendar, what, needs());
        let call = run
            .run(OnCluster(find.clone()))
            .timeout(find.limits().timeout);
        let found: Placement = match call.await {
            Err(WorkflowError::Activity { error, .. }) => {
                // The calendar has run out, which only a person can change.
                let question = format!(
                    "No maintenance window is left. {error}\nApprove to {what} outside of any \
                     window, as soon as the cluster is healthy. Rejecting ends the run.{}\n\
                     `windlass reschedule` gives the run other windows.",
                    listed("This also overrides its blackouts", &calendar.blackouts)
                );
                let gate = Gate::new(format!("window-{name}"), question);
                let changes = asked.calendar_changes;
                if run.ask_unless_rescheduled(gate, false, changes).await? {
                    return Ok(overridden(run, asked));
                }
                continue;
            }
            outcome => outcome?,
        };
        if asked.is_rescheduled(run) {
            continue;
        }
        if found.begin_at <= run.now() {
            return Ok(asked.until(found.latest_start));
        }
        run.rest_until(found.begin_at).await?;
        let window = reason_to_wait(what);
        run.status(format!("waiting for {window}"));
        let wait = run.race(
            run.sleep_until(found.begin_at).because(window),
            run.signal::<Override>(WINDOW_SIGNAL),
        );
        let changed = run.more_unread(CALENDAR_SIGNAL, asked.calendar_changes);
        let has_news = async {
            match news {
                Some(news) => run.more_unread(news.signal, answered).await,
                None => std::future::pending().await,
            }
        };
        match run.race(wait, run.race(changed, has_news)).await {
            // A machine that wakes after the window looks for the next one.
            Either::First(Either::First(slept)) => {
                slept?;
                record_if_missed(run, &find, found.latest_start).await?;
            }
            Either::First(Either::Second(signal)) => {
                let wanted = signal?;
                if wanted.is_stale(run) {
                    run.notice(format!(
                        "`resume --now` for the step to {} was ignored: it is older than six hours, \
                         or than the calendar",
                        wanted.step
                    ));
                } else if wanted.step == *what {
                    return Ok(overridden(run, asked));
                }
            }
            Either::Second(_) => {}
        }
    }
}

/// Records that it is too late for a window, if it is.
pub(super) async fn record_if_missed(
    ctx: &WorkflowContext,
    find: &FindWindow,
    latest_start: Timestamp,
) -> WorkflowResult<()> {
    if ctx.now() > latest_start && ctx.patched_onward(Patch::MissedWindows.id()) {
        ctx.run(OnCluster(find.missed(latest_start))).await?;
    }
    Ok(())
}

fn overridden(run: &Run, asked: Opening) -> Opening {
    if run.patched_onward(Patch::OverridesExpire) {
        return asked.until(run.now().plus(OVERRIDE_HOLDS));
    }
    asked
}

pub(super) fn find_window(calendar: &Calendar, what: &str, needs: Duration) -> FindWindow {
    FindWindow {
        calendar: calendar.clone(),
        step: what.to_owned(),
        need_seconds: needs.as_secs(),
    }
}
