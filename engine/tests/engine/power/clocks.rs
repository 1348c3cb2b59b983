//! Wall clocks that jump forward and back, or are advanced by a slow disk.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use windlass_engine::{Clock, Timestamp, TokioClock};

/// Maximum sleep between clock checks, as in the system clock.
const NAP: Duration = Duration::from_secs(15);

/// A settable wall clock that follows tokio's. Clones share it.
#[derive(Clone)]
pub(crate) struct WallClock {
    steady: TokioClock,
    ahead_micros: Arc<AtomicI64>,
}

impl WallClock {
    pub(crate) fn new() -> Self {
        let steady = TokioClock::starting_at(Timestamp::from_micros(1_800_000_000_000_000));
        Self { steady, ahead_micros: Arc::default() }
    }

    /// Moves the clock forward, or back if negative.
    pub(crate) fn jump(&self, seconds: i64) {
        self.ahead_micros.fetch_add(seconds * 1_000_000, Ordering::Relaxed);
    }
}

impl Clock for WallClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_micros(
            self.steady.now().as_micros() + self.ahead_micros.load(Ordering::Relaxed),
        )
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            loop {
                let left = at.since(self.now());
                if left.is_zero() {
                    return;
                }
                tokio::time::sleep(left.min(NAP)).await;
            }
        })
    }
}
