//! Waits for a long enough maintenance window, or for a user's override.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::windows::{Calendar, FindWindow, Placement};
use windlass_engine::{Either, Gate, Timestamp, WorkflowContext, WorkflowError, WorkflowResult};

use super::Run;

/// The signal that lets a step start outside its window.
pub const WINDOW_SIGNAL: &str = "window-override";

/// A user's request to start a step without waiting for its window.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Override {
    /// The target step; overrides for other steps are ignored.
    pub step: String,
    pub reason: String,
}

/// Waits until the step would finish inside a window. Returns the latest start time.
///
/// `name` is the step's name in gates, `what` its description, and `needs` its P90 duration.
/// That grows when the run leaves a window, whose hooks must then run again.
pub(super) async fn in_window(
    ctx: &Run,
    calendar: &Calendar,
    name: &str,
    what: &str,
    needs: impl Fn() -> Duration,
) -> WorkflowResult<Option<Timestamp>> {
    loop {
        let find = find_window(calendar, what, needs());
        let found: Placement = match ctx.run(find.clone()).await {
            Err(WorkflowError::Activity { error, .. }) => {
                // The calendar has run out, which only a person can change.
                let question = format!(
                    "No maintenance window is left. {error}\nApprove to {what} outside of any \
                     window, as soon as the cluster is healthy. Rejecting ends the run."
                );
                let gate = ctx.gate(Gate::new(format!("window-{name}"), question));
                return ctx.wait_at(gate, false).await.map(|_| overridden(ctx));
            }
            outcome => outcome?,
        };
        if found.begin_at <= ctx.now() {
            return Ok(Some(found.latest_start));
        }
        ctx.rest_until(found.begin_at).await?;
        let window = reason_to_wait(what);
        ctx.status(format!("waiting for {window}"));
        // A machine that wakes after the window looks for the next one.
        match ctx
            .race(
                ctx.sleep_until(found.begin_at).because(window),
                ctx.signal::<Override>(WINDOW_SIGNAL),
            )
            .await
        {
            Either::First(slept) => {
                slept?;
                record_if_missed(ctx, &find, found.latest_start).await?;
            }
            Either::Second(signal) => {
                if signal?.step == what {
                    return Ok(overridden(ctx));
                }
            }
        }
    }
}

/// Records that it is too late for a window, if it is.
pub(super) async fn record_if_missed(
    ctx: &WorkflowContext,
    find: &FindWindow,
    latest_start: Timestamp,
) -> WorkflowResult<()> {
    if ctx.now() > latest_start && ctx.patched_onward("missed-windows") {
        ctx.run(find.missed(latest_start)).await?;
    }
    Ok(())
}

/// An override is for that night, and not for a step that is ready only days later.
fn overridden(ctx: &WorkflowContext) -> Option<Timestamp> {
    let expires = ctx.patched_onward("overrides-expire");
    expires.then(|| ctx.now().plus(Duration::from_secs(6 * 3600)))
}

pub(super) fn find_window(calendar: &Calendar, what: &str, needs: Duration) -> FindWindow {
    FindWindow {
        calendar: calendar.clone(),
        step: what.to_owned(),
        need_seconds: needs.as_secs(),
    }
}

/// Describes a step's wait identically in the plan, the run and the history.
pub(crate) fn reason_to_wait(what: &str) -> String {
    format!("the window to {what}")
}
