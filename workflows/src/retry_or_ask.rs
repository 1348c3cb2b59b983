//! Asking a person what to do when a step failed permanently, instead of leaving a cluster half-way.

use std::future::Future;

use windlass_engine::{Gate, WorkflowContext, WorkflowError, WorkflowResult};

/// How often a person is asked about the same step before the run gives up.
const MAX_QUESTIONS: u32 = 20;

/// Does a step, which is told how often it was tried before; if it fails permanently, opens the gate `retry-NAME` with the reason:
/// approved, it is done again, rejected, the failure stands.
pub(crate) async fn retry_or_ask<T, F>(ctx: &WorkflowContext, name: &str, step: impl Fn(u32) -> F) -> WorkflowResult<T>
where
    F: Future<Output = WorkflowResult<T>>,
{
    let mut asked = 0;
    loop {
        let outcome = step(asked).await;
        let error = match &outcome {
            Err(WorkflowError::Activity { summary, error: why }) if asked < MAX_QUESTIONS => format!("{summary}: {why}"),
            Ok(_) | Err(_) => return outcome,
        };
        asked += 1;
        let question = format!("Try this step again? It failed: {error}\nFix the cause, then approve. Rejecting ends the run.");
        match ctx.gate(Gate::new(format!("retry-{name}"), question)).await {
            Ok(_) => {}
            Err(WorkflowError::Rejected { .. }) => return Err(WorkflowError::Failed(error)),
            Err(cancelled) => return Err(cancelled),
        }
    }
}
