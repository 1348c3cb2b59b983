//! Timestamps and the injected clock. Nothing below the command line reads the system clock.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use serde::{Deserialize, Serialize};

/// A wall-clock instant in microseconds since the Unix epoch, UTC.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(i64);

impl Timestamp {
    /// The instant `micros` microseconds after the Unix epoch.
    pub const fn from_micros(micros: i64) -> Self {
        Self(micros)
    }

    /// Microseconds since the Unix epoch.
    pub const fn as_micros(self) -> i64 {
        self.0
    }

    /// Adds a duration, saturating on overflow.
    #[must_use]
    pub fn plus(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)))
    }

    /// How long after `earlier` this instant is; zero if it is not after it.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }

    /// As chrono's type, for calendars and display.
    pub fn to_datetime(self) -> DateTime<Utc> {
        DateTime::from_timestamp_micros(self.0).unwrap_or(DateTime::<Utc>::MAX_UTC)
    }
}

impl From<DateTime<Utc>> for Timestamp {
    fn from(at: DateTime<Utc>) -> Self {
        Self(at.timestamp_micros())
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_datetime().to_rfc3339_opts(SecondsFormat::Millis, true))
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Provides the time and sleeps. Injected, so that a month of run time can pass in seconds.
pub trait Clock: Send + Sync + 'static {
    /// The wall-clock time now.
    fn now(&self) -> Timestamp;

    /// Completes once [`Clock::now`] reaches `at`, even across a system suspend.
    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;

    /// Completes after a pause. A clock that can be set back must not let that lengthen it.
    fn sleep(&self, pause: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        self.sleep_until(self.now().plus(pause))
    }

    /// Clock seconds per real second. Attempt timeouts concern the real machine and network, so an
    /// accelerated simulation scales them by this.
    fn speed(&self) -> f64 {
        1.0
    }
}

/// The machine's own clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

/// Maximum sleep between wall clock checks: tokio's timers stop while a laptop is suspended.
const MAX_SLEEP: Duration = Duration::from_secs(15);

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Utc::now().into()
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            loop {
                let left = at.since(self.now());
                if left.is_zero() {
                    return;
                }
                tokio::time::sleep(left.min(MAX_SLEEP)).await;
            }
        })
    }

    /// The wall clock counts a suspend, and tokio's can't be set back. The first to get there wins.
    fn sleep(&self, pause: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let by_wall_clock = self.sleep_until(self.now().plus(pause));
        Box::pin(async move {
            tokio::select! {
                () = by_wall_clock => {}
                () = tokio::time::sleep(pause) => {}
            }
        })
    }
}

/// A clock that follows tokio's: with a paused runtime it jumps from timer to timer, so that waits
/// cost no time.
#[derive(Clone, Debug)]
pub struct TokioClock {
    epoch: Timestamp,
    origin: tokio::time::Instant,
}

impl TokioClock {
    /// Starts a clock that reads `epoch` now.
    pub fn starting_at(epoch: Timestamp) -> Self {
        Self { epoch, origin: tokio::time::Instant::now() }
    }
}

impl Clock for TokioClock {
    fn now(&self) -> Timestamp {
        self.epoch.plus(self.origin.elapsed())
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        // Tokio's timers are millisecond-grained and round up, so the clock has reached `at` when
        // this ends.
        Box::pin(tokio::time::sleep_until(self.origin + at.since(self.epoch)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Beside tokio's paused clock, the wall clock falls behind as if it were set back.
    #[tokio::test(start_paused = true)]
    async fn a_pause_does_not_wait_for_a_wall_clock_that_falls_behind() {
        let hour = Duration::from_secs(3600);
        let began = tokio::time::Instant::now();
        let slept = tokio::time::timeout(2 * hour, SystemClock.sleep(hour)).await;
        assert!(slept.is_ok());
        assert_eq!(began.elapsed(), hour);
    }
}
