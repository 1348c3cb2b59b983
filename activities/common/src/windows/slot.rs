//! Calendar entries: recurring slots, one-off windows and blackouts.

use std::fmt;
use std::time::Duration;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Timelike as _};
use croner::parser::{CronParser, Seconds, Year};
use serde::{Deserialize, Deserializer, Serialize};

use super::day_filter::DayFilter;
use super::month_days::MonthDays;
use super::text::{
    Day, LocalTime, NO_FIRST_DAY, NO_LAST_DAY, TimeOfDay, days, length, length_text,
};
use crate::parse::{date, one_or_many};

/// A recurring window.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "SlotText", into = "SlotText")]
pub enum RecurringWindow {
    /// On days of the week.
    Weekly {
        /// The days it opens, in week order.
        days: Vec<Day>,
        from: TimeOfDay,
        /// On the next day if not later than `from`.
        until: TimeOfDay,
        only: DayFilter,
    },
    /// On a cron schedule.
    Cron {
        cron: Cron,
        /// In wall-clock time.
        length: Duration,
    },
}

/// A validated five-field cron expression.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cron {
    text: String,
    pub(super) pattern: Box<croner::Cron>,
}

/// A slot as it is written.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SlotText {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "names")]
    days: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", alias = "to")]
    until: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cron: Option<String>,
    #[serde(rename = "for", default, skip_serializing_if = "Option::is_none")]
    length: Option<String>,
    /// How the phrases among `days` are stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    only: Option<DayFilter>,
}

fn names<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<String>>, D::Error> {
    one_or_many(from).map(Some)
}

/// Maximum cron slot length; anything longer is written as days.
const LONGEST_SLOT: Duration = Duration::from_hours(168);

impl RecurringWindow {
    /// A weekly window. Equal times are rejected: they could mean no time or a full day.
    pub(super) fn weekly(
        days: Vec<Day>,
        from: TimeOfDay,
        until: TimeOfDay,
    ) -> Result<Self, String> {
        if from.is_end_of_day() {
            return Err("a window can't open at 24:00; write 00:00 of the next day".to_owned());
        }
        if from == until {
            return Err(format!(
                "a window that opens and closes at {from} is ambiguous; write 00:00-24:00 for a \
                 whole day"
            ));
        }
        Ok(Self::Weekly { days, from, until, only: DayFilter::default() })
    }

    /// Opens only on the days that the filter allows.
    pub(super) fn limited_to(mut self, filter: DayFilter) -> Result<Self, String> {
        match &mut self {
            Self::Weekly { days, only, .. } if only.allows_all() => {
                filter.check(days.len())?;
                *only = filter;
                Ok(self)
            }
            Self::Weekly { .. } | Self::Cron { .. } => {
                Err("it says twice on which days it opens; write one window for each".to_owned())
            }
        }
    }

    /// A weekly window of a file.
    fn on_named_days(names: &[String], from: &str, until: &str) -> Result<Self, String> {
        let (filter, others) = DayFilter::take_from(&names.join(", "))?;
        let days = match others.trim_matches([' ', ',']) {
            _ if filter.allows_all() => days(names.iter().map(String::as_str))?,
            _ if names.len() > 1 => {
                return Err("it is not clear which of its days the weeks or dates are for; write \
                            them as one text, as in \"tue and thu in odd weeks\""
                    .to_owned());
            }
            "" => days(["daily"])?,
            others => days([others])?,
        };
        Self::weekly(days, from.parse()?, until.parse()?)?.limited_to(filter)
    }

    /// A window that opens by a cron expression.
    pub(super) fn cron(cron: &str, text: &str) -> Result<Self, String> {
        let cron = Cron::new(cron)?;
        let length = length(text)?;
        if length > LONGEST_SLOT {
            return Err(format!("{text} is longer than a week; write days, from and until"));
        }
        Ok(Self::Cron { cron, length })
    }
}

impl TryFrom<SlotText> for RecurringWindow {
    type Error = String;

    fn try_from(text: SlotText) -> Result<Self, String> {
        match text {
            SlotText {
                days: Some(names),
                from: Some(from),
                until: Some(until),
                cron: None,
                length: None,
                only,
            } => {
                let slot = Self::on_named_days(&names, &from, &until)?;
                match only {
                    Some(filter) => slot.limited_to(filter),
                    None => Ok(slot),
                }
            }
            SlotText {
                days: None,
                from: None,
                until: None,
                cron: Some(cron),
                length: Some(length),
                only: None,
            } => Self::cron(&cron, &length),
            SlotText { .. } => Err(
                "a slot has days, from and until, or it has cron and for; write one complete set"
                    .to_owned(),
            ),
        }
    }
}

impl From<RecurringWindow> for SlotText {
    fn from(slot: RecurringWindow) -> Self {
        match slot {
            RecurringWindow::Weekly { days, from, until, only } => Self {
                days: Some(days.into_iter().map(String::from).collect()),
                from: Some(from.into()),
                until: Some(until.into()),
                only: (!only.allows_all()).then_some(only),
                ..Self::default()
            },
            RecurringWindow::Cron { cron, length } => {
                Self { cron: Some(cron.text), length: Some(length_text(length)), ..Self::default() }
            }
        }
    }
}

impl fmt::Display for RecurringWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Weekly { days, from, until, only } => {
                let days: Vec<String> = days.iter().map(|day| day.0.to_string()).collect();
                let days = if days.len() == 7 { "daily".to_owned() } else { days.join(", ") };
                write!(f, "{} {from}-{until}", only.describe(&days))
            }
            Self::Cron { cron, length } => {
                write!(f, "cron {} for {}", cron.as_str(), length_text(*length))
            }
        }
    }
}

impl Cron {
    /// When it opens on each of its days.
    pub(super) fn times(&self) -> Vec<NaiveTime> {
        let Ok(first) = self.pattern.find_next_occurrence(&DateTime::UNIX_EPOCH, true) else {
            return Vec::new();
        };
        let hours = (0..24).filter_map(|hour| first.naive_utc().with_hour(hour));
        hours.filter(|at| self.opens_at(*at)).map(|at| at.time()).collect()
    }

    /// The expression uses wall-clock time, so it is evaluated in a zone without DST.
    pub(super) fn opens_at(&self, at: NaiveDateTime) -> bool {
        matches!(self.pattern.is_time_matching(&at.and_utc()), Ok(true))
    }

    /// Reads minute, hour, day of the month, month and day of the week. The minute must be one
    /// number: a window that opens more often than hourly is always open.
    pub fn new(text: &str) -> Result<Self, String> {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let minute = text.split(' ').next().unwrap_or_default();
        if minute.is_empty() || !minute.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(format!(
                "cron {text}: the first field, the minute, must be one number; write 0 22 * * 6"
            ));
        }
        let parser =
            CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).build();
        let pattern = parser.parse(&text).map_err(|error| {
            format!(
                "cron {text}: {error}; write minute, hour, day of the month, month and day of \
                 the week"
            )
        })?;
        if pattern.find_next_occurrence(&DateTime::UNIX_EPOCH, true).is_err() {
            return Err(format!("cron {text}: it never opens; choose a day that exists"));
        }
        Ok(Self { text, pattern: Box::new(pattern) })
    }

    /// As it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

/// A one-off window.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "OnceText", into = "OnceText")]
pub struct Once {
    pub from: LocalTime,
    pub until: LocalTime,
}

/// A single window as it is written.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct OnceText {
    from: LocalTime,
    #[serde(alias = "to")]
    until: LocalTime,
}

impl Once {
    /// A window between two times; refused if it ends before it begins.
    pub fn new(from: LocalTime, until: LocalTime) -> Result<Self, String> {
        if until <= from {
            return Err(format!("it closes at {until} but opens at {from}; swap them"));
        }
        Ok(Self { from, until })
    }
}

impl fmt::Display for Once {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} to {}",
            self.from.0.format("%Y-%m-%d %H:%M"),
            self.until.0.format("%Y-%m-%d %H:%M")
        )
    }
}

impl TryFrom<OnceText> for Once {
    type Error = String;

    fn try_from(text: OnceText) -> Result<Self, String> {
        Self::new(text.from, text.until)
    }
}

impl From<Once> for OnceText {
    fn from(once: Once) -> Self {
        Self { from: once.from, until: once.until }
    }
}

/// Days without windows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "BlackoutText", into = "BlackoutText")]
pub struct Blackout {
    pub first: NaiveDate,
    /// Inclusive.
    pub last: NaiveDate,
    /// If set, only these days between the two are without windows.
    pub monthly: Option<MonthDays>,
    /// May be empty.
    pub reason: String,
}

/// A blackout as written.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct BlackoutText {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    day: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", alias = "to")]
    until: Option<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    reason: String,
}

impl Blackout {
    /// An inclusive date range; rejected if reversed.
    pub fn new(first: NaiveDate, last: NaiveDate, reason: &str) -> Result<Self, String> {
        if last < first {
            return Err(format!("its last day, {last}, is before its first, {first}; swap them"));
        }
        Ok(Self { first, last, monthly: None, reason: reason.trim().to_owned() })
    }

    /// The same days of every month.
    pub(super) fn monthly(days: MonthDays, reason: &str) -> Self {
        Self {
            first: NO_FIRST_DAY,
            last: NO_LAST_DAY,
            monthly: Some(days),
            reason: reason.trim().to_owned(),
        }
    }

    /// How many days it has; `None` if it recurs, or was written without a first day.
    pub fn length_in_days(&self) -> Option<i64> {
        let is_span = self.monthly.is_none() && self.first != NO_FIRST_DAY;
        is_span.then(|| (self.last - self.first).num_days() + 1)
    }

    /// Its days in words, with dates in this format of chrono.
    pub fn days(&self, format: &str) -> String {
        let [first, last] = [self.first, self.last].map(|day| day.format(format).to_string());
        let span = match (self.first, self.last, self.monthly) {
            (NO_FIRST_DAY, NO_LAST_DAY, Some(days)) => return days.to_string(),
            (_, NO_LAST_DAY, Some(_)) => format!("from {first}"),
            _ if self.first == self.last => first,
            (NO_FIRST_DAY, ..) => format!("until {last}"),
            _ => format!("{first} to {last}"),
        };
        match self.monthly {
            Some(days) => format!("{days}, {span}"),
            None => span,
        }
    }
}

impl fmt::Display for Blackout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.days("%Y-%m-%d"))?;
        if self.reason.is_empty() { Ok(()) } else { write!(f, " ({})", self.reason) }
    }
}

impl TryFrom<BlackoutText> for Blackout {
    type Error = String;

    fn try_from(text: BlackoutText) -> Result<Self, String> {
        let monthly = text.day.as_deref().and_then(|day| MonthDays::ahead(day.trim()));
        let monthly = monthly.filter(|(_, rest)| rest.is_empty()).map(|it| it.0);
        let from = text.from.filter(|it| !it.trim().eq_ignore_ascii_case("today"));
        let first = from.as_deref().map_or(Ok(NO_FIRST_DAY), date)?;
        let (first, last) = match (&text.day, &from, &text.until) {
            (_, _, last) if monthly.is_some() => {
                (first, last.as_deref().map_or(Ok(NO_LAST_DAY), date)?)
            }
            (Some(day), None, None) => (date(day)?, date(day)?),
            (None, _, Some(last)) => (first, date(last)?),
            _ => {
                return Err(
                    "a blackout has a day, or from and until; write one or the other".to_owned()
                );
            }
        };
        Ok(Self { monthly, ..Self::new(first, last, &text.reason)? })
    }
}

impl From<Blackout> for BlackoutText {
    fn from(blackout: Blackout) -> Self {
        let Blackout { first, last, monthly, reason } = blackout;
        if first == last && monthly.is_none() {
            return Self { day: Some(first.to_string()), reason, ..Self::default() };
        }
        Self {
            day: monthly.map(|days| days.to_string()),
            from: Some(first.to_string()),
            until: Some(last.to_string()),
            reason,
        }
    }
}
