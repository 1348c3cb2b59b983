//! API rate limiting: a token bucket on tokio's clock.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

/// Allows a burst of calls, then a steady rate.
#[derive(Debug)]
pub(crate) struct Limiter {
    budget: Option<TokenBucket>,
}

/// An API rate limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CallBudget {
    /// The sustained rate.
    pub per_second: u32,
    /// Calls that may be made at once.
    pub burst: u32,
}

impl CallBudget {
    /// Normal limits for a user's client on a shared API server: client-go's default rate, and
    /// kubectl's burst, which fits a plan without throttling.
    pub const POLITE: Self = Self {
        per_second: 5,
        burst: 300,
    };
}

#[derive(Debug)]
struct TokenBucket {
    interval: Duration,
    burst: Duration,
    /// When the bucket would be full again; a call that finds it further than `burst` ahead has to
    /// wait.
    full_at: Mutex<Instant>,
}

impl Limiter {
    pub(crate) fn new(budget: Option<CallBudget>) -> Self {
        let budget = budget.map(|budget| {
            let interval = Duration::from_secs(1) / budget.per_second.max(1);
            TokenBucket {
                interval,
                burst: interval * budget.burst.max(1),
                full_at: Mutex::new(Instant::now()),
            }
        });
        Self { budget }
    }

    /// Returns when a call may be made.
    pub(crate) async fn admit(&self) {
        if let Some(budget) = &self.budget {
            tokio::time::sleep_until(budget.reserve(Instant::now())).await;
        }
    }
}

impl TokenBucket {
    fn reserve(&self, now: Instant) -> Instant {
        let mut full_at = self
            .full_at
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        *full_at = (*full_at).max(now) + self.interval;
        full_at.checked_sub(self.burst).unwrap_or(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_burst_passes_at_once_and_the_rest_at_the_steady_rate() {
        let check = async |budget, calls: u32, expect: Duration| {
            let limiter = Limiter::new(budget);
            let began = Instant::now();
            for _ in 0..calls {
                limiter.admit().await;
            }
            assert_eq!(began.elapsed(), expect);
        };
        check(None, 1000, Duration::ZERO).await;
        check(Some(CallBudget::POLITE), 300, Duration::ZERO).await;
        check(Some(CallBudget::POLITE), 305, Duration::from_secs(1)).await;
        check(
            Some(CallBudget {
                per_second: 1,
                burst: 1,
            }),
            3,
            Duration::from_secs(2),
        )
        .await;
    }
}
