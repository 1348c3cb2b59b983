//! Limits a weekly window to some of its days: `odd weeks`, `second Saturday`, a range of dates,
//! or a start date.

use std::collections::BTreeSet;

use chrono::{Datelike as _, Days, NaiveDate};
use serde::{Deserialize, Serialize};

use super::text::NO_LAST_DAY;
use crate::parse::{after_word, date_ahead, dated_day_ahead, range_ahead, weekday_ahead};

/// Which of its days of the week a window opens on. The default allows all.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DayFilter {
    #[serde(skip_serializing_if = "Option::is_none")]
    weeks: Option<WeekParity>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    of_month: BTreeSet<PlaceInMonth>,
    /// The first and the last day. A start date alone has [`NO_LAST_DAY`].
    #[serde(skip_serializing_if = "Option::is_none")]
    dates: Option<(NaiveDate, NaiveDate)>,
}

/// Of a week's number in ISO 8601.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum WeekParity {
    Odd,
    Even,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum PlaceInMonth {
    First,
    Second,
    Third,
    Fourth,
    Fifth,
    Last,
}

/// In the order of the enum.
const PLACES: [(PlaceInMonth, [&str; 2]); 6] = [
    (PlaceInMonth::First, ["first", "1st"]),
    (PlaceInMonth::Second, ["second", "2nd"]),
    (PlaceInMonth::Third, ["third", "3rd"]),
    (PlaceInMonth::Fourth, ["fourth", "4th"]),
    (PlaceInMonth::Fifth, ["fifth", "5th"]),
    (PlaceInMonth::Last, ["last", "final"]),
];

const AMBIGUOUS: &str = "it does not say which weeks; write \"Sat in odd weeks\", \"Sat in even \
     weeks\" or \"second Saturday of the month\"";

impl DayFilter {
    /// Reads its phrases wherever they stand. Returns the text without them.
    pub(super) fn take_from(text: &str) -> Result<(Self, String), String> {
        let mut filter = Self::default();
        let mut others = String::new();
        let names_month = text.to_lowercase().contains("month");
        let mut rest = text;
        while !rest.is_empty() {
            // People mean every other week by it as often as a day of the month.
            if let Some(after) = after_word(rest, &["every"])
                && (after_word(after, &["other"]).is_some() || is_interval(after) && !names_month)
            {
                return Err(AMBIGUOUS.to_owned());
            }
            if let Some(after) = filter.take_phrase(rest)? {
                rest = after;
            } else {
                let word = rest.split_inclusive([' ', ',']).next().unwrap_or(rest);
                others.push_str(word);
                rest = &rest[word.len()..];
            }
        }
        Ok((filter, others))
    }

    /// A second phrase of one kind is left in the text, which is then refused.
    fn take_phrase<'a>(&mut self, text: &'a str) -> Result<Option<&'a str>, String> {
        let phrase = text.strip_prefix('(').unwrap_or(text);
        let text = after_word(phrase, &["in", "of", "on", "from"]).unwrap_or(phrase);
        let text = after_word(text, &["the", "each", "every"]).unwrap_or(text);
        let rest = if let (None, Some((weeks, rest))) = (self.weeks, weeks_ahead(text)) {
            self.weeks = Some(weeks);
            rest
        } else if let (None, Some((first, last, rest))) =
            (self.dates, dates_ahead(text)?.or(start_ahead(phrase)?))
        {
            self.dates = Some((first, last));
            rest
        } else if let (true, Some((places, rest))) = (self.of_month.is_empty(), places_ahead(text))
        {
            self.of_month = places;
            rest
        } else if let (false, Some(rest)) = (self.of_month.is_empty(), after_word(text, &["month"]))
        {
            rest
        } else {
            return Ok(None);
        };
        Ok(Some(rest.trim_start_matches([')', ':'])))
    }

    /// Refuses a filter that makes no sense for a window on this many days of the week.
    pub(super) fn check(&self, days: usize) -> Result<(), String> {
        if !self.of_month.is_empty() && days > 1 {
            return Err("a place in the month is for one day of the week; write one window for \
                        each day"
                .to_owned());
        }
        match self.dates {
            Some((first, last)) if last < first => {
                Err(format!("its last day, {last}, is before its first, {first}; swap them"))
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn is_two_days(&self) -> bool {
        self.dates.is_some_and(|(first, last)| first.succ_opt() == Some(last))
    }

    /// Whether it has a start date and nothing else.
    pub(super) fn is_only_start(&self) -> bool {
        self.weeks.is_none() && self.of_month.is_empty() && self.is_open_ended()
    }

    /// Whether it has a first day, and no last one.
    pub(super) fn is_open_ended(&self) -> bool {
        self.dates.is_some_and(|(_, last)| last == NO_LAST_DAY)
    }

    pub(super) fn has_dates(&self) -> bool {
        self.dates.is_some()
    }

    pub(super) fn allows_all(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn allows(&self, day: NaiveDate) -> bool {
        let is_odd = day.iso_week().week() % 2 == 1;
        let (place, _) = PLACES[day.day0() as usize / 7];
        let next = day.checked_add_days(Days::new(7));
        let is_last = next.is_none_or(|next| next.month() != day.month());
        let is_in_place = self.of_month.is_empty()
            || self.of_month.contains(&place)
            || is_last && self.of_month.contains(&PlaceInMonth::Last);
        is_in_place
            && self.weeks.is_none_or(|it| (it == WeekParity::Odd) == is_odd)
            && self.dates.is_none_or(|(first, last)| (first..=last).contains(&day))
    }

    /// Adds its phrases to the names of the days: `second Sat of the month`.
    pub fn describe(&self, days: &str) -> String {
        let places = PLACES.iter().filter(|(it, _)| self.of_month.contains(it));
        let places: Vec<&str> = places.map(|(_, [name, _])| *name).collect();
        let days = match places.join(" and ").as_str() {
            "" => days.to_owned(),
            places => format!("{places} {days} of the month"),
        };
        let weeks = match self.weeks {
            Some(WeekParity::Odd) => " in odd weeks",
            Some(WeekParity::Even) => " in even weeks",
            None => "",
        };
        match self.dates {
            Some((first, NO_LAST_DAY)) => format!("{days}{weeks} from {first},"),
            Some((first, last)) => format!("{days}{weeks} from {first} to {last},"),
            None => format!("{days}{weeks}"),
        }
    }
}

fn is_interval(text: &str) -> bool {
    let is_count = |place| !matches!(place, PlaceInMonth::First | PlaceInMonth::Last);
    place_ahead(text).is_some_and(|(place, _)| is_count(place))
}

/// `odd weeks`, `even calendar weeks`.
fn weeks_ahead(text: &str) -> Option<(WeekParity, &str)> {
    let (weeks, rest) = match after_word(text, &["odd"]) {
        Some(rest) => (WeekParity::Odd, rest),
        None => (WeekParity::Even, after_word(text, &["even"])?),
    };
    let rest = rest.trim_start_matches('-');
    let rest = after_word(rest, &["calendar", "iso", "numbered"]).unwrap_or(rest);
    Some((weeks, after_word(rest, &["week", "weeks"])?))
}

/// Two dates with no time between them.
fn dates_ahead(text: &str) -> Result<Option<(NaiveDate, NaiveDate, &str)>, String> {
    let Some((first, rest)) = date_ahead(text) else {
        return Ok(None);
    };
    let Some((last, rest)) = range_ahead(rest).and_then(date_ahead) else {
        return Ok(None);
    };
    Ok(Some((first?, last?, rest)))
}

/// `from 2027-01-19`, `starting on Tue 19 Jan 2027`, `not before 2027-01-19`. A last day may follow.
fn start_ahead(text: &str) -> Result<Option<(NaiveDate, NaiveDate, &str)>, String> {
    let two_words = |first, second| after_word(after_word(text, &[first])?, &[second]);
    let lead = after_word(text, &["from", "starting", "beginning", "since"])
        .or_else(|| two_words("as", "of"))
        .or_else(|| two_words("not", "before"));
    let lead = lead.map(|rest| after_word(rest, &["from", "on"]).unwrap_or(rest));
    let Some((first, rest)) = lead.and_then(dated_day_ahead) else {
        return Ok(None);
    };
    if let Some((last, rest)) = range_ahead(rest).and_then(dated_day_ahead) {
        return Ok(Some((first?, last?, rest)));
    }
    let rest = after_word(rest.trim_start(), &["onward", "onwards"]).unwrap_or(rest);
    let time = rest.strip_prefix(['T', 't']);
    Ok(Some((first?, NO_LAST_DAY, time.unwrap_or(rest))))
}

/// `first and third`, if a day of the week follows.
fn places_ahead(mut text: &str) -> Option<(BTreeSet<PlaceInMonth>, &str)> {
    let mut places = BTreeSet::new();
    while let Some((place, rest)) = place_ahead(text) {
        let listed = rest.trim_start_matches([' ', ',', '&', '/']);
        let next = after_word(listed, &["and"]).unwrap_or(listed);
        // "second last" is no list.
        let is_unlisted = next == rest.trim_start() && place_ahead(next).is_some();
        if !places.insert(place) || is_unlisted {
            return None;
        }
        text = next;
    }
    (!places.is_empty() && weekday_ahead(text).is_some()).then_some((places, text))
}

fn place_ahead(text: &str) -> Option<(PlaceInMonth, &str)> {
    let end = text.find(|c: char| !c.is_alphanumeric());
    let (word, rest) = text.split_at(end.unwrap_or(text.len()));
    let is_named = |names: &[&str; 2]| names.iter().any(|it| it.eq_ignore_ascii_case(word));
    let (place, _) = PLACES.iter().find(|(_, names)| is_named(names))?;
    Some((*place, rest))
}
