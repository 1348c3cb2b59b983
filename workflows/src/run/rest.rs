//! How a stopped run comes to rest: it lifts what keeps the cluster from repairing itself.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use windlass_engine::{Either, WorkflowError, WorkflowResult};

use super::{Boxed, Rank, Run};

/// Temporary changes that keep a cluster from repairing itself, and so must not outlast a stop.
#[derive(Clone)]
pub(crate) struct Hindrance {
    /// False if it has lifted nothing.
    pub(crate) lift: for<'a> fn(&'a Run) -> Boxed<'a, bool>,
    pub(crate) restore: Arc<dyn Fn(Run) -> Boxed<'static, ()> + Send + Sync>,
    /// Whether `lift` can tell from the cluster that the nodes of a disruption are not back.
    pub(crate) sees_reboots: bool,
}

#[derive(Default)]
pub(super) struct RestState {
    hindrance: Option<Hindrance>,
    /// The code that is being polled is inside `resting_at_any_step`.
    steps_rest: bool,
    /// A pause has lifted the hindrance there.
    is_restore_due: bool,
}

impl Run {
    /// Has them lifted while a stop holds up the next disruption, and restored before that begins.
    pub(crate) fn lift_while_stopped(&self, hindrance: Hindrance) {
        self.state().rest.hindrance = Some(hindrance);
        self.forget_due_restore();
    }

    pub(super) async fn lift_hindrance(&self) -> WorkflowResult<bool> {
        let Some(Hindrance { lift, .. }) = self.state().rest.hindrance.clone() else {
            return Ok(false);
        };
        lift(self).await
    }

    pub(super) async fn restore_hindrance(&self) -> WorkflowResult<()> {
        let Some(Hindrance { restore, .. }) = self.state().rest.hindrance.clone() else {
            return Ok(());
        };
        restore(self.clone()).await
    }

    /// Call this where no node is under way. If it has lifted something, it returns after the pause.
    pub(super) async fn rest_if_paused(&self) -> WorkflowResult<()> {
        if self.has_new_pause(0) && self.despite_pause(self.lift_hindrance()).await? {
            self.restore_hindrance().await?;
        }
        Ok(())
    }

    /// For every gate and hook. A stop lifts the hindrance until the `wait` has ended.
    pub(super) async fn wait_at_rest<T>(&self, wait: Boxed<'_, T>) -> WorkflowResult<T> {
        if !self.may_lift_hindrance() {
            return wait.await;
        }
        self.rest_beside(wait, self.stopped()).await
    }

    /// Not while the run reverts its changes, or while nodes may be down in a way that only it knows.
    fn may_lift_hindrance(&self) -> bool {
        let own_outages = [Rank::Power, Rank::Migration];
        if own_outages.iter().any(|it| !self.pending(*it).is_empty()) {
            return false;
        }
        let state = self.state();
        let Some(hindrance) = &state.rest.hindrance else {
            return false;
        };
        let is_reverting = state.reverts_running > 0 || state.hooks.ends_with.is_some();
        !is_reverting && (hindrance.sees_reboots || !state.stages.is_disturbing)
    }

    /// For work that reboots no node, and may wait long for a cluster that needs repair.
    pub(crate) async fn work_at_rest(&self, work: Boxed<'_, ()>) -> WorkflowResult<()> {
        self.rest_beside(work, self.paused()).await
    }

    /// Lifts the hindrance at the `stop`, and restores it after the `wait`.
    async fn rest_beside<T>(
        &self,
        wait: Boxed<'_, T>,
        stop: impl Future<Output = ()>,
    ) -> WorkflowResult<T> {
        let mut wait = Box::pin(self.with_resting_steps(false, wait));
        if let Either::First(done) = self.race(&mut wait, stop).await {
            return done;
        }
        // A gate inside a check must not lift it a second time.
        let Some(hindrance) = self.state().rest.hindrance.take() else {
            return wait.await;
        };
        let lifted = self.despite_pause((hindrance.lift)(self)).await;
        self.state().rest.hindrance = Some(hindrance);
        let has_lifted = lifted?;
        let done = wait.await;
        // A run can go on after a step has failed.
        if has_lifted && matches!(done, Ok(_) | Err(WorkflowError::Activity { .. })) {
            self.restore_hindrance().await?;
        }
        done
    }

    /// Has a pause lift the hindrance at whichever step of `work` it arrives. The next disruption
    /// restores it, so `work` must begin no reboot without a [`Clearance`](super::Clearance).
    pub(crate) async fn resting_at_any_step<F: Future>(&self, work: F) -> F::Output {
        self.with_resting_steps(true, work).await
    }

    /// For work that finds its own way to rest. See the engine's function of this name.
    pub(crate) async fn despite_pause<F: Future>(&self, work: F) -> F::Output {
        let work = self.with_resting_steps(false, Box::pin(work));
        self.ctx.despite_pause(work).await
    }

    /// The setting holds only while `work` is polled, and so not for the tasks beside it.
    async fn with_resting_steps<F: Future>(&self, rest: bool, work: F) -> F::Output {
        let mut work = pin!(work);
        poll_fn(|cx| {
            let was = std::mem::replace(&mut self.state().rest.steps_rest, rest);
            let polled = work.as_mut().poll(cx);
            self.state().rest.steps_rest = was;
            polled
        })
        .await
    }

    /// Awaits a step that starts no disruption. It restores nothing, because the pause would hold
    /// that up, and with it the caller's record of what the step has done.
    pub(super) async fn step_at_rest<T>(
        &self,
        mut step: impl Future<Output = WorkflowResult<T>> + Unpin,
    ) -> WorkflowResult<T> {
        let sees_reboots = self
            .state()
            .rest
            .hindrance
            .as_ref()
            .is_some_and(|it| it.sees_reboots);
        if !sees_reboots || !self.state().rest.steps_rest {
            return step.await;
        }
        if let Either::First(done) = self.race(&mut step, self.paused()).await {
            return done;
        }
        // Set first, since a lift that fails may have done a part of its work.
        let was_due = std::mem::replace(&mut self.state().rest.is_restore_due, true);
        match self.despite_pause(self.lift_hindrance()).await {
            Ok(has_lifted) => self.state().rest.is_restore_due = was_due || has_lifted,
            // As an error of the step, it could have that step repeated.
            Err(error @ WorkflowError::Activity { .. }) => {
                self.notice(format!(
                    "the health checks stayed paused during a pause: {error}"
                ));
            }
            Err(ending) => {
                // A write in flight must end before the reverts. The history has its outcome.
                drop(step.await);
                return Err(ending);
            }
        }
        step.await
    }

    /// Before a disruption: restores what a pause has lifted at an earlier step, if anything.
    pub(crate) async fn restore_if_due(&self) -> WorkflowResult<bool> {
        if !std::mem::take(&mut self.state().rest.is_restore_due) {
            return Ok(false);
        }
        let restored = self.restore_hindrance().await;
        self.state().rest.is_restore_due |= restored.is_err();
        restored.map(|()| true)
    }

    /// The nodes that the run has rebooted itself are back, so the cluster shows all that is under way.
    pub(crate) fn note_own_reboots_over(&self) {
        if let Some(hindrance) = &mut self.state().rest.hindrance {
            hindrance.sees_reboots = true;
        }
    }

    /// The procedure has itself made or lifted the hindrance since.
    pub(crate) fn forget_due_restore(&self) {
        self.state().rest.is_restore_due = false;
    }

    /// This is no command, so use it only in a race with one.
    async fn paused(&self) {
        poll_fn(|_| {
            if self.has_new_pause(0) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }
}
