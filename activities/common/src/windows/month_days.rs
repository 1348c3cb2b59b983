//! The days of each month on which a blackout recurs: `last day of month`, `first 2 days of month`.

use std::fmt;

use chrono::{Datelike as _, NaiveDate};

use crate::parse::after_word;

/// So many days at one end of each month.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MonthDays {
    First(u8),
    Last(u8),
}

impl MonthDays {
    /// Parses leading days, and returns the rest.
    pub(super) fn ahead(text: &str) -> Option<(Self, &str)> {
        let text = after_word(text, &["the", "each", "every"]).unwrap_or(text);
        let is_first = after_word(text, &["first"]).is_some();
        let rest = after_word(text, &["first", "last"])?;
        let (count, rest) = if let Some(rest) = after_word(rest, &["day"]) {
            (1, rest)
        } else {
            let (count, rest) = rest.split_once(' ')?;
            let count = count.parse::<u8>().ok().filter(|it| (1..=31).contains(it))?;
            (count, after_word(rest.trim_start(), &["day", "days"])?)
        };
        let rest = after_word(rest, &["of", "in"])?;
        let rest = after_word(rest, &["the", "each", "every"]).unwrap_or(rest);
        let days = if is_first { Self::First(count) } else { Self::Last(count) };
        Some((days, after_word(rest, &["month"])?))
    }

    pub fn contains(self, day: NaiveDate) -> bool {
        match self {
            Self::First(count) => day.day() <= u32::from(count),
            Self::Last(count) => day.day() + u32::from(count) > u32::from(day.num_days_in_month()),
        }
    }

    /// Days that include the one before these.
    #[must_use]
    pub fn with_day_before(self) -> Self {
        match self {
            Self::First(_) => Self::Last(1),
            Self::Last(count) => Self::Last((count + 1).min(31)),
        }
    }

    /// Days that include the one after these.
    #[must_use]
    pub fn with_day_after(self) -> Self {
        match self {
            Self::First(count) => Self::First((count + 1).min(31)),
            Self::Last(_) => Self::First(1),
        }
    }
}

impl fmt::Display for MonthDays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (end, count) = match self {
            Self::First(count) => ("first", count),
            Self::Last(count) => ("last", count),
        };
        match count {
            1 => write!(f, "{end} day of month"),
            _ => write!(f, "{end} {count} days of month"),
        }
    }
}
