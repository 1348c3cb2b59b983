//! The gates of hooks that have failed. They hold back no undo step.

use std::pin::Pin;

use windlass_activities::hooks::{HookStep, HookTask, ReadForHook};
use windlass_engine::{RetryPolicy, WorkflowError, WorkflowResult};

use super::{HookEnd, key_of};
use crate::patch::Patch;
use crate::run::Run;

/// How many questions in a row close by themselves. A proxy may pass every read, and drop every
/// write.
const MOST_CLOSED: u32 = 3;

impl Run {
    /// Opens the hook's gate. Returns `Ok` if it is to be tried again.
    pub(super) async fn ask_about_hook(
        &self,
        step: &HookStep,
        asked: &mut u32,
        failure: WorkflowError,
    ) -> WorkflowResult<()> {
        let hook = &step.context.hook;
        // A hook whose gate is open is undone at the close, and that can fail too.
        let gate = if self.state().hooks.asking.contains(hook) {
            format!("undo-hook-{hook}")
        } else {
            format!("hook-{hook}")
        };
        self.state().hooks.asking.push(hook.clone());
        let may_heal = *asked < MOST_CLOSED
            && lacks_only_cluster(step, &failure)
            && self.patched_onward(Patch::UndosAwaitTheCluster);
        let is_cured = may_heal.then(|| self.until_object_answers(step));
        let ask = self.ask_to_retry_until(&gate, asked, failure, is_cured);
        let answer = self.leaving_window_at_close(ask).await;
        self.state().hooks.asking.pop();
        answer
    }

    /// Ends once the object of a hook's patch can be read. That patch may keep the cluster out of its
    /// load balancer, so its revert must not wait for a person who is asleep.
    fn until_object_answers(
        &self,
        undo: &HookStep,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let read = ReadForHook(HookStep { task: HookTask::Start, ..undo.clone() });
        let without_end = RetryPolicy { attempts: u32::MAX, ..RetryPolicy::default() };
        Box::pin(async move {
            // After a refusal the question stands, and a cancel reaches the gate too.
            if self.step(read).retry(without_end).await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }

    /// Opens the gate of each undo step that has failed, until it succeeds or the run ends.
    pub(in crate::run) async fn ask_about_failed_undos(&self) -> WorkflowResult<()> {
        if self.state().hooks.failed_undos.is_empty() {
            return Ok(());
        }
        self.retry_failed_undos().await;
        self.take_deferred()
    }

    /// The same, with a rejection deferred. Boxed, because a gate leads to more undo steps.
    pub(super) fn retry_failed_undos(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            let mut asked = 0;
            while let Some((undo, failure)) = self.next_failed_undo() {
                if let Err(error) = self.ask_about_hook(&undo, &mut asked, failure).await {
                    self.defer(error);
                    continue;
                }
                let key = key_of(&undo.context.hook, &undo.context.step);
                if self.run_hook(undo).await == HookEnd::Done {
                    self.mark_reverted(key);
                }
            }
        })
    }

    /// A run that is ending asks about none. Its error names them.
    fn next_failed_undo(&self) -> Option<(HookStep, WorkflowError)> {
        if self.is_cancelled_for_hooks() || self.state().hooks.deferred.is_some() {
            return None;
        }
        self.state().hooks.failed_undos.pop_front()
    }
}

/// Whether the revert of a patch has failed because the API server did not answer.
fn lacks_only_cluster(step: &HookStep, failure: &WorkflowError) -> bool {
    matches!(step.task, HookTask::Revert(_))
        && matches!(failure, WorkflowError::Activity { error, .. } if error.code == "connection-lost")
}
