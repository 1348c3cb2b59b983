//! The days on which a weekly window opens.

use std::str::FromStr;

use chrono::{Datelike as _, NaiveDate, TimeDelta, Weekday};
use serde_json::Value;

const ORDINALS: [&str; 5] = ["first", "second", "third", "fourth", "fifth"];

/// A part that is empty excludes no day.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpeningDays {
    weekdays: Vec<Weekday>,
    in_odd_weeks: Option<bool>,
    /// Which of the month's Saturdays, for example: an ordinal, or `last`.
    of_month: Vec<String>,
    /// The first and the last day.
    dates: Vec<NaiveDate>,
}

impl OpeningDays {
    pub(crate) fn read(slot: &Value) -> Option<Self> {
        let only = &slot["only"];
        Some(Self {
            weekdays: list(slot.get("days")?)?,
            in_odd_weeks: only["weeks"].as_str().map(|weeks| weeks == "odd"),
            of_month: list(&only["of_month"])?,
            dates: list(&only["dates"])?,
        })
    }

    pub(crate) fn contains(&self, day: NaiveDate) -> bool {
        let is_odd = day.iso_week().week() % 2 == 1;
        (self.weekdays.is_empty() || self.weekdays.contains(&day.weekday()))
            && self.in_odd_weeks.is_none_or(|odd| odd == is_odd)
            && (self.of_month.is_empty() || self.of_month.iter().any(|nth| is_nth(day, nth)))
            && self.dates.first().is_none_or(|first| *first <= day)
            && self.dates.last().is_none_or(|last| day <= *last)
    }
}

fn is_nth(day: NaiveDate, nth: &str) -> bool {
    if nth == "last" {
        return (day + TimeDelta::weeks(1)).month() != day.month();
    }
    (0..).zip(ORDINALS).any(|it| it == (day.day0() / 7, nth))
}

fn list<T: FromStr>(texts: &Value) -> Option<Vec<T>> {
    let texts = texts.as_array().into_iter().flatten();
    texts.map(|text| text.as_str()?.parse().ok()).collect()
}
