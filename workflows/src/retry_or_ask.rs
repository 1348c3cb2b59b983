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
        let error = match step(asked).await {
            Ok(done) => return Ok(done),
            Err(error) => error,
        };
        ask_to_retry(ctx, name, &mut asked, error).await?;
    }
}

/// The same for a step that has failed. Returns `Ok` if it is to be tried again.
pub(crate) async fn ask_to_retry(
    ctx: &WorkflowContext,
    name: &str,
    asked: &mut u32,
    failure: WorkflowError,
) -> WorkflowResult<()> {
    if !matches!(failure, WorkflowError::Activity { .. }) || *asked >= MAX_QUESTIONS {
        return Err(failure);
    }
    *asked += 1;
    let question = format!(
        "Try this step again? It failed: {failure}\nFix the cause, then approve. Rejecting ends \
         the run."
    );
    match ctx.gate(Gate::new(format!("retry-{name}"), question)).await {
        Ok(_) => Ok(()),
        Err(WorkflowError::Rejected { .. }) => Err(WorkflowError::Failed(failure.to_string())),
        Err(cancelled) => Err(cancelled),
    }
}
