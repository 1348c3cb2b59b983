//! Repeats a command's read whose connection was lost.
//!
//! The engine retries a step, and records that. A command also reads outside of steps, as `adopt`
//! does in a network outage, and would fail on one closed connection. So a command's own task
//! repeats such reads, by the engine's default policy. The tasks that it spawns do not, because a
//! step or the renewal of a lease has a time limit that a hidden wait would use up.

use std::sync::Arc;
use std::time::Duration;

use windlass_engine::{Clock, RetryPolicy};

use crate::error::{ApiCall, CallError, CallFailure};

type Reporter = Arc<dyn Fn(&CallError) + Send + Sync>;

tokio::task_local! {
    static REPORTER: Option<Reporter>;
}

/// Runs a command, whose lost reads are repeated. `report` is told of each failure before a repeat.
pub fn repeating_lost_reads<F: Future>(
    report: impl Fn(&CallError) + Send + Sync + 'static,
    command: F,
) -> impl Future<Output = F::Output> {
    REPORTER.scope(Some(Arc::new(report)), command)
}

/// For a caller that must learn of each failed read.
pub(crate) fn without_repeats<F: Future>(read: F) -> impl Future<Output = F::Output> {
    REPORTER.scope(None, read)
}

/// Calls `send` until it has an answer, or the next delay would exceed `patience`. A server that
/// has closed a connection may be rebooting, so a refused connection after that is repeated too.
pub(crate) async fn repeat_if_lost<T, F: Future<Output = Result<T, CallFailure>>>(
    call: &ApiCall,
    clock: &dyn Clock,
    patience: Duration,
    send: impl Fn() -> F,
) -> Result<T, CallFailure> {
    let mut outcome = send().await;
    let reporter = REPORTER.try_with(Clone::clone).ok().flatten();
    let Some(report) = reporter.filter(|_| matches!(outcome, Err(CallFailure::Lost(_)))) else {
        return outcome;
    };
    let delays = RetryPolicy::default().delays();
    for delay in delays.take_while(|delay| *delay <= patience) {
        let Err(failure @ (CallFailure::Lost(_) | CallFailure::NotSent(_))) = outcome else {
            break;
        };
        let call = call.clone().into();
        report(&CallError { call, failure });
        clock.sleep(delay).await;
        outcome = send().await;
    }
    outcome
}
