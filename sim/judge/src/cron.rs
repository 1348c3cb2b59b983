//! Cron schedules of five fields, with lists, ranges, steps, names, `L` and `#`.

use std::ops::RangeInclusive;

use chrono::{Datelike as _, NaiveDate, NaiveDateTime, TimeDelta};

const MONTHS: &str = "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC";
const WEEKDAYS: &str = "SUN MON TUE WED THU FRI SAT";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cron {
    minute: u32,
    hours: Vec<u32>,
    months: Vec<u32>,
    /// The days of the month and of the week together: any of them fits. Empty for every day.
    days: Vec<Day>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Day {
    OfMonth(u32),
    LastOfMonth,
    /// Sunday is 0 or 7.
    OfWeek(u32, Week),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Week {
    Any,
    Nth(u32),
    Last,
}

impl Cron {
    pub(crate) fn read(text: &str) -> Option<Self> {
        let text = text.to_uppercase().replace('?', "*");
        let fields: Vec<&str> = text.split_whitespace().collect();
        let [minute, hours, of_month, months, of_week] = fields[..] else {
            return None;
        };
        let mut days = Vec::new();
        for part in of_month.split(',') {
            match part {
                "*" => {}
                "L" => days.push(Day::LastOfMonth),
                _ => days.extend(numbers(part, &(1..=31), "")?.into_iter().map(Day::OfMonth)),
            }
        }
        for part in of_week.split(',').filter(|part| *part != "*") {
            let (part, week) = split_week(part)?;
            let found = numbers(part, &(0..=7), WEEKDAYS)?;
            days.extend(found.into_iter().map(|day| Day::OfWeek(day, week)));
        }
        Some(Self {
            minute: minute.parse().ok()?,
            hours: numbers(hours, &(0..=23), "")?,
            months: numbers(months, &(1..=12), MONTHS)?,
            days,
        })
    }

    /// Whether it has matched less than `length` before this time.
    pub(crate) fn has_matched(&self, local: NaiveDateTime, length: TimeDelta) -> bool {
        let days = (local - length).date().iter_days();
        let days = days.take_while(|day| *day <= local.date());
        days.filter(|day| self.is_on(*day)).any(|day| {
            let hours = self.hours.iter();
            let mut times = hours.filter_map(|hour| day.and_hms_opt(*hour, self.minute, 0));
            times.any(|opens| (opens..opens + length).contains(&local))
        })
    }

    fn is_on(&self, date: NaiveDate) -> bool {
        let is_next_month = |days| (date + TimeDelta::days(days)).month() != date.month();
        let fits = |day: &Day| match *day {
            Day::OfMonth(number) => date.day() == number,
            Day::LastOfMonth => is_next_month(1),
            Day::OfWeek(number, week) => {
                date.weekday().num_days_from_sunday() == number % 7
                    && match week {
                        Week::Any => true,
                        Week::Nth(nth) => date.day().div_ceil(7) == nth,
                        Week::Last => is_next_month(7),
                    }
            }
        };
        self.months.contains(&date.month()) && (self.days.is_empty() || self.days.iter().any(fits))
    }
}

/// Splits `SAT#2`, `SAT#L` or `6L`.
fn split_week(part: &str) -> Option<(&str, Week)> {
    if let Some(days) = part.strip_suffix('L') {
        return Some((days.trim_end_matches('#'), Week::Last));
    }
    match part.split_once('#') {
        Some((days, nth)) => Some((days, Week::Nth(nth.parse().ok()?))),
        None => Some((part, Week::Any)),
    }
}

/// The values of a field. `names` stand for the first numbers of its range.
fn numbers(field: &str, all: &RangeInclusive<u32>, names: &str) -> Option<Vec<u32>> {
    let number = |text: &str| {
        let mut pairs = all.clone().zip(names.split_whitespace());
        let known = pairs.find(|(_, name)| *name == text);
        known.map_or_else(|| text.parse().ok(), |(number, _)| Some(number))
    };
    let mut found = Vec::new();
    for part in field.split(',') {
        let (range, step) = part.split_once('/').unwrap_or((part, "1"));
        let range = match range.split_once('-') {
            Some((first, "SUN")) if first != "SUN" => number(first)?..=7,
            Some((first, last)) => number(first)?..=number(last)?,
            None if range == "*" => all.clone(),
            None if part.contains('/') => number(range)?..=*all.end(),
            None => number(range)?..=number(range)?,
        };
        found.extend(range.step_by(step.parse().ok().filter(|step| *step > 0)?));
    }
    Some(found)
}
