//! How a target wants to be called, and the hours in which only an urgent need calls a person.

use chrono::{NaiveTime, Offset as _, TimeDelta, Timelike as _};
use windlass_activities::windows::{Zone, zone_meant};
use windlass_engine::Timestamp;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// No valid setting is longer, and the search for a zone with a similar name is slow for a long one.
const LONGEST_SETTING: usize = 100;

#[derive(Clone, Copy, Debug)]
pub struct CallPolicy {
    pub is_grouped: bool,
    pub quiet: QuietHours,
}

impl Default for CallPolicy {
    fn default() -> Self {
        Self { is_grouped: true, quiet: QuietHours::default() }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct QuietHours {
    /// Seconds since midnight. There are no quiet hours if it equals `until`.
    from: i64,
    until: i64,
    /// `None` for the zone of each run's calendar.
    zone: Option<Zone>,
}

impl Default for QuietHours {
    fn default() -> Self {
        Self { from: 21 * HOUR, until: 8 * HOUR, zone: None }
    }
}

impl QuietHours {
    /// Reads `22:00-07:00`, `22:00-07:00 Europe/Berlin` or `none`.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > LONGEST_SETTING {
            return None;
        }
        if text == "none" {
            let usual = Self::default();
            return Some(Self { from: usual.until, ..usual });
        }
        let (hours, zone) = match text.split_once(' ') {
            Some((hours, zone)) => (hours, Some(zone_meant(zone.trim()).ok()?)),
            None => (text, None),
        };
        let seconds = |time: &str| {
            let time = NaiveTime::parse_from_str(time, "%H:%M").ok()?;
            Some(i64::from(time.num_seconds_from_midnight()))
        };
        let (from, until) = hours.split_once('-')?;
        let (from, until) = (seconds(from)?, seconds(until)?);
        (from != until).then_some(Self { from, until, zone })
    }

    /// Gives them a run's zone, unless they have their own.
    pub(super) fn or_in(self, zone: Option<Zone>) -> Self {
        Self { zone: self.zone.or(zone), ..self }
    }

    pub(super) fn contains(self, at: Timestamp) -> bool {
        self.seconds_since(self.from, at) < (self.until - self.from).rem_euclid(DAY)
    }

    /// When they last began, at or before `at`.
    pub(super) fn last_start(self, at: Timestamp) -> Timestamp {
        self.last(self.from, at)
    }

    /// When they last ended, at or before `at`.
    pub(super) fn last_end(self, at: Timestamp) -> Timestamp {
        self.last(self.until, at)
    }

    fn last(self, time_of_day: i64, at: Timestamp) -> Timestamp {
        let back = |from: Timestamp, seconds: i64| {
            Timestamp::from(from.to_datetime() - TimeDelta::seconds(seconds))
        };
        let whole = Timestamp::from_micros(at.as_micros() - at.as_micros().rem_euclid(1_000_000));
        let guess = back(whole, self.seconds_since(time_of_day, at));
        // The clocks may have changed in between.
        back(guess, self.offset(guess) - self.offset(at)).min(at)
    }

    fn seconds_since(self, time_of_day: i64, at: Timestamp) -> i64 {
        (at.to_datetime().timestamp() + self.offset(at) - time_of_day).rem_euclid(DAY)
    }

    fn offset(self, at: Timestamp) -> i64 {
        let Some(zone) = self.zone else { return 0 };
        let local = at.to_datetime().with_timezone(&zone);
        i64::from(local.offset().fix().local_minus_utc())
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, Utc};

    use super::*;

    fn at(time: &str) -> Timestamp {
        let time: DateTime<Utc> = format!("2026-03-{time}:00Z").parse().unwrap();
        time.into()
    }

    #[test]
    fn quiet_hours_keep_to_the_local_clock_when_it_changes() {
        // Berlin's clocks go forward on the 29th, at 01:00 UTC.
        let quiet = QuietHours::default().or_in(Zone::named("Europe/Berlin"));
        let times = ["28T19:59", "28T20:00", "29T05:59", "29T06:00"];
        assert_eq!(times.map(|it| quiet.contains(at(it))), [false, true, true, false]);
        assert_eq!(quiet.last_start(at("29T04:00")), at("28T20:00"));
        assert_eq!(quiet.last_end(at("29T04:00")), at("28T07:00"));
        assert_eq!(quiet.last_end(at("29T12:00")), at("29T06:00"));
    }

    #[test]
    fn a_setting_names_the_hours_and_may_name_their_zone() {
        for (text, is_quiet) in [
            ("22:00-07:00", Some(true)),
            ("22:00-07:00 Asia/Tokyo", Some(false)),
            ("01:00-05:00", Some(false)),
            ("none", Some(false)),
            ("22:00-22:00", None),
            ("22-07", None),
            ("22:00-07:00 Atlantis", None),
            (&format!("22:00-07:00 {:>100}", "UTC"), None),
        ] {
            let quiet = QuietHours::parse(text).map(|it| it.or_in(Zone::named("UTC")));
            assert_eq!(quiet.map(|it| it.contains(at("02T23:30"))), is_quiet, "{text}");
        }
    }
}
