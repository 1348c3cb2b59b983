//! Node drain: retries evictions within budgets until the node is empty.

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::drains::evict_pods;

/// Duration of one attempt.
const ATTEMPT: TimeDelta = TimeDelta::seconds(90);
/// Retry interval within an attempt.
const WITHIN: TimeDelta = TimeDelta::seconds(5);
/// Delay between attempts in the first ten minutes.
const SOON: TimeDelta = TimeDelta::minutes(1);
/// Delay between later attempts.
const LATER: TimeDelta = TimeDelta::minutes(5);
/// When attempts back off.
const BACK_OFF_AFTER: TimeDelta = TimeDelta::minutes(10);
/// When the node is reported as degraded; attempts continue.
const GIVE_WARNING: TimeDelta = TimeDelta::hours(1);

/// A drain in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Drain {
    since: DateTime<Utc>,
    attempt: DateTime<Utc>,
    /// The next retry time.
    pub(super) next: DateTime<Utc>,
    /// Whether the node was reported as degraded.
    pub(super) reported: bool,
}

impl Drain {
    pub(super) fn new(now: DateTime<Utc>) -> Self {
        Self { since: now, attempt: now, next: now, reported: false }
    }

    /// Tries to evict the remaining pods; returns whether the node is empty.
    pub(super) fn request_evictions(&mut self, cx: &ReconcileContext<'_>, node: &str) -> bool {
        if evict_pods(cx, node).is_empty() {
            return true;
        }
        self.plan_next(cx.now);
        false
    }

    /// Whether it is time to report the node as degraded.
    pub(super) fn is_overdue(&self, now: DateTime<Utc>) -> bool {
        !self.reported && now - self.since >= GIVE_WARNING
    }

    fn plan_next(&mut self, now: DateTime<Utc>) {
        let long = now - self.since >= GIVE_WARNING;
        if now - self.attempt < ATTEMPT && !long {
            self.next = now + WITHIN;
            return;
        }
        let pause = if now - self.since < BACK_OFF_AFTER { SOON } else { LATER };
        self.next = now + pause;
        self.attempt = self.next;
        if !self.reported {
            // A long back-off must not delay the report.
            self.next = self.next.min(self.since + GIVE_WARNING).max(now + WITHIN);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drain_backs_off_and_reports_degraded_after_an_hour() {
        let start = DateTime::UNIX_EPOCH;
        let mut drain = Drain::new(start);
        let mut asked = vec![];
        while drain.next - start <= TimeDelta::minutes(75) {
            let now = drain.next;
            asked.push((now - start).num_seconds());
            if drain.is_overdue(now) {
                assert_eq!(now - start, GIVE_WARNING);
                drain.reported = true;
            }
            drain.plan_next(now);
        }
        assert!(drain.reported);
        let between = |from, to| asked.iter().filter(|s| (from..to).contains(*s)).count();
        assert_eq!(between(0, 90), 18);
        assert_eq!(between(91, 150), 0);
        assert!(between(600, 900) < between(0, 300));
        assert!(between(3601, 4500) <= 4, "one question an attempt after the report");
    }
}
