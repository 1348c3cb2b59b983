//! Running an activity without the engine. Use `Survey` to read, and `MakeSafe` to write.

use std::sync::Arc;
use std::time::Duration;

use windlass_activities::card::ClusterActivity;
use windlass_cluster::{Cluster, RereadingClock};
use windlass_engine::{
    ActivityContext, ActivityError, Attempt, Clock, CommandId, FailureKind, RunId,
};

/// A restarting API server is back within 30 s.
const ATTEMPTS: u32 = 7;

/// Caps a server's requested delay, since the user is waiting.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(10);

/// Repeats the activity after a transient failure, so that must be safe. A look tries only once.
pub(crate) async fn run_directly<A: ClusterActivity>(
    cluster: &Arc<Cluster>,
    clock: &Arc<dyn Clock>,
    run: RunId,
    activity: A,
) -> Result<A::Output, ActivityError> {
    let attempt = Attempt { run, command: CommandId(0), number: 1 };
    let quiet = Arc::new(|_: String| {});
    let cx = ActivityContext::new(cluster.clone(), attempt, RereadingClock::around(clock), quiet);
    if cluster.has_silence_limit() {
        return activity.run(cx).await;
    }
    for attempt in 1..ATTEMPTS {
        match activity.clone().run(cx.clone()).await {
            Err(error) if error.kind == FailureKind::Transient && error.code != "unauthorized" => {
                let retry_after = Duration::from_secs(error.retry_after_seconds.unwrap_or(0));
                cx.sleep(retry_after.clamp(Duration::from_secs(1), MAX_RETRY_AFTER) * attempt)
                    .await;
            }
            outcome => return outcome,
        }
    }
    activity.run(cx).await
}
