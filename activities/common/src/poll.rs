//! Waits for what the shared watches don't show, by looking again and again. For what they do
//! show, use `wait_for`.
//!
//! - [`until_met`] reports findings, slows down, and outlasts an outage of the API. Prefer it.
//! - [`until`] keeps a fixed pause, has a limit of its own, and returns any result.
//! - [`until_clear`] keeps a fixed pause, and only the attempt's timeout limits it.

use std::time::Duration;

use futures::future::BoxFuture;
use windlass_cluster::Cluster;
use windlass_engine::{ActivityContext, ActivityError, FailureKind, RetryPolicy, Timestamp};

use crate::condition::{READING, Reason, Verdict};
use crate::wait::reporter::Reporter;
use crate::wait::{OUTAGE_BUDGET, stale_after};

const LONGEST_PAUSE: Duration = Duration::from_secs(30);
const BACKOFF: RetryPolicy = RetryPolicy::doubling(Duration::from_secs(2), LONGEST_PAUSE);

type Observation<'a> = BoxFuture<'a, Result<Verdict, ActivityError>>;

/// When [`until`] gives up. It is checked after each look, so there is always one look.
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// This long after the poll began.
    After(Duration),
    /// A deadline that several polls share.
    At(Timestamp),
    Looks(u32),
}

/// What one look of [`until`] found.
#[derive(Debug)]
pub enum Look<T> {
    Done(T),
    NotYet {
        /// Reported as progress if the poll goes on.
        why: String,
        /// What the poll returns if this look was its last.
        at_limit: Result<T, ActivityError>,
    },
    /// Like `NotYet`, but reports nothing, and so is no heartbeat.
    Silent {
        at_limit: Result<T, ActivityError>,
    },
}

/// Calls `look` until it is done, fails, or reaches the limit.
pub async fn until<T, F>(
    cx: &ActivityContext<Cluster>,
    pause: Duration,
    limit: Limit,
    look: impl Fn() -> F,
) -> Result<T, ActivityError>
where
    F: Future<Output = Result<Look<T>, ActivityError>>,
{
    let began = cx.now();
    let mut looks = 0;
    loop {
        let (why, at_limit) = match look().await? {
            Look::Done(result) => return Ok(result),
            Look::NotYet { why, at_limit } => (Some(why), at_limit),
            Look::Silent { at_limit } => (None, at_limit),
        };
        looks += 1;
        let is_last = match limit {
            Limit::After(time) => cx.now().since(began) >= time,
            Limit::At(deadline) => cx.now() >= deadline,
            Limit::Looks(most) => looks >= most,
        };
        if is_last {
            return at_limit;
        }
        if let Some(why) = why {
            cx.progress(why);
        }
        cx.sleep(pause).await;
    }
}

/// Calls `obstacle` until it finds none, or fails. Reports each obstacle as progress.
pub async fn until_clear<F>(
    cx: &ActivityContext<Cluster>,
    pause: Duration,
    obstacle: impl Fn() -> F,
) -> Result<(), ActivityError>
where
    F: Future<Output = Result<Option<String>, ActivityError>>,
{
    while let Some(why) = obstacle().await? {
        cx.progress(why);
        cx.sleep(pause).await;
    }
    Ok(())
}

/// Calls `observe` until it is met `samples` times in a row, and returns the evidence. Reports why
/// it waits. A transient error counts as an API outage, and fails the attempt after half an hour.
///
/// ```text
/// poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
/// ```
pub fn until_met<'a>(
    cx: &'a ActivityContext<Cluster>,
    samples: u32,
    observe: &'a (dyn Fn() -> Observation<'a> + Send + Sync),
) -> BoxFuture<'a, Result<String, ActivityError>> {
    Box::pin(async move {
        let mut reporter = Reporter::new(cx);
        let mut pauses = BACKOFF.delays();
        let mut taken = 0;
        let mut failing_since = None;
        let mut looked_at = cx.now();
        loop {
            if cx.now().since(looked_at) > stale_after(cx.world()) {
                // After a sleep, even the same findings have to arrive as a new report.
                reporter.report_progress(READING.to_owned());
            }
            let observed = observe().await;
            looked_at = cx.now();
            let verdict = match observed {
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
                    // Samples are always the longest pause apart.
                    pauses = RetryPolicy { initial: LONGEST_PAUSE, ..BACKOFF }.delays();
                    reporter.report_progress(format!("{evidence}; sample {taken} of {samples}"));
                }
            }
            cx.sleep(pauses.next().unwrap_or(LONGEST_PAUSE)).await;
            reporter.beat();
        }
    })
}

/// How many samples in a row span this time.
pub fn samples_in(time: Duration) -> u32 {
    let pauses = time.as_secs().div_ceil(LONGEST_PAUSE.as_secs());
    u32::try_from(pauses + 1).unwrap_or(u32::MAX)
}

fn is_outage(error: &ActivityError) -> bool {
    error.kind == FailureKind::Transient && error.code != ActivityError::FENCED
}

#[cfg(test)]
mod tests {
    use std::future::{Ready, ready};

    use parking_lot::Mutex;
    use windlass_cluster::testing::{FakeApiServer, attempt};

    use super::*;

    const PAUSE: Duration = Duration::from_secs(10);

    /// Gives the answers in turn, and panics if it is asked once more.
    fn script<T, const N: usize>(answers: [T; N]) -> impl Fn() -> Ready<T> {
        let answers = Mutex::new(answers.into_iter());
        move || ready(answers.lock().next().unwrap())
    }

    fn not_yet(number: u32) -> Look<u32> {
        Look::NotYet { why: format!("look {number}"), at_limit: Ok(number) }
    }

    fn met(evidence: &str) -> Verdict {
        Verdict::Met { evidence: evidence.to_owned() }
    }

    fn outage() -> ActivityError {
        ActivityError::transient("away", "no answer")
    }

    #[tokio::test(start_paused = true)]
    async fn each_limit_returns_the_last_look_without_a_report_or_a_pause() {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        let deadline = attempt(&cluster).0.now().plus(PAUSE * 2);
        for limit in [Limit::At(deadline), Limit::After(PAUSE * 2), Limit::Looks(3)] {
            let (cx, progress) = attempt(&cluster);
            let began = cx.now();
            let looks = script([1, 2, 3].map(not_yet).map(Ok));
            assert_eq!(until(&cx, PAUSE, limit, looks).await, Ok(3), "{limit:?}");
            assert_eq!(*progress.lock(), ["look 1", "look 2"]);
            assert_eq!(cx.now().since(began).as_secs(), 20);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_poll_reports_nothing_and_can_be_done_after_its_limit() {
        let server = FakeApiServer::healthy();
        let (cx, progress) = attempt(&server.cluster().await);
        let looks = script([Ok(Look::Silent { at_limit: Ok(1) }), Ok(Look::Done(2))]);
        assert_eq!(until(&cx, PAUSE, Limit::After(PAUSE / 2), looks).await, Ok(2));
        assert!(progress.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_look_ends_the_poll() {
        let server = FakeApiServer::healthy();
        let (cx, _) = attempt(&server.cluster().await);
        let looks = script([Ok(not_yet(1)), Err(outage())]);
        assert_eq!(until(&cx, PAUSE, Limit::Looks(9), looks).await, Err(outage()));
    }

    #[tokio::test(start_paused = true)]
    async fn an_obstacle_is_reported_until_it_is_gone() {
        let server = FakeApiServer::healthy();
        let (cx, progress) = attempt(&server.cluster().await);
        let obstacles = script([Ok(Some("busy".to_owned())), Ok(None)]);
        assert_eq!(until_clear(&cx, PAUSE, obstacles).await, Ok(()));
        assert_eq!(*progress.lock(), ["busy"]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_starts_the_samples_again() {
        let server = FakeApiServer::healthy();
        let (cx, _) = attempt(&server.cluster().await);
        let observe =
            script([Ok(met("first")), Err(outage()), Ok(met("second")), Ok(met("third"))]);
        let evidence = until_met(&cx, 2, &|| Box::pin(observe())).await;
        assert_eq!(evidence.unwrap(), "third");
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_fails_the_attempt_when_its_budget_is_spent() {
        let server = FakeApiServer::healthy();
        let (cx, _) = attempt(&server.cluster().await);
        let began = cx.now();
        let outcome = until_met(&cx, 1, &|| Box::pin(ready(Err(outage())))).await;
        assert_eq!(outcome, Err(outage()));
        assert!(cx.now().since(began) >= OUTAGE_BUDGET);
    }
}
