//! Retry delays. The only use of `backoff`, as a calculator.
//!
//! Its clock is manual and its randomness off, so the schedule is pure. Our own jitter is seeded by
//! run, command and attempt, and the resulting due time is journaled.

use std::time::{Duration, Instant};

use backoff::backoff::Backoff;
use backoff::exponential::ExponentialBackoff;

use crate::activity::Attempt;

/// The attempt limit and backoff for transient failures.
///
/// The default is 10 attempts, 2 s apart at first, then twice as long each time up to 5 min.
///
/// ```
/// # use {std::time::Duration, windlass_engine::RetryPolicy};
/// let quick = RetryPolicy { initial: Duration::from_millis(100), attempts: 5, ..RetryPolicy::default() };
/// ```
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct RetryPolicy {
    /// The delay after the first failure.
    pub initial: Duration,
    /// The multiplier for each further delay.
    pub factor: f64,
    /// The maximum delay, before jitter.
    pub longest: Duration,
    /// How many attempts are made before the run parks, or the step
    /// [fails](crate::context::StepCall::fail_when_exhausted). An attempt that a crash cut off does
    /// not count.
    pub attempts: u32,
}

/// Maximum fraction added to each delay, so that runs don't all retry at once.
const JITTER: f64 = 0.1;

impl Default for RetryPolicy {
    /// Ten attempts over about 15 minutes: enough for a server to reboot.
    fn default() -> Self {
        Self {
            initial: Duration::from_secs(2),
            factor: 2.0,
            longest: Duration::from_secs(300),
            attempts: 10,
        }
    }
}

impl RetryPolicy {
    /// One attempt and no more.
    pub const NEVER: Self =
        Self { initial: Duration::ZERO, factor: 1.0, longest: Duration::ZERO, attempts: 1 };

    /// Delays that double from `initial` up to `longest`, with no practical limit on attempts.
    pub const fn doubling(initial: Duration, longest: Duration) -> Self {
        Self { initial, factor: 2.0, longest, attempts: u32::MAX }
    }

    /// The delay before the attempt after `attempt` failed `failures` times in a row; `None` when
    /// it is time to park.
    pub fn delay(&self, attempt: Attempt, failures: u32) -> Option<Duration> {
        if failures >= self.attempts {
            return None;
        }
        let base = self.delay_after(failures);
        Some(base + base.mul_f64(JITTER * unit_interval(attempt)))
    }

    /// The delays between all attempts, without jitter, for a caller outside a workflow.
    pub fn delays(self) -> impl Iterator<Item = Duration> {
        (1..self.attempts).map(move |failures| self.delay_after(failures))
    }

    /// The delay after this many failures in a row, without jitter and whatever the attempt limit.
    /// The first failure is number 1.
    pub fn delay_after(&self, failures: u32) -> Duration {
        let mut calculator = ExponentialBackoff::<StoppedClock> {
            current_interval: self.initial,
            initial_interval: self.initial,
            randomization_factor: 0.0,
            multiplier: self.factor,
            max_interval: self.longest,
            max_elapsed_time: None,
            clock: StoppedClock::default(),
            ..Default::default()
        };
        // The value that `next_backoff` returns can be off by a random nanosecond.
        for _ in 1..failures.min(MAX_RAMP) {
            calculator.next_backoff();
        }
        calculator.current_interval.min(self.longest)
    }
}

/// Every sensible schedule has reached its longest delay by then.
const MAX_RAMP: u32 = 64;

/// A stopped clock: only the attempt count matters, not elapsed time.
#[derive(Clone, Debug)]
struct StoppedClock(Instant);

impl Default for StoppedClock {
    fn default() -> Self {
        Self(Instant::now())
    }
}

impl backoff::Clock for StoppedClock {
    fn now(&self) -> Instant {
        self.0
    }
}

fn unit_interval(attempt: Attempt) -> f64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(attempt.run.as_bytes());
    hasher.update(&attempt.command.0.to_le_bytes());
    hasher.update(&attempt.number.to_le_bytes());
    let bytes = hasher.finalize();
    f64::from(u32::from_le_bytes([
        bytes.as_bytes()[0],
        bytes.as_bytes()[1],
        bytes.as_bytes()[2],
        bytes.as_bytes()[3],
    ])) / f64::from(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{CommandId, RunId};

    fn attempt(number: u32) -> Attempt {
        Attempt { run: RunId::from_bytes([7; 16]), command: CommandId(3), number }
    }

    #[test]
    fn delays_double_up_to_the_longest_and_then_end() {
        let policy = RetryPolicy {
            initial: Duration::from_secs(1),
            factor: 2.0,
            longest: Duration::from_secs(30),
            attempts: 8,
        };
        let whole: Vec<_> =
            (1..=9).map(|n| policy.delay(attempt(n), n).map(|d| d.as_secs())).collect();
        let expect = [1_u64, 2, 4, 8, 16, 30, 30];
        for (i, seconds) in expect.iter().enumerate() {
            let got = whole[i].unwrap();
            assert!(
                (*seconds..=seconds + seconds.div_ceil(10)).contains(&got),
                "delay {i} is {got} s, not about {seconds} s"
            );
        }
        assert_eq!(&whole[7..], [None, None]);
    }

    #[test]
    fn delays_without_jitter_are_exact() {
        let policy = RetryPolicy::doubling(Duration::from_secs(15), Duration::from_mins(15));
        let delays = [0, 1, 2, 3, 6, 7, 8, u32::MAX].map(|failures| policy.delay_after(failures));
        assert_eq!(delays, [15, 15, 30, 60, 480, 900, 900, 900].map(Duration::from_secs));
    }

    #[test]
    fn the_same_attempt_always_has_the_same_delay() {
        let policy = RetryPolicy::default();
        assert_eq!(policy.delay(attempt(2), 2), policy.delay(attempt(2), 2));
        assert_ne!(
            policy.delay(attempt(2), 2),
            policy.delay(Attempt { command: CommandId(4), ..attempt(2) }, 2)
        );
    }
}
