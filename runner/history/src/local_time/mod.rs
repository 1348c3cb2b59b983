//! Times in this machine's zone, as messages show them.

mod parse;
mod zone;

use std::borrow::Cow;
use std::sync::LazyLock;

use chrono::{DateTime, Local, NaiveDateTime};
use regex::{Captures, Regex};
use windlass_activities::windows::Zone;
use windlass_engine::Timestamp;

pub use parse::{Bound, parse};
pub use zone::name as zone_name;

pub(crate) fn local(at: Timestamp) -> DateTime<Local> {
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

/// For the times of windows: `Tue 2026-12-22 23:06 CET`.
pub fn weekday_moment(at: Timestamp) -> String {
    format!("{} {}", local(at).format("%a"), moment(at))
}

/// `Tue 23:06 CET`
pub fn weekday_time(at: Timestamp) -> String {
    format!("{} {}", local(at).format("%a %H:%M"), zone(at))
}

/// Formats `at`, omitting the date if it is the same as for `near`.
pub fn moment_near(at: Timestamp, near: Timestamp) -> String {
    if day(at) == day(near) { clock(at) } else { moment(at) }
}

/// A recorded text with its times in the local zone. They are recorded in UTC
/// (`2026-12-22 22:06:05Z`, `2026-12-22 22:06 UTC`, or in RFC 3339), or in a calendar's zone
/// (`Tue 2026-12-22 23:06 Europe/Berlin`).
pub fn local_times(text: &str) -> Cow<'_, str> {
    rewrite_times(text, |at, has_weekday| if has_weekday { weekday_moment(at) } else { moment(at) })
}

/// Like [`local_times`], but `show` words each time. It is told whether the text had a weekday.
pub(crate) fn rewrite_times(text: &str, show: impl Fn(Timestamp, bool) -> String) -> Cow<'_, str> {
    static TIME: LazyLock<Option<Regex>> = LazyLock::new(|| {
        let pattern = concat!(
            r#"(?<value>[="'/])?\b(?<weekday>(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) )?"#,
            r"(?<day>\d{4}-\d\d-\d\d)[T ](?<time>\d\d:\d\d)(?::\d\d(?:\.\d+)?)?",
            r"(?:Z| UTC| (?<place>[A-Z][A-Za-z]+(?:/[A-Za-z0-9_+-]+)+))\b(?<offset>[+-]\d)?",
        );
        Regex::new(pattern).ok()
    });
    let Some(time) = TIME.as_ref() else {
        return Cow::Borrowed(text);
    };
    time.replace_all(text, |found: &Captures| match time_in(found) {
        Some(at) => show(at, found.name("weekday").is_some()),
        None => found[0].to_owned(),
    })
}

fn time_in(found: &Captures) -> Option<Timestamp> {
    // The first is part of a command or a path. The second is local already: `UTC+05:45`.
    if found.name("value").is_some() || found.name("offset").is_some() {
        return None;
    }
    let zone = match found.name("place") {
        // Without a weekday, it is a window as a person has typed it.
        Some(_) if found.name("weekday").is_none() => return None,
        Some(place) => Zone::named(place.as_str())?,
        None => Zone::named("UTC")?,
    };
    let text = format!("{} {}", &found["day"], &found["time"]);
    let at = NaiveDateTime::parse_from_str(&text, "%Y-%m-%d %H:%M").ok()?;
    // A time in the hour that a change of the clocks repeats stays as it is.
    Some(at.and_local_timezone(zone).single()?.to_utc().into())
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
        check("ends at 1970-01-01 00:00 UTC", &format!("ends at {}", moment(at)));
        check("at 1970-01-01T00:00:00.123Z.", &format!("at {}.", moment(at)));
        for of_calendar in ["Wed 1969-12-31 19:00 America/New_York", "Thu 1970-01-01 00:00 UTC"] {
            check(&format!("{of_calendar}."), &format!("{}.", weekday_moment(at)));
        }
        for kept in [
            "oc logs --since-time=1970-01-01T00:00:00Z",
            "1970-01-01 05:45 UTC+05:45",
            "1970-01-01 01:00 Europe/Berlin",
        ] {
            check(kept, kept);
        }
        check("1970-13-01 00:00Z", "1970-13-01 00:00Z");
        check("2026-12-22 is a day", "2026-12-22 is a day");
        check("release 4.18.5, 22:06Z", "release 4.18.5, 22:06Z");
    }
}
