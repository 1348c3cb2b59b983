//! Waits on a hosted cluster. They poll: its objects lie in a few namespaces and in a second API
//! server, outside the shared watches.

use std::time::Duration;

use futures::future::BoxFuture;
use windlass_cluster::Cluster;
use windlass_engine::{ActivityContext, ActivityError, FailureKind};

use crate::condition::{Reason, Verdict};
use crate::wait::OUTAGE_BUDGET;
use crate::wait::reporter::Reporter;

const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

type Observation<'a> = BoxFuture<'a, Result<Verdict, ActivityError>>;

/// Calls `observe` until it is met `samples` times in a row, and returns the evidence. Reports why
/// it waits. A transient error counts as an API outage, and fails the attempt after half an hour.
///
/// ```text
/// poll(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
/// ```
pub fn poll<'a>(
    cx: &'a ActivityContext<Cluster>,
    samples: u32,
    observe: &'a (dyn Fn() -> Observation<'a> + Send + Sync),
) -> BoxFuture<'a, Result<String, ActivityError>> {
    Box::pin(async move {
        let mut reporter = Reporter::new(cx);
        let mut pause = FIRST_PAUSE;
        let mut taken = 0;
        let mut failing_since = None;
        loop {
            let verdict = match observe().await {
                Ok(verdict) => {
                    failing_since = None;
                    verdict
                }
                Err(error) => {
                    let since = *failing_since.get_or_insert(cx.now());
                    if !is_outage(&error) || cx.now().since(since) >= OUTAGE_BUDGET {
                        return Err(error);
                    }
                    let what = format!("does not answer: {}", error.message);
                    Verdict::not_yet(Reason::waiting("the API server", what).since(Some(since)))
                }
            };
            match verdict {
                Verdict::Failed { code, message } => {
                    return Err(ActivityError::permanent(code, message));
                }
                Verdict::NotYet { reasons } => {
                    taken = 0;
                    reporter.give(&reasons);
                }
                Verdict::Met { evidence } => {
                    taken += 1;
                    if taken >= samples {
                        return Ok(reporter.with_troubles(evidence));
                    }
                    pause = LONGEST_PAUSE;
                    reporter.report_progress(format!("{evidence}; sample {taken} of {samples}"));
                }
            }
            cx.sleep(pause).await;
            reporter.beat();
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    })
}

/// How many samples in a row span this time.
pub(crate) fn samples_in(time: Duration) -> u32 {
    let pauses = time.as_secs().div_ceil(LONGEST_PAUSE.as_secs());
    u32::try_from(pauses + 1).unwrap_or(u32::MAX)
}

fn is_outage(error: &ActivityError) -> bool {
    error.kind == FailureKind::Transient && error.code != ActivityError::FENCED
}
