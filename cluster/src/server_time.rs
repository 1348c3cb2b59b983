//! Tracks the cluster's clock, so its timestamps are compared with its own time.

use std::time::Duration;

use chrono::DateTime;
use parking_lot::Mutex;
use windlass_engine::Timestamp;

/// `Date` headers have one-second resolution; smaller offsets than this are ignored.
const RESOLUTION_MICROS: i64 = 1_500_000;

/// The API server's clock, estimated from `Date` headers alone. A date in an object is no evidence:
/// each operator stamps its conditions with the clock of its own node.
#[derive(Debug, Default)]
pub(crate) struct ServerTime {
    seen: Mutex<ClockSamples>,
}

#[derive(Debug, Default)]
struct ClockSamples {
    ahead_micros: i64,
    /// The last `Date` header, and our time when it arrived.
    last_date: Option<(Timestamp, Timestamp)>,
}

impl ServerTime {
    /// Records a `Date` header received at `local`, on a clock of this speed.
    pub(crate) fn note_date(&self, date: &str, local: Timestamp, speed: f64) {
        let Ok(date) = DateTime::parse_from_rfc2822(date) else {
            return;
        };
        let ahead = date.timestamp_micros().saturating_sub(local.as_micros());
        // A simulated cluster's fast clock is ours too, and outruns any date that is on its way.
        let is_outrun = speed > 1.0 && ahead < 0;
        let mut seen = self.seen.lock();
        seen.last_date = Some((Timestamp::from_micros(date.timestamp_micros()), local));
        seen.ahead_micros = if is_outrun || ahead.abs() < RESOLUTION_MICROS { 0 } else { ahead };
    }

    /// Converts local time to cluster time.
    pub(crate) fn at(&self, local: Timestamp) -> Timestamp {
        let seen = self.seen.lock();
        Timestamp::from_micros(local.as_micros().saturating_add(seen.ahead_micros))
    }

    /// The last `Date` header, and our time when it arrived.
    pub(crate) fn last_date(&self) -> Option<(Timestamp, Timestamp)> {
        let seen = self.seen.lock();
        seen.last_date
    }

    /// The difference between the two clocks.
    pub(crate) fn skew(&self) -> Duration {
        let seen = self.seen.lock();
        Duration::from_micros(seen.ahead_micros.unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_time_follows_date_headers() {
        let local = Timestamp::from_micros(1_700_000_000_000_000);
        let check = |date: &str, expect_ahead_seconds: i64| {
            let time = ServerTime::default();
            time.note_date(date, local, 1.0);
            assert_eq!(
                time.at(local).as_micros() - local.as_micros(),
                expect_ahead_seconds * 1_000_000
            );
        };
        check("", 0);
        check("Tue, 14 Nov 2023 22:13:21 GMT", 0);
        check("Tue, 14 Nov 2023 22:13:50 GMT", 30);
        check("Tue, 14 Nov 2023 22:12:50 GMT", -30);
        check("yesterday", 0);
    }

    #[test]
    fn only_a_date_that_is_ahead_of_a_fast_clock_is_skew() {
        let skew = |date| {
            let time = ServerTime::default();
            time.note_date(date, Timestamp::from_micros(1_700_000_000_000_000), 60.0);
            time.skew().as_secs()
        };
        assert_eq!(skew("Tue, 14 Nov 2023 21:13:20 GMT"), 0);
        assert_eq!(skew("Tue, 14 Nov 2023 23:13:20 GMT"), 3_600);
    }
}
