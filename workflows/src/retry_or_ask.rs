//! Prompts the user when a step fails permanently, instead of leaving a cluster half changed.

use std::future::Future;

use windlass_engine::{Gate, WorkflowContext, WorkflowError, WorkflowResult};

/// Maximum prompts for one step before the run gives up.
const MAX_QUESTIONS: u32 = 20;

/// Runs a step, passing the number of earlier tries. On permanent failure, opens the gate
/// `retry-NAME` with the reason. Approving retries the step; rejecting returns the failure.
pub(crate) async fn retry_or_ask<T, F>(
    ctx: &WorkflowContext,
    name: &str,
    step: impl Fn(u32) -> F,
) -> WorkflowResult<T>
where
    F: Future<Output = WorkflowResult<T>>,
{
    let mut asked = 0;
    loop {
        let outcome = step(asked).await;
        let error = match &outcome {
            Err(WorkflowError::Activity {
                summary,
                error: why,
            }) if asked < MAX_QUESTIONS => format!("{summary}: {why}"),
            Ok(_) | Err(_) => return outcome,
        };
        asked += 1;
        let question = format!(
            "Try this step again? It failed: {error}\nFix the cause, then approve. Rejecting ends \
             the run."
        );
        match ctx.gate(Gate::new(format!("retry-{name}"), question)).await {
            Ok(_) => {}
            Err(WorkflowError::Rejected { .. }) => return Err(WorkflowError::Failed(error)),
            Err(cancelled) => return Err(cancelled),
        }
    }
}
