//! A hook that hangs holds back neither a cancellation nor the close of a window.

use std::future::pending;
use std::time::Duration;

use windlass_activities::hooks::{HookAction, HookOutput, HookPoint, HookStep, HookTask};
use windlass_engine::{ActivityError, Effect, Either, Timestamp, WorkflowError, WorkflowResult};

use crate::patch::Patch;
use crate::run::Run;
use crate::run::step::Traced;

/// Never sent. A cancellation does not end a write that is in flight, but it ends this wait.
pub const HOOK_SIGNAL: &str = "hook-cancellation";

/// What a running hook gets after a cancellation. It is less than the engine waits before it checks
/// an interrupted hook, because that check could park the run.
const GRACE: Duration = Duration::from_secs(3);

/// What a cancelled run gives a Job, and at least an undo step: the default timeout of a hook.
const CANCELLED_LIMIT: Duration = Duration::from_mins(10);

enum Overdue {
    WindowClosed,
    Cancelled,
}

impl Run {
    /// In a cancelled run, a step has a short timeout, and does not park the run if it is in doubt.
    pub(super) fn limited_if_cancelled(&self, step: &HookStep) -> HookStep {
        let mut step = step.clone();
        if self.is_cancelled_for_hooks() && self.patched_onward(Patch::CancelLimitsHooks) {
            let limit = limit_after_cancel(&step).as_secs();
            step.work.timeout_seconds = step.work.timeout_seconds.min(limit);
            step.is_optional = true;
        }
        step
    }

    /// Waits for the `call` of a step until that is overdue. The call is only lent to the race, which
    /// would otherwise wait for the outcome of a step that must not happen twice.
    pub(super) async fn stop_when_overdue(
        &self,
        step: &HookStep,
        mut call: Traced<'_, HookOutput>,
    ) -> (WorkflowResult<HookOutput>, bool) {
        let stopped = match self.race(&mut call, self.until_overdue(step)).await {
            Either::First(outcome) => return outcome,
            Either::Second(Overdue::WindowClosed) => Err(WorkflowError::Activity {
                summary: step.summary(),
                error: ActivityError::permanent(
                    "hook-failed",
                    "it had not ended when the window closed",
                ),
            }),
            Either::Second(Overdue::Cancelled) => Ok(HookOutput {
                unfinished: Some(
                    "it was stopped because the run was cancelled, and may not have taken effect"
                        .to_owned(),
                ),
                ..HookOutput::default()
            }),
        };
        // This ends an attempt that is still running.
        drop(call);
        (stopped, true)
    }

    async fn until_overdue(&self, step: &HookStep) -> Overdue {
        let close = self.close_before_timeout(step);
        let outlasts_cancel = step.effect() != Effect::Observe && !self.is_cancelled_for_hooks();
        let is_watched = can_hang(step) && (close.is_some() || outlasts_cancel);
        if !is_watched || !self.patched_onward(Patch::HooksAreStopped) {
            return pending().await;
        }
        if let Some(close) = close {
            let closing = self.sleep_until(close).because("the hook's window to close");
            if closing.await.is_ok() {
                return Overdue::WindowClosed;
            }
        } else {
            while self.signal::<()>(HOOK_SIGNAL).await != Err(WorkflowError::Cancelled) {}
        }
        self.defer(WorkflowError::Cancelled);
        // A run is cancelled only once, so these timers fire. The second counts from a time at which
        // a worker runs, which that of the cancellation may not be.
        let _ = self.sleep(GRACE).because("the hook to end").await;
        if !is_new_work(step) {
            let limit = self.sleep(limit_after_cancel(step));
            let _ = limit.because("the hook to end").await;
        }
        Overdue::Cancelled
    }

    /// The close of the window, if a hook before a stage could hold back undo steps past it.
    fn close_before_timeout(&self, step: &HookStep) -> Option<Timestamp> {
        if step.context.point != HookPoint::Before || self.is_cancelled_for_hooks() {
            return None;
        }
        let now = self.now();
        let timeout = now.plus(Duration::from_secs(step.work.timeout_seconds));
        self.close_with_hooks().filter(|close| (now..timeout).contains(close))
    }
}

/// The other steps are single requests to the API server.
fn can_hang(step: &HookStep) -> bool {
    match step.work.action {
        HookAction::Command(_) | HookAction::Http(_) | HookAction::Wait(_) => true,
        HookAction::Job(_) => step.task == HookTask::AwaitJob,
        HookAction::Patch(_) => false,
    }
}

fn is_new_work(step: &HookStep) -> bool {
    matches!(step.context.point, HookPoint::Before | HookPoint::After)
}

fn limit_after_cancel(step: &HookStep) -> Duration {
    if is_new_work(step) { CANCELLED_LIMIT } else { CANCELLED_LIMIT.max(step.work.expected() * 2) }
}
