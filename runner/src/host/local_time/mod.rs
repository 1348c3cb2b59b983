//! Times in this machine's zone, as messages show them.

mod zone;

use std::borrow::Cow;
use std::sync::LazyLock;

use chrono::{DateTime, Local, NaiveDateTime};
use regex::{Captures, Regex};
use windlass_engine::Timestamp;

pub use zone::name as zone_name;

fn local(at: Timestamp) -> DateTime<Local> {
    at.to_datetime().with_timezone(&Local)
}

/// The local day.
pub fn day(at: Timestamp) -> String {
    local(at).format("%Y-%m-%d").to_string()
}

/// The local day for a chart: `Sat 7 Mar`.
pub fn date(at: Timestamp) -> String {
    local(at).format("%a %-d %b").to_string()
}

/// The local time of day, for use where [`zone()`] is shown separately.
pub fn clock(at: Timestamp) -> String {
    local(at).format("%H:%M:%S").to_string()
}

/// The local zone's abbreviation at a given time: `CET`.
pub fn zone(at: Timestamp) -> String {
    zone::abbreviation(&local(at))
}

/// The local date and time, without the zone.
pub fn minute(at: Timestamp) -> String {
    local(at).format("%Y-%m-%d %H:%M").to_string()
}

/// The local day and time with the zone: `2026-12-22 23:06 CET`.
pub fn moment(at: Timestamp) -> String {
    format!("{} {}", minute(at), zone(at))
}

/// Formats `at`, omitting the date if it is the same as for `near`.
pub fn moment_near(at: Timestamp, near: Timestamp) -> String {
    if day(at) == day(near) {
        clock(at)
    } else {
        moment(at)
    }
}

/// A recorded text with its times in the local zone. They are recorded in UTC:
/// `2026-12-22 22:06:05Z`, `2026-12-22 22:06 UTC`, or in RFC 3339.
pub fn local_times(text: &str) -> Cow<'_, str> {
    static UTC: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(r"\b(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(?::\d\d(?:\.\d+)?)?(?:Z| UTC)\b").ok()
    });
    let Some(utc) = UTC.as_ref() else {
        return Cow::Borrowed(text);
    };
    utc.replace_all(text, |found: &Captures| {
        let at = NaiveDateTime::parse_from_str(
            &format!("{} {}", &found[1], &found[2]),
            "%Y-%m-%d %H:%M",
        );
        at.map_or_else(|_| found[0].to_owned(), |at| moment(at.and_utc().into()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_times_are_shown_in_the_local_zone() {
        let at = Timestamp::from(NaiveDateTime::default().and_utc());
        let check = |text: &str, expect: &str| assert_eq!(local_times(text), expect);
        check(
            "away since 1970-01-01 00:00:59Z, with 2 nodes",
            &format!("away since {}, with 2 nodes", moment(at)),
        );
        check("(1970-01-01 00:00Z)", &format!("({})", moment(at)));
        check(
            "ends at 1970-01-01 00:00 UTC",
            &format!("ends at {}", moment(at)),
        );
        check(
            "at 1970-01-01T00:00:00.123Z.",
            &format!("at {}.", moment(at)),
        );
        check("1970-13-01 00:00Z", "1970-13-01 00:00Z");
        check("2026-12-22 is a day", "2026-12-22 is a day");
        check("release 4.18.5, 22:06Z", "release 4.18.5, 22:06Z");
    }
}
