//! API rate limiting: a token bucket on the cluster's clock.

use std::time::Duration;

use parking_lot::Mutex;
use windlass_engine::{Clock, Timestamp};

/// Five calls a second, which is client-go's default rate.
const INTERVAL: Duration = Duration::from_millis(200);
/// The calls that may be made at once. This is kubectl's burst, which fits a plan.
const BURST: u32 = 300;

/// Allows a burst of calls, then a steady rate.
#[derive(Default)]
pub(crate) struct Limiter(Mutex<TokenBucket>);

#[derive(Default)]
struct TokenBucket {
    last_call: Timestamp,
    /// How long after the last call the bucket is full again. It is no date, so that a clock that
    /// is set back delays no call.
    full_after: Duration,
}

impl Limiter {
    /// Returns when a call may be made.
    pub(crate) async fn admit(&self, clock: &dyn Clock) {
        let wait = self.reserve(clock.now());
        if !wait.is_zero() {
            clock.sleep(wait).await;
        }
    }

    /// Takes a token, and returns the wait for it.
    fn reserve(&self, now: Timestamp) -> Duration {
        let mut bucket = self.0.lock();
        let refilled = now.since(bucket.last_call);
        bucket.last_call = now;
        bucket.full_after = bucket.full_after.saturating_sub(refilled) + INTERVAL;
        bucket.full_after.saturating_sub(INTERVAL * BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_passes_at_once_and_the_rest_at_the_steady_rate() {
        let limiter = Limiter::default();
        for (what, second, calls, last_waits) in [
            ("the burst", 9000, 300, 0),
            ("beyond it", 9000, 10, 2),
            ("a second later", 9001, 5, 2),
            ("the clock is set back", 0, 5, 3),
            ("a long rest gives one burst", 5000, 305, 1),
        ] {
            let now = Timestamp::from_micros(second * 1_000_000);
            let longest = (0..calls).map(|_| limiter.reserve(now)).max();
            assert_eq!(longest, Some(Duration::from_secs(last_waits)), "{what}");
        }
    }
}
