//! A preflight makes about a hundred reads, so transient failures are retried individually.

use std::time::Duration;

use windlass_cluster::{CallError, Cluster, classify};
use windlass_engine::{ActivityContext, ActivityError, FailureKind};

/// An API server restarts within 30 seconds. After that the attempt fails and its retry policy
/// applies.
const TRIES: u32 = 5;
/// Caps the delay that a server may request.
const LONGEST_WISH: Duration = Duration::from_secs(10);

/// Errors that can be classified for retries.
pub(super) trait Retryable {
    /// The corresponding activity error.
    fn verdict(&self) -> ActivityError;
}

impl Retryable for CallError {
    fn verdict(&self) -> ActivityError {
        classify(self)
    }
}

impl Retryable for ActivityError {
    fn verdict(&self) -> ActivityError {
        self.clone()
    }
}

/// Retries a read on transient failures. A macro, because a borrowing closure cannot satisfy the
/// lifetimes of a `Send` future.
macro_rules! patiently {
    ($cx:expr, $read:expr) => {{
        let mut tried = 1;
        loop {
            match $read.await {
                Err(error) if crate::preflight::facts::retry::may_pass(&error, tried) => {
                    crate::preflight::facts::retry::pause($cx, &error, tried).await;
                    tried += 1;
                }
                outcome => break outcome,
            }
        }
    }};
}
pub(super) use patiently;

/// Whether a retry may succeed. `Unknown` only arises from writes, and none here changes anything.
pub(super) fn may_pass(error: &impl Retryable, tried: u32) -> bool {
    let verdict = error.verdict();
    tried < TRIES && verdict.kind != FailureKind::Permanent && verdict.code != "unauthorized"
}

/// Backs off before the next try, honoring the server's requested delay.
pub(super) async fn pause(cx: &ActivityContext<Cluster>, error: &impl Retryable, tried: u32) {
    let verdict = error.verdict();
    cx.progress(format!("retrying after: {}", verdict.message));
    let wished = Duration::from_secs(verdict.retry_after_seconds.unwrap_or(0));
    cx.sleep(wished.clamp(Duration::from_secs(1), LONGEST_WISH) * tried).await;
}
