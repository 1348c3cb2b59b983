//! Times and durations in words.

use std::borrow::Cow;
use std::sync::LazyLock;
use std::time::Duration;

use chrono::{DateTime, Local, NaiveDateTime};
use regex::{Captures, Regex};
use windlass_engine::{Effect, Timestamp};

use crate::printable::visible;

/// Reads a duration: `90m`, `4 hours`, `1d12h`.
pub(crate) use windlass_activities::parse::duration as parse_duration;

/// Text that grows line by line.
pub(crate) trait Lines {
    /// Adds a line and its end.
    fn line(&mut self, line: impl AsRef<str>);
}

impl Lines for String {
    fn line(&mut self, line: impl AsRef<str>) {
        self.push_str(&visible(line.as_ref()));
        self.push('\n');
    }
}

/// A duration in at most two units: `42 s`, `12 min 5 s`, `3 h 12 min`, `2 d 4 h`.
pub(crate) fn duration(length: Duration) -> String {
    let seconds = length.as_secs();
    let two = |big: u64, big_unit: &str, small: u64, small_unit: &str| {
        if small == 0 { format!("{big} {big_unit}") } else { format!("{big} {big_unit} {small} {small_unit}") }
    };
    match seconds {
        0 => "0 s".to_owned(),
        1..60 => format!("{seconds} s"),
        60..3600 => two(seconds / 60, "min", seconds % 60, "s"),
        3600..86_400 => two(seconds / 3600, "h", seconds % 3600 / 60, "min"),
        86_400.. => two(seconds / 86_400, "d", seconds % 86_400 / 3600, "h"),
    }
}

/// Time since a run began, in a column: `0:42`, `1:02:03`.
pub(crate) fn elapsed(length: Duration) -> String {
    let seconds = length.as_secs();
    let (hours, minutes, seconds) = (seconds / 3600, seconds % 3600 / 60, seconds % 60);
    if hours == 0 { format!("{minutes}:{seconds:02}") } else { format!("{hours}:{minutes:02}:{seconds:02}") }
}

fn local(at: Timestamp) -> DateTime<Local> {
    at.to_datetime().with_timezone(&Local)
}

/// The local day.
pub(crate) fn day(at: Timestamp) -> String {
    local(at).format("%Y-%m-%d").to_string()
}

/// The local time of day, where the zone is named beside it: see [`zone`].
pub(crate) fn clock(at: Timestamp) -> String {
    local(at).format("%H:%M:%S").to_string()
}

/// What the local zone is called at a time: `CET`.
pub(crate) fn zone(at: Timestamp) -> String {
    crate::zone::abbreviation(&local(at))
}

/// The local day and time, where the zone is named beside it.
pub(crate) fn minute(at: Timestamp) -> String {
    local(at).format("%Y-%m-%d %H:%M").to_string()
}

/// The local day and time with the zone: `2026-12-22 23:06 CET`.
pub(crate) fn moment(at: Timestamp) -> String {
    format!("{} {}", minute(at), zone(at))
}

/// A time beside another one that stands in full: only the time of day if both are on one day.
pub(crate) fn moment_near(at: Timestamp, near: Timestamp) -> String {
    if day(at) == day(near) { clock(at) } else { moment(at) }
}

/// A recorded text with its times in the local zone. They are recorded in UTC: `2026-12-22 22:06:05Z`,
/// `2026-12-22 22:06 UTC`, or in RFC 3339.
pub(crate) fn local_times(text: &str) -> Cow<'_, str> {
    static UTC: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"\b(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(?::\d\d(?:\.\d+)?)?(?:Z| UTC)\b").ok());
    let Some(utc) = UTC.as_ref() else { return Cow::Borrowed(text) };
    utc.replace_all(text, |found: &Captures| {
        let at = NaiveDateTime::parse_from_str(&format!("{} {}", &found[1], &found[2]), "%Y-%m-%d %H:%M");
        at.map_or_else(|_| found[0].to_owned(), |at| moment(at.and_utc().into()))
    })
}

/// What was there before a temporary change: ` (was 3)`; nothing where that goes without saying.
pub(crate) fn was(prior: &windlass_engine::Json) -> String {
    if ["null", "false"].contains(&prior.as_str()) { String::new() } else { format!(" (was {prior})") }
}

/// What an unknown end of a step means for its repetition.
pub(crate) const fn effect(effect: Effect) -> &'static str {
    match effect {
        Effect::Observe => "read-only",
        Effect::Declare => "idempotent",
        Effect::Guarded => "conditional",
        Effect::Once => "at most once",
        Effect::Irreversible => "irreversible",
    }
}

/// A time for programs: RFC 3339, UTC.
pub(crate) fn rfc3339(at: Timestamp) -> String {
    at.to_string()
}

/// `1 step`, `2 steps`.
pub(crate) fn count(n: usize, thing: &str) -> String {
    if n == 1 { format!("1 {thing}") } else { format!("{n} {thing}s") }
}

/// The text on one line of at most `width` characters.
pub(crate) fn one_line(text: &str, width: usize) -> String {
    let flat = text.split_whitespace().collect::<Vec<_>>().join(" ");
    console::truncate_str(&visible(&flat), width, "…").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_at_most_two_units() {
        let check = |seconds: u64, words: &str, column: &str| {
            let length = Duration::from_secs(seconds);
            assert_eq!((duration(length).as_str(), elapsed(length).as_str()), (words, column));
        };
        check(0, "0 s", "0:00");
        check(59, "59 s", "0:59");
        check(60, "1 min", "1:00");
        check(725, "12 min 5 s", "12:05");
        check(3600, "1 h", "1:00:00");
        check(11_525, "3 h 12 min", "3:12:05");
        check(187_200, "2 d 4 h", "52:00:00");
    }

    #[test]
    fn recorded_times_are_told_in_the_zone_of_all_others() {
        let at = Timestamp::from(NaiveDateTime::default().and_utc());
        let check = |text: &str, expect: &str| assert_eq!(local_times(text), expect);
        check("away since 1970-01-01 00:00:59Z, with 2 nodes", &format!("away since {}, with 2 nodes", moment(at)));
        check("(1970-01-01 00:00Z)", &format!("({})", moment(at)));
        check("ends at 1970-01-01 00:00 UTC", &format!("ends at {}", moment(at)));
        check("at 1970-01-01T00:00:00.123Z.", &format!("at {}.", moment(at)));
        check("1970-13-01 00:00Z", "1970-13-01 00:00Z");
        check("2026-12-22 is a day", "2026-12-22 is a day");
        check("release 4.18.5, 22:06Z", "release 4.18.5, 22:06Z");
    }

    #[test]
    fn a_line_is_cut_where_the_column_ends() {
        let check = |text: &str, width: usize, expect: &str| assert_eq!(one_line(text, width), expect);
        check("two\n  lines", 20, "two lines");
        check("exactly ten", 11, "exactly ten");
        check("exactly ten", 8, "exactly…");
    }
}
