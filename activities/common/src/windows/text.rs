//! Parses user-written days, times and durations.

use std::fmt;
use std::time::Duration;

use chrono::{NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Weekday};
use serde::{Deserialize, Serialize};

use crate::parse::{
    after_word, date_ahead, duration, range_ahead, time_ahead, weekday_ahead, word,
};

/// A day of the week: `sat`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Day(pub Weekday);

/// A local time from `00:00` to `24:00`, in minutes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TimeOfDay(u16);

/// A local date and time: `2026-12-05T22:00`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct LocalTime(pub NaiveDateTime);

const DAY_MINUTES: u16 = 24 * 60;

/// The bounds of days that were written without one. They are stored like any other date.
pub(super) const NO_FIRST_DAY: NaiveDate = NaiveDate::from_ymd_opt(2000, 1, 1).unwrap();
pub(super) const NO_LAST_DAY: NaiveDate = NaiveDate::from_ymd_opt(9999, 12, 31).unwrap();

impl TimeOfDay {
    pub(super) const START: Self = Self(0);
    pub(super) const END: Self = Self(DAY_MINUTES);

    /// From minutes since midnight, at most 1440.
    pub(super) fn at(minutes: u16) -> Self {
        Self(minutes.min(DAY_MINUTES))
    }

    /// This time on `day`; `24:00` is the next day's midnight.
    pub(super) fn on(self, day: NaiveDate) -> NaiveDateTime {
        day.and_time(NaiveTime::MIN) + TimeDelta::minutes(self.0.into())
    }

    /// Whether this is `24:00`.
    pub(super) fn is_end_of_day(self) -> bool {
        self.0 == DAY_MINUTES
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_string().to_lowercase())
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02}:{:02}", self.0 / 60, self.0 % 60)
    }
}

impl fmt::Display for LocalTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.format("%Y-%m-%dT%H:%M"))
    }
}

macro_rules! as_text {
    ($($name:ident),*) => {$(
        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    )*};
}
as_text!(Day, TimeOfDay, LocalTime);

impl std::str::FromStr for Day {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match weekday_ahead(text.trim()) {
            Some((day, "")) => Ok(Self(day)),
            Some(_) | None => Err(no_day(text)),
        }
    }
}

fn no_day(text: &str) -> String {
    format!("there is no day {}; days are mon, tue, wed, thu, fri, sat, sun", text.trim())
}

impl std::str::FromStr for TimeOfDay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match time_ahead(text.trim()) {
            Some((time, "")) => time.map(Self),
            Some(_) | None => {
                Err(format!("there is no time {}; times are 00:00 to 24:00", text.trim()))
            }
        }
    }
}

impl std::str::FromStr for LocalTime {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (day, rest) = date_ahead(text.trim())
            .ok_or_else(|| format!("{text} is not a day and time; write 2026-12-05 22:00"))?;
        let time = rest.trim_start_matches(['T', 't', ' ', ',']);
        let time: TimeOfDay = if time.is_empty() {
            return Err(format!("{text} has no time; write it as in 2026-12-05 22:00"));
        } else {
            time.parse()?
        };
        Ok(Self(time.on(day?)))
    }
}

/// Groups of days that have a name.
const GROUPS: [(&str, Weekday, Weekday); 6] = [
    ("daily", Weekday::Mon, Weekday::Sun),
    ("everyday", Weekday::Mon, Weekday::Sun),
    ("weekday", Weekday::Mon, Weekday::Fri),
    ("weekdays", Weekday::Mon, Weekday::Fri),
    ("weekend", Weekday::Sat, Weekday::Sun),
    ("weekends", Weekday::Sat, Weekday::Sun),
];

/// Parses leading days into week order and returns the rest: `sat,sun`, `Sat and Sun`, `mon-fri`,
/// `weekdays`.
pub(super) fn days_ahead(text: &str) -> Option<(Vec<Day>, &str)> {
    let mut week = [false; 7];
    let mut rest = text.trim_start();
    let mut next = Some(rest);
    while let Some((first, last, after)) = next.and_then(span_of_days) {
        let mut day = first;
        week[day.num_days_from_monday() as usize] = true;
        while day != last {
            day = day.succ();
            week[day.num_days_from_monday() as usize] = true;
        }
        rest = after;
        let after = after.trim_start();
        let listed = after.strip_prefix([',', '/', '&', '+']).map_or(after, str::trim_start);
        next = Some(after_word(listed, &["and"]).unwrap_or(listed));
    }
    let all = [
        Weekday::Mon,
        Weekday::Tue,
        Weekday::Wed,
        Weekday::Thu,
        Weekday::Fri,
        Weekday::Sat,
        Weekday::Sun,
    ];
    let days: Vec<Day> =
        all.into_iter().zip(week).filter(|(_, named)| *named).map(|(day, _)| Day(day)).collect();
    (!days.is_empty()).then_some((days, rest))
}

/// One day, several in a row, or a group.
fn span_of_days(text: &str) -> Option<(Weekday, Weekday, &str)> {
    let (name, after) = word(text);
    if let Some((_, first, last)) = GROUPS.iter().find(|(group, ..)| *group == name) {
        return Some((*first, *last, after));
    }
    let (first, after) = weekday_ahead(text)?;
    let last = range_ahead(after).and_then(weekday_ahead);
    Some(last.map_or((first, first, after), |(last, after)| (first, last, after)))
}

/// The days that a list names, in the week's order: `sat,sun`, `mon-fri`, `daily`.
pub(super) fn days<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<Vec<Day>, String> {
    let mut week: Vec<Day> = Vec::new();
    for text in names.into_iter().filter(|text| !text.trim().is_empty()) {
        match days_ahead(text) {
            Some((days, rest)) if rest.trim_matches([',', ' ']).is_empty() => week.extend(days),
            Some((_, rest)) => return Err(no_day(rest.trim_matches([',', ' ']))),
            None => return Err(no_day(text)),
        }
    }
    week.sort_by_key(|day| day.0.num_days_from_monday());
    week.dedup();
    if week.is_empty() {
        Err("no day is named; days are mon, tue, wed, thu, fri, sat, sun".to_owned())
    } else {
        Ok(week)
    }
}

/// A length in whole minutes: `8h`, `90m`, `1h30m`, `2d`.
pub(super) fn length(text: &str) -> Result<Duration, String> {
    let length = duration(text).map_err(|cause| format!("{cause}; write 8h, 90m or 1h30m"))?;
    if length.as_secs().is_multiple_of(60) {
        Ok(length)
    } else {
        Err(format!("{text:?} is not in whole minutes; write 8h, 90m or 1h30m"))
    }
}

/// Formats a duration in [`length`] syntax, rounded up to a minute.
pub(super) fn length_text(length: Duration) -> String {
    let minutes = length.as_secs().div_ceil(60);
    match (minutes / 60, minutes % 60) {
        (0, minutes) => format!("{minutes}m"),
        (hours, 0) => format!("{hours}h"),
        (hours, minutes) => format!("{hours}h{minutes}m"),
    }
}
