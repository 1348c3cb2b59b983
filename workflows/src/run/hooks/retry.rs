//! The gates of hooks that have failed. They hold back no undo step.

use std::pin::Pin;

use windlass_activities::hooks::{HookStep, HookTask, ReadForHook};
use windlass_engine::{RetryPolicy, WorkflowError, WorkflowResult};

use super::{HookEnd, key_of};
use crate::patch::Patch;
use crate::run::Run;

/// How often in a row an undo step waits for the API server, before a person is asked. A proxy may
/// pass every read, and drop every write.
const MOST_WAITS: u32 = 3;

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
        let ask = self.ask_to_retry(&gate, asked, failure);
        let answer = self.leaving_window_at_close(ask).await;
        self.state().hooks.asking.pop();
        answer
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
            let (mut asked, mut waits) = (0, 0);
            while let Some((undo, failure)) = self.next_failed_undo() {
                let is_waited_for = waits < MOST_WAITS
                    && lacks_only_cluster(&undo, &failure)
                    && self.patched_onward(Patch::UndosAwaitTheCluster);
                let may_retry = if is_waited_for {
                    waits += 1;
                    self.await_patched_object(&undo).await
                } else {
                    self.ask_about_hook(&undo, &mut asked, failure).await
                };
                if let Err(error) = may_retry {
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

    /// Reads the object of a hook's patch until the API server answers. A patch may keep the cluster
    /// out of its load balancer, which must not wait for a person. The run counts as stuck meanwhile.
    async fn await_patched_object(&self, undo: &HookStep) -> WorkflowResult<()> {
        let read = HookStep {
            task: HookTask::Start,
            ..undo.clone()
        };
        let without_end = RetryPolicy {
            attempts: u32::MAX,
            ..RetryPolicy::default()
        };
        match self.step(ReadForHook(read)).retry(without_end).await {
            // A refusal is an answer too, and the revert meets it next.
            Ok(_) | Err(WorkflowError::Activity { .. }) => Ok(()),
            Err(ending) => Err(ending),
        }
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
fn lacks_only_cluster(undo: &HookStep, failure: &WorkflowError) -> bool {
    matches!(undo.task, HookTask::Revert(_))
        && matches!(failure, WorkflowError::Activity { error, .. } if error.code == "connection-lost")
}
